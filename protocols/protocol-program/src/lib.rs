//! A [`Replica`](protocol_core::Replica) whose state machine is another program.
//!
//! One child process holds all replicas of a cluster. Each round of a replica is one [frame] to the child and one frame
//! back. The contract's drivers supply the network, the log, the clock and the faults, as they do for Rust libraries.

mod answer;
mod binding;
mod child;
mod cluster;
mod edition;
pub mod frame;
mod link;
mod message;
mod protocol;
mod recording;
mod replica;
mod room;
pub mod templates;

pub use answer::check_answer;
pub use child::{Invocation, PYTHON_HOOK_VARIABLE};
#[doc(hidden)]
pub use edition::Edition;
pub use protocol::{Abilities, Description, Program};
