//! The answers of counts and latencies in virtual time, with a line for each topology, cluster size and load.

use consensus_bench_data::metric::{self, Area, Key, Quantity, TimeBase, Variant};
use consensus_bench_data::results::{ExactCell, GrowthFit, RateLimit, ScenarioResult};
use consensus_bench_data::scenario::{ExactPlan, StorageConfig};

use super::digests::digest;
use super::grid::Grid;
use super::{Answer, Extent, NamedRows, description_or};
use crate::column::{Column, Shown};
use crate::headline::cells;
use crate::quantity;

/// With more combinations than this, a table of topologies with one line for each protocol comes first.
const MAX_LINES_WITHOUT_DIGEST: usize = 24;
/// All messages get a column if they are this multiple of those that a commit needs.
const NOTABLE_TOTAL_FACTOR: f64 = 1.25;

const GROWTH_LEGEND: &str = "Each exponent is a least-squares fit of a power law in n, on a log-log scale. 2(n - 1) is not a power \
    of n, so its exponent is above 1 for small clusters: compare each exponent with that of the floor.";

type Columns = Vec<Column<ExactCell>>;

pub(super) fn answer(first: &ScenarioResult, plan: &ExactPlan, named: &NamedRows) -> Answer {
    let has_places = plan.topologies.len() > 1;
    let is_deployed = first.scenario.deployment.is_some();
    let notes = Vec::from_iter(reads_note(plan, is_deployed, named));
    let (about, columns) = digest(first, plan, named, short_costs(named));
    if named.extent == Extent::Short {
        return Answer { about, grids: vec![Grid::of_rows("", named, &columns)], notes };
    }
    // A time is a number of delays only where nothing else takes time.
    let only_links_take_time = plan.costs.is_none() && !is_deployed;
    let grid = |caption, key_count, columns| cell_grid(caption, plan, named, key_count, columns);
    let times = grid("Commits per second, and response times at the clients", 3, times(is_deployed, named));
    let costs = grid("What a commit costs all replicas", 3, costs(first, only_links_take_time, named));
    let once = grid("Measured once for each protocol", 2, once());
    let mut grids = if has_places {
        let is_long = all_cells(named).count() > MAX_LINES_WITHOUT_DIGEST;
        let digest = is_long
            .then(|| Grid::of_rows(&format!("The {about}"), named, &columns).with_findings(notes.clone()));
        digest.into_iter().chain([times]).chain(named.details([costs, once])).collect()
    } else if only_links_take_time && plan.topologies == ["lan"] {
        // Times on a local network are then only multiples of its delay.
        vec![costs, once, times]
    } else {
        vec![times, costs, once]
    };
    if named.is_detailed() {
        grids.push(grid("Cryptography for each commit", 3, cryptography()));
        grids.push(grid(
            "The median time until an update reaches a share of the replicas, and its costs",
            3,
            spread(),
        ));
        grids.push(growth(named));
    }
    Answer {
        about: description_or(first, "load in virtual time"),
        grids,
        notes: if has_places { Vec::new() } else { notes },
    }
}

fn all_cells<'a>(named: &'a NamedRows) -> impl Iterator<Item = (&'a ScenarioResult, &'a ExactCell)> {
    named.shown.iter().flat_map(|&row| cells(row).iter().map(move |cell| (row, cell)))
}

/// Returns a table with the definitions of its columns. It shows only the first `key_count` of the texts that name a cell.
fn cell_grid(caption: &str, plan: &ExactPlan, named: &NamedRows, key_count: usize, columns: Columns) -> Grid {
    let has_rates = all_cells(named).any(|(_, cell)| cell.offered_per_s.is_some());
    let (caption, names) = match &plan.topologies[..] {
        [only] => (format!("{caption}, on {only}"), 1..key_count),
        _ => (caption.into(), 0..key_count),
    };
    let lines = all_cells(named).map(|(row, cell)| {
        let keys = [cell.topology.clone(), cell.replicas.to_string(), describe_load(cell, has_rates)];
        (row, keys[names.clone()].to_vec(), cell)
    });
    let heads = ["topology", "replicas", if has_rates { "load" } else { "clients" }];
    let grid = Grid::of_lines(&caption, named, &heads[names.clone()], &columns, lines);
    let is_shown = |quantity: &&Quantity| grid.cells().any(|cell| cell.quantity == Some(quantity.name));
    let defined = Quantity::all().filter(|quantity| !quantity.legend.is_empty()).filter(is_shown);
    let definitions: Vec<_> = defined.map(|quantity| quantity.legend.to_string()).collect();
    grid.with_findings(definitions)
}

