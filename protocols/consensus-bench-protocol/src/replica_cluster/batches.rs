//! The timestamps of batches of requests that a replica accepted together.
//!
//! Timestamps are kept per batch rather than per request, which costs one clock reading per round and a few bytes per
//! batch. Batches are numbered consecutively and are removed in order, so they are stored in an array with an offset.

use std::collections::VecDeque;

use crate::phases::{Flush, Milestones};
use crate::replica::{SyncToken, Time};

/// The timestamps of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchTimes {
    taken_up: Time,
    replicated: Option<Time>,
    flush: Flush,
}

impl BatchTimes {
    /// Returns the milestones of one of the batch's requests.
    pub(super) fn milestones(&self, sent: Time, committed: Time, applied: Time) -> Milestones {
        Milestones {
            sent: sent.0,
            taken_up: self.taken_up.0,
            replicated: self.replicated.map(|at| at.0),
            flush: self.flush,
            committed: committed.0,
            applied: applied.0,
        }
    }
}

#[derive(Debug)]
struct BatchState {
    stamps: BatchTimes,
    /// The number of the batch's requests that are still waiting.
    waiting: usize,
}

/// The batches that still have waiting requests, and the finished batches between them.
#[derive(Debug, Default)]
pub(super) struct Batches {
    first: u64,
    batches: VecDeque<BatchState>,
    /// The number of batches at the end that have not been sent yet.
    unsent: usize,
    /// The batches whose sync is pending, as pairs of token and batch number. Both increase along the queue.
    flushing: VecDeque<(SyncToken, u64)>,
}

impl Batches {
    /// Begins a batch.
    pub(super) fn begin(&mut self, taken_up: Time) {
        self.drop_finished();
        let stamps = BatchTimes { taken_up, replicated: None, flush: Flush::None };
        self.batches.push_back(BatchState { stamps, waiting: 0 });
        self.unsent += 1;
    }

    /// Adds one request to the latest batch, and returns the batch's number.
    pub(super) fn add_request(&mut self) -> u64 {
        let latest = self.batches.len() - 1;
        self.batches[latest].waiting += 1;
        self.first + latest as u64
    }

    /// Removes one request from this batch, and returns the batch's timestamps.
    pub(super) fn remove_request(&mut self, number: u64) -> BatchTimes {
        // A batch stays for as long as one of its requests waits.
        let batch = &mut self.batches[(number - self.first) as usize];
        batch.waiting -= 1;
        batch.stamps
    }

    /// Returns whether any batch has not been sent yet.
    pub(super) fn has_unsent(&self) -> bool {
        self.unsent > 0
    }

    /// Records that the replica has passed all batches to the network and the log. `sync` is the token of the pending
    /// flush, if there is one.
    pub(super) fn mark_sent(&mut self, now: Time, sync: Option<SyncToken>) {
        let known = self.batches.len() - self.unsent.min(self.batches.len());
        self.unsent = 0;
        for (number, batch) in (self.first..).zip(&mut self.batches).skip(known) {
            batch.stamps.replicated = Some(now);
            if let Some(token) = sync {
                batch.stamps.flush = Flush::Pending;
                self.flushing.push_back((token, number));
            }
        }
    }

    /// Records that all batches up to this token became durable at time `at`.
    pub(super) fn mark_flushed(&mut self, token: SyncToken, at: Time) {
        while let Some(&(waited_for, number)) = self.flushing.front()
            && waited_for <= token
        {
            self.flushing.pop_front();
            let index = number.checked_sub(self.first);
            if let Some(batch) = index.and_then(|index| self.batches.get_mut(index as usize)) {
                batch.stamps.flush = Flush::Done(at.0);
            }
        }
    }

    /// Removes finished batches from the front. Only sent batches are removed, so the last `unsent` ones always remain.
    fn drop_finished(&mut self) {
        while self.batches.len() > self.unsent && self.batches.front().is_some_and(|batch| batch.waiting == 0)
        {
            self.batches.pop_front();
            self.first += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(batches: &mut Batches, taken_up: u64, requests: usize) -> u64 {
        batches.begin(Time(taken_up));
        let numbers: Vec<u64> = (0..requests).map(|_| batches.add_request()).collect();
        assert!(numbers.iter().all(|number| number == &numbers[0]));
        numbers[0]
    }

    fn remove_and_read_times(batches: &mut Batches, number: u64) -> (u64, Option<u64>, Flush) {
        let milestones = batches.remove_request(number).milestones(Time(0), Time(99), Time(99));
        (milestones.taken_up, milestones.replicated, milestones.flush)
    }

    #[test]
    fn batches_of_a_round_share_send_and_flush_times() {
        let mut batches = Batches::default();
        let a = begin(&mut batches, 1, 2);
        let b = begin(&mut batches, 2, 1);
        assert!(batches.has_unsent());
        assert_eq!(remove_and_read_times(&mut batches, a), (1, None, Flush::None));
        batches.mark_sent(Time(5), Some(SyncToken(7)));
        assert!(!batches.has_unsent());
        let c = begin(&mut batches, 6, 1);
        batches.mark_sent(Time(8), Some(SyncToken(9)));
        batches.mark_flushed(SyncToken(6), Time(10));
        assert_eq!(remove_and_read_times(&mut batches, a), (1, Some(5), Flush::Pending));
        batches.mark_flushed(SyncToken(8), Time(11));
        assert_eq!(remove_and_read_times(&mut batches, b), (2, Some(5), Flush::Done(11)));
        assert_eq!(remove_and_read_times(&mut batches, c), (6, Some(8), Flush::Pending));
    }

    #[test]
    fn batches_without_waiting_requests_are_forgotten() {
        let mut batches = Batches::default();
        let slow = begin(&mut batches, 0, 1);
        batches.mark_sent(Time(0), Some(SyncToken(1)));
        for round in 1..100 {
            let number = begin(&mut batches, round, 1);
            batches.mark_sent(Time(round), None);
            assert_eq!(remove_and_read_times(&mut batches, number).0, round);
        }
        assert_eq!(batches.batches.len(), 100, "the slow one holds those behind it");
        assert_eq!(remove_and_read_times(&mut batches, slow).0, 0);
        let number = begin(&mut batches, 100, 1);
        assert_eq!(batches.batches.len(), 1);
        // The flush of a removed batch does not affect other batches.
        batches.mark_flushed(SyncToken(1), Time(101));
        assert_eq!(remove_and_read_times(&mut batches, number), (100, None, Flush::None));
    }
}
