//! A block: one process's measurement of one protocol.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::ledger::Times;
use consensus_bench_run::ClosedStage;
use consensus_bench_run::block::{
    BlockShape, MeasuredBlock, ROUND_LIMIT, launch_serving, measure_closed, require_safe,
};
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use consensus_bench_stats::median;
use serde::{Deserialize, Serialize};

/// Version of the line that a block prints.
pub const BLOCK_VERSION: u32 = 1;
/// The name of the benchmark of a closed loop in memory and in one process.
pub const BLOCK_SCENARIO: &str = "commit";
/// The number of separately timed parts of a block. The block reports their median.
const PARTS: usize = 5;
/// The divisors of a block's commits that give the warm-up commits and the commits of the single client.
const WARM_UP_DIVISOR: u64 = 5;
const SINGLE_CLIENT_DIVISOR: u64 = 20;
/// The time up to which a block is lengthened for its slowest answers.
const PATIENCE: Duration = Duration::from_secs(5);
/// The timeout of a command. In a closed loop, a command times out only if the cluster hangs.
pub(crate) const TIMEOUT_MS: f64 = 10_000.0;

/// The results of a block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Block {
    /// [`BLOCK_VERSION`] of the writer.
    pub version: u32,
    /// The CPU time of the replicas' threads or processes per commit, in nanoseconds. It is `None`
    /// if the system does not report it.
    pub cpu_ns_per_commit: Option<f64>,
    /// Commits per second: the median over the parts.
    pub throughput_per_s: f64,
    /// Median latency of a single client, in nanoseconds.
    pub response_ns_p50: f64,
    /// The fraction of the block's time in which a runnable thread waited for a core, or `None` if the system does not
    /// report it.
    pub run_delay: Option<f64>,
    /// The share of the requests that were answered, or `None` if the program does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub success_ratio: Option<f64>,
}

impl Block {
    /// Returns the value of a metric, or `None` if it is unknown or was not measured.
    pub fn metric(&self, name: &str) -> Option<f64> {
        let values = [
            (metric::CPU_NS_PER_COMMIT, self.cpu_ns_per_commit),
            (metric::THROUGHPUT_PER_S, Some(self.throughput_per_s)),
            (metric::RESPONSE_NS_P50, Some(self.response_ns_p50)),
            (metric::SUCCESS_RATIO, self.success_ratio),
        ];
        values.into_iter().find(|(key, _)| key.name() == name)?.1
    }
}

/// The blocks of one round, by the name of their side.
pub type NamedBlocks = BTreeMap<String, Block>;

/// Returns a metric's values for two sides, from the rounds in which both have it.
pub fn pairs_of(rounds: &[NamedBlocks], metric: &str, base: &str, other: &str) -> Vec<(f64, f64)> {
    let value = |round: &NamedBlocks, side: &str| round.get(side)?.metric(metric);
    rounds.iter().filter_map(|round| value(round, base).zip(value(round, other))).collect()
}

/// Launches the pair's cluster, and warms it up for a block of this many commits.
fn launch_and_warm_up(
    job: &Job,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<ClosedStage, RunError> {
    let scenario = Scenario { timeout_ms: TIMEOUT_MS, ..job.scenario.clone() };
    let closed = launch_serving(job, &scenario, folder)?;
    closed.burn(burn);
    closed.commit(clients, (commits / WARM_UP_DIVISOR).max(1), ROUND_LIMIT)?;
    Ok(closed)
}

/// Measures a block of this many commits on the pair's cluster, with logs in `folder`.
pub(crate) fn measure_closed_block(
    job: &Job,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<Block, RunError> {
    let closed = launch_and_warm_up(job, clients, commits, burn, folder)?;
    let part = BlockShape::round(clients, commits / PARTS as u64);
    let parts = measure_closed(&closed, BlockShape { rounds: PARTS, patience: PATIENCE, ..part })?;
    // A median needs no time for the slowest answers.
    let alone = BlockShape::round(1, commits / SINGLE_CLIENT_DIVISOR);
    let single = closed.measure(BlockShape { patience: Duration::ZERO, ..alone })?;
    require_safe(&closed.check()?)?;

    // Parts that were too short for the slowest answers have no rates of their own.
    let throughput_per_s = match parts.block.implied_per_s {
        Some(_) => parts.block.throughput_per_s(),
        None => median(&mut parts.block.rounds_per_s()).unwrap_or_default(),
    };
    Ok(Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit: parts.cpu_ns_per_commit,
        throughput_per_s,
        response_ns_p50: single.requests.response.quantile(0.5),
        run_delay: parts.run_delay_share(),
        success_ratio: Some(parts.block.requests.counts.success()),
    })
}

/// Measures a closed loop that shares its core with the other sides of its round. It has no response time.
pub(crate) fn measure_saturated_block(
    job: &Job,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<Block, RunError> {
    let closed = launch_and_warm_up(job, clients, commits, burn, folder)?;
    let shape = BlockShape { patience: PATIENCE, ..BlockShape::round(clients, commits) };
    let MeasuredBlock { block, cpu_ns_per_commit, run_delay, lasted } = measure_closed(&closed, shape)?;
    require_safe(&closed.check()?)?;

    // Most of a block with slow answers lies outside its round.
    let has_slow_answers = block.commands > shape.commands || block.implied_per_s.is_some();
    let time = if has_slow_answers { lasted } else { block.took() };
    // This takes off too much if the waits of several threads overlap, or lie outside the round. But the time of a commit is
    // at least its CPU time.
    let waited_share = run_delay.unwrap_or_default().div_duration_f64(time);
    let own_ns =
        (1e9 / block.throughput_per_s() * (1.0 - waited_share)).max(cpu_ns_per_commit.unwrap_or(0.0));
    Ok(Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit,
        throughput_per_s: 1e9 / own_ns.max(1.0),
        response_ns_p50: 0.0,
        run_delay: Some(0.0),
        success_ratio: Some(block.requests.counts.success()),
    })
}
