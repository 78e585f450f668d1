//! Two builds against each other on a machine that is never quiet: processes of both are interleaved, each
//! measures one block, and only what blocks next to each other don't share is looked at.
//!
//! A third arm, a byte copy of the base, is measured with them: what differs there is noise, whatever it
//! looks like.

mod arms;
mod baseline;
mod block;
mod error_rates;
mod judge;
mod match_plan;
mod matches;
mod noise;
mod programs;
mod row_block;
mod verdicts;

pub use arms::{Arm, Arms, PairError, Round, calibrate_commits, cost_of, cpu_per_commit_ns, run_round};
pub use baseline::{Rematch, Side, USUAL_BUDGET, compare_side_by_side, why_not_judged};
pub use baseline::{SideRows, compare_rows_side_by_side, why_work_is_not_judged};
pub use block::{BLOCK_VERSION, Block, BlockSpec, PAIRED_METRICS, measure_block};
pub use consensus_bench_load::load::burn_ns;
pub use consensus_bench_stats::order;
pub use error_rates::{Study, StudyPlan, study_of};
pub use judge::{Judged, Rules, Stage, judge, shift_of, suspicious};
pub(crate) use match_plan::{Match, MatchPlan, Player, START};
pub(crate) use matches::{Played, play, play_itself};
pub use noise::{BenchNoise, DetectedEffect, NOISE_FILE, NOISE_SCHEMA_VERSION, Noise, NoiseError};
pub(crate) use row_block::measure_row_block;
pub use verdicts::{Blocks, Evidence, is_quiet, judge_all, pairs_of};
