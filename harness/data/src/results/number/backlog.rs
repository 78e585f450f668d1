//! Classifies the response times of a load whose backlog keeps growing. They rise for as long as the load lasts, so they
//! are lower bounds even before any request has timed out.

use consensus_bench_stats::{FEWEST_FOR_RISE, median, rises_throughout};

use super::{Number, NumberKind};
use crate::results::Interval;

/// In real time, response times must rise by this share of the elapsed time. That is the load's share above the capacity.
const MIN_REAL_GROWTH: f64 = 0.02;

const BACKLOG_GREW: &str = "the cluster or the generator was overloaded, so the backlog was still growing";

/// Returns whether the backlog grew throughout these intervals of a constant load.
pub(super) fn grew_during<'a>(intervals: impl IntoIterator<Item = &'a Interval>) -> bool {
    let intervals: Vec<&Interval> = intervals.into_iter().filter(|interval| interval.sent > 0).collect();
    let is_constant = intervals.windows(2).all(|pair| pair[0].offered_per_s == pair[1].offered_per_s);
    if intervals.len() < FEWEST_FOR_RISE || !is_constant {
        return false;
    }

    let per_part = intervals.len() / FEWEST_FOR_RISE;
    let mut medians_ns = Vec::new();
    for part in intervals.rchunks_exact(per_part).take(FEWEST_FOR_RISE).rev() {
        let mut times_ns: Vec<f64> = part.iter().map(|interval| interval.p50_ns as f64).collect();
        medians_ns.extend(median(&mut times_ns));
    }
    let part_ns = per_part as f64 * intervals[0].duration_s * 1e9;
    rises_throughout(&medians_ns, MIN_REAL_GROWTH * part_ns)
}

impl Number {
    /// Turns a time that includes the wait in a growing backlog into a lower bound.
    pub(super) fn behind_backlog(self) -> Number {
        let value = self.metric.value;
        if self.kind.is_value() { self.into_bound(NumberKind::AtLeast, value, BACKLOG_GREW) } else { self }
    }
}