fn times(is_deployed: bool, named: &NamedRows) -> Columns {
    let mut columns = vec![
        Column::number("rate", |cell: &ExactCell| cell.number(metric::THROUGHPUT_PER_S)),
        time(metric::CLIENT_LATENCY_NS_P50),
        time(metric::CLIENT_LATENCY_NS_P99),
        value(metric::RECOVERY_NS),
        value(metric::CAUGHT_UP_NS),
        value(metric::DETECTION_NS),
        value(metric::CONVERGENCE_NS),
    ];
    columns.extend(named.details([time(metric::LEADER_LATENCY_NS_P50), time(metric::WRITE_LATENCY_NS_P50)]));
    if is_deployed {
        columns.push(Column::text("limited by", |cell| Some(RateLimit::of_cell(cell)?.name().into())));
    }
    columns
}

fn costs(first: &ScenarioResult, only_links_take_time: bool, named: &NamedRows) -> Columns {
    let has_log = first.scenario.storage == StorageConfig::Wal;
    let mut columns = Vec::new();
    for key in metric::costs_in(TimeBase::Virtual) {
        let &Quantity { area, is_detail, .. } = key.quantity();
        // The costs that take CPU time are those of cryptography, which has a table of its own.
        if area == Area::Cpu || area == Area::Log && !has_log || is_detail && !named.is_detailed() {
            continue;
        }
        columns.push(value(key));
        columns.extend(named.details([over_floor(key)]));
        if key == metric::MESSAGES_PER_COMMIT {
            columns.extend(all_messages(named));
        }
    }

    if only_links_take_time || named.is_detailed() {
        columns.push(value(metric::ROUNDS_PER_COMMIT));
    }
    columns.extend(named.details([
        over_floor(metric::ROUNDS_PER_COMMIT),
        value(metric::LEADER_BYTES_SHARE),
        value(metric::COMMANDS_PER_PROPOSAL),
        value(metric::BUSIEST_CARD_IN_BYTES_PER_COMMIT),
        value(metric::BUSIEST_CARD_OUT_BYTES_PER_COMMIT),
    ]));
    columns
}

fn short_costs(named: &NamedRows) -> Columns {
    let others = [metric::BYTES_PER_COMMIT, metric::ALLOCATIONS_PER_COMMIT, metric::FLUSHES_IN_SEQUENCE];
    let messages = headed("messages/commit", metric::MESSAGES_PER_COMMIT);
    [messages]
        .into_iter()
        .chain(all_messages(named))
        .chain(others.map(|key| headed(key.quantity().head, key)))
        .collect()
}

/// Returns the column with the messages of all kinds, unless they are about as many as those that a commit needs.
fn all_messages(named: &NamedRows) -> Option<Column<ExactCell>> {
    let total = |cell: &ExactCell| {
        let messages: u64 = cell.conduct.as_ref()?.replicas.iter().map(|replica| replica.messages).sum();
        (cell.commits > 0).then(|| messages as f64 / cell.commits as f64)
    };
    let is_notable = all_cells(named).any(|(_, cell)| {
        total(cell)
            .zip(cell.metric(metric::MESSAGES_PER_COMMIT))
            .is_some_and(|(all, own)| all >= NOTABLE_TOTAL_FACTOR * own.value)
    });
    let shown = move |cell: &ExactCell| {
        Some(Shown::in_unit(total(cell)?, "1").standing_for(metric::CONTROL_MESSAGES_PER_COMMIT))
    };
    (is_notable || named.is_detailed()).then(|| Column::new("messages\nin all", shown))
}

fn once() -> Columns {
    vec![
        value(metric::FLUSHES_IN_SEQUENCE),
        value(metric::IDLE_MESSAGES_PER_S),
        value(metric::FAILED_HAND_OVER_NS),
        Column::new("messages for a read", messages_per_read),
    ]
}

