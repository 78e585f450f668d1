//! The files and folders that this program has made, which are the only ones that it removes.
//!
//! A name shows nothing, because a user may choose the same one. So a record is written beside a thing before the thing
//! is made, and is removed after it. The record of a [`Temporary`] is locked while it is in use, and the operating system
//! releases the lock however the process ends. A temporary record that can be locked thus belongs to a process that was
//! killed, and [`remove_leftovers`] finishes that process's work.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod record;
mod removal;
mod temporary;
#[cfg(test)]
mod tests;

pub use record::{create_lasting_folder, has_record};
pub use removal::{Proof, remove, remove_leftovers};
pub use temporary::Temporary;
