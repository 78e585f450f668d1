use consensus_bench_data::results::Effect;
use protocol_core::{Role, Scale, Timing, Tunable};

use super::*;

const LINGER: Tunable = Tunable::logarithmic("linger_us", (0.0, 1e6), 0.0).role(Role::Linger).live();

fn levels(tunable: Tunable, in_force: f64) -> (Vec<f64>, f64) {
    let found = Dimension::of(tunable, in_force, 5);
    let base = found.levels[found.base];
    (found.levels, base)
}

#[test]
fn levels_double_around_the_current_value_within_range() {
    let (found, base) = levels(LINGER, 0.0);
    assert_eq!((found[..4].to_vec(), found.len(), base), (vec![0.0, 16.0, 32.0, 64.0], 12, 0.0));
    let (found, base) = levels(Tunable { range: (1.0, 1_000.0), ..LINGER }, 100.0);
    assert_eq!(found, [1.0, 2.0, 3.0, 6.0, 13.0, 25.0, 50.0, 100.0, 200.0, 400.0, 800.0]);
    assert_eq!(base, 100.0);
    let flag = Tunable { name: "batch_flag", range: (0.0, 1.0), scale: Scale::Linear, ..LINGER };
    assert_eq!(levels(flag, 1.0), (vec![0.0, 1.0], 1.0));
}

#[test]
fn linear_levels_are_complete_or_dense_near_current_value() {
    let linear = |name, range| Tunable { name, range, scale: Scale::Linear, ..LINGER };
    // The levels do not exceed the number of replicas, except for the current value.
    assert_eq!(levels(linear("fanout_replicas", (1.0, 100.0)), 3.0), (vec![1.0, 2.0, 3.0, 4.0, 5.0], 3.0));
    assert_eq!(levels(linear("view_replicas", (4.0, 100.0)), 9.0), (vec![4.0, 5.0, 9.0], 9.0));
    let quorum = Tunable { role: Role::ReadQuorum, ..linear("read_quorum", (0.0, 101.0)) };
    assert_eq!(levels(quorum, 0.0), (vec![0.0, 1.0, 2.0, 3.0, 4.0, 5.0], 0.0));
    assert_eq!(levels(linear("hops", (1.0, 100.0)), 7.0).0.len(), 100);
    let (long, _) = levels(linear("delay_ms", (0.0, 1_000.0)), 5.0);
    assert_eq!(long[..10], [0.0, 1.0, 3.0, 4.0, 5.0, 6.0, 7.0, 9.0, 13.0, 21.0]);
    assert_eq!(
        long[10..],
        [37.0, 69.0, 100.0, 200.0, 300.0, 400.0, 500.0, 600.0, 700.0, 800.0, 900.0, 1_000.0]
    );
}

#[test]
fn timing_levels_include_the_scenarios_value_but_not_zero() {
    let (found, base) = levels(Timing::HEARTBEAT, 50.0);
    assert_eq!((found[0], base), (1.0, 50.0));
    assert!(found.contains(&100.0) && !found.contains(&0.0), "{found:?}");
}

#[test]
fn points_and_settings_round_trip() {
    let flag = Tunable { name: "batch_flag", range: (0.0, 1.0), scale: Scale::Linear, ..LINGER };
    let space = Space::new(vec![Dimension::of(LINGER, 0.0, 3), Dimension::of(flag, 1.0, 3)]);
    assert_eq!((space.size(), space.base(), space.settings(&[0, 1])), (24, vec![0, 1], SettingValues::new()));
    for point in (0..12).flat_map(|linger| (0..2).map(move |flag| vec![linger, flag])) {
        assert_eq!(space.point(&space.settings(&point)), Some(point));
    }
    assert_eq!(space.point(&SettingValues::from([("linger_us".into(), 17.0)])), None);
    assert_eq!(space.point(&SettingValues::from([("window".into(), 16.0)])), None);
}

fn tuning() -> Tuning {
    Tuning {
        protocol: "raft-rs".into(),
        scenario: "high_load".into(),
        goal: Goal::MinCost,
        target: Some("p99<5ms".into()),
        load: "5000 requests/s".into(),
        place: "channel, 3 replicas".into(),
        settings: SettingValues::new(),
        searched_in: "virtual time, with the costs of this machine".into(),
        tunables: vec!["linger_us".into(), "batch_append_flag".into()],
        known: 7,
        trials: 30,
        blocks: 31,
        pruned: 1,
        failed: 2,
        dropped: vec!["batch_append_flag".into()],
        finalists: Vec::new(),
        best: None,
        stands: None,
        now_p99_ns: None,
        disturbed: vec!["3 blocks: threads waited for a core during".into()],
    }
}

fn finalist() -> Finalist {
    Finalist {
        expected: Some(0.48),
        price: Vec::new(),
        changes: vec![ProposedSetting { name: "linger_us".into(), from: 0.0, to: 512.0 }],
        verdict: TrialVerdict::Better,
        effect: Some(Effect {
            metric: "cpu_ns_per_commit".into(),
            ratio: 0.5,
            lower: 0.45,
            upper: 0.6,
            basis: "12 pairs of blocks in real time".into(),
        }),
    }
}

#[test]
fn what_was_found_is_told_with_its_interval_and_the_command_to_set_it() {
    let found = Tuning { finalists: vec![finalist()], best: Some(finalist()), ..tuning() };
    insta::assert_snapshot!(found.to_string());
    assert_eq!(
        found.command(&finalist()),
        "cargo consensus-bench run --protocol raft-rs --scenario high_load --set linger_us=512"
    );
    // The command includes the earlier settings, because they were part of the measurement.
    let settings = SettingValues::from([("linger_us".into(), 0.0), ("max_inflight_messages".into(), 1.0)]);
    assert_eq!(
        Tuning { settings, ..found }.command(&finalist()),
        "cargo consensus-bench run --protocol raft-rs --scenario high_load --set linger_us=512 \
         --set max_inflight_messages=1"
    );
}

#[test]
fn the_command_overrides_the_scenarios_share_of_reads() {
    let settings = SettingValues::from([("read_percent".into(), 90.0)]);
    assert_eq!(
        Tuning { settings, ..tuning() }.command(&finalist()),
        "cargo consensus-bench run --protocol raft-rs --scenario high_load --reads 90 --set linger_us=512"
    );
}

#[test]
fn latency_target_missed_by_current_settings_is_reported() {
    let stands = Some("nothing was better".into());
    let missed = Tuning { stands, now_p99_ns: Some(9e6), ..tuning() };
    assert!(
        missed.to_string().contains("the current settings miss p99<5ms: p99 reaches 9.000 ms"),
        "{missed}"
    );
    let held = Tuning { best: Some(finalist()), ..missed };
    assert!(held.to_string().contains("Meets p99<5ms, measured again: linger_us 0 → 512"), "{held}");
}

#[test]
fn a_default_that_stands_is_told_plainly() {
    let found = Tuning { stands: Some("nothing was better".into()), known: 0, disturbed: vec![], ..tuning() };
    insta::assert_snapshot!(found.to_string());
}
