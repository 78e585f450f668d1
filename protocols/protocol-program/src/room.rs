//! Ends a run before `ulimit -v` aborts it. Requests that a slow program has not taken yet wait in this process's memory.

use rustix::process::{Resource, getrlimit};

/// The address space is looked at after this many bytes of frames.
const LOOK_EVERY: usize = 256 << 10;
/// What has to be left for requests that arrive until the next look, and for the report.
const RESERVE: u64 = 128 << 20;

#[derive(Default)]
pub(crate) struct Room {
    bytes_since_look: usize,
}

impl Room {
    /// To be called for each frame. An error continues a sentence that begins with "the program".
    pub(crate) fn check(&mut self, bytes_of_frame: usize) -> Result<(), String> {
        self.bytes_since_look += bytes_of_frame;
        if self.bytes_since_look < LOOK_EVERY {
            return Ok(());
        }
        self.bytes_since_look = 0;
        match left().is_some_and(|left| left < RESERVE) {
            true => Err("is stopped because its waiting requests and recorded frames nearly fill the memory that `ulimit -v` \
                         allows: raise that limit, or use a lower rate or a smaller payload"
                .into()),
            false => Ok(()),
        }
    }
}

/// None without a limit.
fn left() -> Option<u64> {
    let limit = getrlimit(Resource::As).current?;
    let pages: u64 = std::fs::read_to_string("/proc/self/statm").ok()?.split(' ').next()?.parse().ok()?;
    Some(limit.saturating_sub(pages * rustix::param::page_size() as u64))
}
