//! Checks of consistency guarantees, which run during the load or afterwards on a history.

pub mod transactions;

pub(crate) use consensus_bench_common::safety::Journal;
pub use consensus_bench_common::safety::{RegisterCheck, Registers, Safety, linearizable, search};
