//! Tells a pause that recurs at one place from noise. Among a thousand slices, the machine delays some in every life by chance.
//! Lives that are shifted against each other have only such coincidences, and so show how long those get.

use super::numbers::Life;

const SHIFTS: usize = 16;
/// A pause is the protocol's if it is this many times as long as any coincidence.
const MARGIN: f64 = 2.0;
/// The machine alone can cause a shorter pause at one place in every life, for example with a few page faults.
const SHORTEST_PAUSE_NS: f64 = 200e3;

/// Returns the length in nanoseconds from which a pause in all of these lives is no coincidence.
pub(super) fn resolution_ns(lives: &[Life]) -> f64 {
    let excesses: Vec<Vec<f64>> = lives
        .iter()
        .map(|life| (1..life.slices_ns.len()).map(|slice| life.excess_ns(slice)).collect())
        .collect();
    let Some((first, others)) = excesses.split_first() else { return 0.0 };
    // The other lives stay one slice apart, so that no shift aligns a periodic pause in all lives.
    let coincidence = |slice: usize, shift: usize| {
        let shifted =
            others.iter().zip(slice + shift..).map(|(life, slice)| life.get(slice).copied().unwrap_or(0.0));
        shifted.fold(first[slice], f64::min)
    };
    let all = (0..first.len()).flat_map(|slice| (1..=SHIFTS).map(move |shift| (slice, shift)));
    all.map(|(slice, shift)| MARGIN * coincidence(slice, shift)).fold(SHORTEST_PAUSE_NS, f64::max)
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn a_periodic_pause_stands_out_and_noise_does_not() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let mut stands_out = |pause_ns: f64| {
            let mut slice_ns = |slice| {
                1e6 + 3e5 * random.random::<f64>().powi(4) + if slice % 10 == 9 { pause_ns } else { 0.0 }
            };
            let lives = [(); 3]
                .map(|()| Life { slices_ns: (0..1_500).map(&mut slice_ns).collect(), ..Life::default() });
            let mut minima = lives[0].clone();
            lives.iter().for_each(|life| minima.keep_minima(life));
            minima.pauses()[0].ns > resolution_ns(&lives)
        };
        assert!(stands_out(1e6));
        assert!(!stands_out(0.0));
    }
}
