//! The settings of a measurement: the table `[scenario.measure]`, and the tables of faults and hooks.

use protocol_core::Behaviour;
use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::CostsConfig;

/// Rejects all keys, for kinds that have none. Serde would otherwise silently ignore the keys of other kinds.
pub(crate) fn no_more_keys<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Nothing {}
    Nothing::deserialize(deserializer).map(|Nothing {}| ())
}

/// What a rate has to hold to count as sustained.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Target {
    /// 99th percentile of the response time, at most.
    pub response_p99_ms: f64,
    /// Share of requests that succeed within their interval, at least.
    pub success: f64,
}

impl Default for Target {
    fn default() -> Self {
        Target { response_p99_ms: 100.0, success: 0.95 }
    }
}

impl Target {
    /// Returns whether an interval with this p99 and success ratio meets the latency target.
    pub fn holds(&self, p99_ns: u64, success: f64) -> bool {
        p99_ns as f64 <= self.response_p99_ms * 1e6 && success >= self.success
    }
}

/// The search for the highest rate that holds the target.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct KneeSearch {
    /// First rate to probe; doubled until it breaks, to estimate the capacity.
    pub start_per_s: f64,
    /// Highest rate to probe.
    pub highest_per_s: f64,
    /// Length of a probe.
    pub probe_s: f64,
    /// Length of the probes near the knee, which confirm the result.
    pub confirm_s: f64,
    /// The bracket is narrowed until its ends differ by less than this share.
    pub precision: f64,
}

impl Default for KneeSearch {
    fn default() -> Self {
        KneeSearch {
            start_per_s: 1_000.0,
            highest_per_s: 1_000_000.0,
            probe_s: 0.5,
            confirm_s: 2.0,
            precision: 0.05,
        }
    }
}

impl KneeSearch {
    /// Returns the maximum duration of a search in seconds, if requests time out after `timeout_s`.
    pub fn longest_s(&self, timeout_s: f64) -> f64 {
        let doublings =
            (self.highest_per_s / self.start_per_s).log2().ceil() + self.start_per_s.log2().ceil();
        let bisections = (std::f64::consts::LN_2 / (1.0 + self.precision).ln()).log2().ceil();
        let probes = doublings.max(1.0) + bisections.max(1.0) + 6.0;
        // Each probe is followed by a wait for its outstanding requests.
        probes * (2.0 * self.probe_s + timeout_s) + 13.0 * (2.0 * self.confirm_s + timeout_s)
    }
}

/// Closed loops over sizes and clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Sweep {
    /// Sizes of the cluster; the scenario's own `replicas` is not used.
    pub replicas: Vec<usize>,
    /// Clients, each with one request in flight.
    pub clients: Vec<usize>,
    /// The number of rounds of each combination. Each round is one block of the confidence interval.
    pub rounds: usize,
    /// Length of a round, about.
    pub round_s: f64,
}

impl Default for Sweep {
    fn default() -> Self {
        Sweep { replicas: vec![3, 5, 7, 9], clients: vec![1, 4, 16, 64, 256], rounds: 8, round_s: 0.05 }
    }
}

/// Loads in virtual time, over topologies, sizes, and clients or rates.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ExactPlan {
    /// Built-in topologies, or paths of topology files.
    pub topologies: Vec<String>,
    /// Sizes of the cluster; the scenario's own `replicas` and network are not used.
    pub replicas: Vec<usize>,
    /// Clients, each with one request in flight.
    pub clients: Vec<usize>,
    /// Commits before anything is counted.
    pub warm_up_commits: u64,
    /// Commits that are counted.
    pub commits: u64,
    /// Whether the leader then crashes, to see how long no request is served.
    pub recovery: bool,
    /// What work costs. Without costs nothing ever saturates.
    #[serde(skip_serializing_if = "CostsConfig::is_none")]
    pub costs: CostsConfig,
    /// Cores that all replicas share; 0 gives each its own.
    #[serde(skip_serializing_if = "is_zero")]
    pub cores: usize,
    /// Offered rates of open loops, in requests per second, besides the closed ones. Each sends as many
    /// requests as `commits`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rates_per_s: Vec<f64>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl Default for ExactPlan {
    fn default() -> Self {
        ExactPlan {
            topologies: vec!["lan".into()],
            replicas: vec![5],
            clients: vec![1, 64],
            warm_up_commits: 200,
            commits: 2_000,
            recovery: true,
            costs: CostsConfig::default(),
            cores: 0,
            rates_per_s: Vec::new(),
        }
    }
}

