//! The answers of scalability: rate and response time by cluster size and clients, and the costs of many groups.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key, Kind, Part};
use consensus_bench_data::results::{
    Estimate, Metric, Scalability, ScalabilityCell, ScenarioResult, UslFit, groups_in,
};
use consensus_bench_data::scenario::Sweep;

use super::grid::{Case, Grid, Heading};
use super::{Answer, Extent, NamedRows, description_or};
use crate::column::{Column, Shown};
use crate::quantity::{self, counted, in_unit};

/// The rate has levelled off once it reaches this share of the best rate.
const LEVEL_SHARE: f64 = 0.9;
const SIZE_HEADS: [&str; 5] =
    ["best rate", "against\nsmallest", "levels\noff at", "response\nthere", "response\nunloaded"];
const SIZE_LEGEND: &str = "The best rate of each size is compared with that of the smallest cluster. A size stops scaling \
    where it levels off, which is at the fewest clients that reach 90 % of its best rate; ≥ means that it still rose \
    at the most clients. Responses are mean times, with those clients and with the fewest.";

const SHARED_CORES_NOTE: &str = "On shared cores, total work limits the rate. With a core each, the busiest replica does, so the ranking may differ";
const FIT_LEGEND: &str = "λ is the rate of one client, σ the contention and κ the coherency. Their intervals are of 95 %, over the rounds.";

pub(super) fn sweep(sweep: &Sweep, named: &NamedRows) -> Answer {
    let found = || named.shown.iter().filter_map(|&row| Some((row, row.scalability.as_ref()?)));
    let sizes: BTreeSet<_> = found().flat_map(|(_, found)| &found.cells).map(|cell| cell.replicas).collect();
    let mut notes =
        Vec::from_iter((sizes.len() > 1 && named.shown.len() > 1).then(|| SHARED_CORES_NOTE.into()));
    if named.extent == Extent::Short {
        let most = counted(sweep.clients.iter().copied().max().unwrap_or(1), "client");
        let about =
            format!("the most commits per second of young clusters, in short closed loops of up to {most}");
        let columns: Vec<_> =
            sizes.into_iter().map(best_rate_column).chain([lowest_success_column()]).collect();
        return Answer { about, grids: vec![Grid::of_rows("", named, &columns)], notes };
    }
    let sizes = found().flat_map(|(row, found)| {
        let of_size = found.cells.chunk_by(|a, b| a.replicas == b.replicas);
        of_size.filter_map(move |cells| size_case(row, found, cells))
    });
    let sizes = Grid::listed("Each cluster size", named, &["replicas"], &SIZE_HEADS, sizes);
    let mut cells: Vec<_> =
        found().flat_map(|(row, found)| found.cells.iter().map(move |cell| (row, cell))).collect();
    cells.sort_by_key(|(_, cell)| (cell.replicas, cell.clients));
    let has_failures = named.shown.iter().flat_map(|row| &row.metrics).any(is_failure);
    let case = |(row, cell): (_, &ScalabilityCell)| Case {
        row,
        keys: vec![cell.replicas.to_string(), cell.clients.to_string()],
        cells: vec![
            rate(row, cell),
            of_cell(row, cell, metric::RESPONSE_NS_MEAN),
            of_cell(row, cell, metric::RESPONSE_NS_P50).filter(|_| named.is_detailed()),
            of_cell(row, cell, metric::RESPONSE_NS_P99),
            of_cell(row, cell, metric::SUCCESS_RATIO).filter(|_| has_failures),
            cell.efficiency
                .filter(|_| named.is_detailed())
                .map(|share| Shown::text(format!("{:.0} %", 100.0 * share))),
        ],
    };
    let headings = [
        Heading::new("rate", "commits per second"),
        Heading::new("mean", "mean response time"),
        Heading::new("p50", "median response time"),
        Heading::new("p99", "p99 of the response time"),
        Heading::new("success", "success"),
        Heading::new("efficiency", "rate of each client, relative to the fewest clients"),
    ];
    let cases: Vec<_> = cells.into_iter().map(case).collect();
    let mut grids = vec![sizes.with_findings([SIZE_LEGEND.into()])];
    grids.extend(Grid::side_by_side(named, &["replicas", "clients"], &headings, &cases));
    if named.is_detailed() {
        let fits = found().flat_map(|(row, found)| {
            found.fits.iter().map(move |fit| (row, vec![fit.replicas.to_string()], fit))
        });
        let fits =
            Grid::of_lines("The Universal Scalability Law", named, &["replicas"], &fit_columns(), fits);
        grids.push(fits.with_findings([FIT_LEGEND.into()]));
        for (row, found) in found() {
            let name = named.name(row);
            notes.extend(
                found
                    .not_fitted
                    .iter()
                    .map(|size| format!("{name}, {} replicas: no fit: {}", size.replicas, size.reason)),
            );
        }
    }
    Answer {
        about: "short closed loops on young clusters, by cluster size and number of clients".into(),
        grids,
        notes,
    }
}

fn best_rate_column(replicas: usize) -> Column {
    Column::new(counted(replicas, "replica"), move |row: &ScenarioResult| {
        rate(row, row.scalability.as_ref()?.best_of(replicas)?)
    })
}

