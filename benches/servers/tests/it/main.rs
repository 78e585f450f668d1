//! Tests servers under the harness: a mock for all kinds of failure, and the servers that are installed.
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
