//! Snapshot tests of the stored run's charts, and properties that must hold for any data.

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, RunResults, ScenarioResult};
use consensus_bench_data::scenario::Ramp;
use consensus_bench_history::{History, Retention};
use consensus_bench_store::Store;
use maud::Render;
use proptest::prelude::*;

use super::chart::{Axis, Band, ChartForm, ChartPoint, ChartSeries, ReferenceLine, Scale, Style};
use super::*;
use crate::identity::Appearances;
use crate::samples;

/// Renders a chart with one element per line, so that diffs are readable.
fn pretty(chart: &ChartData, looks: &Appearances) -> String {
    draw(chart, looks).render().into_string().replace("><", ">\n<")
}

#[test]
fn every_card_of_the_stored_run_is_drawn_as_before() {
    let material = samples::material();
    let looks = Appearances::of(material.protocols());
    let cards = cards(&material, 24);
    let names: Vec<&str> = cards.iter().map(|card| card.id.as_str()).collect();
    let expected = [
        ids::LOAD,
        ids::OVER_TIME,
        ids::OUTAGE,
        ids::RECOVERY,
        ids::PERCENTILES,
        ids::PARTS,
        ids::COST,
        ids::SCALABILITY,
        ids::RESOURCES,
        ids::TOPOLOGY,
        ids::PHASES,
        ids::WIDE_AREA,
    ];
    assert_eq!(names, expected, "the trend needs a history");
    for card in &cards {
        insta::assert_snapshot!(card.id.replace('-', "_"), pretty(&card.views[0].chart, &looks));
    }
}

#[test]
fn outage_chart_drops_to_zero_after_the_fault_starts() {
    let material = samples::material();
    let card = faults::outage_card(&material).unwrap();
    let chart = &card.views[0].chart;
    assert_eq!(card.views[0].metric, "crash leader");
    assert!(chart.bands.len() == 1 && chart.bands[0].is_fault && chart.bands[0].from == 0.0);
    for series in &chart.series {
        let grounded = series.points.iter().filter(|point| point.y == 0.0 && point.x > 0.0).count();
        assert!(grounded > 5, "{} has no outage after its leader's crash", series.name);
    }
}

#[test]
fn differing_offered_loads_get_one_line_each() {
    let mut run = samples::run();
    run.results.retain(|result| result.scenario.name == "stress");
    for result in &mut run.results {
        let intervals = result.phases.iter_mut().flat_map(|phase| &mut phase.intervals);
        intervals.enumerate().for_each(|(index, one)| one.offered_per_s = index as f64);
    }
    let longest = run.results.iter().map(|one| one.phases[0].intervals.len()).min().unwrap();
    for result in &mut run.results {
        result.phases.truncate(1);
        result.phases[0].intervals.truncate(longest);
    }
    let offered = |run: &RunResults| -> Vec<(String, Option<String>)> {
        let card = over_time::load_card(&samples::material_from_results("a", run.clone())).unwrap();
        let models = card.views[0].chart.series.iter().filter(|series| series.style == Style::Model);
        models.map(|series| (series.name.clone(), series.protocol.clone())).collect()
    };
    assert_eq!(offered(&run), [("offered".to_string(), None)]);
    run.results[1].phases[0].intervals[0].offered_per_s += 1.0;
    let names: Vec<String> = offered(&run).into_iter().map(|(name, _)| name).collect();
    assert_eq!(names, ["offered to raft-rs", "offered to openraft", "offered to pbft"]);
    assert!(offered(&run).iter().all(|(_, protocol)| protocol.is_some()));
}

#[test]
fn a_phase_is_shaded_until_its_last_interval_ends() {
    let mut run = samples::run();
    run.results.truncate(1);
    run.results[0].phases[0].intervals.last_mut().unwrap().start_s = 9.0;
    let card = over_time::load_card(&samples::material_from_results("a", run)).unwrap();
    let chart = &card.views[0].chart;
    assert!(chart.bands[0].to > 9.0 && chart.series[0].points.is_sorted_by(|a, b| a.x < b.x));
}

#[test]
fn a_band_is_named_after_what_it_covers() {
    let mut material = samples::material();
    let mut ramp = samples::run();
    ramp.results.truncate(1);
    ramp.results[0].scenario.phases[1].ramp = Some(Ramp { increment_per_s: 1e3, interval_s: 0.1 });
    let over_time = over_time::load_card(&samples::material_from_results("a", ramp)).unwrap();
    assert_eq!(over_time.views[0].chart.bands[1].label, "rising");
    let label =
        |material: &Material| faults::outage_card(material).unwrap().views[0].chart.bands[0].label.clone();
    let last_for = |row: &mut ScenarioResult, fault_ns| {
        row.faults.iter_mut().flat_map(|fault| &mut fault.cycles).for_each(|cycle| cycle.fault_ns = fault_ns)
    };
    material.runs[0].results.iter_mut().for_each(|row| last_for(row, 1_000_000_000));
    assert_eq!(label(&material), "crash leader");
    last_for(material.runs[0].results.iter_mut().find(|row| !row.faults.is_empty()).unwrap(), 2_000_000_000);
    assert_eq!(label(&material), "crash leader, where it lasted longest");
}

