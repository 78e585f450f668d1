//! Runs the scenarios of a target in one session.

use std::time::Duration;

use consensus_bench_command::store;
use consensus_bench_compare::benchmark::is_standard;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_history::{HistoryError, Retention};
use consensus_bench_load::interrupt;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_TOOL, EXIT_USAGE};
use consensus_bench_process::output::{note, say};
use consensus_bench_process::printed;
use consensus_bench_run::admission::{Admission, floor_of};
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::settle::shorten::for_test;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_store::{check_name, exit_code_of};
use consensus_bench_table::fit_terminal;

use super::agenda;
use super::args::{BenchArgs, is_started_as_test};
use super::closed::{ClosedLoops, criterion, is_measuring, name_report, shows_output, written_report};
use super::environment::has_quick_loads;
use super::matching::{self, Unmatched};
use super::samples::{SampleStore, have_a_reader};
use super::target_scenario::TargetScenario;
use crate::call::Call;
use crate::session::{Agenda, Baselines, Session, SessionOptions, check_policy, fails_by_variable};

/// The label of the one target that a plain `cargo bench` runs.
pub(super) const OVERVIEW: &str = "overview";

/// A bench target before it runs.
pub(super) struct BenchTarget {
    pub(super) label: String,
    pub(super) scenarios: Vec<TargetScenario>,
    /// The scenarios that the overview's summary shows in place of their tables; `None` in other targets.
    pub(super) summarised: Option<&'static [&'static str]>,
}

impl BenchTarget {
    pub(super) fn new(label: &str, scenarios: Vec<TargetScenario>) -> BenchTarget {
        BenchTarget { label: label.into(), scenarios, summarised: None }
    }

