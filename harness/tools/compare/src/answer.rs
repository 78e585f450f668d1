//! Shows the findings of a comparison on one screen: a grid of verdicts, followed by the changes and their causes.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_judge::report::{Finding, FindingVerdict, SAME_PROGRAM_ROW};
use consensus_bench_judge::{Findings, main_function};
use consensus_bench_table::quantity::{NOTHING, counted};
use consensus_bench_table::{Cell, Table, distinct};

use super::Verdict;
use super::value::{LAST_COLUMNS, Value};

/// The most losses, gains and reasons that the screen lists. Each kind has its own limit, so that none crowds out another.
const MAX_LISTED: usize = 6;
/// The most causes under a loss, and the most undecided values that are named.
const MAX_DETAILS: usize = 2;

/// The findings of a comparison, with what a reader needs besides.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// The names of the base and the head.
    pub sides: [String; 2],
    /// The findings.
    pub findings: Findings,
    /// The rows that could not be given to the comparison, each with the reason.
    pub not_judged: Vec<(String, String)>,
    /// Further notes, one line each.
    pub notes: Vec<String>,
}

/// Returns whether a finding is about a failure or an absence, and not about a cost.
fn is_about_row(finding: &Finding) -> bool {
    finding.metric.is_empty() && finding.verdict != FindingVerdict::Passed
        || finding.verdict == FindingVerdict::Missing
}

