//! The settings of a measurement: the table `[scenario.measure]`, and the tables of faults and hooks.

use std::time::Duration;

use consensus_bench_load::ledger::MIN_SUCCESS_FOR_P99;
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

/// The latency target that a rate must meet to count as sustained.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Target {
    /// The upper limit on the 99th percentile of the response time.
    pub response_p99_ms: f64,
    /// The minimum share of requests that must succeed within their interval.
    pub success: f64,
}

impl Default for Target {
    fn default() -> Self {
        Target { response_p99_ms: 100.0, success: 0.95 }
    }
}

impl Target {
    /// Returns whether an interval with this p99 and success ratio meets the latency target. A p99 that is only
    /// the time-out meets none, however short that is.
    pub fn holds(&self, p99_ns: u64, success: f64) -> bool {
        p99_ns as f64 <= self.response_p99_ms * 1e6 && success >= self.success.max(MIN_SUCCESS_FOR_P99)
    }
}

/// The search for the highest rate that meets the latency target.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct KneeSearch {
    /// The first rate to probe. To estimate the capacity, it is doubled until a probe fails.
    pub start_per_s: f64,
    /// Highest rate to probe.
    pub highest_per_s: f64,
    /// Length of a probe.
    pub probe_s: f64,
    /// Length of the probes near the knee, which confirm the result.
    pub confirm_s: f64,
    /// The relative precision. The bracket around the knee is narrowed until its ends differ by less than this share.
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

/// A sweep of closed loops over cluster sizes and client counts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Sweep {
    /// Sizes of the cluster; the scenario's own `replicas` is not used.
    pub replicas: Vec<usize>,
    /// The client counts. Each client has one request in flight.
    pub clients: Vec<usize>,
    /// The number of rounds of each combination. Each round is one block of the confidence interval.
    pub rounds: usize,
    /// The approximate length of a round.
    pub round_s: f64,
}

impl Default for Sweep {
    fn default() -> Self {
        Sweep { replicas: vec![3, 5, 7, 9], clients: vec![1, 4, 16, 64, 256], rounds: 8, round_s: 0.05 }
    }
}

/// The loads to run in virtual time: every combination of topology, cluster size, and client count or rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ExactPlan {
    /// Built-in topologies, or paths of topology files.
    pub topologies: Vec<String>,
    /// Sizes of the cluster; the scenario's own `replicas` and network are not used.
    pub replicas: Vec<usize>,
    /// The client counts. Each client has one request in flight.
    pub clients: Vec<usize>,
    /// The number of commits before counting starts.
    pub warm_up_commits: u64,
    /// Commits that are counted.
    pub commits: u64,
    /// Whether the leader is crashed afterwards to measure the outage.
    pub recovery: bool,
    /// The simulated costs of work. Without costs, the cluster never saturates.
    #[serde(skip_serializing_if = "CostsConfig::is_none")]
    pub costs: CostsConfig,
    /// The number of cores that all replicas share. With 0, each replica has its own core.
    #[serde(skip_serializing_if = "is_zero")]
    pub cores: usize,
    /// The offered rates of additional open loops, in requests per second. Each loop sends `commits` requests.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rates_per_s: Vec<f64>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl ExactPlan {
    /// The virtual time within which an update of a closed loop must reach every replica. It is longer than any repair on any
    /// of the topologies, and takes the place of the scenario's timeout.
    pub const SPREAD_TIMEOUT: Duration = Duration::from_secs(10);

    /// Returns the number of requests that a closed loop of these clients counts: whole rounds, and at least ten. The
    /// round in flight at each end of the count is then a small part of it.
    pub fn closed_loop_requests(&self, clients: usize) -> u64 {
        const MIN_ROUNDS: u64 = 10;
        let clients = clients.max(1) as u64;
        self.commits.div_ceil(clients).max(MIN_ROUNDS) * clients
    }

    /// Returns about how many commands such a loop commits in all, with its warm-up and a round at each end of the count.
    pub fn closed_loop_commits(&self, clients: usize) -> u64 {
        self.warm_up_commits + self.closed_loop_requests(clients) + 2 * clients as u64
    }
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
    /// The duration of a fault that does not set its own.
    #[serde(default = "default_for")]
    pub for_s: f64,
    /// The observation time after each fault ends.
    #[serde(default = "default_after")]
    pub after_s: f64,
    /// The number of injections of each fault, from which confidence intervals are computed.
    #[serde(default = "default_cycles")]
    pub cycles: usize,
    /// The faults to inject. If the list is empty, the disk faults are injected.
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

