//! Phases of open-loop load on one cluster, and the search for the knee behind them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench_data::advice::bottlenecks;
use consensus_bench_data::files::file_name;
use consensus_bench_data::machine::{Side, keep_to_cores_of};
use consensus_bench_data::plan::Where;
use consensus_bench_data::results::{
    CurvePoint, Knee, Metric, Outcome, PhaseResult, ResourceSample, ResourceUse, ScenarioResult,
};
use consensus_bench_data::scenario::{KneeSearch, Measure, Phase, PhaseKind, Ramp, Scenario};
use consensus_bench_load::interrupt;
use consensus_bench_load::load::{Book, OpenLoop, Pacer, PhaseRecord, Recorder, Turns, drain};
use consensus_bench_load::progress::Progress;
use hdrhistogram::Histogram;
use protocol_core::{Answers, Cluster, Command, Floors, Reply, Request};

use super::super::{Pair, RunError};
use super::generators::Generators;
use super::knee::{self, Verdict};
use super::machine_record::{MachineRecord, outside_stalls};
use super::stage::Stage;
use crate::histogram_log::{self, LogError};
use crate::host::HostError;
use crate::measure::{
    GeneratorRecord, Steadiness, conduct_of_phase, derived_metrics, disturbances,
    disturbances_outside_stalls, interval, latency_metrics, metrics_outside_stalls, phase_metrics,
    reads_apart, without_floors,
};
use crate::place::most_per_s;
use crate::reading::reads_bypass_log;
use crate::resources::{Sampler, memory_growth, resource_metrics, within};
use crate::safety::{Claims, Registers};
use consensus_bench_load::machine::stall_watch::StallWatch;

/// How long a first command is waited for before another is sent.
const FIRST_COMMANDS_APART: Duration = Duration::from_secs(1);
/// So many late answers are the rule: the first ones may have waited for a leader, a second apart.
const ENOUGH_LATE: u64 = 30;
/// How long after a first command that failed.
const REFUSED_AGAIN_NS: u64 = 10_000_000;
/// How often what the run takes is sampled.
const SAMPLE_EVERY: Duration = Duration::from_millis(50);

/// How long a system that broke down may take to answer in time again.
const LONGEST_CALM: Duration = Duration::from_secs(10);

/// Rates that are probed besides those of the search, as shares of the knee: the curve below it.
const CURVE_SHARES: [f64; 4] = [0.1, 0.25, 0.5, 0.75];

/// Runs the scenario's phases, and fills the result with what came of them.
pub(crate) fn run(
    pair: &Pair,
    placement: &Where,
    folder: &Path,
    progress: &Progress,
    turns: Option<Box<dyn Turns + Send>>,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    let stage = Stage::launch(pair, &pair.scenario, folder)?;
    result.fsync = stage.fsync();
    let hosts = stage.hosts();
    let (mut scenario, start, progress) = (pair.scenario.clone(), pair.limits.start, progress.clone());
    if let Some(most_per_s) = most_per_s(&*pair.protocol, &pair.checked_settings()?) {
        knee::keep_below(&mut scenario, most_per_s);
    }
    let registers = pair.registers()?;
    let thread = stage.cluster_thread();
    // Who gives the turns also notices when one does not end.
    let limit = if turns.is_some() { Duration::MAX } else { limit(pair) };
    let generators = Generators::start(pair, placement, &**stage.cluster())?;
    let load = stage.start_load(move |cluster| {
        drive(cluster, &scenario, thread, registers, start, &progress, turns, generators)
    })?;
    let load = load.wait(limit).map_err(|error| stage.cause_of(error))?;
    // What a cluster without room holds may be unreadable, and there are no numbers to trust.
    if let Some(why) = stage.cluster().refuses() {
        return Err(RunError::Failed(why));
    }
    result.safety = stage.check_of_generators(load.claims.clone(), load.sent_again)?;
    if let Some(registers) = load.book.take_registers() {
        registers.judge(&mut result.safety);
    }
    let stopped = stage.replica_stopped();
    drop(stage);
    match stopped {
        Some(stopped) if result.safety.violations.is_empty() => Err(stopped),
        _ => {
            report(pair, load, folder, result)?;
            result.metrics.extend(hosts);
            Ok(())
        }
    }
}

