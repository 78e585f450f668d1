//! Tests that a page begins with the chart that answers its scenario's question.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{Interval, Metric};
use consensus_bench_data::scenario::{Lifespan, PhaseKind, Ramp};

use super::*;
use crate::charts::MOST_POINTS;
use crate::page::page;
use crate::samples;

/// Returns the stored run's rows of one scenario, each changed by `edit`.
fn only(scenario: &str, edit: impl Fn(&mut ScenarioResult)) -> Material {
    let mut material = samples::material();
    material.runs[0].results.retain(|row| row.scenario.name == scenario);
    material.runs[0].results.iter_mut().for_each(edit);
    material
}

fn leading(material: &Material) -> Vec<Card> {
    let Arrangement { mut cards, leading } = Arrangement::of(material, MOST_POINTS);
    cards.truncate(leading);
    cards
}

/// Returns the charts that a page shows first: one, or several panels.
fn first_charts(material: &Material) -> Vec<ChartData> {
    let views = leading(material).remove(0).views;
    let choice = |view: &View| (view.subject.clone(), view.metric.clone(), view.scale.clone());
    views.iter().filter(|view| choice(view) == choice(&views[0])).map(|view| view.chart.clone()).collect()
}

fn measured(key: &Key, value: f64) -> Metric {
    Metric::measured(key, value, None, 10_000)
}

#[test]
fn only_the_charts_that_answer_a_scenario_lead_its_page() {
    for (scenario, expected) in [
        ("stress", &[ids::PHASES][..]),
        ("throughput", &[ids::LOAD]),
        ("latency", &[ids::PERCENTILES, ids::PARTS]),
        ("resources", &[ids::RESOURCES]),
        ("scalability", &[ids::SCALABILITY]),
        ("fault_tolerance", &[ids::RECOVERY, ids::OUTAGE]),
        ("wan", &[ids::WIDE_AREA, ids::TOPOLOGY]),
    ] {
        let material = only(scenario, |_| {});
        assert_eq!(leading(&material).iter().map(|card| &card.id).collect::<Vec<_>>(), expected);
        let page = page(&material);
        let first = page.split_once("<article class=\"card").unwrap().1.split_once('>').unwrap().0;
        assert!(first.contains(&format!("id=\"{}\"", expected[0])), "{scenario}: {first}");
    }
}

#[test]
fn a_card_begins_with_the_scenario_that_it_answers() {
    let cards = leading(&samples::material());
    assert_eq!(cards.len(), MAX_LEADING);
    assert_eq!(cards.iter().find(|card| card.id == ids::PERCENTILES).unwrap().views[0].subject, "latency");
}

#[test]
fn a_rising_load_has_its_response_time_against_the_rate() {
    let material = only("throughput", |row| {
        row.scenario.work = Work::Load;
        row.scenario.phases[0].ramp = Some(Ramp { increment_per_s: 1e3, interval_s: 0.1 });
        row.throughput = None;
        let step = row.phases[0].intervals[0];
        let at = |offered_per_s, p99_ns, succeeded| Interval {
            offered_per_s,
            p99_ns,
            succeeded,
            sent: 100,
            reached: 1.0,
            ..step
        };
        row.phases[0].intervals = vec![at(1e3, 10, 100), at(2e3, 90, 50), at(1e3, 30, 100)];
    });
    assert_eq!(leading(&material)[0].id, ids::LOAD);
    let chart = first_charts(&material).remove(0);
    let points: Vec<_> =
        chart.series[0].points.iter().map(|point| (point.x, point.y, point.hollow)).collect();
    assert_eq!(points, [(1e3, 20.0, false), (2e3, 90.0, true)]);
}

