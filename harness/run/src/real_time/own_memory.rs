//! Measures the memory of a library's replicas, without that of the harness. A fresh cluster in a fresh process commits
//! a fixed number of commands in a closed loop. In an open loop, a stall of the machine would enlarge the queues for good.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Safety, ScenarioResult};
use consensus_bench_data::summary::MEMORY_COMMANDS;
use consensus_bench_load::interrupt;
use consensus_bench_process::child::{VARIABLE, answer_of, own_program};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::job::Job;
use crate::job_request::JobRequest;
use crate::real_time::block::launch_serving;
use crate::resources::{HeapCounts, resident_bytes_in_use, use_small_pages};
use crate::runner::RunError;
use crate::suite::Suite;

/// The commands may take this many times as long as the measured phases.
const MAX_DURATION_FACTOR: f64 = 2.0;
/// The number of clients that send the commands.
const CLIENTS: usize = 16;

/// The memory that a cluster holds after its commands.
#[derive(Debug, Serialize, Deserialize)]
pub struct OwnMemory {
    /// The heap, or `None` without a counting allocator.
    heap_bytes: Option<u64>,
    /// The resident memory, which is the cluster's own only in a fresh process.
    resident_bytes: Option<u64>,
    safety: Safety,
}

/// A request to measure the memory of a job's replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "part", rename = "memory")]
pub struct MemoryPart {
    job: JobRequest,
    limit: Duration,
}

impl MemoryPart {
    /// Measures the memory in the child. Returns `None` if the cluster is too slow.
    pub fn serve(self, suite: &Suite) -> anyhow::Result<Option<OwnMemory>> {
        use_small_pages();
        let (job, folder) = self.job.resolve(suite)?;
        Ok(measure_here(&job, self.limit, &folder)?)
    }
}

/// Adds the metrics to the row, unless the scenario's rate or the cluster is too slow.
pub(super) fn measure(job: &Job, folder: &Path, row: &mut ScenarioResult) -> Result<(), RunError> {
    let measured = job.scenario.measured_phases();
    let allowed_s = MAX_DURATION_FACTOR * measured.clone().map(|phase| phase.duration_s).sum::<f64>();
    let offered: f64 = measured.map(|phase| phase.rate_per_s * phase.duration_s).sum();
    if MAX_DURATION_FACTOR * offered < MEMORY_COMMANDS as f64 {
        return Ok(());
    }
    let limit = Duration::from_secs_f64(allowed_s) + job.scenario.timeout();
    let found = match own_program() {
        Some(program) => measure_in_child(&program, job, limit, folder),
        None => measure_here(job, limit, folder),
    };
    if interrupt::requested() {
        return Ok(());
    }
    let Some(OwnMemory { heap_bytes, resident_bytes, safety }) = found? else { return Ok(()) };
    for (key, bytes) in [(metric::OWN_HEAP_BYTES, heap_bytes), (metric::RSS_BYTES_ADDED, resident_bytes)] {
        row.metrics.extend(bytes.map(|bytes| Metric::measured(key, bytes as f64, None, 1)));
    }
    row.safety.include(safety);
    Ok(())
}

fn measure_in_child(
    program: &Path,
    job: &Job,
    limit: Duration,
    folder: &Path,
) -> Result<Option<OwnMemory>, RunError> {
    let request = json!(MemoryPart { job: JobRequest::new(job, folder), limit }).to_string();
    // The child keeps the environment, which may configure the allocator.
    let mut command = Command::new(program);
    command.env(VARIABLE, "1");
    let failed = |reason: String| RunError::Failed(format!("its memory can't be measured: {reason}"));
    let answer = answer_of(command, request.as_bytes(), limit + 3 * job.longest(), program)
        .map_err(|error| failed(error.reason()))?;
    serde_json::from_str(&answer).map_err(|error| failed(error.to_string()))
}

fn measure_here(job: &Job, limit: Duration, folder: &Path) -> Result<Option<OwnMemory>, RunError> {
    match memory_after(job, MEMORY_COMMANDS, limit, folder) {
        Err(RunError::ClosedLoop(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// Returns the heap size of a fresh cluster after `commits` commits, and the result of their safety check. The size is
/// `None` without a counting allocator.
pub fn heap_after(
    job: &Job,
    commits: u64,
    limit: Duration,
    folder: &Path,
) -> Result<(Option<f64>, Safety), RunError> {
    let OwnMemory { heap_bytes, safety, .. } = memory_after(job, commits, limit, folder)?;
    Ok((heap_bytes.map(|bytes| bytes as f64), safety))
}

fn memory_after(job: &Job, commits: u64, limit: Duration, folder: &Path) -> Result<OwnMemory, RunError> {
    let resident_before = resident_bytes_in_use();
    let heap_before = live_bytes();
    let closed = launch_serving(job, &job.scenario, folder)?;
    closed.commit(CLIENTS, commits, limit)?;
    // The check waits until every replica has all commits.
    let safety = closed.check()?;
    let of_checker = closed.check_operations();
    let heap_bytes = added(live_bytes(), heap_before, of_checker);
    Ok(OwnMemory {
        heap_bytes,
        resident_bytes: added(resident_bytes_in_use(), resident_before, of_checker),
        safety,
    })
}

fn live_bytes() -> Option<u64> {
    HeapCounts::now().map(|heap| heap.live_bytes)
}

/// Returns the growth of a level without the records of the safety check.
fn added(after: Option<u64>, before: Option<u64>, of_checker: u64) -> Option<u64> {
    Some(after?.saturating_sub(before? + of_checker))
}
