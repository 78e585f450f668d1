use super::*;
use crate::files;
use crate::metric::{self, Key};
use crate::results::{FaultCycle, FaultResult, FaultTimeline, Interval};
use crate::threshold::{ThresholdOutcome, kept};

const MS: u64 = 1_000_000;

fn row() -> ScenarioResult {
    let mut row = files::sample_run().results.remove(0);
    row.disturbed.clear();
    row
}

/// Returns a fault of 2.5 s under 1,000 requests/s. The outages must be in ascending order.
fn fault(outages_ms: &[u64]) -> FaultResult {
    let cycle = |outage: &u64| FaultCycle {
        replicas: vec![0],
        fault_ns: 2_500 * MS,
        rate_before_per_s: 1_000.0,
        unavailability_ns: outage * MS,
        first_commit_ns: Some(outage * MS),
        recovered_ns: None,
        backlog_drain_ns: None,
        p99_before_ns: MS,
        p99_during_ns: MS,
        failed: 0,
        acknowledged_during: 0,
        views: 0,
        seed: None,
        caught_up_ns: None,
        timeline: None,
    };
    let count = outages_ms.len();
    let at = |index: usize| (outages_ms[index] * MS) as f64;
    let bounds = (count > 1).then(|| (at(0), at(count - 1)));
    FaultResult {
        metrics: vec![Metric::measured(metric::UNAVAILABILITY_NS, at(count / 2), bounds, count as u64)],
        cycles: outages_ms.iter().map(cycle).collect(),
        ..FaultResult::empty("cut_leader".into(), true)
    }
}

fn outage(fault: &FaultResult) -> String {
    fault.number(metric::UNAVAILABILITY_NS).unwrap().to_string()
}

#[test]
fn outage_is_bounded_by_request_gaps_and_fault_duration() {
    for (outages_ms, expected) in [
        (&[356, 400, 420, 451, 500, 520, 546][..], "451 ms [356, 546]"),
        (&[356, 451, 546], "451 ms (356 to 546, n=3)"),
        (&[451], "451 ms (n=1)"),
        (&[356, 451, 2_520], "451 ms (356 to ∞, n=3)"),
        (&[451, 2_510, 2_520], "≥ 2.50 s"),
        (&[2_440, 2_450, 2_460], "≥ 2.45 s"),
        (&[1, 3, 3], "< 10.0 ms"),
    ] {
        assert_eq!(outage(&fault(outages_ms)), expected);
    }
}

#[test]
fn a_load_that_is_served_with_long_response_times_is_kept_up_with() {
    let is_kept_up = |answers: [u64; 4]| {
        let mut row = row();
        let like = *row.measured_intervals().next().unwrap();
        let interval = |(second, succeeded): (usize, u64)| Interval {
            start_s: second as f64,
            duration_s: 1.0,
            sent: 1_000,
            succeeded,
            p50_ns: 200 * MS,
            ..like
        };
        for phase in &mut row.phases {
            phase.intervals = answers.into_iter().enumerate().map(interval).collect();
        }
        row.kept_up(1.0)
    };

    assert!(is_kept_up([800, 1_000, 1_000, 1_000]));
    assert!(!is_kept_up([800, 950, 950, 950]));
}

#[test]
fn an_outage_after_the_end_of_the_fault_is_measured() {
    let mut late = fault(&[3_650]);
    late.cycles[0].first_commit_ns = Some(378 * MS);
    assert_eq!(outage(&late), "≥ 2.50 s");
    late.cycles[0].acknowledged_during = 2_100;
    assert_eq!(outage(&late), "3.65 s (n=1)");
}

#[test]
fn gaps_before_the_fault_raise_the_resolution() {
    let mut noisy = fault(&[20, 25, 40]);
    assert_eq!(outage(&noisy), "25.0 ms (20.0 to 40.0, n=3)");
    noisy.metrics.push(Metric::measured(metric::GAP_BEFORE_NS, 12e6, None, 3));
    assert_eq!(outage(&noisy), "< 36.0 ms");
}

