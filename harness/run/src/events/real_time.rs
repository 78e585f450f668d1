//! Runs episodes in real time.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use consensus_bench_data::files::{file_name, write_atomically};
use consensus_bench_data::results::{FsyncCalibration, Safety, allows_loss, is_only_loss};
use consensus_bench_data::scenario::{DiskTrouble, Episode, Scenario};
use consensus_bench_load::generator::{RequestTracker, SentRequest};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::RequestEnd;
use consensus_bench_load::progress::Progress;
use protocol_core::{
    Action, ActionError, AppliedLog, Change, ChangeError, DiskSeen, Fault, FaultError, Observation, Order,
    ReplicaId, Standing, patient,
};

use super::cycle::{CycleSpec, ObservedCycle, fault_offset};
use super::error::{EventError, failed};
use super::failover::{Failover, StateHistory};
use super::journal::Journal;
use super::judged::{ClusterRun, EvaluatedCycles};
use super::links::HealMode;
use super::loaded_cluster::{LoadedCluster, ReadProbe, WatchConfig};
use super::procedures::state_transfer_time;
use super::quorum::false_acknowledgements;
use super::real_load::{EndingLoad, under_load};
use super::requests::{ClusterRequests, lost_writes};
use super::tolerance::Tolerance;
use crate::Stage;
use crate::control::{live_leader, max_delivered};
use crate::core_use::CoreUse;
use crate::job::Job;
use crate::measure::FaultMarks;
use crate::place::is_server;
use crate::real_time::after_exit::check_after_exit;
use crate::runner::RunError;
use crate::safety::{self, Claims, is_settled};

/// The interval at which a sleep checks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval at which a long sleep checks whether a node has exited.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Replicas whose progress is unchanged for this long without load are assumed to deliver nothing more.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
/// The number of commands that should be due during a test cut, which is well above the entries of an election.
const TEST_CUT_COMMANDS: f64 = 30.0;
/// The range of a test cut's length in seconds. The nodes must report their state at least once during it.
const TEST_CUT_S: Range<f64> = 0.3..3.0;

/// The data of one cluster that a failover trace needs.
pub(super) struct ClusterTrace {
    cycles: usize,
    states: StateHistory,
    requests: Vec<RequestEnd>,
    /// The share of the time in which other programs had the cluster's core.
    pub(super) waited_share: f64,
}

/// A cluster whose cycles are over, and whose last requests may still be open.
pub(super) struct CycledCluster {
    job: Job,
    stage: Stage,
    config: WatchConfig,
    load: EndingLoad,
    seen: Result<Vec<ObservedCycle>, EventError>,
    states: StateHistory,
    journal: Journal,
    waited_share: f64,
}

/// Runs cycles on one new cluster, with its logs below `folder`.
pub(super) fn run(
    job: &Job,
    tolerance: &Tolerance,
    cycles: Range<usize>,
    folder: &Path,
    progress: &Progress,
    fsync: &mut Option<FsyncCalibration>,
) -> Result<CycledCluster, EventError> {
    let episode = tolerance.episode;
    let bandwidth = job.scenario.network.bandwidth_bytes_per_s;
    let is_server = is_server(&*job.protocol);
    let config = WatchConfig {
        poll_interval: Duration::from_millis(2),
        operator_poll_interval: Duration::from_micros(500),
        catch_up_poll_interval: None,
        is_real: true,
        is_server,
        limit: job.limits.settle,
        restart_timeout: patient(Duration::from_secs(10)),
        heal_mode: if is_server { HealMode::OneByOne } else { HealMode::AllAtOnce },
    };
    // Replicas do not answer while they copy a state.
    let limits = episode.state_bytes().map_or(job.limits, |bytes| {
        job.limits.for_start_of(config.limit + state_transfer_time(Some(bytes), bandwidth))
    });
    let scenario = Scenario { replicas: episode.replicas(), ..job.scenario.clone() };
    let timing = job.launch_spec(&scenario, folder)?.timing;
    let offset = |index: usize| fault_offset(episode, timing, job.scenario.seed.wrapping_add(index as u64));
    let specs: Vec<_> =
        cycles.clone().map(|index| CycleSpec { index, offset: offset(index), bandwidth }).collect();
    // Clusters with the same seed would draw the same election timeouts.
    let seed = job.scenario.seed.wrapping_add(cycles.start as u64);
    let job = &Job { limits, scenario: Scenario { seed, ..job.scenario.clone() }, ..job.clone() };
    let stage = Stage::start(job, &Scenario { seed, ..scenario }, folder)?;
    *fsync = stage.fsync();
    let states = StateHistory::default();
    let planned_s = specs.iter().map(|spec| episode.cycle_s() + spec.offset.as_secs_f64()).sum();
    let before = CoreUse::of(&**stage.cluster());
    let mut journal = Journal::new(episode.replicas(), !is_server);
    let (seen, load) =
        under_load(job, episode.load.rate_per_s, planned_s, &stage, progress, |epoch, tracker| {
            let stage = &stage;
            let states = &states;
            let journal = &mut journal;
            let mut cluster = RealTimeCluster { stage, epoch, tracker, states, journal, config };
            if needs_test_cut(job, episode) {
                let for_commands =
                    (TEST_CUT_COMMANDS / episode.load.rate_per_s).clamp(TEST_CUT_S.start, TEST_CUT_S.end);
                cluster.try_cut(episode.replicas(), Duration::from_secs_f64(for_commands))?;
            }
            cluster.cycles(tolerance, &specs, progress)
        })?;
    let waited_share = CoreUse::of(&**stage.cluster()).share_waited_since(&before);
    Ok(CycledCluster { job: job.clone(), stage, config, load, seen, states, journal, waited_share })
}

