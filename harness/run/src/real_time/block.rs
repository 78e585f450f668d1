//! A measured block: a short period of load on a warm cluster, with its wall time, CPU time and run delay. The gate,
//! trials, sweeps, calibration, validation and profiles all measure in blocks, so they count the same work.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::{CpuTimes, run_delay_ns};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Metric, Safety, ScenarioResult};
use consensus_bench_data::scenario::{Hooks, Phase, PhaseKind, Scenario, Work};
pub use consensus_bench_load::generator::{BlockShape, ClosedBlock, ROUND_LIMIT};
use consensus_bench_load::ledger::{Tally, Times};
use consensus_bench_load::progress::Progress;
use hdrhistogram::Histogram;
use protocol_core::ProcessUse;

use crate::ClosedStage;
use crate::job::Job;
use crate::measured_part::measured_part;
use crate::runner::{RunError, complete};

/// A block of a closed loop, with what it used from the start of its clients to their stop.
#[derive(Clone, Debug)]
pub struct MeasuredBlock {
    /// The rounds and their requests.
    pub block: ClosedBlock,
    /// The replicas' CPU time per commit: of their replay or their processes if they have any, and otherwise of all threads
    /// except the waiting thread. It is `None` if it is unknown or too small to measure.
    pub cpu_ns_per_commit: Option<f64>,
    /// The time for which runnable threads of this process had no core. It is `None` for a replica program, or if the system
    /// does not report it.
    pub run_delay: Option<Duration>,
    /// The time from the start of the clients to their stop.
    pub lasted: Duration,
}

impl MeasuredBlock {
    /// Returns the run delay as a share of the time.
    pub fn run_delay_share(&self) -> Option<f64> {
        Some(self.run_delay?.div_duration_f64(self.lasted))
    }
}

/// Launches a cluster with its closed loop and waits for the first commit, which implies a leader.
pub fn launch_serving(job: &Job, scenario: &Scenario, folder: &Path) -> Result<ClosedStage, RunError> {
    let closed = ClosedStage::start(job, scenario, folder)?;
    closed.commit(1, 1, job.limits.start)?;
    Ok(closed)
}

/// Commits one round of `probe`, and returns its shape with rounds of about `length`, and at least `fewest_each` commands for
/// each client.
pub fn size_rounds(
    closed: &ClosedStage,
    probe: BlockShape,
    length: Duration,
    fewest_each: u64,
) -> Result<BlockShape, RunError> {
    let per_s = closed.probe(probe)?.implied_per_s(probe.clients);
    Ok(probe.lasting(length, per_s, fewest_each))
}

/// Measures a block of a closed loop. Its numbers are valid only after [`require_safe`].
pub fn measure_closed(closed: &ClosedStage, shape: BlockShape) -> Result<MeasuredBlock, RunError> {
    closed.check_operations();
    let answered_before = closed.counts().answered;
    let cpu_before = CpuReading::now(closed);
    // A replica program's thread also waits for its own child process, so its run delay does not indicate other load.
    let delay_before_ns = run_delay_ns().filter(|_| !matches!(cpu_before, CpuReading::Replayed(_)));

    let started = Instant::now();
    let block = measured_part(|| closed.measure(shape))?;
    let lasted = started.elapsed();

    // Between the start and the stop, no command is half done.
    let commits = closed.counts().answered - answered_before;
    let cpu_ns = CpuReading::now(closed).since(&cpu_before).filter(|&ns| ns > 0);
    let cpu_ns_per_commit = cpu_ns.map(|ns| ns as f64 / commits as f64);
    let delay_ns = run_delay_ns().zip(delay_before_ns).map(|(now, before)| now.saturating_sub(before));
    Ok(MeasuredBlock { block, cpu_ns_per_commit, run_delay: delay_ns.map(Duration::from_nanos), lasted })
}

