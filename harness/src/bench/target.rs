//! Runs the scenarios of a target in one session.

use consensus_bench_command::{step_line, store};
use consensus_bench_data::row::Row;
use consensus_bench_history::{HistoryError, Retention};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Verbosity;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_TOOL, EXIT_USAGE};
use consensus_bench_process::output::{Stream, note, say};
use consensus_bench_process::printed;
use consensus_bench_run::admission::{Admission, floor_of};
use consensus_bench_run::run::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::settle::shorten::for_test;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_store::{check_name, exit_code_of};
use consensus_bench_table::fit_terminal;

use super::args::{BenchArgs, CriterionFlags};
use super::closed::{ClosedLoops, criterion, is_measuring};
use super::environment::has_quick_loads;
use super::matching::{self, Unmatched};
use super::samples::{SampleStore, have_a_reader};
use super::target_scenario::{ClosedLoopMode, TargetScenario};
use crate::call::Call;
use crate::session::{Baselines, Session, SessionError, SessionOptions};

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
        let (args, criterion_flags) = (BenchArgs::from_env(), CriterionFlags::from_env());
        printed::divert(|| store().home);
        // Criterion's samples are stored under this name too.
        if let Some(Err(error)) = args.save_baseline.as_deref().map(check_name) {
            return report_error(&error, exit_code_of(&error));
        }
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        let (mut scenarios, is_served) = match matching::match_filter(self.scenarios, suite, &args) {
            Ok(matched) => matched,
            Err(Unmatched::AlreadyRun) => return EXIT_OK,
            Err(Unmatched::NoBenchmark(why)) => return report_error(&why, EXIT_BASELINE),
        };
        let has_rows = scenarios.iter().any(TargetScenario::has_rows);
        // Stored rows are compared without Criterion.
        let mut loaded = criterion_flags.load_baseline.clone().filter(|_| has_rows && is_measuring(&args));
        if loaded.is_some() && args.save_baseline.is_some() {
            note!(
                "`--load-baseline` has no effect on the rows that `--save-baseline` measures; copy a baseline with \
                 `cargo consensus-bench baseline save NEW OLD`"
            );
            loaded = None;
        }
        if loaded.is_some() {
            scenarios.retain(TargetScenario::has_rows);
            scenarios.iter_mut().for_each(|scenario| scenario.closed = ClosedLoopMode::Off);
        }
        let times_loops = scenarios
            .iter()
            .any(|scenario| scenario.matching_ids(&args).iter().any(|id| id.contains("/clients=")));
        if let Some(flag) =
            criterion_flags.for_closed_loops.as_ref().filter(|_| is_measuring(&args) && !times_loops)
        {
            note!(
                "`{flag}` applies only to the closed loops that Criterion times, such as `commit`, and none runs here"
            );
        }
        let options = match session_options(&args, &criterion_flags, has_rows) {
            Ok(options) => options,
            Err(error) => return usage_error(&error),
        };
        let mut session = match Session::start(&self.label, options) {
            Ok(session) => session
                .with_details(criterion_flags.verbose)
                .with_preferences(criterion_flags.preferences)
                .with_fail_on_regression(false)
                .with_verdict_required()
                .with_suite(suite),
            Err(SessionError::Baseline(error) | SessionError::Folder(error)) => {
                return report_error(&error, exit_code_of(&error));
            }
        };
        if let Some(summarised) = self.summarised.filter(|_| !(args.test || args.list || args.profile))
            && let Err(why) = session.become_overview(suite, summarised)
        {
            return report_error(&why, EXIT_BASELINE);
        }
        let is_wanted = |row: &Row| {
            let is_of =
                |one: &TargetScenario| one.plan.name == row.plan.name && one.suite.get(&row.protocol).is_ok();
            scenarios.iter().any(is_of)
                && args.wants(&format!("{}/{}/{}", row.plan.name, row.protocol, row.plan.work.id()))
        };
        if let Some(Err(error)) = loaded.as_ref().map(|name| session.load_instead(name, is_wanted)) {
            return report_error(&error, exit_code_of(&error));
        }
        // The comparison replaces Criterion's closed loops, unless a flag or a program asks for them.
        let needs_loops =
            !session.only_compares() || criterion_flags.for_closed_loops.is_some() || have_a_reader();
        scenarios.retain(|scenario| scenario.has_rows() || needs_loops);
        let samples = SampleStore::new(&args, &criterion_flags);
        if let Some(missing) = samples.missing_baseline_error(&args, "commit").filter(|_| !has_rows) {
            return report_error(&missing, EXIT_BASELINE);
        }
        // On a terminal, each measurement has a line of its own.
        let line = (!criterion_flags.quiet && !Stream::Errors.is_terminal()).then(step_line);
        let (criterion, measured) = (samples.configure(criterion), Vec::new());
        let mut loops = ClosedLoops { criterion, samples, args: &args, criterion_flags, measured };
        for scenario in &scenarios {
            line.iter().for_each(|line| line.set_message(scenario.plan.name.clone()));
            let clients = scenario.clients();
            if !clients.is_empty() && !session.is_over() {
                loops.run(&mut session, &scenario.suite, &scenario.plan, &clients);
            }
            if scenario.has_rows() && !session.defer(&scenario.plan, &scenario.suite) && loaded.is_none() {
                measure(&mut session, &args, scenario);
                session.show_new_rows();
            }
        }
        drop(line);
        let has_loops = scenarios.iter().any(|scenario| !scenario.clients().is_empty());
        if has_loops {
            loops.finish();
        }
        let is_relied_on = matching::required_filter(&args).is_some()
            || args.baseline.is_some()
            || args.save_baseline.is_some();
        let ran_nothing = !(has_loops || session.only_compares() || args.list) && session.rows().is_empty();
        let code = session.finish();
        match loops
            .save(code != EXIT_OK)
            .map_or_else(|reason| report_error(&reason, code.max(EXIT_TOOL)), |()| code)
        {
            EXIT_OK if is_relied_on && ran_nothing && !is_served => report_error(
                &"every requested benchmark is refused, so nothing ran; choose other protocols",
                EXIT_BASELINE,
            ),
            code => code,
        }
    }
}

