//! The engine for paired comparisons of consensus-bench: compares a base and a head on a noisy machine. The two may be programs, protocols
//! or settings. Their blocks are interleaved, and only the differences between neighbouring blocks are judged. Each
//! round runs other copies of the programs.
//!
//! [`run_comparisons`] is the one runner, [`request`] defines what it asks of child processes, and the module `decision` is
//! the one judge of timings. [`replay`] and [`decide_fresh`] pass rounds to that judge that were measured in another way.
//! [`counts`] is the one judge of counts.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod block;
mod comparison;
pub mod counted_side;
pub mod counts;
mod decision;
mod duet;
mod error;
pub mod forked_runs;
mod fresh_files;
pub mod fresh_life;
mod judge;
mod lives;
mod pauses;
mod quantity;
pub mod request;
mod row_block;
mod runner;
pub mod turns;
mod verdicts;
pub mod workloads;

pub use block::{BLOCK_SCENARIO, BLOCK_VERSION, Block, NamedBlocks, PAIRED_METRICS, pairs_of};
pub use comparison::{BASE, ComparisonLoad, HEAD, PairedComparison, SamplingPlan, SamplingPolicy, SideSetup};
pub(crate) use consensus_bench_load::load::burn_ns;
pub use consensus_bench_stats::order;
pub use decision::{PairedResult, RoundReadings, decide_fresh, replay};
pub use duet::{on_all_cores, run_concurrently};
pub use error::{ComparisonError, PairError, SideFailure};
pub use judge::{
    DecidingStage, FindingVerdict, Judgement, LogShift, MIN_PAIRS, Rules, Shift, is_change, judge, shift_of,
};
pub use quantity::BlockQuantity;
pub use row_block::{Readings, WARM_UP_SHARE, measure_row_block, open_loop};
pub use runner::{ROW_BLOCK_TIMEOUT, record_rounds, run_comparisons};
