//! Runs a scenario's load under an observer: launches the cluster, warms it up, observes it for a given time, and
//! checks safety.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::CpuTimes;
use consensus_bench_data::scenario::{Phase, PhaseKind};
use consensus_bench_load::generator::{PhaseRecord, SpanTotals};
use consensus_bench_load::interrupt;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::block::{BlockShape, require_safe};
use consensus_bench_run::job::Job;
use consensus_bench_run::measure::{disturbances, phase_metrics};
use consensus_bench_run::measured_part::measured_part;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::{ClosedStage, Stage};
use consensus_bench_run::{OpenLoad, check_tracker};
use consensus_bench_stats::bootstrap_interval;
use protocol_core::{Counters, patient};

use super::sampling::samples_taken;
use super::waits::RuntimeSnapshot;
use super::{FEWEST_SAMPLES, MeasuredLoad, ProfileError, ProfiledLoad, RuntimeUse, ValueWithInterval, Waits};

/// The duration of the load before the observer starts.
const WARM_UP: Duration = Duration::from_millis(500);
/// The number of commands in the round that checks that the cluster works.
pub(super) const PROBE_COMMANDS: u64 = 100;
/// The number of rounds in which a closed loop is observed. Each round is one block in the statistics.
const ROUNDS: f64 = 12.0;
/// The minimum number of commands per client in a round.
pub(super) const COMMANDS_PER_CLIENT: u64 = 4;
/// The time that an observer may take to process its data.
const STOP_TIMEOUT: Duration = Duration::from_secs(120);
/// The CPU time that gives enough samples at the slowest common clock tick of 100 Hz.
const ENOUGH_CPU_NS: u64 = 1_200_000_000;
/// Until there is enough CPU time, the load is extended up to this multiple of its duration, and further if other
/// programs occupy the cores.
const MAX_EXTENSION_FACTOR: u32 = 5;
/// The samples that a load waits for. Some of them may lie outside its measured parts.
const WANTED_SAMPLES: u64 = FEWEST_SAMPLES * 5 / 4;
/// The further time for which a load goes on while it lacks samples.
const MAX_WAIT_FOR_SAMPLES: Duration = Duration::from_secs(60);
const RESAMPLES: usize = 200;

/// The measurements of a load while it was observed.
#[derive(Clone, Debug)]
pub struct LoadRecord {
    /// Commands committed.
    pub commits: u64,
    /// The CPU time of the process per commit in nanoseconds, or `None` if the system does not report it.
    pub cpu_ns_per_commit: Option<ValueWithInterval>,
    /// The breakdown of the requests' time, or `None` if no request was acknowledged.
    pub waits: Option<Waits>,
    /// The activity of the runtime on the cluster's thread.
    pub runtime: Option<RuntimeUse>,
    /// The reasons why the times are unreliable, as far as the load shows them.
    pub disturbed: Vec<String>,
}

/// The CPU time in nanoseconds, if known, and the commits of a part of a load.
type Part = (Option<u64>, u64);

/// The measurements of a load, with the observer's result.
#[derive(Clone, Debug)]
pub(crate) struct WatchedLoad<S> {
    /// The measurements of the load.
    pub record: LoadRecord,
    /// The parts of the load, in chronological order.
    pub parts: Vec<Part>,
    /// The replicas' counters.
    pub counters: Counters,
    /// The observer's result.
    pub seen: S,
}

impl<S> WatchedLoad<S> {
    /// Returns the measurements from which the costs of functions are computed.
    pub(crate) fn measured(&self) -> MeasuredLoad {
        MeasuredLoad {
            cpu_ns_per_commit: self.record.cpu_ns_per_commit,
            commits_of_halves: commits_of_halves(&self.parts),
        }
    }
}

/// Returns the commits in the first and in the second half of the CPU time, or `None` if the CPU time is unknown.
fn commits_of_halves(parts: &[(Option<u64>, u64)]) -> Option<[u64; 2]> {
    let known: Option<Vec<(u64, u64)>> = parts.iter().map(|&(cpu, commits)| Some((cpu?, commits))).collect();
    let known = known?;
    let half = known.iter().map(|part| part.0).sum::<u64>() as f64 / 2.0;
    let mut spent = 0.0;
    let mut early = 0.0;
    for &(cpu, commits) in &known {
        let share = ((half - spent) / (cpu as f64).max(1.0)).clamp(0.0, 1.0);
        early += commits as f64 * share;
        spent += cpu as f64;
    }
    let all: u64 = known.iter().map(|part| part.1).sum();
    Some([early.round() as u64, all.saturating_sub(early.round() as u64)])
}

