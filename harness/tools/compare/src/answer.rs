//! Shows on one screen whether the head (B) is worse than the base (A): a grid of verdicts, followed by the changes and
//! their causes.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt::Write;

use consensus_bench_data::escape::printable;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_REGRESSION};
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{Cell, Table, distinct};

use super::{JudgedComparison, RelativeChange, Verdict};

/// The maximum number of lines for the changes, and for the omitted results.
const MAX_LINES: usize = 16;
/// A larger relative change, such as a pause where there was none before, is shown as an absolute value.
const MAX_RELATIVE_CHANGE: f64 = 9.0;

/// A comparison with everything that is needed to explain it.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The stored numbers and the verdicts.
    pub judged: JudgedComparison,
    /// The grid, line by line.
    pub cells: Vec<AnswerCell>,
    /// Response times of both sides against the offered rate.
    pub curves: Vec<PairedCurve>,
    /// Further notes for the reader, one line each.
    pub notes: Vec<String>,
    /// The exit code that applies regardless of the verdicts, for a failure or violation of the head or an incomplete
    /// baseline.
    pub min_exit_code: u8,
}

/// One quantity of one protocol or row.
#[derive(Clone, Debug, PartialEq)]
pub struct AnswerCell {
    /// The protocol, or the row.
    pub line: String,
    /// The column heading of the quantity.
    pub column: String,
    /// The name of the quantity, if several share the column. The grid then shows the worst of them.
    pub subject: Option<String>,
    /// The verdict.
    pub verdict: Verdict,
    /// The evidence for the verdict.
    pub basis: VerdictBasis,
    /// The causes of a change, such as the functions whose CPU time grew, a line each.
    pub causes: Vec<String>,
}

/// The evidence for a verdict.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)]
pub enum VerdictBasis {
    /// Both programs ran in interleaved blocks. `change` and `tolerance` are relative.
    Blocks { unit: &'static str, before: f64, change: f64, interval: RelativeChange, tolerance: f64 },
    /// A number from virtual time.
    Simulated { unit: &'static str, before: f64, after: f64 },
    /// All exact counts. If any changed, `cause` names the largest change.
    Counts { cause: Option<String> },
    /// Counts differ under one seed, but fresh seeds show no change that matters.
    Cleared,
    /// Both sides are one program with the same settings.
    SameProgram,
    /// There is no evidence, because the machine was busy.
    Busy,
    /// There is no evidence, for a reason that the comparison states.
    LeftOut,
}

/// The measurements of a protocol's base and head at several offered rates.
#[derive(Clone, Debug, PartialEq)]
pub struct PairedCurve {
    /// The protocol.
    pub protocol: String,
    /// The points, by ascending rate.
    pub points: Vec<PairedCurvePoint>,
}

/// The medians of the blocks at one rate. In each pair the base comes first.
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs)]
pub struct PairedCurvePoint {
    pub rate_per_s: f64,
    pub p50_ns: Option<(f64, f64)>,
    pub p99_ns: Option<(f64, f64)>,
    pub cpu_ns: Option<(f64, f64)>,
}

impl AnswerCell {
    /// Creates a cell without causes.
    pub fn new(line: &str, column: &str, verdict: Verdict, basis: VerdictBasis) -> AnswerCell {
        AnswerCell {
            line: line.into(),
            column: column.into(),
            subject: None,
            verdict,
            basis,
            causes: Vec::new(),
        }
    }

    fn has_changed(&self) -> bool {
        !matches!(self.verdict, Verdict::Same | Verdict::Unknown)
    }

    /// Returns the logarithm of the factor by which the quantity has changed, or 0 if there is none.
    fn size_of_change(&self) -> f64 {
        let ratio = match self.basis {
            VerdictBasis::Blocks { change, .. } => 1.0 + change,
            VerdictBasis::Simulated { before, after, .. } if before > 0.0 => after / before,
            _ => 1.0,
        };
        ratio.ln().abs()
    }

