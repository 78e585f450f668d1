//! The sizes of the paths that can grow, and the scripts that depend on a size.

use std::time::Duration;

use protocol_core::{DiskFault, Fault, ReplicaId};

use super::script::{Played, Script};
use super::situations::BURST;
use crate::control::max_delivered;

/// The interval between requests that pile up. Each arrives alone, and all arrive before a wide-area network answers any.
const PILING_INTERVAL: Duration = Duration::from_micros(8);
/// The load during a long fault.
const BURSTS_PER_S: usize = 16;
const FAULT_BURST: usize = 8;
/// No request reaches this timeout. Only requests that have one take turns with their retries.
const FAULT_TIMEOUT: Duration = Duration::from_secs(600);
/// The time within which a leader logs the writes that it receives.
const UNTIL_LOGGED: Duration = Duration::from_millis(20);
const LARGE_CLUSTER_WRITES: usize = 4;

/// The quantity that a path scales, and its unit of work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    /// The quantity, as it follows the words "grows with the".
    pub(super) of: &'static str,
    pub(super) dimension: Dimension,
    /// The largest size. The others are a quarter and a sixteenth of it.
    pub(super) largest: usize,
    pub(super) unit: &'static str,
    /// The units of work in a run, divided by its size.
    pub(super) units_per_size: f64,
}

/// The part of a path that its size sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dimension {
    Script,
    /// The length of the script's fault, in seconds.
    FaultSeconds,
    Payload,
    Replicas,
}

const fn sizes(of: &'static str, largest: usize, unit: &'static str) -> Sizes {
    Sizes { of, dimension: Dimension::Script, largest, unit, units_per_size: 1.0 }
}

pub(super) const PENDING_WRITES: Sizes =
    Sizes { units_per_size: 2.0, ..sizes("pending writes", 2_048, "write") };
pub(super) const PENDING_READS: Sizes =
    Sizes { units_per_size: 2.0, ..sizes("pending reads", 2_048, "read") };
pub(super) const PENDING_UPDATES: Sizes = sizes("pending updates", 2_048, "update");
pub(super) const LOG: Sizes = sizes("writes in the log", 8_192, "write");
pub(super) const LAG: Sizes = sizes("missed writes", 8_192, "write");
pub(super) const TAIL: Sizes = sizes("conflicting entries", 2_048, "entry");
pub(super) const FAULT_SECONDS: Sizes = Sizes {
    dimension: Dimension::FaultSeconds,
    units_per_size: (BURSTS_PER_S * FAULT_BURST) as f64,
    ..sizes("seconds of the fault", 16, "write")
};
pub(super) const COMMAND_BYTES: Sizes = Sizes {
    dimension: Dimension::Payload,
    units_per_size: 64.0 / 1024.0,
    ..sizes("bytes of a command", 64 << 10, "KiB")
};
pub(super) const MEMBERS: Sizes =
    Sizes { dimension: Dimension::Replicas, units_per_size: 48.0, ..sizes("members", 64, "delivery") };
pub(super) const REPLICAS: Sizes = Sizes {
    dimension: Dimension::Replicas,
    units_per_size: LARGE_CLUSTER_WRITES as f64,
    ..sizes("replicas", 64, "delivery")
};

/// Sends as many requests as the size says, one by one, and requires that all are then open.
fn pile_up(script: &mut Script) -> Played {
    let count = script.size as u32;
    (0..count).for_each(|place| script.send_in(place * PILING_INTERVAL));
    script.pass(count * PILING_INTERVAL);
    script.require_size(script.open() == script.size)
}

/// Lets the requests arrive one by one, and then as many at once. A library queues the two in different places.
pub(super) fn pending(script: &mut Script) -> Played {
    script.send_bursts(2, 4)?;
    script.measure(|script| {
        pile_up(script)?;
        script.drain()?;
        script.send_bursts(1, script.size)
    })
}

