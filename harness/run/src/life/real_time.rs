//! One life in real time: a closed loop, whose rounds are the slices.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Tally;
use consensus_bench_load::progress::Progress;

use super::Life;
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::measured_part::measured_part;
use crate::place::is_server;
use crate::real_time::block::{BlockShape, launch_serving, request_metrics, size_rounds};
use crate::resources::HeapCounts;
use crate::runner::RunError;

/// The number of clients that saturates a cluster. A library that waits for its disk needs more.
const CLIENTS: usize = 256;
const CLIENTS_WITH_LOG: usize = 2_048;
/// The maximum total size of the payloads in flight.
const MAX_BYTES_IN_FLIGHT: usize = 4 << 20;
const SLICE_DURATION: Duration = Duration::from_millis(20);
/// The slices in which the clients gather behind slow answers, before the first that counts.
const WARM_UP_SLICES: u64 = 3;

/// Returns the shape of the round that makes up one slice. It probes a cluster of its own, which would no longer be young.
fn slice_shape(job: &Job, folder: &Path) -> Result<BlockShape, RunError> {
    let closed = &launch_serving(job, &job.scenario, folder)?;
    let has_log = job.scenario.storage == StorageConfig::Wal && !is_server(&*job.protocol);
    let most = if has_log { CLIENTS_WITH_LOG } else { CLIENTS };
    // With too many requests in flight, a slow protocol would exceed the clients' timeout.
    let answered = size_rounds(closed, BlockShape::round(16, 64), job.scenario.timeout() / 2, 1)?.commands;
    let clients =
        most.min(answered as usize).min(MAX_BYTES_IN_FLIGHT / job.scenario.payload_bytes.max(1)).max(1);
    let shape = size_rounds(closed, BlockShape::round(clients, 4 * clients as u64), SLICE_DURATION, 2)?;

    // A slice that is short beside the slowest answers would take their coming and going for pauses.
    closed.measure(shape)?;
    let tail = closed.waits(clients).tail_commands(clients);
    Ok(BlockShape::round(clients, shape.commands.max(tail as u64)))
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
    let shape = slice_shape(job, folder)?;

    let heap_before = HeapCounts::now().filter(|_| job.is_in_this_process());
    let closed = launch_serving(job, &job.scenario, folder)?;
    let cluster = closed.stage().cluster();
    let before = CoreUse::of(&**cluster);

    // The ledger's histogram is not the replicas'.
    let tally_bytes =
        (Tally::up_to(job.scenario.timeout()).response.distinct_values() * size_of::<u64>()) as u64;
    let memory_bytes = || {
        let resident: u64 = cluster.processes().iter().map(|process| process.resident_bytes).sum();
        if resident > 0 {
            return Some(resident as f64);
        }
        let checker_bytes = closed.check_operations();
        Some(
            HeapCounts::now()?
                .live_bytes
                .saturating_sub(heap_before?.live_bytes + checker_bytes + tally_bytes) as f64,
        )
    };
    let run_slices = || {
        let warm_up = WARM_UP_SLICES * shape.commands;
        let earlier_commands = closed.counts().answered + warm_up;
        let mut life = Life { slice_commands: shape.commands, earlier_commands, ..Life::default() };

        let running = closed.run(shape.clients, warm_up, shape.commands)?;
        let started = Instant::now();
        while life.commands() < commands
            && started.elapsed().as_secs_f64() < limit_s
            && !interrupt::requested()
        {
            progress.step(&format!("{} commands", life.commands()));
            let slices = running.next_rounds()?;
            life.slices_ns.extend(slices.iter().map(|took| took.as_nanos() as f64));
            life.heap_bytes.extend(std::iter::repeat_n(memory_bytes(), slices.len()).flatten());
        }
        life.truncate(commands.div_ceil(shape.commands) as usize);
        Ok((life, running.stop()?))
    };
    let (life, requests) = measured_part(run_slices)
        .inspect_err(|_: &RunError| closed.check_after_exit(job, &mut row.safety))?;

    row.metrics.extend(request_metrics(&requests));
    row.fsync = closed.stage().fsync();
    row.disturbed.extend(CoreUse::disturbance(&[CoreUse::of(&**cluster).share_waited_since(&before)]));
    let safety = closed.check()?;
    if let Some(stopped) = closed.stage().replica_stopped().filter(|_| safety.violations.is_empty()) {
        return Err(stopped);
    }
    Ok(Life { age_ns: life.slices_ns.iter().sum(), safety, ..life })
}
