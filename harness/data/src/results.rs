//! Results as plain data: the content of `results.json`, all of which is readable without this program.
//!
//! The JSON Schema of [`RunResults`] is committed as `harness/results.schema.json`.

mod advice;
mod conduct;
pub(crate) mod declared;
pub(crate) mod exact;
mod faults;
mod headline;
pub(crate) mod key;
mod knob;
mod known;
pub(crate) mod metrics;
mod number;
mod quorums;
mod ranking;
mod reads;
mod resources;
mod scalability;
mod throughput;
pub(crate) mod topic;
mod trial;
mod verdict;

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_core::Timing;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use consensus_bench_load::no_op::NO_OP;
pub use consensus_bench_load::safety::{RegisterCheck, Safety};

pub use advice::{
    Advice, Cell, CellLoad, Change, Confidence, Effect, Evidence, Recommendation, Status, Symptom, Withheld,
};
pub use conduct::{ClusterConduct, ReplicaConduct};
pub use exact::Places;
pub use exact::{ExactCell, ExactResult, GrowthFit};
pub use faults::{FaultCycle, FaultResult, FaultTimeline};
pub use headline::{OUTSIDE_STALLS, STALLED_SHARE, THROTTLED_SHARE, left_out, may_leave_out};
pub use headline::{guarantee_in_words, outside_or_all, shown_as};
pub use knob::Knob;
pub use known::{KnownMetric, OF_FAULTS, OF_GROUPS, OF_PHASES, OF_SIZES, head_of};
pub use metrics::{OF_PROGRAMS, THROUGH_PIPE};
pub use number::{FEWEST_BEYOND, FOLLOWS_MARK, Number, NumberKind, Qualified};
pub use quorums::{ClusterQuorums, quorums_in_words};
pub use ranking::{
    Analysis, Basis, Cost, Costs, Crossing, CurveComparison, CurveOutcome, NotRanked, Place, Ranking, Ratio,
};
pub use resources::{Bottleneck, MemoryLevel, Resource, ResourceSample, ResourceUse, Severity};
pub use scalability::{Estimate, NotFitted, Scalability, ScalabilityCell, UslFit};
pub use throughput::{CurvePoint, Knee, KneeLimit, ThroughputSummary};
pub use trial::{Goal, Sample, SettingValues};
pub use verdict::{Verdict, Writes, allows_loss, is_only_loss, may_lose_writes, verdict_of};

use crate::scenario::{PhaseKind, Scenario};
use crate::topology::Topology;

/// The separator between a metric's name and the generator or host that it belongs to.
pub const OF: char = '@';
/// Version of the schema of [`RunResults`]. Files of a later version are refused.
pub const SCHEMA_VERSION: u32 = 3;

/// One run: one manifest, and a result for every pair of protocol and scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunResults {
    /// [`SCHEMA_VERSION`] of the writer.
    pub schema_version: u32,
    /// Name of the run's folder; sorts by time.
    pub run_id: String,
    /// Start, in seconds since 1970.
    pub started_unix_s: u64,
    /// False while the run goes on, and after an interruption.
    pub complete: bool,
    /// What is needed to repeat the run.
    pub manifest: Manifest,
    /// One per protocol and scenario, in the order they ran.
    pub results: Vec<ScenarioResult>,
    /// The protocols against each other; none until the run ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis: Option<Analysis>,
}

/// Everything about a run that is the same for all its results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Manifest {
    /// Version of consensus-bench.
    pub harness_version: String,
    /// Commit of the working tree, with `+` when it was changed; none outside git.
    pub commit: Option<String>,
    /// The command that ran.
    pub command: Vec<String>,
    /// Where it ran.
    pub machine: Machine,
    /// Where clients are, and so which hops latency includes.
    pub client_placement: String,
    /// The contents of custom topology files at the time of the run, keyed by the references that scenarios use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub topologies: BTreeMap<String, Topology>,
}

/// A machine, as far as it decides what wall-clock numbers mean.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Machine {
    /// Short digest of CPU model, cores, quota, kernel and compiler: wall-clock numbers are only compared
    /// under the same one.
    pub fingerprint: String,
    /// CPU model, with the CPU quota of the container or service that the run was in.
    pub cpu_model: String,
    /// Logical cores, as far as the quota lets them be used.
    pub cores: usize,
    /// Memory in bytes.
    pub memory_bytes: u64,
    /// Operating system and version.
    pub os: String,
    /// Kernel version.
    pub kernel: String,
    /// Compiler version.
    pub rustc: String,
}

/// One protocol under one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScenarioResult {
    /// Protocol.
    pub protocol: String,
    /// Library behind it, with its version.
    pub implementation: String,
    /// Family, by how it works.
    pub family: String,
    /// The guarantee that clients get. Only rows with the same guarantee are ranked against each other. Empty in older
    /// results.
    #[serde(default)]
    pub promise: String,
    /// What a commit means for this protocol.
    pub commit_means: String,
    /// The quorum sizes of the protocol's steps, for each cluster size of the scenario. Empty in older results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<ClusterQuorums>,
    /// The scenario as it ran, complete.
    pub scenario: Scenario,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
    /// Failure-detection times in force.
    pub timing: TimingUsed,
    /// How it ended.
    pub outcome: Outcome,
    /// Why its wall-clock numbers are not to be trusted; empty when nothing disturbed it.
    pub disturbed: Vec<String>,
    /// The safety check.
    pub safety: Safety,
    /// The measured phase's numbers, or none when the outcome withholds them.
    pub metrics: Vec<Metric>,
    /// All phases, in order.
    pub phases: Vec<PhaseResult>,
    /// Time of one `fdatasync` of a small append where the logs are; none without logs.
    pub fsync: Option<FsyncCalibration>,
    /// What the throughput measurement found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throughput: Option<ThroughputSummary>,
    /// What the scalability measurement found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scalability: Option<Scalability>,
    /// How the cluster behaved in the measured phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conduct: Option<ClusterConduct>,
    /// What was counted in virtual time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exact: Option<ExactResult>,
    /// What the fault-tolerance measurement found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultResult>,
    /// What the run took from its machine, and what held it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceUse>,
}

