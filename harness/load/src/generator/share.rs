//! Splits one load among several generators, and merges their measurements.

use protocol_core::CommandId;
use serde::{Deserialize, Serialize};

use super::phase_record::{IntervalRecord, PhaseRecord};
use crate::recorder::WindowRecord;

/// The part of a load that one generator sends. All generators compute the same schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GeneratorShare {
    /// The generator's index, from 0. The index `of` denotes an observer that sends none of the scheduled requests.
    pub generator: u64,
    /// The number of sending generators.
    pub of: u64,
}

impl GeneratorShare {
    /// Returns whether this generator sends the request with this number in the schedule.
    pub(super) fn owns_request(self, number: u64) -> bool {
        number % self.of == self.generator
    }

    /// Converts a local sequence number to an id that no other generator uses.
    pub(super) fn id(self, sequence: u64) -> CommandId {
        CommandId(sequence * self.stride() + self.generator)
    }

    pub(super) fn sequence_of(self, id: CommandId) -> u64 {
        id.0 / self.stride()
    }

    /// Returns the exclusive upper bound of the first `count` ids.
    pub(super) fn id_bound(self, count: u64) -> u64 {
        count * self.stride()
    }

    fn stride(self) -> u64 {
        self.of + 1
    }
}

/// One generator's connection to the other generators of the same load.
pub trait OtherGenerators {
    /// Takes this generator's counts of acknowledged and due requests in a ramp interval, and returns the sums over all
    /// generators.
    fn sum(&mut self, own: (u64, u64)) -> (u64, u64);
}

/// One generator's measurements of a phase, in the form that is sent for merging.
#[derive(Debug, Serialize, Deserialize)]
pub struct PartOfPhase {
    intervals: Vec<GeneratorInterval>,
    run_delay_ratio: Option<f64>,
}

#[derive(Debug, Serialize, Deserialize)]
struct GeneratorInterval {
    window: WindowRecord,
    /// The share of the schedule that was sent.
    covered: f64,
    /// The CPU time of the sending thread.
    cpu_ns: u64,
}

impl PartOfPhase {
    /// Returns the records of the intervals' requests.
    pub fn windows(&self) -> impl Iterator<Item = &WindowRecord> {
        self.intervals.iter().map(|interval| &interval.window)
    }
}

impl From<PhaseRecord> for PartOfPhase {
    fn from(record: PhaseRecord) -> Self {
        let part = |interval: IntervalRecord| GeneratorInterval {
            covered: interval.covered_ns as f64 / interval.duration_ns.max(1) as f64,
            cpu_ns: interval.cpu.map_or(0, |cpu| cpu.thread_ns),
            window: interval.window,
        };
        PartOfPhase {
            intervals: record.intervals.into_iter().map(part).collect(),
            run_delay_ratio: record.run_delay_ratio,
        }
    }
}

impl PhaseRecord {
    /// Merges the sending generators' measurements into the observer's record by adding the histograms. Intervals begin
    /// at the same points of the schedule in all generators.
    pub fn together(mut self, parts: Vec<PartOfPhase>) -> Self {
        let generators = parts.len().max(1) as f64;
        for interval in &mut self.intervals {
            interval.covered_ns = 0;
            if let Some(cpu) = &mut interval.cpu {
                cpu.process_ns -= cpu.thread_ns.min(cpu.process_ns);
                cpu.thread_ns = 0;
            }
        }
        for part in parts {
            let mut theirs = part.intervals.into_iter();
            for (interval, theirs) in self.intervals.iter_mut().zip(theirs.by_ref()) {
                interval.window.add(theirs.window);
                interval.covered_ns += (theirs.covered * interval.duration_ns as f64 / generators) as u64;
                if let Some(cpu) = &mut interval.cpu {
                    cpu.thread_ns += theirs.cpu_ns;
                    cpu.process_ns += theirs.cpu_ns;
                }
            }
            // A generator that was interrupted slightly later than the observer has an extra interval.
            if let Some(last) = self.intervals.last_mut() {
                theirs.for_each(|extra| last.window.add(extra.window));
            }
            let delays = self.run_delay_ratio.into_iter().chain(part.run_delay_ratio);
            self.run_delay_ratio = delays.reduce(f64::max);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_is_sent_once_with_a_unique_id() {
        let shares: Vec<GeneratorShare> =
            (0..5).map(|generator| GeneratorShare { generator, of: 4 }).collect();
        for number in 0..20 {
            let senders: Vec<u64> = shares
                .iter()
                .filter(|share| share.owns_request(number))
                .map(|share| share.generator)
                .collect();
            assert_eq!(senders, [number % 4]);
        }
        let mut ids: Vec<u64> =
            shares.iter().flat_map(|share| (0..7).map(|sequence| share.id(sequence).0)).collect();
        ids.sort_unstable();
        assert_eq!(ids, (0..35).collect::<Vec<_>>());
        assert!(shares.iter().all(|share| share.sequence_of(share.id(6)) == 6 && share.id_bound(7) == 35));
    }
}
