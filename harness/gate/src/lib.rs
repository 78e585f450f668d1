//! Judging a change of consensus-bench: pairs of builds, and the gate. Programs use it through `consensus_bench`.

pub mod answer;
pub mod gate;
pub mod pair;
mod part;
pub mod policy;
pub mod report;
pub mod turns;
