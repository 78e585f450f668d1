//! The closed loop that Criterion times: the time per commit with a fixed number of requests in flight.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::process::exit;
use std::time::{Duration, SystemTime};

use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Counts;
use consensus_bench_load::progress::{StepLine, Steps};
use consensus_bench_load::quantity;
use consensus_bench_process::exit::{EXIT_UNSAFE, final_code, print_violations};
use consensus_bench_process::output::{note, say, write_stderr};
use consensus_bench_run::ClosedStage;
use consensus_bench_run::CoreUse;
use consensus_bench_run::block::BlockShape;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::measured_part::measured_part;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Suite;
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, PlottingBackend, Throughput};
use protocol_core::notices::keep_streams;
use protocol_core::{Family, Operation, Order};

use super::args::{BenchArgs, hide_baseline_from_criterion};
use super::aside::OutputCapture;
use super::profiler::{PprofProfiler, count_commits};
use super::samples::{SampleStore, is_under_cargo_criterion, report_page};
use super::test_flags;
use super::times::{LoopTiming, PathTiming, times_table};
use crate::session::Session;

/// The default times of Criterion's benchmarks. They are short, because a closed loop repeats thousands of times per sample.
pub(super) const WARM_UP_TIME: Duration = Duration::from_millis(300);
pub(super) const MEASUREMENT_TIME: Duration = Duration::from_secs(1);
/// The number of commands in the round that checks the cluster before Criterion times it.
const PROBE_COMMANDS: u64 = 100;

/// Returns the Criterion instance of bench targets, configured from the command line.
pub(super) fn criterion() -> Criterion {
    configured_criterion(|criterion| criterion)
}

/// Runs `benchmarks` with a Criterion instance that the command line has configured, and writes Criterion's index page.
/// Criterion panics if it can't print, so its output is passed on by the harness.
///
/// ```no_run
/// consensus_bench::bench::with_criterion(|criterion| {
///     criterion.bench_function("sum", |bencher| bencher.iter(|| (0..100u64).sum::<u64>()));
/// });
/// ```
pub fn with_criterion(benchmarks: impl FnOnce(&mut Criterion)) {
    let mut criterion = criterion();
    // Progress then reaches the user at once, and not with Criterion's output.
    keep_streams().ok();
    run_captured(true, || {
        benchmarks(&mut criterion);
        criterion.final_summary();
    });
    written_report(&BenchArgs::from_env()).iter().for_each(|page| name_report(page));
}

/// Returns the index page of Criterion's report, or `None` if these flags write none or a program reads the output.
pub(super) fn written_report(args: &BenchArgs) -> Option<PathBuf> {
    let is_wanted = is_measuring(args) && !args.preferences.has_no_pages && !args.has_format;
    report_page().filter(|_| is_wanted)
}

/// Prints the path of Criterion's report.
pub(super) fn name_report(page: &Path) {
    say!("Criterion's report: {}", page.display());
}

/// Returns the usual Criterion instance with `defaults` applied. The command line overrides them.
pub(super) fn configured_criterion(defaults: impl FnOnce(Criterion) -> Criterion) -> Criterion {
    test_flags::hide_from_criterion();
    // Validate the flags first, because Criterion panics on a filter that is not a regular expression, and on some values.
    BenchArgs::from_env();
    hide_baseline_from_criterion();
    // Criterion warns that gnuplot is missing before a plotting backend can be chosen.
    let capture = OutputCapture::hide_all().ok();
    let criterion = Criterion::default();
    drop(capture);
    let criterion = criterion
        .plotting_backend(PlottingBackend::Plotters)
        .sample_size(15)
        .warm_up_time(WARM_UP_TIME)
        .measurement_time(MEASUREMENT_TIME)
        // The default of fifty times as many resamples takes longer than the measurement, and only improves the third
        // digit of a confidence interval.
        .nresamples(2_000)
        .with_profiler(PprofProfiler::default());
    defaults(criterion).configure_from_args()
}

/// The state that a bench target needs to run its closed loops.
pub(super) struct ClosedLoops<'a> {
    pub(super) criterion: Criterion,
    pub(super) samples: SampleStore,
    pub(super) args: &'a BenchArgs,
    /// The ids of the loops that were timed.
    pub(super) measured: Vec<[String; 3]>,
    /// The times of the workloads, or `None` if Criterion prints them itself.
    pub(super) path_times: Option<Vec<PathTiming>>,
}

