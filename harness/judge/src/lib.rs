//! The one list of benchmarks of consensus-bench, and the one comparison. [`compare`] takes two programs, a selection
//! of [benchmarks](benchmark) and the [policy], and returns [`Findings`]. `--baseline`, `compare`, the gate and `prove`
//! all call it.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod benchmark;
mod blocks;
mod causes;
pub mod committed;
mod comparison;
mod counted_rows;
mod counts;
mod edits;
mod failures;
mod findings;
mod instructions;
pub mod json;
mod observer;
mod pairing;
pub mod policy;
pub mod report;
pub mod seeds;
mod settings;
mod stages;
mod surveys;
mod timings;
mod trades;

pub use blocks::why_not_judged;
pub use causes::Regression;
pub use comparison::compare;
pub use edits::{EditedFile, EditedFunction, KnownChange};
pub use findings::{Findings, describe_unsupported, removal_finding, row_finding, status_after_skipping};
pub use instructions::{UNKNOWN_INSTRUCTIONS, note_without_valgrind};
pub use observer::{CountedRuns, Division, Observer, Profiler};
pub use pairing::{CompareOptions, Host, OTHER_HARNESS, Pairing, RuleOverrides, harnesses_differ};
pub use report::Explanation;
pub use surveys::Surveys;
pub use timings::Timing;
pub use trades::allow_trades;
