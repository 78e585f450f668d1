//! What several measurements say together: throughput by size and clients, and protocols against
//! each other.

use crate::results::{Analysis, Cost, Costs, NotRanked, Ranking, ScenarioResult};
use crate::scenario::Scenario;
use crate::store::reason_not_to_compare;

mod blocks;
mod curves;
mod effort;
mod ranking;
mod scalability;

use effort::Effort;

pub use scalability::{Rounds, scalability};

/// What a commit costs, as metrics name it.
const COSTS: [&str; 5] = [
    "cpu_ns_per_commit",
    "messages_per_commit",
    "bytes_per_commit",
    "syncs_per_commit",
    "allocations_per_commit",
];

/// Sets the protocols of a run against each other, scenario by scenario. A scenario with one row has
/// nothing to compare.
pub fn compare_protocols(results: &[ScenarioResult]) -> Analysis {
    let mut analysis = Analysis::default();
    for group in groups(results) {
        analysis.rankings.extend(ranking::rankings(&group));
        analysis.costs.extend(costs(&group));
        analysis.crossings.extend(curves::comparisons(&group));
    }
    analysis
}

/// The rankings alone, of results that one or several runs made.
pub fn rankings<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Ranking> {
    groups(results).iter().flat_map(ranking::rankings).collect()
}

/// Whether two rows may be set against each other: the same scenario, as it ran, the same promise, the same
/// authentication of clients, and the same compaction of logs.
pub fn are_peers(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    have_one_task(a, b) && Effort::of(a) == Effort::of(b)
}

fn have_one_task(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    a.promise == b.promise && is_same_scenario(&a.scenario, &b.scenario)
}

/// Whether two scenarios are one, whatever they say about themselves.
pub fn is_same_scenario(a: &Scenario, b: &Scenario) -> bool {
    a.name == b.name && a.as_measured() == b.as_measured()
}

/// The rows of one scenario, as it ran, that promise the same: same load, same cluster, same network,
/// same storage.
struct Group<'a> {
    /// The row that came first; all others are its peers.
    first: &'a ScenarioResult,
    /// Rows with numbers that may be compared.
    rows: Vec<&'a ScenarioResult>,
    /// The others.
    not_ranked: Vec<NotRanked>,
}

impl Group<'_> {
    fn size(&self) -> usize {
        self.rows.len() + self.not_ranked.len()
    }

    fn scenario(&self) -> &Scenario {
        &self.first.scenario
    }

    fn network(&self) -> String {
        self.scenario().network_name().into()
    }

    fn storage(&self) -> String {
        self.scenario().storage.name().into()
    }
}

/// Groups of at least two rows, in the order in which their scenarios first appear.
fn groups<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Group<'a>> {
    let mut groups: Vec<Group> = Vec::new();
    for result in results {
        let index = groups.iter().position(|group| are_peers(group.first, result)).unwrap_or_else(|| {
            groups.push(Group { first: result, rows: Vec::new(), not_ranked: Vec::new() });
            groups.len() - 1
        });
        match reason_not_to_compare(result) {
            Some(reason) => groups[index].not_ranked.push(NotRanked { protocol: result.row_name(), reason }),
            None => groups[index].rows.push(result),
        }
    }
    name_unequal_work(&mut groups);
    groups.retain(|group| group.size() > 1);
    groups
}

/// A row that has no peers only because it does other work is named, with the reason, in the first of the largest groups of
/// its task.
fn name_unequal_work(groups: &mut [Group]) {
    let rows: Vec<usize> = groups.iter().map(|group| group.rows.len()).collect();
    let alone: Vec<usize> = (0..groups.len()).filter(|&index| groups[index].size() == 1).collect();
    for index in alone {
        let row = groups[index].first;
        let of_task = (0..groups.len()).filter(|&other| have_one_task(groups[other].first, row));
        let Some(largest) = of_task.rev().max_by_key(|&other| rows[other]) else { continue };
        if let Some(unequal) = Effort::of(row).beside(Effort::of(groups[largest].first)) {
            let reason = reason_not_to_compare(row).unwrap_or(unequal);
            groups[largest].not_ranked.push(NotRanked { protocol: row.row_name(), reason });
        }
    }
}

fn costs(group: &Group) -> Vec<Costs> {
    let cheapest = |name: &str| {
        let values = group.rows.iter().filter_map(|row| row.metric(name)).map(|metric| metric.value);
        values.min_by(f64::total_cmp)
    };
    let cost = |row: &ScenarioResult, name: &str| {
        let metric = row.metric(name)?;
        Some(Cost {
            metric: name.into(),
            unit: metric.unit.clone(),
            value: metric.value,
            lower: metric.lower,
            upper: metric.upper,
            ratio_to_cheapest: cheapest(name)
                .and_then(|least| consensus_bench_stats::ratio(least, metric.value)),
        })
    };
    let of_row = |row: &&ScenarioResult| Costs {
        scenario: group.scenario().name.clone(),
        network: group.network(),
        storage: group.storage(),
        protocol: row.row_name(),
        costs: COSTS.iter().filter_map(|name| cost(row, name)).collect(),
    };
    group.rows.iter().map(of_row).filter(|row| !row.costs.is_empty()).collect()
}

#[cfg(test)]
mod tests;
