//! The one judge of timings. These pure functions decide from a comparison's rounds whether it is a suspect, how many
//! rounds it gets, and its verdicts.
//!
//! Every comparison is screened with a few rounds. A suspect then gets fresh rounds, because the rounds that selected
//! it can't also confirm it.
//!
//! A value is worse if it exceeds its tolerance, and is significant after Holm's correction over the
//! suspects. It has passed if its whole interval is below the tolerance, and is inconclusive otherwise.
//!
//! Noise excuses no quantity. It widens a tolerance by as much as the base differs from itself between rounds.

use std::collections::BTreeMap;

use consensus_bench_data::metric::Key;
use consensus_bench_run::life::{Life, Pause};
use consensus_bench_stats::{Mean, median};

use super::plan::{BRIEF_PAIRS, SIDES, SamplingPlan, Start};
use super::quantity::BlockQuantity;
use super::row_block::Readings;
use super::verdicts::{BenchmarkPairs, has_low_run_delay, judge_all, widened_tolerance};
use crate::shift::{
    DecidingStage, FindingVerdict, Judgement, MIN_PAIRS, Rules, Shift, suggests_change, worsening,
};
use crate::sides::ComparisonError;
use crate::sides::{BASE, HEAD};

/// With fewer fresh pairs, the confidence interval is too imprecise to clear a suspect.
const MIN_PAIRS_TO_CLEAR: usize = 8;
/// With fewer fresh pairs, even a change in every one of them may not be significant after the correction.
const MIN_PAIRS_TO_CONFIRM: usize = 14;
/// Fresh rounds stop once a change would be significant among all quantities, or among this many if that is more.
/// With so strict a bound, testing after every round adds little to the chance of a false alarm (Haybittle and Peto).
const EARLY_STOP_FACTOR: f64 = 50.0;
/// The same for a long life, which has only three quantities and takes seconds.
const EARLY_STOP_FACTOR_OF_LIVES: f64 = 5.0;

/// The blocks of one round, by side.
pub type RoundReadings = Vec<Readings>;

/// The rounds that were measured for a comparison.
#[derive(Clone, Debug, Default)]
pub(crate) struct MeasuredRounds {
    quantities: Vec<BlockQuantity>,
    is_brief: bool,
    screened: Vec<RoundReadings>,
    /// The fresh rounds, or `None` unless the comparison is a suspect.
    confirmed: Option<Vec<RoundReadings>>,
    pub(crate) failed: Option<ComparisonError>,
}

/// The result of a comparison.
#[derive(Clone, Debug, Default)]
pub struct PairedResult {
    /// The verdicts, by the metrics of their quantities.
    pub metrics: BTreeMap<&'static Key, Judgement>,
    /// The medians of both sides, for every metric that their blocks report. A share has its means.
    pub medians: BTreeMap<&'static Key, (f64, f64)>,
    /// The tolerances that noise has widened.
    pub widened: BTreeMap<&'static Key, f64>,
    /// Whether the blocks of base and head have reported a quantity.
    pub reported: BTreeMap<&'static Key, [bool; 2]>,
    /// Whether every request of the head was answered.
    pub head_answered_all: bool,
    /// The reason why some or all verdicts are missing.
    pub failure: Option<ComparisonError>,
    /// The part of the work that its verdicts do not cover.
    pub caveat: Option<String>,
    /// The head's long life, with the pause that has grown most.
    pub head_life: Option<(Life, Option<Pause>)>,
}

/// Decides one comparison for each series of recorded rounds, as if they were being measured. A round begins with
/// the blocks of base and head.
pub fn replay(
    quantities: &[BlockQuantity],
    series: Vec<Vec<RoundReadings>>,
    plan: &SamplingPlan,
) -> Vec<PairedResult> {
    let plan = &SamplingPlan { quantities: quantities.len() * series.len(), ..plan.clone() };
    let replayed = |recorded: Vec<RoundReadings>| {
        let mut rounds = MeasuredRounds::new(quantities.into());
        for mut round in recorded {
            if rounds.next_stage(plan, true).is_none() {
                break;
            }
            round.truncate(SIDES);
            rounds.record(round);
        }
        rounds
    };
    decide(&series.into_iter().map(replayed).collect::<Vec<_>>(), plan)
}

