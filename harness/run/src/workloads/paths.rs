//! The paths through a library, each with its script. A script prepares its situation, measures it, and fails if the
//! situation did not occur.

use std::time::Duration;

use consensus_bench_data::plan::Plan;
use consensus_bench_data::scenario::StorageConfig;
use protocol_core::{Behaviour, Change, Descriptor, Fault, Members, Order, ReplicaId};

use super::script::{Played, Script, Site, require};
use crate::control::{can_change_members, live_leader, max_delivered};
use crate::job::{Job, Limits};
use crate::reading::read_modes;
use crate::run::RunError;
use crate::settle::job_of;
use crate::suite::Registration;

/// The name of the path whose mean response time is the outage after a crash.
pub const FAILOVER: &str = "failover";

const DATA_CENTRE: Site = Site { topology: "lan", flush: Duration::from_micros(100) };
/// Three continents, with flushes that are slow enough to show beside a round trip.
const WIDE_AREA: Site = Site { topology: "wan3", flush: Duration::from_millis(20) };
const SMALL_BYTES: usize = 128;
const LARGE_BYTES: usize = 64 << 10;
const STATE_BYTES: u64 = 2_000_000;
const SMALL_STATE_BYTES: u64 = 100_000;
/// The number of requests that are sent at once.
const BURST: usize = 64;
const READ_PERCENT: f64 = 90.0;
/// The tunable with which an adapter lets followers serve reads.
const FOLLOWER_READS: &str = "follower_reads_flag";
/// The added delay of the links of a follower that serves reads.
const FOLLOWER_DELAY: Duration = Duration::from_millis(1);
/// The time after which a follower has accepted a burst, and does not know yet that it is decided.
const UNTIL_ACCEPTED: Duration = Duration::from_micros(700);

/// A path through a library, with the script that takes it.
#[derive(Debug)]
pub struct CodePath {
    /// The name of its workload.
    pub name: &'static str,
    pub(super) about: &'static str,
    pub(super) replicas: usize,
    pub(super) payload_bytes: usize,
    pub(super) site: Site,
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
    CodePath { name, about, replicas: 3, payload_bytes: SMALL_BYTES, site: DATA_CENTRE, fit, script }
}

/// All paths. docs/reference/workloads.md describes them.
pub static PATHS: [CodePath; 21] = [
    path("small_writes", "bursts of small writes", writes_only, |script| steady(script, 32, BURST)),
    CodePath {
        payload_bytes: LARGE_BYTES,
        ..path(
            "large_commands",
            "bursts of 64 KiB writes",
            |job| job.plan.payload_bytes > SMALL_BYTES && writes_only(job),
            |script| steady(script, 8, 8),
        )
    },
    path(
        "quorum_reads",
        "reads that a quorum confirms",
        |job| reads_in_mode(job, "quorum"),
        |script| steady(script, 128, 16),
    ),
    path(
        "lease_reads",
        "reads under a lease",
        |job| reads_in_mode(job, "lease"),
        |script| steady(script, 128, 16),
    ),
    path(
        "log_reads",
        "reads that go through the log",
        |job| reads_in_mode(job, "log"),
        |script| steady(script, 64, 16),
    ),
    path("follower_reads", "reads at a follower", reads_at_followers, follower_reads),
    CodePath { replicas: 5, ..path("idle", "five replicas without load", |_| true, idle) },
    CodePath {
        replicas: 13,
        ..path(
            "many_replicas",
            "requests on 13 replicas",
            |job| job.plan.replicas > 4,
            |script| steady(script, 8, 16),
        )
    },
    path(
        "election",
        "a leader is cut off, is replaced, and returns",
        |job| survives_a_crash(job) && has_log(job),
        election,
    ),
    path(
        FAILOVER,
        "the outage after a crash of the leader",
        |job| survives_a_crash(job) && writes_only(job),
        failover,
    ),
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
            |job| can_change_members(&*job.protocol),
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
    CodePath { replicas: 8, ..path("rejoin", "a gossip member is down, and returns", is_gossip, rejoin) },
    CodePath {
        replicas: 64,
        ..path("many_members", "gossip among 64 members", is_gossip, |script| steady(script, 48, 1))
    },
    CodePath {
        site: WIDE_AREA,
        ..path("wide_area", "writes across continents, with slow flushes", writes_only, wide_area)
    },
];

