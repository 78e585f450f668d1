//! Benchmarks for distributed consensus protocols: load, clocks, measurements, statistics,
//! baselines and reports over the contract of [`protocol_core`].
//!
//! A library author implements [`protocol_core::Protocol`], and writes a bench target of one call:
//!
//! ```no_run
//! # fn suite() -> consensus_bench::suite::Suite { Default::default() }
//! fn main() -> std::process::ExitCode {
//!     consensus_bench::bench::scenarios(&["high_load"], &suite())
//! }
//! ```
//!
//! The way of a number: a [`scenario`] says what to do, [`load`] does it to a cluster on its
//! [`host`], [`safety`] checks what came of it, [`measure`] makes [`results`] of what was recorded,
//! a [`session`] keeps them, and [`analysis`] sets them side by side.

/// From results to advice: rules look at the facts of every result, and what they find is ranked by what fixing it could
/// bring.
pub mod advice {
    pub use consensus_bench_advise::advice::*;
    pub use consensus_bench_advise::code_advice;
    pub use consensus_bench_advise::explain::{page, pages};
    pub use consensus_bench_advise::kept_advice::{ADVICE_FILE, background_of, on_code, read, write};
    pub use consensus_bench_advise::text::{markdown, text};
    pub use consensus_bench_advise::trial::{goal_of, pair_of, verify};
    pub use consensus_bench_data::findings::*;
}
/// Where replicas run, and what other hosts are asked.
pub mod place {
    pub use consensus_bench_run::place::*;
    pub use consensus_bench_run::serve::{HostPart, ReplicaPart, survey_hosts};
}
pub use consensus_bench_advise::{trial, tune};
pub use consensus_bench_compare as compare;
pub use consensus_bench_data::{
    analysis, behaviour, exit, files, machine, output, results, scenario, store, threshold, topology,
};
pub use consensus_bench_exchange::{export, import, receipt};
pub use consensus_bench_explore as explore;
pub use consensus_bench_gate::{gate, pair};
pub use consensus_bench_history as history;
pub use consensus_bench_load::{interrupt, load, progress, quantity};
pub use consensus_bench_model::{calibration, expectation, model, quorum_choice, validate};
pub use consensus_bench_profile as profile;
pub use consensus_bench_report::report;
pub use consensus_bench_run::{histogram_log, hooks, host, measure, resources, run, safety, suite};
pub use consensus_bench_stats as stats;
pub use consensus_bench_table as table;

pub mod bench;
mod call;
pub mod cli;
pub mod session;