#[test]
fn a_procedure_is_not_cut_short_by_the_benchmark() {
    let mut change = fault(&[2_500; 3]);
    change.metrics.push(Metric::measured(metric::CHANGED_NS, 2.5e9, None, 3));
    assert_eq!(outage(&change), "2.50 s (n=3)");
}

#[test]
fn row_classifies_fault_metrics_using_their_fault() {
    let mut row = row();
    row.faults = vec![fault(&[2_510; 3])];
    row.metrics =
        vec![Metric { key: Key::parse("cut_leader_unavailability_ns"), ..row.faults[0].metrics[0].clone() }];
    assert_eq!(row.number("cut_leader_unavailability_ns").unwrap().kind, NumberKind::AtLeast);
    let of = |most| kept(&row, &row.metrics[0], 0.0, most);
    assert_eq!([of(2e9), of(60e9)], [ThresholdOutcome::No, ThresholdOutcome::Unknown]);
}

/// Returns a row whose commits stop in these bins of 20 ms. The fault lasts from bin 50 to bin 175.
fn row_with_gaps(gaps: &[(usize, usize)]) -> ScenarioResult {
    let mut commits = vec![20; 250];
    gaps.iter().for_each(|&(from, to)| commits[from..to].fill(0));
    let mut fault = fault(&[310]);
    fault.cycles[0].timeline = Some(FaultTimeline { from_s: -1.0, bin_s: 0.02, commits });
    let metrics = vec![Part::Episode(fault.fault.clone()).listed(&fault.metrics[0])];
    ScenarioResult { faults: vec![fault], metrics, ..row() }
}

#[test]
fn an_outage_recurs_if_commits_stop_again_during_its_fault() {
    for (gaps, expected) in [
        (&[(50, 65)][..], "310 ms"),
        (&[(50, 65), (66, 81), (82, 97)], "310 ms recurring"),
        (&[(50, 65), (100, 102)], "310 ms"),
        (&[(50, 65), (180, 195)], "310 ms"),
        (&[(10, 25), (50, 65)], "310 ms"),
    ] {
        let row = row_with_gaps(gaps);
        assert_eq!(row.number_of(&row.metrics[0]).value_text(), expected, "{gaps:?}");
    }
}

#[test]
fn commit_rate_is_zero_only_during_an_outage() {
    let zeros = |fault: &FaultResult| {
        let rates = fault.commit_rates().unwrap().per_s;
        (0..250).filter(|&bin| rates[bin] == 0.0).collect::<Vec<_>>()
    };
    let mut fault = row_with_gaps(&[(10, 12), (50, 65)]).faults.remove(0);
    assert_eq!(zeros(&fault), (50..65).collect::<Vec<_>>());
    // At 20 requests/s, three of five bins are empty.
    let cycle = &mut fault.cycles[0];
    cycle.rate_before_per_s = 20.0;
    cycle.unavailability_ns = 50 * MS;
    cycle.timeline.as_mut().unwrap().commits = [1, 0, 1, 0, 0].repeat(50);
    assert!(fault.commit_rates().unwrap().per_s.iter().all(|rate| (rate - 20.0).abs() < 1e-9));
    fault.cycles[0].unavailability_ns = 510 * MS;
    fault.cycles[0].timeline.as_mut().unwrap().commits[51..75].fill(0);
    assert_eq!(zeros(&fault), (51..75).collect::<Vec<_>>());
}

