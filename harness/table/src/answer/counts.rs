//! The answers of counts and latencies in virtual time, with a line for each topology, cluster size and load.

use consensus_bench_data::metric::{self, Key, Variant};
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

/// The sentences that define a column, by the metric that it shows.
const DEFINITIONS: [(&Key, &str); 9] = [
    (
        metric::RECOVERY_NS,
        "Recovery is the time from a crash of the leader, or of any replica where none leads, to the next commit.",
    ),
    (
        metric::CAUGHT_UP_NS,
        "Caught up is the time from the last answer of a closed loop until every log is complete. It is awaited for a minute.",
    ),
    (
        metric::DETECTION_NS,
        "After a fifth of the replicas crash, detected is the time until all others consider them failed.",
    ),
    (
        metric::CONVERGENCE_NS,
        "Back after is the time from the restart of crashed replicas until an update reaches all.",
    ),
    (
        metric::CONTROL_MESSAGES_PER_COMMIT,
        "Messages in all add heartbeats and control messages, such as the announcements of gossip.",
    ),
    (
        metric::FAILED_HAND_OVER_NS,
        "A failed hand-over is the time for which writes wait when the leader's chosen successor is cut off.",
    ),
    (metric::LEADER_LATENCY_NS_P50, "At the leader, times exclude the client's round trip."),
    (
        metric::LEADER_BYTES_SHARE,
        "Bytes include a header of 4 bytes for each message, and allocations include the simulator's. The floor is the theoretical minimum for this kind of protocol.",
    ),
    (
        metric::COMPLETENESS_RATIO,
        "Complete is the share of the updates that reached all replicas in time. Deliveries exclude the client's own replica.",
    ),
];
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
    let shown =
        DEFINITIONS.iter().filter(|(key, _)| grid.cells().any(|cell| cell.quantity == Some(key.name())));
    let definitions: Vec<_> = shown.map(|(_, text)| text.to_string()).collect();
    grid.with_findings(definitions)
}

fn times(is_deployed: bool, named: &NamedRows) -> Columns {
    let mut columns = vec![
        value("rate", metric::THROUGHPUT_PER_S),
        time("p50", metric::CLIENT_LATENCY_NS_P50),
        time("p99", metric::CLIENT_LATENCY_NS_P99),
        value("recovery", metric::RECOVERY_NS),
        value("caught up", metric::CAUGHT_UP_NS),
        value("detected", metric::DETECTION_NS),
        value("back after", metric::CONVERGENCE_NS),
    ];
    columns.extend(named.details([
        time("p50 at\nthe leader", metric::LEADER_LATENCY_NS_P50),
        time("of writes\nalone", metric::WRITE_LATENCY_NS_P50),
    ]));
    if is_deployed {
        columns.push(Column::text("limited by", |cell| Some(RateLimit::of_cell(cell)?.name().into())));
    }
    columns
}

fn costs(first: &ScenarioResult, only_links_take_time: bool, named: &NamedRows) -> Columns {
    let mut columns = vec![value("messages", metric::MESSAGES_PER_COMMIT)];
    columns.extend(named.details([over_floor(metric::MESSAGES_PER_COMMIT)]));
    columns.extend(all_messages(named));
    columns.extend([
        value("sent", metric::BYTES_PER_COMMIT),
        value("allocations", metric::ALLOCATIONS_PER_COMMIT),
    ]);
    if first.scenario.storage == StorageConfig::Wal {
        columns.push(value("fsyncs", metric::SYNCS_PER_COMMIT));
    }
    if only_links_take_time || named.is_detailed() {
        columns.push(value("one-way\ndelays", metric::ROUNDS_PER_COMMIT));
    }
    columns.extend(named.details([
        over_floor(metric::ROUNDS_PER_COMMIT),
        value("leader's\nshare", metric::LEADER_BYTES_SHARE),
        value("commands/\nproposal", metric::COMMANDS_PER_PROPOSAL),
        value("busiest\ncard, in", metric::BUSIEST_CARD_IN_BYTES_PER_COMMIT),
        value("busiest\ncard, out", metric::BUSIEST_CARD_OUT_BYTES_PER_COMMIT),
    ]));
    columns
}

fn short_costs(named: &NamedRows) -> Columns {
    let others = [metric::BYTES_PER_COMMIT, metric::ALLOCATIONS_PER_COMMIT, metric::FLUSHES_IN_SEQUENCE];
    let messages = value("messages/commit", metric::MESSAGES_PER_COMMIT);
    [messages]
        .into_iter()
        .chain(all_messages(named))
        .chain(others.map(|key| value(key.quantity().head, key)))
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
        value("flushes in\nsequence", metric::FLUSHES_IN_SEQUENCE),
        value("messages\nwhen idle", metric::IDLE_MESSAGES_PER_S),
        value("failed\nhand-over", metric::FAILED_HAND_OVER_NS),
        Column::new("messages for a read", messages_per_read),
    ]
}

fn cryptography() -> Columns {
    let kinds = [
        ("signatures", metric::SIGNATURES_PER_COMMIT),
        ("verifications", metric::VERIFICATIONS_PER_COMMIT),
        ("MACs", metric::MACS_PER_COMMIT),
    ];
    let used = |head, key| {
        Column::new(head, move |cell: &ExactCell| {
            cell.metric(key).filter(|one| one.value > 0.0).map(Shown::metric)
        })
    };
    kinds.into_iter().flat_map(|(head, key)| [used(head, key), over_floor(key)]).collect()
}

fn spread() -> Columns {
    vec![
        time("50 %", metric::SPREAD_50_NS_P50),
        time("90 %", metric::SPREAD_90_NS_P50),
        time("99 %", metric::SPREAD_99_NS_P50),
        time("all", metric::SPREAD_100_NS_P50),
        time("all, p99", metric::SPREAD_100_NS_P99),
        value("complete", metric::COMPLETENESS_RATIO),
        value("payloads/\ndelivery", metric::PAYLOAD_MESSAGES_PER_DELIVERY),
        value("control/\ndelivery", metric::CONTROL_MESSAGES_PER_DELIVERY),
        value("false\nsuspicions", metric::FALSE_SUSPICIONS),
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

fn value(head: &str, key: &Key) -> Column<ExactCell> {
    let key = key.clone();
    Column::new(head, move |cell: &ExactCell| cell.metric(&key).map(Shown::metric))
}

/// Returns a column of times, which are only bounds if too many requests failed.
fn time(head: &str, key: &'static Key) -> Column<ExactCell> {
    Column::number(head, move |cell: &ExactCell| cell.number(key))
}

fn over_floor(key: &Key) -> Column<ExactCell> {
    value("÷ floor", &key.with(Variant::OverFloor))
}

/// Lists the messages of a read in each way of reading.
fn messages_per_read(cell: &ExactCell) -> Option<Shown> {
    let reads = cell.metrics.iter().filter(|metric| metric.key.has_quantity_of(metric::MESSAGES_PER_READ));
    let ways = reads.filter_map(|metric| Some(format!("{} {:.0}", metric.key.subject()?, metric.value)));
    ways.reduce(|all, way| format!("{all}, {way}"))
        .map(|text| Shown::text(text).standing_for(metric::MESSAGES_PER_READ))
}
