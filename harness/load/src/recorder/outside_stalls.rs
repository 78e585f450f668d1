//! Records the response times of the requests that no machine stall affected. A stall is known only after all control
//! threads have woken up again, so requests that have ended are buffered until then.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::{PackedHistogram, new_histogram};
use crate::ledger::RequestEnd;
use crate::machine::stalls::{Stalls, is_mostly_stalled};

/// The number of buffered requests that are processed together, to keep the cost per request low.
const BATCH_SIZE: usize = 512;

/// The response times outside stalls in one window of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutsideStalls {
    /// The response times of the requests that no stall affected.
    pub response: PackedHistogram,
    /// The number of requests that were excluded because a stall affected them.
    pub left_out: u64,
}

impl OutsideStalls {
    pub(super) fn add(&mut self, other: &OutsideStalls) {
        self.response.add(&other.response);
        self.left_out += other.left_out;
    }
}

/// Sorts the requests of a window by whether a stall affected them.
#[derive(Clone, Debug)]
pub(crate) struct StallFilter {
    /// The response times of the requests that no stall affected.
    response: Histogram<u64>,
    waiting: Vec<RequestEnd>,
    /// The response times of the excluded requests.
    stalled_ns: Vec<u64>,
}

impl StallFilter {
    /// Creates an empty window for requests with this timeout.
    pub(crate) fn new(timeout: Duration) -> Self {
        StallFilter {
            response: new_histogram(timeout),
            stalled_ns: Vec::new(),
            waiting: Vec::with_capacity(2 * BATCH_SIZE),
        }
    }

    /// Returns whether all stalls are known up to the ends of the requests so far.
    pub(crate) fn can_finish(&self, stalls: &Stalls) -> bool {
        let known_until_ns = stalls.known_until_ns();
        self.waiting.iter().all(|one| one.ended_ns <= known_until_ns)
    }

    pub(crate) fn record(&mut self, end: RequestEnd, stalls: &Stalls) {
        self.waiting.push(end);
        if self.waiting.len().is_multiple_of(BATCH_SIZE) {
            self.classify_until(stalls, stalls.known_until_ns());
        }
    }

    /// Classifies all remaining requests. The caller must first wait until all stalls up to their ends are known.
    pub(crate) fn finish(mut self, stalls: &Stalls) -> OutsideStalls {
        self.classify_until(stalls, u64::MAX);
        let left_out = self.stalled_ns.len() as u64;
        self.restore_shares();
        OutsideStalls { response: PackedHistogram::of(&self.response), left_out }
    }

    /// Thins out the slow requests, whose share has grown because only faster ones were excluded.
    ///
    /// An excluded request would have taken less than it did, so it stands for the remaining requests below its time,
    /// and for none above. This is the estimator of Kaplan and Meier (1958) for times that are censored from the left.
    fn restore_shares(&mut self) {
        let mut stalled_ns = std::mem::take(&mut self.stalled_ns);
        stalled_ns.sort_unstable();
        let recorded = self.response.iter_recorded();
        let steps: Vec<_> = recorded.map(|step| (step.value_iterated_to(), step.count_at_value())).collect();
        let kept = self.response.len();
        self.response.reset();
        let mut unseen = kept;
        let mut placed = 0;
        // The share of the requests that are faster than those seen so far.
        let mut faster = 1.0;
        for (ns, count) in steps.into_iter().rev() {
            let at_risk = unseen + stalled_ns.partition_point(|&stalled| stalled <= ns) as u64;
            unseen -= count;
            faster *= if unseen == 0 { 0.0 } else { 1.0 - count as f64 / at_risk as f64 };
            let total = ((1.0 - faster) * kept as f64).round() as u64;
            if total > placed {
                self.response.saturating_record_n(ns, total - placed);
                placed = total;
            }
        }
    }

