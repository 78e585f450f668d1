//! Derives verdicts on many benchmarks at once from rounds of blocks. These are pure functions.

use consensus_bench_stats as stats;

use super::block::Block;
use crate::shift::{DecidingStage, Judgement, Rules, Shift, judge, shift_of, shift_of_means};

/// The largest factor by which noise widens a tolerance. With more noise, a value stays inconclusive.
const MAX_WIDENING: f64 = 2.0;

/// The pairs of a benchmark, and the rules for judging them.
pub(crate) struct BenchmarkPairs {
    /// A metric of the base and of another side, round by round.
    pub(crate) pairs: Vec<(f64, f64)>,
    /// Whether the metric is a share of the requests, which counts in every block alike.
    pub(crate) is_share: bool,
    pub(crate) rules: Rules,
    pub(crate) stage: DecidingStage,
}

impl BenchmarkPairs {
    /// Returns the shift from the base to the other side, with an unadjusted p-value.
    pub(crate) fn shift(&self, seed: u64) -> Option<Shift> {
        if self.is_share { shift_of_means(&self.pairs) } else { shift_of(&self.pairs, seed) }
    }
}

/// Returns a tolerance that also allows the usual change between two successive values of the base.
pub(crate) fn widened_tolerance(tolerance: f64, of_base: &[f64]) -> f64 {
    let successive: Vec<(f64, f64)> = of_base.windows(2).map(|pair| (pair[0], pair[1])).collect();
    let steps = stats::log_ratios(&successive);
    let mean_square = steps.iter().map(|step| step * step).sum::<f64>() / steps.len().max(1) as f64;

    let factor = mean_square.sqrt().exp().min(MAX_WIDENING);
    tolerance + (1.0 + tolerance) * (factor - 1.0)
}

/// Returns whether the median block's threads waited for a core for less than the fraction `run_delay` of the time.
pub(crate) fn has_low_run_delay<'a>(blocks: impl Iterator<Item = &'a Block>, run_delay: f64) -> bool {
    let mut delays: Vec<f64> = blocks.filter_map(|block| block.run_delay).collect();
    stats::median(&mut delays).is_some_and(|delay| delay < run_delay)
}

/// Returns the verdict on each benchmark, or `None` for one without enough pairs. The p-values of the confirmation
/// stage are adjusted for multiple comparisons (Holm's correction).
pub(crate) fn judge_all(all: &[BenchmarkPairs], seed: u64) -> Vec<Option<Judgement>> {
    let shifts: Vec<Option<Shift>> = all.iter().map(|one| one.shift(seed)).collect();
    let p_of_suspects: Vec<f64> = all
        .iter()
        .zip(&shifts)
        .filter(|(one, _)| one.stage == DecidingStage::Confirmed)
        .map(|(_, shift)| shift.map_or(1.0, |shift| shift.p))
        .collect();
    let mut adjusted = stats::holm(&p_of_suspects).into_iter();
    let mut judged = |(one, shift): (&BenchmarkPairs, Option<Shift>)| {
        let p = if one.stage == DecidingStage::Confirmed { adjusted.next() } else { None };
        let shift = shift.map(|shift| Shift { p: p.unwrap_or(shift.p), ..shift })?;
        Some(judge(shift, &one.rules, one.stage))
    };
    all.iter().zip(shifts).map(&mut judged).collect()
}