fn session_options(
    args: &BenchArgs,
    criterion_flags: &CriterionFlags,
    has_rows: bool,
) -> Result<SessionOptions, HistoryError> {
    // Without a terminal, each start would print a line, and cargo already names every target that it runs.
    let quiet = criterion_flags.quiet || !criterion_flags.verbose && !Stream::Errors.is_terminal();
    Ok(SessionOptions {
        baselines: if has_rows { Baselines::from(args) } else { Baselines::default() },
        verbosity: if quiet { Verbosity::Quiet } else { Verbosity::Normal },
        // A test run is not recorded in the history.
        history: if args.test || criterion_flags.discards_samples {
            None
        } else {
            Some(Retention::from_environment()?)
        },
        // A test run also stays off the report that combines all targets.
        call: if args.test || args.list { None } else { Call::of_this_process() },
        is_test: args.test,
        ..SessionOptions::default()
    })
}

fn measure(session: &mut Session, args: &BenchArgs, TargetScenario { plan, suite, .. }: &TargetScenario) {
    if args.profile || session.is_over() {
        return;
    }
    let plan = if args.test { for_test(plan) } else { plan.clone() };
    let id_of = |protocol: &Registration| format!("{}/{}/{}", plan.name, protocol.name, plan.work.id());
    let mut wanted = Vec::from_iter(suite.all().iter().filter(|protocol| args.wants(&id_of(protocol))));
    if args.list {
        return wanted.iter().for_each(|protocol| say!("{}: benchmark", id_of(protocol)));
    }
    // The instrument's floor is part of every table, whichever protocols are selected. It is omitted for tools that run
    // single benchmarks.
    if !(wanted.is_empty() || args.test || args.exact.is_some()) {
        wanted.extend(floor_of(suite, &plan));
    }
    let job = |protocol| match !args.test && has_quick_loads() {
        true => session.scaled_job(protocol, &plan),
        false => job_of(protocol, &plan, Limits::default()),
    };
    let jobs = Vec::from_iter(wanted.into_iter().map(|protocol| (id_of(protocol), job(protocol))));
    session.run_admitted(&Admission::of(jobs, session.home()));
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
        let options = |test| {
            session_options(&BenchArgs { test, ..BenchArgs::default() }, &CriterionFlags::default(), true)
                .unwrap()
        };
        assert_eq!((options(true).is_test, options(true).call), (true, None));
        assert!(!options(false).is_test);
    }
}
