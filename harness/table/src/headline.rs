//! The main metric of each kind of work, which stands for a row in rankings and in the table of all results.

use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Key, Part, part_of};
use consensus_bench_data::results::{ExactCell, NumberKind, ScenarioResult, groups_in};
use consensus_bench_data::scenario::{ExactPlan, Work};
use consensus_bench_data::topology;

use crate::quantity::counted;
use crate::{is_rising, shown_rows};

/// The episodes whose outage is the headline, in order of preference.
const HEADLINE_EPISODES: [&str; 2] = ["crash_leader", "disk_stall_leader"];
/// The widest topology except the planet, for which some clusters are too small.
const HEADLINE_TOPOLOGY: &str = "wan5";

/// The main metric of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headline {
    /// The metric's key, whose name is empty if no row has such a metric.
    pub metric: Key,
    /// The metric's heading.
    pub head: String,
}

impl Headline {
    /// Returns the headline of rows that [share a table](crate::share_a_table).
    pub fn of(rows: &[&ScenarioResult]) -> Headline {
        let Some(first) = rows.first() else { return Headline::default() };
        let shown = &shown_rows(rows).collect::<Vec<_>>();
        match &first.scenario.work {
            Work::Load if is_rising(first) => Headline::new(metric::MAXIMUM_PER_S, "highest rate reached"),
            Work::Load if shown.iter().any(|row| row.breaking_point().is_some()) => {
                Headline::new(metric::BREAKING_POINT_PER_S, "breaking point")
            }
            // The median stands in for a p99 with too few requests.
            Work::Load | Work::Latency
                if !has_number(shown, metric::RESPONSE_NS_P99)
                    && has_number(shown, metric::RESPONSE_NS_P50) =>
            {
                Headline::declared(metric::RESPONSE_NS_P50)
            }
            Work::Load | Work::Latency => Headline::declared(metric::RESPONSE_NS_P99),
            Work::Resources => Headline::declared(metric::CPU_NS_PER_COMMIT),
            Work::Throughput(_) => Headline::declared(metric::SUSTAINABLE_PER_S),
            Work::LongLife(_) => Headline::declared(metric::LONGEST_PAUSE_NS),
            Work::FixedWork(_) => Headline::declared(metric::THROUGHPUT_PER_S),
            Work::Path => Headline::declared(metric::TOTAL_MESSAGES),
            Work::Groups { .. } => of_groups(rows),
            Work::Scalability(_) => of_sweep(first, shown),
            Work::Exact(plan) => shown.iter().find_map(|row| of_cells(row, plan)).unwrap_or_default(),
            Work::Events { .. } => of_events(shown),
        }
    }

    /// Returns the key of the headline in a row, whose cluster size and load may differ from those of other rows.
    pub fn key_in(&self, row: &ScenarioResult) -> Key {
        let own = match &row.scenario.work {
            Work::Scalability(_) => smallest_cluster_key(row),
            Work::Exact(plan) => of_cells(row, plan).map(|own| own.metric),
            _ => None,
        };
        own.unwrap_or_else(|| self.metric.clone())
    }

    fn new(key: &Key, head: impl Into<String>) -> Headline {
        Headline { metric: key.clone(), head: head.into() }
    }

    fn declared(key: &Key) -> Headline {
        Headline::new(key, key.quantity().head)
    }
}

fn has_number(rows: &[&ScenarioResult], key: &Key) -> bool {
    rows.iter().filter_map(|row| row.number(key)).any(|number| number.kind != NumberKind::Absent)
}

fn of_groups(rows: &[&ScenarioResult]) -> Headline {
    let count = rows.iter().flat_map(|row| groups_in(row)).find(|&count| count > 1).unwrap_or(1);
    let [p99, p50] =
        [metric::BUSY_RESPONSE_NS_P99, metric::BUSY_RESPONSE_NS_P50].map(|key| key.at(Part::Groups(count)));
    let (key, name) = if has_number(rows, &p99) { (p99, "p99") } else { (p50, "p50") };
    Headline::new(&key, format!("{name}, {}", counted(count as usize, "group")))
}

fn of_sweep(first: &ScenarioResult, shown: &[&ScenarioResult]) -> Headline {
    let sweeps = || shown.iter().flat_map(|row| &row.scalability);
    let smallest = sweeps().flat_map(|found| &found.cells).map(|cell| cell.replicas).min();
    let replicas = smallest.unwrap_or(first.scenario.replicas);
    let is_common = sweeps().all(|found| found.best_of(replicas).is_some());
    let size = if is_common { counted(replicas, "replica") } else { "smallest cluster".into() };
    Headline::new(&metric::BEST_PER_S.at(Part::Size(replicas)), format!("most commits per second, {size}"))
}

