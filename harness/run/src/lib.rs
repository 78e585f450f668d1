//! Runs the jobs of consensus-bench: hosts, load, faults, safety checks and metrics.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod admission;
pub mod bottlenecks;
mod core_use;
pub mod costs;
mod cpu_share;
mod deployed;
mod dispatch;
pub mod duration;
mod events;
pub mod families;
mod groups;
pub mod histogram_log;
pub mod hooks;
pub mod host;
pub mod job;
pub mod job_process;
mod job_request;
mod job_setup;
pub mod life;
mod live;
pub mod manifests;
pub mod measure;
pub mod measured_part;
mod needs;
mod pilot;
pub mod place;
pub mod reading;
mod real_time;
pub mod resources;
pub mod runner;
pub mod safety;
pub mod serve;
pub mod settle;
pub mod subject;
pub mod suite;
mod virtual_time;
pub mod waits;
pub mod workloads;

pub use consensus_bench_common::control;
pub use core_use::CoreUse;
pub use live::{LiveInterval, LivePlan, LiveRecord, LiveStep, live_real, live_virtual};
pub use real_time::block;
pub use real_time::capacity::estimate as estimate_capacity;
pub use real_time::open::{OpenClients, OpenLoad, check_tracker};
pub use real_time::own_memory::{MemoryPart, OwnMemory, heap_after};
pub use real_time::{ClosedStage, GeneratorPart, RunningClients, RunningLoad, Stage};
pub use virtual_time::flushes::count_flushes;
pub use virtual_time::timed::{TimedCluster, TimedLoop};
pub use virtual_time::{
    COUNTED_FUNCTION, CountedCommits, CountedHeap, StopReason, VirtualCluster, VirtualOpenLoop,
    VirtualRecord, count_commits, isolated, simulate, simulation_spec, stoppable, time_limit, uninterrupted,
};
