//! Measures one block on a row's own cluster, with its replicas, payload, links, storage and settings. The block runs a
//! closed loop, an open loop or a fault.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use consensus_bench_data::machine::file_system::{folder_in_memory, log_folder};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_load::generator::burn;
use consensus_bench_load::progress::Progress;
use consensus_bench_owned::Temporary;
use consensus_bench_run::block::{ROUND_LIMIT, measure_open, require_safe};
use consensus_bench_run::heap_after;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::runner::{RunError, complete};
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Registration, Suite};
use serde::{Deserialize, Serialize};

use super::block::{BLOCK_VERSION, Block, measure_closed_block, measure_saturated_block};
use super::quantity::BlockQuantity;
use crate::request::{BlockLoad, RowBlock};

/// The length of the warm-up that precedes a block, as a share of the block's length.
pub const WARM_UP_SHARE: f64 = 0.25;

/// The results of a row's block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Readings {
    #[serde(flatten)]
    pub(crate) block: Block,
    response_ns_p99: Option<f64>,
    own_heap_bytes: Option<f64>,
    unavailability_ns: Option<f64>,
    /// The values that did not come from a block's process.
    #[serde(skip)]
    others: Vec<(&'static Key, f64)>,
}

impl From<Block> for Readings {
    fn from(block: Block) -> Readings {
        Readings {
            block,
            response_ns_p99: None,
            own_heap_bytes: None,
            unavailability_ns: None,
            others: Vec::new(),
        }
    }
}

impl Readings {
    /// Creates the readings of a long life or a trial.
    pub fn of(values: impl IntoIterator<Item = (&'static Key, f64)>) -> Readings {
        Readings { others: values.into_iter().collect(), ..Readings::empty() }
    }

    fn empty() -> Readings {
        let throughput_per_s = 0.0;
        let response_ns_p50 = 0.0;
        Block {
            version: BLOCK_VERSION,
            cpu_ns_per_commit: None,
            throughput_per_s,
            response_ns_p50,
            run_delay: None,
            success_ratio: None,
        }
        .into()
    }

    /// Returns the value of a quantity's metric, or `None` if it was not measured.
    pub(crate) fn metric(&self, key: &Key) -> Option<f64> {
        if let Some(&(_, value)) = self.others.iter().find(|(other, _)| *other == key) {
            return Some(value);
        }
        let others = [
            (BlockQuantity::P99, self.response_ns_p99),
            (BlockQuantity::MEMORY, self.own_heap_bytes),
            (BlockQuantity::OUTAGE, self.unavailability_ns),
        ];
        let other = others.into_iter().find(|(quantity, _)| quantity.metric == key);
        other.map_or_else(|| self.block.metric(key.name()), |(_, value)| value)
    }
}

impl RowBlock {
    /// Returns the block's protocol on its cluster, and a folder for the logs.
    pub fn prepare(&self, suite: &Suite) -> Result<(Job, Temporary), RunError> {
        let known = suite.get(&self.protocol).map_err(|error| RunError::Failed(error.to_string()))?;
        let registration = Registration { settings: self.settings.clone(), ..known.clone() };
        let in_memory = matches!(self.load, BlockLoad::Saturated { .. }).then(folder_in_memory).flatten();
        let folder = in_memory.map_or_else(log_folder, Ok).map_err(|source| RunError::Io {
            what: "folder for logs in",
            path: std::env::temp_dir(),
            source,
        })?;
        Ok((job_of(&registration, &self.cluster, Limits::default()), folder))
    }
}

/// Measures the block in this process, and checks the safety of its cluster.
pub fn measure_row_block(suite: &Suite, spec: &RowBlock) -> Result<Readings, RunError> {
    let (job, folder) = spec.prepare(suite)?;
    match spec.load {
        BlockLoad::Closed { clients, commits } => {
            measure_closed_block(&job, clients, commits, spec.burn, folder.path()).map(Readings::from)
        }
        // A request without commits only checks that this program supports such blocks.
        BlockLoad::Saturated { commits: 0, .. } => Ok(Readings::empty()),
        BlockLoad::Saturated { clients, commits } => {
            measure_saturated_block(&job, clients, commits, spec.burn, folder.path()).map(Readings::from)
        }
        BlockLoad::Open { rate_per_s, seconds } => {
            let length = Duration::from_secs_f64(seconds);
            let measure = || open_loop(&job, rate_per_s, length, folder.path());
            let result = while_burning_cpu(spec.burn as f64 * rate_per_s, measure)?;
            let metric = |key: &Key| result.metric(key).map(|metric| metric.value);
            let block = Block {
                version: BLOCK_VERSION,
                cpu_ns_per_commit: metric(metric::CPU_NS_PER_COMMIT),
                throughput_per_s: metric(metric::THROUGHPUT_PER_S).unwrap_or_default(),
                response_ns_p50: metric(metric::RESPONSE_NS_P50).unwrap_or_default(),
                run_delay: metric(metric::RUN_DELAY_RATIO),
                success_ratio: metric(metric::SUCCESS_RATIO),
            };
            let response_ns_p99 = result.headline(BlockQuantity::P99.metric).map(|metric| metric.value);
            Ok(Readings { response_ns_p99, ..block.into() })
        }
        BlockLoad::Heap { commits } => {
            let (own_heap_bytes, safety) = heap_after(&job, commits, ROUND_LIMIT, folder.path())?;
            require_safe(&safety)?;
            Ok(Readings { own_heap_bytes, ..Readings::empty() })
        }
        BlockLoad::Fault => {
            let result = complete(job.run_sleeping(folder.path(), &Progress::default()))?;
            let cycle = result.faults.iter().flat_map(|fault| &fault.cycles).next();
            Ok(Readings {
                unavailability_ns: cycle.map(|one| one.unavailability_ns as f64),
                ..Readings::empty()
            })
        }
    }
}

/// Runs an open loop at this rate on a fresh cluster, in the same way as any scenario.
pub fn open_loop(
    job: &Job,
    rate_per_s: f64,
    length: Duration,
    folder: &Path,
) -> Result<ScenarioResult, RunError> {
    measure_open(job, rate_per_s, length.mul_f64(WARM_UP_SHARE), length, folder)
}

/// Runs `measure` while another thread runs an empty loop at `iterations_per_s`. An open loop has no place to inject a
/// slow-down, and this adds the same CPU time to the process.
fn while_burning_cpu<T>(iterations_per_s: f64, measure: impl FnOnce() -> T) -> T {
    const BURN_INTERVAL: Duration = Duration::from_millis(2);
    let over = AtomicBool::new(iterations_per_s <= 0.0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let started = Instant::now();
            let mut burnt = 0;
            while !over.load(Relaxed) {
                let due = (started.elapsed().as_secs_f64() * iterations_per_s) as u64;
                burn(due.saturating_sub(burnt));
                burnt = due;
                std::thread::sleep(BURN_INTERVAL);
            }
        });
        let measured = measure();
        over.store(true, Relaxed);
        measured
    })
}
