//! Runs programs under callgrind, and reads what it has counted. A comparison reads millions of counts, so this crate is
//! optimised, unlike the crates that judge them.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod command;
mod executed;
mod lines;

pub use command::{C_LIBRARY, NO_SYMBOLS, NO_VALGRIND, can_disable_aslr, command, valgrind_version};
pub use executed::Executed;
pub use lines::{Inlined, ProgramLines, has_line_tables};