/// Faults under a constant load in virtual time. Each fault is injected once per seed, into its own cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VirtualFaultPlan {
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
    /// The duration of a fault that does not set its own.
    #[serde(default = "default_for")]
    pub for_s: f64,
    /// The observation time after each fault ends.
    #[serde(default = "default_after")]
    pub after_s: f64,
    /// The number of seeds, starting at the scenario's seed.
    #[serde(default = "default_seeds")]
    pub seeds: usize,
    /// The faults to inject. If the list is empty, the disk faults are injected.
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

/// One fault of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultConfig {
    /// The kind of fault.
    #[serde(deserialize_with = "named_kind")]
    pub kind: FaultKind,
    /// The affected replicas, chosen by their roles when the fault begins.
    #[serde(deserialize_with = "named_target")]
    pub target: FaultTarget,
    /// The duration of the fault, which overrides the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_s: Option<f64>,
    /// The cluster size, which overrides the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<usize>,
    /// The number of injections, which overrides the scenario's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cycles: Option<usize>,
    /// `loss`: the share of messages that are lost, in both directions.
    #[serde(default = "default_loss")]
    pub loss: f64,
    /// `slow`: the delay that is added to each message to and from the replica.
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

/// A kind of fault that affects a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// The replica's process dies. When the fault ends, the replica restarts from its log.
    Crash,
    /// The replica is cut off from all others, in both directions.
    Cut,
    /// The replica's outgoing messages are lost, but it still receives messages.
    CutOutgoing,
    /// The replica's incoming messages are lost, but the others still receive its messages.
    CutIncoming,
    /// All links are cut except those of one other replica, the hub, so only the hub can reach a quorum.
    PartialConnectivity,
    /// A share of the messages to and from the replica is lost.
    Loss,
    /// Gray failure: messages to and from the replica are delayed.
    Slow,
    /// The replica's process and clock are paused until the fault ends.
    Pause,
    /// Byzantine: see [`Behaviour::Silent`](protocol_core::Behaviour). The behaviour ends with the fault.
    Silent,
    /// Byzantine: delays every message by most of the timeout after which the others would suspect it.
    Late,
    /// Byzantine: sends different messages to the two halves of the replicas.
    Equivocate,
    /// Byzantine: sends invalid signatures and authentication codes.
    CorruptSignatures,
    /// Byzantine: reports a false history during a view change.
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
    pub(crate) fn behaviour(self) -> Option<Behaviour> {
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

/// The replicas that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FaultTarget {
    /// The leader.
    Leader,
    /// One replica that is not the leader.
    Follower,
    /// As many replicas as the protocol tolerates, excluding the leader.
    Minority,
    /// One replica more than the protocol tolerates, including the leader.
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

/// Shell commands that run before and after each protocol of a scenario. They receive the environment variables
/// `CONSENSUS_BENCH_RUN_FOLDER`, `CONSENSUS_BENCH_SCENARIO` and `CONSENSUS_BENCH_PROTOCOL`, and after the run also
/// `CONSENSUS_BENCH_RESULTS` (the path of `results.json`) and `CONSENSUS_BENCH_OUTCOME`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Hooks {
    /// The commands to run before the launch, in order. A failing command stops the run.
    pub pre: Vec<String>,
    /// The commands to run after the results are written, in order and regardless of the outcome.
    pub post: Vec<String>,
    /// The timeout of each command. A command that exceeds it is killed and counts as failed.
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
