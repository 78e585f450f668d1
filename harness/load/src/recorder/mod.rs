//! Histograms and counts of request outcomes.

pub mod encoded;
mod parts;

use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::Phases;
use serde::{Deserialize, Serialize};

pub use parts::{LatencyPart, PartTimes, SpanTotals};

/// The number of significant decimal digits of every histogram.
const PRECISION: u8 = 3;

/// The outcomes and latencies of requests in one window of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recorder {
    /// The time from due to answered. A failed request counts with the time until its failure was known, so that
    /// failing cannot improve a percentile.
    #[serde(with = "encoded")]
    pub response: Histogram<u64>,
    /// The time from sent to answered, for successful requests.
    #[serde(with = "encoded")]
    pub service: Histogram<u64>,
    /// The exact sum of the service times.
    pub service_total_ns: u64,
    /// The time from due to sent.
    #[serde(with = "encoded")]
    pub queue_delay: Histogram<u64>,
    /// The breakdown of the service time.
    pub parts: PartTimes,
    /// The number of requests sent.
    pub sent: u64,
    /// The number of requests acknowledged. Unlike the times, it includes those that a warm-up has left in flight.
    pub succeeded: u64,
    /// The number of requests refused or lost.
    pub refused: u64,
    /// The number of requests that timed out.
    pub timed_out: u64,
    /// The number of requests not sent because too many were in flight.
    pub shed: u64,
    /// The number of answers that arrived after the timeout.
    pub late: u64,
}

impl Recorder {
    /// Creates an empty recorder for times up to twice `timeout`. Longer times are clamped.
    pub fn new(timeout: Duration) -> Self {
        Recorder {
            response: new_histogram(timeout),
            service: new_histogram(timeout),
            service_total_ns: 0,
            queue_delay: new_histogram(timeout),
            parts: PartTimes::new(max_recordable_ns(timeout)),
            sent: 0,
            succeeded: 0,
            refused: 0,
            timed_out: 0,
            shed: 0,
            late: 0,
        }
    }

    /// Records an acknowledged request. The times are nanoseconds on the same clock.
    pub fn succeed(&mut self, intended: u64, sent: u64, now: u64, phases: &Phases) {
        self.succeed_without_parts(intended, sent, now);
        self.parts.record(phases, now.saturating_sub(sent));
    }

    /// Records an acknowledged request without the parts of its service time.
    pub(crate) fn succeed_without_parts(&mut self, intended: u64, sent: u64, now: u64) {
        self.succeeded += 1;
        let service = now.saturating_sub(sent);
        self.response.saturating_record(now.saturating_sub(intended));
        self.service.saturating_record(service);
        self.service_total_ns += service;
    }

    /// Adds another generator's measurements of the same load.
    pub fn add(&mut self, other: &Recorder) {
        add_histogram(&mut self.response, &other.response);
        add_histogram(&mut self.service, &other.service);
        add_histogram(&mut self.queue_delay, &other.queue_delay);
        self.parts.add(&other.parts);
        self.service_total_ns += other.service_total_ns;
        self.sent += other.sent;
        self.succeeded += other.succeeded;
        self.refused += other.refused;
        self.timed_out += other.timed_out;
        self.shed += other.shed;
        self.late += other.late;
    }

    /// Returns the number of failed requests.
    pub fn failed(&self) -> u64 {
        self.refused + self.timed_out + self.shed
    }
}

fn max_recordable_ns(timeout: Duration) -> u64 {
    (timeout.as_nanos() as u64).saturating_mul(2).max(1_000_000)
}

/// Creates an empty histogram for times up to twice `timeout`.
pub(crate) fn new_histogram(timeout: Duration) -> Histogram<u64> {
    let highest = max_recordable_ns(timeout);
    match Histogram::new_with_bounds(1, highest, PRECISION) {
        Ok(histogram) => histogram,
        Err(error) => unreachable!("histogram bounds 1 to {highest} should be valid: {error}"),
    }
}

/// Adds a histogram to another with the same bounds.
pub(crate) fn add_histogram(to: &mut Histogram<u64>, more: &Histogram<u64>) {
    if let Err(error) = to.add(more) {
        unreachable!("histograms with the same time-out should have the same bounds: {error:?}");
    }
}
