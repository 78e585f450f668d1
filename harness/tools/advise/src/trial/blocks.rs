//! The blocks of two settings, and the verdict on them. A round with a disturbed block does not count towards the
//! verdict.

use std::collections::BTreeMap;

use consensus_bench_compare::shift::{FindingVerdict, MIN_PAIRS};
use consensus_bench_compare::sides::{BASE, HEAD};
use consensus_bench_compare::timings::{BlockQuantity, Readings, SamplingPlan, SamplingPolicy, decide_fresh};
use consensus_bench_data::metric;
use consensus_bench_data::results::Effect;
use consensus_bench_stats::{PairedShift, median};
use consensus_bench_table::quantity::share;

use super::reasons::count_alike;
use super::{P99Target, Sample, SideBySide, Trial, TrialVerdict};

/// The metric that latency targets apply to.
const P99: &str = metric::RESPONSE_NS_P99.name();

/// The significance level of a trial. A trial asks whether there is any gain, so it has no tolerance.
pub const SIGNIFICANCE: f64 = 0.05;

/// A block of each side, or `None` where the cluster did not commit.
type BlockPair = [Option<Sample>; 2];

/// The blocks that have been measured so far.
#[derive(Default)]
pub(super) struct Blocks {
    pub(super) rounds: Vec<BlockPair>,
    pub(super) failed: [usize; 2],
    pub(super) last_failure: [Option<String>; 2],
}

impl Blocks {
    /// Returns whether to run another round, either a planned one or a replacement for a disturbed one. Rounds are
    /// replaced only while twice the planned number could still give an interval, and not at all if every round was
    /// disturbed.
    pub(super) fn wants_round(&self, planned: usize) -> bool {
        let ran = self.rounds.len();
        let undisturbed = self.undisturbed().count();
        let is_in_reach = undisturbed + (2 * planned).saturating_sub(ran) >= MIN_PAIRS;
        ran < planned || (planned >= MIN_PAIRS && (1..MIN_PAIRS).contains(&undisturbed) && is_in_reach)
    }

    fn undisturbed(&self) -> impl Iterator<Item = &BlockPair> {
        self.rounds.iter().filter(|round| round.iter().flatten().all(|block| block.disturbed.is_empty()))
    }

    /// Judges the undisturbed rounds. If they are too few, the numbers cover all rounds but lead to no verdict.
    pub(super) fn judge(&self, trial: &Trial, refused: Option<String>) -> SideBySide {
        let undisturbed: Vec<_> = self.undisturbed().collect();
        let decides = undisturbed.len() >= MIN_PAIRS.min(self.rounds.len());
        let counted = if decides { undisturbed } else { self.rounds.iter().collect() };
        let basis = |pairs: usize| {
            let time = if trial.is_virtual() { "virtual time" } else { "real time" };
            match self.rounds.len() - counted.len() {
                0 => format!("{pairs} pairs of blocks in {time}"),
                left_out => format!("{pairs} pairs of blocks in {time}, excluding {left_out} disturbed"),
            }
        };
        let effects: Vec<_> =
            Sample::METRICS.iter().filter_map(|(name, _)| effect_on(name, &counted, basis)).collect();
        let goal = trial.goal.metric();
        let side = |side: usize| counted.iter().filter_map(|round| round[side].clone()).collect();
        let mut found = SideBySide {
            verdict: TrialVerdict::Undecided,
            effect: effects.iter().find(|effect| effect.metric == goal).cloned(),
            effects,
            p: PairedShift::new(&metric_pairs(goal, &counted)).map_or(1.0, |shift| shift.p),
            rounds: self.rounds.len(),
            failed: self.failed,
            disturbed: self.disturbances(),
            base: side(BASE),
            changed: side(HEAD),
        };
        if let Some(reason) = refused.or_else(|| self.describe_extra_failures()) {
            found.verdict = TrialVerdict::Refused { reason };
        } else if decides {
            found.verdict = verdict(trial, &found, &counted);
        }
        found
    }

    fn disturbances(&self) -> BTreeMap<String, usize> {
        let blocks = self.rounds.iter().flatten().flatten();
        count_alike(blocks.flat_map(|block| &block.disturbed).map(String::as_str))
    }

    /// Returns a reason to refuse the change if it failed more often than the base. The pairs do not show this, because
    /// they include only rounds in which both sides committed.
    fn describe_extra_failures(&self) -> Option<String> {
        let [base, changed] = self.failed;
        let rounds = self.rounds.len();
        (changed > base).then(|| {
            let how = self.last_failure[HEAD].as_deref().unwrap_or("no reason given");
            format!(
                "it does not commit in {changed} of {rounds} rounds, compared with {base} without the change: {how}"
            )
        })
    }
}

