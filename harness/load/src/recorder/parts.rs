//! The breakdown of the service time into parts.

use hdrhistogram::Histogram;
use protocol_core::Phases;
use serde::{Deserialize, Serialize};

use super::{PackedHistogram, histogram_up_to};

/// The number of significant decimal digits. It is low because there are many histograms and means use exact sums.
const PRECISION: u8 = 2;

/// A part of a request's service time. All parts except `Fsync` add up to the service time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatencyPart {
    /// The time from sending until a replica accepted the command.
    Submission,
    /// The time until that replica had sent the command to its peers and to its log.
    Replication,
    /// The time until that replica knew that the command was committed.
    QuorumWait,
    /// The time until the command was applied.
    Application,
    /// The time until the client had the answer.
    Answer,
    /// The part of the quorum wait in which that replica's own log was still being flushed.
    Fsync,
}

impl LatencyPart {
    /// All parts, in chronological order.
    pub const ALL: [LatencyPart; 6] = [
        LatencyPart::Submission,
        LatencyPart::Replication,
        LatencyPart::QuorumWait,
        LatencyPart::Application,
        LatencyPart::Answer,
        LatencyPart::Fsync,
    ];

    /// Returns the prefix of the part's metric names.
    pub fn name(self) -> &'static str {
        match self {
            LatencyPart::Submission => "submission",
            LatencyPart::Replication => "replication",
            LatencyPart::QuorumWait => "quorum_wait",
            LatencyPart::Application => "application",
            LatencyPart::Answer => "answer",
            LatencyPart::Fsync => "fsync",
        }
    }
}

/// Times of acknowledged requests by part, in nanoseconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PartTimes<H = Histogram<u64>> {
    histograms: [H; LatencyPart::ALL.len()],
    totals: [u64; LatencyPart::ALL.len()],
}

impl PartTimes {
    /// Creates empty histograms. Percentiles clamp times to `highest`.
    pub fn new(highest: u64) -> Self {
        let histogram = |_| histogram_up_to(highest.max(2), PRECISION);
        PartTimes { histograms: std::array::from_fn(histogram), totals: [0; LatencyPart::ALL.len()] }
    }

    /// Records the cluster's phases of one request, and the rest of its service time as the part `Answer`.
    pub fn record(&mut self, phases: &Phases, service_ns: u64) {
        let times = part_times_ns(phases, service_ns.saturating_sub(phases.total_ns()));
        for (index, time) in times.into_iter().enumerate() {
            self.histograms[index].saturating_record(time);
            self.totals[index] += time;
        }
    }

    pub(super) fn counters(&self) -> usize {
        self.histograms.iter().map(Histogram::distinct_values).sum()
    }

    pub(super) fn packed(&self) -> PartTimes<PackedHistogram> {
        PartTimes { histograms: self.histograms.each_ref().map(PackedHistogram::of), totals: self.totals }
    }
}

impl PartTimes<PackedHistogram> {
    /// Adds another generator's measurements.
    pub(super) fn add(&mut self, other: &Self) {
        for (mine, theirs) in self.histograms.iter_mut().zip(&other.histograms) {
            mine.add(theirs);
        }
        for (mine, theirs) in self.totals.iter_mut().zip(other.totals) {
            *mine += theirs;
        }
    }
}

impl<H> PartTimes<H> {
    /// Returns the histogram of one part.
    pub fn histogram(&self, part: LatencyPart) -> &H {
        &self.histograms[part as usize]
    }

    /// Returns the exact sum of the times of one part.
    pub fn total_ns(&self, part: LatencyPart) -> u64 {
        self.totals[part as usize]
    }
}

/// The total time of acknowledged requests in each part. It has no histograms, so it is cheap enough for a closed loop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpanTotals {
    requests: u64,
    service_ns: u64,
    /// The sums of [`Phases`], in the order of [`LatencyPart::ALL`]. The entry for the answer stays 0.
    phases_ns: [u64; LatencyPart::ALL.len()],
}

impl SpanTotals {
    /// Adds one request's phases.
    pub fn record(&mut self, phases: &Phases) {
        self.requests += 1;
        for (total, part) in self.phases_ns.iter_mut().zip(part_times_ns(phases, 0)) {
            *total = total.saturating_add(part);
        }
    }

    /// Adds the service time of requests that were recorded.
    pub fn add_service_ns(&mut self, service_ns: u64) {
        self.service_ns = self.service_ns.saturating_add(service_ns);
    }

    /// Adds the totals of already recorded requests, including their service time.
    pub fn include<H>(&mut self, requests: u64, service_ns: u64, times: &PartTimes<H>) {
        self.requests += requests;
        self.add_service_ns(service_ns);
        for part in LatencyPart::ALL.into_iter().filter(|&part| part != LatencyPart::Answer) {
            self.phases_ns[part as usize] += times.total_ns(part);
        }
    }

    /// Returns the number of requests.
    pub fn requests(&self) -> u64 {
        self.requests
    }

    /// Returns the total time of one part. The answer's time is the service time minus the other parts.
    pub fn total_ns(&self, part: LatencyPart) -> u64 {
        match part {
            LatencyPart::Answer => {
                let others = LatencyPart::ALL
                    .into_iter()
                    .filter(|&part| part != LatencyPart::Fsync && part != LatencyPart::Answer);
                self.service_ns.saturating_sub(others.map(|part| self.total_ns(part)).sum())
            }
            part => self.phases_ns[part as usize],
        }
    }
}

/// Returns the times in the order of [`LatencyPart::ALL`].
fn part_times_ns(phases: &Phases, answer_ns: u64) -> [u64; LatencyPart::ALL.len()] {
    [
        phases.submission_ns,
        phases.replication_ns,
        phases.quorum_wait_ns,
        phases.application_ns,
        answer_ns,
        phases.fsync_ns,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_request_add_up_to_its_service_time() {
        let phases = Phases {
            submission_ns: 10,
            replication_ns: 200,
            quorum_wait_ns: 3_000,
            application_ns: 40_000,
            fsync_ns: 2_500,
        };
        let mut parts = PartTimes::new(1_000_000);
        parts.record(&phases, 50_000);
        let addends = LatencyPart::ALL.iter().filter(|&&part| part != LatencyPart::Fsync);
        assert_eq!(addends.map(|&part| parts.total_ns(part)).sum::<u64>(), 50_000);
        assert_eq!(parts.total_ns(LatencyPart::Answer), 50_000 - phases.total_ns());
        assert_eq!(parts.histogram(LatencyPart::Fsync).len(), 1);

        // `SpanTotals` gives the same sums, whichever way it is filled.
        let mut recorded = SpanTotals::default();
        let mut included = SpanTotals::default();
        recorded.record(&phases);
        recorded.add_service_ns(50_000);
        included.include(1, 50_000, &parts);
        assert_eq!(recorded, included);
        assert!(LatencyPart::ALL.iter().all(|&part| recorded.total_ns(part) == parts.total_ns(part)));
    }
}
