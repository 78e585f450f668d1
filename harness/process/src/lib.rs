//! This process and its children: what it prints, its exit code, its caller, and the programs that it starts.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod caller;
pub mod child;
pub mod exit;
pub mod named_manifests;
pub mod output;
pub mod printed;
pub mod trouble;
