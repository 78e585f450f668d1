//! consensus-bench adapter over [`omnipaxos`]: one [`OmniPaxos`](omnipaxos::OmniPaxos) as a
//! [`Replica`](protocol_core::Replica).

mod election;
mod messages;
mod replica;
mod storage;

use std::time::Duration;

use omnipaxos::util::FlexibleQuorum;
use protocol_core::{
    ClusterSpec, Constraint, Descriptor, DriverOptions, Family, Floors, LaunchError, Operation, Protocol,
    Quorums, Replicas, Role, Settings, Situation, StorageSpec, Timing, Tunable,
};

pub use messages::{Change, OmniMessage, Proposal, Record, State};
pub use replica::{OmniReplica, Setup};
pub use storage::LogStore;

const READ_QUORUM: Tunable = Tunable::linear("read_quorum_replicas", (0.0, 101.0), 0.0)
    .about("replicas needed to elect a leader; 0 is a majority")
    .role(Role::ReadQuorum)
    .trades("how many replicas may fail");
const WRITE_QUORUM: Tunable = Tunable::linear("write_quorum_replicas", (0.0, 101.0), 0.0)
    .about("replicas that must log a command to commit it, leader included; 0 is a majority")
    .role(Role::WriteQuorum)
    .trades("how many replicas may fail");
const BATCH: Tunable = Tunable::logarithmic("batch_commands", (1.0, 65_536.0), 1.0)
    .about("commands that the library collects, on leader and followers, before it writes and sends them")
    .role(Role::MinimumBatch);
const FLUSH_BATCH: Tunable = Tunable::logarithmic("flush_batch_ticks", (1.0, 1_000.0), 1.0)
    .about("ticks (a fifth of a heartbeat each) before a partial batch is sent")
    .role(Role::Linger);
const ELECTION_ROUNDS: Tunable = Tunable::linear("election_rounds", (1.0, 6.0), 2.0)
    .about(
        "rounds of heartbeats in the shortest election time-out; a dead leader is detected after two or \
            three",
    )
    .trades("time to detect a failed leader");
const RESEND: Tunable = Tunable::logarithmic("resend_heartbeats", (1.0, 1_000.0), 6.0)
    .about("heartbeat intervals until a message of an election or a recovery is sent again")
    .trades("how soon a recovery continues after a lost message");
const FORWARD_WRITES: Tunable = Tunable::flag("forward_writes_flag", false)
    .about("1: a follower forwards commands to the leader; 0: it redirects the client")
    .trades("the latency of clients that ask a follower");
const SNAPSHOT_INTERVAL: Tunable = Tunable::logarithmic("snapshot_interval_entries", (1.0, 1e9), 20_000.0)
    .about("applied entries after which a replica shortens its log in memory")
    .trades("memory, and whether a follower that lags needs a snapshot");
/// This is on, because the library's storage is synchronous, so a replica that waits for its disk sends nothing.
const MESSAGES_WAIT: Tunable = Tunable { default: 1.0, ..StorageSpec::MESSAGES_WAIT };

/// Requires intersecting quorums, because a new leader must see every commit of earlier leaders.
const INTERSECTING_QUORUMS: Constraint = Constraint {
    says: "read_quorum_replicas + write_quorum_replicas > n, both ≥ 2, the first no smaller",
    broken: |Situation { replicas, settings, .. }| match flexible_quorum(settings, *replicas) {
        Err(LaunchError::Settings(how)) => Some(how),
        _ => None,
    },
};

/// The protocol `omnipaxos`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Omnipaxos;

impl Protocol for Omnipaxos {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "omnipaxos 0.2.4",
            tolerates,
            cluster_sizes: (2, 101),
            commit_means: "in the log of a write quorum (a majority unless set otherwise), durably when the \
                           storage is, and applied by the leader",
            quorums: |replicas, settings| {
                let (read, write) = quorum_sizes(flexible_quorum(settings, replicas)?, replicas);
                Ok(Quorums::from([("commit", write), ("election", read)]))
            },
            floors: |replicas| Floors::without_cryptography(2.0 * replicas.saturating_sub(1) as f64, 2.0),
            tunables: &[
                READ_QUORUM,
                WRITE_QUORUM,
                DriverOptions::LARGEST_PROPOSAL,
                BATCH,
                FLUSH_BATCH,
                ELECTION_ROUNDS,
                RESEND,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                DriverOptions::LINGER,
                StorageSpec::GROUP_COMMIT,
                StorageSpec::COMPACTION,
                MESSAGES_WAIT,
                Operation::READ_PERCENT_OF_LOG,
                Operation::KEYS,
                // Randomised schedules draw values in this order, so new tunables must come last.
                FORWARD_WRITES,
                SNAPSHOT_INTERVAL,
            ],
            constraints: &[INTERSECTING_QUORUMS, Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            ..Descriptor::new("omnipaxos", Family::Paxos)
        }
    }

    fn rare_settings(&self) -> &'static [(Tunable, &'static [f64])] {
        &[(FORWARD_WRITES, &[1.0])]
    }

    /// Returns two to three heartbeat rounds. The leader still counts as alive in the round in which it fails. The next
    /// round detects the failure, and in the third every replica learns that the others have detected it too.
    fn election_window(&self, timing: Timing, settings: &Settings) -> (Duration, Duration) {
        let round = timing.election_min / settings.get(&ELECTION_ROUNDS) as u32;
        (round * 2, round * 3)
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ClusterSpec { replicas, timing, settings, durable, .. } = spec;
        let options = driver_options(&settings);
        let quorum = flexible_quorum(&settings, replicas)?;
        let setup = Setup { timing, settings, durable, quorum };
        Ok(Replicas::new(options, move |boot| OmniReplica::new(boot, &setup)))
    }
}