    /// Runs the target and returns its exit code.
    pub(super) fn run(self, suite: &Suite) -> u8 {
        // This comes first, because it exits with an error message if a flag is invalid.
        let criterion = criterion();
        fit_terminal();
        let args = BenchArgs::from_env();
        printed::divert(|| store().home);
        // Criterion's samples are stored under this name too.
        if let Some(Err(error)) = args.save_baseline.as_deref().map(check_name) {
            return report_error(&error, exit_code_of(&error));
        }
        if let Some(Err(failure)) = args.baseline.as_ref().map(|_| check_policy(&store())) {
            return usage_error(&failure.message);
        }
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        let (scenarios, is_served) = match matching::match_filter(self.scenarios, suite, &args) {
            Ok(matched) => matched,
            Err(Unmatched::Elsewhere) => return EXIT_OK,
            Err(Unmatched::NoBenchmark(why)) => return report_error(&why, EXIT_BASELINE),
        };
        let mut samples = SampleStore::new(&args);
        let only_samples = baseline_of_criterion(&scenarios, &samples, &args);
        if let Some(name) = &only_samples {
            note!(
                "only Criterion has a baseline `{name}`, without its program, so there is no verdict; `--save-baseline` keeps both"
            );
        } else {
            samples.shown_baseline.take_if(|_| scenarios.iter().all(TargetScenario::is_for_criterion));
        }
        let args = BenchArgs { baseline: args.baseline.filter(|_| only_samples.is_none()), ..args };
        // The overview's baseline gets its program from the other rows.
        let has_rows = |one: &TargetScenario| {
            one.has_rows(&args) && !(self.summarised.is_some() && one.is_for_criterion())
        };
        // Stored rows are compared without Criterion.
        let mut loaded = args.load_baseline.clone().filter(|_| only_samples.is_none() && is_measuring(&args));
        if loaded.is_some() && args.save_baseline.is_some() {
            note!(
                "`--load-baseline` has no effect on the rows that `--save-baseline` measures; copy a baseline with \
                 `cargo consensus-bench baseline save NEW OLD`"
            );
            loaded = None;
        }
        let is_timed = |one: &TargetScenario| {
            one.suite.all().iter().any(|protocol| !one.timed_ids(protocol, &args).is_empty())
        };
        let times_loops = loaded.is_none() && scenarios.iter().any(is_timed);
        if let Some(flag) = args.for_closed_loops.as_ref().filter(|_| is_measuring(&args) && !times_loops) {
            note!(
                "`{flag}` applies only to the closed loops that Criterion times, such as `commit`, and none runs here"
            );
        }
        let options = match session_options(&args) {
            Ok(options) => options,
            Err(error) => return usage_error(&error),
        };
        let mut session = match Session::start(&self.label, options) {
            Ok(session) => session
                .with_details(args.verbose)
                .with_preferences(args.preferences)
                .with_fail_on_regression(false)
                .with_hidden_rows(
                    (times_loops || args.baseline.is_some())
                        && scenarios.iter().all(TargetScenario::is_for_criterion),
                )
                .with_suite(suite),
            Err(error) => {
                return report_error(&error, exit_code_of(&error));
            }
        };
        if let Some(summarised) = self.summarised.filter(|_| !(args.test || args.list || args.profile))
            && let Some(first) = scenarios.first()
            && let Err(why) = session.become_overview(suite, &first.suite, summarised)
        {
            return report_error(&why, EXIT_BASELINE);
        }
        let is_wanted = |row: &ScenarioResult| {
            let is_wanted_in = |one: &TargetScenario| {
                one.suite.get(&row.protocol).is_ok_and(|protocol| one.wants_row(protocol, &args))
            };
            self.summarised.is_some()
                || scenarios.iter().any(|one| one.scenario.name == row.scenario.name && is_wanted_in(one))
        };
        if let Some(Err(error)) = loaded.as_ref().map(|name| session.load_instead(name, is_wanted)) {
            return report_error(&error, exit_code_of(&error));
        }
        // The comparison replaces Criterion's closed loops, unless a flag or a program asks for them.
        let has_loops =
            times_loops && (!session.only_compares() || args.for_closed_loops.is_some() || have_a_reader());
        let measures_rows = |session: &Session, one: &TargetScenario| {
            let is_needed = !session.only_compares() || session.compares_rows_of(&one.scenario);
            has_rows(one) && is_needed && loaded.is_none()
        };
        if session.shows_steps() && !args.test {
            let mut agenda = Agenda::default();
            for scenario in &scenarios {
                if has_loops {
                    agenda::add_timed(&mut agenda, scenario, &args);
                }
                if measures_rows(&session, scenario) {
                    let jobs = jobs_of(scenario, &args, |one, plan| job_of(one, plan, Limits::default()));
                    agenda::add_rows(&mut agenda, jobs, is_scaled(scenario, &args));
                }
            }
            session.announce(agenda, "");
        }
        let criterion = samples.configure(criterion);
        let measured = Vec::new();
        let paths = scenarios.iter().filter(|one| one.timed_path().is_some() && is_timed(one)).count();
        let path_times =
            (paths > 1 && samples.shown_baseline.is_none() && !shows_output(&args)).then(Vec::new);
        let mut loops = ClosedLoops { criterion, samples, args: &args, measured, path_times };
        for scenario in &scenarios {
            let clients = scenario.clients();
            if has_loops && !session.is_over() {
                let profile_s = loops.args.profile_s.filter(|_| !(args.list || args.test));
                if let Some(seconds) = profile_s {
                    loops.profile(&mut session, scenario, Duration::from_secs_f64(seconds));
                }
                match clients.is_empty() {
                    true if profile_s.is_some() => {}
                    true => loops.run_path(&mut session, scenario),
                    false => loops.run(&mut session, &scenario.suite, &scenario.scenario, &clients),
                }
            }
            if measures_rows(&session, scenario) {
                measure(&mut session, &args, scenario);
                session.show_new_rows();
            }
        }
        if has_loops {
            loops.finish();
            loops.show_paths(&mut session);
            session.criterion = written_report(&args).filter(|_| !loops.measured.is_empty());
        }
        // The overview has no line to spare, so only its page has the link.
        let named_report = session.criterion.clone().filter(|_| !session.is_overview());
        let is_relied_on = matching::required_filter(&args).is_some() && !is_started_as_test()
            || args.baseline.is_some()
            || args.save_baseline.is_some();
        let ran_nothing = !(has_loops || session.only_compares() || args.list) && session.rows().is_empty();
        let code = session.finish();
        named_report.iter().for_each(|page| name_report(page));
        match loops
            .save(code != EXIT_OK)
            .map_or_else(|reason| report_error(&reason, code.max(EXIT_TOOL)), |()| code)
        {
            EXIT_OK if is_relied_on && ran_nothing && !is_served => report_error(
                &"every requested benchmark is refused, so nothing ran; choose other protocols",
                EXIT_BASELINE,
            ),
            EXIT_OK if only_samples.is_some() && fails_by_variable() && !args.lenient => EXIT_BASELINE,
            code => code,
        }
    }
}

