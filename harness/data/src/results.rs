//! Results as plain data: the content of `results.json`, all of which is readable without this program.
//!
//! The JSON Schema of [`ResultsFile`](crate::stored::ResultsFile) is committed as `harness/results.schema.json`.

mod advice;
mod conduct;
pub(crate) mod declared;
pub(crate) mod exact;
mod faults;
mod headline;
pub(crate) mod key;
mod knob;
pub(crate) mod limit;
pub(crate) mod metrics;
mod number;
mod quorums;
mod ranking;
mod reads;
mod resources;
mod row;
mod scalability;
mod throughput;
mod topic;
mod trial;
mod verdict;
mod waits;
pub(crate) mod window;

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
pub(crate) use headline::OUTSIDE_STALLS;
pub use headline::{guarantee_in_words, left_out, may_leave_out, outside_or_all};
pub use knob::Knob;
pub use limit::{FULL_SHARE, RateLimit, SERVED_SHARE};
pub use number::{CommitRates, FEWEST_BEYOND, FOLLOWS_MARK, Number, NumberKind, Qualified};
pub use quorums::{ClusterQuorums, quorums_in_words};
pub use ranking::{
    Analysis, Basis, Cost, Costs, Crossing, CurveComparison, CurveOutcome, NotRanked, Place, Ranking, Ratio,
};
pub use resources::{Bottleneck, MemoryLevel, Resource, ResourceSample, ResourceUse, Severity};
pub use row::{
    Build, CycleRecord, Demand, EpisodeRecord, Features, Moment, Record, Refused, RowOfRun, RunResults,
    ScenarioResult, Strike, System, client_placement_of, joined,
};
pub use scalability::{Estimate, NotFitted, Scalability, ScalabilityCell, UslFit};
pub use throughput::{CurvePoint, Knee, KneeLimit, ThroughputSummary};
pub use topic::{Topic, groups_in};
pub use trial::{Goal, Sample, SettingValues};
pub use verdict::{
    Verdict, Writes, allows_loss, excludes_power_failures, is_only_loss, reason_not_to_compare, verdict_of,
};
pub use waits::{CommitPath, ProtocolWaits, Wait, Waits};

use crate::metric::{Key, Quantity};
use crate::scenario::PhaseKind;
use crate::topology::Topology;

/// The separator between a metric's name and the generator or host that it belongs to.
pub const OF: char = '@';
/// The caveat that is shown with rows whose replicas are another program.
pub const OF_PROGRAMS: &str = "times and rates include a pipe to its program; CPU time is that of the program alone, measured by replay";
/// Version of the schema of [`ResultsFile`](crate::stored::ResultsFile). Files of a later version are refused.
pub const SCHEMA_VERSION: u32 = 3;

/// The information that all results of a run share.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Manifest {
    /// Version of consensus-bench.
    pub harness_version: String,
    /// The git commit, with `+` if the working tree had changes; none outside git.
    pub commit: Option<String>,
    /// The command that ran.
    pub command: Vec<String>,
    /// The machine on which the run took place.
    pub machine: Machine,
    /// The location of the rows' clients, which determines the network hops that latency includes.
    pub client_placement: String,
    /// The contents of custom topology files at the time of the run, keyed by the references that scenarios use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub topologies: BTreeMap<String, Topology>,
}

/// The properties of a machine that affect wall-clock measurements.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Machine {
    /// A short digest of the CPU model, cores, quota, kernel and compiler. Wall-clock numbers are compared only if
    /// their fingerprints are equal.
    pub fingerprint: String,
    /// CPU model, with the CPU quota of the container or service that the run was in.
    pub cpu_model: String,
    /// The number of logical cores, limited by the CPU quota.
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

/// Failure-detection times, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TimingUsed {
    /// The interval between heartbeats.
    pub heartbeat_ms: f64,
    /// The minimum election timeout.
    pub election_min_ms: f64,
    /// The maximum election timeout.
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

/// The outcome of a measurement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Outcome {
    /// All phases ran.
    Completed,
    /// The run was interrupted. The measurements up to that point are kept.
    Interrupted,
    /// The run failed before its end.
    Failed {
        /// The reason for the failure.
        reason: String,
    },
    /// The safety check failed; the numbers are withheld.
    Unsafe,
}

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

/// A period of a phase with a constant offered rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Interval {
    /// Start within the phase, in seconds.
    pub start_s: f64,
    /// Length in seconds.
    pub duration_s: f64,
    /// The offered rate in requests per second.
    pub offered_per_s: f64,
    /// Requests that were due in the interval. The times and the failures are theirs, however late they ended.
    pub sent: u64,
    /// Those of them that were acknowledged in time; none in results that counted a request where it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered: Option<u64>,
    /// Acknowledgements that arrived in the interval, whenever their requests were due.
    pub succeeded: u64,
    /// Requests that were refused, shed or lost, or timed out.
    pub failed: u64,
    /// The mean response time in nanoseconds, including failures; 0 if no request was due.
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
    /// The bytes of those messages.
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

/// A measured value with its interval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Metric {
    /// Name, ending in its unit: `response_ns_p99`.
    #[serde(rename = "name")]
    #[schemars(with = "String")]
    pub key: Key,
    /// The estimate.
    pub value: f64,
    /// The lower end of the 95 % interval or of the range, depending on the metric's [`Number`]; none if it cannot be
    /// computed.
    pub lower: Option<f64>,
    /// Upper end.
    pub upper: Option<f64>,
    /// The unit's usual symbol: `ns`, `1/s`, `bytes`.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The metric's class, which determines the test that may judge it.
    pub class: Class,
    /// The number of observations.
    pub n: u64,
}

impl Metric {
    /// Creates a metric for a real-time value. The bounds of its interval are kept only if both are finite.
    pub fn measured(key: &Key, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Self {
        let Quantity { unit, better, class, .. } = *key.quantity();
        let (lower, upper) = bounds.filter(|(lower, upper)| lower.is_finite() && upper.is_finite()).unzip();
        Metric { key: key.clone(), value, lower, upper, unit: unit.into(), better, class, n }
    }

    /// Creates a metric for a count or duration in virtual time. Nothing is sampled, so there is no interval.
    pub fn exact(key: &Key, value: f64) -> Self {
        Metric { class: Class::Exact, ..Metric::measured(key, value, None, 1) }
    }
}

/// The direction in which a metric is better.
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

/// The class of a metric, which determines how it is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Class {
    /// A value that is the same in every repetition, and is compared for equality.
    Exact,
    /// CPU time.
    Cpu,
    /// A value that depends on wall-clock time. This includes the counts of a real-time run.
    Wall,
    /// A service-level objective, which is either met or missed.
    Slo,
}

/// Time of one small append and `fdatasync`, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FsyncCalibration {
    /// Median.
    pub p50_ns: u64,
    /// 99th percentile.
    pub p99_ns: u64,
    /// The number of flushes measured.
    pub n: u64,
}