#[test]
fn each_protocol_has_a_panel_with_its_own_phases() {
    let material = only("stress", |row| {
        let stress = row.phases.iter_mut().find(|phase| phase.phase == PhaseKind::Stress).unwrap();
        stress.duration_s = row.protocol.len() as f64;
    });
    let panels = first_charts(&material);
    assert_eq!(panels.len(), material.protocols().len());
    for (panel, protocol) in panels.iter().zip(material.protocols()) {
        assert_eq!(
            panel.series.iter().filter_map(|one| one.protocol.as_deref()).collect::<Vec<_>>(),
            [protocol]
        );
        let stress = panel.bands.iter().find(|band| band.label == "stress").unwrap();
        assert!((stress.to - stress.from - protocol.len() as f64).abs() < 1e-9, "{stress:?}");
    }
    let page = page(&material);
    let first_figure = page.split_once("<figure").unwrap().1.split_once("</figure>").unwrap().0;
    assert_eq!(first_figure.matches("<svg class=\"chart\"").count(), panels.len());
    assert!(!page.contains("id=\"over-time\""), "the lines of all protocols would be a tangle");
    let exported = cards(&material, MOST_POINTS).into_iter().find(|card| card.id == ids::OVER_TIME).unwrap();
    assert_eq!(exported.views[0].chart.bands, [], "no protocol's phases shade the others");
}

#[test]
fn scalability_begins_with_rate_and_response_time_by_size() {
    let material = only("scalability", |_| {});
    let [rate, time] = <[ChartData; 2]>::try_from(first_charts(&material)).unwrap();
    assert_eq!(
        [&rate.x.label, &rate.y.unit, &time.x.label, &time.y.unit],
        ["replicas", "1/s", "replicas", "ns"]
    );
    let cell = &material.runs[0].results[0].scalability.as_ref().unwrap().cells[0];
    let point = &time.series[0].points[0];
    assert_eq!((point.x, point.y), (cell.replicas as f64, 1e9 * cell.clients as f64 / cell.throughput_per_s));
}

#[test]
fn resources_are_shown_together_without_those_of_other_programs() {
    let panels = first_charts(&only("resources", |_| {}));
    let labels: Vec<_> = panels.iter().map(|chart| chart.y.label.as_str()).collect();
    assert!(
        labels.contains(&"cores busy with the cluster's processes") && labels.contains(&"resident memory"),
        "{labels:?}"
    );
    assert!(!labels.contains(&"share of the machine's CPU"));
}

#[test]
fn a_protocol_with_other_cluster_sizes_is_on_the_chart_of_topologies() {
    let material = only("wan", |row| {
        let extra = usize::from(row.protocol == "pbft");
        row.exact.iter_mut().flat_map(|exact| &mut exact.cells).for_each(|cell| cell.replicas += extra);
    });
    let chart = first_charts(&material).remove(0);
    assert_eq!(chart.y.categories, ["lan", "wan3"]);
    assert_eq!(
        chart.series.iter().map(|one| &one.name).collect::<Vec<_>>(),
        ["raft-rs", "openraft", "pbft (5 replicas)"]
    );
}

#[test]
fn groups_that_did_not_run_have_no_mark() {
    let material = only("scalability", |row| {
        row.scenario.work = Work::Groups { counts: vec![1, 100, 10_000] };
        let at = |key: &Key, count| measured(&key.at(Part::Groups(count)), 5e3);
        row.metrics = [1, 100].map(|count| at(metric::BUSY_RESPONSE_NS_P50, count)).into();
        row.metrics.extend([100, 10_000].map(|count| at(metric::HEAP_BYTES_PER_GROUP, count)));
    });
    let counts = |chart: &ChartData| chart.series[0].points.iter().map(|point| point.x).collect::<Vec<_>>();
    assert_eq!(
        first_charts(&material).iter().map(counts).collect::<Vec<_>>(),
        [vec![1.0, 100.0], vec![100.0]]
    );
}

#[test]
fn a_single_value_is_exported_but_not_drawn() {
    let mut material = only("scalability", |row| {
        row.scenario.work = Work::LongLife(Lifespan::default());
        row.scalability = None;
        row.metrics = vec![measured(metric::SETTLED_HEAP_BYTES, 1e6)];
    });
    assert_eq!(leading(&material)[0].id, ids::LIFE);
    material.runs[0].results.truncate(1);
    assert_eq!(Arrangement::of(&material, MOST_POINTS).cards, []);
    assert_eq!(cards(&material, MOST_POINTS).len(), 1);
}
