//! Trials, tuning, predictions and random schedules of faults of consensus-bench. Programs use it through `consensus_bench`.

pub mod trial;
pub mod tune;
