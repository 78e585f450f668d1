//! Derives a verdict from pairs of blocks. These are pure functions over numbers.

use consensus_bench_data::results::Better;
use consensus_bench_stats::{Mean, PairedShift, bootstrap_interval, hodges_lehmann, signed_rank_p};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The signed-rank test gives no interval for fewer pairs.
pub const MIN_PAIRS: usize = 6;
/// The number of resamples for a bootstrap interval.
const RESAMPLES: usize = 400;
/// Quantiles of the normal distribution: the value that a shift must exceed for a p below 0.01, and the margin above it
/// that gives 80 % power.
const Z_SIGNIFICANT: f64 = 2.576;
const Z_POWER: f64 = 0.842;
/// The efficiency of the Hodges-Lehmann estimate relative to the mean, which is 3/π for normally distributed
/// differences (Hollander, Wolfe and Chicken, 3.7).
const EFFICIENCY: f64 = 0.955;
/// The significance level for screening. It is loose, because a false suspicion costs only fresh blocks.
const SUSPICIOUS_P: f64 = 0.1;

/// The rules for judging pairs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rules {
    /// Tolerated relative change.
    pub tolerance: f64,
    /// The largest adjusted p-value that counts as significant.
    pub significance: f64,
    /// The direction in which the metric is better.
    pub better: Better,
}

/// The stage whose blocks are judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecidingStage {
    /// The blocks that every benchmark gets. They alone never establish a regression.
    Screened,
    /// The fresh blocks of a suspect.
    Confirmed,
}

/// The verdict of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FindingVerdict {
    /// A guarantee is violated.
    Unsafe,
    /// Worse than before by more than the tolerance.
    Regressed,
    /// Better than before by more than the tolerance.
    Improved,
    /// Different from the committed value in either direction, so the committed value is out of date.
    Changed,
    /// The change declares the difference, for example by updating the committed counts, so the reviewer decides.
    Declared,
    /// Not worse.
    Passed,
    /// Inconclusive.
    Inconclusive,
    /// There is nothing to compare with, or the row or metric failed or no longer exists.
    Missing,
    /// Only the head has the row or metric.
    New,
}

impl FindingVerdict {
    /// Returns the name used in tables and files.
    pub fn name(self) -> &'static str {
        match self {
            FindingVerdict::Unsafe => "unsafe",
            FindingVerdict::Regressed => "regressed",
            FindingVerdict::Improved => "improved",
            FindingVerdict::Changed => "changed",
            FindingVerdict::Declared => "declared",
            FindingVerdict::Passed => "passed",
            FindingVerdict::Inconclusive => "inconclusive",
            FindingVerdict::Missing => "missing",
            FindingVerdict::New => "new",
        }
    }
}

/// A relative change, measured block by block.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Shift {
    /// Head divided by base, minus 1: the Hodges-Lehmann estimate over the logarithms of the pairs' ratios.
    pub relative: f64,
    /// Lower end of its 95 % interval.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
    /// The two-sided p-value of the signed-rank test, adjusted for the number of suspected changes.
    pub p: f64,
    /// Pairs of blocks.
    pub pairs: usize,
    /// The relative change that this many pairs with this spread detect in 80 of 100 cases.
    pub detectable: f64,
}

/// A verdict with its evidence.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Judgement {
    /// The verdict.
    pub verdict: FindingVerdict,
    /// The shift, with its p-value as it was passed in.
    pub shift: Shift,
}

/// Returns whether a verdict is a regression or an improvement.
pub fn is_change(judged: &Judgement) -> bool {
    matches!(judged.verdict, FindingVerdict::Regressed | FindingVerdict::Improved)
}