impl CodePath {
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
        let plan = Plan {
            replicas: self.replicas.min(descriptor.cluster_sizes.1),
            payload_bytes: self
                .payload_bytes
                .min(descriptor.particulars.largest_payload_bytes.unwrap_or(usize::MAX)),
            storage: StorageConfig::Wal,
            ..Plan::named(self.name)
        };
        let mut job = job_of(protocol, &plan, Limits::default());
        // A quorum that the settings fix may not suit a cluster of this size.
        ((self.fit)(&mut job) && job.check_settings().is_ok()).then_some(job)
    }
}

fn writes_only(job: &mut Job) -> bool {
    let modes = read_modes(&job.protocol.descriptor());
    job.settings.extend(modes.first().into_iter().flat_map(|mode| mode.with_reads(0.0)));
    true
}

fn reads_in_mode(job: &mut Job, name: &str) -> bool {
    let mode = read_modes(&job.protocol.descriptor()).into_iter().find(|mode| mode.name == name);
    mode.map(|mode| job.settings.extend(mode.with_reads(READ_PERCENT))).is_some()
}

fn reads_at_followers(job: &mut Job) -> bool {
    job.settings.insert(FOLLOWER_READS.into(), 1.0);
    job.protocol.descriptor().tunables.iter().any(|one| one.name == FOLLOWER_READS)
        && reads_in_mode(job, "quorum")
}

fn is_gossip(job: &mut Job) -> bool {
    job.protocol.descriptor().order == Order::Set
}

fn has_log(job: &Job) -> bool {
    job.protocol.descriptor().order == Order::Total
}

fn survives_a_crash(job: &mut Job) -> bool {
    let descriptor = job.protocol.descriptor();
    let tolerates = |settings| (descriptor.tolerates)(job.plan.replicas, &settings) > 0;
    descriptor.order != Order::Set && job.checked_settings().is_ok_and(tolerates)
}

fn takes_snapshots(job: &Job) -> bool {
    job.protocol.supports(&Change::Compact { state_bytes: STATE_BYTES })
}

/// Returns the attack that is measured: equivocation, or else the protocol's first.
fn attack_of(descriptor: &Descriptor) -> Option<Behaviour> {
    let mut lies = descriptor.particulars.behaviours.iter().copied().filter(|&one| one != Behaviour::Honest);
    lies.clone().find(|&one| one == Behaviour::Equivocate).or_else(|| lies.next())
}

fn steady(script: &mut Script, rounds: usize, burst: usize) -> Played {
    // Gossip may miss a member with each of the few updates of a warm-up, which is no failure.
    script.send_bursts(2, burst)?;
    script.measure(|script| script.commit(rounds, burst))
}

/// Reads at a distant follower. A read after a write arrives when the others have decided the write without it.
fn follower_reads(script: &mut Script) -> Played {
    let (follower, before) = (script.follower(), script.observe().resubmissions);
    script.degrade_links_of(follower, FOLLOWER_DELAY, 0.0)?;
    script.measure(|script| {
        for _ in 0..512 {
            if script.write_or_read_at(follower)? {
                script.drain()?;
            }
        }
        script.drain()?;
        require(
            script.observe().resubmissions == before,
            "the follower sent its readers to another replica",
        )?;
        // The leader's messages are lost for a moment, so that one later round has to confirm several reads.
        let from = script.leader()?;
        for to in script.replicas().into_iter().filter(|&to| to != from) {
            script.inject(Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: 1.0 })?;
        }
        for _ in 0..16 {
            script.write_or_read_at(follower)?;
            script.pass(FOLLOWER_DELAY);
        }
        script.inject(Fault::Heal)?;
        script.drain()
    })
}