    /// Returns whether a change is too large for a percentage. A workload always had some cost to compare with.
    fn is_shown_whole(&self, change: f64) -> bool {
        change > MAX_RELATIVE_CHANGE && self.subject.is_none()
    }

    /// Orders cells from the largest regression to those without a change.
    fn by_importance(&self, other: &AnswerCell) -> Ordering {
        const ORDER: [Verdict; 5] =
            [Verdict::Worse, Verdict::Unknown, Verdict::Differs, Verdict::Better, Verdict::Same];
        let rank = |cell: &AnswerCell| ORDER.iter().position(|&verdict| verdict == cell.verdict);
        rank(self).cmp(&rank(other)).then(other.size_of_change().total_cmp(&self.size_of_change()))
    }

    fn verdict_label(&self) -> &'static str {
        match self.verdict {
            Verdict::Worse => "worse",
            Verdict::Better => "better",
            Verdict::Differs => "differs",
            Verdict::Same => "ok",
            Verdict::Unknown => "?",
        }
    }

    /// Returns the text in the grid, such as `+10 % worse`.
    pub fn text(&self) -> String {
        match (&self.basis, self.verdict) {
            (VerdictBasis::Busy | VerdictBasis::LeftOut, _) => NOTHING.into(),
            (VerdictBasis::Blocks { .. } | VerdictBasis::Cleared, Verdict::Same) => {
                self.verdict_label().into()
            }
            (_, Verdict::Same) => "equal".into(),
            (VerdictBasis::Blocks { unit, before, change, .. }, _) if self.is_shown_whole(*change) => {
                format!("+{} {}", quantity::in_unit(before * change, unit), self.verdict_label())
            }
            (VerdictBasis::Blocks { change, .. }, _) => {
                format!("{} {}", quantity::change(*change), self.verdict_label())
            }
            (VerdictBasis::Simulated { before, after, .. }, _) if *before > 0.0 => {
                format!("{} {}", quantity::change(after / before - 1.0), self.verdict_label())
            }
            _ => self.verdict_label().into(),
        }
    }

    /// Describes the change, with the values before and after.
    pub fn describe_change(&self) -> String {
        let values = |before, after, unit| {
            let [before, after] = [before, after].map(|value| quantity::in_unit(value, unit));
            format!(
                "{}: {} {} {before} → {after}",
                self.verdict_label(),
                self.line,
                self.subject.as_ref().unwrap_or(&self.column)
            )
        };
        match &self.basis {
            VerdictBasis::Blocks { unit, before, change, .. } if self.is_shown_whole(*change) => {
                // A side with a value of zero is stored as 1, so that the change is finite.
                values(if *before > 1.0 { *before } else { 0.0 }, before * (1.0 + change), *unit)
            }
            VerdictBasis::Blocks { unit, before, change, interval, .. } => {
                let [by, lower, upper] = [*change, interval.lower, interval.upper].map(quantity::change);
                let interval = if lower == upper { String::new() } else { format!(" [{lower}, {upper}]") };
                format!("{}, {by}{interval}", values(*before, before * (1.0 + change), *unit))
            }
            VerdictBasis::Simulated { unit, before, after } => {
                let by = (*before > 0.0).then(|| format!(", {}", quantity::change(after / before - 1.0)));
                format!("{}{}, in virtual time", values(*before, *after, *unit), by.unwrap_or_default())
            }
            VerdictBasis::Counts { cause, .. } => {
                format!("counts: {}", cause.as_deref().unwrap_or(&self.line))
            }
            VerdictBasis::Cleared
            | VerdictBasis::SameProgram
            | VerdictBasis::Busy
            | VerdictBasis::LeftOut => String::new(),
        }
    }
}

