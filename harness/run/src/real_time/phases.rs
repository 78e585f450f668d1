//! Runs phases of open-loop load on one cluster, and then the ladder of rates on fresh clusters.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::bottlenecks::bottlenecks;
use consensus_bench_data::results::{Metric, Outcome, ResourceSample, ScenarioResult};
use consensus_bench_data::scenario::{Phase, PhaseKind, Scenario, Work};
use consensus_bench_load::generator::{Control, Pacer, RequestTracker, Turns};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_load::spin::{MAX_SPIN_RATE_PER_S, Spin};
use protocol_core::Cluster;

use super::after_exit::check_after_exit;
use super::generators::{Generators, SettledPhase};
use super::ladder::{self, Ladder};
use super::machine_record::{MachineRecord, system_clock};
use super::open::{OpenClients, OpenLoad};
use super::phase_report::{MeasuredPhase, report_phases};
use super::probes::{ProbeRunner, RECOVERY_TIMEOUT};
use super::stage::Stage;
use super::{capacity, harness_cost, own_memory};
use crate::core_use::CoreUse;
use crate::host::HostError;
use crate::job::Job;
use crate::measure::derived_metrics;
use crate::place::rate_limit_per_s;
use crate::resources::Sampler;
use crate::runner::RunError;
use crate::safety::Claims;
use consensus_bench_load::machine::CpuTimes;
use consensus_bench_load::machine::stall_watch::{StallWatch, SystemClock};

/// Resource usage is sampled this often in the longest phase, within the bounds of [`SAMPLE_INTERVAL_S`].
const SAMPLES_OF_PHASE: f64 = 30.0;
/// The shortest and the longest interval between samples. At the longest, sampling takes less than 1 % of a core.
const SAMPLE_INTERVAL_S: (f64, f64) = (0.05, 0.1);

/// The context of a running job of phases.
pub(crate) struct PhaseRunner<'a> {
    pub(crate) job: &'a Job,
    pub(crate) folder: &'a Path,
    pub(crate) progress: &'a Progress,
}

