//! Decides comparisons from their rounds: which are suspects, how many fresh rounds they get, and the verdicts.
//! Comparisons of baselines, programs and protocols, and the gate, all use these pure functions.

use std::collections::BTreeMap;

use consensus_bench_data::child::ChildError;
use consensus_bench_data::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_data::metric::Key;
use consensus_bench_run::life::{Life, Pause};
use consensus_bench_stats::median;
use thiserror::Error;

use crate::comparison::{BASE, COPY, HEAD, SamplingPlan};
use crate::interleave::{self, ScreeningResult};
use crate::judge::{
    DecidingStage, FindingVerdict, Judgement, MIN_PAIRS, Shift, judge, pairs_to_detect, shift_of,
    suggests_change, suspicious,
};
use crate::quantity::BlockQuantity;
use crate::row_block::Readings;
use crate::verdicts::{BenchmarkPairs, has_low_run_delay, judge_all};

/// The fraction of a suspect's change that fresh rounds must be able to detect. Chance may have inflated the first
/// estimate.
const DETECTABLE_FRACTION: f64 = 0.7;
/// With fewer fresh pairs, the confidence interval is too imprecise to clear a suspect.
const MIN_PAIRS_TO_CLEAR: usize = 8;
/// The smallest change to detect when the tolerance is zero. A smaller one would take hours on most machines.
const MIN_DETECTED_CHANGE: f64 = 0.01;

/// Extra rounds stop once a change would be significant among this many quantities. With so strict a bound, testing
/// after every round adds little to the chance of a false alarm (Haybittle and Peto).
const EARLY_STOP_FACTOR: f64 = 50.0;

/// The blocks of one round, by side.
pub type RoundReadings = Vec<Readings>;

/// The rounds that were measured for a comparison.
#[derive(Clone, Debug, Default)]
pub struct MeasuredRounds {
    quantities: Vec<BlockQuantity>,
    pub(super) screened: Vec<RoundReadings>,
    /// The fresh rounds, or `None` unless the comparison is a suspect.
    confirmed: Option<Vec<RoundReadings>>,
    pub(super) failed: Option<ComparisonError>,
    /// The exit code for the head's failure or violation, or 0 without one.
    pub(super) exit_code: u8,
}

/// The reason why a comparison lacks some or all of its verdicts.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ComparisonError {
    /// The user interrupted the comparison.
    #[error("interrupted")]
    Interrupted,
    /// The program of the base or its copy failed, for this reason.
    #[error("A can't be run: {0}")]
    Base(String),
    /// The program of the head failed, for this reason.
    #[error("B can't be run: {0}")]
    Head(String),
    /// A long life ended before the cluster had aged.
    #[error("it commits too slowly to finish the long life within the time limit")]
    TooSlow,
}

/// The result of a comparison.
#[derive(Clone, Debug, Default)]
pub struct PairedResult {
    /// The verdicts, by the metrics of their quantities.
    pub metrics: BTreeMap<&'static Key, Judgement>,
    /// The medians of both sides, for every metric that their blocks report.
    pub medians: BTreeMap<&'static Key, (f64, f64)>,
    /// Whether the machine was too busy for some of its quantities.
    pub was_busy: bool,
    /// Any other reason why some or all verdicts are missing.
    pub failure: Option<ComparisonError>,
    /// The exit code for the head's failure or violation, or 0 without one.
    pub exit_code: u8,
    /// The part of the work that its verdicts do not cover.
    pub caveat: Option<String>,
    /// The head's long life, with the pause that has grown most.
    pub head_life: Option<(Life, Option<Pause>)>,
}

impl PairedResult {
    /// Returns the outcome of a comparison in which a side could not be run.
    pub(super) fn failed(side: usize, error: &ChildError) -> PairedResult {
        let why = match error {
            ChildError::Interrupted => ComparisonError::Interrupted,
            error if side == HEAD => ComparisonError::Head(error.reason()),
            error => ComparisonError::Base(error.reason()),
        };
        let exit_code = match error {
            ChildError::Unsafe { .. } if side == HEAD => EXIT_UNSAFE,
            ChildError::Failed { .. } | ChildError::NotStarted { .. } if side == HEAD => EXIT_TOOL,
            _ => EXIT_OK,
        };
        PairedResult { failure: Some(why), exit_code, ..PairedResult::default() }
    }
}

