//! Charts of throughput by clients and by replicas, with the fitted Universal Scalability Law.

use consensus_bench_data::results::{Scalability, ScalabilityCell, ScenarioResult, UslFit};
use consensus_bench_table::quantity::counted;

use super::chart::{Axis, Card, ChartData, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::material::{Material, Rows};

const ABOUT: &str = "Closed loops: each client sends its next request when the last one is answered. Lines without \
                     marks are the Universal Scalability Law, fitted to the marks; where it bends, more clients only \
                     wait for each other. A mean response time is the number of clients divided by their rate.";

/// The name of the views by cluster size.
pub(super) const BY_SIZE: &str = "by replicas";

/// The number of points on a fitted line.
const FIT_POINTS: usize = 40;

/// Returns the card for all scenarios with closed loops over cluster sizes and client counts.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut views = Vec::new();
    for rows in material.scenarios() {
        // With one client count, a chart by clients would have only one mark for each protocol.
        let has_curves = scalability_results(&rows)
            .iter()
            .any(|(_, found)| found.cells.iter().any(|cell| cell.clients != found.cells[0].clients));
        for replicas in cluster_sizes(&rows).into_iter().filter(|_| has_curves) {
            views.push(view(&rows.title, format!("{replicas} replicas"), chart_by_clients(&rows, replicas)));
        }
        views.push(view(&rows.title, BY_SIZE, chart_by_replicas(&rows)));
    }
    views.extend(
        material.scenarios().iter().map(|rows| view(&rows.title, BY_SIZE, response_by_replicas(rows))),
    );
    card_from_views(ids::SCALABILITY, "How does it scale?", ABOUT, views)
}

fn scalability_results<'a>(rows: &Rows<'a>) -> Vec<(&'a ScenarioResult, &'a Scalability)> {
    rows.shown().filter_map(|result| Some((result, result.scalability.as_ref()?))).collect()
}

fn cluster_sizes(rows: &Rows) -> Vec<usize> {
    let mut sizes: Vec<usize> = scalability_results(rows)
        .iter()
        .flat_map(|(_, found)| found.cells.iter().map(|cell| cell.replicas))
        .collect();
    sizes.sort_unstable();
    sizes.dedup();
    sizes
}

fn measured_point(cell: &ScalabilityCell, x: usize) -> ChartPoint {
    ChartPoint { lower: cell.lower, upper: cell.upper, ..ChartPoint::at(x as f64, cell.throughput_per_s) }
}

fn chart_by_clients(rows: &Rows, replicas: usize) -> ChartData {
    let mut series = Vec::new();
    let mut fits = Vec::new();
    for (result, found) in scalability_results(rows) {
        let name = rows.name_of(result);
        let protocol = Some(result.protocol.clone());
        let cells: Vec<&ScalabilityCell> =
            found.cells.iter().filter(|cell| cell.replicas == replicas).collect();
        let most = cells.iter().map(|cell| cell.clients).max().unwrap_or(1) as f64;
        if let Some(fit) = found.fits.iter().find(|fit| fit.replicas == replicas) {
            let name = format!("fit of {name}, R² {:.3}", fit.r_squared);
            let protocol = protocol.clone();
            fits.push(ChartSeries { name, protocol, style: Style::Model, points: fit_points(fit, most) });
        }
        let points = cells.iter().map(|cell| measured_point(cell, cell.clients)).collect();
        series.push(ChartSeries { name, protocol, style: Style::Marks, points });
    }
    series.append(&mut fits);
    ChartData::lines(
        format!("{}: commits per second by number of clients, {replicas} replicas", rows.title),
        Axis::of("clients, each with one request in flight", "", Scale::Log),
        Axis::of("commits per second", "1/s", Scale::Linear),
        series,
    )
}

/// Returns the points of the fitted law, from one client to `most`.
fn fit_points(fit: &UslFit, most: f64) -> Vec<ChartPoint> {
    let lambda = fit.lambda_per_s.value;
    let sigma = fit.sigma.value;
    let kappa = fit.kappa.value;
    let at =
        |clients: f64| lambda * clients / (1.0 + sigma * (clients - 1.0) + kappa * clients * (clients - 1.0));
    (0..=FIT_POINTS)
        .map(|step| most.powf(step as f64 / FIT_POINTS as f64))
        .map(|clients| ChartPoint::at(clients, at(clients)))
        .collect()
}

/// Returns the chart of the highest throughput over all client counts, for each cluster size.
fn chart_by_replicas(rows: &Rows) -> ChartData {
    let series = scalability_results(rows).into_iter().map(|(result, found)| ChartSeries {
        name: rows.name_of(result),
        protocol: Some(result.protocol.clone()),
        style: Style::Line,
        points: cluster_sizes(rows)
            .into_iter()
            .filter_map(|size| {
                let here = found.cells.iter().filter(|cell| cell.replicas == size);
                let best = here.max_by(|a, b| a.throughput_per_s.total_cmp(&b.throughput_per_s))?;
                Some(ChartPoint {
                    note: format!("with {} clients", best.clients),
                    ..measured_point(best, size)
                })
            })
            .collect(),
    });
    ChartData::lines(
        format!("{}: peak commits per second by number of replicas", rows.title),
        Axis::of("replicas", "", Scale::Linear),
        Axis::of("commits per second, best number of clients", "1/s", Scale::Linear),
        series.collect(),
    )
}

/// Returns the chart of the mean response time with the fewest clients, for each cluster size. By Little's law, it is
/// the number of clients divided by their rate.
fn response_by_replicas(rows: &Rows) -> ChartData {
    let results = scalability_results(rows);
    let clients =
        results.iter().flat_map(|(_, found)| &found.cells).map(|cell| cell.clients).min().unwrap_or(1);
    let time_ns = |per_s: f64| 1e9 * clients as f64 / per_s;
    let point = |cell: &ScalabilityCell| ChartPoint {
        lower: cell.upper.map(time_ns),
        upper: cell.lower.filter(|&lower| lower > 0.0).map(time_ns),
        ..ChartPoint::at(cell.replicas as f64, time_ns(cell.throughput_per_s))
    };
    let series = results.iter().map(|(result, found)| ChartSeries {
        name: rows.name_of(result),
        protocol: Some(result.protocol.clone()),
        style: Style::Line,
        points: found.cells.iter().filter(|cell| cell.clients == clients).map(point).collect(),
    });
    ChartData::lines(
        format!("{}: mean response time by number of replicas", rows.title),
        Axis::of("replicas", "", Scale::Linear),
        Axis::of(&format!("mean response time, {}", counted(clients, "client")), "ns", Scale::Log),
        series.collect(),
    )
}