/// How long the load may take before it counts as hung. A generator that can't keep up takes up to
/// twice the time.
pub(crate) fn limit(pair: &Pair) -> Duration {
    let planned: f64 = pair.scenario.phases.iter().map(|phase| phase.duration_s).sum();
    let search = match &pair.scenario.measure {
        Measure::Throughput(search) => {
            2.0 * search.longest_s(pair.scenario.timeout().as_secs_f64() + LONGEST_CALM.as_secs_f64())
        }
        _ => 0.0,
    };
    Duration::from_secs_f64(2.0 * planned + search)
        + pair.scenario.timeout() * 2
        + pair.limits.start
        + pair.limits.grace
}

struct LoadRecord {
    book: Arc<Book>,
    claims: Claims,
    /// Commands that other generators sent again.
    sent_again: u64,
    /// Of the generators.
    metrics: Vec<Metric>,
    phases: Vec<DrivenPhase>,
    knee: Option<(Knee, Vec<CurvePoint>)>,
    /// What the run took from the machine; empty when it was not sampled.
    samples: Vec<ResourceSample>,
}

struct DrivenPhase {
    kind: PhaseKind,
    record: PhaseRecord,
    /// None if the machine was not watched.
    machine: Option<MachineRecord>,
    /// Those of its generators, where there were several.
    generators: Vec<GeneratorRecord>,
    /// Response times of reads in each of its blocks; none where nothing reads.
    reads: Vec<Histogram<u64>>,
}

/// Everything that the load does, on its own thread.
#[allow(clippy::too_many_arguments, reason = "each is handed to the thread")]
fn drive(
    cluster: &Arc<dyn Cluster>,
    scenario: &Scenario,
    cluster_thread: Option<i32>,
    registers: Option<Registers>,
    start_limit: Duration,
    progress: &Progress,
    mut turns: Option<Box<dyn Turns + Send>>,
    mut generators: Generators,
) -> Result<LoadRecord, RunError> {
    let pacer = Pacer::start();
    // Before this thread keeps to its core: the other threads would inherit that.
    let sampler = sampler(cluster, scenario, pacer.epoch())?;
    let watch = StallWatch::start(&pacer, cluster_thread);
    keep_to_cores_of(Side::Generator);
    let stalls = watch.as_ref().map(|watch| watch.stalls().clone());
    let book = Book::new(pacer.epoch(), scenario.timeout(), scenario.max_in_flight);
    let book = match generators.own_share() {
        Some(share) => book.of_share(share),
        None => book,
    };
    let book = Arc::new(book.watched(registers).beside(stalls));
    let payload = vec![0x5A; scenario.payload_bytes];
    await_first_commit(&pacer, cluster, &book, &payload, start_limit)?;
    let load = |seed_offset: u64| OpenLoop {
        cluster,
        book: &book,
        arrivals: scenario.arrivals,
        payload: &payload,
        timeout: scenario.timeout(),
        // Phases must not repeat each other's arrivals.
        seed: scenario.seed.wrapping_add(seed_offset << 32),
        progress,
    };
    let mut phases: Vec<DrivenPhase> = Vec::with_capacity(scenario.phases.len());
    for (index, phase) in scenario.phases.iter().enumerate() {
        if interrupt::requested() || cluster.refuses().is_some() {
            break;
        }
        if let Some(watch) = &watch {
            MachineRecord::begin(watch);
        }
        let turns = turns.as_deref_mut().map(|turns| turns as &mut dyn Turns);
        let record = generators.run_phase(&pacer, &load(index as u64), phase, turns)?;
        let windows = record.intervals.len() + usize::from(record.tail.is_some());
        let machine = watch.as_ref().map(|watch| MachineRecord::of(watch, &pacer, &book, windows));
        let machine = generators.all_machines(machine);
        let mut reads = book.take_reads();
        // What ended before the phase is not counted.
        let reads = reads.split_off(reads.len().saturating_sub(windows));
        let generators = generators.take_records();
        phases.push(DrivenPhase { kind: phase.kind, record, machine, generators, reads });
    }
    drain(&pacer, &book);
    if let Some(last) = phases.last_mut().filter(|last| last.record.tail.is_none()) {
        last.record.tail = Some(book.turn(Recorder::new(scenario.timeout())));
        last.reads.extend(book.take_reads());
        if let (Some(watch), Some(machine)) = (&watch, &mut last.machine) {
            machine.outside_stalls.extend(outside_stalls(watch, &pacer, &book, 1));
            machine.periods = machine.periods.worse(watch.take_periods());
        }
    }
    drop(watch);
    let knee = match &scenario.measure {
        Measure::Throughput(search) => {
            let first_seed = scenario.phases.len() as u64;
            Some(find_knee(&pacer, scenario, search, &mut generators, |probe| load(first_seed + probe))?)
        }
        _ => None,
    };
    let own = Claims { submitted: book.submitted(), acknowledged: book.acknowledged() };
    let (claims, sent_again) = generators.claims(own)?;
    let samples = sampler.map(Sampler::stop).unwrap_or_default();
    Ok(LoadRecord { book, claims, sent_again, metrics: generators.metrics(), phases, knee, samples })
}

