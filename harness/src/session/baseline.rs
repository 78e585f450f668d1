//! A run's use of baselines: it saves its results with its program, and compares itself with an earlier program by
//! running both.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::typed_command;
use consensus_bench_compare::baseline::{
    OVERVIEW_BUDGET, Outcome, RecordedSide, RerunOptions, Selection, USUAL_BUDGET, compare_recorded,
    reason_unusable,
};
use consensus_bench_compare::benchmark::blocks::why_not_judged;
use consensus_bench_compare::identity::started_files;
use consensus_bench_compare::policy::workspace_policy;
use consensus_bench_compare::verdict::{Fact, Finding, Objection, Omission, Report as Judged, VerdictEffect};
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::results::{Outcome as RowOutcome, ScenarioResult};
use consensus_bench_gate::change_between;
use consensus_bench_load::progress::Steps;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_UNSAFE, EXIT_USAGE, record_violation};
use consensus_bench_process::output::{has_failed, note, say};
use consensus_bench_report::COMPARISON_PAGE;
use consensus_bench_report::page::answer_page;
use consensus_bench_run::job::Job;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{NamedRuns, StartedFiles, Store, StoreError};

use super::{Report, Session, print_saved};

/// The variable that replaces `--fail-on-regression` under `cargo bench`, which accepts only Criterion's flags.
const FAIL_VARIABLE: &str = "CONSENSUS_BENCH_FAIL_ON_REGRESSION";

/// Refuses a policy that no comparison can use, so that no measurement is made in vain.
pub(crate) fn check_policy(store: &Store) -> Result<(), Failure> {
    workspace_policy(store, None)?.0.listed_benchmarks()?;
    Ok(())
}

/// Returns whether the environment makes a regression fail.
pub(crate) fn fails_by_variable() -> bool {
    std::env::var_os(FAIL_VARIABLE).is_some_and(|value| !value.is_empty() && value != "0")
}

impl Session {
    /// Makes the run exit with 3 if anything is worse than in the baseline. `FAIL_VARIABLE` enables this even if
    /// `fails` is false.
    pub(crate) fn with_fail_on_regression(self, fails: bool) -> Session {
        Session { fails_on_regression: fails || fails_by_variable(), ..self }
    }

    /// Registers the suite's protocols, which the session may compare without having measured a row for them.
    pub(crate) fn with_suite(mut self, suite: &Suite) -> Session {
        let of_suite = suite.all().iter().map(|one| (one.name.clone(), one.protocol.descriptor()));
        self.descriptors.extend(of_suite);
        self.suite = suite.clone();
        self
    }

    /// Makes the session compare the `wanted` rows of the baseline `name` instead of measuring its own.
    pub(crate) fn load_instead(
        &mut self,
        name: &str,
        wanted: impl Fn(&ScenarioResult) -> bool,
    ) -> Result<(), StoreError> {
        let mut loaded = self.store.load_baseline(name)?;
        loaded.runs.retain(|run| run.results.iter().all(&wanted));
        self.loaded = Some(loaded);
        Ok(())
    }

    /// Warns about scenarios that can't be judged against the baseline, and returns whether the jobs may run. A run
    /// with `--fail-on-regression` is refused. Under `cargo bench` the run continues and fails at the end, because
    /// cargo would otherwise skip its other targets.
    pub(super) fn check_against_baseline(&mut self, jobs: &[(String, Job)]) -> bool {
        if let Err(failure) = self.check_rules(jobs) {
            note!("error: {failure}");
            self.exit_code = self.exit_code.max(failure.code);
            self.baseline = None;
            return false;
        }

        let Some(baseline) = self.baseline.as_ref().filter(|_| !self.is_overview()) else { return true };
        let is_run = |row: &ScenarioResult| {
            jobs.iter().any(|(_, job)| job.scenario.name == row.scenario.name && job.name == row.protocol)
        };
        if let Some(why) = reason_unusable(&self.store, baseline, is_run) {
            note!("baseline `{}`: timings will get no verdict: {why}", baseline.name);
        }
        let all = jobs.iter().map(|(_, job)| &job.scenario);
        let mut unjudged: Vec<_> = all.filter_map(|one| Some((&one.name, why_not_judged(one)?))).collect();
        unjudged.dedup();
        for (name, why) in unjudged {
            if self.fails_on_regression && self.options.call.is_none() {
                note!("error: {name}: `--fail-on-regression` can't judge it: {why}");
                self.exit_code = self.exit_code.max(EXIT_USAGE);
                return false;
            }
            note!("{name}: this row will get no verdict: {why}");
        }
        true
    }

