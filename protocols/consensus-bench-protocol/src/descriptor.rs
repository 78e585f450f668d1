//! The description of a protocol: its design, its guarantee and the configurations that it supports.

use std::collections::BTreeMap;

use crate::applied::Order;
use crate::behaviour::Behaviour;
use crate::command::CommandId;
use crate::constraint::{Constraint, Situation};
use crate::launch_error::LaunchError;
use crate::operation::Operation;
use crate::quorums::{Quorums, no_quorums};
use crate::settings::Settings;
use crate::tunable::Tunable;

/// A group of protocols with a similar design. The guarantee is separate; see [`Descriptor::promise`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// Raft.
    Raft,
    /// Paxos and its variants.
    Paxos,
    /// Agreement among replicas that may be Byzantine.
    Byzantine,
    /// Epidemic dissemination and membership.
    Gossip,
    /// Read and write quorums without a total order.
    Quorum,
}

impl Family {
    /// Returns the name used in lists and results.
    pub fn name(self) -> &'static str {
        match self {
            Family::Raft => "raft",
            Family::Paxos => "paxos",
            Family::Byzantine => "byzantine",
            Family::Gossip => "gossip",
            Family::Quorum => "quorum",
        }
    }
}

/// The kind of replica failure that a protocol tolerates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultModel {
    /// Replicas may stop, and restart from their log.
    Crash,
    /// Replicas may fail in arbitrary ways.
    Byzantine,
}

/// The theoretical minimum cost of one batch of commands for any protocol of this kind, excluding clients. Counts are
/// totals over all replicas. A cost that a protocol can avoid has the floor 0.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Floors {
    /// The number of messages between replicas per batch. Zero means that no floor can be given, and no comparison is
    /// made.
    pub messages_per_batch: f64,
    /// The number of one-way delays in the fastest commit.
    ///
    /// It is counted from when replicas have the command until enough of them know of the commit to answer the client,
    /// and excludes the delays to and from the client. It assumes an idle cluster and the best moment: if leaders take
    /// turns, a command that arrives during a turn takes longer.
    pub delays: f64,
    /// The number of signatures created per batch.
    pub signatures_per_batch: f64,
    /// The number of signatures verified per batch.
    pub verifications_per_batch: f64,
    /// The number of message authentication codes (MACs) created or verified per batch.
    pub macs_per_batch: f64,
    /// The number of MACs created or verified for each command of a batch.
    pub macs_per_command: f64,
}

impl Floors {
    /// Returns the floors of a protocol that tolerates only crashes, and so needs no cryptography.
    pub const fn without_cryptography(messages_per_batch: f64, delays: f64) -> Floors {
        Floors {
            messages_per_batch,
            delays,
            signatures_per_batch: 0.0,
            verifications_per_batch: 0.0,
            macs_per_batch: 0.0,
            macs_per_command: 0.0,
        }
    }
}

/// The static description of a protocol.
#[derive(Clone, Debug)]
pub struct Descriptor {
    /// The short name, as passed to `--protocol`.
    pub name: &'static str,
    /// The family of protocols with a similar design.
    pub family: Family,
    /// The name and version of the library that implements the protocol.
    pub implementation: &'static str,
    /// The kind of failure that the protocol tolerates.
    pub fault_model: FaultModel,
    /// Returns the number of replicas that may fail at once in a cluster of size `n` with these settings.
    pub tolerates: fn(n: usize, &Settings) -> usize,
    /// The smallest and largest cluster size that the adapter supports.
    pub cluster_sizes: (usize, usize),
    /// The kind of agreement that the replicas provide.
    pub order: Order,
    /// Returns the operation that a command performs with these settings.
    pub operation: fn(CommandId, &Settings) -> Operation,
    /// A short description of what "committed" means for this protocol.
    pub commit_means: &'static str,
    /// Returns the quorum sizes that the replicas themselves use in a cluster of size `n` with these settings, or an
    /// error if such a cluster cannot be launched.
    pub quorums: fn(n: usize, &Settings) -> Result<Quorums, LaunchError>,
    /// Returns the floors for a cluster of size `n`.
    pub floors: fn(n: usize) -> Floors,
    /// The protocol's tunables.
    pub tunables: &'static [Tunable],
    /// The rules that combinations of settings must satisfy.
    pub constraints: &'static [Constraint],
    /// The protocol's uncommon properties.
    pub particulars: Particulars,
}