/// Failure-detection times, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TimingUsed {
    /// Between heartbeats.
    pub heartbeat_ms: f64,
    /// Shortest silence before an election.
    pub election_min_ms: f64,
    /// Longest silence before an election.
    pub election_max_ms: f64,
}

impl TimingUsed {
    /// Converts the times to the form stored in results.
    pub fn of(timing: Timing) -> Self {
        let millis = |time: Duration| time.as_secs_f64() * 1e3;
        TimingUsed {
            heartbeat_ms: millis(timing.heartbeat),
            election_min_ms: millis(timing.election_min),
            election_max_ms: millis(timing.election_max),
        }
    }
}

/// How a result came to its end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Outcome {
    /// All phases ran.
    Completed,
    /// Someone stopped it; what was measured until then is kept.
    Interrupted,
    /// It did not run to its end.
    Failed {
        /// Why.
        reason: String,
    },
    /// The safety check failed; the numbers are withheld.
    Unsafe,
}

/// One phase of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PhaseResult {
    /// Which phase.
    pub phase: PhaseKind,
    /// How long it lasted, in seconds.
    pub duration_s: f64,
    /// What happened in each interval.
    pub intervals: Vec<Interval>,
    /// Its numbers.
    pub metrics: Vec<Metric>,
    /// Histogram files of this phase in the run's folder, by what they hold.
    pub histograms: BTreeMap<String, String>,
}

/// A stretch of a phase under one offered rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Interval {
    /// Start within the phase, in seconds.
    pub start_s: f64,
    /// Length in seconds.
    pub duration_s: f64,
    /// Requests per second that were to be sent.
    pub offered_per_s: f64,
    /// Requests sent.
    pub sent: u64,
    /// Requests acknowledged.
    pub succeeded: u64,
    /// Requests refused, timed out or lost.
    pub failed: u64,
    /// Mean response time in nanoseconds, failures included; 0 when nothing ended.
    pub mean_ns: f64,
    /// 95th percentile of the response time.
    pub p95_ns: u64,
    /// 99th percentile of the response time.
    pub p99_ns: u64,
    /// Median of the response time.
    #[serde(default)]
    pub p50_ns: u64,
    /// CPU time of the process without the load generator's thread, in nanoseconds; none where the
    /// system does not report it.
    #[serde(default)]
    pub cpu_ns: Option<u64>,
    /// Protocol messages that replicas sent.
    #[serde(default)]
    pub messages: u64,
    /// Their bytes.
    #[serde(default)]
    pub bytes: u64,
    /// Flushes to stable storage.
    #[serde(default)]
    pub syncs: u64,
    /// Share of the offered load that the generator sent.
    #[serde(default = "all_of_it")]
    pub reached: f64,
}

/// Returns the default for older runs, which did not store this share and are assumed to have sent the whole load.
fn all_of_it() -> f64 {
    1.0
}

/// A number with its interval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Metric {
    /// Name, ending in its unit: `response_ns_p99`.
    pub name: String,
    /// The estimate.
    pub value: f64,
    /// Lower end of the 95 % interval or of the range, as its [`Number`] says; none when there is no basis for one.
    pub lower: Option<f64>,
    /// Upper end.
    pub upper: Option<f64>,
    /// The unit's usual symbol: `ns`, `1/s`, `bytes`.
    pub unit: String,
    /// Which way is better.
    pub better: Better,
    /// What kind of number it is, and so which test may judge it.
    pub class: Class,
    /// Observations behind it.
    pub n: u64,
}

/// The metric names of the minimum and the maximum of the election window.
pub const ELECTION_WINDOW: [&str; 2] = ["election_window_ns_min", "election_window_ns_max"];

/// Which way a metric is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Better {
    /// More is better.
    Higher,
    /// Less is better.
    Lower,
    /// Neither direction is better: the metric is only descriptive.
    Neither,
}

/// What kind of number a metric is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Class {
    /// The same in every repetition; compared for equality.
    Exact,
    /// CPU time.
    Cpu,
    /// Depends on the clock, counts of a real-time run included.
    Wall,
    /// A target that is met or not.
    Slo,
}

/// Time of one small append and `fdatasync`, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FsyncCalibration {
    /// Median.
    pub p50_ns: u64,
    /// 99th percentile.
    pub p99_ns: u64,
    /// Flushes measured.
    pub n: u64,
}

impl ScenarioResult {
    /// Returns the row's name in tables, which includes the network and the storage.
    pub fn row_name(&self) -> String {
        format!("{} [{}, {}]", self.protocol, self.network_name(), self.scenario.storage.name())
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

    /// Returns the measured phase's metric with this name.
    pub fn metric(&self, name: &str) -> Option<&Metric> {
        self.metrics.iter().find(|metric| metric.name == name)
    }
}
