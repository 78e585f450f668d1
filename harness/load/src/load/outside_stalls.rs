//! Response times of requests to which the machine's stalls did not matter. Whether one did is known only a little after the
//! request ended, when all control threads have woken up again; until then it waits here.

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use crate::machine::stalls::{Stalls, matter};
use crate::recorder::response_times;

/// Requests that wait are looked at in portions, so that each costs next to nothing.
const PORTION: usize = 512;

/// What was recorded in one window of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutsideStalls {
    /// Of those to which no stall mattered.
    #[serde(with = "crate::recorder::encoded")]
    pub response: Histogram<u64>,
    /// Those that were under way during one that did.
    pub left_out: u64,
    #[serde(skip)]
    waiting: Vec<Response>,
}

/// A request that ended: when it was due, when it ended, and the response time that counts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Response {
    pub(super) intended_ns: u64,
    pub(super) ended_ns: u64,
    pub(super) counts_as_ns: u64,
    pub(super) acknowledged: bool,
}

impl OutsideStalls {
    /// Nothing yet, of requests with this time-out.
    pub(super) fn new(timeout: Duration) -> Self {
        OutsideStalls {
            response: response_times(timeout),
            left_out: 0,
            waiting: Vec::with_capacity(2 * PORTION),
        }
    }

    fn enter(&mut self, response: Response, stalls: &Stalls) {
        self.waiting.push(response);
        if self.waiting.len().is_multiple_of(PORTION) {
            self.settle(stalls, stalls.known_until_ns());
        }
    }

    /// Decides about those that ended before all stalls were known. Requests wait in the order in which they ended, so
    /// those that have to go on waiting are not looked at: their number has no limit while a control thread gets no core.
    fn settle(&mut self, stalls: &Stalls, known_until_ns: u64) {
        let known = self.waiting.iter().take_while(|one| one.ended_ns <= known_until_ns).count();
        let Some(first) = self.waiting[..known].iter().map(|one| one.intended_ns).min() else { return };
        let recent = stalls.after(first);
        for one in self.waiting.drain(..known) {
            // Failing must not improve a percentile, whatever the machine did.
            if one.acknowledged && matter(&recent, one.intended_ns, one.ended_ns) {
                self.left_out += 1;
            } else {
                self.response.saturating_record(one.counts_as_ns);
            }
        }
    }
}

/// The windows of a run, for the book that enters every request.
#[derive(Debug)]
pub(super) struct Windows {
    stalls: Arc<Stalls>,
    timeout: Duration,
    /// The last is the present one.
    windows: Vec<OutsideStalls>,
    /// Made ahead: a window must not begin with a page fault.
    spare: Vec<OutsideStalls>,
}

impl Windows {
    pub(super) fn new(stalls: Arc<Stalls>, timeout: Duration) -> Self {
        Windows { stalls, timeout, windows: vec![OutsideStalls::new(timeout)], spare: Vec::new() }
    }

    pub(super) fn enter(&mut self, response: Response) {
        if let Some(window) = self.windows.last_mut() {
            window.enter(response, &self.stalls);
        }
    }

    /// Makes room for this many windows.
    pub(super) fn reserve(&mut self, count: usize) {
        self.spare.resize_with(count, || OutsideStalls::new(self.timeout));
    }

    pub(super) fn turn(&mut self) {
        let next = self.spare.pop().unwrap_or_else(|| OutsideStalls::new(self.timeout));
        self.windows.push(next);
    }

    /// All windows but the present one. The caller waits until all stalls are known that touch them.
    pub(super) fn take(&mut self) -> Vec<OutsideStalls> {
        let present = self.windows.len().saturating_sub(1);
        let mut ended: Vec<OutsideStalls> = self.windows.drain(..present).collect();
        ended.iter_mut().for_each(|window| window.settle(&self.stalls, u64::MAX));
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::stalls::WakeUp;

    const MS: u64 = 1_000_000;

    fn woke(due_ns: u64, now_ns: u64) -> WakeUp {
        WakeUp { due_ns, now_ns, ..WakeUp::default() }
    }

    #[test]
    fn requests_under_way_during_a_stall_are_counted_apart() {
        let stalls = Arc::new(Stalls::new(1));
        let mut windows = Windows::new(stalls.clone(), Duration::from_secs(1));
        for wake in 1..=50 {
            stalls.woke(0, woke(wake * MS, wake * MS + 20_000));
        }
        let request = |from_ms: u64, took_ns: u64| Response {
            intended_ns: from_ms * MS,
            ended_ns: from_ms * MS + took_ns,
            counts_as_ns: took_ns,
            acknowledged: true,
        };
        // Ends before the control thread has woken from the stall that it fell into.
        windows.enter(request(51, 2 * MS));
        windows.enter(request(40, 50_000));
        // The one was slow by itself, and the other failed.
        windows.enter(request(40, 20 * MS));
        windows.enter(Response { acknowledged: false, ..request(51, 2 * MS) });
        windows.turn();
        windows.enter(request(60, 70_000));
        stalls.woke(0, woke(51 * MS, 55 * MS));
        windows.turn();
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
        let mut windows = Windows::new(watch.stalls().clone(), Duration::from_secs(1));
        drop(watch);
        let next_day_ns = 86_400_000 * MS;
        for _ in 0..10 * PORTION {
            let (intended_ns, ended_ns) = (next_day_ns, next_day_ns + 9);
            windows.enter(Response { intended_ns, ended_ns, counts_as_ns: 9, acknowledged: true });
        }
        assert_eq!(
            (windows.windows[0].waiting.len(), windows.windows[0].response.len()),
            (0, 10 * PORTION as u64)
        );
    }

    #[test]
    fn many_requests_do_not_wait_for_the_end() {
        let stalls = Arc::new(Stalls::new(1));
        let mut windows = Windows::new(stalls.clone(), Duration::from_secs(1));
        for request in 0..10 * PORTION as u64 {
            stalls.woke(0, woke(request * MS, request * MS + 20_000));
            windows.enter(Response {
                intended_ns: request * MS,
                ended_ns: request * MS + 9,
                counts_as_ns: 9,
                acknowledged: true,
            });
        }
        assert!(windows.windows[0].waiting.len() <= PORTION);
        assert!(windows.windows[0].response.len() >= 9 * PORTION as u64);
    }
}
