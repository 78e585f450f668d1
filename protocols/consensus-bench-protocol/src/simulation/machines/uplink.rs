//! The outgoing side of a network card. Its connections share the rate like TCP connections: each connection with data
//! to send gets an equal share. A follower that is catching up therefore slows the others down, but does not make them
//! wait for its backlog.
//!
//! This is generalised processor sharing (Parekh and Gallager, 1993). `served` counts the bytes that an always busy
//! connection would have sent. Each message has a *mark*, which is the value of that count at which it has left.

use std::collections::BTreeMap;

/// A card's queue of outgoing messages. Times are in nanoseconds, and never decrease.
#[derive(Debug)]
pub(super) struct Uplink<T> {
    bytes_per_ns: f64,
    served: f64,
    served_at: u64,
    /// For each connection, the mark of its last message and the number of its queued messages.
    connections: Vec<(f64, usize)>,
    busy: usize,
    /// The queued messages, keyed by the bits of their mark, which sort like the mark, and then by the total bytes
    /// queued before them.
    waiting: BTreeMap<(u64, u64), (usize, T)>,
    given: u64,
}

impl<T> Uplink<T> {
    pub(super) fn new(bytes_per_s: f64, connections: usize) -> Self {
        Uplink {
            bytes_per_ns: bytes_per_s / 1e9,
            served: 0.0,
            served_at: 0,
            connections: vec![(0.0, 0); connections],
            busy: 0,
            waiting: BTreeMap::new(),
            given: 0,
        }
    }

    /// Queues a message of at least one byte.
    pub(super) fn enqueue(&mut self, now: u64, connection: usize, bytes: usize, message: T) {
        (self.served, self.served_at) = (self.served_by(now), now.max(self.served_at));
        let (mark, waiting) = &mut self.connections[connection];
        *mark = if *waiting == 0 { self.served } else { *mark } + bytes as f64;
        self.busy += usize::from(*waiting == 0);
        *waiting += 1;
        self.waiting.insert((mark.to_bits(), self.given), (connection, message));
        self.given += bytes as u64;
    }

    /// Returns the time at which the next message will have left, unless more are queued before then.
    pub(super) fn next_at(&self) -> Option<u64> {
        let (&(mark, _), _) = self.waiting.first_key_value()?;
        let bytes = (f64::from_bits(mark) - self.served).max(0.0) * self.busy as f64;
        Some(self.served_at.saturating_add((bytes / self.bytes_per_ns).ceil() as u64))
    }

    /// Removes and returns a message that has left by `now`, if any.
    pub(super) fn take_departed(&mut self, now: u64) -> Option<T> {
        self.served_at = self.next_at().filter(|&at| at <= now)?;
        let ((mark, _), (connection, message)) = self.waiting.pop_first()?;
        self.connections[connection].1 -= 1;
        self.busy -= usize::from(self.connections[connection].1 == 0);
        self.served = if self.busy == 0 { 0.0 } else { self.served.max(f64::from_bits(mark)) };
        Some(message)
    }

    /// Returns the number of bytes that have left by `now`.
    pub(super) fn sent_bytes(&self, now: u64) -> u64 {
        let served = self.served_by(now);
        let busy = self.connections.iter().filter(|(_, waiting)| *waiting > 0);
        self.given.saturating_sub(busy.map(|(mark, _)| (mark - served).max(0.0)).sum::<f64>() as u64)
    }

    fn served_by(&self, now: u64) -> f64 {
        match now.saturating_sub(self.served_at) {
            ns if ns > 0 && self.busy > 0 => self.served + ns as f64 * self.bytes_per_ns / self.busy as f64,
            _ => self.served,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the time at which each message has left a card that sends one byte per nanosecond. A message is given as
    /// its time, connection and size.
    fn left_at(messages: &[(u64, usize, usize)]) -> Vec<u64> {
        let mut uplink = Uplink::new(1e9, 4);
        let mut times = vec![0; messages.len()];
        let mut run_until = |uplink: &mut Uplink<usize>, until| {
            while let Some(at) = uplink.next_at().filter(|&at| at <= until) {
                times[uplink.take_departed(at).unwrap()] = at;
                assert!(uplink.sent_bytes(at) <= at + 1, "it never sends more than its rate");
            }
        };
        for (index, &(at, connection, bytes)) in messages.iter().enumerate() {
            run_until(&mut uplink, at);
            uplink.enqueue(at, connection, bytes, index);
        }
        run_until(&mut uplink, u64::MAX);
        times
    }

    #[test]
    fn connections_keep_order_and_share_the_rate() {
        assert_eq!(left_at(&[(0, 0, 100), (0, 0, 10), (500, 0, 10)]), [100, 110, 510]);
        assert_eq!(left_at(&[(0, 0, 100), (0, 1, 100), (0, 2, 100)]), [300; 3]);
        assert_eq!(
            left_at(&[(0, 0, 10_000), (50, 1, 10)]),
            [10_010, 70],
            "a heartbeat waits for no other's backlog"
        );
    }

    #[test]
    fn a_card_without_a_limit_takes_no_time() {
        let mut uplink = Uplink::new(f64::INFINITY, 1);
        uplink.enqueue(7, 0, 1_000, ());
        assert_eq!(
            (uplink.next_at(), uplink.take_departed(7), uplink.sent_bytes(9)),
            (Some(7), Some(()), 1_000)
        );
    }

    proptest! {
        #[test]
        fn last_departure_matches_a_single_fifo_queue(
            mut messages in prop::collection::vec((0u64..2_000, 0usize..4, 1usize..300), 1..30),
        ) {
            messages.sort_unstable();
            let single = messages.iter().fold(0, |free_at: u64, &(at, _, bytes)| free_at.max(at) + bytes as u64);
            let last = left_at(&messages).into_iter().max().unwrap();
            // Each departure is rounded up to a whole nanosecond.
            prop_assert!((single..=single + messages.len() as u64).contains(&last), "{} and {}", last, single);
        }
    }
}
