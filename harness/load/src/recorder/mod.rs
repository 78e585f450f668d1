//! The record of a window of an open loop in real time.

pub mod encoded;
mod outside_stalls;
mod packed;
mod parts;

use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::Phases;
use serde::{Deserialize, Serialize};

pub use outside_stalls::OutsideStalls;
pub(crate) use outside_stalls::StallFilter;
pub use packed::PackedHistogram;
pub use parts::{LatencyPart, PartTimes, SpanTotals};

use crate::ledger::{Counts, RequestEnd, Tally, Window};
use crate::machine::stalls::Stalls;

/// The number of significant decimal digits of every histogram.
const PRECISION: u8 = 3;

/// The outcomes and latencies of the requests that were due in one window of time.
#[derive(Clone, Debug)]
pub struct Recorder {
    /// Their counts and response times.
    pub requests: Tally<Histogram<u64>>,
    /// The time from sent to answered, which is the time-out for a request without an answer.
    pub service: Histogram<u64>,
    /// The exact sum of the service times of the answered requests.
    pub service_total_ns: u64,
    /// The time from due to sent.
    pub queue_delay: Histogram<u64>,
    /// The breakdown of the service time of the answered requests.
    pub parts: PartTimes,
    /// The response times of the reads among the requests, or `None` if the workload has none.
    pub reads: Option<Histogram<u64>>,
    /// The response times without the machine's stalls, or `None` if the machine was not watched.
    pub(crate) stall_filter: Option<StallFilter>,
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
            stall_filter: None,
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

    /// Returns the memory of a recorder that leaves out stalls, in bytes.
    pub fn bytes(timeout: Duration) -> usize {
        let Recorder { service, parts, .. } = Recorder::new(timeout);
        // The others are of the responses, the queue's delays and the responses outside stalls.
        size_of::<u64>() * (4 * service.distinct_values() + parts.counters())
    }

    /// Packs the record of a window whose requests have all ended, and whose stalls are all known.
    pub fn finish(self, stalls: Option<&Stalls>) -> WindowRecord {
        WindowRecord {
            requests: Tally {
                counts: self.requests.counts,
                response: PackedHistogram::of(&self.requests.response),
            },
            service: PackedHistogram::of(&self.service),
            service_total_ns: self.service_total_ns,
            queue_delay: PackedHistogram::of(&self.queue_delay),
            parts: self.parts.packed(),
            reads: self.reads.as_ref().map(PackedHistogram::of),
            outside_stalls: self.stall_filter.zip(stalls).map(|(filter, stalls)| filter.finish(stalls)),
        }
    }
}

/// The record of a [`Recorder`], once all its requests have ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WindowRecord {
    /// The counts and response times of the requests.
    pub requests: Tally<PackedHistogram>,
    /// The times from sent to answered.
    pub service: PackedHistogram,
    /// The exact sum of the service times of the answered requests.
    pub service_total_ns: u64,
    /// The times from due to sent.
    pub queue_delay: PackedHistogram,
    /// The breakdown of the service time of the answered requests.
    pub parts: PartTimes<PackedHistogram>,
    /// The response times of the reads among the requests, or `None` if the workload has none.
    pub reads: Option<PackedHistogram>,
    /// The response times without the machine's stalls, or `None` if the machine was not watched.
    pub outside_stalls: Option<OutsideStalls>,
}

impl WindowRecord {
    /// Adds another generator's measurements of the same window.
    pub(crate) fn add(&mut self, other: WindowRecord) {
        self.requests.counts = self.requests.counts + other.requests.counts;
        self.requests.response.add(&other.requests.response);
        self.service.add(&other.service);
        self.queue_delay.add(&other.queue_delay);
        self.parts.add(&other.parts);
        self.service_total_ns += other.service_total_ns;
        add_optional(&mut self.reads, other.reads, PackedHistogram::add);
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
    histogram_up_to(max_recordable_ns(timeout), PRECISION)
}

fn histogram_up_to(highest: u64, precision: u8) -> Histogram<u64> {
    match Histogram::new_with_bounds(1, highest, precision) {
        Ok(histogram) => histogram,
        Err(error) => unreachable!("histogram bounds 1 to {highest} should be valid: {error}"),
    }
}
