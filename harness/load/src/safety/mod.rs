//! Checks of consistency guarantees, which run during the load or afterwards on a history.

mod check;
mod journal;
pub mod linearizable;
mod registers;
pub mod search;
pub mod transactions;

pub use check::{RegisterCheck, Safety};
pub(crate) use journal::Journal;
pub use registers::Registers;