impl Answer {
    /// Returns the exit code of the verdicts, except that a failure, a violation or a damaged baseline never passes.
    pub fn exit_code(&self, fail_on_regression: bool) -> u8 {
        let is_damaged = self.judged.side_by_side.iter().any(|row| row.lost_program);
        match (self.min_exit_code, self.judged.exit_code(fail_on_regression)) {
            (EXIT_OK, EXIT_OK) if is_damaged => EXIT_BASELINE,
            (EXIT_OK, code) | (EXIT_BASELINE, code @ EXIT_REGRESSION) | (code, _) => code,
        }
    }

    /// Returns the text of the screen. With `all`, every stored number is appended.
    pub fn shown(&self, all: bool) -> String {
        let comparison = &self.judged.comparison;
        let mut text =
            format!("base = {}, head = {}; changes are from base to head", comparison.a, comparison.b);
        let grid = self.grid("", |cell| cell.text().into());
        if !grid.is_empty() {
            write!(text, "\n{}", grid.compact().terminal()).ok();
        }
        let lines = [self.legend(), vec![String::new()], self.changes(), self.left_out()].concat();
        lines.iter().try_for_each(|line| write!(text, "\n{}", printable(line))).ok();
        if all {
            write!(text, "\n\n{}", self.judged.shown(true)).ok();
        }
        text
    }

    /// Returns the grid, with a line for each protocol or row and a column for each quantity. `corner` is the heading
    /// of the lines' names.
    pub fn grid(&self, corner: &str, render: impl Fn(&AnswerCell) -> Cell) -> Table {
        let columns = distinct(self.cells.iter().map(|cell| cell.column.as_str()));
        let mut table = Table::new(&[&[corner], &columns[..]].concat());
        for line in distinct(self.cells.iter().map(|cell| cell.line.as_str())) {
            let cells = columns.iter().map(|&column| {
                let cells = self.cells.iter().filter(|cell| cell.line == line && cell.column == column);
                cells.min_by(|a, b| a.by_importance(b)).map(&render).unwrap_or_default()
            });
            table.add_row_of(Some(line), [Cell::from(line)].into_iter().chain(cells));
        }
        let tolerances = Vec::from_iter(columns.iter().map(|column| self.tolerances_of(column)));
        if tolerances.iter().any(|text| !text.is_empty()) {
            table.add_row(["tolerance".into()].into_iter().chain(tolerances));
        }
        table
    }

    /// Formats the tolerances of a column's timings. They can differ between protocols.
    fn tolerances_of(&self, column: &str) -> String {
        let of_column = self.cells.iter().filter(|cell| cell.column == column);
        let tolerances = Vec::from_iter(of_column.filter_map(|cell| match cell.basis {
            VerdictBasis::Blocks { tolerance, .. } => Some(format!("{} %", (tolerance * 1e4).round() / 1e2)),
            _ => None,
        }));
        distinct(tolerances.iter().map(String::as_str)).join(", ")
    }

    /// Returns the lines that explain the words in the grid.
    pub fn legend(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self
            .cells
            .iter()
            .any(|cell| matches!(cell.basis, VerdictBasis::Blocks { .. } | VerdictBasis::Cleared))
        {
            lines.push("ok: not worse by more than the tolerance".into());
        }
        if self
            .cells
            .iter()
            .any(|cell| cell.verdict == Verdict::Unknown && matches!(cell.basis, VerdictBasis::Blocks { .. }))
        {
            let open = self.cells.iter().filter(|cell| cell.verdict == Verdict::Unknown);
            let open = Vec::from_iter(
                open.filter_map(|cell| Some(format!("{} {}", cell.line, cell.subject.as_ref()?))),
            );
            let named = if open.is_empty() {
                String::new()
            } else {
                format!(", as in {}", open[..open.len().min(3)].join(", "))
            };
            lines.push(format!("?: too noisy to tell whether the change exceeds the tolerance{named}"));
        }
        if self.cells.iter().any(|cell| cell.basis == VerdictBasis::SameProgram) {
            lines.push("Where both sides are the same program, nothing was timed.".into());
        }
        lines
    }