/// Returns the verdict on a change that was suspected before these rounds ran, so that all of them are fresh.
pub fn decide_fresh(
    quantity: BlockQuantity,
    rounds: Vec<RoundReadings>,
    plan: &SamplingPlan,
) -> Option<Judgement> {
    let rounds = MeasuredRounds { confirmed: Some(rounds), ..MeasuredRounds::new(vec![quantity]) };
    decide(&[rounds], plan).pop()?.metrics.remove(quantity.metric)
}

/// Returns the results of all comparisons. The significance level applies to all suspects together.
pub(crate) fn decide(all: &[MeasuredRounds], plan: &SamplingPlan) -> Vec<PairedResult> {
    let of_rounds = all.iter().enumerate();
    let asked: Vec<_> = of_rounds
        .flat_map(|(index, one)| one.applied_quantities(plan).map(move |quantity| (index, quantity)))
        .collect();
    let evidence: Vec<_> =
        asked.iter().map(|(index, quantity)| all[*index].evidence(plan, quantity)).collect();
    let mut results: Vec<_> = all.iter().map(|rounds| rounds.without_verdicts(plan)).collect();
    for ((index, quantity), judged) in asked.into_iter().zip(judge_all(&evidence, plan.seed)) {
        let rounds = &all[index];
        let result = &mut results[index];
        let Some(judged) = judged else { continue };
        // A side that failed or violated safety must not pass on its earlier rounds.
        let broke_off = matches!(
            rounds.failed,
            Some(
                ComparisonError::Base(..)
                    | ComparisonError::Head(..)
                    | ComparisonError::Killed(_)
                    | ComparisonError::Paused
                    | ComparisonError::Stalls(_)
            )
        );
        if !broke_off || judged.verdict == FindingVerdict::Regressed {
            result.metrics.insert(quantity.metric, judged);
        }
    }
    results
}

impl MeasuredRounds {
    /// Creates an empty set of rounds, in which these quantities are judged.
    pub(crate) fn new(quantities: Vec<BlockQuantity>) -> MeasuredRounds {
        MeasuredRounds { quantities, ..MeasuredRounds::default() }
    }

    /// Creates the rounds of a comparison that begins in this way.
    pub(crate) fn starting(start: Start, quantities: Vec<BlockQuantity>) -> MeasuredRounds {
        let confirmed = (start == Start::Suspect).then(Vec::new);
        MeasuredRounds { is_brief: start == Start::Brief, confirmed, ..MeasuredRounds::new(quantities) }
    }

    /// Adds a complete round to the current stage.
    pub(crate) fn record(&mut self, round: RoundReadings) {
        self.confirmed.as_mut().unwrap_or(&mut self.screened).push(round);
    }

    /// Returns the number of rounds in the current stage.
    pub(crate) fn count(&self) -> usize {
        self.deciding_rounds().0.len()
    }

