//! A comparison of stored results, in the form of its JSON. Only the results of running both programs
//! interleaved decide its verdicts on timings; the stored numbers are there for reference.

use crate::verdict::{Demands, Objection, Scope, exit_code};
use consensus_bench_data::results::Class;
use serde::{Deserialize, Serialize};

use super::{ComparedRow, Comparison, RelativeChange, Verdict};

/// The maximum number of rows that one line names.
const MAX_ROWS_NAMED: usize = 3;

/// A comparison whose verdicts on timings come from running both sides interleaved.
#[derive(Clone, Debug, Serialize)]
pub struct JudgedComparison {
    /// Both sides' results.
    #[serde(flatten)]
    pub comparison: Comparison,
    /// The results of the interleaved runs, row by row.
    pub side_by_side: Vec<RanRow>,
}

/// The results of running both sides of a row interleaved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RanRow {
    /// Scenario and row.
    pub name: String,
    /// The metrics that could be judged.
    pub metrics: Vec<RanMetric>,
    /// The reason why some or all metrics could not be judged.
    pub why_not: Option<String>,
    /// Whether a program that was stored for this row can't be used.
    #[serde(skip)]
    pub lost_program: bool,
}

/// A metric of both sides, measured in adjacent blocks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RanMetric {
    /// Name, ending in its unit.
    pub name: String,
    /// The ratio of the head to the base.
    pub ratio: f64,
    /// 95 % interval of the relative change.
    pub change: RelativeChange,
    /// The number of pairs of blocks.
    pub pairs: usize,
    /// The verdict.
    pub verdict: Verdict,
}

/// Returns the only side that has a metric, if a row's note says so. The row has no field for that.
pub(crate) fn only_side_in(note: &str) -> Option<&str> {
    note.strip_suffix(" has it")?.rsplit_once(": only the ").map(|(_, side)| side)
}

/// Returns the names of the head's rows in which a regression could have been missed.
pub fn rows_not_compared(judged: &JudgedComparison) -> Vec<&str> {
    let Comparison { rows, refused, only_in_b, .. } = &judged.comparison;
    let open = rows.iter().filter(|row| !judged.is_compared(row)).map(|row| &row.name);
    // These rows were only run side by side.
    let is_deferred = |name: &String| rows.iter().all(|row| row.name != *name);
    let not_run = judged.side_by_side.iter().filter(|ran| !ran.is_fully_judged() && is_deferred(&ran.name));
    let others = not_run.map(|ran| &ran.name).chain(refused.iter().map(|row| &row.name)).chain(only_in_b);
    open.chain(others).map(String::as_str).collect()
}

impl RanRow {
    fn is_fully_judged(&self) -> bool {
        !self.metrics.is_empty() && self.why_not.is_none()
    }
}

impl JudgedComparison {
    /// Adds the results of running both sides of a row interleaved.
    pub fn enter(&mut self, ran: RanRow) {
        if let Some(row) = self.comparison.rows.iter_mut().find(|row| row.name == ran.name) {
            for metric in &ran.metrics {
                // Keep existing verdicts: a run that served nothing is worse, however its program performs now.
                let stored = row.metrics.iter_mut().find(|stored| stored.name == metric.name);
                if let Some(stored) = stored.filter(|stored| stored.verdict == Verdict::Unknown) {
                    stored.verdict = metric.verdict;
                }
            }
        }
        self.side_by_side.push(ran);
    }

    /// Returns whether any metric is worse.
    pub(crate) fn has_regressed(&self) -> bool {
        self.verdicts().any(|verdict| verdict == Verdict::Worse)
    }

    fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        let stored = self.comparison.rows.iter().flat_map(|row| &row.metrics).map(|metric| metric.verdict);
        let ran = self.side_by_side.iter().flat_map(|row| &row.metrics).map(|metric| metric.verdict);
        stored.chain(ran)
    }

    /// Returns whether both sides of a row were run again, or all its metrics are exact counts that both sides have.
    fn is_compared(&self, row: &ComparedRow) -> bool {
        if let Some(ran) = self.side_by_side.iter().find(|ran| ran.name == row.name) {
            return ran.is_fully_judged();
        }
        let is_counted = row.metrics.iter().all(|metric| metric.class == Class::Exact);
        is_counted
            && !row.metrics.is_empty()
            && !row.notes.iter().any(|note| only_side_in(note) == Some("base"))
    }

    /// Returns one line that names the head's rows in which a regression could have been missed, or `None` if there are
    /// none. Rows that only the base has are ignored, because they were not requested.
    pub fn not_compared(&self) -> Option<String> {
        let Comparison { refused, only_in_b, .. } = &self.comparison;
        let names = rows_not_compared(self);
        let more = match names.len() {
            0 => return None,
            1..=MAX_ROWS_NAMED => String::new(),
            all => format!(" and {} more", all - MAX_ROWS_NAMED),
        };
        let named = names[..names.len().min(MAX_ROWS_NAMED)].join("; ");
        // A new baseline helps only if this one lacks a row, has a different scenario, or has lost its program.
        let is_outdated = !(refused.is_empty() && only_in_b.is_empty())
            || self.side_by_side.iter().any(|ran| ran.lost_program);
        let or_save = if is_outdated { ", or save the baseline again" } else { "" };
        Some(format!(
            "a regression can't be ruled out in {named}{more}: leave out rows that can't be compared{or_save}"
        ))
    }

    /// Returns the exit code. It is 5 if nothing could be compared, or if nothing could be judged because a stored
    /// program can't be used. With `fail_on_regression` it is 3 for a regression, and otherwise 5 if nothing at all was
    /// judged or a row was [not compared](Self::not_compared).
    pub fn exit_code(&self, fail_on_regression: bool) -> u8 {
        let judged = self.verdicts().any(|verdict| verdict != Verdict::Unknown);
        let lost = self.side_by_side.iter().any(|row| row.lost_program);
        let objections = [
            (self.has_regressed(), Objection::Loss),
            (!judged && (lost || self.comparison.rows.is_empty()), Objection::NoBaseline),
            (!judged || self.not_compared().is_some(), Objection::Gap),
        ];
        let demands = Demands { fails_on_regression: fail_on_regression, is_strict: false };
        exit_code(
            objections.into_iter().filter_map(|(applies, objection)| applies.then_some(objection)),
            Scope::Stored,
            demands,
        )
    }
}
