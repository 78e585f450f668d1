//! Judges the rows in virtual time, and makes their grid cells: all counts, the outage and the flushes.

use consensus_bench_compare::answer::{Answer, AnswerCell, VerdictBasis};
use consensus_bench_compare::{ComparedMetric, RanRow, Verdict, common_rows};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Class;
use consensus_bench_data::row::RowOfRun;
use consensus_bench_gate::gate::judge_row_counts;
use consensus_bench_gate::gate::output::describe_count_changes;
use consensus_bench_gate::policy::Policy;
use consensus_bench_gate::report::{Finding, FindingVerdict};
use consensus_bench_paired::counted_side::CountedSide;
use consensus_bench_paired::{HEAD, SideSetup};
use consensus_bench_process::child::own_program;
use consensus_bench_process::exit::{EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_store::Store;

use super::RecordedSide;
use super::questions::OUTAGE_COLUMN;
use super::subjects::side_setup;

/// The heading of the column with the worst of a protocol's counts.
pub(super) const COUNTS_COLUMN: &str = "counts";

/// The judged counts of one protocol.
#[derive(Default)]
pub(super) struct LineCounts {
    protocol: String,
    metrics: Vec<ComparedMetric>,
    findings: Vec<Finding>,
}

/// Judges the counts of the rows that both sides have, and enters the verdicts in the answer. Of a protocol in
/// `by_workloads`, only the sequential flushes are judged here, because its workloads have judged the rest.
pub(super) fn judge_rows(
    answer: &mut Answer,
    sides: [RecordedSide<'_>; 2],
    store: &Store,
    policy: &Policy,
    by_workloads: &[String],
) -> Vec<LineCounts> {
    let mut lines: Vec<LineCounts> = Vec::new();
    for (name, base, head) in common_rows(sides[0].recorded, sides[1].recorded) {
        let compared = answer.judged.comparison.rows.iter_mut().find(|row| row.name == name);
        let Some(compared) = compared.filter(|_| base.row.plan.work.is_virtual()) else { continue };
        let protocol = &base.row.protocol;
        let mut findings = Vec::new();
        if compared.metrics.iter().any(|metric| metric.verdict == Verdict::Differs) {
            let setups = setups(sides, [base, head], store);
            let counted = setups.each_ref().map(|setup| setup.as_ref().map(CountedSide::Program));
            let is_judged =
                |key: &Key| key.is(metric::FLUSHES_IN_SEQUENCE) || !by_workloads.contains(protocol);
            let report = judge_row_counts([base.row, head.row], counted, is_judged, policy);
            add_notes(&mut answer.notes, &report.notes);
            findings = report.findings;
        }
        for metric in compared.metrics.iter_mut().filter(|metric| metric.class == Class::Exact) {
            let found = findings.iter().find(|found| found.metric == metric.name || found.metric.is_empty());
            metric.verdict = found.map_or(Verdict::Same, verdict_of);
        }
        let index = lines.iter().position(|line| line.protocol == *protocol).unwrap_or_else(|| {
            lines.push(LineCounts { protocol: protocol.clone(), ..LineCounts::default() });
            lines.len() - 1
        });
        lines[index]
            .metrics
            .extend(compared.metrics.iter().filter(|metric| metric.class == Class::Exact).cloned());
        findings
            .iter()
            .filter(|found| found.metric.is_empty())
            .for_each(|found| enter_failure(answer, &name, found));
        lines[index]
            .findings
            .extend(findings.into_iter().filter(|found| found.verdict != FindingVerdict::Missing));
    }
    lines
}

/// Returns the programs of base and head. If neither was kept, this program shows how far seeds move the head's counts.
fn setups(sides: [RecordedSide<'_>; 2], rows: [RowOfRun<'_>; 2], store: &Store) -> [Option<SideSetup>; 2] {
    let own = |row: RowOfRun<'_>| {
        Some(SideSetup {
            program: own_program()?,
            protocol: row.row.protocol.clone(),
            settings: row.row.settings.clone(),
        })
    };
    let kept = [0, 1].map(|index| match sides[index].reference {
        Some(_) => side_setup(store, "", sides[index], rows[index]).ok(),
        None => own(rows[index]),
    });
    if kept.iter().all(Option::is_none) { [None, own(rows[HEAD])] } else { kept }
}

/// Returns the grid's verdict for a finding on a count.
pub(super) fn verdict_of(finding: &Finding) -> Verdict {
    match finding.verdict {
        FindingVerdict::Regressed => Verdict::Worse,
        FindingVerdict::Improved => Verdict::Better,
        _ => Verdict::Differs,
    }
}

/// Enters a row that a side could not complete under some seed.
pub(super) fn enter_failure(answer: &mut Answer, name: &str, finding: &Finding) {
    answer.min_exit_code = answer.min_exit_code.max(match finding.verdict {
        FindingVerdict::Unsafe => EXIT_UNSAFE,
        FindingVerdict::Missing => EXIT_TOOL,
        _ => {
            return add_notes(
                &mut answer.notes,
                &[format!("{name}: {}.", finding.reason.as_deref().unwrap_or_default())],
            );
        }
    });
    let name = format!("the counts of {name}");
    answer.judged.enter(RanRow {
        name,
        metrics: Vec::new(),
        why_not: finding.reason.clone(),
        lost_program: false,
    });
}

/// Adds those notes that are new.
pub(super) fn add_notes(notes: &mut Vec<String>, added: &[String]) {
    for note in added {
        if !notes.contains(note) {
            notes.push(note.clone());
        }
    }
}

impl LineCounts {
    /// Returns the cell that says whether any count has changed, or `None` without counts.
    pub(super) fn cell(&self) -> Option<AnswerCell> {
        let verdicts = [Verdict::Worse, Verdict::Better, Verdict::Differs, Verdict::Same];
        let verdict = verdicts
            .into_iter()
            .find(|&verdict| self.metrics.iter().any(|metric| metric.verdict == verdict))?;
        let basis = match verdict {
            Verdict::Same if self.metrics.iter().any(is_cleared) => VerdictBasis::Cleared,
            _ => VerdictBasis::Counts { cause: describe_count_changes(&self.protocol, &self.findings) },
        };
        Some(AnswerCell::new(&self.protocol, COUNTS_COLUMN, verdict, basis))
    }

    /// Returns the cells for the outage after a leader crash and for the sequential flushes, each from the first cluster
    /// that has the metric.
    pub(super) fn simulated_cells(&self) -> impl Iterator<Item = AnswerCell> {
        let columns = [(OUTAGE_COLUMN, metric::RECOVERY_NS), ("flushes", metric::FLUSHES_IN_SEQUENCE)];
        columns.into_iter().filter_map(|(column, key)| {
            let metric = self.metrics.iter().find(|metric| Key::parse(&metric.name).is(key))?;
            let basis = match is_cleared(metric) {
                true => VerdictBasis::Cleared,
                false => VerdictBasis::Simulated {
                    unit: key.quantity().unit,
                    before: metric.a.value,
                    after: metric.b.value,
                },
            };
            Some(AnswerCell::new(&self.protocol, column, metric.verdict, basis))
        })
    }
}

fn is_cleared(metric: &ComparedMetric) -> bool {
    metric.verdict == Verdict::Same && metric.a.value != metric.b.value
}
