//! Runs every row again with the benchmark's knobs doubled, and reports which numbers changed with them.

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{FOLLOWS_MARK, Knob, Metric, Number, ScenarioResult};
use consensus_bench_model::doubling::{count_knobs, mark_knob_dependent_metrics};
use consensus_bench_process::output::say;
use consensus_bench_run::job::Job;
use consensus_bench_store::RunFolder;
use consensus_bench_table::{labelled, shows_numbers};

use super::Session;

/// The maximum number of changed metrics listed on a line without `--verbose`.
const MAX_LISTED_CHANGES: usize = 3;

impl Session {
    /// Makes the session run every row again with each of these knobs doubled.
    pub(crate) fn with_doubled_knobs(self, knobs: Vec<Knob>) -> Session {
        Session { knobs, ..self }
    }

    /// Returns how many more times a job runs for the knobs that it has.
    pub(super) fn doubled_runs(&self, job: &Job) -> f64 {
        count_knobs(job, &self.knobs) as f64
    }

    /// Marks the numbers of a result that change when a knob is doubled. If a doubled run fails, the whole run fails,
    /// because the row's numbers would otherwise appear to have been checked.
    pub(super) fn run_doubled(&mut self, id: &str, job: &Job, folder: &RunFolder, row: &mut ScenarioResult) {
        if self.knobs.is_empty() || !(shows_numbers(row) || row.commands_lost().is_some()) {
            return;
        }
        let name = format!("{id}, doubled");
        let line = self.steps.begin(&name);
        let listed = line.progress().listed_as(&name);
        let found = mark_knob_dependent_metrics(job, row, &self.knobs, &folder.path, line.progress());
        drop((line, listed));
        for (knob, why) in &found.failed {
            self.failed(id, &format!("with {} doubled: {why}", knob.in_words()));
        }
        if found.failed.is_empty() && !self.is_over() {
            row.doubled = Some(found.tried);
        }
    }

    /// Prints, for every row, which knobs were doubled and which numbers changed.
    pub(super) fn show_doubled(&self) {
        if self.knobs.is_empty() {
            return;
        }
        say!("\nWith each benchmark parameter doubled ({FOLLOWS_MARK} marks a result that changed with it):");
        for result in &self.run.results {
            let mut lines: Vec<_> =
                self.knobs.iter().filter_map(|&knob| self.describe_changes(result, knob)).collect();
            match result.doubled.as_deref() {
                None => lines.push("not checked with every parameter".into()),
                Some([]) => lines.push("its scenario has none of these parameters".into()),
                Some(tried) if lines.is_empty() => {
                    let knobs: Vec<_> = tried.iter().map(|knob| knob.in_words()).collect();
                    lines.push(format!("no result depends on {}", knobs.join(", ")));
                }
                Some(_) => {}
            }
            let label = printable(&format!(
                "  {}/{}{}: ",
                result.scenario.name,
                result.protocol,
                result.variant_after("/")
            ));
            lines.iter().for_each(|line| say!("{}", labelled(&label, line)));
        }
    }

    fn describe_changes(&self, row: &ScenarioResult, knob: Knob) -> Option<String> {
        let change = |doubled: &Metric| {
            let key = (doubled.key.doubled() == Some(knob)).then(|| doubled.key.with_doubled(None))?;
            let own = row.headline(&key).map(|metric| metric.value);
            let value = own.or(row.commands_lost().map(|lost| lost as f64))?;
            let shown = |value| Number::of(&Metric { value, n: 0, ..doubled.clone() }).value_text();
            Some(format!("{key} {} → {}", shown(value), shown(doubled.value)))
        };
        let mut changes: Vec<_> = row.metrics.iter().filter_map(change).collect();
        let more = if self.details { 0 } else { changes.len().saturating_sub(MAX_LISTED_CHANGES) };
        changes.truncate(changes.len() - more);
        let more = if more > 0 { format!(" and {more} more (--verbose lists them)") } else { String::new() };
        (!changes.is_empty()).then(|| format!("{} changes {}{more}", knob.in_words(), changes.join(", ")))
    }
}
