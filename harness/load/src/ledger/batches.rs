//! The ledger of a closed loop in real time, whose requests are sent and answered in batches.
//!
//! A commit can take 500 ns, so the loop can afford neither a reading of the clock nor an entry for each request. Requests
//! that were sent together and answered together have one response time, and are entered together.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::SubmitError;

use super::{Counts, Ledger, OpenRequest, RequestOutcome, Tally, Window, WindowId};

/// A ledger that keeps only the open requests, so that one slow request does not hold on to all later ones.
pub(crate) struct BatchLedger {
    ledger: Ledger<Record>,
    /// The open requests, in the order of their numbers.
    open: VecDeque<Batch>,
    /// The waits of the requests that have ended since this was last reset.
    pub(crate) waits: Waits,
}

/// Open requests with consecutive numbers that were sent together.
struct Batch {
    numbers: Range<u64>,
    request: OpenRequest,
}

/// The tally of a window. It is boxed because each of many idle groups has a ledger.
struct Record(Box<Tally<Histogram<u64>>>);

impl Window for Record {
    type Times = Histogram<u64>;

    fn tally(&mut self) -> &mut Tally<Histogram<u64>> {
        &mut self.0
    }
}

impl BatchLedger {
    pub(crate) fn new(timeout: Duration) -> Self {
        BatchLedger { ledger: Ledger::new(Some(timeout), 0), open: VecDeque::new(), waits: Waits::default() }
    }

    /// Returns the counts of all requests so far. The number of those due is the next request's number.
    #[inline]
    pub(crate) fn total(&self) -> Counts {
        self.ledger.total
    }

    /// Ends the current window and begins the next, which keeps a record if it is given one.
    pub(crate) fn begin_window(&mut self, record: Option<Tally<Histogram<u64>>>) -> WindowId {
        self.ledger.begin_window(record.map(|tally| Record(Box::new(tally))))
    }

    /// Returns whether requests of a window are still open.
    pub(crate) fn is_open(&mut self, id: WindowId) -> bool {
        self.ledger.is_open(id)
    }

    /// Removes the record of a window, which is complete unless the window [is open](Self::is_open).
    pub(crate) fn take(&mut self, id: WindowId) -> Option<Tally<Histogram<u64>>> {
        self.ledger.discard(id).map(|record| *record.0)
    }

    /// Enters `count` requests in the current window, and returns their numbers.
    #[inline]
    pub(crate) fn send(&mut self, count: u64, now_ns: u64) -> Range<u64> {
        let first = self.total().due;
        if count > 0 {
            let request = self.ledger.enter(now_ns, now_ns, count);
            self.open.push_back(Batch { numbers: first..first + count, request });
        }
        first..first + count
    }

    /// Ends those of these requests that are open. Returns the outcome of the oldest, or `None` if none was open.
    #[inline]
    pub(crate) fn answer(
        &mut self,
        mut numbers: Range<u64>,
        now_ns: u64,
        answer: Result<(), SubmitError>,
    ) -> Option<RequestOutcome> {
        let mut oldest = None;
        while let Some(Batch { numbers: ended, request }) = self.take_first_of(&numbers) {
            let count = ended.end - ended.start;
            let total = self.total();
            let overtaken = (total.due - total.open()) as i64 - ended.start as i64;
            self.waits.add(count, now_ns.saturating_sub(request.sent_ns), overtaken);

            let outcome = self.ledger.end(request, count, now_ns, answer).end.outcome;
            if outcome != RequestOutcome::Answered {
                self.waits.unanswered += count as f64;
            }
            oldest.get_or_insert(outcome);
            if ended.end == numbers.end {
                break;
            }
            numbers.start = ended.end;
        }
        oldest
    }

    /// Returns the oldest open requests, and the time at which they were sent.
    pub(crate) fn oldest(&self) -> Option<(Range<u64>, u64)> {
        self.open.front().map(|batch| (batch.numbers.clone(), batch.request.sent_ns))
    }

    /// Removes the first open requests among `numbers` that were sent together.
    #[inline]
    fn take_first_of(&mut self, numbers: &Range<u64>) -> Option<Batch> {
        // Most protocols answer in order.
        let front = &self.open.front()?.numbers;
        if front == numbers {
            return self.open.pop_front();
        }
        let index = if numbers.start < front.end {
            0
        } else {
            self.open.partition_point(|batch| batch.numbers.end <= numbers.start)
        };

        let batch = self.open.get_mut(index).filter(|batch| batch.numbers.start < numbers.end)?;
        let request = batch.request;
        let taken = batch.numbers.start.max(numbers.start)..batch.numbers.end.min(numbers.end);
        let before = batch.numbers.start..taken.start;
        let after = taken.end..batch.numbers.end;
        match (before.is_empty(), after.is_empty()) {
            (true, true) => drop(self.open.remove(index)),
            (true, false) => batch.numbers = after,
            (false, true) => batch.numbers = before,
            (false, false) => {
                batch.numbers = before;
                self.open.insert(index + 1, Batch { numbers: after, request });
            }
        }
        Some(Batch { numbers: taken, request })
    }
}

