//! The code that runs while requests are timed: the load generator, its clocks and its counters.
//!
//! It is a separate crate so that only this code is built with full optimisation.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod generator;
pub mod interrupt;
pub mod ledger;
pub mod load_kind;
pub mod machine;
pub mod no_op;
mod pacer;
pub mod phase;
pub mod progress;
pub mod recorder;
pub mod reference;
pub mod safety;
pub mod spin;

pub use consensus_bench_common::{command_maker, quantity, resources};