impl Answer {
    /// Returns every cost of every benchmark, with the timings first.
    pub fn values(&self) -> Vec<Value<'_>> {
        let Findings { timings, counts, busy, causes, .. } = &self.findings;
        let timed = timings.findings.iter().chain(busy).map(|finding| (finding, false));
        let all = timed.chain(counts.findings.iter().map(|finding| (finding, true)));
        all.filter(|(finding, _)| !is_about_row(finding))
            .map(|(finding, is_count)| {
                let causes = causes.get(&(finding.row.clone(), finding.metric.clone()));
                Value { finding, is_count, causes: causes.map_or(&[], Vec::as_slice) }
            })
            .collect()
    }

    /// Returns whether changed sources gave the base's program, so that equal values say nothing about them.
    pub fn has_unbuilt_change(&self) -> bool {
        self.findings.iter().any(|finding| finding.row == SAME_PROGRAM_ROW)
    }

    /// Returns the text of the screen.
    pub fn screen(&self) -> String {
        self.text(MAX_LISTED)
    }

    /// Returns the text of the screen with every change, however long it gets.
    pub fn full_text(&self) -> String {
        self.text(usize::MAX)
    }

    fn text(&self, max_listed: usize) -> String {
        let [base, head] = self.sides.each_ref().map(|name| printable(name));
        let mut lines = vec![format!("base = {base}, head = {head}; changes are from base to head")];
        let grid = self.grid("", |_, text| text.into());
        lines.extend((!grid.is_empty()).then(|| grid.compact().terminal()));
        let mut left_out = self.left_out();
        let more = left_out.split_off(left_out.len().min(max_listed.saturating_mul(2)));
        left_out.extend(
            (!more.is_empty()).then(|| format!("and {} on the page", counted(more.len(), "more note"))),
        );
        let others =
            [self.legend(), vec![String::new()], self.changes(max_listed), left_out, self.notes.clone()]
                .concat();
        lines.extend(others.iter().map(|line| printable(line)));
        lines.join("\n")
    }

    /// Returns the grid. A cell that several values share shows the most important one. `corner` is the heading of the
    /// lines' names.
    pub fn grid(&self, corner: &str, render: impl Fn(Verdict, &str) -> Cell) -> Table {
        let placed: Vec<_> = self.values().into_iter().map(|value| (value.place(), value)).collect();
        let mut cells = BTreeMap::<(&str, &str), Vec<Value<'_>>>::new();
        for ((line, column), value) in &placed {
            cells.entry((line, column)).or_default().push(*value);
        }
        let mut columns = distinct(placed.iter().map(|((_, column), _)| column.as_str()));
        columns.sort_by_key(|column| LAST_COLUMNS.iter().position(|last| last == column));
        let mut table = Table::new(&[&[corner], &columns[..]].concat());
        for line in distinct(placed.iter().map(|((line, _), _)| *line)) {
            let of_line = columns.iter().map(|&column| {
                let shown = cells.get(&(line, column)).and_then(|values| cell_of(values));
                shown.map(|(verdict, text)| render(verdict, &text)).unwrap_or_default()
            });
            table.add_row([Cell::from(line)].into_iter().chain(of_line));
        }
        let tolerances_of = |column: &&str| {
            let measured =
                placed.iter().filter(|((_, own), value)| own == column && value.finding.base.is_some());
            let texts: Vec<String> = measured.map(|(_, value)| value.tolerance_text()).collect();
            distinct(texts.iter().map(String::as_str)).join(", ")
        };
        let tolerances: Vec<String> = columns.iter().map(tolerances_of).collect();
        if tolerances.iter().any(|text| !text.is_empty()) {
            table.add_row(["tolerance".into()].into_iter().chain(tolerances));
        }
        table
    }

    /// Returns the lines that explain the words in the grid.
    pub fn legend(&self) -> Vec<String> {
        let values = self.values();
        let mut lines = Vec::new();
        if values.iter().any(|value| value.verdict() == Verdict::Same && !value.is_equal()) {
            lines.push("ok: not worse by more than the tolerance".into());
        }
        let mut open: Vec<_> = values
            .iter()
            .filter(|value| value.verdict() == Verdict::Unknown && value.finding.base.is_some())
            .collect();
        open.sort_by(|a, b| a.by_importance(b));
        let named: Vec<String> = open
            .iter()
            .take(MAX_DETAILS)
            .map(|value| format!("{} {}", value.finding.row, value.cost()))
            .collect();
        if !named.is_empty() {
            lines.push(format!(
                "?: it is not known whether the change exceeds the tolerance, as in {}",
                named.join(", ")
            ));
        }
        if !self.findings.busy.is_empty() {
            lines.push(format!("{NOTHING}: left out, because other programs used the cores"));
        }
        if values.iter().any(|value| !value.is_count && value.is_equal() && value.finding.base.is_none()) {
            lines.push("Where both sides are the same program, nothing was timed.".into());
        }
        lines
    }

    /// Returns the values with this verdict, the largest change first. Each protocol's largest comes before all others, then
    /// the largest for each further function, and then those that the grid shows.
    pub fn changed(&self, verdict: Verdict) -> Vec<Value<'_>> {
        let mut changed: Vec<_> =
            self.values().into_iter().filter(|value| value.verdict() == verdict).collect();
        changed.sort_by(|a, b| a.by_importance(b));
        let mut protocols = BTreeSet::new();
        let mut places = BTreeSet::new();
        let mut functions = BTreeSet::new();
        changed.sort_by_cached_key(|value| {
            let function = value.causes.first().and_then(|cause| main_function(cause));
            let has_new_function = function.is_some_and(|name| functions.insert((value.protocol(), name)));
            match (protocols.insert(value.protocol()), places.insert(value.place())) {
                (true, _) => 0,
                _ if has_new_function => 1,
                (_, true) => 2,
                _ => 3,
            }
        });
        changed
    }

    /// Returns the name of the row with the largest loss, ready for a shell.
    pub fn worst_row(&self) -> Option<String> {
        self.changed(Verdict::Worse).first().map(|value| as_typed(&value.finding.row))
    }

    fn changes(&self, max_listed: usize) -> Vec<String> {
        let mut lines = Vec::new();
        for verdict in [Verdict::Worse, Verdict::Better] {
            let mut listed = self.changed(verdict);
            let others = listed.split_off(listed.len().min(max_listed));
            listed.sort_by(|a, b| a.by_importance(b));
            for value in listed {
                lines.push(value.describe());
                lines.extend(value.causes.iter().take(MAX_DETAILS).map(|cause| format!("  {cause}")));
            }
            lines.extend(
                others.first().map(|value| format!("and {} more {}", others.len(), value.verdict_text())),
            );
        }
        let values = self.values();
        let open = values.iter().filter(|value| value.verdict() == Verdict::Unknown).count();
        let has_failed = self
            .findings
            .iter()
            .any(|one| matches!(one.verdict, FindingVerdict::Unsafe | FindingVerdict::Missing));
        match open {
            _ if !lines.is_empty() || has_failed => lines,
            _ if self.has_unbuilt_change() => {
                vec!["No verdict: the changed sources gave the base's program.".into()]
            }
            _ if open == values.len() => vec!["No verdict: nothing could be judged.".into()],
            0 => vec!["No change was found.".into()],
            _ => vec![format!(
                "No change was found, but there is no verdict on {open} of {} values.",
                values.len()
            )],
        }
    }

    /// Returns the lines that list failures and what has no verdict, giving each reason once.
    pub fn left_out(&self) -> Vec<String> {
        let mut of_rows: Vec<&Finding> =
            self.findings.iter().filter(|finding| is_about_row(finding)).collect();
        of_rows.sort_by_key(|one| {
            (one.verdict != FindingVerdict::Unsafe, one.verdict != FindingVerdict::Missing)
        });
        let of_rows = of_rows.into_iter().map(|finding| {
            let label = match finding.verdict {
                FindingVerdict::Unsafe => "SAFETY VIOLATION",
                _ => "not judged",
            };
            (
                label,
                format!("{} {}", finding.row, finding.metric),
                finding.reason.as_deref().unwrap_or_default(),
            )
        });
        let others =
            self.not_judged.iter().map(|(name, reason)| ("not judged", name.clone(), reason.as_str()));
        let all: Vec<_> = of_rows.chain(others).collect();
        let line = |reason: &str| {
            let mut rows = all.iter().filter(|(.., why)| *why == reason);
            let (label, first, _) = rows.next()?;
            let more = Some(rows.count()).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
            let reason = reason.replace(&format!("{label}: "), "");
            Some(format!("{label}: {}{}: {reason}", first.trim(), more.unwrap_or_default()))
        };
        let lines = distinct(all.iter().map(|(.., why)| *why)).into_iter().filter_map(line);
        let notes = self.findings.counts.notes.iter().chain(&self.findings.timings.notes);
        lines.chain(notes.filter(|note| !self.notes.contains(note)).cloned()).collect()
    }
}

