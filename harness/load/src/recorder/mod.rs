//! The record of a window of an open loop in real time.

pub mod encoded;
mod outside_stalls;
mod parts;

use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::Phases;
use serde::{Deserialize, Serialize};

pub use outside_stalls::OutsideStalls;
pub use parts::{LatencyPart, PartTimes, SpanTotals};

use crate::ledger::{Counts, RequestEnd, Tally, Window};

/// The number of significant decimal digits of every histogram.
const PRECISION: u8 = 3;

/// The outcomes and latencies of the requests that were due in one window of time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recorder {
    /// Their counts and response times.
    pub requests: Tally<Histogram<u64>>,
    /// The time from sent to answered, which is the time-out for a request without an answer.
    #[serde(with = "encoded")]
    pub service: Histogram<u64>,
    /// The exact sum of the service times of the answered requests.
    pub service_total_ns: u64,
    /// The time from due to sent.
    #[serde(with = "encoded")]
    pub queue_delay: Histogram<u64>,
    /// The breakdown of the service time of the answered requests.
    pub parts: PartTimes,
    /// The response times of the reads among the requests, or `None` if the workload has none.
    #[serde(with = "encoded::optional")]
    pub reads: Option<Histogram<u64>>,
    /// The response times without the machine's stalls, or `None` if the machine was not watched.
    pub outside_stalls: Option<OutsideStalls>,
}

impl Window for Recorder {
    type Times = Histogram<u64>;

    fn tally(&mut self) -> &mut Tally<Histogram<u64>> {
        &mut self.requests
    }
}

impl Recorder {
    /// Creates an empty recorder for times up to twice `timeout`. Longer times are clamped.
    pub fn new(timeout: Duration) -> Self {
        Recorder {
            requests: Tally { counts: Counts::default(), response: new_histogram(timeout) },
            service: new_histogram(timeout),
            service_total_ns: 0,
            queue_delay: new_histogram(timeout),
            parts: PartTimes::new(max_recordable_ns(timeout)),
            reads: None,
            outside_stalls: None,
        }
    }

    /// Records the service time of a request, and its parts if they are given.
    pub fn record_service(&mut self, end: &RequestEnd, sent_ns: u64, phases: Option<&Phases>) {
        let service_ns = (end.due_ns + end.response_ns).saturating_sub(sent_ns);
        self.service.saturating_record(service_ns);
        if end.is_answered() {
            self.service_total_ns += service_ns;
            if let Some(phases) = phases {
                self.parts.record(phases, service_ns);
            }
        }
    }

    /// Adds another generator's measurements of the same window.
    pub fn add(&mut self, other: Recorder) {
        self.requests.counts = self.requests.counts + other.requests.counts;
        add_histogram(&mut self.requests.response, &other.requests.response);
        add_histogram(&mut self.service, &other.service);
        add_histogram(&mut self.queue_delay, &other.queue_delay);
        self.parts.add(&other.parts);
        self.service_total_ns += other.service_total_ns;
        add_optional(&mut self.reads, other.reads, add_histogram);
        add_optional(&mut self.outside_stalls, other.outside_stalls, OutsideStalls::add);
    }
}

fn add_optional<T>(to: &mut Option<T>, more: Option<T>, add: fn(&mut T, &T)) {
    match (to.as_mut(), more) {
        (Some(to), Some(more)) => add(to, &more),
        (None, more) => *to = more,
        (Some(_), None) => {}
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
