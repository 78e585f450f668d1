//! Compares the pauses of two programs in the same life. A pause is new if the other side has no similar one at that
//! point. If a pause of that length has vanished elsewhere, it has only moved.

use std::ops::Range;

use consensus_bench_run::life::{Life, Pause};

/// The distance in slices within which pauses match. Hash tables with random keys grow a few slices earlier or later in
/// each life.
const NEAR: usize = 3;
/// The amount by which a pause must grow in addition to its tolerance.
const LEAST_NS: f64 = 2e6;

/// The pauses that all lives of one side have had.
#[derive(Clone, Debug)]
pub(super) struct Pauses {
    /// The pause of each slice but the first, in the order of the life.
    at: Vec<Pause>,
    /// The longest pause near each of those slices.
    near_ns: Vec<f64>,
}

impl Pauses {
    pub(super) fn of(life: &Life) -> Pauses {
        let mut at = life.pauses();
        at.sort_by_key(|pause| pause.slice);
        let longest =
            |index: usize| at[near(index, at.len())].iter().map(|pause| pause.ns).fold(0.0, f64::max);
        Pauses { near_ns: (0..at.len()).map(longest).collect(), at }
    }

    /// Returns the pauses that both lives have, up to the end of the shorter life.
    pub(super) fn and(&self, again: &Pauses) -> Pauses {
        Pauses {
            at: self
                .at
                .iter()
                .zip(&again.at)
                .map(|(one, other)| Pause { ns: one.ns.min(other.ns), ..*one })
                .collect(),
            near_ns: self.near_ns.iter().zip(&again.near_ns).map(|(one, other)| one.min(*other)).collect(),
        }
    }

    pub(super) fn longest_ns(&self) -> f64 {
        self.at.iter().map(|pause| pause.ns).fold(0.0, f64::max)
    }

    /// Returns the pauses that the other side lacks, longest first, each with the other side's pause at that point.
    pub(super) fn beyond(&self, other: &Pauses, tolerance: f64) -> Vec<(Pause, f64)> {
        let both =
            (0..self.at.len().min(other.at.len())).map(|index| (self.at[index], self.like_ns(other, index)));
        let mut beyond =
            Vec::from_iter(both.filter(|(pause, there_ns)| exceeds(pause.ns, *there_ns, tolerance)));
        beyond.sort_by(|a, b| b.0.ns.total_cmp(&a.0.ns));
        beyond
    }

    /// Returns the length of the other side's pause that may correspond to this side's pause at `index`. A shorter
    /// pause nearby does not correspond if this side still has that one too.
    fn like_ns(&self, other: &Pauses, index: usize) -> f64 {
        let near_ns = other.near_ns[index];
        if self.at[index].ns <= near_ns + LEAST_NS {
            return near_ns;
        }
        let beside = near(index, self.at.len()).filter(|&one| one != index);
        let still_ns = beside.map(|one| self.at[one].ns).fold(0.0, f64::max);
        other.at[index].ns.max(near_ns - still_ns)
    }

    /// Returns the longest new pause that has not merely moved, with the length that it is compared with.
    pub(super) fn added_to(&self, other: &Pauses, tolerance: f64) -> Option<(Pause, f64)> {
        let vanished = other
            .beyond(self, tolerance)
            .into_iter()
            .map(|(pause, _)| pause.ns)
            .chain(std::iter::repeat(0.0));
        let ranks = self.beyond(other, tolerance).into_iter().zip(vanished);
        let mut compared = ranks.map(|((pause, there_ns), vanished_ns)| (pause, there_ns.max(vanished_ns)));
        compared.find(|(pause, before_ns)| exceeds(pause.ns, *before_ns, tolerance))
    }
}

fn near(index: usize, slices: usize) -> Range<usize> {
    index.saturating_sub(NEAR)..slices.min(index + NEAR + 1)
}

pub(super) fn exceeds(ns: f64, other_ns: f64, tolerance: f64) -> bool {
    ns > (1.0 + tolerance) * other_ns + LEAST_NS
}
