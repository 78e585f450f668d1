//! A block: one process's measurement of one protocol.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::metric;
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::ClosedStage;
use consensus_bench_run::block::{BlockShape, ROUND_LIMIT, launch_serving, measure_closed, require_safe};
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use serde::{Deserialize, Serialize};

/// Version of the line that a block prints.
pub const BLOCK_VERSION: u32 = 1;
/// The name of the benchmark of a closed loop in memory and in one process.
pub const BLOCK_SCENARIO: &str = "commit";
/// The metrics of a block, each with its name, unit and better direction. CPU time comes first, because a busy machine
/// affects it least.
pub const PAIRED_METRICS: [(&str, &str, Better); 3] = [
    (metric::CPU_NS_PER_COMMIT.name(), "ns", Better::Lower),
    (metric::THROUGHPUT_PER_S.name(), "1/s", Better::Higher),
    (metric::RESPONSE_NS_P50.name(), "ns", Better::Lower),
];
/// The number of separately timed parts of a block. The block reports their median.
const PARTS: usize = 5;
/// The divisors of a block's commits that give the warm-up commits and the commits of the single client.
const WARM_UP_DIVISOR: u64 = 5;
const SINGLE_CLIENT_DIVISOR: u64 = 20;
/// The timeout of a command. In a closed loop, a command times out only if the cluster hangs.
pub(crate) const TIMEOUT_MS: f64 = 10_000.0;

/// The results of a block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Block {
    /// [`BLOCK_VERSION`] of the writer.
    pub version: u32,
    /// The CPU time of the replicas' threads or processes per commit, in nanoseconds, as the median over the parts. It
    /// is `None` if the system does not report it.
    pub cpu_ns_per_commit: Option<f64>,
    /// Commits per second: the median over the parts.
    pub throughput_per_s: f64,
    /// Median latency of a single client, in nanoseconds.
    pub response_ns_p50: f64,
    /// The fraction of the block's time in which a runnable thread waited for a core, or `None` if the system does not
    /// report it.
    pub run_delay: Option<f64>,
}

impl Block {
    /// Returns the value of a metric, or `None` if it is unknown or was not measured.
    pub fn metric(&self, name: &str) -> Option<f64> {
        let values = [
            (metric::CPU_NS_PER_COMMIT, self.cpu_ns_per_commit),
            (metric::THROUGHPUT_PER_S, Some(self.throughput_per_s)),
            (metric::RESPONSE_NS_P50, Some(self.response_ns_p50)),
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
    closed.round(clients, (commits / WARM_UP_DIVISOR).max(1), ROUND_LIMIT)?;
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
    let part = BlockShape::round(clients, (commits / PARTS as u64).max(1));
    let mut parts = measure_closed(&closed, BlockShape { rounds: PARTS, ..part })?;
    let alone = BlockShape::round(1, (commits / SINGLE_CLIENT_DIVISOR).max(1));
    let single = measure_closed(&closed, BlockShape { with_latencies: true, ..alone })?;
    require_safe(&closed.check()?)?;
    let throughput_per_s = parts.throughput_per_s();
    let response_ns_p50 = single.summary().p50_ns;
    // If replicas are processes, this block version also counts the single client's commits. Stored programs do the
    // same, and must stay comparable.
    if parts.is_of_processes {
        parts.rounds.extend(single.rounds);
    }
    Ok(Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit: parts.cpu_ns_per_commit(),
        throughput_per_s,
        response_ns_p50,
        run_delay: parts.run_delay,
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
    let measured = measure_closed(&closed, BlockShape::round(clients, commits))?;
    require_safe(&closed.check()?)?;
    let cpu_ns_per_commit = measured.cpu_ns_per_commit();
    let wall_ns = 1e9 / measured.throughput_per_s();
    // The waits of several threads may overlap, but the time of a commit is at least its CPU time.
    let own_ns = (wall_ns * (1.0 - measured.run_delay.unwrap_or(0.0))).max(cpu_ns_per_commit.unwrap_or(0.0));
    Ok(Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit,
        throughput_per_s: 1e9 / own_ns.max(1.0),
        response_ns_p50: 0.0,
        run_delay: Some(0.0),
    })
}
