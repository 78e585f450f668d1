//! The list of the paths through a library, and the protocols that take each.

use std::sync::LazyLock;
use std::time::Duration;

use consensus_bench_data::scenario::{Scenario, StorageConfig};
use protocol_core::{Change, Family, Order};

use super::script::{Played, Script, Site};
use super::situations::{
    BURST, STATE_BYTES, absence, attack, attack_of, catch_up, dead_member, election, failover,
    follower_reads, follower_writes, hand_over, idle, leave, long_idle, loss, member_change, refused, rejoin,
    restart, snapshot, steady, wide_area,
};
use super::sized::{self, Dimension, Sizes};
use crate::control::{can_change_members, can_move_leader};
use crate::job::{Job, Limits};
use crate::reading::read_modes;
use crate::settle::job_of;
use crate::suite::Registration;

/// The name of the path whose mean response time is the outage after a crash.
pub const FAILOVER: &str = "failover";
/// The name of the workload that runs the main path.
pub const SMALL_WRITES: &str = "small_writes";
/// The name of the path without load.
pub const IDLE: &str = "idle";
/// The paths that a comparison also tries under each other setting of a protocol.
pub const OF_SETTINGS: [&str; 8] = [
    SMALL_WRITES,
    "follower_writes",
    "quorum_reads",
    "election",
    "catch_up",
    "snapshot",
    "member_change",
    "rejoin",
];

const DATA_CENTRE: Site = Site { topology: "lan", flush: Duration::from_micros(100) };
/// Three continents, with flushes that are slow enough to show beside a round trip.
const WIDE_AREA: Site = Site { topology: "wan3", flush: Duration::from_millis(20) };
const SMALL_BYTES: usize = 128;
const READ_PERCENT: f64 = 90.0;
/// The tunable with which an adapter lets followers serve reads.
const FOLLOWER_READS: &str = "follower_reads_flag";

/// A path through a library, with the script that takes it.
#[derive(Clone, Copy, Debug)]
pub struct CodePath {
    /// The name of its workload.
    pub name: &'static str,
    pub(super) about: &'static str,
    pub(super) replicas: usize,
    pub(super) payload_bytes: usize,
    pub(super) site: Site,
    /// The sizes at which its growth is measured, if it can grow.
    pub(super) sizes: Option<Sizes>,
    /// The size at which it is taken. In [`PATHS`] that is the largest.
    pub(super) size: usize,
    /// Adapts a job's settings to the path, and returns whether its protocol has the path.
    pub(super) fit: fn(&mut Job) -> bool,
    pub(super) script: fn(&mut Script) -> Played,
}

const fn path(
    name: &'static str,
    about: &'static str,
    fit: fn(&mut Job) -> bool,
    script: fn(&mut Script) -> Played,
) -> CodePath {
    CodePath {
        name,
        about,
        replicas: 3,
        payload_bytes: SMALL_BYTES,
        site: DATA_CENTRE,
        sizes: None,
        size: 0,
        fit,
        script,
    }
}

