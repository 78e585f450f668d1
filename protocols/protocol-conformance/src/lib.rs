//! The conformance suite that every adapter must pass. Add this crate as a dev-dependency of the adapter, which may be
//! in any repository, and give it a test target with `harness = false`:
//!
//! ```text
//! use protocol_conformance::{Checks, run};
//!
//! fn main() -> std::process::ExitCode {
//!     run([Checks::of(MyProtocol)])
//! }
//! ```
//!
//! A check that does not apply to the protocol is reported as ignored.
//!
//! The macros [`crash_tolerant_log`], [`byzantine_log`], [`registers`] and [`broadcast`] generate the same checks as
//! ordinary tests. The standard runner can't ignore a test once it runs, so there such a check only prints a line.

pub mod conformance;
#[allow(missing_docs, clippy::unwrap_used, reason = "its functions are tests, and fail by panicking")]
#[path = "conformance/dissemination.rs"]
pub mod dissemination;
mod runner;

pub use runner::{Checks, run};