fn metric_pairs(metric: &str, rounds: &[&BlockPair]) -> Vec<(f64, f64)> {
    let of = |block: &Option<Sample>| block.as_ref()?.metric(metric);
    rounds.iter().filter_map(|round| of(&round[BASE]).zip(of(&round[HEAD]))).collect()
}

/// Returns the change's effect on a metric: the Hodges-Lehmann estimate over the logarithms of the pairs' ratios, with
/// the interval of the signed-rank test.
fn effect_on(metric: &str, rounds: &[&BlockPair], basis: impl Fn(usize) -> String) -> Option<Effect> {
    let shift = PairedShift::new(&metric_pairs(metric, rounds))?;
    let [ratio, lower, upper] = shift.ratio()?;
    Some(Effect { metric: metric.into(), ratio, lower, upper, basis: basis(shift.logs.len()) })
}

/// Returns the verdict on a metric, from its values without and with the change. The change was chosen before its trial,
/// so all rounds are fresh.
pub fn verdict_on(metric: &str, pairs: &[(f64, f64)]) -> TrialVerdict {
    let policy = SamplingPolicy {
        significance: SIGNIFICANCE,
        screen_pairs: 0,
        confirm_pairs: pairs.len(),
        block_ms: 0.0,
        run_delay: 0.0,
    };
    let judged = BlockQuantity::ALL.into_iter().find(|one| one.metric.name() == metric).and_then(|one| {
        let round =
            |&(base, head): &(f64, f64)| [base, head].map(|value| Readings::of([(one.metric, value)])).into();
        // Disturbed rounds are left out already.
        let quantity = BlockQuantity { tolerance: 0.0, needs_quiet: false, ..one };
        decide_fresh(quantity, pairs.iter().map(round).collect(), &SamplingPlan::new(policy, 0))
    });
    match judged.map(|judged| judged.verdict) {
        Some(FindingVerdict::Improved) => TrialVerdict::Better,
        Some(FindingVerdict::Regressed) => TrialVerdict::Worse,
        _ => TrialVerdict::Undecided,
    }
}

fn verdict(trial: &Trial, found: &SideBySide, rounds: &[&BlockPair]) -> TrialVerdict {
    if let Some(reason) = describe_missed_target(trial, found).or_else(|| describe_lost_requests(found)) {
        return TrialVerdict::Refused { reason };
    }
    if found.effect.is_none() {
        // Six failures in six rounds without the change, and none with it, are unlikely enough by chance for the
        // interval's confidence level.
        let only_changed_serves = found.failed == [found.rounds, 0];
        let enough = found.rounds >= MIN_PAIRS;
        return if only_changed_serves && enough { TrialVerdict::Better } else { TrialVerdict::Undecided };
    }
    // Meeting the latency target takes precedence over the goal, provided that the p99 improved significantly.
    let missed = trial.target.is_some_and(|target| found.base_misses(target).is_some());
    let on = |metric| verdict_on(metric, &metric_pairs(metric, rounds));
    if missed && on(P99) == TrialVerdict::Better { TrialVerdict::Better } else { on(trial.goal.metric()) }
}

/// Returns a reason to refuse a change that answers fewer requests. Dropping some would make the others faster.
fn describe_lost_requests(found: &SideBySide) -> Option<String> {
    let success = |samples: &[Sample]| median(&mut samples.iter().map(|one| one.success).collect::<Vec<_>>());
    let base = success(&found.base)?;
    let changed = success(&found.changed)?;

    (changed < base - BlockQuantity::SUCCESS.tolerance).then(|| {
        format!(
            "it answers {} of the requests, compared with {} without the change",
            share(changed),
            share(base)
        )
    })
}

fn describe_missed_target(trial: &Trial, found: &SideBySide) -> Option<String> {
    let target = trial.target?;
    let p99 = p99_if_missed(target, &found.changed)?;
    let without = match found.base_misses(target) {
        Some(p99) => format!(", and {:.3} ms without the change", p99 / 1e6),
        None => String::new(),
    };
    Some(format!("misses {target}: p99 reaches {:.3} ms{without}", p99 / 1e6))
}

/// Returns the median of the blocks' 99th percentiles, if it misses the latency target.
pub(super) fn p99_if_missed(target: P99Target, samples: &[Sample]) -> Option<f64> {
    metric_median(samples, P99).filter(|&p99| p99 >= target.below_ns)
}

pub(super) fn metric_median(samples: &[Sample], metric: &str) -> Option<f64> {
    median(&mut samples.iter().filter_map(|sample| sample.metric(metric)).collect::<Vec<_>>())
}

#[cfg(test)]
pub(super) mod tests;