/// Returns the success and the response times of a closed loop's requests.
pub(crate) fn request_metrics(requests: &Tally<Histogram<u64>>) -> Vec<Metric> {
    let measured = |key: &Key, value| Metric::measured(key, value, None, requests.counts.due);
    if requests.counts.due == 0 {
        return Vec::new();
    }
    vec![
        measured(metric::SUCCESS_RATIO, requests.counts.success()),
        measured(metric::RESPONSE_NS_MEAN, requests.response.mean()),
        measured(metric::RESPONSE_NS_P50, requests.response.quantile(0.5)),
        measured(metric::RESPONSE_NS_P99, requests.response.quantile(0.99)),
    ]
}

/// Measures a block of an open loop on a fresh cluster. It runs like any scenario, including the safety check.
pub fn measure_open(
    job: &Job,
    rate_per_s: f64,
    warm_up: Duration,
    length: Duration,
    folder: &Path,
) -> Result<ScenarioResult, RunError> {
    let phase = |kind, time: Duration| Phase {
        kind,
        duration_s: time.as_secs_f64(),
        requests: None,
        rate_per_s,
        ramp: None,
    };
    let scenario = Scenario {
        work: Work::Load,
        phases: vec![phase(PhaseKind::WarmUp, warm_up), phase(PhaseKind::Steady, length)],
        // Hooks run only for runs whose results are kept.
        hooks: Hooks::default(),
        ..job.scenario.clone()
    };
    complete(job.with_scenario(scenario).run_sleeping(folder, &Progress::default()))
}

/// Turns the violations of a safety check into an error.
pub fn require_safe(safety: &Safety) -> Result<(), RunError> {
    if safety.violations.is_empty() { Ok(()) } else { Err(RunError::Unsafe(safety.violations.join("; "))) }
}

/// The CPU time that the replicas have used so far, wherever they run.
enum CpuReading {
    Threads(Option<CpuTimes>),
    Processes(Vec<ProcessUse>),
    Replayed(u64),
}

impl CpuReading {
    fn now(closed: &ClosedStage) -> CpuReading {
        let cluster = closed.stage().cluster();
        if let Some(cpu_ns) = cluster.cpu_ns_by_replay(Instant::now()) {
            return CpuReading::Replayed(cpu_ns);
        }
        let processes = cluster.processes();
        if processes.is_empty() {
            CpuReading::Threads(CpuTimes::now())
        } else {
            CpuReading::Processes(processes)
        }
    }

    fn since(&self, earlier: &CpuReading) -> Option<u64> {
        match (self, earlier) {
            // The calling thread only waits.
            (CpuReading::Threads(now), CpuReading::Threads(before)) => {
                Some(((*now)? - (*before)?).others_ns())
            }
            (CpuReading::Replayed(now), CpuReading::Replayed(before)) => now.checked_sub(*before),
            // A host that did not answer omits its processes, and process 0 denotes a process that cannot be observed.
            (CpuReading::Processes(now), CpuReading::Processes(before))
                if now.len() == before.len() && now.iter().all(|one| one.process != 0) =>
            {
                let total = |all: &[ProcessUse]| all.iter().map(|one| one.cpu_ns).sum::<u64>();
                total(now).checked_sub(total(before))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::ReplicaId;

    use super::*;

    fn processes(all: &[(u32, u64)]) -> CpuReading {
        let of = |&(process, cpu_ns): &(u32, u64)| ProcessUse {
            replica: ReplicaId(0),
            process,
            cpu_ns,
            resident_bytes: 0,
            stored_bytes: 0,
        };
        CpuReading::Processes(all.iter().map(of).collect())
    }

    #[test]
    fn cpu_time_of_processes_is_their_sum_or_unknown() {
        let before = processes(&[(7, 10), (8, 20)]);
        assert_eq!(processes(&[(7, 40), (8, 30)]).since(&before), Some(40));
        assert_eq!(processes(&[(7, 90)]).since(&before), None, "a host did not answer");
        assert_eq!(CpuReading::Threads(CpuTimes::now()).since(&before), None, "no host answered");
        assert_eq!(processes(&[(0, 0)]).since(&processes(&[(0, 0)])), None, "others run them");
    }
}
