use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Metric, Number, NumberKind};
use consensus_bench_data::scenario::Scenarios;

use super::answer::{Answer, Truth};
use super::check::Check;
use super::experiment::Procedure;
use super::matrix::{Cell, columns};
use super::site::{Runner, Site};
use super::*;

fn parameters(values: &[(&str, f64)]) -> Result<Parameters, String> {
    Parameters::new(
        &values.iter().map(|(name, value)| (name.to_string(), *value)).collect::<BTreeMap<_, _>>(),
    )
}

fn matrix() -> Matrix {
    Matrix::new(&parameters(&[]).unwrap())
}

fn truth_of(values: &[(&str, f64)], experiment: &str, key: &Key) -> f64 {
    let matrix = Matrix::new(&parameters(values).unwrap());
    let experiment = matrix.experiments().find(|one| one.name() == experiment).unwrap();
    experiment.answers.iter().find(|answer| answer.key.has_quantity_of(key)).unwrap().truth.value().unwrap()
}

#[test]
fn every_cell_has_a_planted_answer_or_a_reason() {
    let matrix = matrix();
    let mut open = Vec::new();
    for quantity in columns() {
        let sites = Site::all().filter(|site| matrix.cell(*site, quantity) == Cell::Open);
        open.extend(sites.map(|site| format!("{} at {site}", quantity.name)));
    }
    assert_eq!(open, [""; 0]);
}

#[test]
fn every_column_is_in_the_plan_of_some_runner() {
    let matrix = matrix();
    let running: BTreeSet<Site> = matrix.experiments().map(|experiment| experiment.site).collect();
    let unplanned: Vec<&str> = columns()
        .filter(|quantity| running.iter().all(|site| matrix.cell(*site, quantity) == Cell::NotComputed))
        .map(|quantity| quantity.name)
        .collect();
    assert_eq!(unplanned, [""; 0]);
}

#[test]
fn every_kind_of_work_is_measured_by_an_experiment_of_its_runner() {
    let mut measured = BTreeSet::new();
    for experiment in matrix().experiments() {
        let work = experiment.scenario().unwrap().work;
        assert!(!experiment.answers.is_empty(), "{}", experiment.name());
        if matches!(experiment.procedure, Procedure::Row | Procedure::SleepingRow | Procedure::UnsafeRow) {
            assert_eq!(Runner::of(&work), experiment.site.runner, "{}", experiment.name());
            measured.insert(experiment.site.runner);
        }
    }

    for scenario in Scenarios::of_profile("quick").unwrap().all {
        assert!(measured.contains(&Runner::of(&scenario.work)), "{}", scenario.name);
    }
}

#[test]
fn experiments_have_distinct_names() {
    let mut names = BTreeSet::new();
    for experiment in matrix().experiments() {
        assert!(names.insert(experiment.name()), "{}", experiment.name());
    }
}

#[test]
fn a_short_check_visits_every_site() {
    let matrix = matrix();
    let all: BTreeSet<Site> = matrix.experiments().map(|experiment| experiment.site).collect();
    let usual: BTreeSet<Site> = matrix.usual_experiments().iter().map(|experiment| experiment.site).collect();
    assert_eq!(usual, all);
}

#[test]
fn true_answers_follow_from_the_planted_values() {
    let saturated = "real/fixed_work/library/work-at-saturation";
    assert_eq!(truth_of(&[("work_us", 40.0)], saturated, metric::THROUGHPUT_PER_S), 25_000.0);
    assert_eq!(truth_of(&[("delay_us", 80_000.0)], "real/load/library/tail", metric::RESPONSE_NS_P99), 160e6);

    // The mean is 2 ms, so eight clients get 4,000 answers a second.
    let tail = [("delay_us", 1_000.0), ("tail_us", 11_000.0), ("tail_percent", 10.0)];
    assert_eq!(truth_of(&tail, "real/scalability/library/tail", metric::RESPONSE_NS_MEAN), 2e6);
    assert_eq!(truth_of(&tail, "real/scalability/library/tail", metric::THROUGHPUT_PER_S), 4_000.0);

    // In a stop of 100 ms in every 400 ms, the requests of the first 4 ms are the slowest 1 %.
    assert_eq!(truth_of(&[], "real/load/server/busy", metric::RESPONSE_NS_P99).round(), 96e6);
}

#[test]
fn requests_are_late_in_all_but_the_last_100_ms_of_each_silence() {
    // The fault of 900 ms contains one silence in the first case, and two and a third in the second.
    for (period_ms, on_time) in [(0.0, 7.0 / 9.0), (400.0, 4.0 / 9.0)] {
        let values = [("silence_ms", 300.0), ("silence_period_ms", period_ms)];
        let truth = truth_of(&values, "virtual/events/library/outage", metric::ON_TIME_RATIO);
        assert!((truth - on_time).abs() < 1e-9, "{truth}");
    }
}

#[test]
fn ambiguous_planted_values_are_refused_with_a_remedy() {
    for (values, remedy) in [
        (&[("work", 1.0)][..], "available: work_us,"),
        (&[("tail_percent", 1.0)], "from 2 to 45"),
        (&[("work_us", f64::NAN)], "from 0.1 to 2000"),
        (&[("kept_bytes", 64.5)], "whole number"),
        (&[("tail_us", 500.0)], "plant a longer tail"),
        (&[("silence_period_ms", 200.0)], "at least 250, or 0"),
    ] {
        let error = parameters(values).unwrap_err();
        assert!(error.contains(remedy), "{error}");
    }
}

fn finding(truth: Truth, measured: Option<(f64, NumberKind)>, is_disturbed: bool) -> Finding {
    let key = metric::SUSTAINABLE_PER_S;
    let measured =
        measured.map(|(value, kind)| Number { kind, ..Number::of(&Metric::measured(key, value, None, 5)) });
    Check { answer: Answer::new(key, truth), tolerance: 0.05, measured, is_disturbed }.finding()
}

#[test]
fn a_number_outside_its_tolerance_is_wrong_unless_it_is_marked() {
    let truth = Truth::Value(100.0);
    assert_eq!(finding(truth, Some((96.0, NumberKind::Range)), false), Finding::Holds);
    assert_eq!(finding(truth, Some((106.0, NumberKind::Range)), false), Finding::Wrong);
    assert_eq!(finding(truth, None, false), Finding::Wrong);
    assert_eq!(finding(truth, Some((100.0, NumberKind::Absent)), false), Finding::Wrong);
    assert_eq!(finding(truth, Some((80.0, NumberKind::Range)), true), Finding::Marked);
    assert_eq!(finding(truth, Some((80.0, NumberKind::AtLeast)), false), Finding::Marked);
    assert_eq!(finding(truth, Some((120.0, NumberKind::AtLeast)), false), Finding::Wrong);
}

#[test]
fn a_bound_that_is_shown_as_a_value_is_wrong() {
    let truth = Truth::AtLeast(100.0);
    assert_eq!(finding(truth, Some((100.0, NumberKind::AtLeast)), false), Finding::Holds);
    assert_eq!(finding(truth, Some((100.0, NumberKind::Measured)), false), Finding::Wrong);
}