/// The verdict on one quantity for one side of a comparison.
pub struct QuantityVerdict<'a> {
    /// The index of the comparison.
    pub comparison: usize,
    /// The quantity.
    pub quantity: &'a BlockQuantity,
    /// The verdict, or `None` without enough pairs.
    pub judged: Option<Judgement>,
}

impl MeasuredRounds {
    /// Creates an empty set of rounds, in which these quantities are judged.
    pub fn new(quantities: Vec<BlockQuantity>) -> MeasuredRounds {
        MeasuredRounds { quantities, ..MeasuredRounds::default() }
    }

    /// Adds a complete round.
    pub fn record(&mut self, stage: interleave::RoundPurpose, round: RoundReadings) {
        match stage {
            interleave::RoundPurpose::Confirm => self.confirmed.get_or_insert_default().push(round),
            _ => self.screened.push(round),
        }
    }

    /// Marks the comparison as a suspect, so that only fresh rounds decide, even if none was completed.
    pub(super) fn mark_suspect(&mut self) {
        self.confirmed.get_or_insert_default();
    }

    /// Classifies the comparison by its screening rounds. When time is up, or after many rounds, only CPU time can keep
    /// it open.
    pub fn look(&self, plan: &SamplingPlan, has_time: bool) -> ScreeningResult {
        let mut look = ScreeningResult::Clear;
        for (quantity, shift) in self.screened_shifts(plan) {
            if self.is_suspect(plan, quantity, &shift) {
                return ScreeningResult::Suspect;
            }
            let may_go_on = has_time && self.screened.len() < plan.max_screen_pairs(false);
            if suspicious(&shift, &plan.rules(quantity)) && (may_go_on || is_cpu(quantity)) {
                look = ScreeningResult::Open;
            }
        }
        look
    }

    /// Returns the number of fresh rounds needed, given the spread of the screening rounds.
    pub fn confirm_rounds_needed(&self, plan: &SamplingPlan) -> usize {
        let suspects = self.screened_shifts(plan).filter(|(one, shift)| self.is_suspect(plan, one, shift));
        let needed = suspects.map(|(quantity, shift)| {
            let to_show =
                (DETECTABLE_FRACTION * shift.relative.abs()).max(quantity.tolerance).max(MIN_DETECTED_CHANGE);
            let (fewest, most) = plan.fresh_pair_limits(is_cpu(quantity));
            (pairs_to_detect(&shift, to_show).ceil() as usize).clamp(fewest, most)
        });
        needed.max().unwrap_or(plan.policy.confirm_pairs)
    }

    /// Returns whether the comparison needs no more rounds. Screening rounds predict poorly how many rounds CPU time
    /// needs, so it gets fresh ones for as long as it is uncertain.
    pub(super) fn is_decided(&self, plan: &SamplingPlan) -> bool {
        let is_unsure = |quantity: &BlockQuantity| {
            let shift = shift_of(&self.evidence(plan, quantity, [BASE, HEAD]).pairs, plan.seed);
            shift.is_some_and(|shift| is_unsure(&shift, quantity.tolerance, plan.policy.significance))
        };
        let planned = || self.confirm_rounds_needed(plan).min(plan.policy.confirm_pairs);
        let has_planned = self.confirmed.as_ref().is_some_and(|fresh| fresh.len() >= planned());
        self.is_cleared(plan)
            || has_planned && !self.judgeable_quantities(plan).filter(|one| is_cpu(one)).any(is_unsure)
    }

    /// Returns whether the deciding rounds so far exclude every relevant change. Stopping at that point can't cause a
    /// false alarm.
    fn is_cleared(&self, plan: &SamplingPlan) -> bool {
        let Some(fresh) = &self.confirmed else {
            return self.screened.len() >= MIN_PAIRS && self.look(plan, true) == ScreeningResult::Clear;
        };
        let is_cleared = |quantity: &BlockQuantity| {
            let BenchmarkPairs { pairs, rules, stage } = self.evidence(plan, quantity, [BASE, HEAD]);
            shift_of(&pairs, plan.seed).is_some_and(|shift| {
                judge(shift, &rules, stage).verdict == FindingVerdict::Passed
                    && shift.relative.abs() <= rules.tolerance
            })
        };
        fresh.len() >= MIN_PAIRS_TO_CLEAR && self.judgeable_quantities(plan).all(is_cleared)
    }