/// Faults under a constant load, each on its own cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultPlan {
    /// Requests per second.
    #[serde(default = "default_fault_rate")]
    pub rate_per_s: f64,
    /// Undisturbed time before each fault.
    #[serde(default = "default_before")]
    pub before_s: f64,
    /// How long a fault lasts, unless it says otherwise.
    #[serde(default = "default_for")]
    pub for_s: f64,
    /// Time after each fault's end in which the cluster is watched.
    #[serde(default = "default_after")]
    pub after_s: f64,
    /// How often each fault is given, the basis of intervals.
    #[serde(default = "default_cycles")]
    pub cycles: usize,
    /// The faults; without any, those of disks.
    #[serde(rename = "fault", default)]
    pub faults: Vec<FaultConfig>,
}

pub(super) fn default_fault_rate() -> f64 {
    2_000.0
}

pub(super) fn default_before() -> f64 {
    0.4
}

pub(super) fn default_for() -> f64 {
    1.2
}

pub(super) fn default_after() -> f64 {
    0.6
}

pub(super) fn default_cycles() -> usize {
    3
}

/// Faults under a constant load in virtual time. Each is given once per seed, to its own cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VirtualFaultPlan {
    /// Built-in topology, or the path of a topology file.
    #[serde(default = "default_topology")]
    pub topology: String,
    /// Requests per second of all clients together.
    #[serde(default = "default_virtual_fault_rate")]
    pub rate_per_s: f64,
    /// The number of clients that share the rate. Each sends at equal intervals, without waiting for responses.
    #[serde(default = "default_virtual_clients")]
    pub clients: usize,
    /// Undisturbed time before each fault.
    #[serde(default = "default_before")]
    pub before_s: f64,
    /// How long a fault lasts, unless it says otherwise.
    #[serde(default = "default_for")]
    pub for_s: f64,
    /// Time after each fault's end in which the cluster is watched.
    #[serde(default = "default_after")]
    pub after_s: f64,
    /// The number of seeds, starting at the scenario's seed.
    #[serde(default = "default_seeds")]
    pub seeds: usize,
    /// The faults; without any, those of disks.
    #[serde(rename = "fault", default)]
    pub faults: Vec<FaultConfig>,
}

pub(super) fn default_topology() -> String {
    "lan".into()
}

pub(super) fn default_virtual_fault_rate() -> f64 {
    1_000.0
}

pub(super) fn default_virtual_clients() -> usize {
    10
}

pub(super) fn default_seeds() -> usize {
    5
}

/// One fault of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultConfig {
    /// What happens.
    #[serde(deserialize_with = "named_kind")]
    pub kind: FaultKind,
    /// Its target. The leader is the one when the fault begins.
    #[serde(deserialize_with = "named_target")]
    pub target: FaultTarget,
    /// How long, instead of the plan's time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_s: Option<f64>,
    /// Size of the cluster, instead of the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<usize>,
    /// How often, instead of the plan's number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cycles: Option<usize>,
    /// `loss`: share of messages lost, both ways.
    #[serde(default = "default_loss")]
    pub loss: f64,
    /// `slow`: how much later each message to and from the replica arrives.
    #[serde(default = "default_extra_delay")]
    pub extra_delay_ms: f64,
}

/// The parser has no line numbers inside a tagged table, so each error message names its key.
fn named_kind<'de, D: Deserializer<'de>>(deserializer: D) -> Result<FaultKind, D::Error> {
    FaultKind::deserialize(deserializer).map_err(|error| D::Error::custom(format!("fault.kind: {error}")))
}

fn named_target<'de, D: Deserializer<'de>>(deserializer: D) -> Result<FaultTarget, D::Error> {
    FaultTarget::deserialize(deserializer).map_err(|error| D::Error::custom(format!("fault.target: {error}")))
}

/// The share of messages that `loss` loses by default.
pub(crate) const DEFAULT_LOSS: f64 = 0.1;
/// The delay that `slow` adds by default.
pub(crate) const DEFAULT_EXTRA_DELAY_MS: f64 = 20.0;

fn default_loss() -> f64 {
    DEFAULT_LOSS
}

fn default_extra_delay() -> f64 {
    DEFAULT_EXTRA_DELAY_MS
}

