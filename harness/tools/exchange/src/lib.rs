//! What enters and leaves: the files of other tools, files for them, and receipts with which others check a run.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod command;
pub mod export;
pub mod import;
pub mod receipt;