impl ClosedLoops<'_> {
    /// Times every protocol in a scenario with each of these numbers of clients, and prints the results.
    pub(super) fn run(
        &mut self,
        session: &mut Session,
        suite: &Suite,
        scenario: &Scenario,
        clients: &[usize],
    ) {
        let is_measuring = is_measuring(self.args);
        let shows_output = shows_output(self.args);
        // All protocols share one group, so that Criterion's pages show them side by side.
        let mut group = self.criterion.benchmark_group(&scenario.name);
        group.throughput(Throughput::Elements(1));
        let mut times = Vec::new();
        let mut without = Vec::new();
        let mut reading = BTreeSet::new();
        let mut disturbed = Vec::new();
        let mut failures = Vec::new();
        for protocol in suite.all() {
            // Skip gossip: a closed loop waits for every response, and an update may miss a replica permanently.
            if protocol.protocol.descriptor().order == Order::Set {
                let id = |clients: &usize| {
                    format!("{}/{}/{}", scenario.name, protocol.name, clients_parameter(*clients))
                };
                if clients.iter().any(|clients| self.args.wants(&id(clients))) {
                    without.push(protocol.name.as_str());
                }
                continue;
            }
            let job = job_of(protocol, scenario, Limits::default());
            let mut waited = Vec::new();
            for &clients in clients {
                let parameter = clients_parameter(clients);
                let id = [scenario.name.as_str(), &protocol.name, &parameter];
                let started = SystemTime::now();
                let name = id.join("/");
                let line = self.args.wants(&name).then(|| begin_step(session.steps(), &name, shows_output));
                let timed = closed_loop(&mut group, self.args, &job, clients, shows_output);
                drop(line);
                let LoopRecord { waited_share, requests } = match timed {
                    Ok(record) => record,
                    Err(reason) => {
                        session.failed(&id.join("/"), &reason);
                        continue;
                    }
                };
                waited.push(waited_share);
                if requests.unanswered() > 0 {
                    let success = quantity::share(requests.success());
                    failures.push(format!(
                        "{name}: {success} success; a request that fails is replaced by another"
                    ));
                }
                if !(is_measuring && self.args.wants(&id.join("/"))) || is_under_cargo_criterion() {
                    continue;
                }
                let Some(time) = self.samples.measured_time(id, started) else {
                    session.failed(&id.join("/"), &self.samples.no_result_reason());
                    continue;
                };
                self.measured.push(id.map(String::from));
                if protocol.protocol.descriptor().family == Family::Quorum {
                    let reads = Operation::READ_PERCENT;
                    let percent = job.settings.get(reads.name).copied().unwrap_or(reads.default);
                    reading.insert(format!(
                        "{}: {percent} % of the requests are reads, which count as commits",
                        protocol.name
                    ));
                }
                let stored =
                    self.samples.shown_baseline.as_ref().and_then(|name| self.samples.stored_time(id, name));
                times.push(LoopTiming { protocol: protocol.name.clone(), clients, time, stored });
            }
            disturbed.extend(CoreUse::disturbance(&waited).map(|why| format!("* {}: {why}", protocol.name)));
        }
        run_captured(shows_output, || group.finish());
        let table = times_table(&scenario.name, &times, self.samples.shown_baseline.as_deref());
        // Criterion's own output already has these numbers.
        if !table.is_empty() && !shows_output {
            say!("{table}");
            disturbed.iter().for_each(|line| say!("{line}"));
            // The overview prints this note in its summary instead.
            reading.iter().filter(|_| !session.is_overview()).for_each(|line| say!("{line}"));
            if !without.is_empty() && !session.is_overview() {
                let names = without.join(", ");
                say!(
                    "Not timed here: {names}. One update that gossip fails to deliver would stop this long loop."
                );
            }
        }
        // A program that reads Criterion's output expects nothing else there.
        for line in &failures {
            if self.args.has_format { note!("{line}") } else { say!("{line}") }
        }
    }

    /// Saves the samples as Criterion's baseline. A run that failed replaces none.
    pub(super) fn save(&self, has_failed: bool) -> Result<(), String> {
        let ids = self.measured.iter().map(|id| id.each_ref().map(String::as_str));
        ids.filter(|&id| !(has_failed && self.samples.would_replace(id)))
            .try_for_each(|id| self.samples.save(id))
    }

    /// Writes Criterion's index page, which links to the pages of all benchmarks.
    pub(super) fn finish(&self) {
        run_captured(shows_output(self.args), || self.criterion.final_summary());
    }
}

/// Returns whether Criterion measures, rather than only testing, listing or profiling.
pub(super) fn is_measuring(args: &BenchArgs) -> bool {
    !args.test && !args.list && !args.profile
}

/// Returns whether Criterion's own output is shown: in verbose mode, when a program reads it, or when there are no
/// numbers for a table.
pub(super) fn shows_output(args: &BenchArgs) -> bool {
    args.verbose || args.has_format || !is_measuring(args)
}

/// Begins the step of one of Criterion's benchmarks, whose output would run into a live line.
pub(super) fn begin_step(steps: &Steps, id: &str, shows_output: bool) -> StepLine {
    if shows_output { steps.begin_plainly(id) } else { steps.begin(id) }
}

/// Runs `work`, and hides Criterion's output unless `shows_output` is set.
pub(super) fn run_captured(shows_output: bool, work: impl FnOnce()) {
    let capture = OutputCapture::begin(shows_output).ok();
    work();
    drop(capture);
}

pub(super) fn clients_parameter(clients: usize) -> String {
    format!("clients={clients}")
}

