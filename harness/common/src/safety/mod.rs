//! The checks of logs and of registers.

mod check;
mod journal;
pub mod linearizable;
pub mod logs;
mod registers;
pub mod search;

pub use check::{RegisterCheck, Safety};
pub use journal::Journal;
pub use registers::Registers;
