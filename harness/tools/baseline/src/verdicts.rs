//! Converts the results of comparisons to grid cells and to the verdicts of a row.

use consensus_bench_compare::answer::{AnswerCell, VerdictBasis};
use consensus_bench_compare::{RanMetric, RelativeChange, Verdict};
use consensus_bench_gate::report::FindingVerdict;
use consensus_bench_paired::{BlockQuantity, PairedComparison, PairedResult};

use super::questions::QuantityColumn;

/// Returns a quantity's cell, and its verdict for the row if it has one. `compared` is `None` if both sides are the same
/// program.
pub(super) fn cell_and_metric(
    line: &str,
    asked: &QuantityColumn,
    compared: Option<(&PairedComparison, &PairedResult)>,
) -> (AnswerCell, Option<RanMetric>) {
    let (verdict, basis, pairs) = match compared {
        None => (Verdict::Same, VerdictBasis::SameProgram, 0),
        // The comparison has the tolerance that was applied, which is wider for a server.
        Some((spec, result)) => {
            let applied = spec.quantities.iter().find(|one| one.metric == asked.quantity.metric);
            verdict_and_basis(applied.unwrap_or(&asked.quantity), result)
        }
    };
    let (change, interval) = match basis {
        VerdictBasis::Blocks { change, interval, .. } => (change, interval),
        _ => (0.0, RelativeChange { lower: 0.0, upper: 0.0 }),
    };
    // A quantity omitted because the machine was busy is no reason to fail: it was measured, but is inconclusive.
    let metric = (basis != VerdictBasis::LeftOut).then(|| RanMetric {
        name: asked.metric.clone(),
        ratio: 1.0 + change,
        change: interval,
        pairs,
        verdict,
    });
    (AnswerCell::new(line, &asked.column, verdict, basis), metric)
}

pub(super) fn verdict_and_basis(
    quantity: &BlockQuantity,
    result: &PairedResult,
) -> (Verdict, VerdictBasis, usize) {
    let (Some(judged), Some(&(before, _))) =
        (result.metrics.get(quantity.metric), result.medians.get(quantity.metric))
    else {
        let was_busy = result.was_busy && quantity.needs_quiet && result.failure.is_none();
        return (Verdict::Unknown, if was_busy { VerdictBasis::Busy } else { VerdictBasis::LeftOut }, 0);
    };
    let verdict = match judged.verdict {
        FindingVerdict::Regressed => Verdict::Worse,
        FindingVerdict::Improved => Verdict::Better,
        FindingVerdict::Passed => Verdict::Same,
        _ => Verdict::Unknown,
    };
    let (shift, unit, tolerance) = (judged.shift, quantity.unit, quantity.tolerance);
    let interval = RelativeChange { lower: shift.lower, upper: shift.upper };
    (verdict, VerdictBasis::Blocks { unit, before, change: shift.relative, interval, tolerance }, shift.pairs)
}
