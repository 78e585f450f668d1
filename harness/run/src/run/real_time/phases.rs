//! Runs phases of open-loop load on one cluster, and then the ladder of rates on fresh clusters.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::findings::bottlenecks;
use consensus_bench_data::files::file_name;
use consensus_bench_data::metric;
use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::results::{Metric, Outcome, PhaseResult, ResourceSample, ResourceUse, left_out};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::{Phase, PhaseKind};
use consensus_bench_load::load::{Pacer, PhaseRecord, Recorder, RequestTracker, Turns, drain};
use consensus_bench_load::progress::Progress;
use consensus_bench_load::spin::{MAX_SPIN_RATE_PER_S, Spin};
use consensus_bench_load::{interrupt, quantity};
use consensus_bench_process::output::note;
use hdrhistogram::Histogram;
use protocol_core::{Cluster, Floors};

use super::super::RunError;
use super::after_exit::check_after_exit;
use super::generators::Generators;
use super::ladder::{self, Ladder};
use super::machine_record::{MachineRecord, outside_stalls};
use super::open::OpenLoad;
use super::probes::{ProbeRunner, RECOVERY_TIMEOUT};
use super::stage::Stage;
use super::{capacity, harness_cost, own_memory};
use crate::histogram_log::{self, LogError};
use crate::host::HostError;
use crate::job::Job;
use crate::measure::{
    GeneratorRecord, conduct_of_phase, derived_metrics, disturbances, disturbances_outside_stalls, interval,
    latency_metrics, latency_metrics_outside_stalls, metrics_outside_stalls, phase_metrics,
    read_write_metrics, remove_floor_ratios,
};
use crate::place::{is_program, is_server, rate_limit_per_s};
use crate::reading::reads_bypass_log;
use crate::resources::{Sampler, memory_growth, resident_bytes_in_use, resource_metrics, within};
use crate::run::core_use::{CoreUse, MAX_WAIT_SHARE};
use crate::safety::Claims;
use consensus_bench_load::machine::CpuTimes;
use consensus_bench_load::machine::stall_watch::StallWatch;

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
        row: &mut Row,
    ) -> Result<(), RunError> {
        let job = self.job;
        let mut scenario = job.plan.clone();
        let Work::Throughput(mut search) = self.job.plan.work else {
            let has_own_memory = job.plan.work == Work::Resources && job.is_in_this_process();
            let resident_before = has_own_memory.then(resident_bytes_in_use).flatten();
            let is_alone = turns.is_none();
            report(job, self.run_on_fresh_cluster(&scenario, turns, None, row)?, self.folder, row)?;
            let has_numbers = row.safety.violations.is_empty() && !interrupt::requested();
            if has_numbers && has_own_memory {
                let added = row.metric(metric::RSS_BYTES_MAX).zip(resident_before);
                let added = added.map(|(peak, before)| (peak.value - before as f64).max(0.0));
                row.metrics
                    .extend(added.map(|bytes| Metric::measured(metric::RSS_BYTES_ADDED, bytes, None, 1)));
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
        plan: &Plan,
        turns: Option<Box<dyn Turns + Send>>,
        ladder: Option<Ladder>,
        row: &mut Row,
    ) -> Result<LoadRecord, RunError> {
        let job = self.job;
        let placement = &self.job.plan.placement;
        let stage = Stage::start(job, &job.plan, self.folder)?;
        row.fsync = row.fsync.or(stage.fsync());
        let hosts = stage.hosts();
        // The scheduler of the turns detects a turn that hangs.
        let limit = if turns.is_some() { Duration::MAX } else { limit(job) };
        // Samples of the run's CPU usage would include the spinning.
        let spins = self.job.may_spin && self.job.is_in_this_process() && !is_sampled(&self.job.plan.work);
        let spins = spins && plan.phases.iter().any(is_low_and_constant);
        let mut open = OpenLoad::of(job)?;
        open.progress = self.progress.clone();
        let inputs = LoadInputs {
            scenario: plan.clone(),
            cluster_thread: stage.cluster_thread(),
            runtime: stage.runtime().clone(),
            open,
            turns,
            generators: Generators::start(job, placement, &**stage.cluster())?,
            spin: spins.then(|| Spin::beside(stage.runtime())).flatten(),
            is_sampled: is_sampled(&self.job.plan.work) && ladder.is_none(),
            ladder,
            measures_cpu: !is_program(&*job.protocol),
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
        if is_program(&*job.protocol) && load.ladder.is_none() {
            load.take_cpu_from_replay(&**stage.cluster());
        }
        load.hosts = hosts;
        stage.replica_stopped().map_or(Ok(load), Err)
    }
}

/// Returns the time after which the load counts as hung. A generator that cannot keep up takes up to twice the planned
/// time.
pub(crate) fn limit(job: &Job) -> Duration {
    let planned: f64 = job.plan.phases.iter().map(|phase| phase.duration_s).sum();
    let search = match &job.plan.work {
        Work::Throughput(search) => {
            let after_probe_s = (job.plan.timeout() + RECOVERY_TIMEOUT).as_secs_f64();
            ladder::longest_s(search, after_probe_s)
        }
        Work::FixedWork(work) => work.limit_s,
        _ => 0.0,
    };
    Duration::from_secs_f64(2.0 * planned + search)
        + job.plan.timeout() * 2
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
            let [before, after] =
                [interval.start_ns, interval.start_ns + interval.duration_ns].map(|at_ns| {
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

struct MeasuredPhase {
    kind: PhaseKind,
    record: PhaseRecord,
    /// The machine's stalls, or `None` if the machine was not watched.
    machine: Option<MachineRecord>,
    /// The records of the individual generators, if there were several.
    generators: Vec<GeneratorRecord>,
    /// The response times of reads in each block. The list is empty if the workload has no reads.
    reads: Vec<Histogram<u64>>,
    /// The CPU time spent spinning, if the threads spun.
    spun_ns: Option<u64>,
    /// The share of the time in which other programs kept the cluster from its core, if it was read.
    waited_share: Option<f64>,
}

/// The inputs of the load's thread.
struct LoadInputs {
    scenario: Plan,
    cluster_thread: Option<i32>,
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
    let watch = ladder.is_none().then(|| StallWatch::start(&pacer, cluster_thread)).flatten();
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
    let mut phases: Vec<MeasuredPhase> = Vec::with_capacity(scenario.phases.len());
    for (index, phase) in scenario.phases.iter().enumerate() {
        if interrupt::requested() || cluster.refuses().is_some() {
            break;
        }
        if let Some(watch) = &watch {
            MachineRecord::reset(watch);
        }
        let turns = turns.as_deref_mut().filter(|_| ladder.is_none()).map(|turns| turns as &mut dyn Turns);
        let spin = spin.clone().filter(|_| is_low_and_constant(phase));
        let spun_so_far = || spin.as_ref().map(|spin| spin.spent().process_ns);
        let spun_before = spun_so_far();
        tracker.spin_with(spin.clone());
        // Further generators are other programs, which would count as a disturbance.
        let is_watched = scenario.measured_phase() == Some(index) && generators.own_share().is_none();
        let before = is_watched.then(|| CoreUse::of(&**cluster));
        let record = generators.run_phase(pacer, &clients.open_loop(index as u64), phase, turns)?;
        let waited_share = before.map(|before| CoreUse::of(&**cluster).share_waited_since(&before));
        let spun_ns = spun_so_far().zip(spun_before).map(|(after, before)| after - before);
        let windows = record.intervals.len() + usize::from(record.tail.is_some());
        let machine = watch.as_ref().map(|watch| MachineRecord::collect(watch, pacer, &tracker, windows));
        let machine = generators.merge_machine_records(machine);
        let mut reads = tracker.take_reads();
        // Blocks from before the phase are dropped.
        let reads = reads.split_off(reads.len().saturating_sub(windows));
        let generators = generators.take_records();
        phases.push(MeasuredPhase {
            kind: phase.kind,
            record,
            machine,
            generators,
            reads,
            spun_ns,
            waited_share,
        });
    }
    drain(pacer, &tracker);
    if let Some(last) = phases.last_mut().filter(|last| last.record.tail.is_none()) {
        last.record.tail = Some(tracker.turn(Recorder::new(scenario.timeout())));
        last.reads.extend(tracker.take_reads());
        if let (Some(watch), Some(machine)) = (&watch, &mut last.machine) {
            machine.outside_stalls.extend(outside_stalls(watch, pacer, &tracker, 1));
            machine.periods = machine.periods.worse(watch.take_periods());
        }
    }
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

fn is_low_and_constant(phase: &Phase) -> bool {
    phase.ramp.is_none() && phase.rate_per_s <= MAX_SPIN_RATE_PER_S
}

/// Returns whether resource usage is sampled for this work. Sampling is cheap, but not negligible under a low load.
fn is_sampled(work: &Work) -> bool {
    matches!(work, Work::Resources | Work::Throughput(_))
}

fn report(job: &Job, load: LoadRecord, folder: &Path, row: &mut Row) -> Result<(), RunError> {
    if interrupt::requested() {
        row.outcome = Outcome::Interrupted;
    }
    if !row.safety.violations.is_empty() {
        return Ok(());
    }
    let scenario = &job.plan;
    let floors = (job.protocol.descriptor().floors)(scenario.replicas);
    let measured = scenario.measured_phase();
    for (index, MeasuredPhase { kind, record, machine, generators, reads, spun_ns, waited_share }) in
        load.phases.iter().enumerate()
    {
        let delays = machine.as_ref().map(|machine| &machine.delays);
        let mut phase = phase_result(*kind, record, floors, scenario);
        if let Some(MachineRecord { outside_stalls, delays, periods }) = machine {
            let outside =
                metrics_outside_stalls(&phase.metrics, outside_stalls, delays, *periods, scenario.seed);
            phase.metrics.extend(outside);
        }
        if reads_bypass_log(&job.protocol.descriptor(), &job.checked_settings()?) {
            remove_floor_ratios(&mut phase.metrics);
        }
        let name =
            format!("{}.{}{}.{index}-{}", scenario.name, row.protocol, row.variant_after("."), kind.name());
        match write_histograms(folder, &name, record, delays, generators) {
            Ok(histograms) => phase.histograms = histograms,
            // Keep the measurements even if their histogram file cannot be written.
            Err(error) => note!("{}: {error}", job.id()),
        }
        row.phases.push(phase);
        if Some(index) == measured {
            let metrics = row.phases[index].metrics.clone();
            row.disturbed = match machine {
                Some(_) => disturbances_outside_stalls(record, &metrics),
                None => disturbances(&metrics),
            };
            if row.disturbed.is_empty() && is_server(&*job.protocol) {
                row.disturbed.extend(stalls_of_server(&metrics));
            }
            // Failed requests never count as stalled, so only the cluster's wait shows that it was starved.
            row.disturbed.extend(CoreUse::disturbance(waited_share.as_slice()));
            let excluding = machine.as_ref().filter(|_| left_out(&metrics).is_some());
            row.metrics.extend(metrics);
            row.metrics.extend(latency_metrics(record, scenario.seed));
            if let Some(machine) = excluding {
                row.metrics.extend(latency_metrics_outside_stalls(&machine.outside_stalls, scenario.seed));
            }
            // Each generator knows only its own reads.
            if generators.is_empty() {
                row.metrics.extend(read_write_metrics(record, reads, scenario.seed));
            }
            row.metrics.extend(generators.iter().flat_map(|one| one.metrics(scenario.seed)));
            row.metrics.extend(load.metrics.clone());
            let sent = record.lateness.len();
            let spun = spun_ns.map(|ns| ns as f64 / sent.max(1) as f64);
            row.metrics
                .extend(spun.map(|ns| Metric::measured(metric::SPIN_CPU_NS_PER_REQUEST, ns, None, sent)));
            row.conduct = conduct_of_phase(record, scenario, &floors, job.timing());
            row.resources = resource_use(scenario, record, &load.samples, &mut row.metrics);
        }
    }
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

/// Writes a phase's histogram log, and returns a map from each tag to the file's name.
fn write_histograms(
    folder: &Path,
    name: &str,
    record: &PhaseRecord,
    delays: Option<&Histogram<u64>>,
    generators: &[GeneratorRecord],
) -> Result<BTreeMap<String, String>, LogError> {
    let file = file_name(name, "hlog");
    histogram_log::write_with_machine(&folder.join(&file), record, delays, generators)?;
    let of_machine = delays.map(|_| histogram_log::MACHINE_TAG);
    let tags = histogram_log::TAGS.into_iter().chain(of_machine).map(String::from);
    let of_generators = generators.iter().map(|one| histogram_log::tag_of(&one.name));
    Ok(tags.chain(of_generators).map(|tag| (tag, file.clone())).collect())
}

/// Adds the phase's resource metrics and returns its samples, or returns `None` if it was not sampled.
fn resource_use(
    plan: &Plan,
    record: &PhaseRecord,
    samples: &[ResourceSample],
    metrics: &mut Vec<Metric>,
) -> Option<ResourceUse> {
    let first = record.intervals.first()?;
    let last = record.intervals.last()?;
    let from_s = first.start_ns as f64 / 1e9;
    let until_s = (last.start_ns + last.duration_ns) as f64 / 1e9;
    let samples = within(samples, from_s, until_s);
    if samples.is_empty() {
        return None;
    }
    metrics.extend(resource_metrics(samples, plan.seed));
    Some(ResourceUse {
        samples: samples.to_vec(),
        memory_growth_of: memory_growth(samples).map(|growth| growth.of),
        bottlenecks: Vec::new(),
    })
}

fn phase_result(kind: PhaseKind, record: &PhaseRecord, floors: Floors, plan: &Plan) -> PhaseResult {
    let start_ns = record.intervals.first().map_or(0, |first| first.start_ns);
    PhaseResult {
        phase: kind,
        duration_s: record.intervals.iter().map(|block| block.duration_ns as f64 / 1e9).sum(),
        intervals: record.intervals.iter().map(|block| interval(block, start_ns)).collect(),
        metrics: phase_metrics(record, floors, plan.seed),
        histograms: BTreeMap::new(),
    }
}

/// Returns the reason to mark a server's row for the machine's stalls. They can't simply be left out as for a library, because
/// the server's own processes may have caused them.
fn stalls_of_server(metrics: &[Metric]) -> Option<String> {
    let stalled =
        metrics.iter().find(|one| one.key == metric::STALLED_SHARE && one.value > MAX_WAIT_SHARE)?;
    Some(format!("{} of the requests met a stall of the machine", quantity::share(stalled.value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_disturbed_by_frequent_stalls() {
        let reason = |share| stalls_of_server(&[Metric::measured(metric::STALLED_SHARE, share, None, 100)]);
        assert_eq!(
            [reason(0.05), reason(0.44)],
            [None, Some("44 % of the requests met a stall of the machine".into())]
        );
    }
}