/// Runs a load on the pair's cluster. Calls `start` after the warm-up, and after `time` calls `stop` with its result.
/// Logs are kept below `folder`.
///
/// A load that leaves the processor idle is extended up to five times, and by a minute more while it lacks
/// samples. The function fails if the
/// run violates safety or if the replicas run in other processes.
pub fn run_load<W: 'static, S: Send + 'static>(
    job: &Job,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
    start: impl FnOnce() -> Result<W, ProfileError> + Send + 'static,
    stop: impl FnOnce(W) -> Result<S, ProfileError> + Send + 'static,
) -> Result<(LoadRecord, S), ProfileError> {
    let watched = watch_load(job, load, time, folder, start, stop)?;
    Ok((watched.record, watched.seen))
}

/// Runs a load like `run_load`, and also returns its parts and the replicas' counters.
pub(crate) fn watch_load<W: 'static, S: Send + 'static>(
    job: &Job,
    load: ProfiledLoad,
    time: Duration,
    folder: &Path,
    start: impl FnOnce() -> Result<W, ProfileError> + Send + 'static,
    stop: impl FnOnce(W) -> Result<S, ProfileError> + Send + 'static,
) -> Result<WatchedLoad<S>, ProfileError> {
    match load.kind().unwrap_or(LoadKind::Closed { clients: job.scenario.clients }) {
        LoadKind::Open { rate_per_s } => watch_open_loop(job, rate_per_s, time, folder, start, stop),
        LoadKind::Closed { clients } => watch_closed_loop(job, clients, time, folder, start, stop),
    }
}

/// Fails if the replicas run in other processes, because an observer of this process would see only their clients.
fn require_in_this_process(stage: &Stage) -> Result<(), RunError> {
    if stage.cluster().processes().is_empty() {
        return Ok(());
    }
    let reason = "a profile samples this process only, and the replicas run in others: attach `perf record -p` to those";
    Err(RunError::Failed(reason.into()))
}

fn watch_closed_loop<W, S>(
    job: &Job,
    clients: usize,
    time: Duration,
    folder: &Path,
    start: impl FnOnce() -> Result<W, ProfileError>,
    stop: impl FnOnce(W) -> Result<S, ProfileError>,
) -> Result<WatchedLoad<S>, ProfileError> {
    let closed = ClosedStage::start(job, &job.scenario, folder)?;
    require_in_this_process(closed.stage())?;
    closed.commit(1, PROBE_COMMANDS, job.limits.start)?;
    let per_s = warm_up(&closed, clients)?;
    let least = clients as u64 * COMMANDS_PER_CLIENT;
    let commands = ((per_s * time.as_secs_f64() / ROUNDS) as u64).max(least);

    let runtime = closed.stage().runtime().clone();
    closed.watch_spans();
    let snapshot = RuntimeSnapshot::take(&runtime);
    let counted = closed.stage().observe()?.total();
    let watcher = start()?;
    let (blocks, mean_response_ns) =
        measured_part(|| run_until(&closed, clients, commands, &StopCondition::from_now(time)))?;
    let commits = blocks.iter().map(|block| block.1).sum();
    let runtime = snapshot.usage_since(&runtime, Some(commits));
    let seen = stop(watcher)?;
    let counters = closed.stage().observe()?.total() - counted;
    let mut spans = closed.take_spans().unwrap_or_default();
    spans.add_service_ns((mean_response_ns * commits as f64) as u64);
    require_safe(&closed.check()?)?;
    let record = record_from_blocks(job, &blocks, &spans, runtime, Vec::new());
    Ok(WatchedLoad { record, parts: blocks, counters, seen })
}

/// Runs the clients until `condition` is met. Returns the CPU time and the commits of each part of the load, and the mean
/// response time.
fn run_until(
    closed: &ClosedStage,
    clients: usize,
    commands: u64,
    condition: &StopCondition,
) -> Result<(Vec<Part>, f64), RunError> {
    let read = || (CpuTimes::now(), closed.counts().answered);
    let mut readings = vec![read()];
    let running = closed.run(clients, 0, commands)?;
    running.next_rounds()?;
    while !condition.is_met() {
        readings.push(read());
        running.next_rounds()?;
    }
    let requests = running.stop()?;
    readings.push(read());

    let part = |pair: &[(Option<CpuTimes>, u64)]| {
        let cpu = pair[1].0.zip(pair[0].0).map(|(after, before)| after - before);
        (cpu.map(|cpu| cpu.others_ns()), pair[1].1 - pair[0].1)
    };
    Ok((readings.windows(2).map(part).collect(), requests.response.mean()))
}

