//! The conformance suite that every adapter must pass. Add this crate as a dev-dependency of the adapter, which may be
//! in any repository, and give it a test target with `harness = false`:
//!
//! ```text
//! use protocol_conformance::{Checks, run};
//!
//! fn main() -> std::process::ExitCode {
//!     run([Checks::of(MyProtocol).schedules(100)])
//! }
//! ```
//!
//! A check that does not apply to the protocol is reported as ignored.

pub mod conformance;
mod runner;
mod schedules;

pub use consensus_bench_common::resources::CountingAllocator;
pub use runner::{Checks, run};
