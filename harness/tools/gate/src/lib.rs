//! The tools of consensus-bench that judge a change: paired comparisons of builds, and the gate.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod answer;
pub mod baseline;
pub mod command;
pub mod gate;
pub mod life;
pub mod pair;
mod part;
pub mod policy;
pub mod report;
pub mod turns;