/// Waits for a cluster's last requests, checks its safety and evaluates its cycles.
pub(super) fn finish(
    cluster: CycledCluster,
    tolerance: &Tolerance,
    progress: &Progress,
) -> Result<(ClusterRun, ClusterTrace), EventError> {
    let CycledCluster { job, stage, config, load, seen, states, journal, waited_share } = cluster;
    let (job, episode) = (&job, tolerance.episode);
    let load = load.wait(&stage)?;
    // The clients' record shows these violations, whatever fails later.
    let completed = seen.as_deref().unwrap_or_default();
    let violations = false_acknowledgements(tolerance, &journal, completed, &load.sent, None);
    let mut of_clients = Safety { violations, ..Safety::default() };
    if let Some(registers) = load.registers {
        registers.judge(&mut of_clients);
    }
    let with_violations = |error: EventError| {
        let mut found = Safety::default();
        if !matches!(error, EventError::Violations(..)) {
            check_after_exit(job, &stage, &load.claims, 0, None, &mut found);
        }
        found.violations.splice(..0, of_clients.violations.clone());
        let submitted = load.claims.submitted;
        let acknowledged = load.claims.acknowledged.len();
        error.or_violations(&Safety { submitted, acknowledged, registers: of_clients.registers, ..found })
    };
    let seen = seen.map_err(with_violations)?;
    let of_logs = match seen.is_empty() {
        true => Err(failed("interrupted")),
        false => check_logs(job, episode, &stage, load.claims.clone(), config, progress),
    };
    let mut safety = of_logs.map_err(with_violations)?;
    safety.registers = of_clients.registers;
    safety.violations.splice(..0, of_clients.violations);

    let lost = find_lost_writes(&stage, &load.sent, &safety).map_err(|error| error.or_violations(&safety))?;
    let requests = ClusterRequests::new(job, load.trace, lost);
    let served = requests.served_since(0).together();
    let cluster_trace = ClusterTrace { cycles: seen.len(), states, requests: served, waited_share };
    let evaluated = EvaluatedCycles::new(tolerance, seen, &requests, None);
    if let Some(error) = stage.replica_stopped() {
        return Err(EventError::from(error).or_violations(&safety));
    }
    Ok((ClusterRun { evaluated, safety }, cluster_trace))
}

/// Returns the writes that the safety check has counted as lost. The logs are read again only if there are any.
fn find_lost_writes(
    stage: &Stage,
    sent: &[SentRequest],
    safety: &Safety,
) -> Result<Vec<SentRequest>, EventError> {
    if safety.lost == 0 {
        return Ok(Vec::new());
    }
    let (_, logs) = read_logs(stage)?;
    Ok(lost_writes(sent, &logs))
}

