//! The connection between a coordinator, which runs the clients, and replicas that run in separate processes.

mod clients;
mod link;
mod listener;
mod replica;
mod wire;

pub use clients::{Connected, Guest, Invitation, connect, leader};
pub use link::{Connection, Link};
pub use replica::serve;
pub use wire::{Report, State, Task};