/// Runs unobserved rounds, and returns the commits per second of the last one.
pub(super) fn warm_up(closed: &ClosedStage, clients: usize) -> Result<f64, ProfileError> {
    let started = Instant::now();
    let mut commands = clients as u64 * COMMANDS_PER_CLIENT;
    loop {
        let per_s = closed.probe(BlockShape::round(clients, commands))?.implied_per_s(clients);
        if started.elapsed() >= WARM_UP || interrupt::requested() {
            return Ok(per_s);
        }
        // Grow by at most a factor of two, so that an unusually fast first round does not make the next one too long.
        commands = commands.saturating_mul(2).min((per_s * WARM_UP.as_secs_f64() / 2.0) as u64).max(commands);
    }
}

fn watch_open_loop<W: 'static, S: Send + 'static>(
    job: &Job,
    rate_per_s: f64,
    time: Duration,
    folder: &Path,
    start: impl FnOnce() -> Result<W, ProfileError> + Send + 'static,
    stop: impl FnOnce(W) -> Result<S, ProfileError> + Send + 'static,
) -> Result<WatchedLoad<S>, ProfileError> {
    let stage = Stage::start(job, &job.scenario, folder)?;
    require_in_this_process(&stage)?;
    let runtime = stage.runtime().clone();
    let open = OpenLoad::of(job)?;
    let counted = stage.observe()?.total();
    let load = stage.start_load(move |cluster| {
        let clients = open.start(cluster)?;
        let phase = |kind, time: Duration| Phase {
            kind,
            duration_s: time.as_secs_f64(),
            requests: None,
            rate_per_s,
            ramp: None,
        };
        clients.send_unmeasured(0, &phase(PhaseKind::WarmUp, WARM_UP));
        let snapshot = RuntimeSnapshot::take(&runtime);
        let watcher = match start() {
            Ok(watcher) => watcher,
            Err(error) => return Ok((Err(error), clients.tracker)),
        };
        let counted = clients.tracker.total();
        let condition = StopCondition::from_now(time);
        let mut measured = clients.send(1, &phase(PhaseKind::Steady, time));
        while !condition.is_met() {
            let more = clients.send(1 + measured.intervals.len() as u64, &phase(PhaseKind::Steady, time));
            measured = measured.followed_by(more);
        }
        let commits = (clients.tracker.total() - counted).arrived;
        let runtime = snapshot.usage_since(&runtime, Some(commits));
        let seen = stop(watcher);
        let measured = clients.tracker.settle(&clients.pacer, measured);
        Ok((seen.map(|seen| (measured, runtime, seen)), clients.tracker))
    })?;
    let limits = job.limits.start + job.limits.grace + job.scenario.timeout() * 2;
    let (seen, tracker) = load
        .wait(
            2 * (patient(time * MAX_EXTENSION_FACTOR) + MAX_WAIT_FOR_SAMPLES + WARM_UP)
                + limits
                + STOP_TIMEOUT,
        )
        .map_err(|error| stage.cause_of(error))?;
    require_safe(&check_tracker(&stage, &tracker)?)?;
    if let Some(stopped) = stage.replica_stopped() {
        return Err(stopped.into());
    }
    let (measured, runtime, seen) = seen?;
    // The counters include the warm-up, in which the replicas do the same work.
    let counters = stage.observe()?.total() - counted;
    let record = record_from_phase(job, &measured, runtime);
    Ok(WatchedLoad { record, parts: cpu_and_commits(&measured), counters, seen })
}

/// The condition for ending the observation of a load.
struct StopCondition {
    started: Instant,
    cpu: Option<CpuTimes>,
    earlier_samples: u64,
    time: Duration,
}

impl StopCondition {
    fn from_now(time: Duration) -> StopCondition {
        StopCondition {
            started: Instant::now(),
            cpu: CpuTimes::now(),
            earlier_samples: samples_taken(),
            time,
        }
    }

    fn is_met(&self) -> bool {
        let cpu_ns = CpuTimes::now().zip(self.cpu).map(|(now, before)| (now - before).process_ns);
        let samples = samples_taken() - self.earlier_samples;
        self.is_met_after(self.started.elapsed(), cpu_ns, samples) || interrupt::requested()
    }

    /// Returns whether a load that has come this far may end. CPU time alone does not tell, because on a busy machine
    /// short bursts of work escape the kernel's ticks. An observer without any sample is no sampler.
    fn is_met_after(&self, elapsed: Duration, cpu_ns: Option<u64>, samples: u64) -> bool {
        let limit = patient(self.time * MAX_EXTENSION_FACTOR);
        if (1..WANTED_SAMPLES).contains(&samples) {
            return elapsed >= limit + MAX_WAIT_FOR_SAMPLES;
        }
        elapsed >= limit || elapsed >= self.time && cpu_ns.is_none_or(|spent| spent >= ENOUGH_CPU_NS)
    }
}