    /// Classifies the requests that ended by `known_until_ns`. The buffer is ordered by end time, so later requests are
    /// not scanned. Their number is unbounded while a control thread gets no core.
    fn classify_until(&mut self, stalls: &Stalls, known_until_ns: u64) {
        let known = self.waiting.iter().take_while(|one| one.ended_ns <= known_until_ns).count();
        let Some(first) = self.waiting[..known].iter().map(|one| one.due_ns).min() else { return };
        let recent = stalls.ending_after(first);
        for one in self.waiting.drain(..known) {
            // Failures are always recorded, even during a stall, so that failing cannot improve a percentile.
            if one.is_answered() && is_mostly_stalled(&recent, one.due_ns, one.ended_ns) {
                self.stalled_ns.push(one.response_ns);
            } else {
                self.response.saturating_record(one.response_ns);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::SubmitError;

    use super::*;
    use crate::machine::stalls::WakeUp;

    const MS: u64 = 1_000_000;

    fn wake_up(due_ns: u64, now_ns: u64) -> WakeUp {
        WakeUp { due_ns, now_ns, ..WakeUp::default() }
    }

    #[test]
    fn requests_affected_by_a_stall_are_counted_separately() {
        let stalls = Stalls::new(1);
        let mut windows = [(); 2].map(|()| StallFilter::new(Duration::from_secs(1)));
        for wake in 1..=50 {
            stalls.record_wake_up(0, wake_up(wake * MS, wake * MS + 20_000));
        }
        let request = |from_ms: u64, took_ns: u64| RequestEnd::answered(from_ms * MS, from_ms * MS + took_ns);
        // This request ends during a stall that the control thread has not reported yet.
        windows[0].record(request(51, 2 * MS), &stalls);
        windows[0].record(request(40, 50_000), &stalls);
        // The first of these requests was slow regardless of the stall, and the second failed.
        windows[0].record(request(40, 20 * MS), &stalls);
        windows[0].record(RequestEnd::new(51 * MS, 51 * MS, 53 * MS, Err(SubmitError::Lost), None), &stalls);
        windows[1].record(request(60, 70_000), &stalls);
        stalls.record_wake_up(0, wake_up(51 * MS, 55 * MS));
        let windows = windows.map(|window| window.finish(&stalls));
        assert_eq!(windows.map(|window| (window.response.len(), window.left_out)), [(3, 1), (1, 0)]);
    }

    #[test]
    fn excluding_fast_requests_does_not_raise_the_share_of_a_tail() {
        let stalls = Stalls::new(1);
        for wake in 1..=50 {
            stalls.record_wake_up(0, wake_up(wake * MS, wake * MS + 20_000));
        }
        stalls.record_wake_up(0, wake_up(51 * MS, 55 * MS));
        let mut window = StallFilter::new(Duration::from_secs(1));
        for (count, due_ns, took_ns) in
            [(300, 52 * MS, 3 * MS), (660, 60 * MS, 50_000), (40, 60 * MS, 500 * MS)]
        {
            (0..count).for_each(|_| window.record(RequestEnd::answered(due_ns, due_ns + took_ns), &stalls));
        }
        let window = window.finish(&stalls);
        assert_eq!((window.response.len(), window.left_out), (700, 300));
        assert_eq!(window.response.unpack().count_between(MS, 1_000 * MS), 28, "4 % of 700");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn requests_do_not_pile_up_once_the_watch_has_ended() {
        use crate::machine::stall_watch::{StallWatch, SystemClock};

        let watch =
            StallWatch::start(&crate::pacer::Pacer::start(), None, &SystemClock::ThisProcess).unwrap();
        let stalls = watch.stalls().clone();
        drop(watch);
        let mut window = StallFilter::new(Duration::from_secs(1));
        let next_day_ns = 86_400_000 * MS;
        for _ in 0..10 * BATCH_SIZE {
            window.record(RequestEnd::answered(next_day_ns, next_day_ns + 9), &stalls);
        }
        assert_eq!((window.waiting.len(), window.response.len()), (0, 10 * BATCH_SIZE as u64));
    }

    #[test]
    fn buffered_requests_are_processed_before_the_window_ends() {
        let stalls = Stalls::new(1);
        let mut window = StallFilter::new(Duration::from_secs(1));
        for request in 0..10 * BATCH_SIZE as u64 {
            stalls.record_wake_up(0, wake_up(request * MS, request * MS + 20_000));
            window.record(RequestEnd::answered(request * MS, request * MS + 9), &stalls);
        }
        assert!(window.waiting.len() <= BATCH_SIZE);
        assert!(window.response.len() >= 9 * BATCH_SIZE as u64);
    }
}
