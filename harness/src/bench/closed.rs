//! The closed loop under Criterion: time per commit with c requests in flight.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::exit;
use std::time::{Duration, SystemTime};

use consensus_bench_data::exit::{EXIT_UNSAFE, print_violations};
use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_data::output::say;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::interrupt;
use consensus_bench_run::block::CoreUse;
use consensus_bench_run::run::{ClosedStage, Limits, Pair};
use consensus_bench_run::suite::Suite;
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, PlottingBackend, Throughput};
use protocol_core::{Family, Operation, Order};

use super::args::{BenchArgs, Manner, hide_baseline_from_criterion};
use super::aside::Aside;
use super::profiler::{PprofProfiler, committed};
use super::samples::Samples;
use super::times::{Timed, times_table};
use crate::session::Session;

/// One sample may take this long before the cluster counts as hung.
pub(super) const SAMPLE_LIMIT: Duration = Duration::from_secs(60);
/// Commands of the round that shows that the cluster works, before Criterion sees it.
const PROBE_COMMANDS: u64 = 100;

/// Criterion as all targets use it: short, because a closed loop repeats itself thousands of times
/// per sample, and obedient to the command line.
pub fn criterion() -> Criterion {
    configured_criterion(|criterion| criterion)
}

/// The same with other defaults, which the command line overrides.
pub(super) fn configured_criterion(defaults: impl FnOnce(Criterion) -> Criterion) -> Criterion {
    // Criterion panics where a filter is not a regular expression.
    BenchArgs::from_env();
    hide_baseline_from_criterion();
    // It complains that gnuplot is missing before anyone could choose what draws.
    let aside = Aside::everything().ok();
    let criterion = Criterion::default();
    drop(aside);
    let criterion = criterion
        .plotting_backend(PlottingBackend::Plotters)
        .sample_size(15)
        .warm_up_time(Duration::from_millis(300))
        .measurement_time(Duration::from_millis(1000))
        // Fifty times as many, as is usual, take longer than the measurement, for the third digit of an interval.
        .nresamples(2_000)
        .with_profiler(PprofProfiler::default());
    defaults(criterion).configure_from_args()
}

/// What a target needs for its closed loops.
pub(super) struct ClosedLoops<'a> {
    pub(super) criterion: Criterion,
    pub(super) samples: Samples,
    pub(super) args: &'a BenchArgs,
    pub(super) manner: Manner,
}

impl ClosedLoops<'_> {
    /// Times every protocol of a scenario with each of these numbers of clients, and prints what came of it.
    pub(super) fn run(
        &mut self,
        session: &mut Session,
        suite: &Suite,
        scenario: &Scenario,
        clients: &[usize],
    ) {
        let measures = measures(self.args);
        let talks = talks(self.args, &self.manner);
        // One for all, so that Criterion's pages set the protocols side by side.
        let mut group = self.criterion.benchmark_group(&scenario.name);
        group.throughput(Throughput::Elements(1));
        let (mut times, mut without, mut reading) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut disturbed = Vec::new();
        for protocol in suite.all() {
            // A closed loop waits for every answer, and an update may miss a replica permanently.
            if protocol.protocol.descriptor().order == Order::Set {
                let id =
                    |clients: &usize| format!("{}/{}/{}", scenario.name, protocol.name, parameter(*clients));
                if clients.iter().any(|clients| self.args.wants(&id(clients))) {
                    without.push(protocol.name.as_str());
                }
                continue;
            }
            let pair = protocol.pair(scenario, Limits::default());
            let mut waited = Vec::new();
            for &clients in clients {
                let parameter = parameter(clients);
                let id = [scenario.name.as_str(), &protocol.name, &parameter];
                let started = SystemTime::now();
                match closed_loop(&mut group, self.args, &pair, clients, talks) {
                    Ok(share) => waited.push(share),
                    Err(reason) => {
                        session.failed(&id.join("/"), &reason);
                        continue;
                    }
                }
                if !(measures && self.args.wants(&id.join("/"))) {
                    continue;
                }
                let Some(time) = self.samples.measured(id, started) else {
                    session.failed(&id.join("/"), &self.samples.why_unmeasured());
                    continue;
                };
                if let Err(reason) = self.samples.save(id) {
                    session.failed(&id.join("/"), &reason);
                }
                if protocol.protocol.descriptor().family == Family::Quorum {
                    let reads = Operation::READ_PERCENT;
                    let percent = pair.settings.get(reads.name).copied().unwrap_or(reads.default);
                    reading.insert(format!(
                        "{}: {percent} % of the requests are reads, which count as commits",
                        protocol.name
                    ));
                }
                let stored = self.samples.beside.as_ref().and_then(|name| self.samples.stored(id, name));
                times.push(Timed { protocol: protocol.name.clone(), clients, time, stored });
            }
            disturbed.extend(
                CoreUse::disturbance(&waited, scenario).map(|why| format!("* {}: {why}", protocol.name)),
            );
        }
        quietly(talks, || group.finish());
        let table = times_table(&scenario.name, &times, self.samples.beside.as_deref());
        // Criterion's own lines say the same.
        if !table.is_empty() && !talks {
            say!("{table}");
            disturbed.iter().for_each(|line| say!("{line}"));
            // The overview's summary says it.
            reading.iter().filter(|_| !session.is_overview()).for_each(|line| say!("{line}"));
            if !without.is_empty() && !session.is_overview() {
                let names = without.join(", ");
                say!(
                    "Not timed here: {names}. One update that gossip fails to deliver would stop this long loop."
                );
            }
        }
    }

    /// Ends Criterion's part: the page that leads to those of all benchmarks.
    pub(super) fn finish(&self) {
        quietly(talks(self.args, &self.manner), || self.criterion.final_summary());
    }
}

