//! Converts the results of comparisons to grid cells and to the verdicts of a row.

use consensus_bench_compare::answer::{Basis, Cell};
use consensus_bench_compare::{Change, RanMetric, Verdict};
use consensus_bench_gate::report::FindingVerdict;
use consensus_bench_paired::PairedResult;

use super::questions::QuantityColumn;

/// Returns a quantity's cell, and its verdict for the row if it has one. `result` is `None` if both sides are the same
/// program.
pub(super) fn cell_and_metric(
    line: &str,
    asked: &QuantityColumn,
    result: Option<&PairedResult>,
) -> (Cell, Option<RanMetric>) {
    let (verdict, basis, pairs) = match result {
        None => (Verdict::Same, Basis::SameProgram, 0),
        Some(result) => verdict_and_basis(asked, result),
    };
    let (change, interval) = match basis {
        Basis::Blocks { change, interval, .. } => (change, interval),
        _ => (0.0, Change { lower: 0.0, upper: 0.0 }),
    };
    // A quantity omitted because the machine was busy is no reason to fail: it was measured, but is inconclusive.
    let metric = (basis != Basis::LeftOut).then(|| RanMetric {
        name: asked.metric.clone(),
        ratio: 1.0 + change,
        change: interval,
        pairs,
        verdict,
    });
    (Cell::new(line, &asked.column, verdict, basis), metric)
}

fn verdict_and_basis(
    QuantityColumn { quantity, .. }: &QuantityColumn,
    result: &PairedResult,
) -> (Verdict, Basis, usize) {
    let (Some(judged), Some(&(before, _))) =
        (result.metrics.get(quantity.metric), result.medians.get(quantity.metric))
    else {
        let was_busy = result.was_busy && quantity.needs_quiet && result.failure.is_none();
        return (Verdict::Unknown, if was_busy { Basis::Busy } else { Basis::LeftOut }, 0);
    };
    let verdict = match judged.verdict {
        FindingVerdict::Regressed => Verdict::Worse,
        FindingVerdict::Improved => Verdict::Better,
        FindingVerdict::Passed => Verdict::Same,
        _ => Verdict::Unknown,
    };
    let (shift, unit, tolerance) = (judged.shift, quantity.unit, quantity.tolerance);
    let interval = Change { lower: shift.lower, upper: shift.upper };
    (verdict, Basis::Blocks { unit, before, change: shift.relative, interval, tolerance }, shift.pairs)
}