    /// Returns whether a quantity must be measured again. That is always true for CPU time that still exceeds its
    /// tolerance after the second screening, however noisy it is.
    fn is_suspect(&self, plan: &SamplingPlan, quantity: &BlockQuantity, shift: &Shift) -> bool {
        let rules = plan.rules(quantity);
        let stays_beyond =
            self.screened.len() > plan.policy.screen_pairs && shift.relative > quantity.tolerance;
        suggests_change(shift, &rules)
            || is_cpu(quantity) && stays_beyond
            || plan.is_thorough && suspicious(shift, &rules)
    }

    /// Returns the shifts of the head in the screening rounds, and those of the copy if it is screened too.
    fn screened_shifts(&self, plan: &SamplingPlan) -> impl Iterator<Item = (&BlockQuantity, Shift)> {
        let shift =
            |(one, side)| Some((one, shift_of(&pairs(&self.screened, one, [BASE, side]), plan.seed)?));
        self.judgeable_quantities(plan).flat_map(|one| [(one, HEAD), (one, COPY)]).filter_map(shift)
    }

    /// Returns whether the machine was too busy for some of the quantities.
    pub fn was_busy(&self, plan: &SamplingPlan) -> bool {
        self.judgeable_quantities(plan).count() < self.quantities.len()
    }

    /// Returns the pairs of a quantity for two sides in the deciding rounds, with the rules for judging them.
    fn evidence(&self, plan: &SamplingPlan, quantity: &BlockQuantity, sides: [usize; 2]) -> BenchmarkPairs {
        let (rounds, stage) = self.deciding_rounds();
        BenchmarkPairs { pairs: pairs(rounds, quantity, sides), rules: plan.rules(quantity), stage }
    }

    /// Returns whether a regression exceeds the noise that these rounds show, for a machine without noise data. The
    /// head must also be a regression against the copy, and its smallest plausible change from the base must exceed the
    /// copy's largest.
    pub fn is_beyond_noise(&self, plan: &SamplingPlan, quantity: &BlockQuantity) -> bool {
        let [of_head, of_copy, from_copy] =
            [[BASE, HEAD], [BASE, COPY], [COPY, HEAD]].map(|sides| self.evidence(plan, quantity, sides));
        let shifts = [&of_head, &of_copy, &from_copy].map(|one| shift_of(&one.pairs, plan.seed));
        let [Some(of_head), Some(of_copy), Some(beyond_copy)] = shifts else { return false };
        judge(beyond_copy, &from_copy.rules, from_copy.stage).verdict == FindingVerdict::Regressed
            && min_abs_change(&of_head) > max_abs_change(&of_copy)
    }

    /// Returns the medians of the base and another side in the deciding rounds.
    pub fn medians(&self, quantity: &BlockQuantity, side: usize) -> Option<(f64, f64)> {
        let (mut base, mut other): (Vec<f64>, Vec<f64>) =
            pairs(self.deciding_rounds().0, quantity, [BASE, side]).into_iter().unzip();
        median(&mut base).zip(median(&mut other))
    }

    /// Returns the quantities that can be judged. Those that need a quiet machine need it in both the screening and the
    /// deciding rounds.
    fn judgeable_quantities(&self, plan: &SamplingPlan) -> impl Iterator<Item = &BlockQuantity> {
        let is_quiet = |rounds: &[RoundReadings]| {
            let blocks = rounds.iter().flatten().map(|readings| &readings.block);
            rounds.is_empty() || has_low_run_delay(blocks, plan.policy.run_delay)
        };
        let quiet = is_quiet(&self.screened) && is_quiet(self.deciding_rounds().0);
        self.quantities.iter().filter(move |quantity| quiet || !quantity.needs_quiet)
    }

