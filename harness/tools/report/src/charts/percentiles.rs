//! Percentile curves of response times, on an axis on which 90 %, 99 % and 99.9 % are equally spaced.

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{View, both_scales, card_from_views, ids};
use crate::material::{MACHINE_ROW, Material, Percentiles, Rows, generator_prefix};

const ABOUT: &str = "Response time of the slowest share of requests, from the moment they were due. A curve that \
                     rises late means few slow requests. The machine's own curve shows the wake-up delay of idle \
                     threads, which delays the requests of every system. With several load generators, each has a thin \
                     curve.";

/// The number of points from one nine to the next, such as from 99 % to 99.9 %.
const POINTS_PER_NINE: i32 = 8;
/// The minimum number of requests beyond the last point, so that the point does not depend on a single request.
const MIN_TAIL_REQUESTS: f64 = 3.0;

/// Returns the card for all scenarios with histograms.
pub(super) fn card(material: &Material) -> Option<Card> {
    let views = material.scenarios().iter().flat_map(|rows| views_of(material, rows)).collect();
    card_from_views(ids::PERCENTILES, "How long do the slowest requests take?", ABOUT, views)
}

fn views_of(material: &Material, rows: &Rows) -> Vec<View> {
    let of =
        |row: &str| material.percentiles.iter().find(|one| one.scenario == rows.scenario && one.row == row);
    let mut series: Vec<ChartSeries> = rows
        .shown()
        .filter_map(|result| {
            let times = of(&result.row_name())?;
            let name = rows.name_of(result);
            let protocol = Some(result.protocol.clone());
            Some(ChartSeries { name, protocol, style: Style::Line, points: points(times) })
        })
        .collect();
    for result in rows.shown() {
        let prefix = generator_prefix(&result.row_name());
        let of_scenario = material.percentiles.iter().filter(|one| one.scenario == rows.scenario);
        for (one, generator) in of_scenario.filter_map(|one| Some((one, one.row.strip_prefix(&prefix)?))) {
            let name = format!("{}{generator}", generator_prefix(&rows.name_of(result)));
            let protocol = Some(result.protocol.clone());
            series.push(ChartSeries { name, protocol, style: Style::Model, points: points(one) });
        }
    }
    if let Some(times) = of(MACHINE_ROW).filter(|_| !series.is_empty()) {
        series.push(ChartSeries {
            name: MACHINE_ROW.into(),
            protocol: None,
            style: Style::Model,
            points: points(times),
        });
    }
    // The tables leave out the requests that a stall of the machine delayed, but the histograms hold them.
    let has_stalls = rows.shown().any(|row| row.left_out_share().is_some());
    let stalls = if has_stalls { ", with the machine's stalls that the tables exclude" } else { "" };
    let chart = ChartData::lines(
        format!("{}: response time by percentile{stalls}", rows.title),
        Axis::of("share of requests that took no longer", "", Scale::Tail),
        Axis::of("response time", "ns", Scale::Log),
        series,
    );
    both_scales(&rows.title, "response time", chart).into()
}

fn points(of: &Percentiles) -> Vec<ChartPoint> {
    let most = (of.times.len() as f64 / MIN_TAIL_REQUESTS).max(1.0);
    let tails = (0..).map(|step| 10f64.powf(f64::from(step) / f64::from(POINTS_PER_NINE)));
    tails
        .take_while(|tail| *tail <= most)
        .map(|tail| ChartPoint::at(tail, of.times.value_at_quantile(1.0 - 1.0 / tail) as f64))
        .collect()
}