/// Samples what the run takes, where that is what the scenario is about: it costs little, but under a
/// low load not little in comparison.
fn sampler(
    cluster: &Arc<dyn Cluster>,
    scenario: &Scenario,
    epoch: Instant,
) -> Result<Option<Sampler>, RunError> {
    if !matches!(scenario.measure, Measure::Resources | Measure::Throughput(_)) {
        return Ok(None);
    }
    Ok(Some(Sampler::of_cluster(epoch, SAMPLE_EVERY, cluster.clone()).map_err(HostError::Thread)?))
}

/// Sends one command after the other until one is acknowledged: then there is a leader. Gossip may lose the
/// first permanently, so none is waited for to the end.
pub fn await_first_commit(
    pacer: &Pacer,
    cluster: &Arc<dyn Cluster>,
    book: &Arc<Book>,
    payload: &[u8],
    limit: Duration,
) -> Result<(), RunError> {
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline && !interrupt::requested() {
        if let Some(why) = cluster.refuses() {
            return Err(RunError::Failed(why));
        }
        let now = pacer.now_ns();
        if let Some(id) = book.send(now, now) {
            let answers: Arc<dyn Answers> = book.clone();
            let command = Command::new(id, payload);
            cluster.submit(Request::new(command, Instant::now(), deadline, Reply::new(id, answers)));
        }
        let next = deadline.min(Instant::now() + FIRST_COMMANDS_APART);
        while book.open() > 0 && book.counts().1 == 0 && Instant::now() < next {
            pacer.sleep_until(pacer.now_ns() + 200_000);
        }
        if book.counts().1 > 0 {
            return Ok(());
        }
        if book.late() >= ENOUGH_LATE {
            let timeout = book.timeout();
            return Err(RunError::Failed(format!(
                "commands are acknowledged, but none within the time-out of {timeout:?}: give the scenario a longer `timeout_ms`"
            )));
        }
        // One that was refused at once is not sent again as fast as it goes.
        pacer.sleep_until(pacer.now_ns() + REFUSED_AGAIN_NS);
    }
    Err(RunError::NoFirstCommit(limit))
}

