//! Servers under the harness: a stand-in for all that can go wrong, and those that this machine has.
#![allow(clippy::unwrap_used)]

mod durability;
mod faults;
mod flags;
mod hosts;
mod installed;
mod manifests;
mod mock;
mod overheard;
mod remains;
mod running;
