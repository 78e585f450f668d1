//! `openraft` as a protocol of consensus-bench.
//!
//! The library owns its tasks and timers, so in real time this crate implements [`Cluster`] itself, from the same
//! pieces that drive every other protocol: the shared [`Network`](protocol_core::Network) carries the library's RPCs,
//! the shared [`SharedClient`](protocol_core::SharedClient) submits commands, and a [`Wal`](protocol_core::Wal) stores
//! the log. In virtual time the library runs on the tokio host instead. See the README for the upstream version,
//! settings and limits.
//!
//! [`TypeConfig`], [`LogStore`] and [`StateMachine`] are public so that the bare library can be
//! measured with the same log and the same application, but without this crate's network and client.

mod append_stream;
mod changes;
mod cluster;
mod disk;
mod gate;
mod hosted;
mod log_store;
mod marks;
mod network;
mod reads;
mod replica;
mod responder;
mod state_machine;
mod types;
mod writes;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use async_trait::async_trait;
use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use protocol_core::{
    Application, Change, Cluster, ClusterSpec, Constraint, Descriptor, Family, Floors, LaunchError,
    LaunchSpec, Operation, Protocol, Quorums, Replicas, Role, Seat, Settings, Simulation, SimulationSpec,
    Situation, StorageSpec, Timing, Tunable, check_size,
};

use network::TransportConfig;

pub use gate::GatedRuntime;
pub use log_store::LogStore;
pub use responder::Responder;
pub use state_machine::{SnapshotBuilder, StateMachine};
pub use types::{
    AppliedAt, Entry, LogId, Proposal, Raft, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, Vote,
};

const MAX_PAYLOAD_ENTRIES: Tunable = Tunable::logarithmic("max_payload_entries", (1.0, 65536.0), 300.0)
    .about("log entries in one message to a follower, at most")
    .role(Role::BatchSize);
const MAX_APPEND_ENTRIES: Tunable = Tunable::logarithmic("max_append_entries", (1.0, 65536.0), 4096.0)
    .about("log entries in one write to the log, at most, when several writes are merged")
    .role(Role::BatchSize);
const API_BATCH_ENTRIES: Tunable = Tunable::logarithmic("api_batch_entries", (1.0, 65536.0), 4096.0)
    .about("maximum number of commands that the leader accepts at once")
    .role(Role::BatchSize);
const WINDOW_REQUESTS: Tunable = Tunable::logarithmic("window_requests", (1.0, 4096.0), 64.0)
    .about("maximum unacknowledged messages in flight to one follower")
    .role(Role::Window);
const SNAPSHOT_INTERVAL_ENTRIES: Tunable =
    Tunable::logarithmic("snapshot_interval_entries", (10.0, 1e9), 5_000.0)
        .about("log entries after which a replica takes a snapshot and shortens its log")
        .role(Role::SnapshotInterval)
        .trades("memory, disk, and how soon a restarted replica catches up");
const KEPT_ENTRIES: Tunable = Tunable::linear("kept_entries", (0.0, 1e9), 1000.0)
    .about("log entries kept behind a snapshot, for followers that are a little behind")
    .trades("memory, disk, and how soon a restarted replica catches up");
const PROMPT_STEP_DOWN: Tunable = Tunable::flag("prompt_step_down_flag", false)
    .about("1: a leader that was removed hands over at once; 0: after the library's 150 ms")
    .trades("whether followers hear from the old leader that its removal is committed");
const REFUSALS: Tunable = Tunable::flag("refusals_flag", false)
    .about(
        "1: in virtual time, a call to a peer whose link is down fails with a network error; 0: it times out",
    )
    .trades("which errors the library gets from its transport");
const PRE_VOTE: Tunable = Tunable { default: 0.0, ..Timing::PRE_VOTE };
const CHECK_QUORUM: Tunable = Tunable::flag("check_quorum_flag", false)
    .about("1: a leader cut off from a majority stops its heartbeats, so that the others can elect a new one")
    .trades("whether a leader that has lost its quorum is replaced");
const CLIENT_WRITE: Tunable = Tunable::flag("client_write_flag", false)
    .about("1: each write has a task that awaits `client_write`, as in the library's examples; 0: writes have responders")
    .trades("which of the library's calls is measured");

/// Requires a heartbeat within every lease. Followers grant a leader a lease of half the longest election timeout.
const LEASE: Constraint = Constraint {
    says: "heartbeat_ms < election_min_ms / 2",
    broken: |Situation { timing, .. }| lease_violation(*timing),
};