#[test]
fn service_that_may_include_lost_writes_is_a_bound() {
    let shown = |counted: Option<f64>| {
        let mut fault = FaultResult { lost: 390, ..fault(&[85]) };
        fault.metrics.push(Metric::measured(metric::AVAILABILITY_RATIO, 0.9977, None, 1));
        fault.metrics.extend(counted.map(|lost| Metric::measured(metric::COMMANDS_LOST, lost, None, 1)));
        let part = Part::Episode(fault.fault.clone());
        let metrics = fault.metrics.iter().map(|metric| part.listed(metric)).collect();
        let row = ScenarioResult { metrics, faults: vec![fault], ..row() };
        [metric::UNAVAILABILITY_NS, metric::AVAILABILITY_RATIO]
            .map(|key| row.number(key.at(part.clone())).unwrap().value_text())
    };
    assert_eq!(shown(None), ["≥ 85.0 ms", "< 99.77 %"]);
    assert_eq!(shown(Some(390.0)), ["85.0 ms", "99.77 %"]);
}

#[test]
fn stale_reads_make_an_outage_a_bound_only_where_writes_may_be_lost() {
    let kind = |promise: &str| {
        let fault = fault(&[85]);
        let outage = Part::Episode(fault.fault.clone()).listed(&fault.metrics[0]);
        let mut row = ScenarioResult { promise: promise.into(), faults: vec![fault], ..row() };
        row.safety.registers = Some(crate::results::RegisterCheck { violated_keys: 1, ..Default::default() });
        row.number_of(&outage).kind
    };
    assert_eq!(kind("registers whose latest write is on one node"), NumberKind::AtLeast);
    assert_eq!(kind("registers that converge"), NumberKind::Range);
}

#[test]
fn a_percentile_needs_samples_beyond_it() {
    let kind =
        |name: &str, n| Number::of(&Metric::measured(&Key::parse(name), 164e6, Some((5.9e6, 195e6)), n)).kind;
    assert_eq!(kind("response_ns_p99", 1_000), NumberKind::Absent);
    assert_eq!(kind("response_ns_p99", 1_500), NumberKind::Measured);
    assert_eq!(kind("response_ns_p999_outside_stalls", 10_000), NumberKind::Absent);
    assert_eq!(kind("response_ns_p50", 10), NumberKind::Measured);
}

#[test]
fn a_response_time_at_the_time_out_is_a_lower_bound() {
    let mut row = row();
    row.scenario.timeout_ms = 1_000.0;
    row.metrics = vec![Metric::measured(metric::RESPONSE_NS_P50, 1.002e9, Some((1.001e9, 1.003e9)), 3_000)];
    let number = row.number(metric::RESPONSE_NS_P50).unwrap();
    assert_eq!((number.to_string().as_str(), number.interval()), ("≥ 1.00 s", None));
}

#[test]
fn knob_dependent_number_is_marked_and_not_comparable() {
    let mut row = row();
    let doubled =
        Metric { key: metric::RESPONSE_NS_P50.with_doubled(Some(Knob::Rate)), ..row.metrics[0].clone() };
    assert_eq!(row.number(metric::RESPONSE_NS_P50).unwrap().doubt(), None);
    row.metrics.push(doubled);
    let number = row.number(metric::RESPONSE_NS_P50).unwrap();
    assert!(number.value_text().ends_with(FOLLOWS_MARK));
    assert_eq!(number.doubt().unwrap(), "it follows the offered rate");
}

#[test]
fn a_disturbance_spoils_times_and_rates_but_no_costs() {
    let row = ScenarioResult { disturbed: vec!["busy".into()], ..row() };
    let limit = |key: &Key| kept(&row, row.metric(key).unwrap(), 0.0, f64::MAX);

    let time = row.number(metric::RESPONSE_NS_P50).unwrap();
    assert_eq!(time.doubt().unwrap(), "it was disturbed");
    assert_eq!(limit(metric::RESPONSE_NS_P50), ThresholdOutcome::Unknown);
    assert!(row.reached_rate().unwrap().is_disturbed);

    for cost in [metric::CPU_NS_PER_COMMIT, metric::MESSAGES_PER_COMMIT] {
        assert!(row.number(cost).unwrap().is_usable(), "{cost}");
        assert_eq!(limit(cost), ThresholdOutcome::Yes, "{cost}");
    }
}