/// Properties that few protocols have. The default has none of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Particulars {
    /// The Byzantine behaviours that the replicas support. Empty if the protocol tolerates only crashes.
    pub behaviours: &'static [Behaviour],
    /// The maximum size of a command's payload, if the library sets a limit.
    pub largest_payload_bytes: Option<usize>,
    /// Whether a replica may restart without its earlier state, because the protocol guarantees no durability. An
    /// example is gossip without a log.
    pub forgets_safely: bool,
    /// Whether a replica that has crashed never returns, as in a library without recovery. Schedules then crash only as many as
    /// may fail, and leave them down. Checks, workloads and events that need a restart are not tried.
    pub never_restarts: bool,
    /// Whether two runs of one program differ in their allocations, for example because the order of a hash table with a
    /// random seed decides what the library does. Allocations and the held heap are then not counted.
    pub heap_varies: bool,
    /// A restriction on the cluster sizes between the smallest and the largest, or `None` if all are valid.
    pub sizes: Option<SizeRule>,
}

/// A rule for the cluster sizes that a protocol supports.
#[derive(Clone, Copy, Debug)]
pub struct SizeRule {
    /// The rule as text, such as `n = 3f + 1`.
    pub rule: &'static str,
    /// Returns whether a size satisfies the rule.
    pub fits: fn(n: usize) -> bool,
}

impl Descriptor {
    /// Creates a descriptor with default values, to be completed with [struct update syntax][update]. By default, a
    /// cluster has up to 101 replicas, puts commands into a total order, and tolerates no failures.
    ///
    /// ```
    /// use protocol_core::{Descriptor, Family};
    ///
    /// let raft = Descriptor {
    ///     tolerates: |replicas, _| (replicas - 1) / 2,
    ///     commit_means: "in the log of a majority",
    ///     ..Descriptor::new("my-raft", Family::Raft)
    /// };
    /// assert!(raft.fits(5));
    /// ```
    ///
    /// [update]: https://doc.rust-lang.org/book/ch05-01-defining-structs.html
    pub fn new(name: &'static str, family: Family) -> Descriptor {
        Descriptor {
            name,
            family,
            implementation: "no library",
            fault_model: FaultModel::Crash,
            tolerates: |_, _| 0,
            cluster_sizes: (1, 101),
            order: Order::Total,
            operation: Operation::append,
            commit_means: "not said",
            quorums: no_quorums,
            floors: |_| Floors::without_cryptography(0.0, 0.0),
            tunables: &[],
            constraints: &[],
            particulars: Particulars::default(),
        }
    }

    /// Returns whether the protocol supports this cluster size.
    pub fn fits(&self, replicas: usize) -> bool {
        let (low, high) = self.cluster_sizes;
        (low..=high).contains(&replicas) && self.particulars.sizes.is_none_or(|sizes| (sizes.fits)(replicas))
    }

    /// Returns the smallest supported cluster size that is at least `replicas`, or `replicas` itself if there is none.
    pub fn size_for(&self, replicas: usize) -> usize {
        (replicas..=self.cluster_sizes.1).find(|&size| self.fits(size)).unwrap_or(replicas)
    }

    /// Returns whether the protocol has a leader that is replaced when it fails. This is true of every protocol with a
    /// total order, and of every protocol with an election or view-change quorum. A register protocol may have a leader
    /// although its logs show no order.
    pub fn has_leader(&self, replicas: usize, settings: &Settings) -> bool {
        let makes_one =
            |quorums: Quorums| ["election", "view_change"].iter().any(|step| quorums.contains_key(step));
        self.order == Order::Total || (self.quorums)(replicas, settings).is_ok_and(makes_one)
    }

    /// Returns everything that can be set: the protocol's tunables, followed by the workload's settings that it does
    /// not list itself.
    #[doc(hidden)]
    pub fn settings(&self) -> impl Iterator<Item = &'static Tunable> + '_ {
        let of_keys: &[Tunable] = if self.has_keys() { &[Operation::KEYS, Operation::SKEW] } else { &[] };
        let of_workload = of_keys.iter().chain(const { &[Operation::SIZES] });
        self.tunables.iter().chain(of_workload.filter(|tunable| !self.lists(tunable)))
    }

    /// Returns whether the protocol lists a tunable with the same name as `tunable`.
    #[doc(hidden)]
    pub fn lists(&self, tunable: &Tunable) -> bool {
        self.tunables.iter().any(|listed| listed.name == tunable.name)
    }

