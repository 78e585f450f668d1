//! Latency against throughput: how much a protocol holds before its latency leaves the ground.

use consensus_bench_data::results::{CurvePoint, ThroughputSummary};
use consensus_bench_stats::median;

use super::chart::{Axis, Card, ChartData, Point, Reference, Scale, Series, Style};
use super::{View, both_scales, ids};
use crate::report::material::{Material, Rows};

const ABOUT: &str = "Each mark is the median of the probes near one rate; right is more, and lower is faster. The last \
                     full mark of a line is its knee: the highest rate that met the target.";

/// Rates within this factor of each other are one mark.
const ALIKE: f64 = 1.4;

fn views_of(rows: &Rows) -> Vec<View> {
    let found: Vec<(String, &str, &ThroughputSummary)> = rows
        .shown()
        .filter_map(|result| {
            Some((rows.name_of(result), result.protocol.as_str(), result.throughput.as_ref()?))
        })
        .collect();
    let Some((_, _, first)) = found.first() else { return Vec::new() };
    let target = first.knee.target_p99_ms;
    let mut views = Vec::new();
    for (metric, of) in [("p99", p99 as fn(&CurvePoint) -> u64), ("p50", |point| point.p50_ns)] {
        let series =
            found.iter().map(|(name, protocol, summary)| series(name, protocol, summary, of)).collect();
        let mut chart = ChartData::lines(
            format!("{}: {metric} of the response time against the offered rate", rows.scenario),
            Axis::of("requests offered per second", "1/s", Scale::Log),
            Axis::of(&format!("{metric} of the response time"), "ns", Scale::Log),
            series,
        );
        if metric == "p99" {
            chart.references.push(Reference {
                of_x: false,
                at: target * 1e6,
                label: format!("target: {target} ms"),
            });
        }
        chart
            .notes
            .push("A hollow mark missed the target, or was more than the generator could send.".into());
        views.extend(both_scales(rows.scenario, metric, chart));
    }
    views
}

/// The card of all scenarios that search for the knee.
pub(super) fn card(material: &Material) -> Option<Card> {
    let views = material.scenarios().iter().flat_map(views_of).collect();
    super::card(
        ids::LOAD,
        "How much load does it sustain, and what is its latency up to that load?",
        ABOUT,
        views,
    )
}

fn p99(point: &CurvePoint) -> u64 {
    point.p99_ns
}

/// The curve of all searches: probes at nearly the same rate are one mark, at their medians. It rises to the knee, and ends
/// with the first rate beyond it that broke the target.
fn series(name: &str, protocol: &str, summary: &ThroughputSummary, of: fn(&CurvePoint) -> u64) -> Series {
    let knee = summary.knee.sustainable_per_s.unwrap_or(0.0);
    let mut probes = Vec::from_iter(&summary.curve);
    probes.sort_by(|a, b| a.offered_per_s.total_cmp(&b.offered_per_s));
    let holds = |probe: &CurvePoint| probe.held && probe.generator_kept_up;
    let value =
        |probes: &[&CurvePoint]| median(&mut Vec::from_iter(probes.iter().map(|probe| of(probe) as f64)));
    let mut held =
        Vec::from_iter(probes.iter().copied().filter(|one| holds(one) && one.offered_per_s <= knee));
    let mut points = Vec::new();
    while let Some(rate) = held.last().map(|highest| highest.offered_per_s) {
        let alike = held.split_off(held.partition_point(|probe| probe.offered_per_s * ALIKE < rate));
        let note = if points.is_empty() { "the knee" } else { "held" }.into();
        points.extend(value(&alike).map(|value| Point { note, ..Point::at(rate, value) }));
    }
    points.reverse();
    probes.retain(|probe| !holds(probe) && probe.offered_per_s > knee);
    if let Some(first) = probes.first().copied() {
        probes.retain(|probe| probe.offered_per_s <= ALIKE * first.offered_per_s);
        let note = if first.generator_kept_up {
            "the target was missed"
        } else {
            "more than the generator could send"
        };
        let point =
            |value| Point { hollow: true, note: note.into(), ..Point::at(first.offered_per_s, value) };
        points.extend(value(&probes).map(point));
    }
    Series { name: name.into(), protocol: Some(protocol.into()), style: Style::Line, points }
}