    /// Returns the stage of the next round, or `None` if the comparison needs no more. Without `has_time`, only CPU
    /// time is screened again.
    pub(crate) fn next_stage(&mut self, plan: &SamplingPlan, has_time: bool) -> Option<DecidingStage> {
        let count = self.count();
        if self.failed.is_some() {
            return None;
        }
        if self.confirmed.is_some() {
            let is_open = |(quantity, shift): (BlockQuantity, Shift)| {
                let factor =
                    match BlockQuantity::LIFE_QUANTITIES.iter().any(|of| of.metric == quantity.metric) {
                        true => EARLY_STOP_FACTOR_OF_LIVES,
                        false => EARLY_STOP_FACTOR.max(plan.quantities as f64),
                    };
                count < plan.max_fresh_pairs(looks_changed(&quantity, &shift))
                    && is_unsure(&shift, &plan.rules(&quantity), factor)
            };
            let goes_on = count < MIN_PAIRS_TO_CLEAR || self.shifts(plan).into_iter().any(is_open);
            return goes_on.then_some(DecidingStage::Confirmed);
        }
        if self.is_brief
            && count == BRIEF_PAIRS
            && self.quantities.iter().all(|one| is_within_tolerance(&self.screened, one))
        {
            return None;
        }
        let ends_series = count > 0 && count.is_multiple_of(plan.policy.screen_pairs);
        if count < MIN_PAIRS && !ends_series {
            return Some(DecidingStage::Screened);
        }
        let mut doubts = self.shifts(plan);
        doubts.retain(|(quantity, shift)| may_matter(shift, &plan.rules(quantity)));
        let is_suspect = |(quantity, shift): &(BlockQuantity, Shift)| {
            let worse = worsening(shift, quantity.better);
            let is_obvious = worse.lower > quantity.tolerance || worse.upper < -quantity.tolerance;
            // An estimate that is still beyond the tolerance after the second series is a suspect, however noisy it is.
            let stays_beyond = count > plan.policy.screen_pairs && worse.estimate > quantity.tolerance;
            is_obvious || ends_series && (stays_beyond || suggests_change(shift, &plan.rules(quantity)))
        };
        if doubts.iter().any(is_suspect) {
            self.confirmed = Some(Vec::new());
            return Some(DecidingStage::Confirmed);
        }
        let is_open = |(quantity, _): &(BlockQuantity, Shift)| {
            !ends_series || (has_time || is_cpu(quantity)) && count < plan.max_screen_pairs()
        };
        doubts.iter().any(is_open).then_some(DecidingStage::Screened)
    }

    /// Ends a comparison that wanted further rounds. It fails unless it had enough of them to show a regression.
    pub(crate) fn run_out_of_time(&mut self, plan: &SamplingPlan) {
        let needed = match self.confirmed {
            Some(_) => MIN_PAIRS_TO_CONFIRM.min(plan.policy.confirm_pairs),
            None => plan.policy.screen_pairs,
        };
        if self.count() < needed {
            self.failed = Some(ComparisonError::OutOfTime);
        }
    }

    /// Returns the shifts of the head in the current stage.
    fn shifts(&self, plan: &SamplingPlan) -> Vec<(BlockQuantity, Shift)> {
        let shift = |one| Some((one, self.evidence(plan, &one).shift(plan.seed)?));
        self.applied_quantities(plan).filter_map(shift).collect()
    }

    /// Returns the pairs of a quantity in the deciding rounds, with the rules for judging them.
    fn evidence(&self, plan: &SamplingPlan, quantity: &BlockQuantity) -> BenchmarkPairs {
        let (rounds, stage) = self.deciding_rounds();
        BenchmarkPairs {
            pairs: pairs(rounds, quantity),
            is_share: quantity.is_share(),
            rules: plan.rules(quantity),
            stage,
        }
    }

    /// Returns the quantities with the tolerances under which they are judged. Noise widens that of a share, and on a busy
    /// machine those of rates and response times.
    fn applied_quantities(&self, plan: &SamplingPlan) -> impl Iterator<Item = BlockQuantity> + use<'_> {
        let rounds = self.deciding_rounds().0;
        let blocks = rounds.iter().flatten().map(|readings| &readings.block);
        let is_busy = !has_low_run_delay(blocks, plan.policy.run_delay);

