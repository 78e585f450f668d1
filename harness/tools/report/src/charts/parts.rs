//! Charts that break a request's time down into its consecutive parts.

use consensus_bench_data::metric;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::Work;
use consensus_bench_load::generator::LatencyPart;
use consensus_bench_table::quantity::in_unit;

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{View, card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "Means over acknowledged requests, timed from when they were sent. The parts add up to the \
                     service time; look at the longest part first.";

/// The name of the views whose bars are all equally long.
pub(super) const SHARES: &str = "shares of the time";

/// Returns the card for all scenarios that timed the parts of their requests.
pub(super) fn card(material: &Material) -> Option<Card> {
    let timed = |rows: &&Rows| rows.shown().any(|result| result.metric(metric::SUBMISSION_NS_MEAN).is_some());
    let scenarios = material.scenarios();
    let about_latency = |rows: &&Rows| rows.shown().any(|result| result.scenario.work == Work::Latency);
    // Every load is timed, but if any scenario measures latency, only those scenarios are shown.
    let any = scenarios.iter().filter(timed).any(|rows| about_latency(&rows));
    let chosen = scenarios.iter().filter(timed).filter(|rows| !any || about_latency(rows));
    let mut views: Vec<_> = chosen.map(|rows| view(&rows.title, "mean time", chart(rows))).collect();
    let shares: Vec<_> = views.iter().map(|times| view(&times.subject, SHARES, as_shares(times))).collect();
    views.extend(shares);
    card_from_views(ids::PARTS, "Where does the time of a request go?", ABOUT, views)
}

fn chart(rows: &Rows) -> ChartData {
    let shown: Vec<&ScenarioResult> =
        rows.shown().filter(|result| result.metric(metric::SUBMISSION_NS_MEAN).is_some()).collect();
    let has_log = shown.iter().any(|result| mean(result, LatencyPart::Fsync) > 0.0);
    let mut series: Vec<ChartSeries> = Vec::new();
    for part in LatencyPart::ALL.into_iter().filter(|&part| part != LatencyPart::Fsync) {
        // The fsync is part of the wait for the quorum, so it is subtracted from that wait.
        let flush = if part == LatencyPart::QuorumWait && has_log { 1.0 } else { 0.0 };
        if flush > 0.0 {
            series.push(part_series(&shown, "local fsync", &|result| mean(result, LatencyPart::Fsync)));
        }
        let name = match part {
            LatencyPart::QuorumWait if has_log => "rest of the wait for a quorum",
            LatencyPart::QuorumWait => "wait for a quorum",
            other => other.name(),
        };
        series.push(part_series(&shown, name, &|result| {
            mean(result, part) - flush * mean(result, LatencyPart::Fsync)
        }));
    }
    ChartData::new(
        format!("{}: mean time of a request by part", rows.title),
        ChartForm::Stacks,
        Axis::of("mean time of a request", "ns", Scale::Linear),
        Axis::named("protocol", shown.iter().map(|result| rows.name_of(result)).collect()),
        series,
    )
}

/// Returns a chart of times as shares, with each row's total in its name. One slow row then hides no other.
fn as_shares(times: &View) -> ChartData {
    let mut chart = times.chart.clone();
    let totals = chart.held().x;
    for point in chart.series.iter_mut().flat_map(|series| &mut series.points) {
        point.note = in_unit(point.x, "ns");
        point.x /= totals[point.y as usize].max(f64::MIN_POSITIVE);
    }
    for (name, &total) in chart.y.categories.iter_mut().zip(&totals) {
        *name = format!("{name}, {}", in_unit(total, "ns"));
    }
    ChartData {
        title: format!("{}: mean time of a request, and the share of each part", times.subject),
        x: Axis::of("share of a request's time", "share", Scale::Linear),
        ..chart
    }
}

fn part_series(shown: &[&ScenarioResult], name: &str, of: &dyn Fn(&ScenarioResult) -> f64) -> ChartSeries {
    let points =
        shown.iter().enumerate().map(|(row, result)| ChartPoint::at(of(result).max(0.0), row as f64));
    ChartSeries { name: name.into(), protocol: None, style: Style::Marks, points: points.collect() }
}

fn mean(row: &ScenarioResult, part: LatencyPart) -> f64 {
    row.metric(metric::of_stage(part)[0]).map_or(0.0, |metric| metric.value)
}
