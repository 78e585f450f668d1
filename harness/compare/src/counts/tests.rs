use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use FindingVerdict::{Improved, Inconclusive, Regressed};
use consensus_bench_run::workloads::{Costs, PLAIN_SEED};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

const RULE: CountRule = CountRule { better: Better::Lower, tolerance: 0.02, slack: 10.0 };
const BOTH: [bool; 2] = [true; 2];

/// Judges one count, which `count` gives for a side and a seed. A run fails if its count is not a number.
fn judged(
    has_seeds: [bool; 2],
    effort: Effort,
    count: impl Fn(usize, u64) -> f64 + Sync,
) -> (Vec<JudgedCount>, Option<CountError>) {
    let values = |value| Values::from([("m".to_string(), value)]);
    let run = |side: usize, seeds: &[u64]| {
        assert!(has_seeds[side]);
        let outcome = |&seed| match count(side, seed) {
            value if value.is_nan() => WorkloadOutcome::Failed("it stalls".into()),
            value => WorkloadOutcome::Measured(Costs { counts: values(value), ..Costs::default() }),
        };
        Ok(seeds.iter().map(outcome).collect())
    };
    let plain = [BASE, HEAD].map(|side| values(count(side, PLAIN_SEED)));
    let rules = [("m".to_string(), RULE)].into();
    let (mut counts, error) =
        CountComparison { plain: plain.each_ref(), has_seeds, rules, effort, run: &run }.judge();
    assert!(error.is_some() || counts.len() == 1, "every count gets one verdict");
    counts.retain(|count| count.verdict != FindingVerdict::Passed);
    (counts, error)
}

fn verdict(has_seeds: [bool; 2], count: impl Fn(usize, u64) -> f64 + Sync) -> Option<FindingVerdict> {
    judged(has_seeds, Effort::SIMULATION, count).0.pop().map(|one| one.verdict)
}

/// Returns a count near 1,000 with a skewed spread of 5 %, which is independent for each repetition, side and seed.
fn chaotic(repetition: u64, side: usize, seed: u64) -> f64 {
    let mut random = ChaCha8Rng::seed_from_u64(repetition << 20 | seed << 1 | side as u64);
    950.0 - 50.0 * random.random::<f64>().ln()
}

#[test]
fn another_history_is_no_change() {
    for effort in [Effort::SIMULATION, Effort::CALLGRIND] {
        let alarms = (0..500)
            .flat_map(|repetition| judged(BOTH, effort, |side, seed| chaotic(repetition, side, seed)).0);
        assert_eq!(alarms.filter(|one| one.verdict != Inconclusive).count(), 0, "{effort:?}");
    }
}

#[test]
fn a_change_of_twice_the_spread_is_found_and_its_repair_is_better() {
    let found = (0..100).filter(|&repetition| {
        let count = |side: usize, seed| chaotic(repetition, side, seed) * [1.0, 1.1][side];
        let both_ways = [verdict(BOTH, count), verdict(BOTH, |side, seed| count(1 - side, seed))]
            .map(|found| found.filter(|verdict| *verdict != Inconclusive));
        assert!(
            [[Some(Regressed), Some(Improved)], [None; 2]].contains(&both_ways),
            "{repetition}: {both_ways:?}"
        );
        both_ways[0].is_some()
    });
    assert!(found.count() >= 93);
}

#[test]
fn a_count_passes_only_if_a_loss_is_ruled_out() {
    let passes = |spread: f64, factor: f64| {
        let passed = (0..200).filter(|&repetition| {
            let count = |side: usize, seed| {
                (1_000.0 + spread * (chaotic(repetition, side, seed) - 1_000.0) / 0.05) * [1.0, factor][side]
            };
            verdict(BOTH, count).is_none()
        });
        passed.count()
    };
    assert!(passes(0.2, 1.15) <= 2, "{}", passes(0.2, 1.15));
    assert_eq!(passes(0.005, 1.0), 200);
}

#[test]
fn a_certain_change_must_exceed_the_tolerance_and_the_slack() {
    let of = |values: [f64; 2]| verdict(BOTH, |side, _| values[side]);
    assert_eq!([[1_000.0, 1_020.0], [351.0, 359.0], [0.0, 10.0]].map(of), [None; 3]);
    assert_eq!([[1_000.0, 1_020.1], [351.0, 362.0], [0.0, 11.0]].map(of), [Some(Regressed); 3]);
    assert_eq!(of([1_020.1, 1_000.0]), Some(Improved));
}

#[test]
fn the_seeds_that_raise_a_suspicion_do_not_confirm_it() {
    let count = |side, seed| if side == HEAD && seed <= 8 { 2_000.0 } else { 1_000.0 };
    assert_eq!(verdict(BOTH, count), Some(Inconclusive));
}

#[test]
fn a_count_that_a_program_does_not_repeat_gets_no_verdict() {
    let runs_of_a_fresh_seed = AtomicU64::new(0);
    let count = |side, seed| {
        let is_repetition = side == HEAD && seed == 9 && runs_of_a_fresh_seed.fetch_add(1, Relaxed) > 0;
        if side == BASE || is_repetition { 1_000.0 } else { 1_100.0 }
    };
    assert_eq!(verdict(BOTH, count), Some(Inconclusive));
}

#[test]
fn a_failure_names_its_seed_and_leaves_no_mean() {
    let count = |side, seed| if side == HEAD && seed == 11 { f64::NAN } else { [1_000.0, 500.0][side] };
    let failure =
        CountError::Seed { side: HEAD, seed: 11, outcome: WorkloadOutcome::Failed("it stalls".into()) };
    assert_eq!(judged(BOTH, Effort::SIMULATION, count), (Vec::new(), Some(failure)));
}

#[test]
fn a_base_without_seeds_is_judged_by_the_range_of_the_head() {
    let of =
        |has_seeds, head: f64| verdict(has_seeds, |side, seed| [1_000.0, head][side] + 10.0 * seed as f64);
    let found = [800.0, 1_010.0, 1_300.0, 1_400.0].map(|head| of([false, true], head));
    assert_eq!(found, [None, Some(Inconclusive), Some(Inconclusive), Some(Regressed)]);
    assert_eq!(of([false; 2], 9_000.0), Some(Inconclusive));
}

#[test]
fn a_rare_failure_hides_no_large_regression() {
    let count = |side: usize, seed| if seed == 3 { f64::NAN } else { [1_000.0, 3_000.0][side] };
    let (found, failure) = judged(BOTH, Effort::SIMULATION, count);
    assert!(found[0].verdict == Regressed && found[0].shift.is_none() && failure.is_some());
}

#[test]
fn a_large_cost_under_few_seeds_is_worse_unless_the_base_has_it_under_others() {
    let spiky = |seed: u64| if seed.is_multiple_of(11) { 11_000.0 } else { 1_000.0 };
    assert_eq!(verdict(BOTH, |side, seed| [1_000.0, spiky(seed)][side]), Some(Regressed));
    assert_eq!(verdict(BOTH, |side, seed| [spiky(seed + 1), spiky(seed)][side]), Some(Inconclusive));
}
