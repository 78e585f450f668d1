//! What runs while requests are timed: the load generator, its clocks and counts.
//!
//! It is a crate of its own so that it alone is built with all optimisations.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod interrupt;
pub mod load;
pub mod load_kind;
pub mod machine;
pub mod no_op;
mod pacer;
pub mod phase;
pub mod progress;
pub mod quantity;
mod recorder;
pub mod reference;
pub mod resources;
pub mod safety;
pub mod spin;
pub mod workload;
