//! Tests verdicts on constructed blocks, so that other load on the machine cannot affect them.

use protocol_core::Order;

use super::*;
use crate::trial::Goal;
use crate::trial::tests::{open_loop_scenario, trial};

/// Returns rounds in which a change saves 25 % of the CPU time and raises p50 from 20 to 550 µs. In the disturbed
/// rounds, which come last, it saves 90 %.
pub(in crate::trial) fn linger_blocks(undisturbed: usize, disturbed: usize) -> Blocks {
    let round = |index: usize| {
        let is_disturbed = index >= undisturbed;
        let base = Sample {
            throughput_per_s: 20_000.0,
            response_ns_p50: 20e3,
            response_ns_p99: 2e6,
            cpu_ns_per_commit: Some(12_000.0),
            success: 1.0,
            disturbed: Vec::new(),
        };
        let changed = Sample {
            // A loss that is certain but negligible, and one that is large but uncertain.
            throughput_per_s: 19_990.0,
            response_ns_p99: if index.is_multiple_of(2) { 4e6 } else { 1.9e6 },
            response_ns_p50: 550e3,
            cpu_ns_per_commit: Some(if is_disturbed { 1_200.0 } else { 9_000.0 }),
            disturbed: Vec::from_iter(is_disturbed.then(|| format!("threads waited {index}.5 %"))),
            ..base.clone()
        };
        [Some(base), Some(changed)]
    };
    Blocks { rounds: (0..undisturbed + disturbed).map(round).collect(), ..Blocks::default() }
}

pub(in crate::trial) fn judge(blocks: &Blocks) -> SideBySide {
    blocks.judge(&trial(Order::Total, open_loop_scenario(), Goal::MinCost), None)
}

/// Changes the rounds so that the cluster commits only with the change.
pub(in crate::trial) fn with_failing_base(mut blocks: Blocks) -> Blocks {
    blocks.rounds.iter_mut().for_each(|round| round[BASE] = None);
    Blocks { failed: [blocks.rounds.len(), 0], ..blocks }
}

#[test]
fn disturbed_rounds_are_left_out_of_the_effect() {
    let found = judge(&linger_blocks(6, 7));
    let effect = found.effect.unwrap();
    assert_eq!(found.verdict, TrialVerdict::Better);
    assert!((effect.lower - 0.75).abs() < 1e-9 && (effect.upper - 0.75).abs() < 1e-9, "{effect:?}");
    assert_eq!(effect.basis, "6 pairs of blocks in real time, excluding 7 disturbed");
    assert_eq!(found.disturbed, [("threads waited 6.5 to 12.5 %".to_string(), 7)].into());
}

#[test]
fn a_change_that_drops_requests_is_refused_however_much_it_gains() {
    let mut blocks = linger_blocks(6, 0);
    for changed in blocks.rounds.iter_mut().filter_map(|round| round[HEAD].as_mut()) {
        changed.success = 0.99;
    }
    assert!(
        matches!(judge(&blocks).verdict, TrialVerdict::Refused { reason } if reason.contains("answers 99"))
    );
}

#[test]
fn too_few_undisturbed_rounds_decide_nothing() {
    for blocks in [linger_blocks(0, 10), linger_blocks(5, 5), with_failing_base(linger_blocks(5, 5))] {
        assert_eq!(judge(&blocks).verdict, TrialVerdict::Undecided);
    }
    assert_eq!(judge(&with_failing_base(linger_blocks(6, 4))).verdict, TrialVerdict::Better);
    let of_p99 =
        Trial { target: "p99<1ms".parse().ok(), ..trial(Order::Total, open_loop_scenario(), Goal::MinP99) };
    assert!(matches!(linger_blocks(6, 0).judge(&of_p99, None).verdict, TrialVerdict::Refused { .. }));
    assert_eq!(linger_blocks(0, 6).judge(&of_p99, None).verdict, TrialVerdict::Undecided);
    let violation = linger_blocks(0, 6).judge(&of_p99, Some("unsafe".into()));
    assert_eq!(violation.verdict, TrialVerdict::Refused { reason: "unsafe".into() });
}

#[test]
fn disturbed_rounds_are_replaced_while_an_interval_is_in_reach() {
    for (undisturbed, disturbed, is_wanted) in [
        (0, 7, true),
        (8, 0, false),
        (6, 2, false),
        (5, 3, true),
        (5, 10, true),
        (4, 11, false),
        (0, 8, false),
    ] {
        assert_eq!(
            linger_blocks(undisturbed, disturbed).wants_round(8),
            is_wanted,
            "{undisturbed} {disturbed}"
        );
    }
    assert!(!linger_blocks(4, 0).wants_round(4), "nobody asked for an interval");
}

#[test]
fn change_that_fails_more_often_is_refused() {
    let verdict = |failed| {
        let last_failure = [None, Some("no leader".into())];
        judge(&Blocks { failed, last_failure, ..linger_blocks(10, 0) }).verdict
    };
    let reason = "it does not commit in 3 of 10 rounds, compared with 1 without the change: no leader".into();
    assert_eq!(verdict([1, 3]), TrialVerdict::Refused { reason });
    assert_eq!([verdict([3, 3]), verdict([3, 0])], [TrialVerdict::Better, TrialVerdict::Better]);
}
