//! Times a base and a head on a noisy machine. Their blocks are interleaved, and only the differences between neighbouring
//! blocks are judged. Each round runs other copies of the programs.
//!
//! [`run_comparisons`] is the one runner, and the module `decision` is the one judge of timings. [`replay`] and [`decide_fresh`]
//! pass rounds to that judge that were measured in another way.

mod block;
mod calibrated_blocks;
mod decision;
mod fresh_files;
pub mod fresh_life;
mod lives;
mod long_blocks;
mod pauses;
mod plan;
mod quantity;
mod row_block;
mod runner;
pub mod turns;
mod verdicts;
pub mod workloads;

pub use block::{BLOCK_SCENARIO, BLOCK_VERSION, Block, NamedBlocks, pairs_of};
pub use calibrated_blocks::ROW_BLOCK_TIMEOUT;
pub use decision::{PairedResult, RoundReadings, decide_fresh, replay};
pub use plan::{ComparisonLoad, PairedComparison, SamplingPlan, SamplingPolicy, Start};
pub use quantity::BlockQuantity;
pub use row_block::{Readings, WARM_UP_SHARE, measure_row_block, open_loop};
pub use runner::{record_rounds, run_comparisons};
