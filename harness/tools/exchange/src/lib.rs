//! Imports the files of other tools, exports results for other tools, and writes receipts with which others can check a
//! run.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod command;
pub mod export;
pub mod import;
pub mod receipt;