    /// Refuses a policy whose rules name what neither the suite, the jobs nor the baseline have.
    fn check_rules(&self, jobs: &[(String, Job)]) -> Result<(), Failure> {
        let Some(baseline) = &self.baseline else { return Ok(()) };
        let (policy, path) = workspace_policy(&self.store, None)?;

        let protocols: Vec<&str> = self.descriptors.keys().map(String::as_str).collect();
        let stored = baseline.rows().map(|one| (one.row.scenario.name.as_str(), one.row.protocol.as_str()));
        let planned = jobs.iter().map(|(_, job)| (job.scenario.name.as_str(), job.name.as_str()));
        Ok(policy.check_spelling_beside(&path, &protocols, stored.chain(planned))?)
    }

    pub(super) fn compare_and_save(&mut self) {
        if let Some(baseline) = self.baseline.take() {
            self.compare_with(&baseline);
        }
        if let Some(name) = self.options.baselines.save.clone() {
            self.save(&name);
        }
    }

    fn compare_with(&mut self, baseline: &NamedRuns) {
        let own = || NamedRuns { name: "this run".into(), runs: vec![self.run.clone()] };
        let now = self.loaded.clone().unwrap_or_else(own);
        if self.is_over() {
            return note!("baseline `{}`: not compared, because the run was stopped", baseline.name);
        }
        match self.run_both(baseline, &now) {
            Ok(outcome) => self.print_answer(outcome),
            Err(failure) => self.failed("baseline", &failure.message),
        }
    }

    fn run_both(&self, baseline: &NamedRuns, now: &NamedRuns) -> Result<Outcome, Failure> {
        let protocols: Vec<&str> = self.descriptors.keys().map(String::as_str).collect();
        let policy = &workspace_policy(&self.store, None)?.0;
        let options = RerunOptions {
            profiler: &consensus_bench_profile::Profiles,
            store: &self.store,
            policy,
            change: &|base, head| change_between(&self.suite, &self.store, policy, base, head),
            protocols: &protocols,
            known: &|name| self.descriptors.get(name).cloned(),
            budget: if self.is_overview() { OVERVIEW_BUDGET } else { USUAL_BUDGET },
            planted: None,
            overrides: self.preferences.rules,
        };
        let sides = [
            RecordedSide { recorded: baseline, reference: Some(&baseline.name) },
            RecordedSide {
                recorded: now,
                reference: self.loaded.as_ref().map(|loaded| loaded.name.as_str()),
            },
        ];
        let selection = Selection {
            has_row: &|row| self.compares_rows_of(&row.scenario),
            wanted: self.overview.as_ref().map(|overview| overview.wanted.clone()).unwrap_or_default(),
            named: &[],
            needs_all: self.fails_on_regression || self.is_overview(),
        };
        let line = Steps::unknown(self.options.verbosity).sparse().begin("");
        let outcome = compare_recorded(
            sides,
            &selection,
            &options,
            |text| note!("{text}"),
            |step| line.set_message(step),
        );
        drop(line);
        Ok(outcome?)
    }

    fn print_answer(&mut self, mut outcome: Outcome) {
        let report = &mut outcome.report;
        report.demands.fails_on_regression = self.fails_on_regression;
        report.again = Some(self.command_again(report));
        // The comparison knows only its own rows, and nothing of other failures of the run.
        let has_failed = ![EXIT_OK, EXIT_BASELINE].contains(&self.exit_code);
        if has_failed && report.decision().exit_code == EXIT_OK {
            let failed = self.run.results.iter().filter_map(|row| match &row.outcome {
                RowOutcome::Unsafe => {
                    Some(Finding::new(row_of(row), Fact::Violation(None), VerdictEffect::Block))
                }
                RowOutcome::Failed { reason } => {
                    Some(Finding::new(row_of(row), Fact::Failure, VerdictEffect::Block).because(reason))
                }
                RowOutcome::Completed | RowOutcome::Interrupted => None,
            });
            let unfinished = Finding::omitted("this run", Omission::Error, "it did not finish");
            report.tiers[0].findings.extend(failed.chain([unfinished]));
        }
        self.has_regressed = report.has(Objection::Loss);
        let decision = report.decision();
        let text = outcome.text(self.details);
        match self.options.report {
            Report::Tables => say!("\n{text}"),
            Report::Json => note!("{text}"),
        }
        let lacks_only_a_base =
            decision.objection == Some(Objection::NoBaseline) && !outcome.report.has(Objection::Unfinished);
        if lacks_only_a_base && self.options.baselines.lenient {
            note!("`--baseline-lenient` lets the run go on without a verdict");
        } else {
            self.set_exit_code(decision.exit_code);
        }
        self.write_answer_page(&outcome.report);
    }

