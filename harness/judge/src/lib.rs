//! The one list of benchmarks of consensus-bench, and the one comparison. [`compare`] takes two programs, a selection
//! of [benchmarks](benchmark) and the [policy], and returns [`Findings`]. `--baseline`, `compare`, the gate and `prove`
//! all call it.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod benchmark;
mod blocks;
mod causes;
mod comparison;
mod counted_rows;
mod counts;
mod failures;
mod findings;
mod pairing;
pub mod policy;
pub mod released;
pub mod report;
pub mod seeds;
mod timings;
mod trades;

pub use blocks::why_not_judged;
pub use causes::Regression;
pub use comparison::{Observer, compare};
pub use counted_rows::compare_rows;
pub use findings::{
    Findings, describe_unsupported, removal_finding, row_finding, status_after_skipping, unfinished_finding,
};
pub use pairing::{CompareOptions, Host, OTHER_HARNESS, Pairing, RuleOverrides, Surveys, harnesses_differ};
pub use report::Explanation;
pub use timings::Timing;
pub use trades::allow_trades;