/// Returns the shift from the first to the second value of the pairs, with an unadjusted p-value. Returns `None` with
/// fewer than two pairs of positive values.
pub fn shift_of(pairs: &[(f64, f64)], seed: u64) -> Option<Shift> {
    let PairedShift { logs, estimate, interval, p } = PairedShift::new(pairs)?;
    // Of the ratio, because the bootstrap widens positive estimates on a logarithmic scale.
    let of_drawn = |drawn: &[&f64]| {
        let drawn: Vec<f64> = drawn.iter().copied().copied().collect();
        hodges_lehmann(&drawn).unwrap_or(estimate).exp()
    };
    let (lower, upper) = interval.or_else(|| {
        bootstrap_interval(&logs, RESAMPLES, seed, of_drawn).map(|(lower, upper)| (lower.ln(), upper.ln()))
    })?;
    let relative = |log: f64| log.exp_m1();
    Some(Shift {
        relative: relative(estimate),
        lower: relative(lower),
        upper: relative(upper),
        p,
        pairs: logs.len(),
        detectable: relative(detectable(&logs)),
    })
}

/// Returns the shift from the mean of the first values to that of the second, with an unadjusted p-value. Returns `None`
/// with fewer than two pairs, or unless the first mean is positive.
pub(crate) fn shift_of_means(pairs: &[(f64, f64)]) -> Option<Shift> {
    let differences: Vec<f64> = pairs.iter().map(|(first, second)| second - first).collect();
    let first = pairs.iter().map(|(first, _)| first).sum::<f64>() / pairs.len() as f64;
    shift_of_differences(first, &differences)
}

/// Returns the shift by which the mean of these differences moves a positive value.
pub(crate) fn shift_of_differences(base: f64, differences: &[f64]) -> Option<Shift> {
    let Mean { value, error, margin } = Mean::of(differences).filter(|_| base > 0.0)?;
    Some(Shift {
        relative: value / base,
        lower: (value - margin) / base,
        upper: (value + margin) / base,
        p: signed_rank_p(differences),
        pairs: differences.len(),
        detectable: (Z_SIGNIFICANT + Z_POWER) * error / base,
    })
}

/// Returns the shift that is significant in 80 of 100 cases, for roughly normal differences.
fn detectable(logs: &[f64]) -> f64 {
    let count = logs.len() as f64;
    let mean = logs.iter().sum::<f64>() / count;
    let variance = logs.iter().map(|log| (log - mean).powi(2)).sum::<f64>() / (count - 1.0);
    let standard_error = (variance / count / EFFICIENCY).sqrt();
    // Student's quantiles by the first term of their expansion (Fisher and Cornish 1960), because the variance
    // is estimated too.
    let student = |z: f64| z * (1.0 + (z * z + 1.0) / (4.0 * (count - 1.0)));
    (student(Z_SIGNIFICANT) + student(Z_POWER)) * standard_error
}

/// Returns whether the screening blocks suggest a change. Only fresh blocks can tell whether it is due to chance.
pub(crate) fn suggests_change(shift: &Shift, rules: &Rules) -> bool {
    shift.p <= SUSPICIOUS_P && shift.relative.abs() > rules.tolerance / 2.0
}

/// Returns the verdict on a shift. Only the confirmation stage can report a regression or an improvement, because
/// suspects were selected by their screening blocks.
pub fn judge(shift: Shift, rules: &Rules, stage: DecidingStage) -> Judgement {
    let worse = worsening(&shift, rules.better);
    let certain = stage == DecidingStage::Confirmed && shift.p <= rules.significance;
    let verdict = if certain && worse.lower > 0.0 && worse.estimate > rules.tolerance {
        FindingVerdict::Regressed
    } else if certain && worse.upper < 0.0 && -worse.estimate > rules.tolerance {
        FindingVerdict::Improved
    } else if worse.upper <= rules.tolerance {
        FindingVerdict::Passed
    } else {
        FindingVerdict::Inconclusive
    };
    Judgement { verdict, shift }
}

/// A shift, oriented so that positive values are worse.
pub(crate) struct Worsening {
    pub(crate) estimate: f64,
    pub(crate) lower: f64,
    pub(crate) upper: f64,
}