/// All paths. docs/reference/workloads.md describes them.
pub static PATHS: [CodePath; 36] = [
    path(SMALL_WRITES, "bursts of small writes", writes_only, |script| steady(script, 32, BURST)),
    path(
        "large_commands",
        "bursts of 64 KiB writes",
        |job| job.scenario.payload_bytes > SMALL_BYTES && writes_only(job),
        |script| steady(script, 8, 8),
    )
    .with(sized::COMMAND_BYTES),
    path(
        "quorum_reads",
        "reads that a quorum confirms",
        |job| reads(job, "quorum", READ_PERCENT),
        |script| steady(script, 128, 16),
    ),
    path(
        "lease_reads",
        "reads under a lease",
        |job| reads(job, "lease", READ_PERCENT),
        |script| steady(script, 128, 16),
    ),
    path(
        "log_reads",
        "reads that go through the log",
        |job| reads(job, "log", READ_PERCENT),
        |script| steady(script, 64, 16),
    ),
    path("follower_reads", "reads at a follower", reads_at_followers, follower_reads),
    CodePath { replicas: 5, ..path(IDLE, "five replicas without load", |_| true, idle) },
    CodePath {
        replicas: 13,
        ..path(
            "many_replicas",
            "requests on 13 replicas",
            |job| job.scenario.replicas > 4,
            |script| steady(script, 8, 16),
        )
    },
    path(
        "election",
        "a leader is cut off, is replaced, and returns",
        |job| survives_a_crash(job) && has_log(job),
        election,
    ),
    path(FAILOVER, "the outage after a crash of the leader", writes_despite_a_crash, failover),
    path("restart", "a follower restarts from its log", survives_a_crash, restart),
    path(
        "catch_up",
        "a follower returns after 2,048 commands",
        |job| survives_a_crash(job) && has_log(job),
        catch_up,
    ),
    path(
        "snapshot",
        "a returning follower installs a snapshot",
        |job| survives_a_crash(job) && takes_snapshots(job),
        snapshot,
    ),
    CodePath {
        replicas: 5,
        ..path(
            "member_change",
            "a member is removed and added again",
            |job| can_change_members(&*job.protocol) && restarts(job),
            member_change,
        )
    },
    path("loss", "every link loses a tenth of its packets", |_| true, loss),
    path("refused", "a follower is down, and its links are closed", survives_a_crash, refused),
    path("absence", "a follower is away for seconds", |job| survives_a_crash(job) && has_log(job), absence),
    path(
        "attack",
        "the leader is Byzantine",
        |job| survives_a_crash(job) && attack_of(&job.protocol.descriptor()).is_some(),
        attack,
    ),
    CodePath {
        replicas: 8,
        ..path(
            "rejoin",
            "a gossip member is down, and returns",
            |job| is_gossip(job) && restarts(job),
            rejoin,
        )
    },
    path("many_members", "gossip among 64 members", is_gossip, |script| steady(script, 48, 1))
        .with(sized::MEMBERS),
    CodePath {
        site: WIDE_AREA,
        ..path("wide_area", "writes across continents, with slow flushes", writes_only, wide_area)
    },
    path(
        "hand_over",
        "the leader hands over to a follower",
        |job| can_move_leader(&*job.protocol),
        hand_over,
    ),
    CodePath {
        site: WIDE_AREA,
        ..path(
            "pending_writes",
            "2,048 writes wait at once",
            |job| !is_gossip(job) && writes_only(job),
            sized::pending,
        )
    }
    .with(sized::PENDING_WRITES),
    CodePath {
        site: WIDE_AREA,
        ..path("pending_reads", "2,048 reads wait at once", |job| reads(job, "quorum", 100.0), sized::pending)
    }
    .with(sized::PENDING_READS),
    path("pending_updates", "2,048 updates wait to be gossiped", is_gossip, sized::pending_updates)
        .with(sized::PENDING_UPDATES),
    path("long_log", "a restart after 8,192 writes", writes_despite_a_crash, sized::long_log)
        .with(sized::LOG),
    CodePath {
        payload_bytes: 512,
        ..path(
            "long_lag",
            "a follower returns after 8,192 writes",
            |job| writes_despite_a_crash(job) && has_log(job),
            sized::long_lag,
        )
    }
    .with(sized::LAG),
    path(
        "conflicting_tail",
        "a former leader returns with 2,048 conflicting entries",
        |job| writes_despite_a_crash(job) && has_lasting_leader(job),
        sized::conflicting_tail,
    )
    .with(sized::TAIL),
    path("long_partition", "a follower is cut off for 16 s", writes_despite_a_crash, sized::long_partition)
        .with(sized::FAULT_SECONDS),
    path("long_outage", "no quorum is connected for 16 s", writes_despite_a_crash, sized::long_outage)
        .with(sized::FAULT_SECONDS),
    path("stalled_disk", "the leader's disk stalls for 16 s", writes_despite_a_crash, sized::stalled_disk)
        .with(sized::FAULT_SECONDS),
    path(
        "large_cluster",
        "writes on 64 replicas",
        |job| job.scenario.replicas > 3 && !is_gossip(job) && writes_only(job),
        sized::large_cluster,
    )
    .with(sized::REPLICAS),
    path(
        "follower_writes",
        "writes that are sent to a follower",
        |job| has_lasting_leader(job) && writes_only(job),
        follower_writes,
    ),
    CodePath {
        replicas: 5,
        ..path(
            "dead_member",
            "a dead member is removed under load",
            |job| can_change_members(&*job.protocol) && restarts(job),
            dead_member,
        )
    },
    CodePath { replicas: 8, ..path("long_idle", "gossip without load for 150 s", is_gossip, long_idle) },
    CodePath {
        replicas: 8,
        ..path(
            "leave",
            "a gossip member leaves, and returns",
            |job| job.protocol.supports(&Change::Leave) && restarts(job),
            leave,
        )
    },
];

