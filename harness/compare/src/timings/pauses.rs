//! Compares the pauses of two programs in the same life. A pause is new if the other side has no similar one at that
//! point. If a pause of that length has vanished elsewhere, it has only moved.

use std::ops::Range;

use consensus_bench_run::life::{Life, Pause};

/// The distance in slices within which pauses match. Hash tables with random keys grow a few slices earlier or later in
/// each life.
pub(crate) const MAX_SLICE_DISTANCE: usize = 3;
/// The amount by which a pause must grow in addition to its tolerance.
pub(crate) const MIN_GROWTH_NS: f64 = 1.5e6;
/// Pauses within this share of the longest new one count as equally long.
const SIMILAR_SHARE: f64 = 0.8;
/// A vanished pause below this share of a new one can't be the same pause.
const RELATED_SHARE: f64 = 0.25;

/// The pauses that all lives of one side have had.
#[derive(Clone, Debug)]
pub(crate) struct Pauses {
    /// The pause of each slice but the first, in the order of the life.
    by_slice: Vec<Pause>,
    /// The longest pause near each of those slices.
    near_ns: Vec<f64>,
}

impl Pauses {
    pub(crate) fn from_life(life: &Life) -> Pauses {
        let mut by_slice = life.pauses();
        by_slice.sort_by_key(|pause| pause.slice);
        let longest = |index: usize| {
            by_slice[nearby_slices(index, by_slice.len())].iter().map(|pause| pause.ns).fold(0.0, f64::max)
        };
        Pauses { near_ns: (0..by_slice.len()).map(longest).collect(), by_slice }
    }

    /// Returns the pauses that both lives have, up to the end of the shorter life.
    pub(crate) fn intersect(&self, again: &Pauses) -> Pauses {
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

    pub(crate) fn longest(&self) -> Option<Pause> {
        self.by_slice.iter().copied().max_by(|a, b| a.ns.total_cmp(&b.ns))
    }

    /// Returns the length of the longest pause, even if it has moved by a few slices from life to life.
    pub(crate) fn longest_ns(&self) -> f64 {
        self.near_ns.iter().copied().fold(0.0, f64::max)
    }

    /// Returns the total length of the pauses near these slices.
    pub(crate) fn total_near(&self, slices: &[usize]) -> f64 {
        let is_near =
            |pause: &&Pause| slices.iter().any(|slice| slice.abs_diff(pause.slice) <= MAX_SLICE_DISTANCE);
        self.by_slice.iter().filter(is_near).map(|pause| pause.ns).sum()
    }

    /// Returns the pauses that exceed the other side's at that point by the tolerance and `min_growth_ns`, longest
    /// first, each with the other side's pause.
    pub(crate) fn missing_from(
        &self,
        other: &Pauses,
        tolerance: f64,
        min_growth_ns: f64,
    ) -> Vec<(Pause, f64)> {
        let both = (0..self.by_slice.len().min(other.by_slice.len()))
            .map(|index| (self.by_slice[index], self.counterpart_ns(other, index)));
        let mut beyond: Vec<_> = both
            .filter(|(pause, there_ns)| pause.ns > (1.0 + tolerance) * there_ns + min_growth_ns)
            .collect();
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

    /// Returns the longest new pause that has not merely moved, with the vanished pause that it may replace. Of equally
    /// long ones it returns the earliest, which short lives can confirm.
    pub(crate) fn longest_added(&self, other: &Pauses, tolerance: f64) -> Option<(Pause, Option<Pause>)> {
        // A vanished pause counts however short it is, because one near the threshold would otherwise count on one side.
        let mut vanished = other.missing_from(self, tolerance, 0.0).into_iter().map(|(pause, _)| pause);
        let is_added = |(pause, there_ns): (Pause, f64)| {
            let gone = vanished.next();
            let before_ns = gone.map_or(there_ns, |gone| gone.ns.max(there_ns));
            let related = gone.filter(|gone| gone.ns >= RELATED_SHARE * pause.ns);
            (pause.ns > (1.0 + tolerance) * before_ns + MIN_GROWTH_NS).then_some((pause, related))
        };
        let added: Vec<_> =
            self.missing_from(other, tolerance, MIN_GROWTH_NS).into_iter().filter_map(is_added).collect();
        let least_ns = SIMILAR_SHARE * added.first()?.0.ns;
        added.into_iter().filter(|(pause, _)| pause.ns >= least_ns).min_by_key(|(pause, _)| pause.slice)
    }
}

fn nearby_slices(index: usize, slices: usize) -> Range<usize> {
    index.saturating_sub(MAX_SLICE_DISTANCE)..slices.min(index + MAX_SLICE_DISTANCE + 1)
}
