//! The parts of a result that hold metrics: phases, faults and cells.

use std::collections::BTreeMap;

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{
    self as inner, ClusterConduct, FaultCycle, GrowthFit, Interval, Places, Safety,
};
use consensus_bench_data::scenario::PhaseKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::convert;
use crate::metrics::{Metric, Number};

/// One phase of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PhaseResult {
    /// The kind of phase.
    pub phase: PhaseKind,
    /// The duration in seconds.
    pub duration_s: f64,
    /// The measurements of each interval.
    pub intervals: Vec<Interval>,
    /// The metrics of the phase.
    pub metrics: Vec<Metric>,
    /// The phase's histogram files in the run's folder, keyed by the quantity that they record.
    pub histograms: BTreeMap<String, String>,
}

crate::mirror! {
    PhaseResult, inner::PhaseResult;
    equal: phase, duration_s, intervals, histograms;
    lists: metrics as metrics;
}

impl PhaseResult {
    /// See [`ScenarioResult::headline`](crate::results::ScenarioResult::headline).
    pub fn headline(&self, name: &str) -> Option<&Metric> {
        let phase = inner::PhaseResult::from(self);
        let key = &phase.headline(&Key::parse(name))?.key;
        self.metrics.iter().find(|metric| metric.name == key.name())
    }
}

/// The results of injecting one fault repeatedly under load. Each injection gets a new cluster, except for servers with
/// a log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultResult {
    /// The fault's name, such as `crash_leader`.
    pub fault: String,
    /// Whether the cluster tolerates the fault. If not, the cluster must stop without false acknowledgements.
    pub tolerated: bool,
    /// The reason why the fault was not injected or its measurement did not finish; none otherwise.
    pub not_measured: Option<String>,
    /// The medians over the cycles, with confidence intervals in real time, and with minimum and maximum in virtual
    /// time.
    pub metrics: Vec<Metric>,
    /// One cycle for each injection.
    pub cycles: Vec<FaultCycle>,
    /// Acknowledged commands that a replica did not apply. Anything but 0 is a violation.
    pub lost: u64,
    /// Commands that took effect twice. Anything but 0 is a violation.
    pub applied_twice: u64,
}

crate::mirror! {
    FaultResult, inner::FaultResult;
    equal: fault, tolerated, not_measured, cycles, lost, applied_twice;
    lists: metrics as metrics;
}

crate::accepted_as!(FaultResult, inner::FaultResult);

impl FaultResult {
    /// Creates a result without measurements.
    pub fn empty(fault: String, tolerated: bool) -> Self {
        inner::FaultResult::empty(fault, tolerated).into()
    }

    /// Records the safety check of this fault's cluster, and prefixes its violations with the fault's name. Each fault
    /// has its own cluster, so a violation clears only this fault's metrics.
    pub fn note_check(&mut self, safety: &mut Safety) {
        let mut result = inner::FaultResult::from(&*self);
        result.note_check(safety);
        *self = result.into();
    }

    /// Returns the metric with this name as a classified number.
    /// [`ScenarioResult::number`](crate::results::ScenarioResult::number) also takes the client's timeout into
    /// account.
    pub fn number(&self, name: &str) -> Option<Number> {
        inner::FaultResult::from(self).number(&Key::parse(name)).map(Into::into)
    }
}

/// The counts and latencies of every combination in virtual time. They are the same on every machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExactResult {
    /// The reason why the protocol was not simulated; none if it was.
    pub not_simulated: Option<String>,
    /// All combinations, ordered by topology and then by cluster size.
    pub cells: Vec<ExactCell>,
    /// The growth of costs with the cluster size, if there are at least three sizes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub growth: Vec<GrowthFit>,
    /// The number of simulator events in all combinations.
    pub events: u64,
}

crate::mirror! {
    ExactResult, inner::ExactResult;
    equal: not_simulated, growth, events;
    lists: cells as cells;
}

/// The results for one combination of topology, cluster size and load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExactCell {
    /// The topology, which places replicas and clients.
    pub topology: String,
    /// The number of replicas.
    pub replicas: usize,
    /// Clients, each with one request in flight; 0 in an open loop.
    pub clients: usize,
    /// Requests per second that an open loop offers; none in a closed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offered_per_s: Option<f64>,
    /// Commits that were counted.
    pub commits: u64,
    /// The costs and latencies of the counted commits.
    pub metrics: Vec<Metric>,
    /// The behaviour of the cluster during the counted commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conduct: Option<ClusterConduct>,
}

crate::mirror! {
    ExactCell, inner::ExactCell;
    equal: topology, replicas, clients, offered_per_s, commits, conduct;
    lists: metrics as metrics;
}

crate::accepted_as!(ExactCell, inner::ExactCell);

impl ExactCell {
    /// Returns the metric with this name.
    pub fn metric(&self, name: &str) -> Option<&Metric> {
        self.metrics.iter().find(|metric| metric.name == name)
    }

    /// Returns the prefix of the cell's metric names in the result's list, assuming a built-in topology.
    /// [`ScenarioResult::prefix_of`](crate::results::ScenarioResult::prefix_of) works for all topologies.
    pub fn prefix(&self) -> String {
        inner::ExactCell::from(self).part().prefix()
    }

    /// Returns the cell's metrics under the names that they have in the result's list.
    pub fn listed<'a>(&'a self, places: &Places) -> impl Iterator<Item = Metric> + use<'a> {
        convert(inner::ExactCell::from(self).listed(places)).into_iter()
    }
}
