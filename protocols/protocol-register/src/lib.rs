//! Our own quorum registers: multi-writer ABD with crash recovery, and the same replicas with Dynamo's rules.
//!
//! Any replica coordinates the commands that clients send it. It sends one request per batch to every replica and waits
//! for a quorum. If the protocol needs a second phase, that phase is batched too.

mod messages;
mod replica;
mod setup;
mod store;
mod tag;
mod trip;

use protocol_core::{
    ClientRule, ClusterSpec, Constraint, Descriptor, DriverOptions, Family, Floors, LaunchError, Operation,
    Order, Protocol, Replicas, Role, Settings, Situation, StorageSpec, Timing, Tunable,
};

pub use messages::{Found, Query, Record, RegisterMessage, Stored};
pub use replica::RegisterReplica;
pub use setup::{RegisterSetup, Rules};
pub use tag::Tag;

const READ_QUORUM: Tunable = Tunable::linear("read_quorum", (0.0, 101.0), 0.0)
    .about("answers needed by a read, and by the query phase of an abd write; 0 is a majority")
    .role(Role::ReadQuorum)
    .trades("how many replicas may fail, and how stale a read may be");
const WRITE_QUORUM: Tunable = Tunable::linear("write_quorum", (0.0, 101.0), 0.0)
    .about("replicas that must have stored a value before its write is answered; 0 is a majority")
    .role(Role::WriteQuorum)
    .trades("how many replicas may fail, and how stale a read may be");
const ONE_ROUND_READ: Tunable = Tunable::flag("one_round_read_flag", true)
    .about("1: a read skips the write-back if a write quorum already has the value");
const READ_REPAIR: Tunable = Tunable::flag("read_repair_flag", true)
    .about("1: replicas that answer a read with an old value are sent the new one")
    .trades("how long replicas stay stale");

/// The constraint that every read quorum includes a replica that took part in the latest write.
const INTERSECTING_QUORUMS: Constraint = Constraint {
    says: "read_quorum + write_quorum > n, neither more than n",
    broken: |Situation { replicas, settings, .. }| settings_violation(Abd::rules(settings, *replicas)),
};
/// The constraint that no quorum is larger than the cluster.
const QUORUMS_FIT_CLUSTER: Constraint = Constraint {
    says: "read_quorum ≤ n and write_quorum ≤ n",
    broken: |Situation { replicas, settings, .. }| settings_violation(Dynamo::rules(settings, *replicas)),
};

fn settings_violation(rules: Result<Rules, LaunchError>) -> Option<String> {
    match rules {
        Err(LaunchError::Settings(how)) => Some(how),
        _ => None,
    }
}

/// The protocol `abd`: multi-writer atomic registers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Abd;

/// The protocol `dynamo`: eventually consistent registers, the last writer wins.
#[derive(Clone, Copy, Debug, Default)]
pub struct Dynamo;

/// Returns the floors of one round trip to all other replicas, the minimum for any quorum read or write. A multi-writer
/// ABD write takes two, so a batch that contains one costs twice the floor.
fn one_round_trip(replicas: usize) -> Floors {
    let delays = if replicas > 1 { 2.0 } else { 0.0 };
    Floors::without_cryptography(2.0 * replicas.saturating_sub(1) as f64, delays)
}

/// Returns the number of replicas that may fail while a read quorum and a write quorum remain. It is zero if a quorum
/// is larger than the cluster, a setting that is refused.
fn tolerated_failures(replicas: usize, settings: &Settings) -> usize {
    let largest =
        [READ_QUORUM, WRITE_QUORUM].map(|tunable| quorum(settings, &tunable, replicas).unwrap_or(replicas));
    replicas.saturating_sub(largest[0].max(largest[1]))
}

/// Returns the configured quorum size. Fails if it is larger than the cluster.
fn quorum(settings: &Settings, tunable: &Tunable, replicas: usize) -> Result<usize, LaunchError> {
    match settings.get(tunable) as usize {
        0 => Ok(replicas / 2 + 1),
        size if size > replicas => Err(LaunchError::Settings(format!(
            "{} = {size} is too large for {replicas} replicas; use at most {replicas}",
            tunable.name
        ))),
        size => Ok(size),
    }
}