fn read_logs(stage: &Stage) -> Result<(Observation, Vec<(ReplicaId, AppliedLog)>), RunError> {
    let cluster = stage.cluster().clone();
    let limits = stage.limits();
    stage.call(
        "safety check",
        limits.settle + limits.grace,
        async move { (cluster.observe(), cluster.audit()) },
    )
}

/// Returns whether the episode has link faults that a server's nodes could evade by talking past the proxy.
fn needs_test_cut(job: &Job, episode: &Episode) -> bool {
    let is_here = job.scenario.placement.hosts.is_none() && job.protocol.descriptor().order != Order::Set;
    is_server(&*job.protocol)
        && is_here
        && episode.faults().any(|event| {
            !event.on_links(episode.replicas(), Some(ReplicaId(0)), &[ReplicaId(0), ReplicaId(1)]).is_empty()
        })
}

/// Checks that the replicas have applied what was acknowledged.
fn check_logs(
    job: &Job,
    episode: &Episode,
    stage: &Stage,
    claims: Claims,
    config: WatchConfig,
    progress: &Progress,
) -> Result<Safety, EventError> {
    let may_lose = episode.events.iter().any(|event| allows_loss(job.protocol.promise(), &event.name()));
    let check = |claims: Claims| {
        if may_lose { check_allowing_loss(stage, claims) } else { stage.check_load(claims, 0) }
    };
    let safety = check(claims.clone())?;
    // An interrupt left no time for the check.
    if !safety.checked {
        return Err(failed("interrupted"));
    }
    let may_forget = episode.faults().any(|event| event.disk_trouble().is_some_and(DiskTrouble::forgets));
    if !may_forget || !safety.violations.is_empty() || interrupt::requested() {
        return Ok(safety);
    }
    progress.step(&format!("{}, restart of all", episode.name));
    restart_all(stage, config)?;
    // Check the same commands again. Any that are missing now were only in memory.
    let after_restart = |what: &String| format!("{what} (after a restart of all replicas)");
    match check(claims) {
        Ok(safety) => {
            Ok(Safety { violations: safety.violations.iter().map(after_restart).collect(), ..safety })
        }
        Err(RunError::Failed(why)) => Err(failed(after_restart(&why))),
        Err(error) => Err(error.into()),
    }
}

/// Checks a system whose documentation says that a fault can lose acknowledged writes. Such a loss is counted but is
/// not a violation, and the lost writes are not waited for. Any other problem gets the full settling time before it
/// counts as a violation.
fn check_allowing_loss(stage: &Stage, claims: Claims) -> Result<Safety, RunError> {
    let mut early = None;
    if has_settled_below(stage, claims.acknowledged.len())? {
        let (now, logs) = read_logs(stage)?;
        early = Some(safety::check(&logs, &now, &claims)).filter(is_only_loss);
    }
    let mut found = early.map_or_else(|| stage.check_load(claims, 0), Ok)?;
    if is_only_loss(&found) {
        found.violations.clear();
    }
    Ok(found)
}

