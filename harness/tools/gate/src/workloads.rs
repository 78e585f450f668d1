//! The counts of workloads as values that can be committed, and their names.

use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::metric::Key;
use consensus_bench_data::metric::WORKLOAD_COUNTS;
use consensus_bench_run::workloads::{Costs, Workload, WorkloadOutcome};

use consensus_bench_compare::committed::UnitAndDirection;
use consensus_bench_compare::verdict::Fact;

/// A protocol's workload with its outcome.
#[derive(Clone, Debug)]
pub struct CountedWorkload {
    /// The workload.
    pub workload: Workload,
    /// The name of the protocol.
    pub protocol: String,
    /// The outcome.
    pub outcome: WorkloadOutcome,
}

impl CountedWorkload {
    /// Returns the name of its row.
    pub fn row(&self) -> String {
        self.workload.row(&self.protocol)
    }

    /// Returns the fact and its reason if a path failed or was unsafe. A scenario has a row that says so.
    pub fn failure(&self) -> Option<(Fact, String)> {
        match (&self.workload, &self.outcome) {
            (Workload::Path(_), WorkloadOutcome::Unsafe(violations)) => {
                Some((Fact::Violation(None), violations.clone()))
            }
            (Workload::Path(_), WorkloadOutcome::Failed(reason)) => {
                Some((Fact::Failure, format!("it failed: {reason}")))
            }
            _ => None,
        }
    }
}

/// Returns `others` together with the counts of the workloads.
pub(crate) fn values_of(others: &ExactValues, counted: &[CountedWorkload]) -> ExactValues {
    let known = others
        .metrics()
        .filter_map(|(row, metric)| Some((row.into(), metric.into(), others.get(row, metric)?)));
    let costs = counted.iter().filter_map(|one| Some((one.row(), one.outcome.costs()?)));
    known.chain(costs.flat_map(|(row, costs)| named_counts(row, costs))).collect()
}

fn named_counts(row: String, costs: &Costs) -> impl Iterator<Item = (String, String, f64)> {
    costs.counts.iter().map(move |(metric, value)| (row.clone(), metric.clone(), *value))
}

/// Returns the key of a workload's count with this name.
pub fn count_named(metric: &str) -> Option<&'static Key> {
    WORKLOAD_COUNTS.iter().copied().find(|key| key.name() == metric)
}

/// Returns the unit and direction of a workload's count.
pub(crate) fn unit_of_count(metric: &str) -> Option<UnitAndDirection> {
    let quantity = count_named(metric)?.quantity();
    Some(UnitAndDirection { unit: quantity.unit.into(), better: quantity.better })
}