/// Searches for the knee, and draws the curve below it.
fn find_knee<'a>(
    pacer: &Pacer,
    scenario: &Scenario,
    search: &KneeSearch,
    generators: &mut Generators,
    load: impl Fn(u64) -> OpenLoop<'a>,
) -> Result<(Knee, Vec<CurvePoint>), RunError> {
    let mut curve: Vec<CurvePoint> = Vec::new();
    let mut failure = None;
    let mut probe = |rate: f64, confirming: bool| {
        if interrupt::requested() || failure.is_some() {
            return None;
        }
        let load = load(curve.len() as u64);
        if load.cluster.refuses().is_some() {
            return None;
        }
        let duration_s = if confirming { search.confirm_s } else { search.probe_s };
        // In one piece: parts of a probe are not reported, and each would end a little late.
        let whole = Some(Ramp { increment_per_s: 0.0, interval_s: duration_s });
        let phase =
            Phase { kind: PhaseKind::Stress, duration_s, requests: None, rate_per_s: rate, ramp: whole };
        let mut record = match generators.run_phase(pacer, &load, &phase, None) {
            Ok(record) => record,
            Err(error) => {
                failure = Some(error);
                return None;
            }
        };
        if record.tail.is_none() {
            // The next probe must find the system idle.
            drain(pacer, load.book);
            record.tail = Some(load.book.turn(Recorder::new(load.timeout)));
        }
        let point = probe_point(&record, rate, confirming, scenario);
        curve.push(point);
        if !point.held {
            await_calm(pacer, &load, scenario);
        }
        Some(match point {
            CurvePoint { generator_kept_up: false, .. } => Verdict::NotSent,
            CurvePoint { held: true, .. } => Verdict::Held,
            _ => Verdict::Broke,
        })
    };
    let bracket = knee::find(search, &mut probe);
    if let Some(held) = bracket.held {
        for share in CURVE_SHARES {
            probe((held * share).max(1.0), false);
        }
    }
    if let Some(failure) = failure {
        return Err(failure);
    }
    curve.sort_by(|a, b| a.offered_per_s.total_cmp(&b.offered_per_s));
    let knee = Knee {
        target_p99_ms: scenario.target.response_p99_ms,
        target_success: scenario.target.success,
        sustainable_per_s: bracket.held,
        broke_at_per_s: bracket.broke,
        limit: bracket.limit,
    };
    Ok((knee, curve))
}

/// Waits until a request is answered in time again, though not for ever: some systems go on with what nobody waits for
/// any more, and the next probe would get the blame.
fn await_calm(pacer: &Pacer, load: &OpenLoop<'_>, scenario: &Scenario) {
    let (deadline, in_time) = (Instant::now() + LONGEST_CALM, scenario.target.response_p99_ms / 1e3);
    while Instant::now() < deadline && !interrupt::requested() {
        let (asked, left) = (Instant::now(), deadline.saturating_duration_since(Instant::now()));
        let answered = await_first_commit(pacer, load.cluster, load.book, load.payload, left);
        drain(pacer, load.book);
        // Of these requests nothing is reported.
        load.book.turn(Recorder::new(load.timeout));
        if answered.is_ok() && asked.elapsed().as_secs_f64() <= in_time {
            break;
        }
    }
}

fn probe_point(record: &PhaseRecord, rate: f64, confirming: bool, scenario: &Scenario) -> CurvePoint {
    let steadiness = Steadiness::of(record);
    CurvePoint {
        offered_per_s: rate,
        achieved_per_s: steadiness.achieved_per_s,
        success: steadiness.success_within,
        p50_ns: steadiness.p50_ns,
        p99_ns: steadiness.p99_ns,
        held: scenario.target.holds(steadiness.p99_ns, steadiness.success_within),
        generator_kept_up: steadiness.generator_kept_up,
        confirming,
    }
}

