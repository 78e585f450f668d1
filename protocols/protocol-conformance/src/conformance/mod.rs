//! The checks that every adapter must pass, and the parts from which an adapter can build tests of its own.
//! [`Checks::of`](crate::Checks::of) selects the checks for a protocol, from the lists in [`listed`].
//!
//! Cluster sizes, tolerated faults, tunables and floors come from the protocol's descriptor.
//!
#![doc = include_str!("checks.md")]
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "tests fail by panicking, and some look at the real clock"
)]

pub mod bench;
pub mod changes;
pub mod commits;
pub mod counts;
mod demands;
pub mod disks;
pub mod dissemination;
pub mod exactly_once;
pub mod failure;
pub mod faults;
pub mod flushes;
pub mod listed;
pub mod partitions;
pub mod phases;
pub mod power;
pub mod proofs;
pub mod reads;
pub mod recovery;
pub mod refusals;
pub mod replay;
pub mod sizes;
pub mod soak;
pub mod stores;
pub mod tolerance;
pub mod tunables;
pub mod virtual_time;

use protocol_core::{FaultModel, LaunchSpec, Protocol, Settings, Simulation};

/// The largest cluster size that is considered when searching for one that tolerates faults.
const MAX_CLUSTER_SIZE: usize = 1_000;

/// Returns the cluster size for most checks: the smallest size of at least three that tolerates a fault, or the
/// smallest valid size of at least three if none does.
pub fn size(protocol: &dyn Protocol) -> usize {
    let least = protocol.descriptor().size_for(protocol.descriptor().cluster_sizes.0.max(3));
    size_that_bears_more(protocol, least, 0).unwrap_or(least)
}

/// Returns the spec of an in-memory cluster of the size that most checks use.
pub fn spec(protocol: &dyn Protocol) -> LaunchSpec {
    LaunchSpec::in_memory(size(protocol))
}

/// Returns whether a leader stays in place until it fails. If leaders rotate with each decision, the identity of the
/// leader proves nothing.
pub fn keeps_its_leader(protocol: &dyn Protocol) -> bool {
    protocol.descriptor().fault_model == FaultModel::Crash
}

/// Returns whether the protocol removes duplicate commands itself. Byzantine protocols do, because clients send to
/// every replica, so each command reaches a leader several times.
pub fn deduplicates(protocol: &dyn Protocol) -> bool {
    protocol.descriptor().fault_model == FaultModel::Byzantine
}

/// Returns the smallest cluster size of at least `least` that tolerates more than `borne` faults, or `None` if there is
/// none.
pub fn size_that_bears_more(protocol: &dyn Protocol, least: usize, borne: usize) -> Option<usize> {
    let descriptor = protocol.descriptor();
    let bears = |&size: &usize| (descriptor.tolerates)(size, &Settings::default()) > borne;
    (least..=descriptor.cluster_sizes.1.min(MAX_CLUSTER_SIZE))
        .filter(|&size| descriptor.fits(size))
        .find(bears)
}

/// Returns whether some cluster size tolerates a fault. Otherwise the protocol guarantees nothing about crashes and
/// cuts, and needs no log.
pub fn bears_faults(protocol: &dyn Protocol) -> bool {
    size_that_bears_more(protocol, protocol.descriptor().cluster_sizes.0, 0).is_some()
}

/// Returns whether the protocol needs a log, because its replicas return after a crash.
fn needs_a_log(protocol: &dyn Protocol) -> bool {
    bears_faults(protocol) && !protocol.descriptor().particulars.never_restarts
}

/// Runs a simulation until its replicas agree, and asserts that `live` replicas have applied the same `commands`
/// commands, each once.
pub fn agree(protocol: &dyn Protocol, simulation: &mut dyn Simulation, live: usize, commands: u64) {
    virtual_time::settle(simulation, commands);
    if deduplicates(protocol) {
        virtual_time::assert_agree_once(simulation, live, commands);
    } else {
        virtual_time::assert_agree(simulation, live, commands);
    }
}
