use FindingVerdict::{Improved, Inconclusive, Passed, Regressed};

use super::*;
use crate::sides::SideFailure;
use crate::timings::{BLOCK_VERSION, Block, SamplingPolicy};

pub(crate) fn plan() -> SamplingPlan {
    let policy = SamplingPolicy {
        significance: 0.01,
        screen_pairs: 10,
        confirm_pairs: 24,
        block_ms: 150.0,
        run_delay: 0.02,
    };
    SamplingPlan::new(policy, 1)
}

fn quantities() -> [BlockQuantity; 3] {
    BlockQuantity::LOAD_QUANTITIES.map(|one| one.with_min_tolerance(if is_cpu(&one) { 0.03 } else { 0.05 }))
}

/// Returns rounds in which the head takes this multiple of the base's time, within half a per cent.
fn rounds_with(count: u32, head: f64, run_delay: f64) -> Vec<RoundReadings> {
    let block = |ns: f64| Block {
        version: BLOCK_VERSION,
        cpu_ns_per_commit: Some(ns),
        throughput_per_s: 1e9 / ns,
        response_ns_p50: ns,
        run_delay: Some(run_delay),
    };
    let round = |number: u32| {
        let noise = f64::from(number * 7 % 11) - 5.0;
        [1e3, 1e3 * head + noise].map(|ns| block(ns).into()).into()
    };
    (0..count).map(round).collect()
}

fn rounds(count: u32, head: f64) -> Vec<RoundReadings> {
    rounds_with(count, head, 0.0)
}

fn verdicts(result: &PairedResult) -> [Option<FindingVerdict>; 3] {
    quantities().map(|one| result.metrics.get(one.metric).map(|judged| judged.verdict))
}

fn replayed(recorded: &[Vec<RoundReadings>]) -> [Option<FindingVerdict>; 3] {
    verdicts(&replay(&quantities(), vec![recorded.concat()], &plan())[0])
}

/// Returns the verdict on one quantity, and the number of pairs behind it.
fn decided(quantity: BlockQuantity, recorded: &[Vec<RoundReadings>]) -> (FindingVerdict, usize) {
    let judged = replay(&[quantity], vec![recorded.concat()], &plan())[0].metrics[quantity.metric];
    (judged.verdict, judged.shift.pairs)
}

#[test]
fn only_fresh_rounds_confirm_a_change() {
    assert_eq!(replayed(&[rounds(6, 1.2)]), [Some(Inconclusive); 3]);
    assert_eq!(replayed(&[rounds(6, 1.2), rounds(24, 1.0)]), [Some(Passed); 3]);
    assert_eq!(replayed(&[rounds(24, 1.2)]), [Some(Regressed); 3]);
    assert_eq!(replayed(&[rounds(24, 0.8)]), [Some(Improved); 3]);
}

#[test]
fn each_stage_ends_once_it_is_certain() {
    let cpu = quantities()[0];
    assert_eq!(decided(cpu, &[rounds(99, 1.0)]), (Passed, 6));
    assert_eq!(decided(cpu, &[rounds(6, 1.2), rounds(99, 1.0)]), (Passed, 8));
    assert_eq!(decided(cpu, &[rounds(99, 1.2)]), (Regressed, 14));
    let (verdict, pairs) = decided(cpu, &[rounds(16, 1.2), rounds(2, 0.7), rounds(99, 1.2)]);
    assert!(verdict == Regressed && pairs > 24, "{verdict:?} after {pairs}");
}

#[test]
fn only_a_noisy_quantity_that_looks_changed_gets_more_rounds() {
    let varying = |mean: f64| -> Vec<RoundReadings> {
        let times = [0.7, 1.4, 0.8, 1.25, 0.9, 1.1].iter().cycle().take(400);
        times.flat_map(|&by| rounds(1, mean * by)).collect()
    };
    let cpu = quantities()[0];
    assert_eq!(decided(cpu, &[varying(1.0)]), (Inconclusive, 20));
    assert_eq!(decided(cpu, &[rounds(6, 1.2), varying(1.0)]), (Inconclusive, 24));
    let (verdict, pairs) = decided(cpu, &[rounds(6, 1.2), varying(1.15)]);
    assert!(verdict == Regressed && pairs > 24, "{verdict:?} after {pairs}");
}