/// Returns whether all replicas stopped at the same point, with fewer than `commands` commands.
fn has_settled_below(stage: &Stage, commands: u64) -> Result<bool, RunError> {
    let began = Instant::now();
    let mut held = None;
    let mut moved = began;
    while began.elapsed() < stage.limits().settle && !interrupt::requested() {
        let now = stage.observe()?;
        if is_settled(&now, commands) {
            break;
        }
        let level = is_settled(&now, 0).then(|| max_delivered(&now));
        if level.is_none() || level != held {
            held = level;
            moved = Instant::now();
        } else if moved.elapsed() >= QUIET_PERIOD {
            return Ok(true);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(false)
}

/// Restarts all running replicas at once, which discards everything that was only in their memory.
fn restart_all(stage: &Stage, config: WatchConfig) -> Result<(), EventError> {
    let now = stage.observe()?;
    let running: Vec<ReplicaId> =
        ReplicaId::all(now.replicas.len()).filter(|id| now.replicas[id.index()].live).collect();
    for fault in [Fault::Crash, Fault::Restart] {
        running.iter().try_for_each(|&id| perform(stage, vec![Action::Fault(fault(id))]))?;
    }
    let began = Instant::now();
    let all_run = |now: &Observation| running.iter().all(|id| now.replicas[id.index()].live);
    let are_back = |now: &Observation| live_leader(now).is_some() && all_run(now);
    while !are_back(&stage.observe()?) && began.elapsed() < config.limit {
        if let Some(why) = safety::stopped(&stage.observe()?) {
            return Err(RunError::ReplicaStopped(why).into());
        }
        sleep(config.next_poll_delay(began.elapsed()))?;
    }
    Ok(())
}

/// Writes the cycle with the median outage as a trace, if another replica took over in it.
pub(super) fn write_failover(
    job: &Job,
    name: &str,
    folder: &Path,
    evaluated: &EvaluatedCycles,
    cluster_traces: &[ClusterTrace],
) -> Result<(), EventError> {
    let cluster_traces = cluster_traces
        .iter()
        .flat_map(|cluster_trace| std::iter::repeat_n(cluster_trace, cluster_trace.cycles));
    let mut cycles: Vec<_> = evaluated
        .all
        .iter()
        .zip(cluster_traces)
        .map(|(cycle, trace)| (&cycle.result, (&cycle.seen, trace)))
        .collect();
    cycles.sort_by_key(|(cycle, _)| cycle.unavailability_ns);
    let median = cycles.get(cycles.len().saturating_sub(1) / 2);
    let Some((
        cycle,
        (ObservedCycle { marks, succession, periods, .. }, ClusterTrace { states, requests, .. }),
    )) = median.filter(|(_, (seen, _))| seen.succession.new_leader_ns.is_some())
    else {
        return Ok(());
    };
    // The failover begins with the fault that removed the leader.
    let marks = &FaultMarks {
        fault_ns: if marks.tolerated { periods.since_ns } else { marks.fault_ns },
        ..marks.clone()
    };
    let trace =
        Failover { title: format!("{}: {name}", job.name), marks, succession, cycle, states, requests }
            .trace();
    let path = folder.join(file_name(&format!("{}.{}.{name}.trace", job.scenario.name, job.name), "json"));
    write_atomically(&path, trace.to_string().as_bytes()).map_err(failed)
}

struct RealTimeCluster<'a> {
    stage: &'a Stage,
    epoch: Instant,
    /// The clients' record of their requests.
    tracker: Arc<RequestTracker>,
    states: &'a StateHistory,
    journal: &'a mut Journal,
    config: WatchConfig,
}

impl RealTimeCluster<'_> {
    /// Cuts all links for `time`, and waits until the cluster serves again. It fails if a command crosses this cut. A delay, a
    /// partial loss or a cut of one direction would not reveal that commands avoid the links.
    fn try_cut(&mut self, replicas: usize, time: Duration) -> Result<(), EventError> {
        let links =
            ReplicaId::all(replicas).flat_map(|from| ReplicaId::all(replicas).map(move |to| (from, to)));
        let cut = |(from, to)| Action::Fault(self.config.heal_mode.adapt_fault(Fault::Cut { from, to }));
        let cuts: Vec<_> = links.filter(|(from, to)| from != to).map(cut).collect();
        for actions in [cuts, vec![Action::Fault(Fault::Heal)]] {
            self.pass(time)?;
            self.perform(&actions)?;
        }
        let healed = Instant::now();
        let served = self.acknowledged();
        while self.acknowledged() == served && healed.elapsed() < self.config.limit {
            self.pass(POLL_INTERVAL)?;
        }
        Ok(self.pass(time)?)
    }

    fn cycles(
        &mut self,
        tolerance: &Tolerance,
        specs: &[CycleSpec],
        progress: &Progress,
    ) -> Result<Vec<ObservedCycle>, EventError> {
        let episode = tolerance.episode;
        let mut seen = Vec::new();
        for spec in specs {
            progress.step(&format!("{}, cycle {} of {}", episode.name, spec.index + 1, episode.repeats));
            match spec.run(self, tolerance) {
                // An interrupted cycle is discarded, and the earlier cycles are kept.
                _ if interrupt::requested() => break,
                // Earlier cycles have shown that the system does flush.
                Err(EventError::NoFlushAffected) if !seen.is_empty() => {}
                Err(EventError::Run(error)) => return Err(self.stage.cause_of(error).into()),
                // A fault is refused if its node has just exited.
                Err(error @ EventError::Refused(_)) => {
                    fail_if_refused(self.stage)?;
                    return Err(error);
                }
                cycle => seen.push(cycle?),
            }
        }
        Ok(seen)
    }
}