    /// Returns the cells that changed, the largest regression first.
    pub fn changed_cells(&self) -> Vec<&AnswerCell> {
        let mut changed = Vec::from_iter(self.cells.iter().filter(|cell| cell.has_changed()));
        sort_by_importance(&mut changed, |cell| cell);
        changed
    }

    /// Returns the lines that describe the changes. Each change is followed by the functions that caused it.
    fn changes(&self) -> Vec<String> {
        let changed = self.changed_cells();
        let lines = changed.iter().flat_map(|cell| {
            let causes = cell.causes.iter().map(|cause| format!("  {cause}"));
            [cell.describe_change()].into_iter().chain(causes)
        });
        match (changed.is_empty(), self.cells.iter().any(|cell| cell.verdict == Verdict::Same)) {
            (false, _) => truncate_lines(lines.collect()),
            (true, true) => match self.cells.iter().filter(|cell| cell.verdict == Verdict::Unknown).count() {
                0 => vec!["No change was found.".into()],
                open => vec![format!(
                    "No change was found, but {open} of {} cells have no verdict.",
                    self.cells.len()
                )],
            },
            (true, false) => vec!["No verdict: nothing could be judged.".into()],
        }
    }

    /// Returns the lines that list the results without a verdict, giving each reason once.
    pub fn left_out(&self) -> Vec<String> {
        let comparison = &self.judged.comparison;
        let busy = distinct(
            self.cells
                .iter()
                .filter(|cell| cell.basis == VerdictBasis::Busy)
                .map(|cell| cell.column.as_str()),
        );
        let busy = (!busy.is_empty()).then(|| {
            format!(
                "Cells with `-` are left out, because other programs used the cores: {}.",
                busy.join(", ")
            )
        });
        let not_run =
            self.judged.side_by_side.iter().filter_map(|row| Some((&row.name, row.why_not.as_deref()?)));
        let refused = comparison.refused.iter().map(|row| (&row.name, row.reason.as_str()));
        let new = comparison.only_in_b.iter().map(|name| (name, "only the head has it"));
        let reasons = Vec::from_iter(not_run.chain(refused).chain(new));
        let line = |reason: &str| {
            let mut rows = reasons.iter().filter(|(_, why)| *why == reason).map(|(name, _)| name.as_str());
            let (first, more) = (rows.next().unwrap_or_default(), rows.count());
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            format!("not judged: {first}{more}: {reason}")
        };
        let lines = distinct(reasons.iter().map(|(_, why)| *why)).into_iter().map(line);
        [Vec::from_iter(busy), truncate_lines(lines.collect()), self.notes.clone()].concat()
    }
}

/// Sorts items by their cells, the largest regression first. A cell that the grid hides behind a worse one comes after all
/// that it shows, so that one protocol's many workloads do not displace the other protocols.
pub fn sort_by_importance<T>(items: &mut Vec<T>, cell_of: impl Fn(&T) -> &AnswerCell) {
    items.sort_by(|a, b| cell_of(a).by_importance(cell_of(b)));
    let mut seen = BTreeSet::new();
    let hidden = Vec::from_iter(items.extract_if(.., |item| {
        let cell = cell_of(item);
        !seen.insert((cell.line.clone(), cell.column.clone()))
    }));
    items.extend(hidden);
    items.sort_by_key(|item| cell_of(item).verdict != Verdict::Worse);
}