#[test]
fn a_certain_change_within_the_tolerance_needs_no_fresh_rounds() {
    assert_eq!([0.98, 1.02].map(|by| decided(quantities()[0], &[rounds(99, by)])), [(Passed, 6); 2]);
}

#[test]
fn any_number_of_regressions_is_found() {
    for count in [1, 82, 300] {
        let results = replay(&quantities(), vec![rounds(40, 2.0); count], &plan());
        assert!(results.iter().all(|result| verdicts(result) == [Some(Regressed); 3]), "{count}");
    }
}

#[test]
fn an_estimate_just_beyond_the_tolerance_and_an_unproven_gain_get_more_rounds() {
    let is_unsure = |(relative, arm, p): (f64, f64, f64)| {
        let lower = relative - arm;
        let upper = relative + arm;
        let shift = Shift { relative, lower, upper, p, pairs: 30, detectable: arm };
        is_unsure(&shift, &plan().rules(&quantities()[0]), EARLY_STOP_FACTOR)
    };
    let shifts =
        [(0.032, 0.01, 1e-6), (0.04, 0.01, 1e-6), (0.0, 0.02, 0.9), (-0.1, 0.1, 0.05), (-0.1, 0.03, 1e-6)];
    assert_eq!(shifts.map(is_unsure), [true, false, false, true, false]);
}

#[test]
fn each_quantity_has_its_own_tolerance() {
    let [cpu, _, p50] = replayed(&[rounds(34, 1.04)]);
    assert_eq!((cpu, p50), (Some(Regressed), Some(Passed)));
}

#[test]
fn all_suspects_share_one_chance_of_a_false_alarm() {
    let first = |suspects| verdicts(&replay(&quantities(), vec![rounds(16, 1.2); suspects], &plan())[0])[0];
    assert_eq!([1, 4].map(first), [Some(Regressed), Some(Inconclusive)]);
}

#[test]
fn a_machine_that_is_busy_in_either_stage_leaves_only_cpu_time() {
    for [first, second] in [[0.3, 0.0], [0.0, 0.3]] {
        let recorded = [rounds_with(6, 1.2, first), rounds_with(24, 1.2, second)];
        let result = &replay(&quantities(), vec![recorded.concat()], &plan())[0];
        assert_eq!((verdicts(result), result.was_busy), ([Some(Regressed), None, None], true));
    }
}

#[test]
fn a_side_that_fails_after_some_rounds_does_not_pass() {
    let failed = |why| {
        let all = MeasuredRounds::new(quantities().into());
        verdicts(
            &decide(&[MeasuredRounds { screened: rounds(10, 1.0), failed: Some(why), ..all }], &plan())[0],
        )[0]
    };
    assert_eq!(failed(ComparisonError::Head(SideFailure::Unsafe, "lost".into())), None);
    assert_eq!(failed(ComparisonError::Interrupted), Some(Passed));
}

#[test]
fn running_out_of_time_fails_only_if_a_regression_could_not_have_shown() {
    let fails = |(screened, fresh): (u32, Option<u32>)| {
        let screened = rounds(screened, 1.0);
        let confirmed = fresh.map(|count| rounds(count, 1.0));
        let mut all = MeasuredRounds { screened, confirmed, ..MeasuredRounds::default() };
        all.run_out_of_time(&plan());
        all.failed.is_some()
    };
    assert_eq!(
        [(9, None), (10, None), (10, Some(13)), (10, Some(14))].map(fails),
        [true, false, true, false]
    );
}
