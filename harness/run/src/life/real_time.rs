//! One life in real time: short rounds of a closed loop.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;

use super::Life;
use crate::ClosedStage;
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::place::is_server;
use crate::real_time::block::{BlockShape, launch_serving, measure_closed};
use crate::real_time::check_operations;
use crate::resources::HeapCounts;
use crate::runner::RunError;

/// The number of clients that saturates a cluster. A library that waits for its disk needs more.
const CLIENTS: usize = 256;
const CLIENTS_WITH_LOG: usize = 2_048;
/// The maximum total size of the payloads in flight.
const MAX_BYTES_IN_FLIGHT: usize = 4 << 20;
const SLICE_DURATION: Duration = Duration::from_millis(20);

/// Returns the shape of the round that makes up one slice.
fn slice_shape(job: &Job, closed: &ClosedStage) -> Result<BlockShape, RunError> {
    let has_log = job.scenario.storage == StorageConfig::Wal && !is_server(&*job.protocol);
    let most = if has_log { CLIENTS_WITH_LOG } else { CLIENTS };
    // With too many requests in flight, a slow protocol would exceed the clients' timeout.
    let answered = BlockShape::round(16, 64).sized_to(closed, job.scenario.timeout() / 2, 1)?.commands;
    let clients =
        most.min(answered as usize).min(MAX_BYTES_IN_FLIGHT / job.scenario.payload_bytes.max(1)).max(1);
    BlockShape::round(clients, 4 * clients as u64).sized_to(closed, SLICE_DURATION, 2)
}

/// Runs one life, and marks the result as disturbed if other programs had the cluster's core.
pub(super) fn live(
    job: &Job,
    commands: u64,
    limit_s: f64,
    folder: &Path,
    progress: &Progress,
    row: &mut ScenarioResult,
) -> Result<Life, RunError> {
    let heap_before = HeapCounts::now().filter(|_| job.is_in_this_process());
    let closed = launch_serving(job, &job.scenario, folder)?;
    let shape = slice_shape(job, &closed)?;
    let cluster = closed.stage().cluster();
    let mut life = Life { slice_commands: shape.commands, ..Life::default() };
    let started = Instant::now();
    let before = CoreUse::of(&**cluster);
    while life.commands() < commands && started.elapsed().as_secs_f64() < limit_s && !interrupt::requested() {
        progress.step(&format!("{} commands", life.commands()));
        let slice =
            measure_closed(&closed, shape).inspect_err(|_| closed.check_after_exit(job, &mut row.safety))?;
        life.slices_ns.extend(slice.rounds.iter().map(|round| round.took.as_nanos() as f64));
        let resident: u64 = cluster.processes().iter().map(|process| process.resident_bytes).sum();
        let checker_bytes = check_operations(&closed);
        let heap = HeapCounts::now()
            .zip(heap_before)
            .map(|(now, before)| now.live_bytes.saturating_sub(before.live_bytes + checker_bytes));
        life.heap_bytes.extend(if resident > 0 {
            Some(resident as f64)
        } else {
            heap.map(|bytes| bytes as f64)
        });
    }
    row.fsync = closed.stage().fsync();
    row.disturbed.extend(CoreUse::disturbance(&[CoreUse::of(&**cluster).share_waited_since(&before)]));
    let safety = closed.check()?;
    if let Some(stopped) = closed.stage().replica_stopped().filter(|_| safety.violations.is_empty()) {
        return Err(stopped);
    }
    Ok(Life { age_ns: life.slices_ns.iter().sum(), safety, ..life })
}
