//! The order in which the sides of a comparison run, chosen so that drift affects all sides equally.

use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Returns the order in which `arms` sides run in a round, determined by the seed. Every second round reverses the
/// previous one, so two sides run as ABBA or BAAB.
pub fn order(arms: usize, round: u64, seed: u64) -> Vec<usize> {
    let mut random = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round / 2));
    let mut order: Vec<usize> = (0..arms).collect();
    // Neighbouring rounds have similar seeds, but their first random numbers are not similar.
    let _: u64 = random.random();
    order.shuffle(&mut random);
    if round % 2 == 1 {
        order.reverse();
    }
    order
}