fn fit_columns() -> [Column<UslFit>; 6] {
    [
        Column::new("λ", |fit: &UslFit| Some(estimate(fit.lambda_per_s, ""))),
        Column::new("σ", |fit: &UslFit| Some(estimate(fit.sigma, ""))),
        Column::new("κ", |fit: &UslFit| Some(estimate(fit.kappa, ""))),
        Column::new("peak clients", |fit: &UslFit| {
            Some(fit.peak_clients.map_or(Shown::text("rises on"), |peak| estimate(peak, "")))
        }),
        Column::new("peak commits/s", |fit: &UslFit| {
            let start = if fit.peak_clients.is_none() { "towards " } else { "" };
            let peak = fit.peak_per_s.map_or(Shown::text("no limit seen"), |peak| estimate(peak, start));
            Some(peak.standing_for(metric::PEAK_PER_S))
        }),
        // Round down, as for any share, so that 1 appears only for a perfect fit.
        Column::text("r²", |fit: &UslFit| Some(format!("{:.3}", (fit.r_squared * 1e3).floor() / 1e3))),
    ]
}

/// Shows a value with its interval, whose upper end may be open. Very small values, as of κ, use scientific notation.
fn estimate(estimate: Estimate, start: &str) -> Shown {
    let text = |value: f64| {
        if value != 0.0 && value.abs() < 1e-3 { format!("{value:.2e}") } else { quantity::count(value) }
    };
    let bounds =
        estimate.lower.map(|lower| format!("[{}, {}]", text(lower), estimate.upper.map_or("…".into(), text)));
    Shown { bounds, ..Shown::text(format!("{start}{}", text(estimate.value))) }
}

/// Returns the line of one cluster size, whose `cells` are ordered by their clients.
fn size_case<'a>(
    row: &'a ScenarioResult,
    found: &Scalability,
    cells: &[ScalabilityCell],
) -> Option<Case<'a>> {
    let fewest = cells.first()?;
    let best = found.best_of(fewest.replicas)?;
    let smallest = found.best_of(found.cells.first()?.replicas).filter(|cell| cell.throughput_per_s > 0.0);
    let level = cells.iter().find(|cell| cell.throughput_per_s >= LEVEL_SHARE * best.throughput_per_s)?;
    // Nothing shows that the rate would not have risen beyond the most clients.
    let bound = if level.clients == cells.last()?.clients { "≥ " } else { "" };
    let cells = vec![
        rate(row, best),
        smallest.map(|cell| {
            Shown::text(format!("{:.0} %", 100.0 * best.throughput_per_s / cell.throughput_per_s))
        }),
        (cells.len() > 1).then(|| Shown::text(format!("{bound}{}", counted(level.clients, "client")))),
        of_cell(row, level, metric::RESPONSE_NS_MEAN),
        of_cell(row, fewest, metric::RESPONSE_NS_MEAN).filter(|_| cells.len() > 1),
    ];
    Some(Case { row, keys: vec![fewest.replicas.to_string()], cells })
}

fn rate(row: &ScenarioResult, cell: &ScalabilityCell) -> Option<Shown> {
    of_cell(row, cell, metric::THROUGHPUT_PER_S)
}

fn of_cell(row: &ScenarioResult, cell: &ScalabilityCell, key: &Key) -> Option<Shown> {
    let part = Part::Loop { replicas: cell.replicas, clients: cell.clients };
    row.number(key.at(part)).map(Shown::from)
}

fn is_failure(metric: &Metric) -> bool {
    metric.key.is(metric::SUCCESS_RATIO) && metric.value < 1.0
}

/// Returns the column with the lowest success of a row's combinations, if that is below 100 %.
fn lowest_success_column() -> Column {
    Column::number("lowest\nsuccess", |row: &ScenarioResult| {
        let failures = row.metrics.iter().filter(|metric| is_failure(metric));
        failures.min_by(|a, b| a.value.total_cmp(&b.value)).map(|metric| row.number_of(metric))
    })
}

pub(super) fn groups(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let counts =
        || named.shown.iter().flat_map(|&row| groups_in(row).into_iter().map(move |count| (row, count)));
    let grid = |caption: &str, keys: &[&Key]| {
        let case = |(row, count): (_, u64)| {
            let number =
                |key: &&Key| ScenarioResult::number(row, key.at(Part::Groups(count))).map(Shown::from);
            Case { row, keys: vec![count.to_string()], cells: keys.iter().map(number).collect() }
        };
        let cases = counts().map(case).filter(|case| case.cells.iter().any(Option::is_some));
        let heads: Vec<_> = keys.iter().map(|key| key.quantity().column).collect();
        Grid::listed(caption, named, &["groups"], &heads, cases)
    };

    let (of_times, of_costs): (Vec<&Key>, Vec<&Key>) =
        metric::GROUPS.iter().partition(|key| key.quantity().kind == Kind::Response);
    let costs = grid("What each idle group costs", &of_costs);
    let times =
        grid("Response times of the one busy group, and of single commands to idle groups", &of_times);
    let not_run = counts().filter_map(|(row, count)| {
        Some(format!(
            "{} did not run with {count} groups: it {}.",
            named.name(row),
            too_many_groups(row, count)?
        ))
    });
    Answer {
        about: description_or(first, "many groups in one process"),
        grids: vec![costs.with_findings(not_run), times],
        notes: Vec::new(),
    }
}

/// Returns what this number of groups would need, if it was too large to run.
fn too_many_groups(row: &ScenarioResult, count: u64) -> Option<String> {
    let metric = |key: &Key| row.metric(key.at(Part::Groups(count)));
    let of_all = |key: &Key| metric(key).map(|each| each.value * count as f64);
    let cores = of_all(metric::IDLE_CPU_NS_PER_GROUP_AND_S).map(|ns| format!("needs {:.1} cores", ns / 1e9));
    let memory = |verb: &str, key: &Key| Some(format!("{verb} {}", in_unit(of_all(key)?, "bytes")));
    cores
        .or_else(|| memory("needs", metric::RESIDENT_BYTES_PER_GROUP))
        .or_else(|| memory("reserves", metric::HEAP_BYTES_PER_GROUP))
        .filter(|_| metric(metric::BUSY_RESPONSE_NS_P50).is_none())
}