/// Returns the CPU time in nanoseconds and the commits of each interval.
fn cpu_and_commits(phase: &PhaseRecord) -> Vec<(Option<u64>, u64)> {
    let part = |interval: &consensus_bench_load::generator::IntervalRecord| {
        (interval.cpu.map(|cpu| cpu.process_ns), interval.counts().arrived)
    };
    phase.intervals.iter().map(part).collect()
}

fn record_from_phase(job: &Job, phase: &PhaseRecord, runtime: Option<RuntimeUse>) -> LoadRecord {
    let blocks = cpu_and_commits(phase);
    let mut spans = SpanTotals::default();
    for recorder in phase.windows() {
        spans.include(recorder.requests.counts.answered, recorder.service_total_ns, &recorder.parts);
    }
    let floors = (job.protocol.descriptor().floors)(job.scenario.replicas);
    let disturbed = disturbances(&phase_metrics(phase, floors, job.scenario.seed));
    record_from_blocks(job, &blocks, &spans, runtime, disturbed)
}

/// Builds a record from blocks, each with its CPU time in nanoseconds and its commits.
fn record_from_blocks(
    job: &Job,
    blocks: &[(Option<u64>, u64)],
    spans: &SpanTotals,
    runtime: Option<RuntimeUse>,
    disturbed: Vec<String>,
) -> LoadRecord {
    let cpu_ns_per_commit = cpu_per_commit(blocks, job.scenario.seed);
    let network = &job.scenario.network;
    let round_trip_ns = 2.0 * (network.delay_ms + network.jitter_ms / 2.0) * 1e6;
    LoadRecord {
        commits: blocks.iter().map(|block| block.1).sum(),
        cpu_ns_per_commit,
        waits: Waits::of(spans, round_trip_ns, cpu_ns_per_commit.map(|cpu| cpu.value)),
        runtime,
        disturbed,
    }
}

fn cpu_per_commit(blocks: &[(Option<u64>, u64)], seed: u64) -> Option<ValueWithInterval> {
    let known: Option<Vec<(u64, u64)>> = blocks.iter().map(|&(cpu, commits)| Some((cpu?, commits))).collect();
    let known = known?;
    let ratio = |blocks: &[&(u64, u64)]| {
        let (cpu, commits) = blocks.iter().fold((0, 0), |sum, block| (sum.0 + block.0, sum.1 + block.1));
        cpu as f64 / commits as f64
    };
    let value = ratio(&known.iter().collect::<Vec<_>>());
    let ends = bootstrap_interval(&known, RESAMPLES, seed, ratio).unwrap_or((value, value));
    let bounded = ValueWithInterval { value, lower: ends.0.min(value), upper: ends.1.max(value) };
    [bounded.value, bounded.upper].iter().all(|end| end.is_finite()).then_some(bounded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_per_commit_divides_totals_and_has_a_confidence_interval() {
        let blocks = [(Some(1_000), 10), (Some(3_000), 10), (Some(2_000), 20)];
        let bounded = cpu_per_commit(&blocks, 1).unwrap();
        assert_eq!(bounded.value, 150.0);
        // With only three blocks, the interval is wider than their range.
        assert!(
            (10.0..100.0).contains(&bounded.lower) && (300.0..1_500.0).contains(&bounded.upper),
            "{bounded:?}"
        );
        assert_eq!(cpu_per_commit(&[(Some(500), 5)], 1), Some(ValueWithInterval::exactly(100.0)));
        assert_eq!(cpu_per_commit(&[(Some(500), 0)], 1), None);
        assert_eq!(cpu_per_commit(&[(None, 5)], 1), None);
    }

    #[test]
    fn a_load_goes_on_until_it_has_its_samples_or_reaches_the_limit() {
        let condition = StopCondition::from_now(Duration::from_secs(1));
        let is_met = |seconds, samples| {
            condition.is_met_after(Duration::from_secs(seconds), Some(ENOUGH_CPU_NS), samples)
        };
        assert!(!is_met(2, 60) && !is_met(60, 60));
        assert!(is_met(2, WANTED_SAMPLES) && is_met(100_000, 60));
        assert!(is_met(2, 0), "another observer takes no samples");
    }

    #[test]
    fn halves_are_split_by_cpu_time() {
        assert_eq!(commits_of_halves(&[(Some(100), 50), (Some(100), 10)]), Some([50, 10]));
        assert_eq!(commits_of_halves(&[(Some(100), 50), (Some(300), 30)]), Some([60, 20]));
        assert_eq!(commits_of_halves(&[(Some(100), 50), (None, 30)]), None);
    }
}