fn cryptography() -> Columns {
    let used = |key: &'static Key| {
        Column::new(key.quantity().column, move |cell: &ExactCell| {
            cell.metric(key).filter(|one| one.value > 0.0).map(Shown::metric)
        })
    };
    let kinds = metric::costs_in(TimeBase::Virtual).filter(|key| key.quantity().area == Area::Cpu);
    kinds.flat_map(|key| [used(key), over_floor(key)]).collect()
}

fn spread() -> Columns {
    vec![
        time(metric::SPREAD_50_NS_P50),
        time(metric::SPREAD_90_NS_P50),
        time(metric::SPREAD_99_NS_P50),
        time(metric::SPREAD_100_NS_P50),
        time(metric::SPREAD_100_NS_P99),
        value(metric::COMPLETENESS_RATIO),
        value(metric::PAYLOAD_MESSAGES_PER_DELIVERY),
        value(metric::CONTROL_MESSAGES_PER_DELIVERY),
        value(metric::FALSE_SUSPICIONS),
    ]
}

fn growth(named: &NamedRows) -> Grid {
    let columns: [Column<GrowthFit>; _] = [
        Column::new("grows as", |fit: &GrowthFit| {
            Some(Shown::text(format!("n^{:.3}", fit.exponent)).standing_for(metric::GROWTH_EXPONENT))
        }),
        Column::text("r²", |fit: &GrowthFit| Some(format!("{:.5}", fit.r_squared))),
        Column::text("floor grows as", |fit: &GrowthFit| Some(format!("n^{:.3}", fit.floor_exponent?))),
    ];
    let fits = named.shown.iter().flat_map(|&row| {
        let fits = row.exact.iter().flat_map(|exact| &exact.growth);
        fits.map(move |fit| {
            (row, vec![fit.topology.clone(), fit.clients.to_string(), fit.cost.replace("_per_", "/")], fit)
        })
    });
    Grid::of_lines(
        "How costs grow with the cluster's size n",
        named,
        &["topology", "clients", "cost"],
        &columns,
        fits,
    )
    .with_findings([GROWTH_LEGEND.into()])
}

/// Says how reads bias the numbers of the rows that have some.
fn reads_note(plan: &ExactPlan, is_deployed: bool, named: &NamedRows) -> Option<String> {
    let reading = named
        .names(|row| cells(row).iter().any(|cell| cell.metric(metric::WRITE_LATENCY_NS_P50).is_some()))?;
    let note = match plan.topologies.len() {
        2.. => "these times cover only writes",
        _ if is_deployed => "keys that were not written yet have no value in messages between replicas",
        _ => "reads of keys that were not written yet carry no value, so longer runs send more bytes",
    };
    plan.costs.is_none().then(|| format!("{reading}: {note}"))
}

fn describe_load(cell: &ExactCell, has_rates: bool) -> String {
    match cell.offered_per_s {
        Some(rate_per_s) => quantity::in_unit(rate_per_s, "1/s"),
        None if has_rates => quantity::counted(cell.clients, "client"),
        None => cell.clients.to_string(),
    }
}

fn value(key: &Key) -> Column<ExactCell> {
    headed(key.quantity().column, key)
}

fn headed(head: &str, key: &Key) -> Column<ExactCell> {
    let key = key.clone();
    Column::new(head, move |cell: &ExactCell| cell.metric(&key).map(Shown::metric))
}

/// Returns a column of times, which are only bounds if too many requests failed.
fn time(key: &'static Key) -> Column<ExactCell> {
    Column::number(key.quantity().column, move |cell: &ExactCell| cell.number(key))
}

fn over_floor(key: &Key) -> Column<ExactCell> {
    headed("÷ floor", &key.with(Variant::OverFloor))
}

/// Lists the messages of a read in each way of reading.
fn messages_per_read(cell: &ExactCell) -> Option<Shown> {
    let reads = cell.metrics.iter().filter(|metric| metric.key.has_quantity_of(metric::MESSAGES_PER_READ));
    let ways = reads.filter_map(|metric| Some(format!("{} {:.0}", metric.key.subject()?, metric.value)));
    ways.reduce(|all, way| format!("{all}, {way}"))
        .map(|text| Shown::text(text).standing_for(metric::MESSAGES_PER_READ))
}