impl CodePath {
    const fn with(self, sizes: Sizes) -> CodePath {
        CodePath { sizes: Some(sizes), ..self }.at(sizes.largest)
    }

    const fn at(self, size: usize) -> CodePath {
        match self.sizes {
            Some(Sizes { dimension: Dimension::Payload, .. }) => {
                CodePath { size, payload_bytes: size, ..self }
            }
            Some(Sizes { dimension: Dimension::Replicas, .. }) => CodePath { size, replicas: size, ..self },
            _ => CodePath { size, ..self },
        }
    }

    /// Returns the length of the path's fault in seconds, if that is its size.
    pub fn fault_seconds(&self) -> Option<usize> {
        self.sizes.filter(|sizes| sizes.dimension == Dimension::FaultSeconds).map(|_| self.size)
    }

    /// Returns the path at each of its sizes, the smallest first. A path that cannot grow has none.
    pub fn at_each_size(&self) -> Vec<&'static CodePath> {
        static ALL: LazyLock<Vec<CodePath>> = LazyLock::new(|| {
            let sized = PATHS.iter().filter(|path| path.sizes.is_some());
            sized.flat_map(|path| [16, 4, 1].map(|part| path.at(path.size / part))).collect()
        });
        ALL.iter().filter(|path| path.name == self.name).collect()
    }

    /// Returns the size of its cluster, unless a protocol needs another.
    pub fn replicas(&self) -> usize {
        self.replicas
    }

    /// Returns the path with this name.
    pub fn named(name: &str) -> Option<&'static CodePath> {
        PATHS.iter().find(|path| path.name == name)
    }

    /// Returns whether a protocol's description says that it has this path.
    pub fn is_taken_by(&self, protocol: &Registration) -> bool {
        self.job_for(protocol).is_some()
    }

    /// Returns the cluster and the settings with which a protocol takes this path, or `None` if it has no such path.
    pub(super) fn job_for(&self, protocol: &Registration) -> Option<Job> {
        let descriptor = protocol.protocol.descriptor();
        let scenario = Scenario {
            replicas: self.replicas.min(descriptor.cluster_sizes.1),
            payload_bytes: self
                .payload_bytes
                .min(descriptor.particulars.largest_payload_bytes.unwrap_or(usize::MAX)),
            storage: StorageConfig::Wal,
            ..Scenario::named(self.name)
        };
        let mut job = job_of(protocol, &scenario, Limits::default());
        // A quorum that the settings fix may not suit a cluster of this size.
        ((self.fit)(&mut job) && job.check_settings().is_ok()).then_some(job)
    }
}

fn writes_only(job: &mut Job) -> bool {
    let modes = read_modes(&job.protocol.descriptor());
    job.settings.extend(modes.first().into_iter().flat_map(|mode| mode.with_reads(0.0)));
    true
}

fn writes_despite_a_crash(job: &mut Job) -> bool {
    survives_a_crash(job) && writes_only(job)
}

fn has_lasting_leader(job: &Job) -> bool {
    matches!(job.protocol.descriptor().family, Family::Raft | Family::Paxos)
}

fn reads(job: &mut Job, name: &str, percent: f64) -> bool {
    let mode = read_modes(&job.protocol.descriptor()).into_iter().find(|mode| mode.name == name);
    mode.map(|mode| job.settings.extend(mode.with_reads(percent))).is_some()
}

fn reads_at_followers(job: &mut Job) -> bool {
    job.settings.insert(FOLLOWER_READS.into(), 1.0);
    job.protocol.descriptor().tunables.iter().any(|one| one.name == FOLLOWER_READS)
        && reads(job, "quorum", READ_PERCENT)
}

fn is_gossip(job: &mut Job) -> bool {
    job.protocol.descriptor().order == Order::Set
}

fn has_log(job: &Job) -> bool {
    job.protocol.descriptor().order == Order::Total
}

fn survives_a_crash(job: &mut Job) -> bool {
    let descriptor = job.protocol.descriptor();
    let tolerates = |settings| (descriptor.tolerates)(job.scenario.replicas, &settings) > 0;
    descriptor.order != Order::Set && restarts(job) && job.checked_settings().is_ok_and(tolerates)
}

/// The paths with a crash end with a restart.
fn restarts(job: &Job) -> bool {
    !job.protocol.descriptor().particulars.never_restarts
}

fn takes_snapshots(job: &Job) -> bool {
    job.protocol.supports(&Change::Compact { state_bytes: STATE_BYTES })
}
