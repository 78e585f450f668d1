//! Trials, tuning, predictions and random schedules of faults of consensus-bench. Programs use it through `consensus_bench`.

pub mod accuracy;
pub mod calibration;
pub mod doubling;
pub mod model;
pub mod quorum_choice;
pub mod trial;
pub mod tune;
pub mod validate;