fn lease_violation(Timing { heartbeat, election_min, .. }: Timing) -> Option<String> {
    (heartbeat >= election_min / 2).then(|| {
        format!(
            "heartbeat = {heartbeat:?} has to be shorter than half the shortest election time-out, \
             {election_min:?}, or the lease that openraft's followers grant the leader may expire between two heartbeats"
        )
    })
}

/// The protocol `openraft`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Openraft;

#[async_trait]
impl Protocol for Openraft {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "openraft 0.10.2",
            tolerates: |n, _| n.saturating_sub(1) / 2,
            commit_means: "in the log of a majority, durably when the storage is, and applied by the leader",
            // The library does not expose its quorum sets, only its voters, which are all replicas. Each step needs a
            // majority of them.
            quorums: |n, _| Ok(Quorums::from([("commit", n / 2 + 1), ("election", n / 2 + 1)])),
            floors: |n| Floors::without_cryptography(2.0 * n.saturating_sub(1) as f64, 2.0),
            tunables: &[
                MAX_PAYLOAD_ENTRIES,
                MAX_APPEND_ENTRIES,
                API_BATCH_ENTRIES,
                WINDOW_REQUESTS,
                SNAPSHOT_INTERVAL_ENTRIES,
                KEPT_ENTRIES,
                PROMPT_STEP_DOWN,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                Timing::ELECTION_MAX,
                StorageSpec::GROUP_COMMIT,
                StorageSpec::COMPACTION,
                Operation::READ_PERCENT_OF_LOG,
                Operation::LOG_READS,
                Operation::LEASE_READS,
                Operation::KEYS,
                // Randomised schedules draw values in this order, so new tunables must come last.
                PRE_VOTE,
                Change::LASTING_LEARNERS,
                Application::DELAY,
                CHECK_QUORUM,
                CLIENT_WRITE,
                REFUSALS,
            ],
            constraints: &[Timing::WHOLE_HEARTBEAT, LEASE, Timing::SPREAD_ELECTIONS],
            ..Descriptor::new("openraft", Family::Raft)
        }
    }

    fn supports(&self, change: &Change) -> bool {
        matches!(change, Change::Members(_) | Change::Leader(_) | Change::Compact { .. })
    }

    fn rare_settings(&self) -> &'static [(Tunable, &'static [f64])] {
        &[
            (PRE_VOTE, &[1.0]),
            (Change::LASTING_LEARNERS, &[1.0]),
            (Application::DELAY, &[2.0, 20.0, 200.0]),
            (KEPT_ENTRIES, &[0.0, 3.0]),
            (PROMPT_STEP_DOWN, &[1.0]),
            (CHECK_QUORUM, &[1.0]),
            (REFUSALS, &[1.0]),
        ]
    }

    fn election_window(&self, timing: Timing, _: &Settings) -> (Duration, Duration) {
        let (shortest, longest) = election_timeouts(timing);
        (Duration::from_millis(longest + shortest), Duration::from_millis(2 * longest))
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        let config = config(&spec)?;
        Ok(Arc::new(cluster::OpenraftCluster::launch(&spec, config).await?))
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        let links = || spec.links.iter().flatten();
        // Jitter is ignored here. It may occasionally delay a heartbeat's response, and the simulation should show
        // that.
        let slowest = links().map(|link| link.delay).max().unwrap_or_default();
        let config = configure(spec.timing, &spec.settings, slowest)?;
        let bandwidth = links().filter_map(|link| link.bandwidth).min_by(f64::total_cmp);
        let transport = transport_config(spec.timing, &spec.settings, bandwidth);
        hosted::replicas(&spec.into(), config, transport)?.simulate(spec)
    }

    // Unlike this function, `launch` and `simulate` know the links and check the timing against them.
    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let config = configure(spec.timing, &spec.settings, Duration::ZERO)?;
        hosted::replicas(&spec, config, transport_config(spec.timing, &spec.settings, None))
    }
}

/// Returns the library's configuration for a launch, or an error if the timing or the settings are invalid.
pub fn config(spec: &LaunchSpec) -> Result<Config, LaunchError> {
    configure(spec.timing, &spec.settings, spec.network.link.delay + spec.network.link.jitter)
}

/// Returns the transport settings for the library's RPCs. `bandwidth` is that of the slowest link, in bytes per second.
fn transport_config(timing: Timing, settings: &Settings, bandwidth: Option<f64>) -> TransportConfig {
    TransportConfig {
        // This is much longer than a healthy response takes, and shorter than any follower's election timeout.
        response_timeout: timing.election_min / 2,
        pause: timing.heartbeat,
        window: settings.get(&WINDOW_REQUESTS) as u64,
        bandwidth,
        numbers: Arc::new(AtomicU64::new(Seat::first_number())),
    }
}