/// The times for which the clients of a closed loop waited, from which follows how long the loop must run. A request that
/// failed counts with the time until it did, and not with the time-out.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waits {
    requests: f64,
    /// The number of requests that were no commits.
    unanswered: f64,
    sum_ns: f64,
    sum_of_squared_ns: f64,
    /// The sum of the squares of the places by which requests ended later or earlier than they were sent.
    sum_of_squared_overtakes: f64,
}

impl Waits {
    /// Adds `count` requests that waited equally long, and ended `overtaken` places later than they were sent.
    #[inline]
    pub fn add(&mut self, count: u64, waited_ns: u64, overtaken: i64) {
        // A signed number is converted in one instruction.
        let count = count as i64 as f64;
        let waited_ns = waited_ns as i64 as f64;
        let overtaken = overtaken as f64;

        self.requests += count;
        self.sum_ns += count * waited_ns;
        self.sum_of_squared_ns += count * waited_ns * waited_ns;
        self.sum_of_squared_overtakes += count * overtaken * overtaken;
    }

    /// Adds a time for which a client paused before its next request.
    pub(crate) fn add_pause(&mut self, pause: Duration) {
        self.sum_ns += pause.as_nanos() as f64;
    }

    /// Returns the commits per second if so many clients never idle, by Little's law. Unlike a count of answers,
    /// it needs no warm-up.
    pub fn implied_per_s(&self, clients: usize) -> f64 {
        clients as f64 * (self.requests - self.unanswered) * 1e9 / self.sum_ns.max(1.0)
    }

    /// Returns the variance of the waits divided by their mean. That is 0 for even waits, and approaches the slowest wait
    /// as the slow requests come to take most of the time.
    pub fn tail(&self) -> Duration {
        let tail_ns = self.sum_of_squared_ns / self.sum_ns.max(1.0) - self.sum_ns / self.requests.max(1.0);
        Duration::from_nanos(tail_ns as u64)
    }

    /// Returns the [tail](Self::tail) on a clock that counts the requests that end. A pause of the cluster or of the machine
    /// holds all clients, and so adds nothing to it: only requests that are overtaken do.
    pub fn tail_commands(&self, clients: usize) -> f64 {
        // Nobody overtakes a single client, so only its times show how seldom the slow answers come.
        if clients == 1 {
            return self.tail().as_secs_f64() * self.implied_per_s(1);
        }

        // On that clock the mean wait is the number of clients.
        self.sum_of_squared_overtakes / (self.requests * clients as f64).max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const TIMEOUT: Duration = Duration::from_nanos(1_000);

    #[test]
    fn a_pause_of_all_clients_is_a_tail_in_time_but_not_in_commands() {
        let mut ledger = BatchLedger::new(TIMEOUT);
        let mut now_ns = 0;
        for waited_ns in [10, 10, 10, 370] {
            let sent = ledger.send(8, now_ns);
            now_ns += waited_ns;
            ledger.answer(sent, now_ns, Ok(()));
        }

        // The mean is 100 ns, and the variance 24,300 ns².
        assert_eq!(ledger.waits.tail(), Duration::from_nanos(243));
        assert_eq!(ledger.waits.implied_per_s(8), 8e7);
        assert_eq!(ledger.waits.tail_commands(8), 0.0);
    }

    #[test]
    fn a_slow_request_holds_no_entries_of_those_that_overtake_it() {
        let mut ledger = BatchLedger::new(TIMEOUT);
        let slow = ledger.send(1, 0);
        for _ in 0..99 {
            let fast = ledger.send(1, 0);
            ledger.answer(fast, 0, Ok(()));
        }
        assert_eq!(ledger.open.len(), 1);

        // One request ends 99 places late, and 99 end one place early.
        ledger.answer(slow, 0, Ok(()));
        assert_eq!(ledger.waits.tail_commands(2), (99.0 * 99.0 + 99.0) / 100.0 / 2.0);
    }

    proptest! {
        #[test]
        fn batches_are_counted_as_their_single_requests_are(
            steps in vec((0u64..6, 0u64..80, 1u64..12, any::<bool>(), 0u64..300), 1..40),
        ) {
            let mut batches = BatchLedger::new(TIMEOUT);
            let mut singles = Ledger::new(Some(TIMEOUT), 0);
            let of_batches = batches.begin_window(Some(Tally::up_to(TIMEOUT)));
            let of_singles = singles.begin_window(Some(Tally::up_to(TIMEOUT)));

            let mut now_ns = 0;
            for (sent, first, answered, fails, waited_ns) in steps {
                batches.send(sent, now_ns);
                (0..sent).for_each(|_| _ = singles.send(now_ns, now_ns));
                now_ns += waited_ns;
                let answer = if fails { Err(SubmitError::Lost) } else { Ok(()) };
                batches.answer(first..first + answered, now_ns, answer);
                (first..first + answered).for_each(|number| _ = singles.answer(number, now_ns, answer));
            }

            prop_assert_eq!(batches.oldest().map(|(numbers, _)| numbers.start), singles.oldest_open());
            let batches = batches.take(of_batches).unwrap();
            let singles = singles.discard(of_singles).unwrap();
            prop_assert_eq!(batches.counts, singles.counts);
            prop_assert_eq!(batches.response, singles.response);
        }
    }
}
