//! Recommends changes: advice on settings and on code, trials that measure a change side by side with the current
//! settings, and the search for better settings.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod advice;
pub mod code_advice;
pub mod command;
pub mod explain;
pub mod growth_advice;
pub mod kept_advice;
pub mod measured;
pub mod text;
pub mod trial;
pub mod tune;
