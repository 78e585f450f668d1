//! The engine for paired comparisons of consensus-bench: compares a base and a head on a noisy machine. The two may be programs, protocols
//! or settings. Their blocks are interleaved, and only the differences between neighbouring blocks are judged. A third
//! side, a byte-identical copy of the base, shows how much of a difference is noise.
//!
//! [`interleave`] orders the rounds, [`request`] defines what child processes are asked, [`MeasuredRounds`] and [`decide_all`]
//! decide, and [`run_comparisons`] combines the three.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod block;
mod block_programs;
pub mod command;
mod comparison;
mod decision;
mod duet;
pub mod fresh_life;
pub mod interleave;
mod judge;
mod lives;
mod pauses;
mod quantity;
mod released;
pub mod request;
mod row_block;
mod runner;
pub mod turns;
mod verdicts;

pub use block::{BLOCK_VERSION, Block, BlockSpec, PAIRED_METRICS, measure_block};
pub use block_programs::{
    BlockProgram, BlockPrograms, NamedBlocks, PairError, calibrate_commits, cost_of, cpu_per_commit_ns,
    run_block, run_round,
};
pub use comparison::{
    BASE, COPY, ComparisonLoad, GOSSIP_TIMING, HEAD, PairedComparison, SATURATING_CLIENTS, SamplingPlan,
    SamplingPolicy, SideSetup, tcp_and_log_variants,
};
pub use consensus_bench_load::load::burn_ns;
pub use consensus_bench_stats::order;
pub use decision::{
    ComparisonError, MeasuredRounds, PairedResult, QuantityVerdict, RoundReadings, decide_all,
};
pub use judge::{
    DecidingStage, FindingVerdict, Judgement, LogShift, MIN_PAIRS, Rules, Shift, judge, shift_of, suspicious,
};
pub use quantity::BlockQuantity;
pub use released::{Blocks, is_quiet, pairs_of};
pub use row_block::{Readings, WARM_UP_SHARE, measure_row_block, open_loop};
pub use runner::{ROW_BLOCK_TIMEOUT, count_false_alarms, replay, run_comparisons};
pub use verdicts::{BenchmarkPairs, judge_all};