fn report(pair: &Pair, load: LoadRecord, folder: &Path, result: &mut ScenarioResult) -> Result<(), RunError> {
    if interrupt::requested() {
        result.outcome = Outcome::Interrupted;
    }
    if !result.safety.violations.is_empty() {
        return Ok(());
    }
    let scenario = &pair.scenario;
    let floors = (pair.protocol.descriptor().floors)(scenario.replicas);
    let measured = scenario.measured_phase();
    for (index, DrivenPhase { kind, record, machine, generators, reads }) in load.phases.iter().enumerate() {
        let delays = machine.as_ref().map(|machine| &machine.delays);
        let mut phase = phase_result(*kind, record, floors, scenario);
        if let Some(MachineRecord { outside_stalls, delays, periods }) = machine {
            let outside =
                metrics_outside_stalls(&phase.metrics, outside_stalls, delays, *periods, scenario.seed);
            phase.metrics.extend(outside);
        }
        if reads_bypass_log(&pair.protocol.descriptor(), &pair.checked_settings()?) {
            without_floors(&mut phase.metrics);
        }
        let name = format!("{}.{}.{index}-{}", scenario.name, result.protocol, kind.name());
        match write_histograms(folder, &name, record, delays, generators) {
            Ok(histograms) => phase.histograms = histograms,
            // What was measured is worth more than the file that shows how it is spread.
            Err(error) => eprintln!("{}: {error}", pair.id()),
        }
        result.phases.push(phase);
        if Some(index) == measured {
            let metrics = result.phases[index].metrics.clone();
            result.disturbed = match machine {
                Some(_) => disturbances_outside_stalls(record, &metrics),
                None => disturbances(&metrics),
            };
            result.metrics.extend(metrics);
            result.metrics.extend(latency_metrics(record, scenario.seed));
            // Each generator knows its own reads only.
            if generators.is_empty() {
                result.metrics.extend(reads_apart(record, reads, scenario.seed));
            }
            result.metrics.extend(generators.iter().flat_map(|one| one.metrics(scenario.seed)));
            result.metrics.extend(load.metrics.clone());
            result.conduct = conduct_of_phase(record, scenario, &floors, pair.timing());
            result.resources = resource_use(scenario, record, &load.samples, &mut result.metrics);
        }
    }
    derived_metrics(scenario, load.knee, result);
    let found = bottlenecks(result, Some(&pair.protocol.descriptor()));
    if let Some(resources) = &mut result.resources {
        resources.bottlenecks = found;
    }
    Ok(())
}

/// Writes the log of a phase, and gives its file by what it holds.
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

/// What the phase took, as samples and metrics; none when it was not sampled.
fn resource_use(
    scenario: &Scenario,
    record: &PhaseRecord,
    samples: &[ResourceSample],
    metrics: &mut Vec<Metric>,
) -> Option<ResourceUse> {
    let (first, last) = (record.intervals.first()?, record.intervals.last()?);
    let (from_s, until_s) = (first.start_ns as f64 / 1e9, (last.start_ns + last.duration_ns) as f64 / 1e9);
    let samples = within(samples, from_s, until_s);
    if samples.is_empty() {
        return None;
    }
    metrics.extend(resource_metrics(samples, scenario.seed));
    Some(ResourceUse {
        samples: samples.to_vec(),
        memory_growth_of: memory_growth(samples).map(|growth| growth.of),
        bottlenecks: Vec::new(),
    })
}

fn phase_result(kind: PhaseKind, record: &PhaseRecord, floors: Floors, scenario: &Scenario) -> PhaseResult {
    let start_ns = record.intervals.first().map_or(0, |first| first.start_ns);
    PhaseResult {
        phase: kind,
        duration_s: record.intervals.iter().map(|block| block.duration_ns as f64 / 1e9).sum(),
        intervals: record.intervals.iter().map(|block| interval(block, start_ns)).collect(),
        metrics: phase_metrics(record, floors, scenario.seed),
        histograms: BTreeMap::new(),
    }
}
