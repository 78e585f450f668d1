//! Analyses that combine several measurements: throughput by cluster size and clients, and comparisons between
//! protocols.

use crate::metric::{self, Key, TimeBase};
use crate::results::{Analysis, Cost, Costs, NotRanked, Ranking, ScenarioResult, reason_not_to_compare};
use crate::scenario::Scenario;
use crate::task::TaskDifference;

mod blocks;
mod curves;
mod effort;
mod ranking;
mod scalability;

use effort::ExtraWork;

pub use ranking::{UNEQUAL_TIMEOUTS, prints_alike};
pub use scalability::{CellRounds, scalability};

/// Compares the protocols of a run, scenario by scenario. Scenarios with only one row are skipped.
pub fn analysis_of(rows: &[ScenarioResult]) -> Analysis {
    let mut analysis = Analysis::default();
    for group in group_peers(rows) {
        analysis.rankings.extend(ranking::rankings(&group));
        analysis.costs.extend(costs(&group));
        analysis.crossings.extend(curves::comparisons(&group));
    }
    analysis
}

/// Returns only the rankings. The rows may come from one or several runs.
pub fn rankings_of<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Ranking> {
    group_peers(rows).iter().flat_map(ranking::rankings).collect()
}

/// Returns whether two rows are comparable: they have the same work, latency target, guarantee, client authentication
/// and log compaction.
pub fn are_peer_rows(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    have_same_requirements(a, b)
        && ExtraWork::from_result(a) == ExtraWork::from_result(b)
        && a.task() == b.task()
}

/// Describes the first thing in a row's work that differs in `other`, such as `signed commands`. Returns `None` if their
/// work is equal.
pub fn describe_work_beside(row: &ScenarioResult, other: &ScenarioResult) -> Option<String> {
    let of_target =
        || (row.scenario.target != other.scenario.target).then(|| "its own latency target".into());
    let of_settings = || ExtraWork::from_result(row).describe_beside(ExtraWork::from_result(other));
    row.task().describe_beside(&other.task()).or_else(of_settings).or_else(of_target)
}

fn have_same_requirements(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    a.scenario.name == b.scenario.name && a.promise == b.promise && a.scenario.target == b.scenario.target
}

/// The rows of one scenario that have the same guarantee and ran with the same load, cluster, network and storage.
struct Group<'a> {
    /// The first row. All other rows are comparable with it.
    first: &'a ScenarioResult,
    /// Rows with numbers that may be compared.
    rows: Vec<&'a ScenarioResult>,
    /// The rows that cannot be ranked.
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

/// Returns the groups of at least two rows, in the order in which their scenarios first appear.
fn group_peers<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Group<'a>> {
    let mut groups: Vec<Group> = Vec::new();
    for row in rows {
        let index = groups.iter().position(|group| are_peer_rows(group.first, row)).unwrap_or_else(|| {
            groups.push(Group { first: row, rows: Vec::new(), not_ranked: Vec::new() });
            groups.len() - 1
        });
        match reason_not_to_compare(row) {
            Some(reason) => groups[index].not_ranked.push(NotRanked { protocol: row.row_name(), reason }),
            None => groups[index].rows.push(row),
        }
    }
    report_unequal_work(&mut groups);
    groups.retain(|group| group.size() > 1);
    groups
}

/// Reports rows that have no peers only because their work differs. Each such row is listed as not ranked, with the
/// reason, in the largest group with its cluster and load (the first one, if there is a tie).
fn report_unequal_work(groups: &mut [Group]) {
    let rows: Vec<usize> = groups.iter().map(|group| group.rows.len()).collect();
    let alone: Vec<usize> = (0..groups.len()).filter(|&index| groups[index].size() == 1).collect();
    for index in alone {
        let row = groups[index].first;
        let task = row.task();
        let is_alike = |other: &ScenarioResult| {
            have_same_requirements(other, row)
                && !matches!(task.difference(&other.task()), Some(TaskDifference::Scenario(_)))
        };
        let alike = (0..groups.len()).filter(|&other| is_alike(groups[other].first));
        let Some(largest) = alike.rev().max_by_key(|&other| rows[other]) else { continue };
        let ranked = groups[largest].first;
        let other_task = task.difference(&ranked.task()).map(|difference| difference.to_string());
        if let Some(unequal) = other_task
            .or_else(|| ExtraWork::from_result(row).describe_difference(ExtraWork::from_result(ranked)))
        {
            let reason = reason_not_to_compare(row).unwrap_or(unequal);
            groups[largest].not_ranked.push(NotRanked { protocol: row.row_name(), reason });
        }
    }
}

fn costs(group: &Group) -> Vec<Costs> {
    let ranked_costs = || metric::costs_in(TimeBase::Real).filter(|key| key.quantity().is_ranked);
    let cheapest = |key: &Key| {
        let values = group.rows.iter().filter_map(|row| row.metric(key)).map(|metric| metric.value);
        values.min_by(f64::total_cmp)
    };
    let cost = |row: &ScenarioResult, key: &Key| {
        let metric = row.metric(key)?;
        Some(Cost {
            metric: key.to_string(),
            unit: metric.unit.clone(),
            value: metric.value,
            lower: metric.lower,
            upper: metric.upper,
            ratio_to_cheapest: cheapest(key)
                .and_then(|least| consensus_bench_stats::ratio(least, metric.value)),
        })
    };
    let of_row = |row: &&ScenarioResult| Costs {
        scenario: group.scenario().name.clone(),
        network: group.network(),
        storage: group.storage(),
        protocol: row.row_name(),
        costs: ranked_costs().filter_map(|key| cost(row, key)).collect(),
    };
    group.rows.iter().map(of_row).filter(|row| !row.costs.is_empty()).collect()
}

#[cfg(test)]
mod tests;
