//! What every adapter has to survive, as one dev-dependency of the adapter, in whichever repository that is. Its
//! `tests/conformance.rs` calls the macro of its protocol's kind, which makes one test of each check:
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
