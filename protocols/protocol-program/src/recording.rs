//! CPU time by replay. A child that answers one frame at a time spends much of its CPU time on the pipe and on waking up.
//! A second child that gets the same frames in a stream does the same work without that cost.

use std::collections::VecDeque;
use std::time::Instant;

use xxhash_rust::xxh3::xxh3_64;

use crate::child::{Child, Invocation};

/// The limit for frames that wait for their replay. Later frames are not recorded.
const MOST_BYTES: usize = 1 << 30;

struct Exchange {
    at: Instant,
    frame: Box<[u8]>,
    digest_of_answer: u64,
}

/// The frames that a child received and that are not replayed yet.
#[derive(Default)]
pub(crate) struct Recording {
    exchanges: VecDeque<Exchange>,
    bytes: usize,
    full_since: Option<Instant>,
}

impl Recording {
    pub(crate) fn add(&mut self, frame: &[u8], answer: &[u8]) {
        let at = Instant::now();
        if self.full_since.is_some() || self.bytes > MOST_BYTES {
            self.full_since.get_or_insert(at);
            return;
        }
        self.bytes += frame.len() + size_of::<Exchange>();
        self.exchanges.push_back(Exchange { at, frame: frame.into(), digest_of_answer: xxh3_64(answer) });
    }

    /// Removes the frames up to a moment; none if the recording was full by then.
    pub(crate) fn take_until(&mut self, until: Instant) -> Option<Frames> {
        if self.full_since.is_some_and(|full| full <= until) {
            return None;
        }
        let count = self.exchanges.partition_point(|exchange| exchange.at <= until);
        let taken = Vec::from_iter(self.exchanges.drain(..count));
        self.bytes -=
            taken.iter().map(|exchange| exchange.frame.len() + size_of::<Exchange>()).sum::<usize>();
        Some(Frames(taken))
    }
}

/// A part of a recording.
pub(crate) struct Frames(Vec<Exchange>);

/// The second child, which is started when it is first needed.
#[derive(Default)]
pub(crate) struct Replay {
    child: Option<Child>,
    cpu_ns: u64,
}

impl Replay {
    /// Replays the next frames, and returns the CPU time for all frames so far. Each answer must equal the recorded one.
    pub(crate) fn advance(
        &mut self,
        program: &Invocation,
        Frames(exchanges): Frames,
    ) -> Result<Option<u64>, String> {
        let child = match &mut self.child {
            Some(child) => child,
            none => none.insert(Child::start(program)?),
        };
        let before = child.cpu_ns();
        child.stream(exchanges.iter().map(|exchange| &*exchange.frame), |index, answer| {
            if xxh3_64(answer) == exchanges[index].digest_of_answer {
                return Ok(());
            }
            Err("is not deterministic: a second process gave another answer to the same frames. Take time and random \
                 numbers only from the frames, iterate over no unordered map, and send no uninitialised bytes"
                .into())
        })?;
        let Some((before, after)) = before.zip(child.cpu_ns()) else { return Ok(None) };
        self.cpu_ns += after.saturating_sub(before);
        Ok(Some(self.cpu_ns))
    }
}