impl PhaseRunner<'_> {
    /// Runs the scenario's phases and then its ladder, and stores the measurements in `result`.
    pub(crate) fn run(
        &self,
        mut turns: Option<Box<dyn Turns + Send>>,
        row: &mut ScenarioResult,
    ) -> Result<(), RunError> {
        let job = self.job;
        let mut scenario = job.scenario.clone();
        let Work::Throughput(mut search) = self.job.scenario.work else {
            let has_own_memory = job.scenario.work == Work::Resources && job.is_in_this_process();
            let is_alone = turns.is_none();
            report(job, self.run_on_fresh_cluster(&scenario, turns, None, row)?, self.folder, row)?;
            let has_numbers = row.safety.violations.is_empty() && !interrupt::requested();
            if has_numbers && has_own_memory {
                own_memory::measure(job, self.folder, row)?;
            }
            if has_numbers && is_alone && self.job.is_in_this_process() {
                capacity::estimate_after_ramp(job, self.folder, row);
            }
            return Ok(());
        };
        if let Some(most_per_s) = rate_limit_per_s(&*job.protocol, &job.checked_settings()?) {
            ladder::apply_rate_limit(&mut search, &mut scenario.phases, most_per_s);
        }
        // A ramp may end in an overload, which must not be paused, so all phases share one turn.
        turns.iter_mut().for_each(|turns| turns.wait());
        let mut load = self.run_on_fresh_cluster(&scenario, None, None, row)?;
        scenario.phases.retain(|phase| phase.kind == PhaseKind::WarmUp);
        load.ladder = Some(Ladder::new(search, scenario.target, scenario.seed));
        while load.ladder.as_ref().and_then(Ladder::next).is_some()
            && row.safety.violations.is_empty()
            && !interrupt::requested()
        {
            let probed = self.run_on_fresh_cluster(&scenario, turns, load.ladder.take(), row)?;
            turns = probed.turns;
            load.ladder = probed.ladder;
        }
        report(job, load, self.folder, row)?;
        if search.precision > ladder::ROUGH_PRECISION
            || !row.safety.violations.is_empty()
            || interrupt::requested()
        {
            return Ok(());
        }
        turns.iter_mut().for_each(|turns| turns.wait());
        harness_cost::measure(job, self.folder, row)
    }

    /// Launches a cluster, runs the phases and then the probes on it, and adds its safety check to the result.
    fn run_on_fresh_cluster(
        &self,
        scenario: &Scenario,
        turns: Option<Box<dyn Turns + Send>>,
        ladder: Option<Ladder>,
        row: &mut ScenarioResult,
    ) -> Result<LoadRecord, RunError> {
        let job = self.job;
        let placement = &self.job.scenario.placement;
        let stage = Stage::start(job, &job.scenario, self.folder)?;
        row.fsync = row.fsync.or(stage.fsync());
        let hosts = stage.hosts();
        // The scheduler of the turns detects a turn that hangs.
        let limit = if turns.is_some() { Duration::MAX } else { limit(job) };
        // Samples of the run's CPU usage would include the spinning.
        let spins =
            self.job.may_spin && self.job.is_in_this_process() && !is_sampled(&self.job.scenario.work);
        let spins = spins && scenario.phases.iter().any(is_low_and_constant);
        let mut open = OpenLoad::of(job)?;
        open.progress = self.progress.clone();
        let inputs = LoadInputs {
            scenario: scenario.clone(),
            cluster_thread: stage.cluster_thread(),
            system: system_clock(row, &**stage.cluster()),
            runtime: stage.runtime().clone(),
            open,
            turns,
            generators: Generators::start(job, placement, &**stage.cluster())?,
            spin: spins.then(|| Spin::beside(stage.runtime())).flatten(),
            is_sampled: is_sampled(&self.job.scenario.work) && ladder.is_none(),
            ladder,
            measures_cpu: !job.protocol.is_program(),
        };
        let load = stage.start_load(move |cluster| run_load(cluster, inputs))?;
        let mut load = load.wait(limit).map_err(|error| stage.cause_of(error))?;
        // A cluster that has run out of space may be unreadable, and its numbers are not reliable.
        if let Some(why) = stage.cluster().refuses() {
            let registers = load.tracker.take_registers();
            check_after_exit(job, &stage, &load.claims, load.sent_again, registers, &mut row.safety);
            return Err(RunError::Failed(why));
        }
        let mut safety = stage.check_load(load.claims.clone(), load.sent_again)?;
        if let Some(registers) = load.tracker.take_registers() {
            registers.judge(&mut safety);
        }
        match load.ladder {
            // An interrupted check does not invalidate the checks of earlier clusters.
            Some(_) if !safety.checked && interrupt::requested() => {}
            Some(_) => row.safety.include(safety),
            None => row.safety = safety,
        }
        if job.protocol.is_program() && load.ladder.is_none() {
            load.take_cpu_from_replay(&**stage.cluster());
        }
        load.hosts = hosts;
        stage.replica_stopped().map_or(Ok(load), Err)
    }
}

/// Returns the time after which the load counts as hung. A generator that cannot keep up takes up to twice the planned
/// time.
pub(crate) fn limit(job: &Job) -> Duration {
    let planned: f64 = job.scenario.phases.iter().map(|phase| phase.duration_s).sum();
    let search = match &job.scenario.work {
        Work::Throughput(search) => {
            let after_probe_s = (job.scenario.timeout() + RECOVERY_TIMEOUT).as_secs_f64();
            ladder::longest_s(search, after_probe_s)
        }
        Work::FixedWork(work) => work.limit_s,
        _ => 0.0,
    };
    Duration::from_secs_f64(2.0 * planned + search)
        + job.scenario.timeout() * 2
        + job.limits.start
        + job.limits.grace
}

