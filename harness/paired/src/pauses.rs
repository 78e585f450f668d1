//! Compares the pauses of two programs in the same life. A pause is new if the other side has no similar one at that
//! point. If a pause of that length has vanished elsewhere, it has only moved.

use std::ops::Range;

use consensus_bench_run::life::{Life, Pause};

/// The distance in slices within which pauses match. Hash tables with random keys grow a few slices earlier or later in
/// each life.
const MAX_SLICE_DISTANCE: usize = 3;
/// The amount by which a pause must grow in addition to its tolerance.
const MIN_GROWTH_NS: f64 = 2e6;

/// The pauses that all lives of one side have had.
#[derive(Clone, Debug)]
pub(super) struct Pauses {
    /// The pause of each slice but the first, in the order of the life.
    by_slice: Vec<Pause>,
    /// The longest pause near each of those slices.
    near_ns: Vec<f64>,
}

impl Pauses {
    pub(super) fn from_life(life: &Life) -> Pauses {
        let mut by_slice = life.pauses();
        by_slice.sort_by_key(|pause| pause.slice);
        let longest = |index: usize| {
            by_slice[nearby_slices(index, by_slice.len())].iter().map(|pause| pause.ns).fold(0.0, f64::max)
        };
        Pauses { near_ns: (0..by_slice.len()).map(longest).collect(), by_slice }
    }

    /// Returns the pauses that both lives have, up to the end of the shorter life.
    pub(super) fn intersect(&self, again: &Pauses) -> Pauses {
        Pauses {
            by_slice: self
                .by_slice
                .iter()
                .zip(&again.by_slice)
                .map(|(one, other)| Pause { ns: one.ns.min(other.ns), ..*one })
                .collect(),
            near_ns: self.near_ns.iter().zip(&again.near_ns).map(|(one, other)| one.min(*other)).collect(),
        }
    }

    pub(super) fn longest_ns(&self) -> f64 {
        self.by_slice.iter().map(|pause| pause.ns).fold(0.0, f64::max)
    }

    /// Returns the pauses that the other side lacks, longest first, each with the other side's pause at that point.
    pub(super) fn missing_from(&self, other: &Pauses, tolerance: f64) -> Vec<(Pause, f64)> {
        let both = (0..self.by_slice.len().min(other.by_slice.len()))
            .map(|index| (self.by_slice[index], self.counterpart_ns(other, index)));
        let mut beyond =
            Vec::from_iter(both.filter(|(pause, there_ns)| exceeds(pause.ns, *there_ns, tolerance)));
        beyond.sort_by(|a, b| b.0.ns.total_cmp(&a.0.ns));
        beyond
    }

    /// Returns the length of the other side's pause that may correspond to this side's pause at `index`. A shorter
    /// pause nearby does not correspond if this side still has that one too.
    fn counterpart_ns(&self, other: &Pauses, index: usize) -> f64 {
        let near_ns = other.near_ns[index];
        if self.by_slice[index].ns <= near_ns + MIN_GROWTH_NS {
            return near_ns;
        }
        let beside = nearby_slices(index, self.by_slice.len()).filter(|&one| one != index);
        let still_ns = beside.map(|one| self.by_slice[one].ns).fold(0.0, f64::max);
        other.by_slice[index].ns.max(near_ns - still_ns)
    }

    /// Returns the longest new pause that has not merely moved, with the length that it is compared with.
    pub(super) fn longest_added(&self, other: &Pauses, tolerance: f64) -> Option<(Pause, f64)> {
        let vanished = other
            .missing_from(self, tolerance)
            .into_iter()
            .map(|(pause, _)| pause.ns)
            .chain(std::iter::repeat(0.0));
        let ranks = self.missing_from(other, tolerance).into_iter().zip(vanished);
        let mut compared = ranks.map(|((pause, there_ns), vanished_ns)| (pause, there_ns.max(vanished_ns)));
        compared.find(|(pause, before_ns)| exceeds(pause.ns, *before_ns, tolerance))
    }
}

fn nearby_slices(index: usize, slices: usize) -> Range<usize> {
    index.saturating_sub(MAX_SLICE_DISTANCE)..slices.min(index + MAX_SLICE_DISTANCE + 1)
}

pub(super) fn exceeds(ns: f64, other_ns: f64, tolerance: f64) -> bool {
    ns > (1.0 + tolerance) * other_ns + MIN_GROWTH_NS
}
