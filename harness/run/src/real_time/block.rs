//! A measured block: a short period of load on a warm cluster, with its wall time, CPU time and run delay. The gate,
//! trials, sweeps, calibration, validation and profiles all measure in blocks, so they count the same work.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::{CpuTimes, run_delay_ns};
use consensus_bench_data::results::{Safety, ScenarioResult};
use consensus_bench_data::scenario::{Hooks, Phase, PhaseKind, Scenario, Work};
use consensus_bench_load::ledger::{Summary, Tally};
use consensus_bench_load::progress::Progress;
use consensus_bench_stats::median;
use protocol_core::ProcessUse;

use super::closed::check_operations;
use crate::ClosedStage;
use crate::job::Job;
use crate::measured_part::measured_part;
use crate::runner::{RunError, complete};

/// A round may take this long before the cluster counts as hung.
pub const ROUND_LIMIT: Duration = Duration::from_secs(60);

/// The size of a block, in rounds of a closed loop.
#[derive(Clone, Copy, Debug)]
pub struct BlockShape {
    /// The number of clients, each with one request in flight.
    pub clients: usize,
    /// The number of commands in each round.
    pub commands: u64,
    /// The number of rounds, which are timed separately.
    pub rounds: usize,
    /// Whether each command is timed too, which costs two readings of the clock.
    pub with_latencies: bool,
    /// The time limit for a round.
    pub limit: Duration,
}

impl BlockShape {
    /// Returns a shape of one round without latencies.
    pub fn round(clients: usize, commands: u64) -> BlockShape {
        BlockShape { clients, commands, rounds: 1, with_latencies: false, limit: ROUND_LIMIT }
    }

    /// Runs one round of this shape, and returns a shape whose rounds take about `length`. All clients get equally many commands, and
    /// at least `fewest_each`.
    pub fn sized_to(
        self,
        closed: &ClosedStage,
        length: Duration,
        fewest_each: u64,
    ) -> Result<Self, RunError> {
        let took = closed.round(self.clients, self.commands, self.limit)?;
        let commands = (per_s(self.commands, took) * length.as_secs_f64()) as u64;
        let clients = self.clients as u64;
        Ok(BlockShape { commands: (commands / clients).max(fewest_each).max(1) * clients, ..self })
    }
}

/// The measurements of one block of a closed loop.
#[derive(Clone, Debug)]
pub struct MeasuredBlock {
    /// The rounds, in the order in which they ran.
    pub rounds: Vec<MeasuredRound>,
    /// The requests of all rounds. They have response times only if the shape requested latencies.
    pub requests: Tally,
    /// The share of the time in which a runnable thread of this process had no core. It is `None` for a replica
    /// program, or if the system does not report it.
    pub run_delay: Option<f64>,
    /// Whether the CPU time is that of other processes, which is counted in hundredths of a second.
    pub is_of_processes: bool,
}

/// The measurements of one round.
#[derive(Clone, Copy, Debug)]
pub struct MeasuredRound {
    /// The number of acknowledged commands.
    pub commits: u64,
    /// The wall time.
    pub took: Duration,
    /// The replicas' CPU time: of their replay or their processes if they have any, and otherwise of all threads except
    /// the waiting thread. It is `None` if the system does not report it or the replicas cannot be observed.
    pub cpu_ns: Option<u64>,
}

impl MeasuredRound {
    /// Returns the commits per second.
    pub fn per_s(&self) -> f64 {
        per_s(self.commits, self.took)
    }
}

impl MeasuredBlock {
    /// Returns the success and the response times of all rounds together.
    pub fn summary(&self) -> Summary {
        self.requests.summary(self.rounds.iter().map(|round| round.took.as_nanos() as u64).sum())
    }

    /// Returns the median of the rounds' commits per second.
    pub fn throughput_per_s(&self) -> f64 {
        median(&mut self.rounds.iter().map(MeasuredRound::per_s).collect::<Vec<_>>()).unwrap_or_default()
    }

