//! Measures the memory of a library's replicas, excluding the harness in the same process. A fresh cluster commits a
//! fixed number of commands in a closed loop. In an open loop, a stall of the machine would enlarge the queues for good.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Safety};
use consensus_bench_data::row::Row;
use consensus_bench_data::summary::MEMORY_COMMANDS;
use consensus_bench_load::interrupt;

use super::super::RunError;
use super::super::block::launch_serving;
use super::closed::check_operations;
use crate::job::Job;
use crate::resources::HeapCounts;

/// The commands may take this many times as long as the measured phase.
const MAX_DURATION_FACTOR: f64 = 2.0;
/// The number of clients that send the commands.
const CLIENTS: usize = 16;

/// Adds the metric to the result, unless there is no counting allocator, or the scenario's rate or the cluster is too slow.
pub(super) fn measure(job: &Job, folder: &Path, row: &mut Row) -> Result<(), RunError> {
    let Some(measured) = job.plan.measured_phases().next() else {
        return Ok(());
    };
    let allowed_s = MAX_DURATION_FACTOR * measured.duration_s;
    if HeapCounts::now().is_none() || measured.rate_per_s * allowed_s < MEMORY_COMMANDS as f64 {
        return Ok(());
    }
    let limit = Duration::from_secs_f64(allowed_s) + job.plan.timeout();
    let (bytes, safety) = match heap_after(job, MEMORY_COMMANDS, limit, folder) {
        _ if interrupt::requested() => return Ok(()),
        Err(RunError::ClosedLoop(_)) => return Ok(()),
        other => other?,
    };
    row.metrics.extend(bytes.map(|bytes| Metric::measured(metric::OWN_HEAP_BYTES, bytes, None, 1)));
    row.safety.include(safety);
    Ok(())
}

/// Returns the heap size of a fresh cluster after `commits` commits, and the result of their safety check. The size is
/// `None` without a counting allocator.
pub fn heap_after(
    job: &Job,
    commits: u64,
    limit: Duration,
    folder: &Path,
) -> Result<(Option<f64>, Safety), RunError> {
    let before = HeapCounts::now();
    let closed = launch_serving(job, &job.plan, folder)?;
    closed.round(CLIENTS, commits, limit)?;
    // The check waits until every replica has all commits.
    let safety = closed.check()?;
    let held = |(after, before): (HeapCounts, HeapCounts)| {
        after.live_bytes.saturating_sub(before.live_bytes + check_operations(&closed)) as f64
    };
    Ok((HeapCounts::now().zip(before).map(held), safety))
}
