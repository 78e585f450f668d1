//! Bench targets: a scenario and one call. The only module that sees Criterion.
//!
//! Ids read `scenario/protocol/parameter=value`. A target obeys Criterion's flags for Criterion's
//! part (closed loop) and for the harness's own (open loop, in phases).

mod args;
mod aside;
mod closed;
mod matching;
mod overhead;
mod overview;
mod profiler;
mod samples;
mod times;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

pub use crate::call::Call;
pub use args::BenchArgs;
use args::Manner;
use aside::Aside;
use closed::ClosedLoops;
use consensus_bench_data::caller::folder_of_caller;
use consensus_bench_data::exit::{EXIT_BASELINE, EXIT_OK, EXIT_USAGE, exit_code_of};
use consensus_bench_data::plan::{Plan, Plans, Work};
use consensus_bench_data::scenario::{self, Scenario, ScenarioError};
use consensus_bench_data::store::check_name;
use consensus_bench_gate::answer::take_over;
use consensus_bench_history::{HistoryError, Retention};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Verbosity;
use consensus_bench_run::job::{Admission, Job, floor_of, job_of, suite_for};
use consensus_bench_run::run::Limits;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_table::fit_terminal;
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, Criterion, PlottingBackend};
pub use overhead::{Bare, Commit, overhead};
pub use profiler::PprofProfiler;
use samples::Samples;

use crate::session::{Baselines, Session, SessionError, SessionOptions};

/// Chooses the preset of the scenario targets; the default is `quick`.
pub const PRESET_VARIABLE: &str = "CONSENSUS_BENCH_PRESET";
/// The same as [`PRESET_VARIABLE`], which wins if both are set.
pub const PROFILE_VARIABLE: &str = "CONSENSUS_BENCH_PROFILE";
/// Protocols of the targets that take long, separated by commas, or `all`.
pub const PROTOCOLS_VARIABLE: &str = "CONSENSUS_BENCH_PROTOCOLS";
/// A scenario file to use instead of a preset.
pub const FILE_VARIABLE: &str = "CONSENSUS_BENCH_SCENARIOS";

/// Clients of the `commit` target.
const COMMIT_CLIENTS: [usize; 3] = [1, 64, 256];

/// The target `commit`: the closed loop alone, with 1, 64 and 256 clients.
pub fn commit(suite: &Suite) -> ExitCode {
    if let Some(code) = take_over(suite) {
        return code;
    }
    match commit_scenario() {
        Ok(scenario) => target("commit", suite, &[scenario.into()], Closed::Only(&COMMIT_CLIENTS)),
        Err(error) => usage(&error),
    }
}

/// As [`commit`], of only these protocols in the [overview](overview()) of a plain `cargo bench`.
pub fn commit_of(protocols: &[&str], suite: &Suite) -> ExitCode {
    take_over(suite).unwrap_or_else(|| match overview::is_plain(&BenchArgs::from_env()) {
        // The final comparison replaces this target's closed loops. As the first target, it validates the baseline.
        true if BenchArgs::from_env().baseline.is_some() => target("commit", suite, &[], Closed::Overview),
        true => selected(suite, protocols).map_or_else(|error| usage(&error), |suite| commit(&suite)),
        false => commit(suite),
    })
}

fn selected(suite: &Suite, protocols: &[&str]) -> Result<Suite, SuiteError> {
    suite.select(&Vec::from_iter(protocols.iter().map(|name| name.to_string())))
}

/// One benchmark of the target `commit` inside `group` of another target, whose name is given too.
pub fn commit_closed_loop(
    group: &mut BenchmarkGroup<'_, WallTime>,
    name: &str,
    args: &BenchArgs,
    protocol: &Registration,
    clients: usize,
) -> Result<(), String> {
    let scenario = commit_scenario().map_err(|error| error.to_string())?;
    let scenario = Scenario { name: name.into(), ..scenario };
    closed::closed_loop(group, args, &protocol.pair(&scenario, Limits::default()), clients, true)
}

fn commit_scenario() -> Result<Scenario, ScenarioError> {
    let scenarios = scenario::parse("commit.toml", include_str!("commit.toml"))?;
    scenario::find(&scenarios, "commit").cloned()
}

/// The target of some scenarios: where one is about load, the closed loop with its clients under
/// Criterion; then what the harness measures of it.
pub fn scenarios(names: &[&str], suite: &Suite) -> ExitCode {
    if let Some(code) = take_over(suite) {
        return code;
    }
    let take = |file: Plans| names.iter().map(|name| file.take(name)).collect::<Result<Vec<_>, _>>();
    match configured_plans().and_then(take) {
        Ok(plans) => target(names.first().unwrap_or(&"scenarios"), suite, &plans, Closed::Scenario),
        Err(error) => usage(&error),
    }
}