fn driver_options(settings: &Settings) -> DriverOptions {
    let largest_proposal = settings.get(&DriverOptions::LARGEST_PROPOSAL) as usize;
    DriverOptions { largest_proposal, ..DriverOptions::of(&Omnipaxos.descriptor()) }
}

/// Returns the sizes of the read quorum and the write quorum.
fn quorum_sizes(quorum: Option<FlexibleQuorum>, replicas: usize) -> (usize, usize) {
    let majority = replicas / 2 + 1;
    quorum.map_or((majority, majority), |quorum| (quorum.read_quorum_size, quorum.write_quorum_size))
}

/// Returns the number of tolerated crashes. An election needs the read quorum, which is no smaller than the write
/// quorum.
fn tolerates(replicas: usize, settings: &Settings) -> usize {
    match settings.get(&READ_QUORUM) as usize {
        0 => replicas.saturating_sub(1) / 2,
        read => replicas.saturating_sub(read),
    }
}

/// Returns the configured quorums, or `None` if both are majorities. They are validated by the library's rules.
fn flexible_quorum(settings: &Settings, replicas: usize) -> Result<Option<FlexibleQuorum>, LaunchError> {
    let read = settings.get(&READ_QUORUM) as usize;
    let write = settings.get(&WRITE_QUORUM) as usize;
    if (read, write) == (0, 0) {
        return Ok(None);
    }
    let or_majority = |size| if size == 0 { replicas / 2 + 1 } else { size };
    let read = or_majority(read);
    let write = or_majority(write);
    // The suggestion keeps the write quorum if possible, because commits wait for that quorum.
    let nearest_write = write.clamp(2, replicas);
    let nearest_read = read.clamp(nearest_write.max(replicas + 1 - nearest_write), replicas);
    if (read, write) != (nearest_read, nearest_write) {
        return Err(LaunchError::Settings(format!(
            "a read quorum of {read} and a write quorum of {write} of {replicas} replicas: both have to be 2 to \
             {replicas}, together more than {replicas}, and the read quorum no smaller than the write quorum; \
             the nearest valid setting is `{}` = {nearest_read} with `{}` = {nearest_write}",
            READ_QUORUM.name, WRITE_QUORUM.name,
        )));
    }
    Ok(Some(FlexibleQuorum { read_quorum_size: read, write_quorum_size: write }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum(replicas: usize, read: usize, write: usize) -> Result<Option<(usize, usize)>, String> {
        let values = [(READ_QUORUM.name, read), (WRITE_QUORUM.name, write)];
        let values = values.map(|(name, value)| (name.to_string(), value as f64)).into();
        let settings = Settings::checked(values, &Omnipaxos.descriptor()).unwrap();
        let quorum = flexible_quorum(&settings, replicas).map_err(|error| error.to_string())?;
        Ok(quorum.map(|quorum| (quorum.read_quorum_size, quorum.write_quorum_size)))
    }

    #[test]
    fn quorums_are_majorities_unless_set() {
        assert_eq!(quorum(5, 0, 0), Ok(None));
        assert_eq!(quorum(5, 4, 0), Ok(Some((4, 3))));
        assert_eq!(quorum(5, 4, 2), Ok(Some((4, 2))));
    }

    #[test]
    fn invalid_quorums_are_refused_with_the_nearest_valid_sizes() {
        for replicas in 2..=9 {
            for (read, write) in (0..12).flat_map(|read| (0..12).map(move |write| (read, write))) {
                let Err(error) = quorum(replicas, read, write) else { continue };
                let sizes: Vec<usize> = error
                    .rsplit_once("valid setting is")
                    .unwrap()
                    .1
                    .split(|c: char| !c.is_ascii_digit())
                    .filter_map(|number| number.parse().ok())
                    .collect();
                assert_eq!(quorum(replicas, sizes[0], sizes[1]), Ok(Some((sizes[0], sizes[1]))), "{error}");
            }
        }
        let error = quorum(5, 0, 2).unwrap_err();
        assert!(error.ends_with("`read_quorum_replicas` = 4 with `write_quorum_replicas` = 2"), "{error}");
    }

    #[test]
    fn the_library_has_the_same_rules() {
        for replicas in 2..=7 {
            for (read, write) in (1..9).flat_map(|read| (1..9).map(move |write| (read, write))) {
                let flexible_quorum =
                    Some(FlexibleQuorum { read_quorum_size: read, write_quorum_size: write });
                let nodes = (1..=replicas as u64).collect();
                let cluster = omnipaxos::ClusterConfig { configuration_id: 1, nodes, flexible_quorum };
                let ours = quorum(replicas, read, write).is_ok();
                assert_eq!(ours, cluster.validate().is_ok(), "{read} and {write} of {replicas}");
            }
        }
    }
}
