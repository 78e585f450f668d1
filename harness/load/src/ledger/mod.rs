//! The ledger of requests, which every runner keeps: in real and in virtual time, in open and in closed loops.
//!
//! A request belongs to the window in which it was due, however late it ends, and it ends as answered, failed or timed
//! out. A rate counts the answers that arrived during a window. Counting a request where it ends instead would move the
//! slowest requests out of every window. wrk2 keeps its times in the same way.

mod batches;
mod request;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use protocol_core::SubmitError;

pub(crate) use batches::BatchLedger;
pub use batches::Waits;
pub use request::{RequestEnd, RequestOutcome};
pub use tally::{Counts, ExactTimes, MIN_SUCCESS_FOR_P99, Summary, Tally, Times};

/// The record of a window: the tally of its requests, and whatever else its runner keeps of them.
pub trait Window {
    /// The form of the response times.
    type Times: Times;

    /// Returns the tally.
    fn tally(&mut self) -> &mut Tally<Self::Times>;
}

impl<T: Times> Window for Tally<T> {
    type Times = T;

    fn tally(&mut self) -> &mut Tally<T> {
        self
    }
}

/// The number of a window in its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowId(usize);

/// The requests of one load. They have consecutive numbers, and are entered in the order in which they are due.
#[derive(Debug)]
pub struct Ledger<W> {
    timeout_ns: Option<u64>,
    /// The requests from the oldest open one on, with `None` for those that have ended.
    requests: VecDeque<Option<OpenRequest>>,
    first_request: u64,
    /// The windows from the oldest that was not taken on, with `None` for those without a record. The last is current.
    windows: VecDeque<Option<W>>,
    first_window: usize,
    total: Counts,
}

#[derive(Clone, Copy, Debug)]
struct OpenRequest {
    due_ns: u64,
    sent_ns: u64,
    window: WindowId,
}

/// A request that has just ended.
pub struct Ended<'a, W> {
    /// Its outcome and times.
    pub end: RequestEnd,
    /// The time at which it was sent.
    pub sent_ns: u64,
    /// The window in which it was due, or `None` if that window keeps no record.
    pub window: Option<&'a mut W>,
}

impl<W: Window> Ledger<W> {
    /// Creates a ledger whose first request has this number. It begins with a window that keeps no record.
    pub fn new(timeout: Option<Duration>, first_request: u64) -> Self {
        Ledger {
            timeout_ns: timeout.map(|timeout| timeout.as_nanos() as u64),
            requests: VecDeque::new(),
            first_request,
            windows: VecDeque::from([None]),
            first_window: 0,
            total: Counts::default(),
        }
    }

    /// Ends the current window and begins the next, which keeps a record if it is given one.
    pub fn begin_window(&mut self, record: Option<W>) -> WindowId {
        self.windows.push_back(record);
        self.drop_taken_windows();
        self.current_id()
    }

    /// Returns the record of the current window.
    pub fn current(&mut self) -> Option<&mut W> {
        self.windows.back_mut()?.as_mut()
    }

    /// Returns the record of a window.
    pub(crate) fn window(&mut self, id: WindowId) -> Option<&mut W> {
        self.windows.get_mut(id.0.checked_sub(self.first_window)?)?.as_mut()
    }

    /// Returns whether requests of a window with a record are still open.
    pub fn is_open(&mut self, id: WindowId) -> bool {
        self.window(id).is_some_and(|window| window.tally().counts.open() > 0)
    }

    /// Takes the record of a window whose requests have all ended.
    ///
    /// # Panics
    /// If the window has no record or open requests.
    pub fn take(&mut self, id: WindowId) -> W {
        assert!(!self.is_open(id), "a window is read only after its last request has ended");
        self.discard(id).unwrap_or_else(|| unreachable!("a window's record is taken once"))
    }

    /// Removes the record of a window that nobody measures. Its requests still count in the [total](Self::total).
    pub(crate) fn discard(&mut self, id: WindowId) -> Option<W> {
        let record = self.windows.get_mut(id.0.checked_sub(self.first_window)?)?.take();
        self.drop_taken_windows();
        record
    }

    /// Returns the counts of all requests so far.
    pub fn total(&self) -> Counts {
        self.total
    }