/// Returns a baseline that is compared or loaded, and that has only Criterion's samples. Criterion's default baseline is
/// one, and so are stored samples of `commit` and `paths`.
fn baseline_of_criterion(
    scenarios: &[TargetScenario],
    samples: &SampleStore,
    args: &BenchArgs,
) -> Option<String> {
    let mut names = args.baseline.iter().chain(&args.load_baseline);
    let has_samples =
        |name: &String| scenarios.iter().any(|one| samples.has_baseline(&one.scenario.name, name));
    let is_usable = scenarios.iter().all(TargetScenario::is_for_criterion) && names.clone().all(has_samples);
    names.find(|name| is_usable && store().baseline_folder(name).is_none()).cloned()
}

fn session_options(args: &BenchArgs) -> Result<SessionOptions, HistoryError> {
    Ok(SessionOptions {
        baselines: Baselines::from(args),
        verbosity: args.verbosity(),
        // A test run is not recorded in the history.
        history: if args.test || args.discards_samples { None } else { Some(Retention::from_environment()?) },
        // A test run also stays off the report that combines all targets.
        call: if args.test || args.list { None } else { Call::of_this_process() },
        is_test: args.test,
        ..SessionOptions::default()
    })
}

fn measure(session: &mut Session, args: &BenchArgs, scenario: &TargetScenario) {
    if session.is_over() {
        return;
    }
    if args.list {
        let wanted = scenario.suite.all().iter().filter(|protocol| scenario.wants_row(protocol, args));
        return wanted.for_each(|protocol| say!("{}: benchmark", scenario.row_id(protocol)));
    }
    let jobs = jobs_of(scenario, args, |protocol, plan| match is_scaled(scenario, args) {
        true => session.scaled_job(protocol, plan),
        false => job_of(protocol, plan, Limits::default()),
    });
    session.run_admitted(&Admission::of(jobs, session.home()));
}

/// Returns the jobs of a scenario's rows, each with its id.
fn jobs_of(
    scenario: &TargetScenario,
    args: &BenchArgs,
    job: impl Fn(&Registration, &Scenario) -> Job,
) -> Vec<(String, Job)> {
    let TargetScenario { scenario: plan, suite, .. } = scenario;
    let plan = if args.test { for_test(plan) } else { plan.clone() };
    let mut wanted: Vec<_> =
        suite.all().iter().filter(|protocol| scenario.wants_row(protocol, args)).collect();
    // The instrument's floor is part of every table, whichever protocols are selected. It is omitted for tools that run
    // single benchmarks.
    if !(wanted.is_empty() || args.test || args.exact.is_some() || is_standard(&plan)) {
        wanted.extend(floor_of(suite, &plan));
    }
    wanted.into_iter().map(|protocol| (scenario.row_id(protocol), job(protocol, &plan))).collect()
}

/// Returns whether a scenario's load is scaled to each protocol.
fn is_scaled(scenario: &TargetScenario, args: &BenchArgs) -> bool {
    !args.test && has_quick_loads() && !is_standard(&scenario.scenario)
}

pub(super) fn usage_error(error: &dyn std::fmt::Display) -> u8 {
    report_error(error, EXIT_USAGE)
}

pub(super) fn report_error(error: &dyn std::fmt::Display, code: u8) -> u8 {
    note!("error: {error}");
    code
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_mode_is_left_out_of_reports() {
        let options = |test| session_options(&BenchArgs { test, ..BenchArgs::default() }).unwrap();
        assert_eq!((options(true).is_test, options(true).call), (true, None));
        assert!(!options(false).is_test);
    }
}