fn truncate_lines(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > MAX_LINES {
        let more = lines.split_off(MAX_LINES).len();
        lines.push(format!("and {more} more lines"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Comparison, RanMetric, RanRow};

    #[test]
    fn a_shared_column_shows_its_worst_cell_and_every_protocol_is_named_early() {
        let cell = |(line, subject, verdict, after): (&str, &str, Verdict, f64)| {
            let basis = VerdictBasis::Simulated { unit: "1", before: 10.0, after };
            AnswerCell {
                subject: Some(subject.into()),
                ..AnswerCell::new(line, "other paths", verdict, basis)
            }
        };
        let cells = [
            ("a", "idle", Verdict::Better, 1.0),
            ("a", "loss", Verdict::Worse, 30.0),
            ("a", "snapshot", Verdict::Worse, 50.0),
            ("b", "restart", Verdict::Worse, 11.0),
        ];
        let mut cells = Vec::from(cells.map(cell));
        sort_by_importance(&mut cells, |cell| cell);
        let order = Vec::from_iter(cells.iter().filter_map(|cell| cell.subject.as_deref()));
        assert_eq!(order, ["snapshot", "restart", "loss", "idle"]);
        assert_eq!(cells[0].describe_change(), "worse: a snapshot 10.0 → 50.0, +400 %, in virtual time");
    }

    #[test]
    fn one_screen_has_the_grid_the_changes_with_their_causes_and_what_was_left_out() {
        let blocks = |change: f64, tolerance| {
            let interval = RelativeChange { lower: change - 0.02, upper: change + 0.02 };
            VerdictBasis::Blocks { unit: "ns", before: 1e3, change, interval, tolerance }
        };
        let counts = |cause: Option<&str>| VerdictBasis::Counts { cause: cause.map(String::from) };
        let slower = AnswerCell::new("raft", "CPU/commit", Verdict::Worse, blocks(0.08, 0.03));
        let cells = vec![
            AnswerCell::new("raft", "p50", Verdict::Better, blocks(-0.2, 0.05)),
            AnswerCell { causes: vec!["+75.0 ns per commit in raft::step".into()], ..slower },
            AnswerCell::new(
                "raft",
                "outage",
                Verdict::Worse,
                VerdictBasis::Simulated { unit: "ns", before: 3e8, after: 4.5e8 },
            ),
            AnswerCell::new(
                "raft",
                "counts",
                Verdict::Worse,
                counts(Some("raft regressed: messages: 8 → 9")),
            ),
            AnswerCell::new("bft", "p50", Verdict::Same, blocks(0.01, 0.05)),
            AnswerCell::new("bft", "CPU/commit", Verdict::Unknown, blocks(0.02, 0.03)),
            AnswerCell::new("bft", "p99", Verdict::Unknown, VerdictBasis::Busy),
            AnswerCell::new("bft", "counts", Verdict::Same, counts(None)),
            AnswerCell::new("gossip", "p50", Verdict::Unknown, VerdictBasis::LeftOut),
        ];
        let gone = |name: &str| RanRow {
            name: name.into(),
            metrics: Vec::new(),
            why_not: Some("base: its program was removed".into()),
            lost_program: true,
        };
        let (a, b) = ("before".into(), "this run".into());
        let comparison = Comparison {
            a,
            b,
            rows: Vec::new(),
            refused: Vec::new(),
            only_in_a: Vec::new(),
            only_in_b: Vec::new(),
        };
        let judged =
            JudgedComparison { comparison, side_by_side: vec![gone("load gossip"), gone("rate gossip")] };
        let mut answer =
            Answer { judged, cells, curves: Vec::new(), notes: Vec::new(), min_exit_code: EXIT_OK };
        insta::assert_snapshot!(answer.shown(false));

        let change = RelativeChange { lower: 0.0, upper: 0.0 };
        let passed = RanMetric { name: "cpu".into(), ratio: 1.0, change, pairs: 10, verdict: Verdict::Same };
        let mut codes = |why_not: Option<&str>, lost_program, min_exit_code| {
            let why_not = why_not.map(String::from);
            answer.judged.side_by_side =
                vec![RanRow { metrics: vec![passed.clone()], why_not, lost_program, ..gone("row") }];
            answer.min_exit_code = min_exit_code;
            [false, true].map(|fails| answer.exit_code(fails))
        };
        assert_eq!(codes(None, false, 0), [0, 0]);
        assert_eq!(codes(Some("A differs from its copy"), false, 0), [0, 5]);
        assert_eq!(codes(Some("base: its program was removed"), true, 0), [5, 5]);
        assert_eq!(codes(Some("head: SAFETY VIOLATION"), false, 6), [6, 6]);
    }
}
