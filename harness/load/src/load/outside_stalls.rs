//! Records the response times of the requests that no machine stall affected. A stall is known only after all control
//! threads have woken up again, so requests that have ended are buffered until then.

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use crate::machine::stalls::{Stalls, is_mostly_stalled};
use crate::recorder::new_histogram;

/// The number of buffered requests that are processed together, to keep the cost per request low.
const BATCH_SIZE: usize = 512;

/// The response times outside stalls in one window of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutsideStalls {
    /// The response times of the requests that no stall affected.
    #[serde(with = "crate::recorder::encoded")]
    pub response: Histogram<u64>,
    /// The number of requests that were excluded because a stall affected them.
    pub left_out: u64,
    #[serde(skip)]
    waiting: Vec<Response>,
}

/// A request that has ended, with its due time, its end and the response time to record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Response {
    pub(super) intended_ns: u64,
    pub(super) ended_ns: u64,
    pub(super) response_ns: u64,
    pub(super) acknowledged: bool,
}

impl OutsideStalls {
    /// Creates an empty window for requests with this timeout.
    pub(super) fn new(timeout: Duration) -> Self {
        OutsideStalls {
            response: new_histogram(timeout),
            left_out: 0,
            waiting: Vec::with_capacity(2 * BATCH_SIZE),
        }
    }

    fn record(&mut self, response: Response, stalls: &Stalls) {
        self.waiting.push(response);
        if self.waiting.len().is_multiple_of(BATCH_SIZE) {
            self.classify_until(stalls, stalls.known_until_ns());
        }
    }

    /// Classifies the requests that ended by `known_until_ns`. The buffer is ordered by end time, so later requests are
    /// not scanned. Their number is unbounded while a control thread gets no core.
    fn classify_until(&mut self, stalls: &Stalls, known_until_ns: u64) {
        let known = self.waiting.iter().take_while(|one| one.ended_ns <= known_until_ns).count();
        let Some(first) = self.waiting[..known].iter().map(|one| one.intended_ns).min() else { return };
        let recent = stalls.ending_after(first);
        for one in self.waiting.drain(..known) {
            // Failures are always recorded, even during a stall, so that failing cannot improve a percentile.
            if one.acknowledged && is_mostly_stalled(&recent, one.intended_ns, one.ended_ns) {
                self.left_out += 1;
            } else {
                self.response.saturating_record(one.response_ns);
            }
        }
    }
}

/// The recording windows of a run, into which the tracker enters every request.
#[derive(Debug)]
pub(super) struct StallWindows {
    stalls: Arc<Stalls>,
    timeout: Duration,
    /// The windows so far. The last is the current window.
    windows: Vec<OutsideStalls>,
    /// Preallocated windows, so that no window begins with a page fault.
    spare: Vec<OutsideStalls>,
}

impl StallWindows {
    pub(super) fn new(stalls: Arc<Stalls>, timeout: Duration) -> Self {
        StallWindows { stalls, timeout, windows: vec![OutsideStalls::new(timeout)], spare: Vec::new() }
    }

    pub(super) fn record(&mut self, response: Response) {
        if let Some(window) = self.windows.last_mut() {
            window.record(response, &self.stalls);
        }
    }

    /// Preallocates `count` windows.
    pub(super) fn reserve(&mut self, count: usize) {
        self.spare.resize_with(count, || OutsideStalls::new(self.timeout));
    }

    pub(super) fn start_window(&mut self) {
        let next = self.spare.pop().unwrap_or_else(|| OutsideStalls::new(self.timeout));
        self.windows.push(next);
    }

    /// Takes all windows except the current one. The caller must first wait until all stalls in them are known.
    pub(super) fn take(&mut self) -> Vec<OutsideStalls> {
        let present = self.windows.len().saturating_sub(1);
        let mut ended: Vec<OutsideStalls> = self.windows.drain(..present).collect();
        ended.iter_mut().for_each(|window| window.classify_until(&self.stalls, u64::MAX));
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::stalls::WakeUp;

    const MS: u64 = 1_000_000;

    fn wake_up(due_ns: u64, now_ns: u64) -> WakeUp {
        WakeUp { due_ns, now_ns, ..WakeUp::default() }
    }

    #[test]
    fn requests_affected_by_a_stall_are_counted_separately() {
        let stalls = Arc::new(Stalls::new(1));
        let mut windows = StallWindows::new(stalls.clone(), Duration::from_secs(1));
        for wake in 1..=50 {
            stalls.record_wake_up(0, wake_up(wake * MS, wake * MS + 20_000));
        }
        let request = |from_ms: u64, took_ns: u64| Response {
            intended_ns: from_ms * MS,
            ended_ns: from_ms * MS + took_ns,
            response_ns: took_ns,
            acknowledged: true,
        };
        // This request ends during a stall that the control thread has not reported yet.
        windows.record(request(51, 2 * MS));
        windows.record(request(40, 50_000));
        // The first of these requests was slow regardless of the stall, and the second failed.
        windows.record(request(40, 20 * MS));
        windows.record(Response { acknowledged: false, ..request(51, 2 * MS) });
        windows.start_window();
        windows.record(request(60, 70_000));
        stalls.record_wake_up(0, wake_up(51 * MS, 55 * MS));
        windows.start_window();
        let found = windows.take();
        let counts: Vec<(u64, u64)> =
            found.iter().map(|window| (window.response.len(), window.left_out)).collect();
        assert_eq!(counts, [(3, 1), (1, 0)]);
        assert!(windows.take().is_empty());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn requests_do_not_pile_up_once_the_watch_has_ended() {
        let watch =
            crate::machine::stall_watch::StallWatch::start(&crate::pacer::Pacer::start(), None).unwrap();
        let mut windows = StallWindows::new(watch.stalls().clone(), Duration::from_secs(1));
        drop(watch);
        let next_day_ns = 86_400_000 * MS;
        for _ in 0..10 * BATCH_SIZE {
            let intended_ns = next_day_ns;
            let ended_ns = next_day_ns + 9;
            windows.record(Response { intended_ns, ended_ns, response_ns: 9, acknowledged: true });
        }
        assert_eq!(
            (windows.windows[0].waiting.len(), windows.windows[0].response.len()),
            (0, 10 * BATCH_SIZE as u64)
        );
    }

    #[test]
    fn buffered_requests_are_processed_before_the_window_ends() {
        let stalls = Arc::new(Stalls::new(1));
        let mut windows = StallWindows::new(stalls.clone(), Duration::from_secs(1));
        for request in 0..10 * BATCH_SIZE as u64 {
            stalls.record_wake_up(0, wake_up(request * MS, request * MS + 20_000));
            windows.record(Response {
                intended_ns: request * MS,
                ended_ns: request * MS + 9,
                response_ns: 9,
                acknowledged: true,
            });
        }
        assert!(windows.windows[0].waiting.len() <= BATCH_SIZE);
        assert!(windows.windows[0].response.len() >= 9 * BATCH_SIZE as u64);
    }
}