impl LoadedCluster for RealTimeCluster<'_> {
    fn config(&self) -> WatchConfig {
        self.config
    }

    fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    fn pass(&mut self, time: Duration) -> Result<(), RunError> {
        let start = Instant::now();
        while time.saturating_sub(start.elapsed()) > 2 * EXIT_CHECK_INTERVAL {
            sleep(EXIT_CHECK_INTERVAL)?;
            fail_if_refused(self.stage)?;
        }
        sleep(time.saturating_sub(start.elapsed()))
    }

    fn observe(&self) -> Result<Observation, RunError> {
        let now = self.stage.observe()?;
        self.states.record(self.now_ns(), &now);
        if safety::stopped(&now).is_some() {
            fail_if_refused(self.stage)?;
        }
        Ok(now)
    }

    fn perform(&mut self, actions: &[Action]) -> Result<(), EventError> {
        perform(self.stage, actions.to_vec())
    }

    fn journal(&mut self) -> &mut Journal {
        self.journal
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<Result<(), ChangeError>, RunError> {
        self.stage.ask("change", move |cluster| cluster.change(at, change))
    }

    fn standing(&self, id: ReplicaId) -> Result<Standing, RunError> {
        self.stage.ask("standing", move |cluster| cluster.standing(id))
    }

    fn disk_seen(&self, id: ReplicaId) -> Result<DiskSeen, RunError> {
        self.stage.ask("disk_seen", move |cluster| cluster.disk_seen(id))
    }

    fn audit(&self) -> Result<Vec<(ReplicaId, AppliedLog)>, RunError> {
        self.stage.ask("audit", |cluster| cluster.audit())
    }

    fn acknowledged(&self) -> u64 {
        self.tracker.acknowledged().len()
    }

    // The replicas' state cannot show this, because writes to registers overwrite each other.
    fn writes_served(&self, _: &Observation) -> u64 {
        self.tracker.writes_acknowledged()
    }

    fn probe_reads(&self, id: ReplicaId) -> Option<ReadProbe> {
        let cluster = self.stage.cluster().clone();
        let (sender, answer) = channel();
        let asking = async move { sender.send(cluster.answers_reads(id).await).ok() };
        let spawn = || self.stage.runtime().spawn(asking).abort_handle();
        self.config.is_server.then(spawn).map(|task| ReadProbe { asked: Instant::now(), answer, task })
    }

    fn cpu_ns(&self, id: ReplicaId) -> Option<u64> {
        let all = self.stage.ask("processes", |cluster| cluster.processes()).ok()?;
        all.iter().find(|process| process.replica == id && process.process != 0).map(|process| process.cpu_ns)
    }
}

/// Carries out actions in one task, so that replicas that share the cluster's thread cannot run in between.
fn perform(stage: &Stage, actions: Vec<Action>) -> Result<(), EventError> {
    let cluster = stage.cluster().clone();
    let all = async move {
        for action in actions {
            action.on(&*cluster).await?;
        }
        Ok(())
    };
    stage.call("inject", stage.limits().grace, all)?.map_err(|error| match error {
        // A fault that had no effect fails the row. One that the cluster does not support is only reported.
        ActionError::Fault(FaultError::NotApplicable { why, .. }) => failed(why),
        other => EventError::Refused(other),
    })
}

/// Fails if the cluster accepts no more commands, for example because a node has exited without a fault of its disk.
fn fail_if_refused(stage: &Stage) -> Result<(), RunError> {
    stage.cluster().refuses().map_or(Ok(()), |why| Err(RunError::Failed(why)))
}

/// Sleeps for `time`, or fails on an interrupt.
fn sleep(time: Duration) -> Result<(), RunError> {
    let until = Instant::now() + time;
    while !interrupt::requested() {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(());
        }
        std::thread::sleep(left.min(POLL_INTERVAL));
    }
    Err(RunError::Failed("interrupted".into()))
}
