//! Finds the outages in the commits around a fault. An interval without a commit is not always an outage, because
//! requests may be further apart than the intervals are long.

use std::ops::Range;

use crate::metric::{self, Key, Part};
use crate::results::{FaultCycle, FaultResult, FaultTimeline, ScenarioResult};

/// A rate is averaged over the time in which this many requests are due.
const MIN_REQUESTS_PER_RATE: f64 = 4.0;
/// An outage counts as a recurrence if it lasts this share of the longest one.
const MIN_RECURRENCE_SHARE: f64 = 0.5;

/// The commit rate around a fault, in the cycle with the median outage.
#[derive(Clone, Debug)]
pub struct CommitRates<'a> {
    /// The cycle.
    pub cycle: &'a FaultCycle,
    /// The bins of that cycle.
    pub timeline: &'a FaultTimeline,
    /// The commits per second in each bin, which are zero only during an outage.
    pub per_s: Vec<f64>,
}

impl FaultResult {
    /// Returns the commit rate around the fault, or `None` if no cycle kept its commits.
    pub fn commit_rates(&self) -> Option<CommitRates<'_>> {
        let (_, cycle, timeline) = self.median_cycle()?;
        let width = MIN_REQUESTS_PER_RATE / (cycle.rate_before_per_s * timeline.bin_s);
        let end = timeline.commits.len();
        let mut per_s = Vec::with_capacity(end);
        for outage in self.outages(cycle, timeline).into_iter().chain(Some(end..end)) {
            let means =
                means_without_gaps(&timeline.commits[per_s.len()..outage.start], width.round() as usize);
            per_s.extend(means.into_iter().map(|mean| mean / timeline.bin_s));
            per_s.resize(outage.end, 0.0);
        }
        Some(CommitRates { cycle, timeline, per_s })
    }

    /// Returns the cycle that kept its commits, with its index.
    fn median_cycle(&self) -> Option<(usize, &FaultCycle, &FaultTimeline)> {
        let mut cycles = self.cycles.iter().enumerate();
        let found = cycles.find_map(|(index, cycle)| Some((index, cycle, cycle.timeline.as_ref()?)));
        found.filter(|(.., timeline)| timeline.bin_s > 0.0)
    }

    /// Returns the bins of each outage since the fault began, in order.
    fn outages(&self, cycle: &FaultCycle, timeline: &FaultTimeline) -> Vec<Range<usize>> {
        let resolution_ns = self.resolution_ns();
        if (cycle.unavailability_ns as f64) < resolution_ns {
            return Vec::new();
        }
        let mut gaps = Vec::new();
        let mut start = bin_at(timeline, 0);
        for bins in timeline.commits[start..].chunk_by(|a, b| (*a == 0) == (*b == 0)) {
            gaps.extend((bins[0] == 0).then_some(start..start + bins.len()));
            start += bins.len();
        }
        // The longest gap is the cycle's outage, even if the bins that it fills are too few.
        let longest = gaps.iter().rev().max_by_key(|gap| gap.len()).cloned();
        gaps.retain(|gap| {
            gap.len() as f64 * timeline.bin_s * 1e9 >= resolution_ns || Some(gap) == longest.as_ref()
        });
        gaps
    }
}

impl ScenarioResult {
    /// Returns whether `key` is the median outage of an episode, and commits stopped repeatedly during one of its faults.
    pub(super) fn outage_recurs(&self, key: &Key) -> bool {
        let Part::Episode(name) = key.part() else { return false };
        let fault = self.faults.iter().find(|fault| fault.fault == *name);
        let Some(fault) = fault.filter(|_| key.at(Part::Whole) == metric::UNAVAILABILITY_NS) else {
            return false;
        };
        let Some((index, cycle, timeline)) = fault.median_cycle() else { return false };
        let mut outages = fault.outages(cycle, timeline);
        let longest = outages.iter().map(Range::len).max().unwrap_or(0);
        outages.retain(|outage| outage.len() as f64 >= MIN_RECURRENCE_SHARE * longest as f64);
        let recurs_between = |from_ns, until_ns| {
            let during = bin_at(timeline, from_ns)..bin_at(timeline, until_ns);
            outages.iter().filter(|outage| during.contains(&outage.start)).count() > 1
        };
        // Two faults of a timeline may each cause an outage that does not recur.
        match self.record.cycles_of(name).get(index).map(|record| &record.strikes[..]) {
            Some(strikes @ [first, ..]) => strikes.iter().any(|strike| {
                let since_first = |ns: u64| ns.saturating_sub(first.began_ns);
                recurs_between(since_first(strike.began_ns), since_first(strike.lifted_ns))
            }),
            _ => recurs_between(0, cycle.fault_ns),
        }
    }
}

/// Returns the index of the bin that begins nearest to a time since the fault.
fn bin_at(timeline: &FaultTimeline, ns: u64) -> usize {
    let index = ((ns as f64 / 1e9 - timeline.from_s) / timeline.bin_s).round() as usize;
    index.min(timeline.commits.len())
}

/// Replaces each count with the mean of a window that spans at least `width` bins and has a commit.
fn means_without_gaps(mut commits: &[u64], width: usize) -> Vec<f64> {
    let window_of = |commits: &[u64]| {
        let first = commits.iter().position(|&count| count > 0)?;
        Some(width.max(first + 1)).filter(|&length| length <= commits.len())
    };
    let mut means = Vec::with_capacity(commits.len());
    while !commits.is_empty() {
        // The last window also takes the bins that make no window of their own.
        let length = window_of(commits).filter(|&length| window_of(&commits[length..]).is_some());
        let (window, rest) = commits.split_at(length.unwrap_or(commits.len()));
        let mean = window.iter().map(|&count| count as f64).sum::<f64>() / window.len() as f64;
        means.extend(std::iter::repeat_n(mean, window.len()));
        commits = rest;
    }
    means
}
