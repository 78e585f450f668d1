//! Ends a run before `ulimit -v` aborts it. Requests that a slow program has not yet accepted wait in this process's
//! memory.

use rustix::process::{Resource, getrlimit};

/// The free address space is checked after this many bytes of frames.
const LOOK_EVERY: usize = 256 << 10;
/// The address space that must remain free for the requests that arrive before the next check, and for the report.
const RESERVE: u64 = 128 << 20;

/// The error for exhausted memory. It continues a sentence that begins with "the program".
pub(crate) const NO_ROOM: &str = "is stopped because its waiting requests and recorded frames nearly fill the memory that \
                                  `ulimit -v` allows: raise that limit, or use a lower rate or a smaller payload";

#[derive(Default)]
pub(crate) struct Room {
    bytes_since_look: usize,
}

impl Room {
    /// Accounts for one frame, and fails if too little address space is left.
    pub(crate) fn check(&mut self, bytes_of_frame: usize) -> Result<(), String> {
        self.check_against(bytes_of_frame, left)
    }

    fn check_against(&mut self, bytes_of_frame: usize, left: fn() -> Option<u64>) -> Result<(), String> {
        self.bytes_since_look += bytes_of_frame;
        if self.bytes_since_look < LOOK_EVERY {
            return Ok(());
        }
        self.bytes_since_look = 0;
        if left().is_some_and(|left| left < RESERVE) { Err(NO_ROOM.into()) } else { Ok(()) }
    }
}

/// Returns the free address space in bytes, or `None` if there is no limit.
fn left() -> Option<u64> {
    let limit = getrlimit(Resource::As).current?;
    let pages: u64 = std::fs::read_to_string("/proc/self/statm").ok()?.split(' ').next()?.parse().ok()?;
    Some(limit.saturating_sub(pages * rustix::param::page_size() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_fails_when_less_than_the_reserve_is_free() {
        let (mut room, nearly_full) = (Room::default(), || Some(RESERVE - 1));
        assert_eq!(room.check_against(LOOK_EVERY, || Some(RESERVE)), Ok(()));
        assert_eq!(room.check_against(LOOK_EVERY, || None), Ok(()));
        assert_eq!(room.check_against(LOOK_EVERY - 1, nearly_full), Ok(()));
        assert_eq!(room.check_against(1, nearly_full), Err(NO_ROOM.into()));
    }
}