/// As [`scenarios`], of some protocols only unless a filter or [`PROTOCOLS_VARIABLE`] asks for others: what
/// takes long is not done for all by default.
pub fn scenarios_of(names: &[&str], protocols: &[&str], suite: &Suite) -> ExitCode {
    if let Some(code) = take_over(suite) {
        return code;
    }
    let asked = match std::env::var(PROTOCOLS_VARIABLE) {
        Ok(asked) if asked == "all" => return scenarios(names, suite),
        Ok(asked) => asked.split(',').map(str::to_string).collect(),
        Err(_) if BenchArgs::from_env().filter.is_some() => return scenarios(names, suite),
        Err(_) => protocols.iter().map(|name| name.to_string()).collect::<Vec<_>>(),
    };
    match suite.select(&asked) {
        Ok(selected) => {
            let others = suite.all().len() - selected.all().len();
            if others > 0 && !BenchArgs::from_env().list {
                let target = names.first().unwrap_or(&"");
                // As cargo says to what it starts.
                let package = std::env::var("CARGO_PKG_NAME")
                    .map_or_else(|_| String::new(), |name| format!(" -p {name}"));
                eprintln!(
                    "{target}: {}; {others} more protocols with `cargo bench{package} --bench {target} -- NAME` or \
                     {PROTOCOLS_VARIABLE}=all",
                    asked.join(", ")
                );
            }
            scenarios(names, &selected)
        }
        Err(error) => usage(&error),
    }
}

/// The short form of a target in a plain `cargo bench`: these scenarios of these protocols, or of all if none is named, with the first faults and sizes
/// of a list and without Criterion's closed loop, which the target `commit` measures. None if `cargo bench` was given a target or a
/// filter, or the environment chooses protocols or scenarios. With `--baseline` alone it measures only what gets a verdict: counts, and in the last
/// target short blocks of both programs.
pub fn overview(names: &[&str], protocols: &[&str], suite: &Suite) -> Option<ExitCode> {
    take_over(suite).or_else(|| {
        let take = |file: Plans| {
            names.iter().map(|name| file.take(name).map(overview::shortened)).collect::<Result<Vec<_>, _>>()
        };
        overview::is_plain(&BenchArgs::from_env()).then(|| {
            match (configured_plans().and_then(take), selected(suite, protocols)) {
                (Ok(plans), Ok(suite)) => {
                    target(names.first().unwrap_or(&"overview"), &suite, &plans, Closed::Overview)
                }
                (Err(error), _) => usage(&error),
                (_, Err(error)) => usage(&error),
            }
        })
    })
}

/// The target of response times where this share of commands reads, in percent: every protocol that can read, in each of its
/// ways, without Criterion.
pub fn reads(percent: f64, suite: &Suite) -> ExitCode {
    if let Some(code) = take_over(suite) {
        return code;
    }
    match configured_plans().and_then(|file| file.take("latency")) {
        Ok(latency) => {
            target("reads", suite, &[Plan { read_percent: Some(percent), ..latency }], Closed::Nothing)
        }
        Err(error) => usage(&error),
    }
}

/// Every scenario of the preset over every protocol, without Criterion.
pub fn comprehensive(suite: &Suite) -> ExitCode {
    if let Some(code) = take_over(suite) {
        return code;
    }
    match configured_plans() {
        Ok(file) => target("comprehensive", suite, &file.take_all(), Closed::Nothing),
        Err(error) => usage(&error),
    }
}

/// Criterion as all targets use it: short, because a closed loop repeats itself thousands of times
/// per sample, and obedient to the command line.
pub fn criterion() -> Criterion {
    configured_criterion(|criterion| criterion)
}