/// Orients a shift so that halving a throughput is as bad as doubling a time: a throughput of 1 / (1 + x) counts as
/// worse by x.
pub(crate) fn worsening(shift: &Shift, better: Better) -> Worsening {
    let inverse = |relative: f64| (1.0 + relative).max(0.0).recip() - 1.0;
    match better {
        Better::Higher => Worsening {
            estimate: inverse(shift.relative),
            lower: inverse(shift.upper),
            upper: inverse(shift.lower),
        },
        Better::Lower | Better::Neither => {
            Worsening { estimate: shift.relative, lower: shift.lower, upper: shift.upper }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    const RULES: Rules = Rules { tolerance: 0.05, significance: 0.01, better: Better::Lower };

    /// Returns pairs with a shared noise of 50 % and an independent noise of `spread`. The second value is larger by
    /// `by`.
    fn pairs(count: usize, by: f64, spread: f64, seed: u64) -> Vec<(f64, f64)> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut normal = |sd: f64| sd * ((0..12).map(|_| random.random::<f64>()).sum::<f64>() - 6.0);
        (0..count)
            .map(|_| {
                let shared = normal(0.5).exp();
                (shared * normal(spread).exp(), (1.0 + by) * shared * normal(spread).exp())
            })
            .collect()
    }

    fn verdict(by: f64, spread: f64, rules: &Rules, stage: DecidingStage) -> FindingVerdict {
        judge(shift_of(&pairs(24, by, spread, 3), 1).unwrap(), rules, stage).verdict
    }

    #[test]
    fn only_a_change_beyond_the_tolerance_is_reported() {
        let of = |by, spread| verdict(by, spread, &RULES, DecidingStage::Confirmed);
        assert_eq!(of(0.1, 0.01), FindingVerdict::Regressed);
        assert_eq!(of(-0.1, 0.01), FindingVerdict::Improved);
        assert_eq!(of(0.02, 0.01), FindingVerdict::Passed);
        assert_eq!(of(0.0, 0.3), FindingVerdict::Inconclusive);
    }

    #[test]
    fn screening_alone_reports_no_regression_or_improvement() {
        let of = |by| verdict(by, 0.01, &RULES, DecidingStage::Screened);
        assert_eq!(of(0.1), FindingVerdict::Inconclusive);
        assert_eq!(of(-0.1), FindingVerdict::Passed);
        let shift = |by| shift_of(&pairs(10, by, 0.01, 3), 1).unwrap();
        assert!(suggests_change(&shift(0.1), &RULES) && suggests_change(&shift(-0.1), &RULES));
        assert!(!suggests_change(&shift(0.0), &RULES));
    }

    #[test]
    fn lower_throughput_is_worse() {
        let rules = Rules { better: Better::Higher, ..RULES };
        assert_eq!(verdict(-0.1, 0.01, &rules, DecidingStage::Confirmed), FindingVerdict::Regressed);
        assert_eq!(verdict(0.12, 0.01, &rules, DecidingStage::Confirmed), FindingVerdict::Improved);
    }

    #[test]
    fn shift_cancels_noise_shared_within_a_pair() {
        let shift = shift_of(&pairs(24, 0.1, 0.02, 5), 1).unwrap();
        assert!((shift.relative - 0.1).abs() < 0.02 && shift.lower < 0.1 && shift.upper > 0.1, "{shift:?}");
        assert!(shift.lower < shift.relative && shift.relative < shift.upper && shift.pairs == 24);
        assert_eq!(shift_of(&[(1.0, 2.0)], 1), None);
        assert_eq!(shift_of(&[(0.0, 2.0), (1.0, f64::NAN), (-1.0, 1.0)], 1), None);
    }

    #[test]
    fn two_pairs_that_both_rise_a_little_leave_room_for_no_change() {
        let shift = shift_of(&[(1.0, 1.0001), (1.0, 1.006)], 1).unwrap();
        assert!(shift.lower < 0.0 && shift.upper < 0.05, "{shift:?}");
    }

    #[test]
    fn detectable_shift_has_about_80_percent_power() {
        let spread = 0.05;
        let sizes: Vec<f64> =
            (0..40).map(|seed| shift_of(&pairs(24, 0.0, spread, seed), 1).unwrap().detectable).collect();
        let detectable = sizes.iter().sum::<f64>() / sizes.len() as f64;
        let found = (0..200)
            .filter(|seed| shift_of(&pairs(24, detectable, spread, 1_000 + seed), 1).unwrap().p <= 0.01)
            .count();
        assert!((140..=178).contains(&found), "{found} of 200 at {detectable}");
    }
}
