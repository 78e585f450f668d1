use consensus_bench_data::analysis::{CellRounds, scalability};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{KneeLimit, Metric};
use consensus_bench_run::measure::fault_metrics_of_scenario;

use super::*;
use crate::report::samples;

fn sample_row(id: &str) -> Row {
    samples::rows().into_iter().find(|row| row.plan.work.id() == id).unwrap()
}

#[test]
fn faults_that_failed_do_not_hide_those_that_were_measured() {
    let mut result = sample_row("fault_tolerance");
    let [measured, failed, ..] = &mut result.faults[..] else { panic!("{:?}", result.faults) };
    let seen = measured.fault.clone();
    let hidden = failed.fault.clone();
    failed.metrics.clear();
    failed.not_measured = Some("nobody led".into());
    result.outcome = Outcome::Failed { reason: format!("{hidden}: nobody led") };
    let shown = brief_tables([&result]);
    assert!(shown.contains(&seen.replace('_', " ")) && shown.contains(" ms"), "{shown}");
    assert!(shown.contains(&format!("{hidden} not measured: nobody led")), "{shown}");
}

#[test]
fn every_protocol_has_a_median_when_only_some_read() {
    let writer = sample_row("latency");
    let mut reader = writer.clone();
    reader.protocol = "abd".into();
    for name in ["read_response_ns_p50", "write_response_ns_p50"] {
        let mut median = writer.metric(metric::RESPONSE_NS_P50).unwrap().clone();
        median.key = Key::parse(name);
        reader.metrics.push(median);
    }
    let mixed = brief_tables([&writer, &reader]);
    assert_eq!(mixed.matches("2.52 ms").count(), 2, "{mixed}");
    assert!(!mixed.contains("read p50"), "{mixed}");
    let readers = brief_tables([&reader]);
    assert!(readers.contains("read p50") && readers.contains("write p50"), "{readers}");
}

fn cells_of(shown: &str, protocol: &str) -> Vec<String> {
    let line = shown.lines().find(|line| line.starts_with(&format!(" {protocol} "))).unwrap();
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).skip(1).map(String::from).collect()
}

fn set_metric(row: &mut Row, name: &str, value: f64) {
    let metric = row.metrics.iter_mut().find(|metric| metric.key.name() == name).unwrap();
    metric.value = value;
    metric.lower = None;
    metric.upper = None;
}

#[test]
fn scalability_shows_measured_throughput_under_its_cluster_size() {
    let of_size = |protocol: &str, replicas| {
        let mut result = sample_row("scalability");
        // No smooth fit passes through the highest of these rates.
        let rounds = [(1, 100e3), (4, 300e3), (16, 516e3), (64, 300e3), (256, 310e3)]
            .map(|(clients, rate)| CellRounds { replicas, clients, rounds_per_s: vec![rate; 2] });
        let (found, metrics) = scalability(&rounds, 1);
        result.protocol = protocol.into();
        result.scalability = Some(found);
        result.metrics = metrics;
        result
    };
    let shown = brief_tables(&[of_size("abd", 5), of_size("pbft", 7)]);
    assert_eq!(cells_of(&shown, "protocol"), ["5 replicas", "7 replicas"]);
    assert_eq!([cells_of(&shown, "abd"), cells_of(&shown, "pbft")], [["516k/s", "-"], ["-", "516k/s"]]);
}

#[test]
fn constant_load_shows_rate_cpu_use_and_overload() {
    let mut result = sample_row("latency");
    assert!(!brief_tables([&result]).contains("can't sustain"));
    set_metric(&mut result, "cpu_ns_per_commit", 34_000.0);
    set_metric(&mut result, "throughput_per_s", 1_000.0);
    set_metric(&mut result, "success_ratio", 0.17);
    let shown = brief_tables([&result]);
    let cells = cells_of(&shown, "raft-rs");
    assert!(cells[0].ends_with("/s") && cells[3..] == ["17 %", "3.40 %"], "{shown}");
    assert!(shown.contains("raft-rs can't sustain") && shown.contains("17 % of the requests"), "{shown}");
}

#[test]
fn each_outage_has_its_availability_and_wide_tables_split() {
    let mut result = sample_row("fault_tolerance");
    let mut fault = result.faults[0].clone();
    fault.metrics.push(Metric::measured(metric::AVAILABILITY_RATIO, 1.0, None, 2));
    fault.metrics.push(Metric::measured(metric::ON_TIME_RATIO, 0.09, None, 2));
    let named = |name: &str, tolerated| FaultResult { fault: name.into(), tolerated, ..fault.clone() };
    result.faults = vec![named("cut_majority", false), named("a", true), named("b", true), named("c", true)];
    result.metrics = fault_metrics_of_scenario(&result.faults);
    let shown = brief_tables([&result]);
    assert_eq!(cells_of(&shown, "protocol"), ["a", "served", "at most", "b", "served", "at most"], "{shown}");
    assert_eq!(shown.matches(" s  100 ms late").count(), 3, "{shown}");
    assert_eq!(shown.matches(" 9 %").count(), 3, "{shown}");
    assert!(shown.contains("Shares are of the requests during ") && !shown.contains("majority"), "{shown}");
}

#[test]
fn an_outage_that_made_no_request_late_is_explained() {
    let is_explained = |on_time, outage_ns| {
        let mut result = sample_row("fault_tolerance");
        result.faults.truncate(1);
        result.faults[0].metrics = vec![
            Metric::measured(metric::AVAILABILITY_RATIO, 1.0, None, 2),
            Metric::measured(metric::ON_TIME_RATIO, on_time, None, 2),
            Metric::measured(metric::UNAVAILABILITY_NS, outage_ns, None, 2),
        ];
        result.metrics = fault_metrics_of_scenario(&result.faults);
        brief_tables([&result]).contains("came after its fault")
    };
    assert!(is_explained(1.0, 1e8));
    assert!(!is_explained(0.9, 1e8) && !is_explained(1.0, 1.0));
}

#[test]
fn note_names_the_limit_that_ended_the_search() {
    let mut result = sample_row("throughput");
    let knee = &mut result.throughput.as_mut().unwrap().knee;
    knee.sustainable_per_s = Some(909.0);
    knee.broke_at_per_s = None;
    knee.limit = KneeLimit::HighestRate;
    let shown = brief_tables([&result]);
    assert!(shown.contains("limit_per_s was reached"), "{shown}");
}

#[test]
fn every_kind_of_measurement_has_its_numbers_on_a_line_per_protocol() {
    let mut rows = samples::rows();
    let failed = rows.iter_mut().find(|result| result.plan.name == "resources").unwrap();
    failed.outcome = Outcome::Failed { reason: "no cluster".into() };
    failed.withhold();
    let shown = brief_tables(&rows);
    assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
    insta::assert_snapshot!(shown);
}
