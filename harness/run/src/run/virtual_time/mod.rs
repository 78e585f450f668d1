//! Runs in virtual time, which are the same on every machine.

pub(crate) mod churn;
mod clients;
mod cluster;
mod counted;
pub(crate) mod exact;
mod exact_open;
pub(crate) mod flushes;
pub(crate) mod meter;
mod reads;
pub(crate) mod simulated;
mod stoppable;
pub(crate) mod timed;
mod usage;

pub(crate) use clients::VirtualClients;
pub use cluster::{VirtualCluster, VirtualOpenLoop, VirtualRecord};
pub use counted::{COUNTED_FUNCTION, CountedCommits, CountedHeap, count_commits};
pub use simulated::spec as simulation_spec;
pub(crate) use stoppable::try_launch;
pub use stoppable::{StopReason, isolated, simulate, stoppable, time_limit, uninterrupted};