struct LoadRecord {
    /// The moment from which the times of intervals count.
    epoch: Instant,
    tracker: Arc<RequestTracker>,
    claims: Claims,
    /// The number of commands that other generators resent.
    sent_again: u64,
    /// The metrics about the generators.
    metrics: Vec<Metric>,
    phases: Vec<MeasuredPhase>,
    ladder: Option<Ladder>,
    turns: Option<Box<dyn Turns + Send>>,
    /// The metrics about the cluster's hosts.
    hosts: Vec<Metric>,
    /// The samples of resource usage. The list is empty if the run was not sampled.
    samples: Vec<ResourceSample>,
}

impl LoadRecord {
    /// Replaces this process's CPU time in each interval with the CPU time of a replica program.
    fn take_cpu_from_replay(&mut self, cluster: &dyn Cluster) {
        for interval in self.phases.iter_mut().flat_map(|phase| &mut phase.record.intervals) {
            let [before, after] = [interval.start_ns, interval.end_ns()].map(|at_ns| {
                let until = self.epoch + Duration::from_nanos(at_ns);
                (!interrupt::requested()).then(|| cluster.cpu_ns_by_replay(until)).flatten()
            });
            let replayed = after.zip(before).map(|(after, before)| after - before);
            interval.cpu = interval
                .cpu
                .zip(replayed)
                .map(|(cpu, ns)| CpuTimes { process_ns: cpu.thread_ns + ns, ..cpu });
            interval.heap = None;
        }
    }
}

/// The inputs of the load's thread.
struct LoadInputs {
    scenario: Scenario,
    cluster_thread: Option<i32>,
    system: SystemClock,
    runtime: tokio::runtime::Handle,
    open: OpenLoad,
    turns: Option<Box<dyn Turns + Send>>,
    generators: Generators,
    spin: Option<Arc<Spin>>,
    ladder: Option<Ladder>,
    /// Whether resource usage is sampled.
    is_sampled: bool,
    /// Whether probes read the CPU time of the replicas.
    measures_cpu: bool,
}

/// Runs the whole load. It is called on the load's own thread.
fn run_load(cluster: &Arc<dyn Cluster>, inputs: LoadInputs) -> Result<LoadRecord, RunError> {
    let LoadInputs { cluster_thread, open, mut turns, mut generators, spin, mut ladder, .. } = inputs;
    let scenario = &inputs.scenario;
    let pacer = Pacer::start();
    // Start the other threads before this thread is pinned, because they would inherit its affinity.
    let longest_s = scenario.phases.iter().map(|phase| phase.duration_s).fold(0.0, f64::max);
    let interval_s = (longest_s / SAMPLES_OF_PHASE).clamp(SAMPLE_INTERVAL_S.0, SAMPLE_INTERVAL_S.1);
    let sample = || Sampler::of_cluster(pacer.epoch(), Duration::from_secs_f64(interval_s), cluster.clone());
    let sampler = inputs.is_sampled.then(sample).transpose().map_err(HostError::Thread)?;
    // The control threads would take a few per cent of a saturated core from the probes.
    let watch = ladder.is_none().then(|| StallWatch::start(&pacer, cluster_thread, &inputs.system)).flatten();
    let stalls = watch.as_ref().map(|watch| watch.stalls().clone());
    let clients = open.start_with(cluster, pacer, |tracker| {
        let tracker = match generators.own_share() {
            Some(share) => tracker.of_share(share),
            None => tracker,
        };
        tracker.beside(stalls).recording_parts(ladder.is_none())
    })?;
    let pacer = &clients.pacer;
    let tracker = clients.tracker.clone();
    let own_turns = turns.as_deref_mut().filter(|_| ladder.is_none()).map(|turns| turns as &mut dyn Turns);
    let phases = run_phases(scenario, &clients, &mut generators, watch.as_ref(), spin, own_turns)?;
    drop(watch);
    if let Some(ladder) = &mut ladder {
        let first_seed = scenario.phases.len() as u64;
        let measures_cpu = inputs.measures_cpu;
        let turns = turns.as_deref_mut().map(|turns| turns as &mut (dyn Turns + Send));
        ProbeRunner {
            pacer,
            scenario,
            generators: &mut generators,
            turns,
            measures_cpu,
            runtime: &inputs.runtime,
        }
        .run(ladder, |probe| clients.open_loop(first_seed + probe))?;
    }
    let own = Claims { submitted: tracker.submitted(), acknowledged: tracker.acknowledged() };
    let (claims, sent_again) = generators.claims(own)?;
    let samples = sampler.map(Sampler::stop).unwrap_or_default();
    Ok(LoadRecord {
        epoch: pacer.epoch(),
        tracker,
        claims,
        sent_again,
        metrics: generators.metrics(),
        phases,
        ladder,
        turns,
        hosts: Vec::new(),
        samples,
    })
}

