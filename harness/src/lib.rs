//! Benchmarks for distributed consensus protocols. This crate provides load, clocks, measurements, statistics,
//! baselines and reports for protocols that implement the traits of [`protocol_core`].
//!
//! A library author implements [`protocol_core::Protocol`], and writes a bench target that consists of one call:
//!
//! ```no_run
//! # fn suite() -> consensus_bench::suite::Suite { Default::default() }
//! fn main() -> std::process::ExitCode {
//!     consensus_bench::bench::scenarios(&["high_load"], &suite())
//! }
//! ```
//!
//! A [`suite`] lists the protocols. [`bench`](mod@bench) turns a suite into bench targets, and [`cli`] turns it into a
//! command line. A [`scenario`] defines a benchmark, and [`results`] hold its measurements. With the allocator in
//! [`resources`], the results include heap usage.

pub mod bench;
mod call;
mod child_requests;
pub mod cli;
mod named_plans;
mod released;
#[doc(hidden)]
pub mod session;

#[doc(hidden)]
pub use released::core_modules::{
    analysis, behaviour, exit, files, histogram_log, hooks, host, interrupt, load, machine, measure, output,
    place, progress, quantity, run, safety, stats, store, table, threshold, topology,
};
#[doc(hidden)]
pub use released::tool_modules::{
    advice, calibration, compare, expectation, explore, export, gate, history, import, model, pair, profile,
    quorum_choice, receipt, report, trial, tune, validate,
};
pub use released::{resources, results, scenario, suite};
