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
        success_ratio: Some(1.0),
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

/// Returns rounds of a busy machine, in which each side's times jump by up to a quarter. The head takes `times` as long.
fn busy_rounds(times: f64) -> Vec<RoundReadings> {
    let jumps = [1.0, 1.25, 1.05, 1.2, 1.0, 1.1, 1.15];
    let block = |times: f64| rounds_with(1, times, 0.3)[0][HEAD].clone();
    let round = |number: usize| vec![block(jumps[number % 7]), block(times * jumps[(3 * number + 1) % 7])];
    (0..99).map(round).collect()
}

#[test]
fn a_busy_machine_widens_the_tolerance_of_a_response_time_and_excuses_nothing() {
    let p50 = quantities()[2];
    let verdicts = [1.0, 1.07, 1.5, 600.0].map(|times| decided(p50, &[busy_rounds(times)]).0);
    assert_eq!(verdicts, [Passed, Passed, Regressed, Regressed]);

    let result = replay(&quantities(), vec![busy_rounds(1.0)], &plan()).remove(0);
    assert!(result.widened.keys().eq([&p50.metric, &BlockQuantity::THROUGHPUT.metric]), "{result:?}");
    assert_eq!(decided(p50, &[rounds_with(99, 1.07, 0.3)]).0, Regressed, "a steady base widens nothing");
}

#[test]
fn noise_at_most_doubles_what_is_tolerated() {
    let tolerance = |of_base: &[f64]| (1e6 * widened_tolerance(0.05, of_base)).round() / 1e6;
    assert_eq!(tolerance(&[]), 0.05);
    assert_eq!(tolerance(&[10.0, 12.0, 10.0]), 0.26);
    assert_eq!(tolerance(&[1.0, 900.0, 1.0]), 1.1);
}

/// Returns the verdict on the success, if the blocks of base and head have these shares in turn.
fn verdict_on_success(base: &[f64], head: &[f64]) -> FindingVerdict {
    let readings = |success: &f64| Readings::of([(BlockQuantity::SUCCESS.metric, *success)]);
    let pairs = base.iter().cycle().zip(head.iter().cycle()).take(200);
    let recorded = pairs.map(|(base, head)| vec![readings(base), readings(head)]).collect();
    decided(BlockQuantity::SUCCESS, &[recorded]).0
}

#[test]
fn new_failures_are_a_loss_even_if_most_blocks_have_none() {
    assert_eq!(verdict_on_success(&[1.0], &[1.0]), Passed);
    assert_eq!(verdict_on_success(&[1.0], &[0.97, 0.96, 0.99]), Regressed);
    assert_eq!(verdict_on_success(&[1.0], &[1.0, 1.0, 0.98]), Regressed);
    assert_eq!(verdict_on_success(&[1.0], &[0.0]), Regressed);
    assert_eq!(verdict_on_success(&[0.9, 1.0, 0.95], &[0.95, 0.9, 1.0]), Passed);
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