    /// Returns the CPU time per commit in nanoseconds: the median over the rounds, or the mean of all rounds if the
    /// clock is too coarse for a single round. Returns `None` if the time is unknown or too small to measure.
    pub fn cpu_ns_per_commit(&self) -> Option<f64> {
        let of = |rounds: &[MeasuredRound]| {
            let spent: u64 = rounds.iter().map(|round| round.cpu_ns).sum::<Option<u64>>()?;
            Some(spent as f64 / rounds.iter().map(|round| round.commits).sum::<u64>().max(1) as f64)
        };
        let cost = match self.is_of_processes {
            true => of(&self.rounds),
            false => median(&mut self.rounds.chunks(1).map(of).collect::<Option<Vec<f64>>>()?),
        };
        cost.filter(|&ns| ns > 0.0)
    }
}

/// Launches a cluster with its closed loop and waits for the first commit, which implies a leader.
pub fn launch_serving(job: &Job, scenario: &Scenario, folder: &Path) -> Result<ClosedStage, RunError> {
    let closed = ClosedStage::start(job, scenario, folder)?;
    closed.round(1, 1, job.limits.start)?;
    Ok(closed)
}

/// Measures a block of a closed loop. Its numbers are valid only after [`require_safe`].
pub fn measure_closed(closed: &ClosedStage, shape: BlockShape) -> Result<MeasuredBlock, RunError> {
    let BlockShape { clients, commands, limit, .. } = shape;
    let mut rounds = Vec::new();
    let mut requests = Tally::default();
    let mut is_of_processes = false;
    let mut waited_before = run_delay_ns();
    for _ in 0..shape.rounds {
        check_operations(closed);
        let before = CpuReading::now(closed);
        let counted = closed.counts();
        let (took, timed) = measured_part(|| match shape.with_latencies {
            true => closed.timed_round(clients, commands, limit),
            false => Ok((closed.round(clients, commands, limit)?, Tally::default())),
        })?;
        let cpu_ns = CpuReading::now(closed).since(&before);
        // A replica program's thread also waits for its own child process, so its run delay does not indicate other
        // load.
        waited_before = waited_before.filter(|_| !matches!(before, CpuReading::Replayed(_)));
        is_of_processes |= matches!(before, CpuReading::Processes(_));
        rounds.push(MeasuredRound { commits: commands, took, cpu_ns });
        requests.append(match shape.with_latencies {
            true => timed,
            false => Tally { counts: closed.counts() - counted, ..timed },
        });
    }
    let waited = run_delay_ns().zip(waited_before).map(|(now, before)| now.saturating_sub(before));
    let lasted: Duration = rounds.iter().map(|round| round.took).sum();
    let run_delay = waited.map(|waited| waited as f64 / lasted.as_nanos().max(1) as f64);
    Ok(MeasuredBlock { rounds, requests, run_delay, is_of_processes })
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

fn per_s(commits: u64, took: Duration) -> f64 {
    commits as f64 / took.as_secs_f64().max(f64::MIN_POSITIVE)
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

    #[test]
    fn cpu_cost_uses_the_mean_if_coarse_and_otherwise_the_median() {
        let cost = |cpu_ns: [Option<u64>; 3], is_of_processes| {
            let round = |cpu_ns| MeasuredRound { commits: 10, took: Duration::from_secs(1), cpu_ns };
            let rounds = cpu_ns.map(round).to_vec();
            MeasuredBlock { rounds, requests: Tally::default(), run_delay: None, is_of_processes }
                .cpu_ns_per_commit()
        };
        assert_eq!(cost([100, 200, 900].map(Some), false), Some(20.0));
        assert_eq!(cost([0, 0, 900].map(Some), true), Some(30.0));
        assert_eq!(cost([0, 0, 0].map(Some), true), None);
        assert_eq!(cost([Some(100), None, Some(100)], false), None);
    }
}