    /// Returns whether the workload chooses the keys of the protocol's commands. For a log, the application keeps the
    /// registers. Any other protocol may choose keys in its own way, which would ignore the settings.
    fn has_keys(&self) -> bool {
        const PROBES: u64 = 16;
        if self.order == Order::Total {
            return self.lists(&Operation::READ_PERCENT_OF_LOG);
        }
        let skewed = Settings::default().or(&Operation::KEYS, 77.0).or(&Operation::SKEW, 0.5);
        (0..PROBES)
            .map(CommandId)
            .all(|id| (self.operation)(id, &skewed) == Operation::on_register(id, &skewed))
    }

    /// Returns the guarantee that clients get, including the faults that it tolerates. Only protocols with the same
    /// guarantee are ranked against each other.
    pub fn promise(&self) -> &'static str {
        match (self.order, self.fault_model) {
            (Order::Total, FaultModel::Crash) => "one order of all commands, though replicas crash",
            (Order::Total, FaultModel::Byzantine) => "one order of all commands, though replicas lie",
            (Order::Set, _) => "every command on every replica, in any order",
            (Order::Reads, _) => "registers whose reads see the latest write",
            (Order::Eventual, _) => "registers whose reads may be stale",
        }
    }

    /// The guarantees of protocols that survive crashes of processes, but not of machines.
    #[doc(hidden)]
    pub const WITHOUT_POWER_FAILURES: [&str; 3] = [
        "one order of all commands, though processes crash, but not machines",
        "one order of all commands, though replicas lie, unless machines crash",
        "registers whose reads see the latest write, unless machines crash",
    ];

    pub(crate) fn promise_without_power_failures(&self) -> &'static str {
        let [crashes, byzantine, registers] = Descriptor::WITHOUT_POWER_FAILURES;
        match (self.order, self.fault_model) {
            (Order::Total, FaultModel::Crash) => crashes,
            (Order::Total, FaultModel::Byzantine) => byzantine,
            (Order::Reads, _) => registers,
            (Order::Set | Order::Eventual, _) => self.promise(),
        }
    }
}

impl Settings {
    /// Creates settings after checking their names and ranges against the tunables of the protocol and the workload.
    /// Constraints between values need more context, and are checked by [`Situation::check`].
    pub fn checked(values: BTreeMap<String, f64>, protocol: &Descriptor) -> Result<Settings, LaunchError> {
        for (name, &value) in &values {
            let Some(tunable) = protocol.settings().find(|tunable| tunable.name == name) else {
                return Err(LaunchError::UnknownSetting {
                    protocol: protocol.name,
                    name: name.clone(),
                    known: protocol.settings().map(|tunable| tunable.name).collect::<Vec<_>>().join(", "),
                });
            };
            tunable.check(value)?;
        }
        Ok(Settings { values })
    }
}

impl Situation<'_> {
    /// Returns an error if one of the protocol's constraints is violated.
    pub fn check(&self, protocol: &Descriptor) -> Result<(), LaunchError> {
        let broken = protocol.constraints.iter().find_map(|constraint| (constraint.broken)(self));
        broken.map_or(Ok(()), |how| Err(LaunchError::Settings(how)))
    }
}

/// Returns an error if the protocol's library does not accept payloads of this size.
pub fn check_payload(protocol: &Descriptor, bytes: usize) -> Result<(), LaunchError> {
    match protocol.particulars.largest_payload_bytes {
        Some(largest) if bytes > largest => {
            Err(LaunchError::PayloadTooLarge { protocol: protocol.name, bytes, largest })
        }
        _ => Ok(()),
    }
}

/// Returns an error if the protocol does not support this cluster size.
pub fn check_size(protocol: &Descriptor, replicas: usize) -> Result<(), LaunchError> {
    if protocol.fits(replicas) {
        return Ok(());
    }
    let (low, high) = protocol.cluster_sizes;
    let rule = protocol.particulars.sizes.map_or_else(String::new, |sizes| {
        let below = (low..replicas.min(high + 1)).rev().find(|&size| protocol.fits(size));
        let above = (replicas.max(low)..=high).find(|&size| protocol.fits(size));
        let nearest: Vec<String> = below.into_iter().chain(above).map(|size| size.to_string()).collect();
        format!(", with {}; nearest valid size: {}", sizes.rule, nearest.join(" and "))
    });
    Err(LaunchError::ClusterSize { protocol: protocol.name, replicas, low, high, rule })
}