#[test]
fn waiting_is_queueing_only_behind_other_requests() {
    let share = |rate_per_s, response, submission| {
        let values = [
            ("throughput_per_s", rate_per_s),
            ("response_ns_p50", response),
            ("service_ns_p50", response),
            ("submission_ns_p50", submission),
        ];
        let metrics = values.map(|(name, value)| Metric::measured(&Key::parse(name), value, None, 1)).into();
        ScenarioResult { metrics, ..row() }.upgraded().queueing()
    };
    assert_eq!(share(1_000.0, 8e6, 6e6).unwrap(), "75 % waiting");
    assert_eq!(share(1_000.0, 8e6, 2e6), None);
    assert_eq!(share(1_000.0, 60e3, 45e3), None, "waking a thread is not a queue");
}

#[test]
fn a_busy_thread_queues_requests_inside_the_protocol() {
    let queueing = |system, cpu_ns| {
        let values = [("throughput_per_s", 1e3), ("response_ns_p50", 28e6), ("cpu_ns_per_commit", cpu_ns)];
        let metrics = values.map(|(name, value)| Metric::measured(&Key::parse(name), value, None, 1)).into();
        ScenarioResult { system, metrics, ..row() }.queueing()
    };
    assert_eq!(queueing(System::Library, 870e3).unwrap(), "87 % busy");
    assert_eq!(queueing(System::Library, 500e3), None);
    assert_eq!(queueing(System::Processes, 870e3), None);
    assert_eq!(queueing(System::Server, 870e3), None);
}

#[test]
fn ramp_that_ends_before_saturation_gives_bounds() {
    use crate::results::{Interval, PhaseResult};
    use crate::scenario::PhaseKind;
    let mut row = row();
    row.metrics.clear();
    let steady = row.phases.iter().position(|phase| phase.phase == PhaseKind::Steady).unwrap();
    let usual = row.phases[0].clone();
    let phase = |phase, rates: &[(u64, u64)]| {
        let interval = |&(sent, succeeded): &(u64, u64)| Interval {
            offered_per_s: sent as f64,
            sent,
            succeeded,
            failed: sent.saturating_sub(succeeded),
            duration_s: 1.0,
            reached: 1.0,
            ..usual.intervals[0]
        };
        PhaseResult {
            phase,
            duration_s: 2.0,
            intervals: rates.iter().map(interval).collect(),
            ..usual.clone()
        }
    };
    let mut reached = |rates: &[(u64, u64)]| {
        row.phases[steady] = phase(PhaseKind::Steady, rates);
        row.reached_rate().unwrap().value_text()
    };
    assert_eq!(reached(&[(100, 100), (200, 200)]), "≥ 200/s");
    assert_eq!(reached(&[(100, 100), (200, 150)]), "150/s");
    assert_eq!(reached(&[(100, 10), (100, 190)]), "100/s", "a backlog is not a rate");

    assert_eq!((row.breaking_point(), row.recovery_time()), (None, None));
    row.phases.extend([phase(PhaseKind::Stress, &[(300, 300)]), phase(PhaseKind::Recovery, &[(100, 100)])]);
    assert_eq!(row.breaking_point().unwrap().value_text(), "≥ 300/s");
    assert_eq!(row.recovery_time().unwrap().value_text(), "≥ 2.00 s");
    row.metrics.push(Metric::measured(metric::RECOVERY_NS, 0.0, Some((0.0, 5e7)), 1));
    assert_eq!(row.recovery_time().unwrap().value_text(), "< 50.0 ms");
    let stress = row.phases.len() - 2;
    row.phases[stress] = phase(PhaseKind::Stress, &[(300, 200)]);
    assert_eq!(row.recovery_time().unwrap().kind, NumberKind::Absent);
    *row.metrics.last_mut().unwrap() = Metric::measured(metric::RECOVERY_NS, 2e8, Some((15e7, 2e8)), 1);
    assert_eq!(row.recovery_time().unwrap().value_text(), "≥ 150 ms");
}