/// Returns the key of the highest throughput of a row's smallest cluster.
fn smallest_cluster_key(row: &ScenarioResult) -> Option<Key> {
    let sweep = row.scalability.as_ref()?;
    let replicas = sweep.cells.iter().map(|cell| cell.replicas).min()?;
    // A stored row may have only the metrics of single loops.
    let of_loop =
        metric::THROUGHPUT_PER_S.at(Part::Loop { replicas, clients: sweep.best_of(replicas)?.clients });
    [metric::BEST_PER_S.at(Part::Size(replicas)), of_loop].into_iter().find(|key| row.metric(key).is_some())
}

/// Returns the outage of a preferred episode, or else of the first one. Episodes beyond the protocol's
/// tolerance come last, because their outage is mostly just their duration.
fn of_events(shown: &[&ScenarioResult]) -> Headline {
    let measured = shown.iter().flat_map(|row| &row.faults).filter(|fault| fault.not_measured.is_none());
    let preference = |name: &str| HEADLINE_EPISODES.iter().position(|one| *one == name).unwrap_or(usize::MAX);
    let chosen = measured.min_by_key(|fault| (preference(&fault.fault), !fault.tolerated));
    let episode = Part::Episode(chosen.map_or(HEADLINE_EPISODES[0], |fault| &fault.fault).into());
    Headline {
        metric: metric::UNAVAILABILITY_NS.at(episode.clone()),
        head: format!("outage, {}", episode.in_words()),
    }
}

/// Returns a latency if the plan has several topologies, a rate if work takes time, and otherwise the messages.
fn of_cells(row: &ScenarioResult, plan: &ExactPlan) -> Option<Headline> {
    let place = plan.topologies.iter().find(|name| *name == HEADLINE_TOPOLOGY).or(plan.topologies.first())?;
    let is_deployed = row.scenario.deployment.is_some();
    let (key, cell, label) = if plan.topologies.len() > 1 {
        let (key, cell) = latency_cell(row, place)?;
        (key, cell, format!("median time to commit, {}", printable(place)))
    } else if is_deployed || !plan.costs.is_none() {
        let smallest = cells(row).iter().map(|cell| cell.replicas).min()?;
        let cell = fastest(cells(row).iter().filter(|cell| !is_deployed || cell.replicas == smallest))?;
        (metric::THROUGHPUT_PER_S, cell, "most commits per second".into())
    } else {
        (metric::MESSAGES_PER_COMMIT, cells(row).first()?, format!("messages/commit, {}", printable(place)))
    };
    Some(Headline::new(
        &key.at(part_of(row, cell)),
        format!("{label}, {}", counted(cell.replicas, "replica")),
    ))
}

/// Returns a row's combinations in virtual time.
pub(crate) fn cells(row: &ScenarioResult) -> &[ExactCell] {
    row.exact.as_ref().map_or(&[], |exact| &exact.cells)
}

/// Returns the cells with the first client count, from the smallest cluster to the largest.
pub(crate) fn first_load_cells(row: &ScenarioResult) -> impl DoubleEndedIterator<Item = &ExactCell> + Clone {
    let all = cells(row);
    all.iter().filter(move |cell| cell.clients == all[0].clients)
}

/// Returns the cell that stands for a topology: the smallest cluster with a replica in every region, or else the largest.
///
/// The key is that of its latency without the client's round trip, which is short to a leader and long to replicas that
/// are asked in turn. Under a mix it covers only writes, because the median would jump between reads and writes.
pub(crate) fn latency_cell<'a>(
    row: &'a ScenarioResult,
    topology: &str,
) -> Option<(&'static Key, &'a ExactCell)> {
    let regions = topology::built_in(topology).map_or(1, |known| known.regions.len());
    let mut here = first_load_cells(row).filter(|cell| cell.topology == topology);
    let cell = here.clone().find(|cell| cell.replicas >= regions).or_else(|| here.next_back())?;
    let has_reads = cell.metric(metric::WRITE_LATENCY_NS_P50).is_some();
    Some((if has_reads { metric::WRITE_LATENCY_NS_P50 } else { metric::LEADER_LATENCY_NS_P50 }, cell))
}

/// Returns the cell with the highest throughput.
pub(crate) fn fastest<'a>(cells: impl Iterator<Item = &'a ExactCell>) -> Option<&'a ExactCell> {
    let rates = cells.filter_map(|cell| Some((cell.metric(metric::THROUGHPUT_PER_S)?.value, cell)));
    rates.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, cell)| cell)
}
