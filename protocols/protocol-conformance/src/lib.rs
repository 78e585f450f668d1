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

pub mod conformance;
mod runner;

pub use runner::{Checks, run};