fn idle(script: &mut Script) -> Played {
    script.measure(|script| {
        script.pass(Duration::from_secs(20));
        Ok(())
    })?;
    // Idle replicas must stay ready.
    require(script.observe().replicas.iter().all(|replica| replica.live), "an idle replica stopped")
}

/// Cuts off the leader with a burst of requests that it cannot commit, until another replica leads.
fn election(script: &mut Script) -> Played {
    script.commit(2, BURST)?;
    script.measure(|script| {
        for _ in 0..8 {
            let deposed = script.leader()?;
            for peer in script.replicas().into_iter().filter(|&peer| peer != deposed) {
                script.inject(Fault::Cut { from: deposed, to: peer })?;
                script.inject(Fault::Cut { from: peer, to: deposed })?;
            }
            script.send(BURST / 2);
            // Where leaders rotate, the deposed one may have its next turn by the time that the requests are answered.
            let before = script.acknowledged;
            let is_replaced = |script: &mut Script| {
                Ok(script.acknowledged > before
                    || live_leader(&script.observe()).is_some_and(|new| new != deposed))
            };
            script.wait("no other replica became leader", is_replaced)?;
            script.inject(Fault::Heal)?;
            script.drain()?;
            script.catch_up(deposed)?;
        }
        Ok(())
    })
}

/// Crashes the leader, or any replica if there is none. Only the requests that are sent at that moment count in the mean
/// response time, which is therefore the outage.
fn failover(script: &mut Script) -> Played {
    script.measure(|script| {
        for _ in 0..8 {
            script.pause();
            let crashed = script.leader().unwrap_or(script.follower());
            script.inject(Fault::Crash(crashed))?;
            script.commit(1, script.replicas().len())?;
            script.inject(Fault::Restart(crashed))?;
            script.without_waits(|script| script.catch_up(crashed))?;
        }
        Ok(())
    })
}

fn restart(script: &mut Script) -> Played {
    script.commit(32, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        for _ in 0..4 {
            script.inject(Fault::Crash(follower))?;
            script.inject(Fault::Restart(follower))?;
            script.catch_up(follower)?;
        }
        Ok(())
    })?;
    require(script.observe().replicas[follower.index()].counters.log_bytes > 0, "the replica wrote no log")
}

/// Crashes a follower that holds undecided entries, and returns it.
fn crash_follower(script: &mut Script) -> Result<ReplicaId, RunError> {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.send(BURST);
    script.pass(UNTIL_ACCEPTED);
    script.inject(Fault::Crash(follower))?;
    script.drain().map(|()| follower)
}

fn catch_up(script: &mut Script) -> Played {
    let follower = crash_follower(script)?;
    script.commit(32, BURST)?;
    script.measure(|script| {
        script.inject(Fault::Restart(follower))?;
        script.catch_up(follower)
    })
}

/// Has the running replicas take a snapshot of a large state, which a returning follower then needs.
fn snapshot(script: &mut Script) -> Played {
    let follower = crash_follower(script)?;
    script.commit(4, BURST)?;
    script.measure(|script| {
        compact_without(script, follower, STATE_BYTES)?;
        script.inject(Fault::Restart(follower))?;
        script.wait_under_load("no snapshot arrived", |script| {
            script.standing(follower).state_bytes == STATE_BYTES
        })?;
        script.catch_up(follower)
    })
}

/// Has every replica but `absent` take a snapshot.
fn compact_without(script: &mut Script, absent: ReplicaId, state_bytes: u64) -> Played {
    for id in script.replicas().into_iter().filter(|&id| id != absent) {
        let before = script.standing(id).compactions;
        script.change(id, Change::Compact { state_bytes })?;
        script.wait_under_load("no snapshot was taken", |script| script.standing(id).compactions > before)?;
        script.commit(3, 1)?;
    }
    Ok(())
}

