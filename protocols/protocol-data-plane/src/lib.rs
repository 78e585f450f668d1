//! The data plane of clusters whose nodes are processes: the clients of servers and of replicas, and the relay inside
//! the proxy. Programs use it through `protocol-live`, which starts and monitors the nodes and injects faults.
//!
//! This crate is optimised and `protocol-live` is not. An `async fn` is compiled in the crate that polls it, so the tasks that
//! carry requests have to be spawned here, by functions that are not generic.

pub mod allowance;
pub mod child_output;
pub mod durability;
pub mod error_messages;
pub mod lines;
pub mod listener;
pub mod members;
pub mod node;
pub mod refusals;
pub mod relay;
pub mod replicas;
pub mod running;
pub mod runtime;
pub mod service;
pub mod serving;
pub mod traffic_recorder;
pub mod tunables;
pub mod write_mode;
