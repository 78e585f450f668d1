//! Models of protocols and machines, and checks of their accuracy: the cost model of virtual time, predictions for
//! settings, quorums and hosts that were not run, and known answers for the benchmark itself.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod accuracy;
pub mod calibration;
pub mod command;
pub mod doubling;
pub mod expectation;
pub mod fitted;
pub mod quorum_choice;
pub mod validate;
