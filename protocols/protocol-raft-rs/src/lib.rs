//! The consensus-bench adapter for TiKV's [`raft`], which runs each [`RawNode`](raft::RawNode) as a
//! [`Replica`](protocol_core::Replica).

mod forwarding;
mod log;
mod members;
mod messages;
mod reads;
mod replica;
mod setup;
mod storage;
mod transfers;

use std::time::Duration;

use protocol_core::{
    Application, Change, ClusterSpec, Constraint, Descriptor, DriverOptions, Family, Floors, LaunchError,
    Operation, Protocol, Quorums, Replicas, Role, Settings, Situation, StorageSpec, Timing, Tunable,
};

pub use messages::{RaftMessage, Record};
pub use replica::RaftReplica;
pub use setup::{Elections, RaftSetup};
pub use storage::LogStore;

const MAX_SIZE_PER_MSG: Tunable = Tunable::logarithmic("max_size_per_msg_bytes", (0.0, 1e9), 1_048_576.0)
    .about("maximum bytes of entries in one append message; 0 is one entry per message")
    .role(Role::BatchSize)
    .live();
const MAX_INFLIGHT: Tunable = Tunable::logarithmic("max_inflight_messages", (1.0, 65_536.0), 256.0)
    .about("unacknowledged append messages in flight to one follower")
    .role(Role::Window)
    .live();
/// This is on as in TiKV. The library's own default is off.
const SKIP_BCAST_COMMIT: Tunable = Tunable::flag("skip_bcast_commit_flag", true)
    .about("1: followers learn of a commit with the next append or heartbeat, not by a separate message");
const BATCH_APPEND: Tunable = Tunable::flag("batch_append_flag", false)
    .about("1: append messages to a follower that wait to be sent are merged")
    .trades("safety: the library may merge entries that do not belong together, and panic");
const CHECK_QUORUM: Tunable = Tunable::flag("check_quorum_flag", true)
    .about(
        "1: a leader cut off from a majority steps down, and followers with a live leader ignore candidates",
    )
    .trades("how soon a leader that is cut off steps down");
const JOINT_CONSENSUS: Tunable = Tunable::flag("joint_consensus_flag", false)
    .about("1: all voters change at once, through a joint configuration; 0: one at a time")
    .trades("how long a change of members takes");
const FORWARD_WRITES: Tunable = Tunable::flag("forward_writes_flag", false)
    .about("1: a follower forwards commands to the leader; 0: it redirects the client")
    .trades("the latency of clients that ask a follower");
const FOLLOWER_READS: Tunable = Tunable::flag("follower_reads_flag", false)
    .about("1: a follower answers reads, at an index that the leader confirms; 0: it sends the client to the leader")
    .trades("the latency of clients that ask a follower");
const MAX_UNCOMMITTED: Tunable = Tunable::logarithmic("max_uncommitted_bytes", (0.0, 1e12), 0.0)
    .about("a leader refuses commands while this many bytes are not committed, and no append is larger; 0: no limit")
    .trades("the memory of a leader that has lost its majority");
const SNAPSHOT_INTERVAL: Tunable = Tunable::logarithmic("snapshot_interval_entries", (1.0, 1e9), 20_000.0)
    .about("applied entries after which a replica shortens its log in memory")
    .trades("memory, and whether a follower that lags needs a snapshot");
const KEPT_ENTRIES: Tunable = Tunable::linear("kept_entries", (0.0, 1e9), 1_000.0)
    .about("applied entries that stay in the shortened log, for followers that are a little behind")
    .trades("memory, and whether a follower that lags needs a snapshot");
const REQUEST_SNAPSHOTS: Tunable = Tunable::flag("request_snapshots_flag", false)
    .about("1: a follower that is asked to compact its log also requests a snapshot from the leader")
    .trades("the cost of a requested compaction");

const HEARTBEAT_TICKS: Tunable = Tunable::logarithmic("heartbeat_ticks", (1.0, 1_000.0), 5.0)
    .about("ticks in a heartbeat interval; the library counts all time-outs in ticks. In real time a tick takes at least 1 ms")
    .trades("the precision of election time-outs, and wake-ups of an idle replica");

/// The library counts timeouts in ticks, and the election timeout must have more ticks than the heartbeat interval.
const ELECTION_TICKS: Constraint = Constraint {
    says: "election_min_ms ≥ heartbeat_ms + heartbeat_ms / heartbeat_ticks",
    broken: |Situation { timing, settings, .. }| {
        let tick = Tick::new(*timing, settings);
        (tick.count(timing.election_min) <= tick.per_heartbeat).then(|| {
            format!(
                "election_min_ms has to be longer than heartbeat_ms by at least {:?}, which is one of the library's \
                 ticks; a larger heartbeat_ticks makes them shorter",
                tick.length
            )
        })
    },
};
/// The maximum election timeout must have more ticks than the minimum.
const SPREAD_TICKS: Constraint = Constraint {
    says: "election_max_ms ≥ election_min_ms + heartbeat_ms / heartbeat_ticks",
    broken: |Situation { timing, settings, .. }| {
        let tick = Tick::new(*timing, settings);
        (tick.count(timing.election_max) <= tick.count(timing.election_min)).then(|| {
            format!(
                "election_max_ms has to be longer than election_min_ms by at least {:?}, which is one of the library's \
                 ticks; a larger heartbeat_ticks makes them shorter",
                tick.length
            )
        })
    },
};

