//! The answers of counts and latencies in virtual time, with a line for each topology, cluster size and load.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{ExactCell, RateLimit, ScenarioResult};
use consensus_bench_data::scenario::ExactPlan;

use super::grid::{Case, Grid};
use super::{Answer, NamedRows};
use crate::column::Shown;
use crate::layout::description_or;
use crate::quantity;

/// With more combinations than this, a table of topologies with one line for each protocol comes first.
const MAX_LINES_WITHOUT_DIGEST: usize = 24;

/// A column's heading, and the function that returns its cell.
type CellColumn = (&'static str, fn(&ExactCell) -> Option<Shown>);

const TIMES: [CellColumn; 4] = [
    ("rate", |cell| value(cell, metric::THROUGHPUT_PER_S)),
    ("p50", |cell| cell.number(metric::CLIENT_LATENCY_NS_P50).map(Shown::from)),
    ("p99", |cell| cell.number(metric::CLIENT_LATENCY_NS_P99).map(Shown::from)),
    ("recovery", |cell| value(cell, metric::RECOVERY_NS)),
];
const LIMIT: CellColumn =
    ("limited by", |cell| RateLimit::of_cell(cell).map(|limit| Shown::text(limit.name())));
const COSTS: [CellColumn; 3] = [
    ("messages", |cell| value(cell, metric::MESSAGES_PER_COMMIT)),
    ("sent", |cell| value(cell, metric::BYTES_PER_COMMIT)),
    ("allocations", |cell| value(cell, metric::ALLOCATIONS_PER_COMMIT)),
];
const DELAYS: CellColumn = ("one-way\ndelays", |cell| value(cell, metric::ROUNDS_PER_COMMIT));
const ONCE: [CellColumn; 4] = [
    ("flushes in\nsequence", |cell| value(cell, metric::FLUSHES_IN_SEQUENCE)),
    ("messages\nwhen idle", |cell| value(cell, metric::IDLE_MESSAGES_PER_S)),
    ("failed\nhand-over", |cell| value(cell, metric::FAILED_HAND_OVER_NS)),
    ("messages for a read", messages_per_read),
];
const RECOVERY_LEGEND: &str = "Recovery is the time from a crash of the leader, or of any replica where none leads, to the next commit.";
const HAND_OVER_LEGEND: &str =
    "A failed hand-over is the time for which writes wait when the leader's chosen successor is cut off.";

pub(super) fn answer(first: &ScenarioResult, plan: &ExactPlan, named: &NamedRows) -> Answer {
    let has_places = plan.topologies.len() > 1;
    let cells: Vec<_> = named
        .shown
        .iter()
        .flat_map(|&row| row.exact.iter().flat_map(|exact| &exact.cells).map(move |cell| (row, cell)))
        .collect();
    let has = |key: &Key| cells.iter().any(|(_, cell)| cell.metric(key).is_some());
    let load = if cells.iter().any(|(_, cell)| cell.offered_per_s.is_some()) { "load" } else { "clients" };
    let place = match &plan.topologies[..] {
        [only] => format!(", on {only}"),
        _ => String::new(),
    };
    // Each table shows only the first `key_count` of the texts that name a combination.
    let grid = |caption: &str, key_count: usize, columns: &[CellColumn]| {
        let names = usize::from(!has_places)..key_count;
        let case = |&(row, cell): &(_, &ExactCell)| Case {
            row,
            keys: [cell.topology.clone(), cell.replicas.to_string(), describe_load(cell, load == "load")]
                [names.clone()]
            .to_vec(),
            cells: columns.iter().map(|(_, of)| of(cell)).collect(),
        };
        let heads: Vec<_> = columns.iter().map(|(head, _)| *head).collect();
        let cases = cells.iter().map(case).filter(|case| case.cells.iter().any(Option::is_some));
        Grid::listed(
            &format!("{caption}{place}"),
            named,
            &["topology", "replicas", load][names.clone()],
            &heads,
            cases,
        )
    };
    let is_deployed = first.scenario.deployment.is_some();
    let columns: Vec<_> = TIMES.into_iter().chain(is_deployed.then_some(LIMIT)).collect();
    let times = grid("Commits per second, and response times at the clients", 3, &columns)
        .with_findings(has(metric::RECOVERY_NS).then(|| RECOVERY_LEGEND.into()));
    // A time is a number of delays only where nothing else takes time.
    let only_links_take_time = plan.costs.is_none() && !is_deployed;
    let columns: Vec<_> = COSTS.into_iter().chain(only_links_take_time.then_some(DELAYS)).collect();
    let costs = grid("What a commit costs all replicas", 3, &columns);
    let once = grid("Measured once for each protocol", 2, &ONCE)
        .with_findings(has(metric::FAILED_HAND_OVER_NS).then(|| HAND_OVER_LEGEND.into()));
    let Answer { about, grids: digest, notes } = Answer::of_layout(named);
    let (grids, notes) = if has_places {
        let digest = digest.into_iter().filter(|_| cells.len() > MAX_LINES_WITHOUT_DIGEST);
        let digest =
            digest.map(|grid| grid.with_caption(format!("The {about}")).with_findings(notes.clone()));
        (digest.chain([times]).collect(), Vec::new())
    } else if only_links_take_time && plan.topologies == ["lan"] {
        // Times on a local network are then only multiples of its delay.
        (vec![costs, once, times], notes)
    } else {
        (vec![times, costs, once], notes)
    };
    Answer { about: description_or(first, "load in virtual time"), grids, notes }
}

fn describe_load(cell: &ExactCell, has_rates: bool) -> String {
    match cell.offered_per_s {
        Some(rate_per_s) => quantity::in_unit(rate_per_s, "1/s"),
        None if has_rates => quantity::counted(cell.clients, "client"),
        None => cell.clients.to_string(),
    }
}

fn value(cell: &ExactCell, key: &Key) -> Option<Shown> {
    cell.metric(key).map(|metric| Shown::in_unit(metric.value, &metric.unit))
}

/// Lists the messages of a read in each way of reading.
fn messages_per_read(cell: &ExactCell) -> Option<Shown> {
    let reads = cell.metrics.iter().filter(|metric| metric.key.has_quantity_of(metric::MESSAGES_PER_READ));
    let ways = reads.filter_map(|metric| Some(format!("{} {:.0}", metric.key.subject()?, metric.value)));
    ways.reduce(|all, way| format!("{all}, {way}")).map(Shown::text)
}