/// Whether Criterion measures, and not merely tests, lists or profiles.
pub(super) fn measures(args: &BenchArgs) -> bool {
    !args.test && !args.list && !args.profile
}

/// Whether Criterion's own lines are printed: when everything is to be, when a program reads them, and when there are no
/// numbers that could stand in a table.
pub(super) fn talks(args: &BenchArgs, manner: &Manner) -> bool {
    manner.verbose || manner.has_format || !measures(args)
}

/// Does something of Criterion's, without its lines unless these are to be printed.
pub(super) fn quietly(talks: bool, work: impl FnOnce()) {
    let aside = if talks { None } else { Aside::begin().ok() };
    work();
    drop(aside);
}

pub(super) fn parameter(clients: usize) -> String {
    format!("clients={clients}")
}

/// Commits `commands` and checks what the cluster did; the check is not timed.
pub(super) fn checked_round(
    closed: &ClosedStage,
    clients: usize,
    commands: u64,
    limit: Duration,
) -> Result<Duration, String> {
    let took = closed.round(clients, commands, limit).map_err(|error| error.to_string())?;
    committed(commands);
    let safety = closed.check().map_err(|error| error.to_string())?;
    if !safety.violations.is_empty() {
        print_violations("closed loop", &safety.violations);
        exit(i32::from(EXIT_UNSAFE));
    }
    Ok(took)
}

/// A cluster with its clients that has shown that it works.
pub(super) fn launched(pair: &Pair, folder: &std::path::Path) -> Result<ClosedStage, String> {
    let stage = ClosedStage::launch(pair, &pair.scenario, folder).map_err(|error| error.to_string())?;
    checked_round(&stage, 1, PROBE_COMMANDS, pair.limits.start)?;
    Ok(stage)
}

/// Times commits with `clients` requests in flight. What fails is returned, and no number is given. Returns the share
/// of the time in which other programs had the cluster's core.
pub(super) fn closed_loop(
    group: &mut BenchmarkGroup<'_, WallTime>,
    args: &BenchArgs,
    pair: &Pair,
    clients: usize,
    talks: bool,
) -> Result<f64, String> {
    let id = format!("{}/{}/{}", pair.scenario.name, pair.name, parameter(clients));
    let wanted = !args.list && args.wants(&id);
    let logs = log_folder().map_err(|error| format!("folder for logs: {error}"))?;
    // Launched before Criterion looks, because it would take the launch for the first sample.
    let stage = if wanted { Some(launched(pair, logs.path())?) } else { None };
    if args.profile && stage.as_ref().is_some_and(|closed| !closed.stage().cluster().processes().is_empty()) {
        let why = "`--profile-time` samples this process only, and the replicas run in others";
        return Err(format!("{why}: attach `perf record -p` to those"));
    }
    let core_use = || stage.as_ref().map(|closed| CoreUse::of(&**closed.stage().cluster()));
    let before = core_use();
    timed(group, (&pair.name, clients), talks, |commands| {
        let Some(stage) = &stage else { unreachable!("Criterion runs what the filter wants") };
        checked_round(stage, clients, commands, SAMPLE_LIMIT)
    })?;
    Ok(core_use().zip(before).map_or(0.0, |(after, before)| after.share_waited_since(&before)))
}

/// Commands of each client in a round, at least, when there are several.
const LEAST_EACH: u64 = 4;

/// Has Criterion time rounds of this many commands, one of which may fail.
pub(super) fn timed(
    group: &mut BenchmarkGroup<'_, WallTime>,
    (name, clients): (&str, usize),
    talks: bool,
    mut round: impl FnMut(u64) -> Result<Duration, String>,
) -> Result<(), String> {
    let aside = if talks { None } else { Aside::begin().ok() };
    let mut failure = None;
    // Criterion knows no benchmark that fails, so a failure unwinds through it.
    let run = catch_unwind(AssertUnwindSafe(|| {
        group.bench_function(BenchmarkId::new(name, parameter(clients)), |bencher| {
            bencher.iter_custom(|commands| {
                // Criterion asks for a few commands of what is slow. That would be the time of one, not what a command
                // takes beside many others.
                let sent = if clients > 1 { commands.max(LEAST_EACH * clients as u64) } else { commands };
                let mut work = || {
                    if interrupt::requested() {
                        exit(i32::from(interrupt::EXIT_INTERRUPTED));
                    }
                    Ok(round(sent)?.mul_f64(commands as f64 / sent as f64))
                };
                let took = match &aside {
                    Some(aside) => aside.aloud(work),
                    None => work(),
                };
                took.unwrap_or_else(|error| {
                    failure = Some(error);
                    resume_unwind(Box::new(()))
                })
            });
        });
    }));
    let said = aside.map(Aside::end).unwrap_or_default();
    match (run, failure) {
        (_, Some(failure)) => Err(failure),
        (Err(_), None) => {
            eprint!("{said}");
            Err("the benchmark panicked; its message is above".into())
        }
        (Ok(()), None) => Ok(()),
    }
}