/// What happens to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// Its process dies; at the fault's end it restarts from its log.
    Crash,
    /// It is cut off from all others, both ways.
    Cut,
    /// Its outgoing messages are lost, but it still receives messages.
    CutOutgoing,
    /// Its incoming messages are lost, but the others still receive its messages.
    CutIncoming,
    /// Every link is cut but those of one other replica, the hub: only the hub sees a quorum.
    PartialConnectivity,
    /// A share of the messages from and to it is lost.
    Loss,
    /// Gray failure: messages from and to it take longer.
    Slow,
    /// Its process is paused, and so is its clock. It resumes when the fault ends.
    Pause,
    /// Byzantine: see [`Behaviour::Silent`](protocol_core::Behaviour). The behaviour ends with the fault.
    Silent,
    /// Byzantine: delays every message by most of the timeout after which the others would suspect it.
    Late,
    /// Byzantine: sends one half of the replicas other messages than the other half.
    Equivocate,
    /// Byzantine: its signatures and codes are invalid.
    CorruptSignatures,
    /// Byzantine: gives a false history when views change.
    LyingViewChange,
    /// Byzantine: repeats old messages.
    Replay,
    /// Byzantine: sends to fewer than half of the replicas.
    SelectiveSending,
}

impl FaultKind {
    pub(super) const ALL: [FaultKind; 15] = {
        use FaultKind::*;
        [
            Crash,
            Cut,
            CutOutgoing,
            CutIncoming,
            PartialConnectivity,
            Loss,
            Slow,
            Pause,
            Silent,
            Late,
            Equivocate,
            CorruptSignatures,
            LyingViewChange,
            Replay,
            SelectiveSending,
        ]
    };

    /// Returns the name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::Crash => "crash",
            FaultKind::Cut => "cut",
            FaultKind::CutOutgoing => "cut_outgoing",
            FaultKind::CutIncoming => "cut_incoming",
            FaultKind::PartialConnectivity => "partial_connectivity",
            FaultKind::Loss => "loss",
            FaultKind::Slow => "slow",
            FaultKind::Pause => "pause",
            FaultKind::Silent => "silent",
            FaultKind::Late => "late",
            FaultKind::Equivocate => "equivocate",
            FaultKind::CorruptSignatures => "corrupt_signatures",
            FaultKind::LyingViewChange => "lying_view_change",
            FaultKind::Replay => "replay",
            FaultKind::SelectiveSending => "selective_sending",
        }
    }

    /// Returns the Byzantine behaviour, or `None` for other faults.
    pub fn behaviour(self) -> Option<Behaviour> {
        match self {
            FaultKind::Silent => Some(Behaviour::Silent),
            FaultKind::Late => Some(Behaviour::Slow),
            FaultKind::Equivocate => Some(Behaviour::Equivocate),
            FaultKind::CorruptSignatures => Some(Behaviour::CorruptSignatures),
            FaultKind::LyingViewChange => Some(Behaviour::LyingViewChange),
            FaultKind::Replay => Some(Behaviour::Replay),
            FaultKind::SelectiveSending => Some(Behaviour::SelectiveSending),
            _ => None,
        }
    }
}

/// Which replicas a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FaultTarget {
    /// The leader.
    Leader,
    /// One that does not lead.
    Follower,
    /// As many as the protocol tolerates, none of them the leader.
    Minority,
    /// One more than the protocol tolerates, the leader among them.
    Majority,
}

impl FaultTarget {
    /// Returns the name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            FaultTarget::Leader => "leader",
            FaultTarget::Follower => "follower",
            FaultTarget::Minority => "minority",
            FaultTarget::Majority => "majority",
        }
    }
}

impl FaultConfig {
    /// Returns the name used in tables and metrics, such as `crash_leader`.
    pub fn name(&self) -> String {
        format!("{}_{}", self.kind.name(), self.target.name())
    }
}

/// Commands that run before and after each protocol of a scenario, through the system's shell, with
/// these in their environment: `CONSENSUS_BENCH_RUN_FOLDER`, `CONSENSUS_BENCH_SCENARIO`,
/// `CONSENSUS_BENCH_PROTOCOL`, and after the run `CONSENSUS_BENCH_RESULTS` (the path of
/// `results.json`) and `CONSENSUS_BENCH_OUTCOME`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Hooks {
    /// Before the launch, in order. One that fails stops the run.
    pub pre: Vec<String>,
    /// After the results are written, in order, whatever the outcome.
    pub post: Vec<String>,
    /// A command that takes longer is killed, and has failed.
    pub timeout_s: f64,
}

impl Default for Hooks {
    fn default() -> Self {
        Hooks { pre: Vec::new(), post: Vec::new(), timeout_s: 60.0 }
    }
}

impl Hooks {
    /// Returns whether there are no commands.
    pub fn is_empty(&self) -> bool {
        self.pre.is_empty() && self.post.is_empty()
    }
}