    /// Returns the number that the next request gets.
    pub fn next_number(&self) -> u64 {
        self.first_request + self.requests.len() as u64
    }

    /// Returns how long the oldest open request has waited, or 0 if none is open.
    pub fn backlog_ns(&self, now_ns: u64) -> u64 {
        self.requests.front().copied().flatten().map_or(0, |oldest| now_ns.saturating_sub(oldest.due_ns))
    }

    /// Enters a request in the current window, and returns its number.
    pub fn send(&mut self, due_ns: u64, sent_ns: u64) -> u64 {
        let request = self.enter(due_ns, sent_ns, 1);
        self.requests.push_back(Some(request));
        self.next_number() - 1
    }

    /// Enters a request that is due but can't be sent. It fails at once, and gets no number.
    pub(crate) fn shed(&mut self, due_ns: u64, now_ns: u64) -> Ended<'_, W> {
        let request = self.enter(due_ns, now_ns, 1);
        self.end(request, 1, now_ns, Err(SubmitError::Unavailable))
    }

    /// Ends a request by its answer. Returns `None` if it has ended before, or is not of this ledger.
    pub fn answer(
        &mut self,
        number: u64,
        now_ns: u64,
        answer: Result<(), SubmitError>,
    ) -> Option<Ended<'_, W>> {
        let index = usize::try_from(number.checked_sub(self.first_request)?).ok()?;
        let request = self.requests.get_mut(index)?.take()?;
        while let Some(None) = self.requests.front() {
            self.requests.pop_front();
            self.first_request += 1;
        }
        Some(self.end(request, 1, now_ns, answer))
    }

    /// Returns the number of the oldest open request.
    pub fn oldest_open(&self) -> Option<u64> {
        self.requests.front().map(|_| self.first_request)
    }

    /// Returns the number of the oldest open request, if its time-out has passed.
    pub fn overdue(&self, now_ns: u64) -> Option<u64> {
        let waited_ns = now_ns.saturating_sub(self.requests.front()?.as_ref()?.sent_ns);
        self.oldest_open().filter(|_| self.timeout_ns.is_some_and(|timeout_ns| waited_ns > timeout_ns))
    }

    /// Returns the tally of a window so far, for a decision that can't wait for its last requests. These count as
    /// answered now, so the percentiles are lower bounds, and the success is an upper bound.
    pub fn so_far(&mut self, id: WindowId, now_ns: u64) -> Option<Tally<W::Times>>
    where
        W::Times: Clone,
    {
        let mut tally = self.window(id)?.tally().clone();
        let newest_first = self.requests.iter().rev().flatten();
        for request in newest_first.take_while(|one| one.window.0 >= id.0).filter(|one| one.window == id) {
            tally.end(&RequestEnd::answered(request.due_ns, now_ns));
        }
        Some(tally)
    }

    fn current_id(&self) -> WindowId {
        WindowId(self.first_window + self.windows.len() - 1)
    }

    /// Counts `count` equal requests as due in the current window.
    #[inline(always)]
    fn enter(&mut self, due_ns: u64, sent_ns: u64, count: u64) -> OpenRequest {
        self.total.due += count;
        if let Some(window) = self.current() {
            window.tally().counts.due += count;
        }
        OpenRequest { due_ns, sent_ns, window: self.current_id() }
    }

    /// Counts the end of `count` equal requests.
    #[inline(always)]
    fn end(
        &mut self,
        request: OpenRequest,
        count: u64,
        now_ns: u64,
        answer: Result<(), SubmitError>,
    ) -> Ended<'_, W> {
        let end = RequestEnd::new(request.due_ns, request.sent_ns, now_ns, answer, self.timeout_ns);
        self.total.end_all(end.outcome, count);
        if end.is_answered() {
            self.total.arrived += count;
            if let Some(window) = self.current() {
                window.tally().counts.arrived += count;
            }
        }

        let mut window = self.window(request.window);
        if let Some(window) = &mut window {
            window.tally().end_all(&end, count);
        }
        Ended { end, sent_ns: request.sent_ns, window }
    }

    fn drop_taken_windows(&mut self) {
        while self.windows.len() > 1 && self.windows[0].is_none() {
            self.windows.pop_front();
            self.first_window += 1;
        }
    }
}