/// Removes a follower and adds it again, several times.
fn member_change(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    script.measure(|script| {
        for _ in 0..8 {
            let (all, follower) = (script.replicas(), script.follower());
            set_members(script, &all.iter().copied().filter(|&id| id != follower).collect())?;
            script.inject(Fault::Crash(follower))?;
            script.commit(1, 1)?;
            script.inject(Fault::Restart(follower))?;
            set_members(script, &all)?;
            // The window of `catch_up` would cost several times as much as the change.
            let most = max_delivered(&script.observe());
            script.wait_under_load("a replica did not catch up", |script| {
                script.observe().replicas[follower.index()].delivered >= most
            })?;
        }
        Ok(())
    })
}

/// Asks the leader for these members until it has them.
fn set_members(script: &mut Script, wanted: &Members) -> Played {
    let replicas = script.replicas().len();
    script.wait("the members did not change", |script| {
        let Ok(leader) = script.leader() else { return Ok(false) };
        if wanted.contains(&leader) && script.standing(leader).has_members(wanted, replicas) {
            return Ok(true);
        }
        script.change(leader, Change::Members(wanted.clone())).map(|()| false)
    })
}

fn loss(script: &mut Script) -> Played {
    const ROUNDS: usize = 64;
    let (healthy_ns, all) = (script.usual_wait_ns(8)?, script.replicas());
    for (&from, &to) in all.iter().flat_map(|from| all.iter().map(move |to| (from, to))) {
        if from != to {
            script.inject(Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: 0.1 })?;
        }
    }
    script.measure(|script| script.commit(ROUNDS, 8))?;
    let has_effect = script.mean_wait_ns() != healthy_ns || script.acknowledged < 8 * ROUNDS as u64;
    script.inject(Fault::Heal)?;
    require(has_effect, "the losses had no effect on any request")
}

/// Serves requests while a follower is down, so that its peers hear at once that their links to it are closed.
fn refused(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        script.inject(Fault::Crash(follower))?;
        light_load(script, 64)
    })
}

fn light_load(script: &mut Script, rounds: usize) -> Played {
    for _ in 0..rounds {
        script.commit(1, 4)?;
        script.pass(Duration::from_millis(50));
    }
    Ok(())
}

/// Serves requests while a follower is first silent and then down. Meanwhile the others drop the entries that it lacks.
fn absence(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        script.degrade_links_of(follower, Duration::ZERO, 1.0)?;
        script.commit(4, BURST)?;
        light_load(script, 24)?;
        if script.compacts {
            compact_without(script, follower, SMALL_STATE_BYTES)?;
        }
        light_load(script, 24)?;
        script.inject(Fault::Crash(follower))?;
        script.inject(Fault::Heal)?;
        light_load(script, 24)
    })
}

/// Sends writes one by one, and then so quickly that many are on their way at once.
fn wide_area(script: &mut Script) -> Played {
    script.send_bursts(2, 4)?;
    script.measure(|script| {
        script.commit(32, 1)?;
        for _ in 0..32 {
            script.send(1);
            script.pass(Duration::from_millis(7));
        }
        script.drain()
    })
}

/// Makes the leader Byzantine.
fn attack(script: &mut Script) -> Played {
    let (healthy_ns, liar, before) = (script.usual_wait_ns(8)?, script.leader()?, script.observe().view);
    let behaviour = attack_of(&script.descriptor).unwrap_or_default();
    script.measure(|script| {
        script.inject(Fault::Corrupt(liar, behaviour))?;
        script.commit(16, 8)
    })?;
    let now = script.observe();
    let is_accused = now.replicas.iter().any(|replica| !replica.misbehaviour.is_empty());
    require(
        is_accused || now.view != before || script.mean_wait_ns() != healthy_ns,
        "the attack had no effect",
    )
}

/// Lets a member of a gossip cluster fail for long enough to be noticed, and return.
fn rejoin(script: &mut Script) -> Played {
    let member = script.follower();
    script.measure(|script| {
        for _ in 0..2 {
            script.inject(Fault::Crash(member))?;
            script.pass(Duration::from_secs(5));
            script.inject(Fault::Restart(member))?;
            let has_update = |script: &Script| script.observe().replicas[member.index()].delivered > 0;
            script.wait_under_load("no update reached the member that returned", has_update)?;
            script.drain()?;
        }
        Ok(())
    })
}