    fn deciding_rounds(&self) -> (&[RoundReadings], DecidingStage) {
        match &self.confirmed {
            Some(confirmed) => (confirmed, DecidingStage::Confirmed),
            None => (&self.screened, DecidingStage::Screened),
        }
    }

    fn without_verdicts(&self, plan: &SamplingPlan) -> PairedResult {
        let medians = |quantity: BlockQuantity| Some((quantity.metric, self.medians(&quantity, HEAD)?));
        PairedResult {
            metrics: BTreeMap::new(),
            medians: BlockQuantity::ALL.into_iter().filter_map(medians).collect(),
            was_busy: self.was_busy(plan),
            failure: self.failed.clone(),
            exit_code: self.exit_code,
            caveat: None,
            head_life: None,
        }
    }
}

/// Returns the verdicts of one side against the base for all comparisons. The significance level applies to all
/// suspects together.
pub fn decide_all<'a>(
    all: &'a [MeasuredRounds],
    plan: &'a SamplingPlan,
    side: usize,
) -> Vec<QuantityVerdict<'a>> {
    let of_comparison = all.iter().enumerate();
    let asked = Vec::from_iter(
        of_comparison
            .flat_map(|(comparison, one)| one.judgeable_quantities(plan).map(move |one| (comparison, one))),
    );
    let evidence =
        asked.iter().map(|&(comparison, quantity)| all[comparison].evidence(plan, quantity, [BASE, side]));
    let judged = judge_all(&Vec::from_iter(evidence), plan.seed);
    asked
        .into_iter()
        .zip(judged)
        .map(|((comparison, quantity), judged)| QuantityVerdict { comparison, quantity, judged })
        .collect()
}

/// Returns the results of all comparisons. A quantity in which the base differs from its copy is inconclusive.
pub(super) fn judge_comparisons(all: &[MeasuredRounds], plan: &SamplingPlan) -> Vec<PairedResult> {
    let mut results = Vec::from_iter(all.iter().map(|rounds| rounds.without_verdicts(plan)));
    let controls = decide_all(all, plan, COPY).into_iter().map(|control| control.judged);
    for (QuantityVerdict { comparison: index, quantity, judged }, control) in
        decide_all(all, plan, HEAD).into_iter().zip(controls)
    {
        let broke_off = all[index].failed.as_ref().is_some_and(|why| *why != ComparisonError::Interrupted);
        match judged {
            // A side that failed or violated safety must not pass on its earlier rounds.
            Some(judged) if broke_off && judged.verdict != FindingVerdict::Regressed => {}
            Some(judged) if control.as_ref().is_some_and(is_change) => {
                let judged = Judgement { verdict: FindingVerdict::Inconclusive, ..judged };
                results[index].metrics.insert(quantity.metric, judged);
            }
            judged => results[index].metrics.extend(judged.map(|judged| (quantity.metric, judged))),
        }
    }
    results
}

/// Returns whether a shift of CPU time needs another round. A regression must exceed its tolerance by half the distance
/// to its interval's lower end, which is about one standard error. Otherwise a tolerated change would be sampled until
/// its estimate exceeded the tolerance by chance.
fn is_unsure(shift: &Shift, tolerance: f64, significance: f64) -> bool {
    let is_significant = shift.p * EARLY_STOP_FACTOR <= significance;
    if shift.upper <= tolerance {
        return shift.relative < -tolerance && !is_significant;
    }
    !(is_significant && shift.relative.midpoint(shift.lower) > tolerance)
}

/// Returns the smallest absolute change within the confidence interval. `max_abs_change` returns the largest.
fn min_abs_change(shift: &Shift) -> f64 {
    if shift.lower * shift.upper <= 0.0 { 0.0 } else { shift.lower.abs().min(shift.upper.abs()) }
}

fn max_abs_change(shift: &Shift) -> f64 {
    shift.lower.abs().max(shift.upper.abs())
}

pub(super) fn is_change(judged: &Judgement) -> bool {
    matches!(judged.verdict, FindingVerdict::Regressed | FindingVerdict::Improved)
}

