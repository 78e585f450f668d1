//! The released types that the harness has outgrown, and the released functions that take or return them.
//!
//! Programs construct these types field by field, so the types can't grow. Each function here converts its arguments,
//! calls the harness, and converts the result back. No crate below `consensus-bench` may import this one.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod advice;
pub mod compare;
pub mod exchange;
pub mod gate;
pub mod history;
pub mod measure;
pub mod metrics;
pub mod model;
pub mod pair;
pub mod parts;
pub mod planned;
pub mod profile;
pub mod report;
pub mod results;
pub mod scenario;
pub mod store;
pub mod story;
pub mod table;
pub mod trial;

/// Converts every item.
fn convert<A, B: From<A>>(items: impl IntoIterator<Item = A>) -> Vec<B> {
    items.into_iter().map(B::from).collect()
}