#[test]
fn a_tall_chart_repeats_its_scale_above_its_rows() {
    let mut chart = faults::recovery_card(&samples::material()).unwrap().views.remove(0).chart;
    let labels = |chart: &ChartData| pretty(chart, &Appearances::default()).matches(" ms</text>").count();
    let once = labels(&chart);
    chart.y.categories.extend((0..20).map(|number| format!("fault {number:02}")));
    assert_eq!((once > 0, labels(&chart)), (true, 2 * once));
}

#[test]
fn the_shares_of_a_request_add_up_in_every_row() {
    let card = parts::card(&samples::material()).unwrap();
    let chart = &card.views.iter().find(|view| view.metric == parts::SHARES).unwrap().chart;
    assert!(chart.held().x.iter().all(|sum| (sum - 1.0).abs() < 1e-9), "{:?}", chart.held().x);
    assert!(chart.y.categories[0].starts_with("raft-rs, ") && chart.y.categories[0].ends_with('s'));
}

#[test]
fn the_percentiles_say_when_they_hold_more_than_the_tables() {
    let mut material = samples::material();
    let says_so =
        |material: &Material| percentiles::card(material).unwrap().views[0].chart.title.contains("stalls");
    assert!(!says_so(&material));
    let row = material.runs[0].results.iter_mut().find(|row| row.scenario.name == "latency").unwrap();
    let all = row.metric(metric::RESPONSE_NS_P99).unwrap().clone();
    let outside = Metric { key: all.key.with(metric::Variant::OutsideStalls), n: all.n - 1, ..all };
    row.metrics.extend([outside, Metric::measured(metric::STALLED_SHARE, 0.01, None, 1)]);
    assert!(says_so(&material));
}

#[test]
fn a_new_level_is_marked_in_the_trend() {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
    let mut history = History::open(&store.history_path()).unwrap();
    let run = samples::run();
    let mut result =
        run.results.iter().find(|result| result.metric(metric::THROUGHPUT_PER_S).is_some()).unwrap().clone();
    result.disturbed.clear();
    for recorded in 0..40 {
        let value = if recorded < 20 { 1_000.0 } else { 2_000.0 } + f64::from(recorded % 3);
        let metric =
            result.metrics.iter_mut().find(|metric| metric.key.name() == "throughput_per_s").unwrap();
        metric.value = value;
        history.record(&run, &result, &Retention::default()).unwrap();
    }
    let material = Material::of_run(&store, run, &samples::folder());
    assert_eq!(material.not_read, Vec::<String>::new());
    let card = trend::card(&material).unwrap();
    let view = card.views.iter().find(|view| view.metric == "throughput_per_s").unwrap();
    let points = &view.chart.series[0].points;
    assert_eq!((points.len(), points[20].hollow), (40, true));
    assert!(points[20].note.contains(": better by +100 % from here on"), "{}", points[20].note);
    assert_eq!(points.iter().filter(|point| point.hollow).count(), 1);
}

#[test]
fn each_row_of_a_sweep_has_one_trend_of_its_own_in_combined_runs() {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
    let mut history = History::open(&store.history_path()).unwrap();
    let mut run = samples::run();
    let mut row =
        run.results.iter().find(|row| row.metric(metric::THROUGHPUT_PER_S).is_some()).unwrap().clone();
    row.disturbed.clear();
    run.results.clear();
    for linger_us in [1.0, 2.0] {
        row.settings = [("linger_us".into(), linger_us)].into();
        row.variant = vec![format!("linger_us={linger_us}")];
        run.results.push(row.clone());
        for _ in 0..2 {
            history.record(&run, &row, &Retention::default()).unwrap();
        }
    }
    let folder = store.create_run("sweep").unwrap();
    folder.write_results(&run).unwrap();
    let (material, replaced) = Material::load_together(&store, &[folder.id.clone(), folder.id]).unwrap();
    let card = trend::card(&material).unwrap();
    let lines: Vec<_> =
        card.views[0].chart.series.iter().map(|line| (line.name.clone(), line.points.len())).collect();
    assert_eq!(lines, [1, 2].map(|value| (format!("{} linger_us={value}", row.protocol), 2)));
    assert_eq!(replaced, 2);
}

