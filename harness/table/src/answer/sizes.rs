//! The answers of scalability: rate and response time by cluster size and clients, and the costs of many groups.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::groups_in;
use consensus_bench_data::results::{Scalability, ScalabilityCell, ScenarioResult};

use super::grid::{Case, Grid, Heading};
use super::{Answer, NamedRows};
use crate::column::Shown;
use crate::layout::{Layout, description_or};
use crate::quantity::counted;
use crate::series::too_many_groups;

/// The rate has levelled off once it reaches this share of the best rate.
const LEVEL_SHARE: f64 = 0.9;
const SIZE_HEADS: [&str; 5] =
    ["best rate", "against\nsmallest", "levels\noff at", "response\nthere", "response\nunloaded"];
const SIZE_LEGEND: &str = "The best rate of each size is compared with that of the smallest cluster. A size stops scaling \
    where it levels off, which is at the fewest clients that reach 90 % of its best rate; ≥ means that it still rose \
    at the most clients. Responses are mean times, with those clients and with the fewest.";

pub(super) fn sweep(named: &NamedRows) -> Answer {
    let found = || named.shown.iter().filter_map(|&row| Some((row, row.scalability.as_ref()?)));
    let sizes = found().flat_map(|(row, found)| {
        let of_size = found.cells.chunk_by(|a, b| a.replicas == b.replicas);
        of_size.filter_map(move |cells| size_case(row, found, cells))
    });
    let sizes = Grid::listed("Each cluster size", named, &["replicas"], &SIZE_HEADS, sizes);
    let mut cells: Vec<_> =
        found().flat_map(|(row, found)| found.cells.iter().map(move |cell| (row, cell))).collect();
    cells.sort_by_key(|(_, cell)| (cell.replicas, cell.clients));
    let case = |(row, cell): (_, &ScalabilityCell)| Case {
        row,
        keys: vec![cell.replicas.to_string(), cell.clients.to_string()],
        cells: vec![rate(row, cell), mean_response(cell)],
    };
    let headings =
        [Heading::new("rate", "commits per second"), Heading::new("response", "mean response time")];
    let cases: Vec<_> = cells.into_iter().map(case).collect();
    let mut grids = vec![sizes.with_findings([SIZE_LEGEND.into()])];
    grids.extend(Grid::side_by_side(named, &["replicas", "clients"], &headings, &cases));
    Answer {
        about: "short closed loops on young clusters, by cluster size and number of clients".into(),
        grids,
        notes: Layout::of(named.all).notes,
    }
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
        mean_response(level),
        mean_response(fewest).filter(|_| cells.len() > 1),
    ];
    Some(Case { row, keys: vec![fewest.replicas.to_string()], cells })
}

fn rate(row: &ScenarioResult, cell: &ScalabilityCell) -> Option<Shown> {
    let part = Part::Loop { replicas: cell.replicas, clients: cell.clients };
    row.number(metric::THROUGHPUT_PER_S.at(part)).map(Shown::from)
}

fn mean_response(cell: &ScalabilityCell) -> Option<Shown> {
    Shown::closed_loop_response(cell.clients, cell.throughput_per_s)
}

pub(super) fn groups(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let counts =
        || named.shown.iter().flat_map(|&row| groups_in(row).into_iter().map(move |count| (row, count)));
    let grid = |caption: &str, heads: &[&str], cell: &dyn Fn(&ScenarioResult, u64) -> Vec<Option<Shown>>| {
        let cases =
            counts().map(|(row, count)| Case { row, keys: vec![count.to_string()], cells: cell(row, count) });
        Grid::listed(
            caption,
            named,
            &["groups"],
            heads,
            cases.filter(|case| case.cells.iter().any(Option::is_some)),
        )
    };
    let number =
        |row: &ScenarioResult, count, key: &Key| row.number(key.at(Part::Groups(count))).map(Shown::from);
    let costs = grid(
        "What each idle group costs",
        &["heap", "resident\nmemory", "CPU time\nper second"],
        &|row, count| metric::GROUPS[..3].iter().map(|key| number(row, count, key)).collect(),
    );
    let times = grid(
        "Response times of the one busy group, and of single commands to idle groups",
        &["busy p50", "busy p99", "idle p50", "idle p99"],
        &|row, count| metric::GROUPS[3..].iter().map(|key| number(row, count, key)).collect(),
    );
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
