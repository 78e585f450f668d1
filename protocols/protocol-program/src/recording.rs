//! Measures CPU time by replay. A child that answers one frame at a time spends much of its CPU time on the pipe and on
//! waking up. A second child that receives the same frames as a stream does the same work without that cost.
//!
//! The time includes the decoding of frames, but not the harness's network and log. A recording has a limited
//! size, and later parts of a run have no CPU time.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Instant;

use protocol_live::cpu_ns_with_descendants;
use xxhash_rust::xxh3::xxh3_64;

use crate::child::Child;

/// The maximum number of bytes of recorded frames that are kept in memory. The rest goes to a temporary file.
const MAX_MEMORY_BYTES: usize = 128 << 20;
/// The limits on the size of that file and on the number of frames awaiting replay. Later frames are not recorded.
const MAX_FILE_BYTES: u64 = 4 << 30;
const MAX_FRAMES: usize = 4 << 20;

struct Exchange {
    at: Instant,
    frame: StoredFrame,
    digest_of_answer: u64,
}

enum StoredFrame {
    InMemory(Box<[u8]>),
    InFile { offset: u64, length: usize },
}

impl StoredFrame {
    fn bytes_in_memory(&self) -> usize {
        if let StoredFrame::InMemory(frame) = self { frame.len() } else { 0 }
    }
}

/// The frames that a child received and that are not replayed yet.
#[derive(Default)]
pub(crate) struct Recording {
    exchanges: VecDeque<Exchange>,
    bytes_in_memory: usize,
    file: Option<Arc<File>>,
    bytes_in_file: u64,
    full_since: Option<Instant>,
}

impl Recording {
    pub(crate) fn add(&mut self, frame: &[u8], answer: &[u8]) {
        let at = Instant::now();
        let has_room = self.full_since.is_none() && self.exchanges.len() < MAX_FRAMES;
        match has_room.then(|| self.store(frame)).flatten() {
            Some(frame) => {
                self.exchanges.push_back(Exchange { at, frame, digest_of_answer: xxh3_64(answer) })
            }
            None => self.full_since = self.full_since.or(Some(at)),
        }
    }

    /// Stores a frame, or returns `None` if there is no space for it.
    fn store(&mut self, frame: &[u8]) -> Option<StoredFrame> {
        if self.bytes_in_memory + frame.len() <= MAX_MEMORY_BYTES {
            self.bytes_in_memory += frame.len();
            return Some(StoredFrame::InMemory(frame.into()));
        }
        let offset = Some(self.bytes_in_file).filter(|offset| *offset < MAX_FILE_BYTES)?;
        if self.file.is_none() {
            self.file = Some(Arc::new(tempfile::tempfile().ok()?));
        }
        self.file.as_ref()?.write_all_at(frame, offset).ok()?;
        self.bytes_in_file += frame.len() as u64;
        Some(StoredFrame::InFile { offset, length: frame.len() })
    }

    /// Removes and returns the frames up to `until`, or returns `None` if the recording was full by then.
    pub(crate) fn take_until(&mut self, until: Instant) -> Option<Frames> {
        if self.full_since.is_some_and(|full| full <= until) {
            return None;
        }
        let count = self.exchanges.partition_point(|exchange| exchange.at <= until);
        let taken: Vec<_> = self.exchanges.drain(..count).collect();
        self.bytes_in_memory -= taken.iter().map(|exchange| exchange.frame.bytes_in_memory()).sum::<usize>();
        Some(Frames { exchanges: taken, file: self.file.clone() })
    }
}

/// A part of a recording.
pub(crate) struct Frames {
    exchanges: Vec<Exchange>,
    file: Option<Arc<File>>,
}

impl Frames {
    fn read<'a>(&self, frame: &'a StoredFrame) -> io::Result<Cow<'a, [u8]>> {
        match *frame {
            StoredFrame::InMemory(ref frame) => Ok(Cow::Borrowed(frame)),
            StoredFrame::InFile { offset, length } => {
                let mut frame = vec![0; length];
                self.file.as_ref().ok_or(io::ErrorKind::NotFound)?.read_exact_at(&mut frame, offset)?;
                Ok(frame.into())
            }
        }
    }
}

/// The second child. It starts together with the first, so that both run the same program even if its files change.
pub(crate) struct Replay {
    child: Child,
    cpu_ns: u64,
}

impl Replay {
    pub(crate) fn new(child: Child) -> Replay {
        Replay { child, cpu_ns: 0 }
    }

    /// Replays the next frames, and returns the CPU time for all frames so far. Each answer must equal the recorded one.
    pub(crate) fn advance(&mut self, frames: Frames) -> Result<Option<u64>, String> {
        let child = &mut self.child;
        let exchanges = &frames.exchanges;
        let before = cpu_ns_with_descendants(child.id());
        child.stream(exchanges.iter().map(|exchange| frames.read(&exchange.frame)), |index, answer| {
            if xxh3_64(answer) == exchanges[index].digest_of_answer {
                return Ok(());
            }
            Err("is not deterministic: a second process gave another answer to the same frames. Take time and random \
                 numbers only from the frames, iterate over no unordered map, and send no uninitialised bytes"
                .into())
        })?;
        let Some((before, after)) = before.zip(cpu_ns_with_descendants(child.id())) else { return Ok(None) };
        self.cpu_ns += after.saturating_sub(before);
        Ok(Some(self.cpu_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_over_the_memory_limit_spill_to_a_file() {
        let mut recording = Recording { bytes_in_memory: MAX_MEMORY_BYTES - 3, ..Recording::default() };
        let all: [&[u8]; 3] = [b"one", b"two", b"three"];
        all.iter().for_each(|frame| recording.add(frame, b""));
        assert_eq!((recording.bytes_in_memory, recording.bytes_in_file), (MAX_MEMORY_BYTES, 8));
        let frames = recording.take_until(Instant::now()).unwrap();
        assert_eq!(
            frames.exchanges.iter().map(|one| frames.read(&one.frame).unwrap()).collect::<Vec<_>>(),
            all
        );
    }
}
