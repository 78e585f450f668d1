//! One block of a row's own cluster: its replicas, payload, links, storage and settings, under a closed loop where
//! that ends, and under an open one where updates may miss a replica.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use consensus_bench_advise::trial::open_loop;
use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_load::load::burn;
use consensus_bench_run::run::{Limits, RunError};
use consensus_bench_run::suite::{Registration, Suite};

use super::block::{BLOCK_VERSION, Block, closed_block};
use crate::part::{BlockLoad, RowBlock};

/// Measures the block in this process, and checks the safety of its cluster.
pub(crate) fn measure_row_block(suite: &Suite, spec: &RowBlock) -> Result<Block, RunError> {
    let known = suite.get(&spec.protocol).map_err(|error| RunError::Failed(error.to_string()))?;
    let registration = Registration { settings: spec.settings.clone(), ..known.clone() };
    let pair = registration.pair(&spec.cluster, Limits::default());
    let folder = log_folder().map_err(|source| RunError::Io {
        what: "folder for logs in",
        path: std::env::temp_dir(),
        source,
    })?;
    match spec.load {
        BlockLoad::Closed { clients, commits } => {
            closed_block(&pair, clients, commits, spec.burn, folder.path())
        }
        BlockLoad::Open { rate_per_s, seconds } => {
            let length = Duration::from_secs_f64(seconds);
            let measure = || open_loop(&pair, rate_per_s, length, folder.path());
            let result = burning(spec.burn as f64 * rate_per_s, measure)?;
            let metric = |name: &str| result.metric(name).map(|metric| metric.value);
            Ok(Block {
                version: BLOCK_VERSION,
                cpu_ns_per_commit: metric("cpu_ns_per_commit"),
                throughput_per_s: metric("throughput_per_s").unwrap_or_default(),
                response_ns_p50: metric("response_ns_p50").unwrap_or_default(),
                run_delay: metric("run_delay_ratio"),
            })
        }
    }
}

/// Does something while a thread beside it spends what this many iterations a second of an empty loop take.
/// An open loop has no place of its own for a slow-down, and the process's CPU time grows by the same.
fn burning<T>(iterations_per_s: f64, measure: impl FnOnce() -> T) -> T {
    const PIECE: Duration = Duration::from_millis(2);
    let over = AtomicBool::new(iterations_per_s <= 0.0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (started, mut burnt) = (Instant::now(), 0);
            while !over.load(Relaxed) {
                let due = (started.elapsed().as_secs_f64() * iterations_per_s) as u64;
                burn(due.saturating_sub(burnt));
                burnt = due;
                std::thread::sleep(PIECE);
            }
        });
        let measured = measure();
        over.store(true, Relaxed);
        measured
    })
}
