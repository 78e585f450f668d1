//! Charts that break a request's time down into its consecutive parts.

use consensus_bench_data::metric;
use consensus_bench_data::plan::Work;
use consensus_bench_data::row::Row;
use consensus_bench_load::load::LatencyPart;

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::report::material::{Material, Rows};

const ABOUT: &str = "Means over acknowledged requests, timed from when they were sent. The parts add up to the \
                     service time; look at the longest part first.";

/// Returns the card for all scenarios that timed the parts of their requests.
pub(super) fn card(material: &Material) -> Option<Card> {
    let timed = |rows: &&Rows| rows.shown().any(|result| result.metric(metric::SUBMISSION_NS_MEAN).is_some());
    let scenarios = material.scenarios();
    let about_latency = |rows: &&Rows| rows.shown().any(|result| result.plan.work == Work::Latency);
    // Every load is timed, but if any scenario measures latency, only those scenarios are shown.
    let any = scenarios.iter().filter(timed).any(|rows| about_latency(&rows));
    let chosen = scenarios.iter().filter(timed).filter(|rows| !any || about_latency(rows));
    let views = chosen.map(|rows| view(&rows.title, "mean time", chart(rows))).collect();
    card_from_views(ids::PARTS, "Where does the time of a request go?", ABOUT, views)
}

fn chart(rows: &Rows) -> ChartData {
    let shown: Vec<&Row> =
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

fn part_series(shown: &[&Row], name: &str, of: &dyn Fn(&Row) -> f64) -> ChartSeries {
    let points =
        shown.iter().enumerate().map(|(row, result)| ChartPoint::at(of(result).max(0.0), row as f64));
    ChartSeries { name: name.into(), protocol: None, style: Style::Marks, points: points.collect() }
}

fn mean(row: &Row, part: LatencyPart) -> f64 {
    row.metric(metric::of_stage(part)[0]).map_or(0.0, |metric| metric.value)
}
