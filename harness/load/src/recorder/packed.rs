//! A histogram that takes no more values, and so needs room only for those that it has.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The recorded values of a histogram. One that can still record has a counter for every possible value, which takes
/// about 180 kB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedHistogram {
    highest: u64,
    precision: u8,
    steps: Vec<(u64, u64)>,
}

impl PackedHistogram {
    /// Packs a histogram whose lowest value is 1.
    pub fn of(histogram: &Histogram<u64>) -> PackedHistogram {
        let steps = histogram.iter_recorded().map(|step| (step.value_iterated_to(), step.count_at_value()));
        let mut steps: Vec<_> = steps.collect();
        steps.shrink_to_fit();
        PackedHistogram { highest: histogram.high(), precision: histogram.sigfig(), steps }
    }

    /// Returns the histogram that was packed.
    pub fn unpack(&self) -> Histogram<u64> {
        let mut histogram = super::histogram_up_to(self.highest, self.precision);
        self.add_to(&mut histogram);
        histogram
    }

    /// Returns the values with their counts, in ascending order.
    pub fn steps(&self) -> &[(u64, u64)] {
        &self.steps
    }

    /// Returns the sum of the counts.
    pub fn len(&self) -> u64 {
        self.steps.iter().map(|&(_, count)| count).sum()
    }

    /// Returns whether no value was recorded.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns the values that are not in `part`, which must have the same precision.
    pub fn without(&self, part: &PackedHistogram) -> PackedHistogram {
        self.combine(part, u64::saturating_sub)
    }

    pub(super) fn add(&mut self, more: &PackedHistogram) {
        *self = self.combine(more, u64::saturating_add);
    }

    pub(crate) fn add_to(&self, histogram: &mut Histogram<u64>) {
        for &(value, count) in &self.steps {
            histogram.saturating_record_n(value, count);
        }
    }

    fn combine(&self, other: &PackedHistogram, with: fn(u64, u64) -> u64) -> PackedHistogram {
        let mut counts: BTreeMap<u64, u64> = self.steps.iter().copied().collect();
        for &(value, count) in &other.steps {
            let total = counts.entry(value).or_default();
            *total = with(*total, count);
        }

        let steps = counts.into_iter().filter(|&(_, count)| count > 0).collect();
        PackedHistogram { steps, ..*self }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::recorder::new_histogram;

    fn histogram(values: &[u64]) -> Histogram<u64> {
        let mut histogram = new_histogram(Duration::from_secs(1));
        values.iter().for_each(|&value| histogram.saturating_record(value));
        histogram
    }

    #[test]
    fn packing_loses_nothing() {
        for values in [&[][..], &[0], &[0, 7, 7, 123_456, 123_457, 2_000_000_000, u64::MAX]] {
            let packed = PackedHistogram::of(&histogram(values));
            assert_eq!(packed.len(), values.len() as u64);
            assert_eq!(packed.unpack(), histogram(values));
        }
    }

    #[test]
    fn counts_are_added_and_taken_away() {
        let more = PackedHistogram::of(&histogram(&[3, 7]));
        let mut all = PackedHistogram::of(&histogram(&[7, 9]));

        all.add(&more);
        assert_eq!(all.steps(), [(3, 1), (7, 2), (9, 1)]);
        assert_eq!(all.without(&more).steps(), [(7, 1), (9, 1)]);
    }
}