impl Abd {
    /// Returns the rules for these settings. Fails unless read and write quorums intersect.
    pub fn rules(settings: &Settings, replicas: usize) -> Result<Rules, LaunchError> {
        let read_quorum = quorum(settings, &READ_QUORUM, replicas)?;
        let write_quorum = quorum(settings, &WRITE_QUORUM, replicas)?;
        if read_quorum + write_quorum <= replicas {
            return Err(LaunchError::Settings(format!(
                "read_quorum {read_quorum} + write_quorum {write_quorum} must be more than the {replicas} \
                 replicas, or a read can miss a write; the nearest are write_quorum = {} or read_quorum = {}",
                replicas + 1 - read_quorum,
                replicas + 1 - write_quorum
            )));
        }
        Ok(Rules {
            read_quorum,
            write_quorum,
            writes_query: true,
            writes_back: true,
            one_round_reads: settings.get(&ONE_ROUND_READ) != 0.0,
            read_repair: false,
        })
    }
}

impl Dynamo {
    /// Returns the rules for these settings. Dynamo deliberately allows quorums that do not intersect.
    pub fn rules(settings: &Settings, replicas: usize) -> Result<Rules, LaunchError> {
        Ok(Rules {
            read_quorum: quorum(settings, &READ_QUORUM, replicas)?,
            write_quorum: quorum(settings, &WRITE_QUORUM, replicas)?,
            writes_query: false,
            writes_back: false,
            one_round_reads: true,
            read_repair: settings.get(&READ_REPAIR) != 0.0,
        })
    }
}

impl Protocol for Abd {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "our own: multi-writer ABD (Attiya et al. 1995, Lynch and Shvartsman 1997)",
            tolerates: tolerated_failures,
            order: Order::Reads,
            operation: Operation::on_register,
            commit_means: "a write: stored by a write quorum, durably when the storage is; a read: its value \
                           is. Linearizable per key, no order across keys",
            quorums: |replicas, settings| Ok(Abd::rules(settings, replicas)?.quorums()),
            floors: one_round_trip,
            tunables: &[
                READ_QUORUM,
                WRITE_QUORUM,
                ONE_ROUND_READ,
                Operation::KEYS,
                Operation::READ_PERCENT,
                Operation::SKEW,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                DriverOptions::LINGER,
                StorageSpec::GROUP_COMMIT,
                StorageSpec::COMPACTION,
            ],
            constraints: &[INTERSECTING_QUORUMS, Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            ..Descriptor::new("abd", Family::Quorum)
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let rules = Abd::rules(&spec.settings, spec.replicas)?;
        Ok(replicas(&self.descriptor(), spec, rules))
    }
}

impl Protocol for Dynamo {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "our own: Dynamo's quorums and read repair (DeCandia et al. 2007)",
            tolerates: tolerated_failures,
            order: Order::Eventual,
            operation: Operation::on_register,
            commit_means: "a write: stored by W replicas; a read: R answered. Not linearizable: a write can \
                           lose against an older one, and a read can be stale",
            quorums: |replicas, settings| Ok(Dynamo::rules(settings, replicas)?.quorums()),
            floors: one_round_trip,
            tunables: &[
                READ_QUORUM,
                WRITE_QUORUM,
                READ_REPAIR,
                Operation::KEYS,
                Operation::READ_PERCENT,
                Operation::SKEW,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                DriverOptions::LINGER,
                StorageSpec::GROUP_COMMIT,
                StorageSpec::COMPACTION,
            ],
            constraints: &[QUORUMS_FIT_CLUSTER, Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            ..Descriptor::new("dynamo", Family::Quorum)
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let rules = Dynamo::rules(&spec.settings, spec.replicas)?;
        Ok(replicas(&self.descriptor(), spec, rules))
    }
}

fn replicas(descriptor: &Descriptor, spec: ClusterSpec, rules: Rules) -> Replicas {
    let ClusterSpec { timing, settings, durable, .. } = spec;
    let setup = RegisterSetup { rules, timing, settings, durable };
    let options = DriverOptions { clients: ClientRule::Coordinator, ..DriverOptions::of(descriptor) };
    Replicas::new(options, move |boot| Ok(RegisterReplica::new(boot, setup.clone())))
}
