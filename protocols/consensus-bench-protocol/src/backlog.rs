//! Keeps an overload in front of a cluster. Requests that pile up inside a library cannot be withdrawn, so it would
//! work on them long after their clients have given up, while its own messages wait.
//!
//! The rule is on the clients' side, so it is the same for every kind of cluster, and the replicas of a Byzantine
//! protocol all receive the same requests.

use std::collections::VecDeque;

use crate::command::CommandId;
use crate::request::SubmitError;

/// The number of unanswered requests below which no cluster becomes overloaded.
const USUAL_WINDOW: usize = 4096;
/// The number of unanswered requests that an overloaded cluster may have whatever its rate.
const OVERLOADED_WINDOW: usize = 16;
/// A cluster is silent if it leaves a request unanswered, and answers no other, for this part of the timeout.
const SILENCES_PER_TIMEOUT: u64 = 8;
/// The number of periods, in which answers are counted, per timeout.
const PERIODS_PER_TIMEOUT: u64 = 4;
/// The time after which one request is submitted despite a full window. All requests in the window may be lost, as at
/// a paused leader, and only an answer can show that the cluster works again.
const PROBE_INTERVAL_NS: u64 = 10_000_000;

/// The requests that wait for room in a cluster. Times are in nanoseconds, in either clock.
///
/// Nothing waits until a cluster with 4,096 unanswered requests is *overloaded*. That happens when one of them times
/// out, or when just after an answer more requests are overdue than the cluster answers in a quarter of the timeout. A
/// request is overdue after the shortest response time since the last silence. A silence is no overload: it is an outage,
/// or the step to slower links or disks.
///
/// The *window* of an overloaded cluster holds as many requests as it answers in its shortest response time and a quarter
/// of the timeout. A request leaves the window when it or a later request is answered. A timeout makes no room, because
/// the cluster may still be working on the request. A request that has waited for half of the time that its answer leaves
/// is *stale*, and is never submitted. The overload ends when nothing has had to wait for one timeout.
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
    /// The same since the last silence.
    recent_latency: Option<u64>,
    last_answer: u64,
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
            recent_latency: None,
            last_answer: 0,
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
        self.last_answer = now;
        while let Some(&(oldest, submitted)) = self.window.front().filter(|(oldest, _)| *oldest <= id) {
            self.window.pop_front();
            if oldest == id && error.is_none() {
                let latency = now.saturating_sub(submitted);
                for least in [&mut self.least_latency, &mut self.recent_latency] {
                    *least = Some(least.map_or(latency, |least| least.min(latency)));
                }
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
        let spare = oldest.timeout.saturating_sub(self.base_latency(oldest.timeout));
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
        let answers = self.answers.0.max(self.answers.1);
        let is_full = (now < self.overloaded_until || self.falls_behind(now, timeout, answers)) && {
            let periods = 1.0 + self.base_latency(timeout) as f64 / period as f64;
            self.window.len() >= OVERLOADED_WINDOW.max((periods * answers as f64) as usize)
        };
        // An overload begins even if its first request is a probe.
        if is_full && now >= self.overloaded_until {
            self.overloaded_until = now.saturating_add(timeout);
        }
        if is_full && now.saturating_sub(self.last_submission) < PROBE_INTERVAL_NS {
            return false;
        }
        self.window.push_back((id, now));
        self.last_submission = now;
        true
    }

    /// Returns whether a cluster becomes overloaded that gives this many `answers` in a period.
    fn falls_behind(&mut self, now: u64, timeout: u64, answers: usize) -> bool {
        let Some(&(_, oldest)) = self.window.front() else { return false };
        if now.saturating_sub(oldest.max(self.last_answer)) >= timeout / SILENCES_PER_TIMEOUT {
            self.recent_latency = None;
        }
        let older_than =
            |age: u64| self.window.partition_point(|&(_, submitted)| now.saturating_sub(submitted) >= age);
        // Between two batches of answers, requests are overdue even in a cluster that keeps up.
        let usual = self.recent_latency.filter(|_| self.last_answer >= self.last_submission);
        self.window.len() >= USUAL_WINDOW
            && (older_than(timeout) > 0 || usual.is_some_and(|usual| older_than(usual) >= answers))
    }

    /// Returns the part of a response time that is no queueing. A recent one may include the queue after an outage, so
    /// it counts for at most half of the timeout.
    fn base_latency(&self, timeout: u64) -> u64 {
        self.least_latency.unwrap_or(0).max(self.recent_latency.unwrap_or(0).min(timeout / 2))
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

    /// Returns the backlog of a cluster that has answered one request at once.
    fn answering() -> Backlog<u64> {
        let mut backlog = Backlog::default();
        offer(&mut backlog, 0..1, 0);
        backlog.record(CommandId(0), 0, None);
        backlog
    }

    /// Runs a cluster that serves 50,000 requests per second in order for ten seconds. `load` gives the requests of each
    /// millisecond, and `delay_ms` the time that one takes besides. Returns how many requests had to wait, and the most
    /// milliseconds that one spent in the cluster.
    fn modelled(load: impl Fn(u64) -> u64, delay_ms: impl Fn(u64) -> u64) -> (u64, u64) {
        const MS: u64 = 1_000_000;
        let mut backlog = Backlog::default();
        let mut inside = VecDeque::new();
        let mut next = 0;
        let mut waited = 0;
        let mut longest = 0;
        for ms in 0..10_000 {
            for _ in 0..50 {
                let Some(&(id, since)) = inside.front().filter(|&&(_, since)| ms >= since + delay_ms(since))
                else {
                    break;
                };
                inside.pop_front();
                backlog.record(CommandId(id), ms * MS, None);
                longest = longest.max(ms - since);
            }
            while backlog.pop_stale(ms * MS).is_some() {}
            inside.extend(ready(&mut backlog, ms * MS).into_iter().map(|id| (id, ms)));
            for id in next..next + load(ms) {
                match backlog.offer(CommandId(id), ms * MS, TIMEOUT, id) {
                    Some(id) => inside.push_back((id, ms)),
                    None => waited += 1,
                }
            }
            next += load(ms);
        }
        (waited, longest)
    }

    #[test]
    fn nothing_waits_for_a_cluster_that_answers_in_time() {
        let from = |before, after| move |ms| if ms < 2_000 { before } else { after };
        assert_eq!(modelled(|_| 20, from(1, 400)), (0, 400), "slower links");
        assert_eq!(modelled(from(1, 40), |_| 600), (0, 600), "more load on long links");
        assert_eq!(modelled(|_| 20, |ms| if ms == 2_000 { 900 } else { 1 }), (0, 900), "an outage");
        assert_eq!(modelled(|_| 20, |ms| if ms < 2_000 { 1 } else { 600 - ms % 300 }).0, 0, "slow flushes");
    }

    #[test]
    fn an_overload_stays_outside_and_is_answered_in_time() {
        for (delay_ms, most_ms) in [(1, 300), (100, 700)] {
            let (waited, longest) = modelled(|ms| if ms < 2_000 { 20 } else { 200 }, |_| delay_ms);
            assert!(waited > 1_000_000 && longest <= most_ms, "{waited} waited, {longest} ms");
        }
    }

    #[test]
    fn an_overload_is_noticed_after_a_pause_of_the_clients() {
        let mut backlog = Backlog::default();
        offer(&mut backlog, 0..2 * FULL, 0);
        backlog.record(CommandId(0), PROBE_INTERVAL_NS, None);
        assert_eq!(offer(&mut backlog, 2 * FULL..3 * FULL, 2 * PROBE_INTERVAL_NS), 1);
    }

    fn ready(backlog: &mut Backlog<u64>, now: u64) -> Vec<u64> {
        std::iter::from_fn(|| backlog.pop_ready(now)).collect()
    }

    #[test]
    fn answers_make_room_and_timeouts_do_not() {
        let mut backlog = answering();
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
        let mut backlog = answering();
        offer(&mut backlog, 0..FULL + 3, 0);
        assert_eq!(ready(&mut backlog, PROBE_INTERVAL_NS), [FULL]);
        backlog.record(CommandId(FULL), PROBE_INTERVAL_NS, None);
        assert_eq!(ready(&mut backlog, PROBE_INTERVAL_NS), [FULL + 1, FULL + 2]);
    }

    #[test]
    fn requests_are_stale_after_half_of_their_timeout() {
        let mut backlog = answering();
        offer(&mut backlog, 0..FULL + 1, 0);
        assert_eq!(backlog.pop_stale(TIMEOUT / 2 - 1), None);
        assert_eq!(backlog.pop_stale(TIMEOUT / 2), Some(FULL));
        assert!(backlog.is_empty());
    }

    #[test]
    fn a_cluster_that_stays_silent_is_probed_with_new_requests() {
        let mut backlog = answering();
        offer(&mut backlog, 0..FULL + 1, 0);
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
