//! Compares two builds on a noisy machine. Processes of both builds are interleaved, each measures one block, and only
//! the differences between neighbouring blocks are judged.
//!
//! A third arm, a byte-identical copy of the base, is measured too. Any difference between it and the base is noise.

mod arms;
mod blame;
mod block;
mod decision;
mod duet;
mod error_rates;
mod judge;
mod lives;
mod match_plan;
mod matches;
mod noise;
mod pauses;
mod quantity;
mod released;
mod row_block;
mod verdicts;

pub use arms::{Arm, Arms, PairError, Round, calibrate_commits, cost_of, cpu_per_commit_ns, run_round};
pub(crate) use blame::{find_causes, sample_block};
pub use block::{BLOCK_VERSION, Block, BlockSpec, PAIRED_METRICS, measure_block};
pub use consensus_bench_load::load::burn_ns;
pub use consensus_bench_stats::order;
pub(crate) use decision::{MatchResult, QuantityVerdict, Rounds, decide_all};
pub use error_rates::{Study, StudyPlan, study_of};
pub use judge::{Judged, Rules, Stage, judge, shift_of, suspicious};
pub(crate) use match_plan::{
    BASE, COPY, GOSSIP_TIMING, HEAD, Match, MatchLoad, MatchPlan, MatchSide, SATURATING_CLIENTS,
    tcp_and_log_variants,
};
pub(crate) use matches::{count_false_alarms, run_matches};
pub use noise::{BenchNoise, DetectedEffect, NOISE_FILE, NOISE_SCHEMA_VERSION, Noise, NoiseError};
pub(crate) use quantity::Quantity;
pub use quantity::row;
pub use released::{Blocks, is_quiet, pairs_of};
pub(crate) use row_block::measure_row_block;
pub use verdicts::{Evidence, judge_all};