/// Sends the phases one after the other, and then waits for their requests. A backlog so goes on into the next phase.
fn run_phases(
    scenario: &Scenario,
    clients: &OpenClients,
    generators: &mut Generators,
    watch: Option<&StallWatch>,
    spin: Option<Arc<Spin>>,
    mut turns: Option<&mut dyn Turns>,
) -> Result<Vec<MeasuredPhase>, RunError> {
    let mut sent = Vec::new();
    let mut readings = Vec::new();
    for (index, phase) in scenario.phases.iter().enumerate() {
        let load = clients.open_loop(index as u64);
        if interrupt::requested() || load.cluster.refuses().is_some() {
            break;
        }
        // What came before the phase is dropped.
        watch.map(MachineRecord::take);
        let spin = spin.clone().filter(|_| is_low_and_constant(phase));
        let spun_so_far = || spin.as_ref().map(|spin| spin.spent().process_ns);
        let spun_before = spun_so_far();
        clients.tracker.spin_with(spin.clone());
        // Further generators are other programs, which would count as a disturbance.
        let is_watched = scenario.measured_kind() == Some(phase.kind) && generators.own_share().is_none();
        let before = is_watched.then(|| CoreUse::of(&**load.cluster));
        let control = match &mut turns {
            Some(turns) => Control::InTurns(*turns),
            None => Control::Alone,
        };
        sent.push(generators.send_phase(&clients.pacer, &load, phase, control)?);
        let waited_share = before.map(|before| CoreUse::of(&**load.cluster).share_waited_since(&before));
        let spun_ns = spun_so_far().zip(spun_before).map(|(after, before)| after - before);
        readings.push((phase.kind, watch.map(MachineRecord::take), spun_ns, waited_share));
    }
    let settled = generators.settle(&clients.pacer, &clients.tracker, sent)?;
    let mut phases = Vec::new();
    for (phase, (kind, own_machine, spun_ns, waited_share)) in settled.phases.into_iter().zip(readings) {
        let SettledPhase { record, machine, generators } = phase;
        let machine = own_machine.into_iter().chain(machine).reduce(MachineRecord::merge);
        phases.push(MeasuredPhase { kind, record, machine, generators, spun_ns, waited_share });
    }
    Ok(phases)
}

fn is_low_and_constant(phase: &Phase) -> bool {
    phase.ramp.is_none() && phase.rate_per_s <= MAX_SPIN_RATE_PER_S
}

/// Returns whether resource usage is sampled for this work. Sampling is cheap, but not negligible under a low load.
fn is_sampled(work: &Work) -> bool {
    matches!(work, Work::Resources | Work::Throughput(_))
}

fn report(job: &Job, load: LoadRecord, folder: &Path, row: &mut ScenarioResult) -> Result<(), RunError> {
    if interrupt::requested() {
        row.outcome = Outcome::Interrupted;
    }
    if !row.safety.violations.is_empty() {
        return Ok(());
    }
    let scenario = &job.scenario;
    report_phases(job, load.phases, &load.samples, folder, row)?;
    row.metrics.extend(load.metrics);
    match &load.ladder {
        Some(ladder) => ladder.report(scenario, row),
        None => derived_metrics(scenario, None, row),
    }
    row.metrics.extend(load.hosts);
    let found = bottlenecks(row, Some(&job.protocol.descriptor()));
    if let Some(resources) = &mut row.resources {
        resources.bottlenecks = found;
    }
    Ok(())
}
