use consensus_bench_data::analysis::{CellRounds, scalability};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{KneeLimit, Metric, Outcome};
use consensus_bench_run::measure::fault_metrics_of_scenario;

use consensus_bench_data::results::{CurvePoint, FaultResult};
use consensus_bench_data::scenario::Work;

use super::*;
use crate::samples;

fn sample_row(id: &str) -> ScenarioResult {
    samples::rows().into_iter().find(|row| row.scenario.work.id() == id).unwrap()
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
fn reads_have_their_own_times_only_where_every_protocol_reads() {
    let writer = sample_row("latency");
    let mut reader = writer.clone();
    reader.protocol = "abd".into();
    reader.settings.insert("read_percent".into(), 50.0);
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

fn set_metric(row: &mut ScenarioResult, name: &str, value: f64) {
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
        for (clients, mean_ns) in [(1, 9e3), (16, 27e3)] {
            let key = metric::RESPONSE_NS_MEAN.at(metric::Part::Loop { replicas, clients });
            result.metrics.push(Metric::measured(&key, mean_ns, None, 100));
        }
        result
    };
    let shown = brief_tables(&[of_size("abd", 5), of_size("pbft", 7)]);
    // The response times are the measured ones, and not the clients divided by the rate.
    assert_eq!(cells_of(&shown, "abd"), ["5", "516k/s", "100 %", "16 clients", "27.0 µs", "9.00 µs"]);
    assert_eq!(cells_of(&shown, "7"), ["1", "-", "100k/s", "-", "9.00 µs"], "{shown}");

    let rows = [of_size("abd", 5), of_size("pbft", 7)];
    let short = tables_with_new_notes(&rows, Extent::Short, &mut BTreeSet::new());
    assert_eq!(cells_of(&short, "protocol"), ["5 replicas", "7 replicas"]);
    assert_eq!([cells_of(&short, "abd"), cells_of(&short, "pbft")], [["516k/s", "-"], ["-", "516k/s"]]);
}

#[test]
fn constant_load_shows_rate_cpu_use_and_the_cause_of_an_overload() {
    let mut result = sample_row("latency");
    result.scenario.work = Work::Load;
    result.disturbed.clear();
    assert!(!brief_tables([&result]).contains("can't sustain"));
    set_metric(&mut result, "cpu_ns_per_commit", 34_000.0);
    set_metric(&mut result, "throughput_per_s", 1_000.0);
    set_metric(&mut result, "success_ratio", 0.17);
    let shown = brief_tables([&result]);
    let cells = cells_of(&shown, "raft-rs");
    assert!(cells[0].ends_with("/s") && cells.ends_with(&["17 %".into(), "3.40 %".into()]), "{shown}");
    for expected in ["raft-rs can't sustain", "17 % of the requests", "so it waits for", "`--rate 500`"] {
        assert!(in_one_line(&shown).contains(expected), "{shown}");
    }
    result.disturbed.push("busy".into());
    assert!(!brief_tables([&result]).contains("can't sustain"), "a disturbed row gets no verdict");
}

fn in_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn missing_percentiles_name_the_flag_that_gives_them() {
    let mut result = sample_row("latency");
    result.metrics.iter_mut().for_each(|metric| metric.n = 10_000);
    let shown = in_one_line(&brief_tables([&result]));
    assert!(shown.contains("p50 p75 p90 p95 p99 raft-rs"), "{shown}");
    assert!(shown.contains("p99.99 needs 150000 samples: add `--samples 200000`"), "{shown}");
    assert!(shown.contains("protocol submission consensus application"), "{shown}");
    assert_eq!(shown.matches(" mean ").count(), 1, "{shown}");

    result.scenario.work = Work::Load;
    result.metrics.iter_mut().for_each(|metric| metric.n = 600);
    let shown = in_one_line(&brief_tables([&result]));
    assert!(shown.contains("p50 p95 success") && shown.contains("p99 needs 1500 samples"), "{shown}");
}

#[test]
fn every_fault_is_a_line_and_unserved_requests_are_named() {
    let mut result = sample_row("fault_tolerance");
    let named = |name: &str, served| {
        let mut fault = FaultResult { fault: name.into(), ..result.faults[0].clone() };
        fault.metrics.push(Metric::measured(metric::AVAILABILITY_RATIO, served, None, 2));
        fault.metrics.push(Metric::measured(metric::ON_TIME_RATIO, 0.09, None, 2));
        fault
    };
    result.faults = vec![named("a", 1.0), named("b", 1.0), named("c", 1.0), named("d", 0.4)];
    result.metrics = fault_metrics_of_scenario(&result.faults);
    let shown = brief_tables([&result]);
    assert!(["a", "b", "c", "d"].iter().all(|name| cells_of(&shown, name)[0].contains("646 ms")), "{shown}");
    assert!(shown.contains("raft-rs served only 40 % in d."), "{shown}");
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

    result.disturbed.clear();
    result.metrics.push(Metric::measured(metric::YOUNG_SUSTAINABLE_PER_S, 5_000.0, None, 1));
    let found = result.throughput.as_mut().unwrap();
    found.knee.limit = KneeLimit::Target;
    found.knee.broke_at_per_s = Some(1_000.0);
    found.curve =
        vec![CurvePoint { offered_per_s: 1e3, success: 1.0, p99_ns: 182_000_000, ..found.curve[0] }];
    let shown = in_one_line(&brief_tables([&result]));
    assert!(shown.contains("raft-rs: at 1.00k/s p99 rose to 182 ms. Short probes held 5.00k/s"), "{shown}");
}

#[test]
fn every_kind_of_measurement_has_its_tables() {
    let mut rows = samples::rows();
    let failed = rows.iter_mut().find(|result| result.scenario.name == "resources").unwrap();
    failed.outcome = Outcome::Failed { reason: "no cluster".into() };
    failed.withhold();
    let shown = brief_tables(&rows);
    assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
    insta::assert_snapshot!(shown);
}

#[test]
fn details_are_the_same_tables_with_more_columns() {
    let mut rows = samples::rows();
    rows.retain(|row| row.protocol != "pbft");
    for rows in consensus_bench_table::by_scenario(&rows) {
        let values = |extent| {
            let grids = Answer::of(&rows, extent).grids;
            grids.iter().map(|grid| grid.with_bounds_below().markdown()).collect::<String>()
        };
        let detailed = values(Extent::Detailed);
        let whole = values(Extent::Whole);
        let cells =
            whole.split('|').filter(|cell| cell.trim().starts_with(|first: char| first.is_ascii_digit()));
        cells.for_each(|cell| assert!(detailed.contains(cell.trim()), "{cell} is not in\n{detailed}"));
    }
    let shown = consensus_bench_table::full_tables(&rows);
    assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
    insta::assert_snapshot!(shown);
}
