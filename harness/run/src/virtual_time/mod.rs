//! Runs in virtual time, which are the same on every machine.
//!
//! Counts of allocations include the simulator's work in place of the driver's. Longer runs have slightly
//! fewer per commit, and another version of the standard library may change them.

pub(crate) mod churn;
mod clients;
mod closed_loop;
mod cluster;
mod counted;
pub(crate) mod exact;
mod exact_open;
pub(crate) mod flushes;
pub(crate) mod meter;
mod open_loop;
mod reads;
mod record;
pub(crate) mod simulated;
pub(crate) mod timed;
mod usage;

pub(crate) use clients::VirtualClients;
pub use cluster::VirtualCluster;
pub use consensus_bench_common::stoppable::{StopReason, isolated, stoppable, time_limit, uninterrupted};
pub use counted::{COUNTED_FUNCTION, CountedCommits, CountedHeap, count_commits};
pub use meter::simulate;
pub(crate) use meter::try_launch;
pub use open_loop::VirtualOpenLoop;
pub use record::VirtualRecord;
pub use simulated::spec as simulation_spec;