    /// Returns the command that shows the gravest finding again.
    fn command_again(&self, report: &Judged) -> String {
        let base = as_typed(report.base.as_ref().map_or("", |base| &base.name));
        match (report.row_to_repeat(), &self.options.call) {
            (_, None) if !self.is_overview() => typed_command(&["--save-baseline"]),
            (Some(row), _) if self.is_overview() && row.setting().is_none() => {
                format!("cargo bench -- --baseline {base} --exact {}", as_typed(row))
            }
            (Some(row), _) if self.is_overview() => {
                format!("cargo bench -- --baseline {base} {}", as_typed(row.protocol()))
            }
            (Some(row), _) if self.run.results.iter().any(|one| *row == row_of(one)) => {
                format!("cargo bench -- --baseline {base} --exact {}", as_typed(row))
            }
            _ => format!("cargo bench -- --baseline {base}"),
        }
    }

    fn write_answer_page(&mut self, report: &Judged) {
        let (label, folder) = match &self.folder {
            _ if self.preferences.has_no_pages => return,
            _ if self.is_overview() => ("report", &self.store.home),
            // The run's own report follows under the label `report`.
            Some(folder) if !self.options.is_test => ("comparison", &folder.path),
            _ => return,
        };
        let path = folder.join(COMPARISON_PAGE);
        match write_atomically(&path, answer_page(report).as_bytes()) {
            Ok(()) if self.options.report == Report::Json => {}
            Ok(()) => say!("{label}: {}", path.display()),
            Err(error) => self.failed(label, &error.to_string()),
        }
    }

    /// Sets the exit code unless an earlier failure has set it, since that failure may have caused this one. A safety
    /// violation always takes precedence.
    pub(crate) fn set_exit_code(&mut self, code: u8) {
        if code == EXIT_UNSAFE {
            record_violation();
        }
        if self.exit_code == EXIT_OK || code == EXIT_UNSAFE {
            self.exit_code = code;
        }
    }

    /// Returns the files that each protocol of the run has started outside this program.
    fn started_files(&self, program: &Path) -> BTreeMap<String, StartedFiles> {
        let completed = self.run.results.iter().filter(|row| row.outcome == RowOutcome::Completed);
        let by_protocol: BTreeMap<&String, &ScenarioResult> =
            completed.map(|row| (&row.protocol, row)).collect();
        let of_row =
            |row: &ScenarioResult| Some((row.protocol.clone(), started_files(&self.suite, program, row)?));
        by_protocol.into_values().filter_map(of_row).collect()
    }

    /// Saves the run with its program. A run that failed may start a baseline, but replaces none, because a retry would
    /// then be compared with the failure.
    fn save(&mut self, name: &str) {
        let has_failed = self.exit_code != EXIT_OK || has_failed();
        let refusal = match () {
            () if self.options.is_test => Some("a test measures nothing"),
            () if self.is_over() => Some("the run was stopped"),
            () if has_failed && self.store.baseline_folder(name).is_some() => {
                Some("the run failed; to accept a change, save the baseline without comparing")
            }
            () if self.has_regressed && self.options.baselines.compare.as_deref() == Some(name) => Some(
                "the run is worse than that baseline; to accept a change, save the baseline without comparing",
            ),
            () => None,
        };
        if let Some(reason) = refusal {
            return note!("baseline `{name}` is not saved, because {reason}");
        }
        let saved =
            std::env::current_exe().map_err(|error| format!("this program: {error}")).and_then(|program| {
                let started = self.started_files(&program);
                self.store
                    .save_with_programs(name, &[(&self.run, Some(program))], &started)
                    .map_err(|error| error.to_string())
            });
        match (saved, self.options.report) {
            (Err(reason), _) => self.failed("save-baseline", &reason),
            (Ok(report), Report::Tables) => print_saved(&self.store, name, &report),
            (Ok(report), Report::Json) => report.not_saved.iter().for_each(|row| {
                note!("baseline `{name}`: {} not saved: {}", row.row, row.reason);
            }),
        }
    }
}