/// Measures a block and runs the safety check, for which the clients must stop. Returns the time that `commands` commands
/// take at the block's rate, and the counts of its requests.
pub(super) fn checked_round(
    closed: &ClosedStage,
    clients: usize,
    commands: u64,
) -> Result<(Duration, Counts), String> {
    let answered_before = closed.counts().answered;
    let shape = BlockShape::round(clients, commands);
    let block = measured_part(|| closed.measure(shape)).map_err(|error| error.to_string())?;
    count_commits(closed.counts().answered - answered_before);

    check(closed)?;
    Ok((Duration::from_secs_f64(commands as f64 / block.throughput_per_s()), block.requests.counts))
}

/// Runs the safety check, and ends the process if it finds a violation.
fn check(closed: &ClosedStage) -> Result<(), String> {
    let safety = closed.check().map_err(|error| error.to_string())?;
    if !safety.violations.is_empty() {
        print_violations("closed loop", &safety.violations);
        exit(final_code(EXIT_UNSAFE).into());
    }
    Ok(())
}

/// Launches a cluster with its clients, and verifies it with a few commands.
pub(super) fn launch_checked(job: &Job, folder: &Path) -> Result<ClosedStage, String> {
    let stage = ClosedStage::start(job, &job.scenario, folder).map_err(|error| error.to_string())?;
    stage.commit(1, PROBE_COMMANDS, job.limits.start).map_err(|error| error.to_string())?;
    check(&stage)?;
    Ok(stage)
}

/// The measurements of a closed loop beside the times that Criterion keeps.
pub(super) struct LoopRecord {
    /// The share of the time in which other programs occupied the cluster's core.
    waited_share: f64,
    requests: Counts,
}

/// Times commits with `clients` requests in flight. A failure returns an error, and no time is reported.
pub(super) fn closed_loop(
    group: &mut BenchmarkGroup<'_, WallTime>,
    args: &BenchArgs,
    job: &Job,
    clients: usize,
    shows_output: bool,
) -> Result<LoopRecord, String> {
    let id = format!("{}/{}/{}", job.scenario.name, job.name, clients_parameter(clients));
    let wanted = !args.list && args.wants(&id);
    let logs = log_folder().map_err(|error| format!("folder for logs: {error}"))?;
    // Launch the cluster outside the benchmark, because Criterion would count the launch as the first sample.
    let stage = if wanted { Some(launch_checked(job, logs.path())?) } else { None };
    if args.profile && stage.as_ref().is_some_and(|closed| !closed.stage().cluster().processes().is_empty()) {
        let why = "`--profile-time` samples this process only, and the replicas run in other processes";
        return Err(format!("{why}: attach `perf record -p` to those"));
    }
    let core_use = || stage.as_ref().map(|closed| CoreUse::of(&**closed.stage().cluster()));
    let before = core_use();
    let mut requests = Counts::default();
    time_rounds(group, &job.name, clients, shows_output, |commands| {
        let Some(stage) = &stage else {
            unreachable!("Criterion runs only benchmarks that match the filter")
        };
        let (took, counts) = checked_round(stage, clients, commands)?;
        requests = requests + counts;
        Ok(took)
    })?;

    let waited_share =
        core_use().zip(before).map_or(0.0, |(after, before)| after.share_waited_since(&before));
    Ok(LoopRecord { waited_share, requests })
}

/// The minimum number of commands per client in a round with several clients.
const MIN_COMMANDS_PER_CLIENT: u64 = 4;

/// Lets Criterion time `round`, which receives the number of commands to commit. Stops at the first round that fails.
pub(super) fn time_rounds(
    group: &mut BenchmarkGroup<'_, WallTime>,
    name: &str,
    clients: usize,
    shows_output: bool,
    mut round: impl FnMut(u64) -> Result<Duration, String>,
) -> Result<(), String> {
    let capture = OutputCapture::begin(shows_output).ok();
    let mut failure = None;
    // Criterion has no way for a benchmark to fail, so a failure unwinds through it.
    let run = catch_unwind(AssertUnwindSafe(|| {
        group.bench_function(BenchmarkId::new(name, clients_parameter(clients)), |bencher| {
            bencher.iter_custom(|commands| {
                // For a slow protocol, Criterion asks for only a few commands. That would measure the latency of a
                // single command rather than the time per command under concurrency.
                let sent = if clients > 1 {
                    commands.max(MIN_COMMANDS_PER_CLIENT * clients as u64)
                } else {
                    commands
                };
                let mut work = || {
                    if interrupt::requested() {
                        exit(final_code(interrupt::EXIT_INTERRUPTED).into());
                    }
                    Ok(round(sent)?.mul_f64(commands as f64 / sent as f64))
                };
                let took = match &capture {
                    Some(capture) => capture.suspend(work),
                    None => work(),
                };
                took.unwrap_or_else(|error| {
                    failure = Some(error);
                    resume_unwind(Box::new(()))
                })
            });
        });
    }));
    let captured = capture.map(OutputCapture::end).unwrap_or_default();
    match (run, failure) {
        (_, Some(failure)) => Err(failure),
        (Err(_), None) => {
            write_stderr(&captured);
            Err("the benchmark panicked; its message is above".into())
        }
        (Ok(()), None) => Ok(()),
    }
}
