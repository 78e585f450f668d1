//! Measures the memory of a library's replicas, excluding the harness in the same process. A fresh cluster commits a
//! fixed number of commands. The heap is read before the launch, and again after the load's own records are freed.

use std::path::Path;
use std::sync::Arc;

use consensus_bench_data::metric;
use consensus_bench_data::results::Metric;
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::{Arrivals, Phase, PhaseKind};
use consensus_bench_data::summary::MEMORY_COMMANDS;
use consensus_bench_load::interrupt;

use super::super::RunError;
use super::open::{OpenLoad, check_tracker};
use super::stage::Stage;
use crate::job::Job;
use crate::resources::HeapCounts;

/// The commands may take this many times as long as the measured phase.
const MAX_DURATION_FACTOR: f64 = 2.0;
/// The share of the commands that has to be committed.
const MIN_COMMITTED_SHARE: f64 = 0.99;

/// Adds the metric to the result, unless there is no counting allocator or the scenario's rate is too low or too high.
pub(super) fn measure(job: &Job, folder: &Path, row: &mut Row) -> Result<(), RunError> {
    let Some(measured) = job.plan.measured_phase().map(|index| &job.plan.phases[index]) else {
        return Ok(());
    };
    let rate_per_s = measured.rate_per_s;
    let duration_s = MEMORY_COMMANDS as f64 / measured.rate_per_s;
    let Some(before) = HeapCounts::now().filter(|_| duration_s <= MAX_DURATION_FACTOR * measured.duration_s)
    else {
        return Ok(());
    };
    let stage = Stage::start(job, &job.plan, folder)?;
    let mut load = OpenLoad::of(job)?;
    load.arrivals = Arrivals::Constant;
    let load = stage.start_load(move |cluster| {
        let clients = load.start(cluster)?;
        clients
            .run(0, &Phase { kind: PhaseKind::WarmUp, duration_s, requests: None, rate_per_s, ramp: None });
        Ok(clients.finish())
    })?;
    let tracker = load.wait(job.longest() * 2).map_err(|error| stage.cause_of(error))?;
    if interrupt::requested() {
        return Ok(());
    }
    let safety = check_tracker(&stage, &tracker)?;
    let is_complete = safety.acknowledged as f64 >= MIN_COMMITTED_SHARE * MEMORY_COMMANDS as f64;
    // A request that the cluster still holds would keep the tracker alive, which would then count as the cluster's.
    let is_alone = Arc::into_inner(tracker).is_some();
    let after = HeapCounts::now().filter(|_| is_complete && is_alone);
    let bytes = after.map(|after| after.live_bytes.saturating_sub(before.live_bytes) as f64);
    row.metrics.extend(bytes.map(|bytes| Metric::measured(metric::OWN_HEAP_BYTES, bytes, None, 1)));
    row.safety.include(safety);
    Ok(())
}
