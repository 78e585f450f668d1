//! Reports of runs: HTML pages, and summaries for the terminal.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod report;
