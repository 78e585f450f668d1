//! One block: what a process measures of one protocol before it ends.

use std::path::Path;

use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::block::{BlockShape, ROUND_LIMIT, launch_serving, measure_closed, require_safe};
use consensus_bench_run::run::{ClosedStage, Limits, Pair, RunError};
use consensus_bench_run::suite::Registration;
use consensus_bench_stats as stats;
use protocol_core::Order;
use serde::{Deserialize, Serialize};

/// Version of the line that a block prints.
pub const BLOCK_VERSION: u32 = 1;
/// What blocks measure: name, unit, and which way it is better. CPU time comes first: it is what a busy
/// machine changes least.
pub const PAIRED_METRICS: [(&str, &str, Better); 3] = [
    ("cpu_ns_per_commit", "ns", Better::Lower),
    ("throughput_per_s", "1/s", Better::Higher),
    ("response_ns_p50", "ns", Better::Lower),
];
/// Parts of a block that are timed apart: their median is the block's number.
const PARTS: usize = 5;
/// Of the block's commits, those that only warm up, and those that a single client sends.
const WARM_UP_SHARE: u64 = 5;
const SINGLE_SHARE: u64 = 20;
/// A command of a closed loop is answered, or its cluster hangs.
const TIMEOUT_MS: f64 = 10_000.0;

/// What a block measures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockSpec {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// Clients of the closed loop.
    pub clients: usize,
    /// Commits that are measured.
    pub commits: u64,
    /// Iterations of an empty loop that every commit costs more: a slow-down on purpose.
    pub burn: u64,
}

/// What a block found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Block {
    /// [`BLOCK_VERSION`] of the writer.
    pub version: u32,
    /// CPU time of the replicas' threads or processes per commit, in nanoseconds: the median over the parts.
    /// None where the system does not report it.
    pub cpu_ns_per_commit: Option<f64>,
    /// Commits per second: the median over the parts.
    pub throughput_per_s: f64,
    /// Median latency of a single client, in nanoseconds.
    pub response_ns_p50: f64,
    /// Share of the block's time in which a thread was ready to run and had no core; none where the system
    /// does not report it.
    pub run_delay: Option<f64>,
}

impl Block {
    /// The value of a metric by its name; none when it was not measured, or the name is not one of them.
    pub fn metric(&self, name: &str) -> Option<f64> {
        match name {
            "cpu_ns_per_commit" => self.cpu_ns_per_commit,
            "throughput_per_s" => Some(self.throughput_per_s),
            "response_ns_p50" => Some(self.response_ns_p50),
            _ => None,
        }
    }
}

/// Measures a block of a protocol in a closed loop, in memory and in one process; checks its safety.
pub fn measure_block(
    registration: &Registration,
    spec: &BlockSpec,
    folder: &Path,
) -> Result<Block, RunError> {
    let pair = registration.pair(&Scenario::named("commit"), Limits::default());
    if pair.protocol.descriptor().order == Order::Set {
        return Err(RunError::Failed(
            "gossip does not guarantee delivery, so a closed loop might never finish".into(),
        ));
    }
    closed_block(&pair, spec.clients, spec.commits, spec.burn, folder)
}

/// Launches a cluster of the pair's, and warms it up for a block of this many commits.
fn warmed_up(
    pair: &Pair,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<ClosedStage, RunError> {
    let scenario = Scenario { timeout_ms: TIMEOUT_MS, ..pair.scenario.clone() };
    let closed = launch_serving(pair, &scenario, folder)?;
    closed.burn(burn);
    closed.round(clients, (commits / WARM_UP_SHARE).max(1), ROUND_LIMIT)?;
    Ok(closed)
}

/// Measures a block of this many commits on a cluster of the pair's, with logs in `folder`.
pub(super) fn closed_block(
    pair: &Pair,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<Block, RunError> {
    let closed = warmed_up(pair, clients, commits, burn, folder)?;
    let part = BlockShape::round(clients, (commits / PARTS as u64).max(1));
    let mut parts = measure_closed(&closed, BlockShape { rounds: PARTS, ..part })?;
    let alone = BlockShape::round(1, (commits / SINGLE_SHARE).max(1));
    let single = measure_closed(&closed, BlockShape { with_latencies: true, ..alone })?;
    require_safe(&closed.check()?)?;
    let throughput_per_s = parts.throughput_per_s();
    // This version of the block counts the single client's commits too where replicas are processes, and kept programs
    // that it is compared with do the same.
    if parts.is_of_processes {
        parts.rounds.extend(single.rounds);
    }
    let mut latencies: Vec<f64> = single.latencies_ns.iter().map(|&ns| ns as f64).collect();
    Ok(Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit: parts.cpu_ns_per_commit(),
        throughput_per_s,
        response_ns_p50: stats::median(&mut latencies).unwrap_or_default(),
        run_delay: parts.run_delay,
    })
}

/// Measures a closed loop that shares its core with the other sides of its round. It has no response time.
pub(super) fn saturated_block(
    pair: &Pair,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<Block, RunError> {
    let closed = warmed_up(pair, clients, commits, burn, folder)?;
    let measured = measure_closed(&closed, BlockShape::round(clients, commits))?;
    require_safe(&closed.check()?)?;
    let (cpu_ns_per_commit, wall_ns) = (measured.cpu_ns_per_commit(), 1e9 / measured.throughput_per_s());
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