        self.quantities.iter().map(move |&quantity| {
            if !(quantity.is_share() || quantity.needs_quiet && is_busy) {
                return quantity;
            }
            let of_base: Vec<f64> = values(rounds, BASE, &quantity).collect();
            BlockQuantity { tolerance: widened_tolerance(quantity.tolerance, &of_base), ..quantity }
        })
    }

    fn deciding_rounds(&self) -> (&[RoundReadings], DecidingStage) {
        match &self.confirmed {
            Some(confirmed) => (confirmed, DecidingStage::Confirmed),
            None => (&self.screened, DecidingStage::Screened),
        }
    }

    fn without_verdicts(&self, plan: &SamplingPlan) -> PairedResult {
        let medians = |quantity: &BlockQuantity| {
            let (mut base, mut head): (Vec<f64>, Vec<f64>) =
                pairs(self.deciding_rounds().0, quantity).into_iter().unzip();
            // Failures come in few blocks, which a median would leave out.
            let typical = |values: &mut [f64]| match quantity.is_share() {
                true => Mean::of(values).map(|mean| mean.value),
                false => median(values),
            };
            Some((quantity.metric, typical(&mut base).zip(typical(&mut head))?))
        };

        let applied = self.applied_quantities(plan).zip(&self.quantities);
        let widened = applied.filter(|(applied, stated)| applied.tolerance > stated.tolerance);

        let rounds = self.deciding_rounds().0;
        let reported = |quantity: &BlockQuantity| {
            let has_value = |side| values(rounds, side, quantity).any(|value| value > 0.0);
            (quantity.metric, [BASE, HEAD].map(has_value))
        };

        PairedResult {
            medians: BlockQuantity::ALL.iter().chain(&self.quantities).filter_map(medians).collect(),
            widened: widened.map(|(applied, _)| (applied.metric, applied.tolerance)).collect(),
            reported: self.quantities.iter().map(reported).collect(),
            head_answered_all: values(rounds, HEAD, &BlockQuantity::SUCCESS).all(|success| success == 1.0),
            failure: self.failed.clone(),
            ..PairedResult::default()
        }
    }
}

/// Returns whether the interval leaves room for a loss beyond the tolerance, or suggests such a gain.
fn may_matter(shift: &Shift, rules: &Rules) -> bool {
    let worse = worsening(shift, rules.better);
    worse.upper > rules.tolerance
        || worse.estimate < -rules.tolerance
        || worse.lower < -rules.tolerance && suggests_change(shift, rules)
}

/// Returns whether the estimate is beyond the tolerance, in either direction.
fn looks_changed(quantity: &BlockQuantity, shift: &Shift) -> bool {
    worsening(shift, quantity.better).estimate.abs() > quantity.tolerance
}

/// Returns whether a suspect's shift needs another round. A regression must exceed its tolerance by half the distance
/// to its interval's lower end, which is about one standard error. Otherwise a tolerated change would be sampled until
/// its estimate exceeded the tolerance by chance.
fn is_unsure(shift: &Shift, rules: &Rules, early_stop_factor: f64) -> bool {
    let worse = worsening(shift, rules.better);
    let is_significant = shift.p * early_stop_factor <= rules.significance;
    if worse.upper <= rules.tolerance {
        return worse.estimate < -rules.tolerance && !is_significant;
    }
    !(is_significant && worse.estimate.midpoint(worse.lower) > rules.tolerance)
}

/// Returns a quantity's values for base and head, from the rounds in which both have it.
fn pairs(rounds: &[RoundReadings], quantity: &BlockQuantity) -> Vec<(f64, f64)> {
    let value = |round: &RoundReadings, side: usize| round.get(side)?.metric(quantity.metric);
    rounds.iter().filter_map(|round| value(round, BASE).zip(value(round, HEAD))).collect()
}

/// Returns one side's values of a quantity, in the order of the rounds.
fn values(rounds: &[RoundReadings], side: usize, quantity: &BlockQuantity) -> impl Iterator<Item = f64> {
    rounds.iter().filter_map(move |round| round.get(side)?.metric(quantity.metric))
}

/// Returns whether no pair differs by more than the tolerance.
fn is_within_tolerance(rounds: &[RoundReadings], quantity: &BlockQuantity) -> bool {
    pairs(rounds, quantity).into_iter().all(|(base, head)| (head / base - 1.0).abs() <= quantity.tolerance)
}

fn is_cpu(quantity: &BlockQuantity) -> bool {
    [BlockQuantity::CPU.metric, BlockQuantity::WORKLOAD_CPU.metric].contains(&quantity.metric)
}

#[cfg(test)]
pub(crate) mod tests;
