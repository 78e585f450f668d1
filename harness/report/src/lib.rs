//! Report pages of consensus-bench. Programs use it through `consensus_bench`.

pub mod report;
