//! Fills `growth_with` in `places.json`: each function's growth in the workloads with pending writes and with many replicas.

use std::time::Duration;

use consensus_bench_data::metric::TOTAL_CPU_NS;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_run::workloads::{CodePath, Workload};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::simulated::{Enough, sample_workload};
use super::{EditablePackages, FunctionCosts, MeasuredLoad, ValueWithInterval};

/// The dimension in which a second profile is larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Size {
    /// Clients.
    Clients,
    /// Replicas.
    Replicas,
}

impl Size {
    /// Returns the name for use in a sentence.
    pub fn in_words(self) -> &'static str {
        match self {
            Size::Clients => "clients",
            Size::Replicas => "replicas",
        }
    }
}

/// The workloads that scale each dimension.
const WORKLOADS: [(&str, Size); 4] = [
    ("pending_writes", Size::Clients),
    ("pending_updates", Size::Clients),
    ("large_cluster", Size::Replicas),
    ("many_members", Size::Replicas),
];
const ENOUGH: Enough = Enough { samples: 1_000.0, shortest: Duration::ZERO, longest: Duration::from_secs(3) };

/// Returns the costs of functions per unit of work, at the size with this place from the end.
fn costs_at(growth: &Growth, from_end: usize, protocol: &Registration) -> Option<FunctionCosts> {
    let place = growth.values.len().checked_sub(from_end + 1)?;
    let path = *CodePath::named(&growth.workload)?.at_each_size().get(place)?;
    let (sampled, _) = sample_workload(&Workload::Path(path), protocol, ENOUGH).ok()?;
    let cpu_ns_per_commit = Some(ValueWithInterval::exactly(growth.values[place].1));
    let measured = MeasuredLoad { cpu_ns_per_commit, commits_of_halves: None };
    Some(FunctionCosts::of(&sampled, &EditablePackages::of(&sampled.samples.stacks), measured))
}

impl FunctionCosts {
    /// Records each function's part in the last step of a workload's CPU time, if that workload scales a [`Size`].
    pub(crate) fn add_growth(&mut self, growth: &Growth, protocol: &Registration) -> Option<()> {
        let is_timed = growth.metric == TOTAL_CPU_NS && !growth.is_stopped;
        let (_, size) = WORKLOADS.into_iter().find(|(name, _)| is_timed && *name == growth.workload)?;
        let mut smaller = costs_at(growth, 1, protocol)?;
        smaller.compare_with(size, &costs_at(growth, 0, protocol)?, 1.0);
        for place in &mut self.functions {
            let same =
                smaller.functions.iter().filter(|other| other.file == place.file && other.name == place.name);
            place.growth_with.extend(same.flat_map(|other| &other.growth_with));
        }
        Some(())
    }

    /// Records the ratio of each function's cost per commit in `larger`, a profile with more of `size`, to its cost
    /// here. The ratio is divided by the `expected` factor, because each extra replica has to do its part of every
    /// commit.
    pub(crate) fn compare_with(&mut self, size: Size, larger: &FunctionCosts, expected: f64) {
        for place in &mut self.functions {
            let same = larger.functions.iter().find(|other| other.identity() == place.identity());
            let costs = same.and_then(|other| other.alone.ns_per_commit);
            let (Some(after), Some(before)) = (costs, place.alone.ns_per_commit) else { continue };
            if before.lower > 0.0 && after.lower > 0.0 {
                let ratio = |after: f64, before: f64| after / before / expected;
                let growth = ValueWithInterval {
                    value: ratio(after.value, before.value),
                    lower: ratio(after.lower, before.upper),
                    upper: ratio(after.upper, before.lower),
                };
                place.growth_with.insert(size, growth);
            }
        }
    }
}
