//! Keeps an overload in front of a cluster. Requests that pile up inside a library cannot be withdrawn, so it would
//! work on them long after their clients have given up, while its own messages wait.
//!
//! The rule is on the clients' side, so it is the same for every kind of cluster, and the replicas of a Byzantine
//! protocol all receive the same requests.

use std::collections::VecDeque;

use crate::cluster::SubmitError;
use crate::command::CommandId;

/// The number of unanswered requests that a cluster may have whatever its rate, as at its start or during an outage.
const USUAL_WINDOW: usize = 4096;
/// The same number for a cluster that has made requests wait within the last timeout.
const OVERLOADED_WINDOW: usize = 16;
/// The number of periods, in which answers are counted, per timeout.
const PERIODS_PER_TIMEOUT: u64 = 4;
/// The time after which one request is submitted despite a full window. All requests in the window may be lost, as at
/// a paused leader, and only an answer can show that the cluster works again.
const PROBE_INTERVAL_NS: u64 = 10_000_000;

/// The requests that wait for room in a cluster. Times are in nanoseconds, in either clock.
///
/// The cluster's *window* holds as many requests as it answers in its shortest response time and a quarter of the
/// timeout. Until requests have to wait, it holds at least 4,096. A request leaves the window when it or a later request
/// is answered. A timeout makes no room, because the cluster may still be working on the request. A request that has
/// waited for half of the time that its answer leaves is *stale*, and is never submitted.
#[derive(Debug)]
pub struct Backlog<T> {
    waiting: VecDeque<Waiting<T>>,
    /// The requests in the window, each with the time of its submission, in that order.
    window: VecDeque<(CommandId, u64)>,
    last_submission: u64,
    /// The time until which the cluster counts as overloaded.
    overloaded_until: u64,
    /// The shortest time from a submission to its commit, if there was one.
    least_latency: Option<u64>,
    /// The start of the current period.
    period_start: u64,
    /// The numbers of answers in the current and in the previous period.
    answers: (usize, usize),
    /// The number of periods that have begun since the last answer.
    silent_periods: u64,
}

#[derive(Debug)]
struct Waiting<T> {
    id: CommandId,
    sent: u64,
    timeout: u64,
    request: T,
}

impl<T> Default for Backlog<T> {
    fn default() -> Self {
        Backlog {
            waiting: VecDeque::new(),
            // Preallocate, so that the window adds nothing to the allocations of a commit.
            window: VecDeque::with_capacity(USUAL_WINDOW),
            last_submission: 0,
            overloaded_until: 0,
            least_latency: None,
            period_start: 0,
            answers: (0, 0),
            silent_periods: 0,
        }
    }
}

impl<T> Backlog<T> {
    /// Returns a new request if it may be submitted at once, and keeps it otherwise. Ids should increase.
    pub fn offer(&mut self, id: CommandId, now: u64, timeout: u64, request: T) -> Option<T> {
        if self.waiting.is_empty() && self.admit(id, now, timeout) {
            return Some(request);
        }
        self.overloaded_until = now.saturating_add(timeout);
        self.waiting.push_back(Waiting { id, sent: now, timeout, request });
        None
    }

    /// Records the outcome of a request, even if it came late.
    pub fn record(&mut self, id: CommandId, now: u64, error: Option<&SubmitError>) {
        if error == Some(&SubmitError::TimedOut) {
            return;
        }
        self.answers.0 += 1;
        self.silent_periods = 0;
        while let Some(&(oldest, submitted)) = self.window.front().filter(|(oldest, _)| *oldest <= id) {
            self.window.pop_front();
            if oldest == id && error.is_none() {
                let latency = now.saturating_sub(submitted);
                self.least_latency = Some(self.least_latency.map_or(latency, |least| least.min(latency)));
            }
        }
    }

    /// Removes the oldest request if it is stale. Call this until it returns `None` before calling
    /// [`pop_ready`](Backlog::pop_ready).
    pub fn pop_stale(&mut self, now: u64) -> Option<T> {
        let oldest = self.waiting.front()?;
        // After a whole timeout without an answer nothing waits. Probes then have their full time, which a cluster with
        // a long latency needs.
        let is_silent = self.silent_periods > PERIODS_PER_TIMEOUT;
        let spare = oldest.timeout.saturating_sub(self.least_latency.unwrap_or(0));
        if !is_silent && now.saturating_sub(oldest.sent) < spare / 2 {
            return None;
        }
        self.waiting.pop_front().map(|waiting| waiting.request)
    }

    /// Removes the oldest request if it may be submitted now.
    pub fn pop_ready(&mut self, now: u64) -> Option<T> {
        let &Waiting { id, timeout, .. } = self.waiting.front()?;
        if !self.admit(id, now, timeout) {
            return None;
        }
        self.waiting.pop_front().map(|waiting| waiting.request)
    }