/// The library's unit of time.
#[derive(Clone, Copy)]
struct Tick {
    length: Duration,
    per_heartbeat: usize,
}

impl Tick {
    fn new(timing: Timing, settings: &Settings) -> Tick {
        let per_heartbeat = (settings.get(&HEARTBEAT_TICKS) as u32).max(1);
        Tick { length: timing.heartbeat / per_heartbeat, per_heartbeat: per_heartbeat as usize }
    }

    /// Returns the number of whole ticks in `time`.
    fn count(self, time: Duration) -> usize {
        (time.as_nanos() / self.length.as_nanos().max(1)) as usize
    }
}

/// The protocol `raft-rs`.
#[derive(Clone, Copy, Debug, Default)]
pub struct RaftRs;

impl Protocol for RaftRs {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "raft 0.7.0 (TiKV)",
            tolerates: |replicas, _| (replicas.saturating_sub(1)) / 2,
            commit_means: "in the log of a majority, durably when the storage is, and applied by the leader",
            quorums: |replicas, _| {
                let majority = raft::majority(replicas);
                Ok(Quorums::from([("commit", majority), ("election", majority)]))
            },
            floors: |replicas| {
                let delays = if replicas > 1 { 2.0 } else { 0.0 };
                Floors::without_cryptography(2.0 * replicas.saturating_sub(1) as f64, delays)
            },
            tunables: &[
                MAX_SIZE_PER_MSG,
                MAX_INFLIGHT,
                DriverOptions::LARGEST_PROPOSAL,
                SKIP_BCAST_COMMIT,
                BATCH_APPEND,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                Timing::ELECTION_MAX,
                DriverOptions::LINGER,
                StorageSpec::GROUP_COMMIT,
                StorageSpec::COMPACTION,
                StorageSpec::MESSAGES_WAIT,
                Operation::READ_PERCENT_OF_LOG,
                Operation::LOG_READS,
                Operation::LEASE_READS,
                Operation::KEYS,
                // Varied schedules draw values in this order, so add new tunables at the end.
                Timing::PRE_VOTE,
                CHECK_QUORUM,
                JOINT_CONSENSUS,
                Change::LASTING_LEARNERS,
                FORWARD_WRITES,
                FOLLOWER_READS,
                MAX_UNCOMMITTED,
                Application::DELAY,
                SNAPSHOT_INTERVAL,
                KEPT_ENTRIES,
                REQUEST_SNAPSHOTS,
                HEARTBEAT_TICKS,
            ],
            constraints: &[
                Timing::WHOLE_HEARTBEAT,
                Timing::ELECTION_AFTER_HEARTBEAT,
                ELECTION_TICKS,
                Timing::SPREAD_ELECTIONS,
                SPREAD_TICKS,
            ],
            ..Descriptor::new("raft-rs", Family::Raft)
        }
    }

    fn supports(&self, change: &Change) -> bool {
        matches!(change, Change::Members(_) | Change::Leader(_) | Change::Compact { .. })
    }

    fn rare_settings(&self) -> &'static [(Tunable, &'static [f64])] {
        &[
            (Timing::PRE_VOTE, &[0.0, 1.0]),
            (CHECK_QUORUM, &[0.0, 1.0]),
            (JOINT_CONSENSUS, &[1.0]),
            (Change::LASTING_LEARNERS, &[1.0]),
            (FORWARD_WRITES, &[1.0]),
            (FOLLOWER_READS, &[1.0]),
            (MAX_UNCOMMITTED, &[0.0, 64.0, 1_000.0]),
            (Application::DELAY, &[2.0, 20.0, 200.0]),
            (SNAPSHOT_INTERVAL, &[2.0, 10.0]),
            (KEPT_ENTRIES, &[0.0, 3.0]),
            (REQUEST_SNAPSHOTS, &[1.0]),
        ]
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ClusterSpec { timing, settings, durable, seed, virtual_time, .. } = spec;
        let options = driver_options(&settings);
        let setup = RaftSetup { timing, settings, durable, elections: Elections::Random };
        Ok(Replicas::new(options, move |boot| {
            let replica = RaftReplica::new(boot, &setup)?;
            Ok(if virtual_time { replica.drawing_from(seed) } else { replica })
        }))
    }
}

fn driver_options(settings: &Settings) -> DriverOptions {
    let largest_proposal = settings.get(&DriverOptions::LARGEST_PROPOSAL) as usize;
    DriverOptions { largest_proposal, ..DriverOptions::of(&RaftRs.descriptor()) }
}
