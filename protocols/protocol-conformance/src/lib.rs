//! The conformance suite that every adapter must pass. Add this crate as a dev-dependency of the adapter, which may be
//! in any repository. In `tests/conformance.rs`, call the macro for the kind of protocol, which generates one test for
//! each check:
//!
//! ```text
//! protocol_conformance::crash_tolerant_log!(MyProtocol);
//! ```
//!
//! | macro | for |
//! |---|---|
//! | [`crash_tolerant_log`] | one order of all commands, while replicas crash |
//! | [`byzantine_log`] | one order of all commands, tolerating Byzantine replicas |
//! | [`registers`] | reads and writes of registers, without an order |
//! | [`broadcast`] | updates that reach all replicas, in no order |

pub mod conformance;
#[allow(missing_docs, clippy::unwrap_used, reason = "its functions are tests, and fail by panicking")]
#[path = "conformance/dissemination.rs"]
pub mod dissemination;
