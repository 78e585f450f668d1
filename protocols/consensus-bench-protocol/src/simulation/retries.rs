//! Limits the clients' retries during a long outage. If every pending command were retried after each pause, the cost of
//! simulating an outage would grow with the square of its length. A few retries find its end just as soon.

use std::collections::VecDeque;

/// The delay before a retry when no leader is known.
pub(super) const BACKOFF_NS: u64 = 5_000_000;
/// The time without a commit after which retries are limited.
const LONG_OUTAGE_NS: u64 = 1_000_000_000;
/// Once more than `USUAL_RETRIES` fall into one period of `BACKOFF_NS`, only `PROBES` are sent in each.
const USUAL_RETRIES: usize = 64;
const PROBES: usize = 2;

/// The retries that wait for their turn. Times are in nanoseconds.
#[derive(Debug)]
pub(super) struct Retries<T> {
    waiting: VecDeque<T>,
    lifted_at: u64,
    /// The number of the current period of `BACKOFF_NS`, and the retries that it has admitted.
    period: u64,
    admitted: usize,
}

impl<T> Retries<T> {
    pub(super) fn new() -> Self {
        Retries { waiting: VecDeque::new(), lifted_at: 0, period: 0, admitted: 0 }
    }

    /// Lifts the limit for a while, after a commit or the restart of a replica, which may need all requests.
    pub(super) fn lift_limit(&mut self, now: u64) {
        self.lifted_at = now;
    }

    /// Returns a retry if it need not wait for its turn, and keeps it otherwise.
    pub(super) fn offer(&mut self, now: u64, retry: T) -> Option<T> {
        if self.is_empty() && self.admit(now, USUAL_RETRIES) {
            return Some(retry);
        }
        self.waiting.push_back(retry);
        None
    }

    /// Removes the oldest retry if its turn has come, or if it is not to be sent any more.
    pub(super) fn pop_ready(&mut self, now: u64, is_obsolete: impl Fn(&T) -> bool) -> Option<T> {
        if is_obsolete(self.waiting.front()?) || self.admit(now, PROBES) {
            self.waiting.pop_front()
        } else {
            None
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    fn admit(&mut self, now: u64, most: usize) -> bool {
        if self.period != now / BACKOFF_NS {
            self.period = now / BACKOFF_NS;
            self.admitted = 0;
        }
        self.admitted += 1;
        self.admitted <= most || now.saturating_sub(self.lifted_at) < LONG_OUTAGE_NS
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::*;

    #[test]
    fn retries_take_turns_in_a_long_outage_and_all_leave_after_a_commit() {
        let mut retries = Retries::new();
        let mut admitted_at = |now| (0..1_000).filter_map(|id| retries.offer(now, id)).count();
        assert_eq!(admitted_at(LONG_OUTAGE_NS - 1), 1_000);
        assert_eq!(admitted_at(LONG_OUTAGE_NS), 64);
        let later = LONG_OUTAGE_NS + BACKOFF_NS;
        assert!(from_fn(|| retries.pop_ready(later, |id| *id < 100)).eq(64..102));
        retries.lift_limit(later);
        assert!(from_fn(|| retries.pop_ready(later, |_| false)).eq(102..1_000));
    }
}
