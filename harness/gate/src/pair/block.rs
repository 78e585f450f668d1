//! One block: what a process measures of one protocol before it ends.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::machine::{CpuTimes, run_delay_ns};
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::Scenario;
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
const PARTS: u64 = 5;
/// Of the block's commits, those that only warm up, and those that a single client sends.
const WARM_UP_SHARE: u64 = 5;
const SINGLE_SHARE: u64 = 20;
/// A command of a closed loop is answered, or its cluster hangs.
const TIMEOUT_MS: f64 = 10_000.0;
/// A block takes a fraction of a second; this means that it hangs.
const LIMIT: Duration = Duration::from_secs(60);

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
    /// CPU time of all threads but the waiting one, per commit, in nanoseconds: the median over the parts.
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
    measure_closed(&pair, spec.clients, spec.commits, spec.burn, folder)
}

/// Measures a block of this many commits on a cluster of the pair's, with logs in `folder`.
pub(super) fn measure_closed(
    pair: &Pair,
    clients: usize,
    commits: u64,
    burn: u64,
    folder: &Path,
) -> Result<Block, RunError> {
    if pair.protocol.descriptor().order == Order::Set {
        return Err(RunError::Failed("updates may miss a replica, so no closed loop ends".into()));
    }
    let scenario = Scenario { timeout_ms: TIMEOUT_MS, ..pair.scenario.clone() };
    let closed = ClosedStage::launch(pair, &scenario, folder)?;
    closed.burn(burn);
    closed.round(1, 1, pair.limits.start)?;
    let per_part = (commits / PARTS).max(1);
    closed.round(clients, (commits / WARM_UP_SHARE).max(1), LIMIT)?;
    let (mut cpu, mut throughput) = (Vec::new(), Vec::new());
    let (mut lasted, waited_before) = (Duration::ZERO, run_delay_ns());
    let of_servers = closed.cpu_of_processes();
    for _ in 0..PARTS {
        let before = CpuTimes::now();
        let took = closed.round(clients, per_part, LIMIT)?;
        let spent = CpuTimes::now().zip(before).map(|(now, before)| now - before);
        // The calling thread only waits.
        cpu.extend(spent.map(|spent| spent.others_ns() as f64 / per_part as f64));
        throughput.push(per_part as f64 / took.as_secs_f64().max(f64::MIN_POSITIVE));
        lasted += took;
    }
    let waited = run_delay_ns().zip(waited_before).map(|(now, before)| now.saturating_sub(before) as f64);
    let singles = (commits / SINGLE_SHARE).max(1);
    let (_, single) = closed.timed_round(1, singles, LIMIT)?;
    // Reading back is not part of a commit.
    let of_servers =
        closed.cpu_of_processes().zip(of_servers).map(|(now, before)| now.saturating_sub(before));
    let done = PARTS * per_part + singles;
    let mut single: Vec<f64> = single.iter().map(|took| took.as_nanos() as f64).collect();
    let safety = closed.check()?;
    if let Some(violation) = safety.violations.first() {
        return Err(RunError::Unsafe(violation.clone()));
    }
    Ok(Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit: match of_servers {
            // It is counted in hundredths of a second, too coarse for the parts.
            Some(spent) => Some(spent as f64 / done as f64),
            None => stats::median(&mut cpu),
        },
        throughput_per_s: stats::median(&mut throughput).unwrap_or_default(),
        response_ns_p50: stats::median(&mut single).unwrap_or_default(),
        run_delay: waited.map(|waited| waited / lasted.as_nanos().max(1) as f64),
    })
}
