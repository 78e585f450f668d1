//! What a run does with baselines: it saves its numbers with its program, and lets an earlier program run beside this
//! one.

use consensus_bench_command::step_line;
use consensus_bench_compare::answer::Answer;
use consensus_bench_compare::{Verdict, compare_rows};
use consensus_bench_data::exit::{EXIT_BASELINE, EXIT_OK, EXIT_UNSAFE, EXIT_USAGE};
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::output::say;
use consensus_bench_data::plan::{RecordedRows, RunRows};
use consensus_bench_data::row::Row;
use consensus_bench_gate::baseline::{
    OVERVIEW_BUDGET, Rematch, SideRows, USUAL_BUDGET, answer, why_unusable, why_work_is_not_judged,
};
use consensus_bench_report::report::page::answer_page;
use consensus_bench_run::job::Job;
use consensus_bench_run::suite::Suite;

use super::{Report, Session, print_saved};

/// Where there are no flags of ours: `cargo bench` has Criterion's.
const FAIL_VARIABLE: &str = "CONSENSUS_BENCH_FAIL_ON_REGRESSION";
/// The page of the last comparison, within the home.
const PAGE: &str = "compared.html";

impl Session {
    /// Ends with 3 when anything is worse than in the baseline, whatever the environment says.
    pub(crate) fn failing_on_regression(self, fails: bool) -> Session {
        let from_environment =
            std::env::var_os(FAIL_VARIABLE).is_some_and(|value| !value.is_empty() && value != "0");
        Session { fails_on_regression: fails || from_environment, ..self }
    }

    /// Ends with 5 when a comparison judges nothing, as a bench target does, which has no flag for that.
    pub(crate) fn needing_a_verdict(self) -> Session {
        Session { needs_a_verdict: true, ..self }
    }

    /// Tells the session about protocols that it may compare without a row of its own.
    pub(crate) fn knowing(mut self, suite: &Suite) -> Session {
        let of_suite = suite.all().iter().map(|one| (one.name.clone(), one.protocol.descriptor()));
        self.descriptors.extend(of_suite);
        self
    }

    /// Says before the start which scenarios a baseline can't judge, and returns whether they may run. A run that is to fail
    /// on a regression is refused. A `cargo bench` goes on, because cargo would skip its other targets, and fails at the end.
    pub(super) fn admits_to_baseline(&mut self, jobs: &[(String, Job)]) -> bool {
        let Some(baseline) = self.baseline.as_ref().filter(|_| !self.is_overview()) else { return true };
        let is_run = |row: &Row| {
            jobs.iter()
                .any(|(_, job)| job.pair.scenario.name == row.scenario.name && job.pair.name == row.protocol)
        };
        if let Some(why) = why_unusable(&self.store, baseline, is_run) {
            eprintln!("baseline `{}`: timings will get no verdict: {why}", baseline.name);
        }
        let all = jobs.iter().map(|(_, job)| (&job.pair.scenario, &job.work));
        let mut unjudged: Vec<_> =
            all.filter_map(|(one, work)| Some((&one.name, why_work_is_not_judged(one, work)?))).collect();
        unjudged.dedup();
        for (name, why) in unjudged {
            if self.fails_on_regression && self.options.call.is_none() {
                eprintln!("error: {name}: `--fail-on-regression` can't judge it: {why}");
                self.worst = self.worst.max(EXIT_USAGE);
                return false;
            }
            eprintln!("{name}: it will get no verdict: {why}");
        }
        true
    }

    pub(super) fn use_baselines(&mut self) {
        if let Some(baseline) = self.baseline.take() {
            self.compare_with(&baseline);
        }
        if let Some(name) = self.options.baselines.save.clone() {
            self.save(&name);
        }
    }

    fn compare_with(&mut self, baseline: &RecordedRows) {
        let deferred = self.overview.as_ref().map(|overview| overview.deferred.clone()).unwrap_or_default();
        let mut run = RunRows::new(self.results.clone(), &self.plans);
        // An overview that is saved has measured what its comparison judges by blocks.
        run.rows.retain(|row| deferred.iter().all(|one| one.scenario != row.scenario.name));
        let now = RecordedRows { name: "this run".into(), runs: vec![run] };
        // The overview names in its answer what the baseline lacks.
        let needs_a_row = !(self.options.baselines.lenient || self.is_overview());
        if needs_a_row && compare_rows(baseline, &now).rows.is_empty() {
            eprintln!("baseline `{}`: it has no row that this run can be compared with", baseline.name);
            self.end_with(EXIT_BASELINE);
        }
        if self.is_over() {
            return eprintln!("baseline `{}`: not compared, because the run was stopped", baseline.name);
        }
        let known = |name: &str| self.descriptors.get(name).cloned();
        let budget = if deferred.is_empty() { USUAL_BUDGET } else { OVERVIEW_BUDGET };
        let how = Rematch { store: &self.store, known: &known, budget, planted: None };
        let sides = [
            SideRows { recorded: baseline, reference: Some(&baseline.name) },
            SideRows { recorded: &now, reference: None },
        ];
        let line = step_line();
        let found = answer(
            sides,
            &deferred,
            &how,
            |text| eprintln!("{text}"),
            |step| line.set_message(step.to_string()),
        );
        line.finish_and_clear();
        match found {
            Ok(answer) => self.tell_answer(&answer),
            Err(error) => self.failed("baseline", &error.to_string()),
        }
    }

    fn tell_answer(&mut self, answer: &Answer) {
        match self.options.report {
            Report::Tables => say!("\n{}", answer.shown(self.details)),
            Report::Json => eprintln!("{}", answer.shown(self.details)),
        }
        if let Some(line) = answer.judged.not_compared().filter(|_| self.fails_on_regression) {
            eprintln!("{line}");
        }
        // The overview fails for what it did not compare, even where a regression does not fail it.
        let has_none =
            self.needs_a_verdict && answer.cells.iter().all(|cell| cell.verdict == Verdict::Unknown);
        let is_incomplete = (self.is_overview() || has_none) && answer.exit_code(true) == EXIT_BASELINE;
        let code = answer.exit_code(self.fails_on_regression || is_incomplete);
        if !(code == EXIT_BASELINE && self.options.baselines.lenient) {
            self.end_with(code);
        }
        if self.is_overview() {
            let path = self.store.home.join(PAGE);
            match write_atomically(&path, answer_page(answer).as_bytes()) {
                Ok(()) => say!("report: {}", path.display()),
                Err(error) => self.failed("report", &error.to_string()),
            }
        }
    }

    /// Keeps the code of an earlier failure, which may be the cause of this one. A violation always decides.
    fn end_with(&mut self, code: u8) {
        if self.worst == EXIT_OK || code == EXIT_UNSAFE {
            self.worst = code;
        }
    }

    fn save(&mut self, name: &str) {
        let report = match self.store.save_planned_baseline(name, &self.planned()) {
            Ok(report) => report,
            Err(error) => return self.failed("save-baseline", &error.to_string()),
        };
        match self.options.report {
            Report::Tables => print_saved(name, &report),
            Report::Json => report.not_saved.iter().for_each(|row| {
                eprintln!("baseline `{name}`: {} not saved: {}", row.row, row.reason);
            }),
        }
        let kept = std::env::current_exe().map_err(|error| error.to_string()).and_then(|program| {
            let keep = self.store.keep_program(name, &self.results, &report, &program);
            keep.map_err(|error| error.to_string())
        });
        if let Err(reason) = kept {
            let why = format!(
                "the numbers of `{name}` are saved but not the program, so comparisons can't run it: {reason}"
            );
            self.failed("save-baseline", &why);
        }
    }
}