/// Returns the library's minimum and maximum election timeouts, in milliseconds.
///
/// A follower first waits for the leader's lease to expire, which takes the maximum, and then for a random time between
/// the minimum and the maximum. The library's maximum is therefore half the requested one, and its minimum is the
/// requested minimum minus the lease. However, the library needs a minimum of more than two heartbeats (its FAQ,
/// "Frequent leader elections and timeouts"), and abandons vote requests that take longer than the minimum.
fn election_timeouts(Timing { heartbeat, election_min, election_max }: Timing) -> (u64, u64) {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let longest = millis(election_max) / 2;
    let least = millis(heartbeat).saturating_mul(2).saturating_add(1);
    let shortest = millis(election_min).saturating_sub(longest).max(least);
    (shortest.min(longest.saturating_sub(1)), longest)
}

/// Builds the library's configuration. `one_way` is the delay of the slowest link.
fn configure(timing: Timing, settings: &Settings, one_way: Duration) -> Result<Config, LaunchError> {
    let whole = |tunable: &Tunable| settings.get(tunable) as u64;
    let Timing { heartbeat, election_min, election_max } = timing;
    let round_trip = one_way * 2;
    if heartbeat <= round_trip {
        return Err(LaunchError::Settings(format!(
            "heartbeat = {heartbeat:?}: openraft waits one interval for the answer to a heartbeat, and a \
             round trip takes up to {round_trip:?}; a leader would lose its right to write. Use a longer \
             heartbeat, such as that of `Timing::for_delay`"
        )));
    }
    if let Some(broken) = lease_violation(timing) {
        return Err(LaunchError::Settings(broken));
    }
    if election_min >= election_max {
        return Err(LaunchError::Settings(format!(
            "the shortest election time-out, {election_min:?}, has to be below the longest, {election_max:?}: followers \
             that wait equally long all vote for themselves"
        )));
    }
    let (shortest, longest) = election_timeouts(timing);
    let mut config = Config {
        cluster_name: "consensus-bench".to_string(),
        heartbeat_interval: millis("heartbeat", heartbeat)?,
        election_timeout_min: shortest,
        election_timeout_max: longest,
        // A snapshot is sent as one message. Its transfer time on a slow link is added to this timeout.
        install_snapshot_timeout: millis("longest election time-out", election_max * 2)?,
        max_payload_entries: whole(&MAX_PAYLOAD_ENTRIES),
        max_append_entries: Some(whole(&MAX_APPEND_ENTRIES)),
        api_batch_capacity: Some(whole(&API_BATCH_ENTRIES)),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(whole(&SNAPSHOT_INTERVAL_ENTRIES)),
        max_in_snapshot_log_to_keep: whole(&KEPT_ENTRIES),
        // Otherwise a restarted leader would resume without an election and with a stale application, because this log
        // does not store the commit index.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(settings.get(&PRE_VOTE) != 0.0),
        // The library's leader does not step down. It stops sending for this long, which is the shortest time that the
        // library allows, and then tries again.
        quorum_loss_probe_interval: (settings.get(&CHECK_QUORUM) != 0.0).then_some(2 * longest),
        ..Config::default()
    };
    if settings.get(&PROMPT_STEP_DOWN) != 0.0 {
        config.removed_leader_step_down = StepDownPolicy::After(0);
    }
    config.validate().map_err(|error| LaunchError::Settings(error.to_string()))
}

fn millis(what: &str, time: Duration) -> Result<u64, LaunchError> {
    match u64::try_from(time.as_millis()) {
        Ok(millis) if millis > 0 => Ok(millis),
        _ => Err(LaunchError::Settings(format!(
            "{what} = {time:?}: openraft uses whole milliseconds and needs at least 1"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_those_of_the_library() {
        let ours = config(&LaunchSpec::in_memory(3)).unwrap();
        let theirs = Config::default();
        let expected = Config {
            cluster_name: ours.cluster_name.clone(),
            // The scenario sets the time-outs.
            heartbeat_interval: ours.heartbeat_interval,
            election_timeout_min: ours.election_timeout_min,
            election_timeout_max: ours.election_timeout_max,
            install_snapshot_timeout: ours.install_snapshot_timeout,
            // The library's documentation advises this for a log that does not store the commit index.
            enable_leader_restore: Some(false),
            enable_pre_vote: Some(theirs.enable_pre_vote.unwrap_or(false)),
            api_batch_capacity: Some(theirs.api_batch_capacity.unwrap_or(4096)),
            ..theirs
        };
        assert_eq!(format!("{ours:#?}"), format!("{expected:#?}"));
    }
}
