//! All tests of the host, in one executable.
#![allow(clippy::unwrap_used)]

mod probe;
mod real_time;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod virtual_time;
