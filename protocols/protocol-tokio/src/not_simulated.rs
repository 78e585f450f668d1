//! A replacement for the module `simulated` on systems whose C library the host cannot intercept.

use protocol_core::{LaunchError, Time};

/// Returns whether the caller runs inside a simulated replica, which is never the case on this system.
pub fn is_virtual_time() -> bool {
    false
}

pub(crate) enum Runtime {}

impl Runtime {
    pub(crate) fn new(protocol: &'static str, _: [u64; 2], _: Time) -> Result<Runtime, LaunchError> {
        let why = "virtual time on the tokio host needs Linux with a dynamically linked glibc, on x86-64 or AArch64";
        Err(LaunchError::NotSimulated { protocol, why })
    }

    pub(crate) fn enter<T>(&mut self, _: Time, _: impl FnOnce() -> T) -> Result<T, LaunchError> {
        match *self {}
    }

    pub(crate) fn run_until_idle(&mut self, _: Time) -> Result<(), LaunchError> {
        match *self {}
    }

    pub(crate) fn next_timer(&self) -> Option<Time> {
        match *self {}
    }

    pub(crate) fn shut_down(self, _: impl FnOnce()) {
        match self {}
    }
}
