//! Ends a run before `ulimit -v` aborts it. Requests that a slow program has not yet accepted wait in this process's
//! memory.

use procfs_core::FromRead;
use procfs_core::process::StatM;
use rustix::process::{Resource, getrlimit};

/// The free address space is checked after this many bytes of frames.
const CHECK_INTERVAL_BYTES: usize = 256 << 10;
/// The address space that must remain free for the requests that arrive before the next check, and for the report.
const RESERVE_BYTES: u64 = 128 << 20;

/// The error for exhausted memory. It continues a sentence that begins with "the program".
pub(crate) const OUT_OF_MEMORY: &str = "is stopped because its waiting requests and recorded frames nearly fill the memory that \
                                  `ulimit -v` allows: raise that limit, or use a lower rate or a smaller payload";

#[derive(Default)]
pub(crate) struct MemoryGuard {
    bytes_since_check: usize,
}

impl MemoryGuard {
    /// Accounts for one frame, and fails if too little address space is left.
    pub(crate) fn check(&mut self, bytes_of_frame: usize) -> Result<(), String> {
        self.check_against(bytes_of_frame, free_address_space)
    }

    fn check_against(&mut self, bytes_of_frame: usize, left: fn() -> Option<u64>) -> Result<(), String> {
        self.bytes_since_check += bytes_of_frame;
        if self.bytes_since_check < CHECK_INTERVAL_BYTES {
            return Ok(());
        }
        self.bytes_since_check = 0;
        if left().is_some_and(|left| left < RESERVE_BYTES) { Err(OUT_OF_MEMORY.into()) } else { Ok(()) }
    }
}

/// Returns the free address space in bytes, or `None` if there is no limit.
fn free_address_space() -> Option<u64> {
    let limit = getrlimit(Resource::As).current?;
    let pages = StatM::from_file("/proc/self/statm").ok()?.size;
    Some(limit.saturating_sub(pages * rustix::param::page_size() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_fails_when_less_than_the_reserve_is_free() {
        let mut guard = MemoryGuard::default();
        let nearly_full = || Some(RESERVE_BYTES - 1);
        assert_eq!(guard.check_against(CHECK_INTERVAL_BYTES, || Some(RESERVE_BYTES)), Ok(()));
        assert_eq!(guard.check_against(CHECK_INTERVAL_BYTES, || None), Ok(()));
        assert_eq!(guard.check_against(CHECK_INTERVAL_BYTES - 1, nearly_full), Ok(()));
        assert_eq!(guard.check_against(1, nearly_full), Err(OUT_OF_MEMORY.into()));
    }
}
