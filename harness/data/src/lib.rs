//! Scenarios, results, their files and advice of consensus-bench: data, and pure functions on it. Programs use it through
//! `consensus_bench`.

pub mod advice;
pub mod analysis;
pub mod behaviour;
pub mod caller;
pub mod child;
pub mod codes;
pub mod exit;
pub mod files;
pub mod machine;
pub mod output;
pub mod receipt;
pub mod results;
pub mod scenario;
pub mod store;
pub mod text;
pub mod threshold;
pub mod topology;
