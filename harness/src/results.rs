//! Results as plain data, as `results.json` stores them.
//!
//! ```no_run
//! use consensus_bench::results::{self, Verdict};
//!
//! let run = results::read("results.json".as_ref())?;
//! for row in run.results.iter().filter(|row| matches!(results::verdict_of(row), Verdict::Kept { .. })) {
//!     if let Some(p99) = row.number("response_ns_p99") {
//!         println!("{} in {}: {p99}", row.protocol, row.scenario.name);
//!     }
//! }
//! # Ok::<(), results::FileError>(())
//! ```

pub use consensus_bench_data::files::{FileError, read_results as read};
pub use consensus_bench_data::metric::Key;
pub use consensus_bench_data::results::{
    Better, Class, ExactCell, ExactResult, FaultResult, Machine, Manifest, Metric, Number, NumberKind,
    Outcome, PhaseResult, RunResults, Safety, ScenarioResult, Verdict, verdict_of,
};
