//! Checks of consistency guarantees, which run during the load or afterwards on a history.

mod check;
pub mod linearizable;
mod registers;
pub mod search;
pub mod transactions;

pub use check::{RegisterCheck, Safety};
pub use registers::Registers;