    /// Returns whether no request is waiting.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a request to the window. Returns `false` if there is no room.
    fn admit(&mut self, id: CommandId, now: u64, timeout: u64) -> bool {
        let period = (timeout / PERIODS_PER_TIMEOUT).max(1);
        if now.saturating_sub(self.period_start) >= period {
            (self.period_start, self.answers) = (now, (0, self.answers.0));
            self.silent_periods += 1;
        }
        let least = if now < self.overloaded_until { OVERLOADED_WINDOW } else { USUAL_WINDOW };
        let is_full = self.window.len() >= least && {
            let periods = 1.0 + self.least_latency.unwrap_or(0) as f64 / period as f64;
            self.window.len() as f64 >= periods * self.answers.0.max(self.answers.1) as f64
        };
        if is_full && now.saturating_sub(self.last_submission) < PROBE_INTERVAL_NS {
            return false;
        }
        self.window.push_back((id, now));
        self.last_submission = now;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const TIMEOUT: u64 = 1_000_000_000;
    const FULL: u64 = USUAL_WINDOW as u64;

    /// Offers requests, and returns how many of them may be submitted at once.
    fn offer(backlog: &mut Backlog<u64>, ids: Range<u64>, now: u64) -> u64 {
        ids.filter_map(|id| backlog.offer(CommandId(id), now, TIMEOUT, id)).count() as u64
    }

    fn ready(backlog: &mut Backlog<u64>, now: u64) -> Vec<u64> {
        std::iter::from_fn(|| backlog.pop_ready(now)).collect()
    }

    #[test]
    fn answers_make_room_and_timeouts_do_not() {
        let mut backlog = Backlog::default();
        assert_eq!(offer(&mut backlog, 0..FULL + 9, 0), FULL);
        backlog.record(CommandId(FULL - 1), 0, Some(&SubmitError::TimedOut));
        assert_eq!(backlog.pop_ready(1), None);
        // Three requests fewer than the window of an overloaded cluster remain unanswered.
        backlog.record(CommandId(FULL - OVERLOADED_WINDOW as u64 + 2), 0, None);
        assert_eq!(offer(&mut backlog, FULL + 9..FULL + 10, 1), 0, "older requests go first");
        assert_eq!(ready(&mut backlog, 1), [FULL, FULL + 1, FULL + 2]);
    }

    #[test]
    fn an_answer_to_a_probe_empties_a_window_of_lost_requests() {
        let mut backlog = Backlog::default();
        offer(&mut backlog, 0..FULL + 3, 0);
        assert_eq!(ready(&mut backlog, PROBE_INTERVAL_NS), [FULL]);
        backlog.record(CommandId(FULL), PROBE_INTERVAL_NS, None);
        assert_eq!(ready(&mut backlog, PROBE_INTERVAL_NS), [FULL + 1, FULL + 2]);
    }

    #[test]
    fn requests_are_stale_after_half_of_their_timeout() {
        let mut backlog = Backlog::default();
        offer(&mut backlog, 0..FULL + 1, 0);
        assert_eq!(backlog.pop_stale(TIMEOUT / 2 - 1), None);
        assert_eq!(backlog.pop_stale(TIMEOUT / 2), Some(FULL));
        assert!(backlog.is_empty());
    }

    #[test]
    fn a_cluster_that_stays_silent_is_probed_with_new_requests() {
        let mut backlog = Backlog::default();
        offer(&mut backlog, 0..FULL, 0);
        let mut ages = Vec::new();
        for now in (1..=2 * TIMEOUT).step_by(1_000_000) {
            let probe = backlog.offer(CommandId(FULL + now), now, TIMEOUT, now);
            while backlog.pop_stale(now).is_some() {}
            ages.extend(probe.or_else(|| backlog.pop_ready(now)).map(|sent| now - sent));
        }
        assert_eq!((ages.len(), ages.last()), (199, Some(&0)));
    }

    #[test]
    fn the_window_follows_the_rate_of_answers() {
        for (periods, window) in [(0, 3 * FULL), (1, 3 * FULL), (2, FULL)] {
            let mut backlog = Backlog::default();
            for id in 0..3 * FULL + periods {
                let now = (id + 1).saturating_sub(3 * FULL) * TIMEOUT / 4;
                assert_eq!(offer(&mut backlog, id..id + 1, now), 1);
                backlog.record(CommandId(id), now, None);
            }
            assert_eq!(offer(&mut backlog, 4 * FULL..9 * FULL, periods * TIMEOUT / 4), window);
        }
    }
}