/// Returns the verdict and the text of a cell, such as `+10 % worse`. A cell with a loss and a gain is `mixed`.
fn cell_of(values: &[Value<'_>]) -> Option<(Verdict, String)> {
    let first = values.iter().min_by(|a, b| a.by_importance(b))?;
    let text = match first.verdict() {
        Verdict::Same => first.verdict_text().into(),
        Verdict::Unknown if first.finding.base.is_none() => NOTHING.into(),
        Verdict::Worse if values.iter().any(|value| value.verdict() == Verdict::Better) => {
            format!("{} mixed", first.change_text())
        }
        _ => format!("{} {}", first.change_text(), first.verdict_text()),
    };
    Some((first.verdict(), text))
}

#[cfg(test)]
mod tests {
    use FindingVerdict::{Improved, Inconclusive, Passed, Regressed};
    use consensus_bench_data::metric::Key;
    use consensus_bench_judge::report::{Shift, VerdictEffect};
    use consensus_bench_run::workloads::PATHS;

    use super::*;

    fn finding(row: &str, metric: &str, verdict: FindingVerdict, relative: f64) -> Finding {
        let shift = Shift {
            relative,
            lower: relative - 0.02,
            upper: relative + 0.02,
            p: 0.0,
            pairs: 9,
            detectable: 0.0,
        };
        Finding {
            metric: metric.into(),
            unit: Key::parse(metric).quantity().unit.into(),
            better: Key::parse(metric).quantity().better,
            verdict,
            base: Some(1e3),
            head: Some(1e3 * (1.0 + relative)),
            shift: Some(shift),
            tolerance: 0.03,
            ..Finding::about(row, VerdictEffect::Block)
        }
    }

    #[test]
    fn one_screen_has_the_grid_the_changes_with_their_causes_and_what_was_left_out() {
        let mut findings = Findings { unsupported: vec!["attack/raft".into()], ..Findings::default() };
        findings.timings.findings = vec![
            finding("commit/raft", "cpu_ns_per_commit", Regressed, 0.08),
            finding("snapshot/raft", "total_cpu_ns", Improved, -0.2),
            finding("loss/raft", "total_cpu_ns", Regressed, 0.1),
            finding("commit/bft", "cpu_ns_per_commit", Inconclusive, 0.02),
            finding("over_tcp/bft", "cpu_ns_per_commit", Passed, 0.01),
            finding("low_load/bft", "response_ns_p50", Passed, 0.01),
        ];
        findings.counts.findings = vec![
            finding("failover/raft", "wait_ns_mean", Regressed, 0.5),
            finding("idle/bft", "total_messages", Passed, 0.0),
        ];
        findings
            .busy
            .push(Finding { base: None, ..finding("commit/bft", "response_ns_p50", Inconclusive, 0.0) });
        findings.causes.insert(
            ("commit/raft".into(), "cpu_ns_per_commit".into()),
            vec!["+75.0 ns per commit in raft::step".into()],
        );
        let not_judged = ["load gossip", "rate gossip"]
            .map(|row| (row.into(), "base: its program was removed".into()))
            .into();
        let answer =
            Answer { sides: ["before".into(), "this run".into()], findings, not_judged, notes: Vec::new() };
        insta::assert_snapshot!(answer.screen());
    }

    #[test]
    fn a_small_loss_in_another_function_is_listed_before_further_losses_in_the_same_one() {
        let mut answer = Answer::default();
        let large = PATHS.iter().map(|path| (format!("{}/a", path.name), 2.0, "+2 ms in scan (a)"));
        for (row, relative, cause) in large.chain([("own/a".into(), 0.1, "+1 ms in audit (a)")]) {
            answer.findings.timings.findings.push(finding(&row, "total_cpu_ns", Regressed, relative));
            answer.findings.causes.insert((row, "total_cpu_ns".into()), vec![cause.into()]);
        }
        assert!(answer.screen().contains("in audit"), "{}", answer.screen());
    }

    #[test]
    fn the_sockets_of_durable_work_share_the_column_of_their_closed_loop() {
        let mut answer = Answer::default();
        answer.findings.timings.findings = vec![
            finding("over_tcp/a", "cpu_ns_per_commit", Passed, 0.01),
            finding("fixed_work_wal/a", "cpu_ns_per_commit_over_tcp", Passed, 0.01),
        ];
        assert_eq!(answer.screen().matches("over_tcp").count(), 1, "{}", answer.screen());
    }

    #[test]
    fn a_violation_is_announced_once() {
        let mut answer = Answer::default();
        answer.findings.timings.findings.push(Finding {
            verdict: FindingVerdict::Unsafe,
            reason: Some("SAFETY VIOLATION: SAFETY VIOLATION: slot 3 differs".into()),
            ..Finding::about("commit/a", VerdictEffect::Block)
        });
        assert_eq!(answer.left_out(), ["SAFETY VIOLATION: commit/a: slot 3 differs"]);
    }

    #[test]
    fn many_losses_of_one_protocol_hide_neither_another_protocol_nor_a_gain() {
        let mut answer = Answer::default();
        let timings = &mut answer.findings.timings.findings;
        timings.extend(
            PATHS.iter().map(|path| finding(&format!("{}/a", path.name), "total_cpu_ns", Regressed, 2.0)),
        );
        timings.extend([
            finding("loss/b", "total_cpu_ns", Regressed, 0.1),
            finding("idle/b", "total_cpu_ns", Improved, -0.1),
        ]);
        let screen = answer.screen();
        assert!(
            screen.contains("worse: loss/b")
                && screen.contains("better: idle/b")
                && screen.lines().count() < 16,
            "{screen}"
        );
        assert_eq!(answer.full_text().matches("\nworse: ").count(), PATHS.len() + 1);
    }
}
