//! Runs the jobs of consensus-bench: hosts, load, faults, safety checks and metrics.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod admission;
/// Measured blocks and the open loop.
pub mod block {
    pub use crate::run::block::*;
    pub use crate::run::core_use::CoreUse;
    pub use crate::run::flushes::count_flushes;
    pub use crate::run::open::{OpenClients, OpenLoad, check_tracker};
    pub use crate::run::own_memory::heap_after;
    pub use crate::run::timed::{TimedCluster, TimedLoop};
}
pub mod control;
pub mod costs;
mod deployed;
pub mod families;
/// Estimated durations.
pub mod duration {
    pub use crate::run::duration::Estimator;
}
pub mod findings;
pub mod histogram_log;
pub mod hooks;
pub mod host;
pub mod job;
/// Jobs in child processes.
pub mod job_process {
    pub use crate::run::job_process::{JobPart, JobProcess, JobResponse};
    pub use crate::run::own_memory::{MemoryPart, OwnMemory};
}
/// Long-life runs.
pub mod life {
    pub use crate::run::life::{Life, Pause, simulated_life};
}
pub mod manifests;
pub mod measure;
pub mod measured_part;
pub mod place;
pub mod reading;
pub mod resources;
pub mod run;
pub mod safety;
pub mod serve;
pub mod settle;
pub mod subject;
pub mod suite;
pub mod workloads;
