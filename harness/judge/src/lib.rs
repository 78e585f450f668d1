//! The one list of benchmarks of consensus-bench, and the one comparison. [`compare`] takes two programs, a selection
//! of [benchmarks](benchmark) and the [policy], and returns [`Findings`]. `--baseline`, `compare`, the gate and `prove`
//! all call it.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod benchmark;
mod blocks;
mod causes;
mod comparison;
mod counts;
mod failures;
mod findings;
mod pairing;
pub mod policy;
pub mod report;
pub mod seeds;
mod timings;
mod trades;

pub use blocks::why_not_judged;
pub use causes::{Explanation, Regression, main_function};
pub use comparison::{Observer, compare};
pub use findings::{Findings, describe_unsupported, row_finding, unfinished_finding};
pub use pairing::{CompareOptions, Host, OTHER_HARNESS, Pairing, RuleOverrides, Surveys, harnesses_differ};
pub use timings::Timing;
pub use trades::allow_trades;
