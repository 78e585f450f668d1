//! The gate of consensus-bench, which judges a change in tiers under a policy.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod command;
pub mod gate;
pub mod noise;

pub use consensus_bench_judge::{policy, report};
