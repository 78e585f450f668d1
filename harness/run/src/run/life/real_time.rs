//! One life in real time: short rounds of a closed loop.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_stats::median;

use super::super::block::{BlockShape, MeasuredRound, launch_serving, measure_closed};
use super::super::core_use::CoreUse;
use super::super::{ClosedStage, RunError};
use super::{Life, Pause};
use crate::job::Job;
use crate::place::{is_program, is_server};
use crate::resources::HeapCounts;

/// The number of clients that saturates a cluster. A library that waits for its disk needs more.
const CLIENTS: usize = 256;
const CLIENTS_WITH_LOG: usize = 2_048;
/// The maximum total size of the payloads in flight.
const MAX_BYTES_IN_FLIGHT: usize = 4 << 20;
const SLICE_DURATION: Duration = Duration::from_millis(20);

/// A cluster during its life.
pub(in crate::run) struct RealTimeLife {
    pub(in crate::run) closed: ClosedStage,
    /// The shape of the round that makes up one slice.
    pub(in crate::run) shape: BlockShape,
    slices: Vec<MeasuredRound>,
}

impl RealTimeLife {
    pub(in crate::run) fn begin(job: &Job, folder: &Path) -> Result<RealTimeLife, RunError> {
        let closed = launch_serving(job, &job.plan, folder)?;
        let has_log = job.plan.storage == StorageConfig::Wal && !is_server(&*job.protocol);
        let most = if has_log { CLIENTS_WITH_LOG } else { CLIENTS };
        // With too many requests in flight, a slow protocol would exceed the clients' timeout.
        let answered = BlockShape::round(16, 64).sized_to(&closed, job.plan.timeout() / 2, 1)?.commands;
        let clients =
            most.min(answered as usize).min(MAX_BYTES_IN_FLIGHT / job.plan.payload_bytes.max(1)).max(1);
        let shape = BlockShape::round(clients, 4 * clients as u64).sized_to(&closed, SLICE_DURATION, 2)?;
        Ok(RealTimeLife { closed, shape, slices: Vec::new() })
    }

    pub(in crate::run) fn run_slice(&mut self) -> Result<(), RunError> {
        self.slices.extend(measure_closed(&self.closed, self.shape)?.rounds);
        Ok(())
    }

    pub(in crate::run) fn commands(&self) -> u64 {
        self.shape.commands * self.slices.len() as u64
    }

    /// Returns the pauses that were longer than `limit`, each with whether the replicas spent it mostly on the CPU.
    pub(in crate::run) fn pauses_longer_than(&self, limit: Duration) -> Vec<(Pause, bool)> {
        let limit_ns = limit.as_nanos() as f64;
        if self.slices.iter().all(|slice| slice.took <= limit) {
            return Vec::new();
        }
        let usual_cpu_ns =
            median(&mut Vec::from_iter(self.slices.iter().filter_map(|slice| Some(slice.cpu_ns? as f64))));
        let with_cause = |pause: Pause| {
            let more_cpu_ns =
                self.slices[pause.slice].cpu_ns.zip(usual_cpu_ns).map(|(ns, usual)| ns as f64 - usual);
            // Waits for a core lengthen a pause but are not caused by the cluster, so only the extra CPU time counts.
            match more_cpu_ns.filter(|&ns| ns > limit_ns) {
                Some(ns) => (Pause { ns: ns.min(pause.ns), ..pause }, true),
                None => (pause, false),
            }
        };
        self.life().pauses().into_iter().take_while(|pause| pause.ns > limit_ns).map(with_cause).collect()
    }

    fn life(&self) -> Life {
        let slices_ns = Vec::from_iter(self.slices.iter().map(|slice| slice.took.as_nanos() as f64));
        Life {
            slice_commands: self.shape.commands,
            age_ns: slices_ns.iter().sum(),
            slices_ns,
            ..Life::default()
        }
    }
}

/// Runs one life, and marks the result as disturbed if other programs had the cluster's core.
pub(super) fn live(
    job: &Job,
    commands: u64,
    limit_s: f64,
    folder: &Path,
    progress: &Progress,
    row: &mut Row,
) -> Result<Life, RunError> {
    let heap_before = HeapCounts::now().filter(|_| !is_program(&*job.protocol) && !is_server(&*job.protocol));
    let mut living = RealTimeLife::begin(job, folder)?;
    let cluster = living.closed.stage().cluster().clone();
    let (started, before, mut memory) = (Instant::now(), CoreUse::of(&*cluster), Vec::new());
    while living.commands() < commands && started.elapsed().as_secs_f64() < limit_s && !interrupt::requested()
    {
        progress.step(&format!("{} commands", living.commands()));
        living.run_slice().inspect_err(|_| living.closed.check_after_exit(job, &mut row.safety))?;
        let resident: u64 = cluster.processes().iter().map(|process| process.resident_bytes).sum();
        let heap = HeapCounts::now()
            .zip(heap_before)
            .map(|(now, before)| now.live_bytes.saturating_sub(before.live_bytes));
        memory.extend(if resident > 0 { Some(resident as f64) } else { heap.map(|bytes| bytes as f64) });
    }
    row.fsync = living.closed.stage().fsync();
    row.disturbed
        .extend(CoreUse::disturbance(&[CoreUse::of(&*cluster).share_waited_since(&before)], &job.plan));
    let safety = living.closed.check()?;
    if let Some(stopped) = living.closed.stage().replica_stopped().filter(|_| safety.violations.is_empty()) {
        return Err(stopped);
    }
    Ok(Life { heap_bytes: memory, safety, ..living.life() })
}