/// Returns a quantity's values for two sides, from the rounds in which both have it.
fn pairs(rounds: &[RoundReadings], quantity: &BlockQuantity, [from, to]: [usize; 2]) -> Vec<(f64, f64)> {
    let value = |round: &RoundReadings, side: usize| round.get(side)?.metric(quantity.metric);
    rounds.iter().filter_map(|round| value(round, from).zip(value(round, to))).collect()
}

fn is_cpu(quantity: &BlockQuantity) -> bool {
    quantity.metric == BlockQuantity::CPU.metric
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BLOCK_VERSION, Block, SamplingPolicy};

    fn plan() -> SamplingPlan {
        let policy = SamplingPolicy {
            significance: 0.01,
            screen_pairs: 10,
            confirm_pairs: 24,
            block_ms: 150.0,
            run_delay: 0.02,
        };
        SamplingPlan::new(policy, 1)
    }

    fn with_tolerance(quantity: BlockQuantity) -> BlockQuantity {
        quantity.with_min_tolerance(if is_cpu(&quantity) { 0.03 } else { 0.05 })
    }

    /// Returns rounds in which the head takes `times` as long as the base, within half a per cent.
    fn rounds(count: u32, times: f64, run_delay: f64) -> Vec<RoundReadings> {
        let block = |ns: f64| Block {
            version: BLOCK_VERSION,
            cpu_ns_per_commit: Some(ns),
            throughput_per_s: 1e9 / ns,
            response_ns_p50: ns,
            run_delay: Some(run_delay),
        };
        let round = |number: u32| {
            let noise = f64::from(number * 7 % 11) - 5.0;
            [1e3, 1e3 * times + noise, 1e3 - noise].map(|ns| block(ns).into()).into()
        };
        (0..count).map(round).collect()
    }

    fn screened(times: f64, run_delay: f64) -> MeasuredRounds {
        let quantities = BlockQuantity::LOAD_QUANTITIES.map(with_tolerance).into();
        MeasuredRounds { quantities, screened: rounds(10, times, run_delay), ..MeasuredRounds::default() }
    }

    fn confirmed(count: u32, times: f64, run_delay: f64) -> MeasuredRounds {
        MeasuredRounds { confirmed: Some(rounds(count, times, run_delay)), ..screened(times, run_delay) }
    }

    fn verdicts(all: &[MeasuredRounds]) -> [Option<FindingVerdict>; 3] {
        let results = judge_comparisons(all, &plan());
        BlockQuantity::LOAD_QUANTITIES
            .map(|one| results[0].metrics.get(one.metric).map(|judged| judged.verdict))
    }

    #[test]
    fn a_change_is_confirmed_by_fresh_rounds_and_noise_passes() {
        use FindingVerdict::{Inconclusive, Passed, Regressed};
        assert_eq!(
            [1.2, 1.0].map(|times| screened(times, 0.0).look(&plan(), true)),
            [ScreeningResult::Suspect, ScreeningResult::Clear]
        );
        assert_eq!(screened(1.2, 0.0).confirm_rounds_needed(&plan()), 14);
        assert_eq!(verdicts(&[screened(1.2, 0.0)]), [Some(Inconclusive); 3]);
        assert_eq!(verdicts(&[confirmed(14, 1.2, 0.0)]), [Some(Regressed); 3]);
        assert_eq!(verdicts(&[screened(1.0, 0.0)]), [Some(Passed); 3]);
    }

    #[test]
    fn comparison_stops_once_relevant_changes_are_excluded() {
        let after =
            |(count, times)| MeasuredRounds { screened: rounds(count, times, 0.0), ..screened(times, 0.0) };
        let is_cleared = |first| after(first).is_cleared(&plan());
        assert_eq!([(6, 1.0), (5, 1.0), (6, 1.04), (6, 0.9)].map(is_cleared), [true, false, false, false]);
        let is_cleared = |(count, times)| confirmed(count, times, 0.0).is_cleared(&plan());
        assert_eq!([(8, 1.0), (7, 1.0), (8, 1.04), (8, 0.9)].map(is_cleared), [true, false, false, false]);
    }

    #[test]
    fn cpu_regression_gets_more_rounds_until_it_is_certain() {
        let after = |slower, faster| {
            let fresh = [rounds(slower, 1.2, 0.0), rounds(faster, 0.7, 0.0)].concat();
            MeasuredRounds { confirmed: Some(fresh), ..screened(1.2, 0.0) }.is_decided(&plan())
        };
        assert_eq!([after(13, 0), after(14, 0), after(12, 2), after(58, 2)], [false, true, false, true]);
    }

    #[test]
    fn noisy_cpu_time_gets_more_rounds_until_change_is_excluded() {
        let times = [0.7, 0.8, 0.9, 1.0, 1.1, 1.25, 1.4];
        let varying = |count| times.iter().cycle().take(count).flat_map(|&by| rounds(1, by, 0.0)).collect();
        let fresh = MeasuredRounds { confirmed: Some(varying(28)), ..screened(1.2, 0.0) };
        assert!(!fresh.is_decided(&plan()));
        let look = |quantity: BlockQuantity, count| {
            let quantities = vec![with_tolerance(quantity)];
            MeasuredRounds { quantities, screened: varying(count), ..MeasuredRounds::default() }
                .look(&plan(), true)
        };
        assert_eq!(
            [look(BlockQuantity::P50, 21), look(BlockQuantity::P50, 35)],
            [ScreeningResult::Open, ScreeningResult::Clear]
        );
        assert_eq!(look(BlockQuantity::CPU, 35), ScreeningResult::Open);
    }

    #[test]
    fn an_estimate_just_beyond_the_tolerance_and_an_unproven_gain_get_more_rounds() {
        let is_unsure = |(relative, arm, p): (f64, f64, f64)| {
            let (lower, upper) = (relative - arm, relative + arm);
            is_unsure(&Shift { relative, lower, upper, p, pairs: 30, detectable: arm }, 0.03, 0.01)
        };
        let shifts = [
            (0.032, 0.01, 1e-6),
            (0.04, 0.01, 1e-6),
            (0.0, 0.02, 0.9),
            (-0.1, 0.1, 0.05),
            (-0.1, 0.03, 1e-6),
        ];
        assert_eq!(shifts.map(is_unsure), [true, false, false, true, false]);
    }

    #[test]
    fn difference_between_copies_is_inconclusive_without_failing() {
        let mut rounds = confirmed(24, 1.2, 0.0);
        rounds.confirmed.iter_mut().flatten().for_each(|round| round[COPY] = round[HEAD].clone());
        assert_eq!(verdicts(std::slice::from_ref(&rounds)), [Some(FindingVerdict::Inconclusive); 3]);
        assert_eq!(judge_comparisons(&[rounds], &plan())[0].failure, None);
    }

    #[test]
    fn each_quantity_has_its_own_tolerance() {
        let [cpu, _, p50] = verdicts(&[confirmed(24, 1.04, 0.0)]);
        assert_eq!((cpu, p50), (Some(FindingVerdict::Regressed), Some(FindingVerdict::Passed)));
    }

    #[test]
    fn all_suspects_share_one_chance_of_a_false_alarm() {
        let mut all = vec![confirmed(10, 1.2, 0.0)];
        assert_eq!(verdicts(&all)[0], Some(FindingVerdict::Regressed));
        all.extend(vec![confirmed(10, 1.0, 0.0); 3]);
        assert_eq!(verdicts(&all)[0], Some(FindingVerdict::Inconclusive));
    }

    #[test]
    fn a_busy_machine_leaves_only_cpu_time() {
        let busy = [confirmed(24, 1.2, 0.3)];
        assert_eq!(verdicts(&busy), [Some(FindingVerdict::Regressed), None, None]);
        assert!(judge_comparisons(&busy, &plan())[0].was_busy);
    }

    #[test]
    fn a_side_that_fails_after_some_rounds_does_not_pass() {
        let failed = |why| verdicts(&[MeasuredRounds { failed: Some(why), ..screened(1.0, 0.0) }])[0];
        assert_eq!(failed(ComparisonError::Head("SAFETY VIOLATION".into())), None);
        assert_eq!(failed(ComparisonError::Interrupted), Some(FindingVerdict::Passed));
    }
}