#[test]
fn a_maximum_is_a_bound_unless_a_higher_rate_saturated_the_cluster() {
    use crate::results::{CurvePoint, Knee, ThroughputSummary};
    // The probe at 100/s missed the latency target.
    let maximum = |achieved_per_s: f64, success: f64| {
        let point = CurvePoint {
            offered_per_s: 100.0,
            achieved_per_s,
            success,
            p50_ns: 60 * MS,
            p99_ns: 61 * MS,
            held: false,
            generator_kept_up: true,
            confirming: false,
        };
        let knee = Knee {
            target_p99_ms: 20.0,
            target_success: 0.95,
            sustainable_per_s: None,
            broke_at_per_s: Some(100.0),
            limit: KneeLimit::Target,
        };
        let throughput = ThroughputSummary {
            average_per_s: 0.0,
            maximum_per_s: achieved_per_s,
            optimal_per_s: None,
            knee,
            curve: vec![point],
        };
        let row = ScenarioResult { throughput: Some(throughput), phases: Vec::new(), ..row() };
        row.number_of(&Metric::measured(metric::MAXIMUM_PER_S, achieved_per_s, None, 1)).value_text()
    };
    assert_eq!(maximum(100.0, 1.0), "≥ 100/s");
    assert_eq!(maximum(70.0, 0.7), "≥ 70.0/s", "these requests fail at any rate");
    assert_eq!(maximum(70.0, 1.0), "70.0/s");
}

#[test]
fn response_times_behind_a_growing_backlog_are_bounds() {
    let p50 = |medians_ms: [u64; 4]| {
        let mut row = row();
        let measured = row.scenario.measured_kind();
        let phase = row.phases.iter_mut().find(|phase| Some(phase.phase) == measured).unwrap();
        let usual = phase.intervals[0];
        let interval = |ms| Interval { duration_s: 1.0, p50_ns: ms * MS, ..usual };
        phase.intervals = medians_ms.map(interval).into();
        row.number(metric::RESPONSE_NS_P50).unwrap().kind
    };
    assert_eq!(p50([50, 150, 250, 350]), NumberKind::AtLeast);
    assert_eq!(p50([50, 350, 340, 350]), NumberKind::Measured);
    assert_eq!(p50([50, 55, 60, 65]), NumberKind::Measured);
}

#[test]
fn bounds_that_differ_by_a_factor_of_two_replace_the_value() {
    let p99 = |bounds| Number::of(&Metric::measured(metric::RESPONSE_NS_P99, 137e6, Some(bounds), 2_000));
    assert_eq!(p99((100e6, 199e6)).short_text(), "137 ms");
    assert_eq!(p99((100e6, 200e6)).short_text(), "100 to 200 ms");
    assert_eq!(p99((0.8e6, 23e9)).short_text(), "800 µs to 23.0 s");
}

#[test]
fn the_latency_scenarios_have_a_p999_whatever_stalls_exclude() {
    let presets = ["quick", "full"].map(|preset| crate::scenario::Scenarios::of_profile(preset).unwrap().all);
    let scenarios: Vec<_> = presets.iter().flatten().filter(|one| one.work == Work::Latency).collect();
    assert_eq!(scenarios.len(), 4);
    for scenario in scenarios {
        let all: u64 = scenario.measured_phases().filter_map(|phase| phase.requests).sum();
        let left = (1..=all).find(|&left| crate::results::may_leave_out(1.0 - left as f64 / all as f64));
        let p999 = Metric::measured(metric::RESPONSE_NS_P999, 1e6, None, left.unwrap());
        assert_eq!(Number::of(&p999).kind, NumberKind::Measured, "{}", scenario.name);
    }
}
