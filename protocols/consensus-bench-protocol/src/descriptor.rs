//! What a protocol is and promises, and what can be asked of it.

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

/// Which family a protocol belongs to, by how it works. What it promises is another matter:
/// [`Descriptor::promise`].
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
    /// The name in lists and results.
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

/// What replicas may do wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultModel {
    /// Stop, and come back with their log.
    Crash,
    /// Arbitrary failures.
    Byzantine,
}

/// The least that any protocol of its kind can do per batch of commands, clients left out. Counts are
/// those of all replicas together; what a protocol can do without has the floor 0.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Floors {
    /// Messages between replicas per batch; zero where no number can be given, and then nothing is set
    /// against it.
    pub messages_per_batch: f64,
    /// One-way delays of the fastest commit: from the moment when replicas have the command until as many know that it is
    /// committed as the client needs answers of, its own ways left out. Of an idle cluster, at the best moment: where
    /// leaders take turns, a command that comes within a turn takes longer.
    pub delays: f64,
    /// Signatures made per batch.
    pub signatures_per_batch: f64,
    /// Signatures checked per batch.
    pub verifications_per_batch: f64,
    /// Message authentication codes made or checked per batch.
    pub macs_per_batch: f64,
    /// Authentication codes made or checked by all replicas together for each command of a batch.
    pub macs_per_command: f64,
}

impl Floors {
    /// Floors of a protocol whose replicas tolerate crashes only.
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

/// What a protocol is and promises.
#[derive(Clone, Debug)]
pub struct Descriptor {
    /// Short name, as given to `--protocol`.
    pub name: &'static str,
    /// Family.
    pub family: Family,
    /// The library behind it, with its version.
    pub implementation: &'static str,
    /// What may go wrong.
    pub fault_model: FaultModel,
    /// Replicas that may fail at once in a cluster of n under these settings.
    pub tolerates: fn(n: usize, &Settings) -> usize,
    /// Smallest and largest cluster the adapter launches.
    pub cluster_sizes: (usize, usize),
    /// What replicas agree on.
    pub order: Order,
    /// What a command does under these settings.
    pub operation: fn(CommandId, &Settings) -> Operation,
    /// What "committed" means here, in words.
    pub commit_means: &'static str,
    /// How many replicas its steps take in a cluster of n under these settings, by what the replicas
    /// themselves count with; an error where such a cluster would not be launched.
    pub quorums: fn(n: usize, &Settings) -> Result<Quorums, LaunchError>,
    /// Floors in a cluster of n.
    pub floors: fn(n: usize) -> Floors,
    /// Settings.
    pub tunables: &'static [Tunable],
    /// What settings have to keep to together.
    pub constraints: &'static [Constraint],
    /// What sets it apart from most.
    pub particulars: Particulars,
}

/// What most protocols do without; the default is none of it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Particulars {
    /// Byzantine behaviours that its replicas support; none if it tolerates crashes only.
    pub behaviours: &'static [Behaviour],
    /// Bytes of a command's payload, at most, where the library sets a limit.
    pub largest_payload_bytes: Option<usize>,
    /// Whether a replica may come back without what it knew, because nothing was promised to last longer
    /// than its process. Gossip without a log.
    pub forgets_safely: bool,
    /// Whether what it takes from the heap is not an exact count: its library's hash tables have a random seed, or
    /// it does more in builds for debugging.
    pub heap_varies: bool,
    /// Which sizes of cluster it can use, of those between the smallest and the largest; none when it can
    /// use all.
    pub sizes: Option<SizeRule>,
}

/// Sizes of clusters that a protocol can use.
#[derive(Clone, Copy, Debug)]
pub struct SizeRule {
    /// The rule in words: `n = 3f + 1`.
    pub rule: &'static str,
    /// Whether a size keeps to it.
    pub fits: fn(n: usize) -> bool,
}

impl Descriptor {
    /// A protocol of which only this is known, to be completed by [struct update][update]: a cluster of any size up to
    /// 101 puts commands into one order, and no replica may fail.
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

    /// Whether the protocol can have a cluster of this size.
    pub fn fits(&self, replicas: usize) -> bool {
        let (low, high) = self.cluster_sizes;
        (low..=high).contains(&replicas) && self.particulars.sizes.is_none_or(|sizes| (sizes.fits)(replicas))
    }

    /// The smallest cluster of at least this size that the protocol can have; the size itself when there is
    /// none.
    pub fn size_for(&self, replicas: usize) -> usize {
        (replicas..=self.cluster_sizes.1).find(|&size| self.fits(size)).unwrap_or(replicas)
    }

    /// Whether one replica leads the others, and another takes over when it fails: wherever there is one order, and where
    /// the quorums have a step that makes a leader. Registers may have one, though their logs don't show it.
    pub fn has_leader(&self, replicas: usize, settings: &Settings) -> bool {
        let makes_one =
            |quorums: Quorums| ["election", "view_change"].iter().any(|step| quorums.contains_key(step));
        self.order == Order::Total || (self.quorums)(replicas, settings).is_ok_and(makes_one)
    }

    /// All that can be set: its tunables, and then the settings of the workload that it does not list itself.
    #[doc(hidden)]
    pub fn settings(&self) -> impl Iterator<Item = &'static Tunable> + '_ {
        let of_keys: &[Tunable] = if self.has_keys() { &[Operation::KEYS, Operation::SKEW] } else { &[] };
        let of_workload = of_keys.iter().chain(const { &[Operation::SIZES] });
        self.tunables.iter().chain(of_workload.filter(|tunable| !self.lists(tunable)))
    }

    /// Whether one of its own tunables has this one's name.
    #[doc(hidden)]
    pub fn lists(&self, tunable: &Tunable) -> bool {
        self.tunables.iter().any(|listed| listed.name == tunable.name)
    }

    /// Whether the workload chooses the keys of its commands. The application keeps the registers of a log; any other
    /// protocol may choose keys in a way of its own, which would ignore the settings.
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

    /// What clients are promised, and against whom: only protocols that promise the same are ranked
    /// against each other.
    pub fn promise(&self) -> &'static str {
        match (self.order, self.fault_model) {
            (Order::Total, FaultModel::Crash) => "one order of all commands, though replicas crash",
            (Order::Total, FaultModel::Byzantine) => "one order of all commands, though replicas lie",
            (Order::Set, _) => "every command on every replica, in any order",
            (Order::Reads, _) => "registers whose reads see the latest write",
            (Order::Eventual, _) => "registers whose reads may be stale",
        }
    }
}

impl Settings {
    /// Checks names and ranges against the descriptor's tunables, and those of the workload. What values have to keep to together
    /// depends on more than them: see [`Situation::check`].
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
    /// Refuses what breaks one of the protocol's constraints.
    pub fn check(&self, protocol: &Descriptor) -> Result<(), LaunchError> {
        let broken = protocol.constraints.iter().find_map(|constraint| (constraint.broken)(self));
        broken.map_or(Ok(()), |how| Err(LaunchError::Settings(how)))
    }
}

/// Refuses payloads that are larger than the protocol's library takes.
pub fn check_payload(protocol: &Descriptor, bytes: usize) -> Result<(), LaunchError> {
    match protocol.particulars.largest_payload_bytes {
        Some(largest) if bytes > largest => {
            Err(LaunchError::PayloadTooLarge { protocol: protocol.name, bytes, largest })
        }
        _ => Ok(()),
    }
}

/// Refuses a cluster size that the protocol can't have.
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
