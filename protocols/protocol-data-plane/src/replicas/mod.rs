//! The connection between a coordinator, which has the clients, and replicas that have a process each.

mod clients;
mod link;
mod replica;
mod wire;

pub use clients::{Connected, Guest, Invitation, connect, leader};
pub use link::{Connection, Link};
pub use replica::serve;
pub use wire::{Report, State, Task};