pub(super) fn pending_updates(script: &mut Script) -> Played {
    script.send_bursts(2, 4)?;
    script.measure(|script| script.send_bursts(1, script.size))?;
    // Gossip may miss a member, but updates that it has dropped are no work.
    script.require_size(2 * script.acknowledged > script.size as u64)
}

/// Commits as many writes as the size says.
fn fill(script: &mut Script) -> Played {
    let before = script.acknowledged;
    script.commit(script.size / BURST, BURST)?;
    script.require_size(script.acknowledged - before == script.size as u64)
}

fn measure_return(script: &mut Script, id: ReplicaId) -> Played {
    script.measure(|script| {
        script.inject(Fault::Restart(id))?;
        script.catch_up(id)
    })
}

fn logged_bytes(script: &Script, id: ReplicaId) -> usize {
    script.observe().replicas[id.index()].counters.log_bytes as usize
}

pub(super) fn long_log(script: &mut Script) -> Played {
    fill(script)?;
    let follower = script.follower();
    script.require_size(logged_bytes(script, follower) >= script.size)?;
    script.inject(Fault::Crash(follower))?;
    measure_return(script, follower)
}

pub(super) fn long_lag(script: &mut Script) -> Played {
    let follower = script.follower();
    script.inject(Fault::Crash(follower))?;
    fill(script)?;
    measure_return(script, follower)
}

/// Lets a leader log writes that its successor replaces. One more election makes the others forget where the logs part.
pub(super) fn conflicting_tail(script: &mut Script) -> Played {
    let deposed = script.leader()?;
    let before = logged_bytes(script, deposed);
    script.cut_off(deposed)?;
    script.send_with_timeout(script.size, UNTIL_LOGGED);
    script.pass(UNTIL_LOGGED);
    script.require_size(logged_bytes(script, deposed) - before >= script.size * script.payload_bytes)?;
    script.inject(Fault::Crash(deposed))?;
    script.inject(Fault::Heal)?;
    script.commit(1, 1)?;
    fill(script)?;
    let successor = script.leader()?;
    script.inject(Fault::Crash(successor))?;
    script.inject(Fault::Restart(successor))?;
    script.commit(1, 1)?;
    measure_return(script, deposed)
}

/// Sends writes at a steady rate, for as many seconds as the size says.
fn load_during_fault(script: &mut Script) {
    for _ in 0..script.size * BURSTS_PER_S {
        script.send_with_timeout(FAULT_BURST, FAULT_TIMEOUT);
        script.pass(Duration::from_secs(1) / BURSTS_PER_S as u32);
    }
}

pub(super) fn long_partition(script: &mut Script) -> Played {
    let follower = script.follower();
    script.measure(|script| {
        script.cut_off(follower)?;
        load_during_fault(script);
        let now = script.observe();
        script.inject(Fault::Heal)?;
        script.require_size(now.replicas[follower.index()].delivered < max_delivered(&now))?;
        script.drain()?;
        script.catch_up(follower)
    })
}

pub(super) fn long_outage(script: &mut Script) -> Played {
    script.measure(|script| {
        script.replicas().into_iter().try_for_each(|id| script.cut_off(id))?;
        load_during_fault(script);
        script.inject(Fault::Heal)?;
        script.require_size(script.acknowledged == 0)?;
        script.drain()
    })
}

/// Stalls the disk of the leader, or of any replica if there is none.
pub(super) fn stalled_disk(script: &mut Script) -> Played {
    let stalled = script.leader().unwrap_or(script.follower());
    let is_stalled = script.break_disk(stalled, DiskFault::Stall);
    script.require_size(is_stalled)?;
    script.measure(|script| {
        load_during_fault(script);
        let has_effect = script.has_held_a_flush(stalled);
        script.break_disk(stalled, DiskFault::Heal);
        script.require_size(has_effect)?;
        script.drain()?;
        script.catch_up(stalled)
    })
}

pub(super) fn large_cluster(script: &mut Script) -> Played {
    script.measure(|script| script.commit(LARGE_CLUSTER_WRITES, 1))
}