/// The same with other defaults, which the command line overrides.
fn configured_criterion(defaults: impl FnOnce(Criterion) -> Criterion) -> Criterion {
    // Criterion panics where a filter is not a regular expression.
    BenchArgs::from_env();
    args::hide_baseline_from_criterion();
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

fn configured_plans() -> Result<Plans, ScenarioError> {
    match std::env::var_os(FILE_VARIABLE) {
        Some(path) => Plans::read(&from_caller(path.into())),
        None => Plans::of_profile(&preset()),
    }
}

/// The preset that the environment names, if any.
fn chosen_preset() -> Option<String> {
    [PRESET_VARIABLE, PROFILE_VARIABLE].into_iter().find_map(|variable| std::env::var(variable).ok())
}

fn preset() -> String {
    chosen_preset().unwrap_or_else(|| scenario::usual_profile().into())
}

/// Whether the scenarios are those of the preset `quick`, whose loads are scaled to each protocol. Others run as written.
fn has_quick_loads() -> bool {
    std::env::var_os(FILE_VARIABLE).is_none() && preset() == "quick"
}

/// A path as its writer meant it; one that is relative to the package is found as well.
fn from_caller(path: PathBuf) -> PathBuf {
    let meant = folder_of_caller().join(&path);
    if !meant.is_file() && path.is_file() { path } else { meant }
}

/// What a target times under Criterion.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Closed {
    /// Nothing.
    Nothing,
    /// Nothing, and it is part of the overview.
    Overview,
    /// Each scenario about load, with its own number of clients.
    Scenario,
    /// These numbers of clients, and nothing else: the harness measures nothing.
    Only(&'static [usize]),
}

fn target(label: &str, suite: &Suite, plans: &[Plan], closed_loops: Closed) -> ExitCode {
    // First, because it ends the process with an explanation when a flag is wrong.
    let criterion = criterion();
    fit_terminal();
    let (args, manner) = (BenchArgs::from_env(), Manner::from_env());
    // Criterion's samples are stored under this name too.
    if let Some(Err(error)) = args.save_baseline.as_deref().map(check_name) {
        return failed(&error, exit_code_of(&error));
    }
    if let Err(error) = interrupt::listen() {
        eprintln!("Ctrl-C will lose results: {error}");
    }
    let mut suites = match plans
        .iter()
        .map(|plan| Ok((plan, suite_for(suite, plan)?)))
        .collect::<Result<Vec<_>, SuiteError>>()
    {
        Ok(suites) => suites,
        Err(error) => return usage(&error),
    };
    let measures = !matches!(closed_loops, Closed::Only(_));
    match matching::without_match(&args, suite, &suites, closed_loops) {
        // The last target compares what the others have measured.
        Some(EXIT_OK) if measures && args.baseline.is_some() => suites.clear(),
        Some(code) => return ExitCode::from(code),
        None => {}
    }
    let options = match session_options(&args, &manner, measures) {
        Ok(options) => options,
        Err(error) => return usage(&error),
    };
    let mut session = match Session::start(label, options) {
        Ok(session) => session.with_details(manner.verbose).failing_on_regression(false).knowing(suite),
        Err(SessionError::Baseline(error) | SessionError::Folder(error)) => {
            return failed(&error, exit_code_of(&error));
        }
    };
    session = session.profiling(overview::is_plain(&args).then_some(suite));
    let defers = match closed_loops == Closed::Overview {
        true => session.compare_overview(),
        false => Ok(false),
    };
    let defers = match defers {
        Ok(defers) => defers,
        Err(why) => return failed(&why, EXIT_BASELINE),
    };
    let samples = Samples::of(&args, &manner);
    if let Some(missing) = samples.missing(&args, label).filter(|_| !measures) {
        return failed(&missing, EXIT_BASELINE);
    }
    let mut loops = ClosedLoops { criterion: samples.configure(criterion), samples, args: &args, manner };
    for (plan, suite) in &suites {
        let scenario = &plan.scenario;
        let own_clients = [scenario.clients];
        let clients = match closed_loops {
            Closed::Only(clients) => clients,
            Closed::Scenario if plan.work == Work::Load => &own_clients,
            Closed::Scenario | Closed::Nothing | Closed::Overview => &[],
        };
        if !clients.is_empty() {
            loops.run(&mut session, suite, scenario, clients);
        }
        if defers && !plan.work.is_virtual() {
            session.defer(plan, suite);
        } else if measures {
            open(&mut session, &args, suite, plan);
        }
    }
    if matches!(closed_loops, Closed::Scenario | Closed::Only(_)) {
        loops.finish();
    }
    ExitCode::from(session.finish())
}

fn session_options(
    args: &BenchArgs,
    manner: &Manner,
    measures: bool,
) -> Result<SessionOptions, HistoryError> {
    // Without a terminal each start would leave a line, and cargo names every target that it runs.
    let quiet = !manner.verbose && !std::io::stderr().is_terminal();
    Ok(SessionOptions {
        baselines: if measures { Baselines::from(args) } else { Baselines::default() },
        verbosity: if quiet { Verbosity::Quiet } else { Verbosity::Normal },
        // A mere test is not a measurement to remember.
        history: if args.test { None } else { Some(Retention::from_environment()?) },
        // Nor does it take the place of one on the page of all targets.
        call: if args.test || args.list { None } else { Call::of_this_process() },
        is_test: args.test,
        ..SessionOptions::default()
    })
}

fn open(session: &mut Session, args: &BenchArgs, suite: &Suite, plan: &Plan) {
    if args.profile {
        return;
    }
    let plan = if args.test { plan.brief() } else { plan.clone() };
    let with_id = |job: Job| (format!("{}/{}", job.pair.id(), plan.work.id()), job);
    let jobs = suite.all().iter().map(|protocol| with_id(job_of(protocol, &plan, Limits::default())));
    let mut wanted = Vec::from_iter(jobs.filter(|(id, _)| args.wants(id)));
    // The floor belongs to the table, whichever protocols it has. Tools that run single benchmarks do not get it.
    if !(wanted.is_empty() || args.list || args.test || args.exact.is_some()) {
        wanted.extend(floor_of(suite, &plan, Limits::default()).map(with_id));
    }
    if !(args.list || args.test) && has_quick_loads() {
        wanted = wanted.into_iter().map(|(id, job)| (id, session.scaled(job, &plan))).collect();
    }
    if args.list {
        wanted.iter().for_each(|(id, _)| println!("{id}: benchmark"));
    } else {
        session.run_compared(&Admission::of(wanted, session.home()));
    }
}

fn usage(error: &dyn std::fmt::Display) -> ExitCode {
    failed(error, EXIT_USAGE)
}

fn failed(error: &dyn std::fmt::Display, code: u8) -> ExitCode {
    eprintln!("error: {error}");
    ExitCode::from(code)
}

#[cfg(test)]
mod tests;
