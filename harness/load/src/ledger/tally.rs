//! The requests of one window, from which its success, percentiles and rate follow.

use std::iter::Sum;
use std::ops::{Add, Sub};
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::request::{RequestEnd, RequestOutcome};

/// The least success at which a 99th percentile is the time of an answer. Below it, the time-out stands in for that time.
pub const MIN_SUCCESS_FOR_P99: f64 = 0.99;

/// The numbers of a window's requests. Once all have ended, `due = answered + failed + timed_out`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// The requests that were due in the window.
    pub due: u64,
    /// Those of them that were acknowledged within the time-out, however long after the window.
    pub answered: u64,
    /// Those that were refused, lost or shed.
    pub failed: u64,
    /// Those that had no answer within the time-out.
    pub timed_out: u64,
    /// The answers that arrived during the window, whenever their requests were due.
    pub arrived: u64,
}

impl Counts {
    /// Counts the end of a request that is among those due.
    #[inline]
    pub fn end(&mut self, outcome: RequestOutcome) {
        self.end_all(outcome, 1);
    }

    #[inline]
    pub(super) fn end_all(&mut self, outcome: RequestOutcome, count: u64) {
        match outcome {
            RequestOutcome::Answered => self.answered += count,
            RequestOutcome::Failed => self.failed += count,
            RequestOutcome::TimedOut => self.timed_out += count,
        }
    }

    /// Returns the number of requests that ended without an answer.
    pub fn unanswered(&self) -> u64 {
        self.failed + self.timed_out
    }

    /// Returns the number of requests that have not ended.
    #[inline]
    pub fn open(&self) -> u64 {
        self.due - self.answered - self.failed - self.timed_out
    }

    /// Returns the share of the due requests that were answered, or NaN if none was due.
    pub fn success(&self) -> f64 {
        self.answered as f64 / self.due as f64
    }

    /// Returns the answers per second of a window of this length.
    pub fn rate_per_s(&self, duration_ns: u64) -> f64 {
        self.arrived as f64 * 1e9 / duration_ns as f64
    }

    fn combine(self, other: Counts, with: fn(u64, u64) -> u64) -> Counts {
        Counts {
            due: with(self.due, other.due),
            answered: with(self.answered, other.answered),
            failed: with(self.failed, other.failed),
            timed_out: with(self.timed_out, other.timed_out),
            arrived: with(self.arrived, other.arrived),
        }
    }
}

impl Add for Counts {
    type Output = Counts;

    fn add(self, other: Counts) -> Counts {
        self.combine(other, Add::add)
    }
}

impl Sub for Counts {
    type Output = Counts;

    fn sub(self, earlier: Counts) -> Counts {
        self.combine(earlier, Sub::sub)
    }
}

impl Sum for Counts {
    fn sum<I: Iterator<Item = Counts>>(all: I) -> Counts {
        all.fold(Counts::default(), Add::add)
    }
}

/// A collection of times in nanoseconds: a histogram in real time, and otherwise [`ExactTimes`].
pub trait Times {
    /// Adds a time.
    #[inline]
    fn add_time(&mut self, ns: u64) {
        self.add_times(ns, 1);
    }
    /// Adds a time that `count` requests had.
    fn add_times(&mut self, ns: u64, count: u64);
    /// Returns the quantile by nearest rank, or NaN if there are no times.
    fn quantile(&self, quantile: f64) -> f64;
}

impl Times for Histogram<u64> {
    #[inline]
    fn add_times(&mut self, ns: u64, count: u64) {
        self.saturating_record_n(ns, count);
    }

    fn quantile(&self, quantile: f64) -> f64 {
        if self.is_empty() { f64::NAN } else { self.value_at_quantile(quantile) as f64 }
    }
}

/// Times that are kept without rounding.
#[derive(Clone, Debug, Default)]
pub struct ExactTimes(Vec<u64>);

impl ExactTimes {
    /// Returns the number of times.
    pub fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Returns the mean, or NaN if there are no times.
    pub fn mean(&self) -> f64 {
        self.0.iter().map(|&ns| u128::from(ns)).sum::<u128>() as f64 / self.0.len() as f64
    }
}

impl Times for ExactTimes {
    fn add_times(&mut self, ns: u64, count: u64) {
        self.0.extend(std::iter::repeat_n(ns, count as usize));
    }

    fn quantile(&self, quantile: f64) -> f64 {
        if self.0.is_empty() {
            return f64::NAN;
        }
        let rank = ((quantile * self.0.len() as f64).ceil() as usize).clamp(1, self.0.len());
        *self.0.clone().select_nth_unstable(rank - 1).1 as f64
    }
}

/// The requests that were due in one window.
#[derive(Clone, Debug, Default)]
pub struct Tally<T = ExactTimes> {
    /// Their numbers.
    pub counts: Counts,
    /// The response times of all that have ended, answered or not.
    pub response: T,
}

/// The numbers that every runner reports of a window. Those that have no request to rest on are NaN.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Summary {
    /// The share of the due requests that were answered.
    pub success: f64,
    /// The answers per second.
    pub rate_per_s: f64,
    /// The median response time in nanoseconds.
    pub p50_ns: f64,
    /// The 99th percentile of the response time in nanoseconds. It is a lower bound below [`MIN_SUCCESS_FOR_P99`].
    pub p99_ns: f64,
}

impl<T: Times> Tally<T> {
    /// Records the end of a request that is among those due.
    #[inline]
    pub fn end(&mut self, end: &RequestEnd) {
        self.end_all(end, 1);
    }

    #[inline]
    pub(super) fn end_all(&mut self, end: &RequestEnd, count: u64) {
        self.counts.end_all(end.outcome, count);
        self.response.add_times(end.response_ns, count);
    }

    /// Returns the numbers of a window of this length.
    pub fn summary(&self, duration_ns: u64) -> Summary {
        Summary {
            success: self.counts.success(),
            rate_per_s: self.counts.rate_per_s(duration_ns),
            p50_ns: self.response.quantile(0.5),
            p99_ns: self.response.quantile(0.99),
        }
    }
}

impl Tally<Histogram<u64>> {
    /// Creates an empty tally for times of up to `timeout`, which no request of a closed loop exceeds.
    pub fn up_to(timeout: Duration) -> Self {
        const DIGITS: u8 = 3;
        let highest_ns = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX).max(2);
        let response = Histogram::new_with_max(highest_ns, DIGITS);
        Tally { counts: Counts::default(), response: response.unwrap_or_else(|why| unreachable!("{why}")) }
    }

    /// Adds the requests of another window.
    pub fn append(&mut self, other: &Self) {
        self.counts = self.counts + other.counts;
        for step in other.response.iter_recorded() {
            self.response.add_times(step.value_iterated_to(), step.count_at_value());
        }
    }
}

impl Tally {
    /// Tallies the requests of a window that is known only afterwards, such as the time of a fault. It has no rate.
    pub fn of<'a>(due: impl IntoIterator<Item = &'a RequestEnd>) -> Tally {
        let mut tally = Tally::default();
        for end in due {
            tally.counts.due += 1;
            tally.end(end);
        }
        tally
    }
}
