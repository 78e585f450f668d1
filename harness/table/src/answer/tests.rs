//! Tests of answers at each extent, on rows that are made up for them.

use std::collections::BTreeSet;

use consensus_bench_data::analysis::{CellRounds, scalability};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    ExactCell, ExactResult, FaultCycle, FaultResult, GrowthFit, Metric, Places,
};
use consensus_bench_data::scenario::{Clock, StorageConfig};
use consensus_bench_run::measure::fault_metrics;

use super::*;
use crate::samples::{self, planned};

fn text(rows: &[ScenarioResult], extent: Extent) -> String {
    let shown = tables_with_new_notes(rows, extent, &mut BTreeSet::new());
    assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
    shown
}

fn words(rows: &[ScenarioResult], extent: Extent) -> String {
    text(rows, extent).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a row in virtual time with one cell, which has these metrics beside some usual ones.
fn counted_row(protocol: &str, more: &[(&str, f64)]) -> ScenarioResult {
    let usual =
        [("messages_per_commit", 8.0), ("messages_per_commit_over_floor", 2.0), ("bytes_per_commit", 447.5)];
    let metrics =
        usual.iter().chain(more).map(|(name, value)| Metric::exact(&Key::parse(name), *value)).collect();
    let cell = ExactCell {
        topology: "lan".into(),
        replicas: 3,
        clients: 1,
        offered_per_s: None,
        commits: 9,
        metrics,
        conduct: None,
    };
    let mut row = planned("{ kind = 'exact', replicas = [3], clients = [1] }");
    row.protocol = protocol.into();
    row.phases.clear();
    row.settings.clear();
    row.metrics = cell.listed(&Places::default()).collect();
    row.exact = Some(ExactResult { cells: vec![cell], ..ExactResult::default() });
    row
}

#[test]
fn the_largest_differences_without_a_column_are_named_in_order() {
    let row = |protocol, [allocated, macs, heartbeats, signatures, p99]: [f64; 5]| {
        counted_row(
            protocol,
            &[
                ("allocated_bytes_per_commit", allocated),
                ("macs_per_commit", macs),
                ("heartbeats_per_s", heartbeats),
                ("signatures_per_commit", signatures),
                ("client_latency_ns_p99", p99),
            ],
        )
    };
    let rows = [row("a", [100.0, 9.0, 1.0, 1.0, 1e6]), row("b", [500.0, 0.0, 90.0, 1.05, 1e9])];
    let expected = "The largest differences without a column: allocated_bytes_per_commit is 100 B for a and 500 B for b; \
                    macs_per_commit is 0 for b and 9.00 for a.";
    assert!(words(&rows, Extent::Whole).contains(expected), "{}", words(&rows, Extent::Whole));
    assert!(!words(&rows, Extent::Detailed).contains("macs_per_commit"), "the details have a column for it");
    assert!(
        !words(&rows, Extent::Short).contains("differences")
            && !words(&rows[..1], Extent::Whole).contains("differences")
    );
}

#[test]
fn overlapping_intervals_and_disturbed_times_are_no_differences() {
    let named = |lower: f64, disturbed: &[&str]| {
        let mut rows = samples::rows();
        rows[1].metrics = rows[0].metrics.clone();
        rows[0].metrics.push(Metric::measured(metric::RESPONSE_NS_P90, 1e6, Some((0.9e6, 1.1e6)), 9_000));
        rows[1].metrics.push(Metric::measured(metric::RESPONSE_NS_P90, 5e6, Some((lower, 6e6)), 9_000));
        rows[1].disturbed = disturbed.iter().map(|why| why.to_string()).collect();
        words(&rows, Extent::Whole)
            .contains("response_ns_p90 is 1.00 ms for raft-rs and 5.00 ms for openraft")
    };
    assert_eq!([named(4e6, &[]), named(1e6, &[]), named(4e6, &["busy"])], [true, false, false]);
}

#[test]
fn a_row_without_a_log_is_not_said_to_have_one() {
    let with_log = counted_row("a", &[("syncs_per_commit", 3.0)]);
    let without = counted_row("b", &[("syncs_per_commit", 0.0)]);
    assert!(describe_conditions(&[&with_log]).ends_with("logs on disk."));
    assert!(describe_conditions(&[&without]).ends_with("simulated time, no log."));
    assert!(describe_conditions(&[&with_log, &without]).ends_with("logs on disk (b: no log)."));
    let mut gossip = ScenarioResult { family: "gossip".into(), ..with_log };
    assert!(describe_conditions(&[&gossip]).ends_with("logs on disk."), "it counted fsyncs");
    gossip.scenario.storage = StorageConfig::Memory;
    assert!(describe_conditions(&[&gossip]).ends_with("no log."));
}

#[test]
fn details_of_counts_have_floors_cryptography_spread_and_growth() {
    let signed = [
        ("signatures_per_commit", 0.125),
        ("signatures_per_commit_over_floor", 1.0),
        ("macs_per_commit", 0.0),
        ("leader_bytes_share", 0.84),
        ("recovery_ns", 301e6),
    ];
    let spread = [
        ("spread_50_ns_p50", 25e6),
        ("spread_100_ns_p99", 1.5e9),
        ("completeness_ratio", 0.999_99),
        ("control_messages_per_delivery", 2.4),
        ("detection_ns", 3.9e9),
        ("false_suspicions", 2.0),
    ];
    let mut rows = [counted_row("signs", &signed), counted_row("spreads", &spread)];
    let exact = rows[0].exact.as_mut().unwrap();
    exact.cells.push(ExactCell { clients: 0, offered_per_s: Some(2_500.0), ..exact.cells[0].clone() });
    exact.growth.push(GrowthFit {
        topology: "lan".into(),
        clients: 64,
        cost: "messages_per_batch".into(),
        sizes: 5,
        exponent: 1.102_5,
        r_squared: 0.999_12,
        floor_exponent: Some(1.102_5),
    });
    insta::assert_snapshot!(text(&rows, Extent::Detailed));
}

#[test]
fn details_of_scalability_have_efficiencies_and_fits() {
    let mut rounds = Vec::new();
    let mut means = Vec::new();
    let laws =
        [(3, 40e3, 0.02, 1e-4, 6), (5, 30e3, 0.03, 0.0, 6), (7, 100.0, 0.0, 0.0, 6), (9, 10e3, 0.1, 0.0, 2)];
    for (replicas, lambda, sigma, kappa, points) in laws {
        for clients in [1, 4, 16, 64, 256, 1_024].into_iter().take(points) {
            let c = clients as f64;
            let rate = lambda * c / (1.0 + sigma * (c - 1.0) + kappa * c * (c - 1.0));
            let rounds_per_s = [0.97, 0.99, 1.0, 1.01, 1.03].map(|by| by * rate).into();
            rounds.push(CellRounds { replicas, clients, rounds_per_s });
            let key = metric::RESPONSE_NS_MEAN.at(metric::Part::Loop { replicas, clients });
            means.push(Metric::measured(&key, 1e9 * c / rate, None, 100));
        }
    }
    let (found, mut metrics) = scalability(&rounds, 1);
    metrics.extend(means);
    let row = ScenarioResult { scalability: Some(found), metrics, ..planned("{ kind = 'scalability' }") };
    insta::assert_snapshot!(text(&[row], Extent::Detailed));
}

fn cycle(unavailable_ms: u64, back: bool) -> FaultCycle {
    FaultCycle {
        replicas: vec![0],
        fault_ns: 1_000_000_000,
        rate_before_per_s: 2_000.0,
        unavailability_ns: unavailable_ms * 1_000_000,
        first_commit_ns: back.then_some(unavailable_ms * 1_000_000),
        recovered_ns: back.then_some(unavailable_ms * 1_000_000 + 5_000_000),
        backlog_drain_ns: back.then_some(6_000_000),
        p99_before_ns: 500_000,
        p99_during_ns: unavailable_ms * 990_000,
        failed: 3,
        acknowledged_during: 0,
        views: 1,
        seed: None,
        caught_up_ns: None,
        timeline: None,
    }
}

fn fault(name: &str, tolerated: bool, cycles: Vec<FaultCycle>) -> FaultResult {
    FaultResult {
        metrics: fault_metrics(&cycles, tolerated, &Clock::Real),
        cycles,
        ..FaultResult::empty(name.into(), tolerated)
    }
}

fn row_with_faults(kind: &str, faults: Vec<FaultResult>) -> ScenarioResult {
    let row = planned(&format!("{{ kind = '{kind}', fault = [{{ kind = 'crash', target = 'leader' }}] }}"));
    ScenarioResult { faults, metrics: Vec::new(), phases: Vec::new(), ..row }
}

#[test]
fn many_cycles_show_the_distribution_of_outages() {
    let cycles = (1..=20).map(|outage| cycle(50 * outage, true)).collect();
    let shown = words(
        &[row_with_faults("fault_tolerance", vec![fault("crash_leader", true, cycles)])],
        Extent::Whole,
    );
    assert!(shown.contains("outage p90 longest") && shown.contains("900 ms ≥ 1.00 s"), "{shown}");
}

#[test]
fn only_a_fault_without_failures_has_served_100_percent() {
    let said = |served: f64, failed: u64| {
        let cycles = [0, failed, 0].map(|failed| FaultCycle { failed, ..cycle(300, true) });
        let mut fault = fault("crash_leader", true, cycles.into());
        for key in [metric::AVAILABILITY_RATIO, metric::ON_TIME_RATIO] {
            fault.metrics.push(Metric::measured(key, served, None, 3));
        }
        words(&[row_with_faults("fault_tolerance", vec![fault])], Extent::Whole)
    };
    assert!(said(1.0, 0).contains("100 % of the requests meanwhile"));

    let nearly_all = said(0.9996, 1);
    assert!(nearly_all.contains("served only 99.96 % in crash leader"), "{nearly_all}");
    assert!(!nearly_all.contains("100 %"), "{nearly_all}");

    // Stored results have the share of the median cycle.
    let stored = said(1.0, 45);
    assert!(stored.contains("failed: 45 in crash leader"), "{stored}");
    assert!(!stored.contains("100 %"), "{stored}");
}

#[test]
fn details_of_faults_have_every_time_and_what_exceeded_the_tolerance() {
    let faults = vec![
        fault("crash_leader", true, [430, 450, 520].map(|ms| cycle(ms, true)).into()),
        fault("crash_majority", false, vec![cycle(900, true), cycle(950, false)]),
        FaultResult {
            not_measured: Some("Pause is unsupported".into()),
            ..fault("pause_leader", true, Vec::new())
        },
    ];
    insta::assert_snapshot!(text(&[row_with_faults("fault_tolerance", faults)], Extent::Detailed));
}

#[test]
fn details_of_virtual_faults_have_the_extremes_and_the_time_to_catch_up() {
    let cycles =
        Vec::from([300, 350, 401].map(|ms| FaultCycle { caught_up_ns: Some(7_000_000), ..cycle(ms, true) }));
    let clock = Clock::Virtual { topology: "lan".into(), clients: 1 };
    let fault =
        FaultResult { metrics: fault_metrics(&cycles, true, &clock), ..fault("crash_leader", true, cycles) };
    let shown = words(&[row_with_faults("virtual_fault_tolerance", vec![fault])], Extent::Detailed);
    for expected in ["longest", "401 ms", "shortest", "300 ms", "caught up", "7.00 ms"] {
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
}

#[test]
fn a_disk_fault_says_what_never_happened_and_that_a_proposer_rotates() {
    let disk = |name: &str, metrics: &[(&str, f64)]| FaultResult {
        metrics: metrics
            .iter()
            .map(|&(name, value)| Metric::measured(&Key::parse(name), value, None, 10))
            .collect(),
        ..FaultResult::empty(name.into(), true)
    };
    let faults = vec![
        disk("stall", &[("stopped_share", 0.0), ("replaced_share", 0.0), ("reads_answered_share", 1.0)]),
        disk(
            "error",
            &[
                ("stopped_share", 0.9),
                ("restart_needed_share", 0.1),
                ("leader_rotates_share", 1.0),
                ("new_leader_ns", 2e6),
            ],
        ),
    ];
    let shown = words(&[row_with_faults("fault_tolerance", faults)], Extent::Detailed);
    assert!(
        shown.contains("stall goes on never yes error stops (9/10), stays dead (1/10) rotates -"),
        "{shown}"
    );
}

#[test]
fn what_spoils_a_row_is_said_and_its_numbers_are_kept_back() {
    let mut disturbed = samples::rows().remove(0);
    disturbed.disturbed = vec!["run delay 3.1 % of wall time".into(), "lateness p99 1.2 ms".into()];
    let mut interrupted = samples::rows().remove(1);
    interrupted.outcome = Outcome::Interrupted;
    let mut broken = samples::rows().remove(0);
    broken.protocol = "sketch".into();
    broken.family = "gossip".into();
    broken.commit_means = "one replica has heard of it".into();
    broken.outcome = Outcome::Unsafe;
    broken.settings.clear();
    broken.safety.violations =
        vec!["replicas 0 and 2 differ at slot 7".into(), "command 12 was acknowledged and is gone".into()];
    let mut failed = samples::rows().remove(1);
    failed.scenario.storage = StorageConfig::Wal;
    failed.outcome = Outcome::Failed { reason: "no leader within 10 s".into() };
    let mut unchecked = samples::rows().remove(1);
    unchecked.protocol = "hasty".into();
    unchecked.safety.checked = false;

    insta::assert_snapshot!(text(&[disturbed, interrupted, broken, failed, unchecked], Extent::Detailed));
    assert_eq!(full_tables(&[]), "");
}
