//! The measurements of a phase. A phase that has been sent knows only the ledger's windows of its intervals, and gets
//! their requests once the last one has ended.

use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::Observation;

use crate::ledger::{Counts, Tally, WindowId};
use crate::machine::CpuTimes;
use crate::recorder::{PackedHistogram, WindowRecord, new_histogram};
use crate::resources::HeapSpent;

/// The measurements of one interval.
pub struct IntervalRecord<W = WindowRecord> {
    /// The start, in nanoseconds since the run's epoch.
    pub start_ns: u64,
    /// The length in nanoseconds.
    pub duration_ns: u64,
    /// The time span of the schedule that was sent. It is less than the length if the generator fell behind.
    pub covered_ns: u64,
    /// The offered rate in requests per second.
    pub offered_per_s: f64,
    /// The requests that were due in the interval.
    pub window: W,
    /// The cluster's state at the start and at the end.
    pub observed: (Observation, Observation),
    /// The CPU time spent, or `None` if the system does not report it. The thread time is the generator's, with its clients.
    pub cpu: Option<CpuTimes>,
    /// The heap use, or `None` without a counting allocator. The thread counts are the sending thread's.
    pub heap: Option<HeapSpent>,
}

/// The measurements of one phase, or of several together.
pub struct PhaseRecord<W = WindowRecord> {
    /// The intervals of the phase.
    pub intervals: Vec<IntervalRecord<W>>,
    /// The time that this process's runnable threads waited for a core, divided by the phase's duration, or `None` if
    /// the system does not report it.
    pub run_delay_ratio: Option<f64>,
}

/// An interval whose requests may still be open.
pub type SentInterval = IntervalRecord<WindowId>;
/// A phase whose requests may still be open. [`RequestTracker::settle`](super::RequestTracker::settle) waits for them.
pub type SentPhase = PhaseRecord<WindowId>;

impl<W> IntervalRecord<W> {
    /// Returns the end, in nanoseconds since the run's epoch.
    pub fn end_ns(&self) -> u64 {
        self.start_ns + self.duration_ns
    }

    pub(super) fn with_window<V>(self, window: V) -> IntervalRecord<V> {
        let IntervalRecord { start_ns, duration_ns, covered_ns, offered_per_s, observed, cpu, heap, .. } =
            self;
        IntervalRecord { start_ns, duration_ns, covered_ns, offered_per_s, window, observed, cpu, heap }
    }
}

impl IntervalRecord {
    /// Returns the counts of the interval's requests.
    pub fn counts(&self) -> Counts {
        self.window.requests.counts
    }
}

impl<W> PhaseRecord<W> {
    /// Returns the total length of the intervals in nanoseconds.
    pub fn duration_ns(&self) -> u64 {
        self.intervals.iter().map(|interval| interval.duration_ns).sum()
    }

    /// Returns the end of the last interval, in nanoseconds since the run's epoch.
    pub fn end_ns(&self) -> u64 {
        self.intervals.last().map_or(0, IntervalRecord::end_ns)
    }

    /// Returns the record of this phase and a later one together.
    pub fn followed_by(mut self, later: PhaseRecord<W>) -> Self {
        self.intervals.extend(later.intervals);
        self.run_delay_ratio = self.run_delay_ratio.into_iter().chain(later.run_delay_ratio).reduce(f64::max);
        self
    }
}

impl PhaseRecord {
    /// Returns the records of the intervals' requests.
    pub fn windows(&self) -> impl Iterator<Item = &WindowRecord> {
        self.intervals.iter().map(|interval| &interval.window)
    }

    /// Returns the requests of all intervals together.
    pub fn requests(&self) -> Tally<Histogram<u64>> {
        let counts = self.intervals.iter().map(IntervalRecord::counts).sum();
        Tally { counts, response: self.merged(|window| &window.requests.response) }
    }

    /// Returns the delay from each request's due time to its send time, in nanoseconds.
    pub fn lateness(&self) -> Histogram<u64> {
        self.merged(|window| &window.queue_delay)
    }

    fn merged(&self, of: fn(&WindowRecord) -> &PackedHistogram) -> Histogram<u64> {
        let mut histograms = self.windows().map(of);
        let mut all =
            histograms.next().map_or_else(|| new_histogram(Duration::ZERO), PackedHistogram::unpack);
        histograms.for_each(|more| more.add_to(&mut all));
        all
    }
}
