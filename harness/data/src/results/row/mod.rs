//! Rows, which jobs produce and all tools read, and the runs that they belong to.

mod features;
mod record;
mod run;
mod system;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use features::Features;
pub use record::{CycleRecord, Demand, EpisodeRecord, Moment, Record, Strike, joined};
pub use run::{Build, Refused, RowOfRun, RunResults};
pub use system::{System, client_placement_of};

use crate::results::headline::named;
use crate::results::{
    ClusterConduct, ClusterQuorums, ExactResult, FaultResult, FsyncCalibration, Knob, Metric, Outcome,
    PhaseResult, ResourceUse, Safety, Scalability, ThroughputSummary, TimingUsed,
};
use crate::scenario::{Scenario, Scenarios};

/// The result of one protocol in one scenario: one row of a table.
///
/// It is serialized as an entry of `results` in a results file, which keeps its events and its last four fields beside it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")]
#[schemars(description = "The result of one protocol in one scenario.")]
pub struct ScenarioResult {
    /// Protocol.
    pub protocol: String,
    /// The library that implements the protocol, with its version.
    pub implementation: String,
    /// The protocol's family, which groups protocols by design.
    pub family: String,
    /// The kind of system that was measured. For older results it is inferred.
    #[serde(default)]
    pub system: System,
    /// The guarantee that clients get. Only rows with the same guarantee are ranked against each other. Empty in older
    /// results.
    #[serde(default)]
    pub promise: String,
    /// The definition of a commit for this protocol.
    pub commit_means: String,
    /// The quorum sizes of the protocol's steps, for each cluster size of the scenario. Empty in older results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<ClusterQuorums>,
    /// The complete scenario as it ran.
    pub scenario: Scenario,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
    /// The differences from other rows of its protocol and scenario, each as `NAME=VALUE`: in a run, its values of the
    /// settings that the run varies. Empty if there are no such rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variant: Vec<String>,
    /// The failure-detection times that were used.
    pub timing: TimingUsed,
    /// The outcome of the measurement.
    pub outcome: Outcome,
    /// The reasons why the wall-clock numbers are unreliable; empty if the run was undisturbed.
    pub disturbed: Vec<String>,
    /// The safety check.
    pub safety: Safety,
    /// The metrics of the measured phase; empty if the outcome withholds them.
    pub metrics: Vec<Metric>,
    /// All phases, in order.
    pub phases: Vec<PhaseResult>,
    /// The duration of one `fdatasync` of a small append on the logs' disk; none without logs.
    pub fsync: Option<FsyncCalibration>,
    /// The results of the throughput measurement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throughput: Option<ThroughputSummary>,
    /// The results of the scalability measurement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scalability: Option<Scalability>,
    /// The behaviour of the cluster in the measured phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conduct: Option<ClusterConduct>,
    /// The exact counts from virtual time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exact: Option<ExactResult>,
    /// The results of the fault-tolerance measurement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultResult>,
    /// The run's resource use and bottlenecks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceUse>,
    /// The record of events. It is empty for work without events, and in older files.
    #[serde(skip)]
    pub record: Record,
    /// Whether the job failed because its cluster committed nothing or a server never became ready.
    #[serde(skip)]
    pub served_nothing: bool,
    /// The knobs that were doubled in reruns, or `None` if the row was not checked with all requested knobs.
    #[serde(skip)]
    pub doubled: Option<Vec<Knob>>,
    /// The cargo features of the program that measured the row, or `None` if they are unknown.
    #[serde(skip)]
    pub features: Option<Features>,
}

impl ScenarioResult {
    /// Returns whether the row is of a user's own scenario in virtual time. Comparisons time such a scenario too.
    pub fn is_own_virtual_work(&self) -> bool {
        static BUILT_IN: LazyLock<Vec<Scenario>> = LazyLock::new(|| {
            ["quick", "full", "calibrated"]
                .iter()
                .flat_map(|name| Scenarios::of_profile(name))
                .flat_map(|scenarios| scenarios.all)
                .collect()
        });
        self.scenario.work.is_virtual() && BUILT_IN.iter().all(|scenario| scenario.name != self.scenario.name)
    }

    /// Returns the shortest and the longest election timeout in force. A library may derive its own from the scenario's.
    pub fn election_window_ms(&self) -> [f64; 2] {
        let own = |key| self.metric(key).map(|metric| metric.value / 1e6);
        [
            own(crate::metric::ELECTION_WINDOW_NS_MIN).unwrap_or(self.timing.election_min_ms),
            own(crate::metric::ELECTION_WINDOW_NS_MAX).unwrap_or(self.timing.election_max_ms),
        ]
    }

    /// Returns the row's full name, which includes its variant, the network and the storage.
    pub fn row_name(&self) -> String {
        let variant = self.variant_after(" ");
        format!("{}{variant} [{}, {}]", self.protocol, self.network_name(), self.scenario.storage.name())
    }

    /// Returns the row's variant as the end of a name, with `separator` before each of its parts.
    pub fn variant_after(&self, separator: &str) -> String {
        self.variant.iter().flat_map(|part| [separator, part]).collect()
    }

    /// Returns the name of the transport.
    pub fn network_name(&self) -> &'static str {
        self.scenario.network_name()
    }

    /// Removes all numbers of a run that was unsafe or did not finish. The entries of individual faults remain without
    /// their metrics, because they show which fault was the cause.
    pub fn withhold(&mut self) {
        self.metrics.clear();
        self.phases.clear();
        self.throughput = None;
        self.scalability = None;
        self.resources = None;
        self.conduct = None;
        self.exact = None;
        self.faults.iter_mut().for_each(|fault| fault.metrics.clear());
    }

    /// Removes the metrics that do not [exist](crate::metric::Quantity::exists_for) for the row's system.
    pub fn remove_absent_metrics(&mut self) {
        let system = self.system;
        self.retain_metrics(|metric| metric.key.quantity().exists_for(system));
    }

    /// Keeps only some metrics, in the row and in its phases and faults.
    pub fn retain_metrics(&mut self, keeps: impl Fn(&Metric) -> bool) {
        self.metrics.retain(&keeps);
        for phase in &mut self.phases {
            phase.metrics.retain(&keeps);
        }
        for fault in &mut self.faults {
            fault.metrics.retain(&keeps);
        }
    }

    /// Returns the number of acknowledged commands that were lost or applied twice under faults. Returns `None` if no
    /// fault was injected, or if the number is unknown because [reads missed
    /// some](ScenarioResult::reads_missed_writes).
    pub fn commands_lost(&self) -> Option<u64> {
        let given = self.faults.iter().filter(|fault| !fault.cycles.is_empty());
        let lost = given.map(|fault| fault.lost + fault.applied_twice).reduce(|all, one| all + one);
        lost.filter(|&lost| lost > 0 || !self.reads_missed_writes())
    }

    /// Returns whether register reads missed acknowledged writes. Such writes may be either late or lost.
    pub fn reads_missed_writes(&self) -> bool {
        self.safety.registers.is_some_and(|registers| registers.violated_keys > 0)
    }

    /// Returns the metric of the measured phases with this name, as it was stored. [`number`](Self::number) also says whether
    /// it is only a bound.
    pub fn metric(&self, name: impl AsRef<str>) -> Option<&Metric> {
        named(&self.metrics, name)
    }
}
