//! The command `explore`, and what it adds to the engine of schedules: the diagram of a finding, and repetitions in new processes.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod command;
mod explanation;
mod fresh_processes;
mod page;

pub use explanation::{ExplanationFiles, write_explanation};
pub use fresh_processes::{TraceRequest, check_determinism_of};
pub use page::render_finding_page;
