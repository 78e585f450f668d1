//! A round of a paired experiment, which measures each side once. Its order makes drift affect all sides equally, and
//! [`PairedShift`](crate::PairedShift) estimates the change from the rounds.

use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// One round of an experiment.
#[derive(Clone, Copy, Debug)]
pub struct Round {
    /// The number of the experiment's sides.
    pub sides: usize,
    /// The number of earlier rounds.
    pub number: u64,
    /// The experiment's seed.
    pub seed: u64,
}

impl Round {
    /// Measures the sides one after the other, and returns their results by side. An error ends the round.
    pub fn run<T, E>(self, mut measure: impl FnMut(usize) -> Result<T, E>) -> Result<Vec<T>, E> {
        let mut results = Vec::with_capacity(self.sides);
        for side in self.order() {
            results.push((side, measure(side)?));
        }

        results.sort_by_key(|(side, _)| *side);
        Ok(results.into_iter().map(|(_, result)| result).collect())
    }

    /// Returns the order of the sides. Every second round reverses the previous one, so two sides run as ABBA or BAAB.
    pub fn order(self) -> Vec<usize> {
        let mut random = ChaCha8Rng::seed_from_u64(self.seed.wrapping_add(self.number / 2));
        // Neighbouring rounds have similar seeds, but their first random numbers are not similar.
        let _: u64 = random.random();

        let mut order: Vec<usize> = (0..self.sides).collect();
        order.shuffle(&mut random);
        if self.number % 2 == 1 {
            order.reverse();
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[test]
    fn a_steady_drift_reaches_all_sides_equally() {
        for seed in 0..10 {
            let mut clock = 0;
            let mut totals = [0; 3];
            for number in 0..2 {
                let Ok(times) = Round { sides: 3, number, seed }.run(|side| {
                    clock += 1;
                    Ok::<_, Infallible>(100 * side + clock)
                });
                totals.iter_mut().zip(times).for_each(|(total, time)| *total += time);
            }
            assert_eq!(totals, [7, 207, 407]);
        }
    }

    #[test]
    fn an_error_ends_the_round() {
        let mut measured = 0;
        let ended = Round { sides: 2, number: 0, seed: 1 }.run(|_| {
            measured += 1;
            Err::<(), _>("failed")
        });
        assert_eq!(ended, Err("failed"));
        assert_eq!(measured, 1);
    }
}