/// Returns the coordinates of all marks and of all points of lines in a picture.
fn coordinates(svg: &str) -> Vec<(f64, f64)> {
    let number = |text: &str| text.parse::<f64>().unwrap();
    let uses = regex::Regex::new(r#"<use[^>]* x="([^"]+)" y="([^"]+)""#).unwrap();
    let lines = regex::Regex::new(r#"class="ln" d="M([^"]+)""#).unwrap();
    let marks = uses.captures_iter(svg).map(|found| (number(&found[1]), number(&found[2])));
    let points = lines.captures_iter(svg).flat_map(|found| {
        let points: Vec<String> = found[1].split('L').map(str::to_string).collect();
        points.into_iter().map(|point| {
            let (x, y) = point.split_once(' ').unwrap();
            (number(x), number(y))
        })
    });
    marks.chain(points).collect()
}

fn any_series() -> impl Strategy<Value = ChartSeries> {
    let value = prop_oneof![any::<f64>(), -1e6..1e6, Just(0.0)];
    let point = (value.clone(), value.clone(), proptest::option::of((value.clone(), value)), any::<bool>());
    let points = proptest::collection::vec(point, 0..60);
    (any::<String>(), any::<bool>(), points).prop_map(|(name, has_protocol, points)| ChartSeries {
        protocol: has_protocol.then(|| name.clone()),
        name,
        style: Style::Line,
        points: points
            .into_iter()
            .map(|(x, y, interval, hollow)| {
                let (lower, upper) = interval.unzip();
                ChartPoint { lower, upper, hollow, ..ChartPoint::at(x, y) }
            })
            .collect(),
    })
}

proptest! {
    #[test]
    fn marks_stay_within_axes_and_names_are_escaped(
        series in proptest::collection::vec(any_series(), 0..5),
        label in any::<String>(),
        scale in prop::sample::select(vec![Scale::Linear, Scale::Log, Scale::Tail]),
        form in prop::sample::select(vec![ChartForm::Lines, ChartForm::Dots]),
        at in any::<f64>(),
    ) {
        let y = match form {
            ChartForm::Dots => Axis::named("row", vec![label.clone(), "b".into()]),
            _ => Axis::of(&label, "ns", scale),
        };
        let mut chart = ChartData::new(label.clone(), form, Axis::of(&label, "1/s", scale), y, series);
        chart.bands.push(Band { from: 0.0, to: at, label: label.clone(), is_fault: true });
        chart.references.push(ReferenceLine { of_x: at > 0.0, at, label: label.clone() });
        let svg = draw(&chart, &Appearances::of([label.as_str()])).render().into_string();
        if form == ChartForm::Lines {
            for (x, y) in coordinates(&svg) {
                prop_assert!((66.0..=506.0).contains(&x) && (22.0..=274.0).contains(&y), "{x} {y}");
            }
        }
        let tags = regex::Regex::new("<(/?[a-z]+)").unwrap();
        let known = ["svg", "rect", "title", "text", "path", "g", "use"];
        for tag in tags.captures_iter(&svg) {
            prop_assert!(known.contains(&tag[1].trim_start_matches('/')), "{svg}");
        }
    }
}

#[test]
fn charts_that_stand_beside_each_other_have_the_same_axes() {
    let point =
        |x: f64, y: f64| ChartPoint { lower: Some(y / 2.0), upper: Some(y * 2.0), ..ChartPoint::at(x, y) };
    let chart = |form: ChartForm, most: f64| {
        let axis = |label: &str| Axis::of(label, "ns", Scale::Log);
        let y = if form == ChartForm::Lines { axis("y") } else { Axis::named("y", vec!["one".into()]) };
        let points = match form {
            ChartForm::Lines => vec![point(1.0, 10.0), point(most, most)],
            _ => vec![ChartPoint::at(most, 0.0)],
        };
        let series = ChartSeries { name: "a".into(), protocol: None, style: Style::Marks, points };
        ChartData::new("t".into(), form, axis("x"), y, vec![series])
    };
    let looks = Appearances::of(["a"]);
    let tick = regex::Regex::new("<text class=\"tick\"[^>]*>[^<]*").unwrap();
    for form in [ChartForm::Lines, ChartForm::Dots, ChartForm::Stacks] {
        let small = chart(form, 100.0);
        let large = chart(form, 9e6);
        let ticks = |chart: &ChartData| -> Vec<String> {
            let picture = draw(chart, &looks).into_string();
            tick.find_iter(&picture).map(|found| found.as_str().to_string()).collect()
        };
        assert_ne!(ticks(&small), ticks(&large), "{form:?}");
        assert_eq!(ticks(&small.beside(&large)), ticks(&large.beside(&small)), "{form:?}");
    }
}
