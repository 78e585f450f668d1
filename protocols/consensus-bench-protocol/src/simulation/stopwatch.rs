//! Measures the real time of simulated replicas' steps, from which the costs of their work are calibrated. The steps
//! include the encoding that a real network and a real log would need.

use bytes::Bytes;

use super::node::{InboxItem, SimNode};
use crate::replica::{Replica, ReplicaId};
use crate::wire::Wire;

/// The number of empty steps from which the time of reading the clock is taken.
const CLOCK_PROBES: usize = 100;

/// An uninterrupted piece of one replica's work: a part of a round, or the decoding of a message.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimedStep {
    /// The index of the replica.
    pub replica: usize,
    /// The real time that the step took, in nanoseconds.
    pub ns: u64,
    /// The number of client commands that the replica took from its inbox.
    pub requests: u64,
    /// The bytes of the messages that the replica took from its inbox.
    pub received_bytes: u64,
}

/// The recorded steps, and the one that is running.
pub(super) struct Stopwatch {
    clock: fn() -> u64,
    /// The time of reading the clock, which is subtracted from each step.
    reading_ns: u64,
    running: Option<(TimedStep, u64)>,
    pub(super) steps: Vec<TimedStep>,
    /// The buffer for encoding, which is reused like that of a connection.
    buffer: Vec<u8>,
    /// The number of records that were encoded. It is `None` if steps are timed, because a log has its own costs then.
    pub(super) encoded_records: Option<u64>,
}

// The functions that a round calls are not inlined, so that they do not enlarge the event loop.
impl Stopwatch {
    pub(super) fn new(clock: fn() -> u64) -> Self {
        let empty_step = |_| {
            let started = clock();
            clock().saturating_sub(started)
        };
        let reading_ns = (0..CLOCK_PROBES).map(empty_step).min().unwrap_or(0);
        Stopwatch {
            clock,
            reading_ns,
            running: None,
            steps: Vec::new(),
            buffer: Vec::new(),
            encoded_records: None,
        }
    }

    /// Creates a stopwatch that encodes messages and records, and keeps no steps.
    pub(super) fn only_encoding() -> Self {
        Stopwatch { encoded_records: Some(0), ..Stopwatch::new(|| 0) }
    }

    /// Ends the running step, and starts the given one.
    fn start(&mut self, step: TimedStep) {
        self.stop();
        self.running = Some((step, (self.clock)()));
    }

    /// Ends the running step, and continues with a step of this replica.
    fn switch_to(&mut self, id: ReplicaId) {
        if self.encoded_records.is_none() {
            self.start(TimedStep { replica: id.index(), ..TimedStep::default() });
        }
    }

    /// Ends the running step.
    #[cold]
    #[inline(never)]
    pub(super) fn stop(&mut self) {
        if let Some((step, started)) = self.running.take().filter(|_| self.encoded_records.is_none()) {
            let ns = (self.clock)().saturating_sub(started + self.reading_ns);
            self.steps.push(TimedStep { ns, ..step });
        }
    }

    /// Starts timing a round in which a replica handles these items of its inbox.
    #[cold]
    #[inline(never)]
    pub(super) fn start_round<'a>(&mut self, id: ReplicaId, items: impl Iterator<Item = &'a InboxItem>) {
        let mut step = TimedStep { replica: id.index(), ..TimedStep::default() };
        for item in items {
            match item {
                InboxItem::Request(_) => step.requests += 1,
                InboxItem::Message { bytes, .. } => step.received_bytes += u64::from(*bytes),
                _ => {}
            }
        }
        self.start(step);
    }

    /// Replaces each message that a running round has queued with the result of encoding and decoding it. The sender is
    /// charged for the encoding, and the receiver for copying the bytes and decoding them. The queued records are
    /// encoded too, if they are counted.
    #[cold]
    #[inline(never)]
    pub(super) fn pass_through_codec<R: Replica>(&mut self, from: ReplicaId, node: &mut SimNode<R>) {
        if let Some(count) = self.encoded_records.as_mut().filter(|_| node.disk.is_some()) {
            for record in node.effects.checkpoint.iter().flatten().chain(&node.effects.records) {
                self.buffer.clear();
                record.encode(&mut self.buffer);
                *count += 1;
            }
        }
        if self.running.is_none() {
            return;
        }
        for (to, message) in &mut node.effects.sends {
            self.buffer.clear();
            message.encode(&mut self.buffer);
            self.switch_to(*to);
            let decoded = R::Message::decode(Bytes::copy_from_slice(&self.buffer));
            self.switch_to(from);
            match decoded {
                Ok(decoded) => *message = decoded,
                Err(error) => {
                    node.failure = Some(format!("it sent a message that can't be decoded: {error}"))
                }
            }
        }
    }
}
