//! What the harness shares with the tests of an adapter: the commands that clients send, the checks of what replicas make of
//! them, simulations that can be stopped, and the handling of users' text. It has few dependencies, because every library that
//! runs conformance builds it.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod behaviour;
pub mod command_maker;
pub mod control;
pub mod escape;
pub mod files;
pub mod interrupt;
pub mod named;
pub mod quantity;
pub mod resources;
pub mod safety;
pub mod stoppable;
pub mod text;
