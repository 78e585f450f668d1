//! The grid cells that come from virtual time: all counts, the outage and the flushes.

use consensus_bench_compare::answer::{AnswerCell, VerdictBasis};
use consensus_bench_compare::{ComparedMetric, ComparedRow, Verdict};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Class;
use consensus_bench_data::row::Row;
use consensus_bench_gate::gate::output::describe_count_changes;
use consensus_bench_gate::report::{Finding, FindingVerdict, VerdictEffect};

use super::questions::OUTAGE_COLUMN;

/// The rows in virtual time that belong to one line of the grid.
pub(super) type VirtualRows<'a> = [(&'a Row, &'a ComparedRow)];

/// Returns the cell that says whether any count has changed, and names the most basic one that has. Returns `None`
/// without counts.
pub(super) fn counts_cell(line: &str, rows: &VirtualRows) -> Option<AnswerCell> {
    let all = Vec::from_iter(
        rows.iter().flat_map(|&(row, compared)| exact_metrics(compared).map(move |one| (row, one))),
    );
    let verdicts = [Verdict::Worse, Verdict::Better, Verdict::Differs, Verdict::Same];
    let verdict =
        verdicts.into_iter().find(|&verdict| all.iter().any(|(_, metric)| metric.verdict == verdict))?;
    let findings = Vec::from_iter(all.iter().filter_map(|(row, metric)| count_finding(row, metric)));
    let cause = describe_count_changes(&rows[0].0.protocol, &findings);
    Some(AnswerCell::new(line, "counts", verdict, VerdictBasis::Counts { cause }))
}

/// Returns the cells for the outage after a leader crash and for the sequential flushes, each from the first cluster
/// that has the metric.
pub(super) fn simulated_cells(line: &str, rows: &VirtualRows) -> Vec<AnswerCell> {
    let cell = |(column, key, unit)| {
        let mut metrics = rows.iter().flat_map(|(_, compared)| exact_metrics(compared));
        let metric = metrics.find(|metric| Key::parse(&metric.name).is(key))?;
        Some(AnswerCell::new(
            line,
            column,
            metric.verdict,
            VerdictBasis::Simulated { unit, before: metric.a.value, after: metric.b.value },
        ))
    };
    [(OUTAGE_COLUMN, metric::RECOVERY_NS, "ns"), ("flushes", metric::FLUSHES_IN_SEQUENCE, "1")]
        .into_iter()
        .filter_map(cell)
        .collect()
}

fn exact_metrics(row: &ComparedRow) -> impl Iterator<Item = &ComparedMetric> {
    row.metrics.iter().filter(|metric| metric.class == Class::Exact)
}

/// Returns the finding that the gate would report for a changed count.
fn count_finding(row: &Row, metric: &ComparedMetric) -> Option<Finding> {
    let verdict = match metric.verdict {
        Verdict::Worse => FindingVerdict::Regressed,
        Verdict::Better => FindingVerdict::Improved,
        Verdict::Differs => FindingVerdict::Changed,
        Verdict::Same | Verdict::Unknown => return None,
    };
    Some(Finding {
        metric: metric.name.clone(),
        unit: metric.unit.clone(),
        better: metric.better,
        verdict,
        base: Some(metric.a.value),
        head: Some(metric.b.value),
        ..Finding::about(&format!("{}/{}", row.plan.name, row.protocol), VerdictEffect::Block)
    })
}
