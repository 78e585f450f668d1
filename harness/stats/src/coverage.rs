//! Checks by simulation how often each kind of 95 % interval contains the true value, at the sample sizes of real runs.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

const REPETITIONS: u64 = 1_000;
const MIN_COVERAGE: f64 = 0.93;

/// Draws a standard normal value with the Box–Muller transform.
fn normal(random: &mut ChaCha8Rng) -> f64 {
    let radius = 1.0 - random.random::<f64>();
    let angle = random.random::<f64>();
    (-2.0 * radius.ln()).sqrt() * (std::f64::consts::TAU * angle).cos()
}

/// Draws log-normal values with median 1, which are skewed like measured times.
fn log_normal(random: &mut ChaCha8Rng, sigma: f64, count: usize) -> Vec<f64> {
    (0..count).map(|_| (sigma * normal(random)).exp()).collect()
}

fn assert_covers(what: &str, truth: f64, mut interval: impl FnMut(&mut ChaCha8Rng, u64) -> (f64, f64)) {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let holds = |&seed: &u64| {
        let (lower, upper) = interval(&mut random, seed);
        (lower..=upper).contains(&truth)
    };
    let share = (0..REPETITIONS).filter(holds).count() as f64 / REPETITIONS as f64;
    println!("{what}: {:.1} %", share * 100.0);
    assert!(share >= MIN_COVERAGE, "{what}: {share}");
}

fn mean(values: &[&f64]) -> f64 {
    values.iter().copied().sum::<f64>() / values.len() as f64
}

#[test]
fn means_of_blocks() {
    for blocks in [2, 3, 5, 12, 20] {
        assert_covers(&format!("mean of {blocks} blocks"), (0.3f64.powi(2) / 2.0).exp(), |random, seed| {
            bootstrap_interval(&log_normal(random, 0.3, blocks), 200, seed, mean).unwrap()
        });
    }
}

#[test]
fn percentiles_of_blocks() {
    // Each block has its own level, as a machine has slow and fast periods. The two deviations combine to 0.5.
    let of_blocks = 0.14;
    let within = 0.48;
    for (quantile, z, per_block) in [(0.5f64, 0.0f64, 10), (0.95, 1.644_854, 25), (0.99, 2.326_348, 125)] {
        assert_covers(&format!("quantile {quantile} of 12 blocks"), (0.5 * z).exp(), |random, seed| {
            let mut all = Vec::new();
            for (block, level) in log_normal(random, of_blocks, 12).into_iter().enumerate() {
                all.extend(
                    log_normal(random, within, per_block).into_iter().map(|time| (level * time, block)),
                );
            }
            all.sort_by(|a, b| b.0.total_cmp(&a.0));
            let beyond = ((1.0 - quantile) * all.len() as f64).round() as usize;
            let of_drawn = |drawn: &[&usize]| {
                let mut times = [0; 12];
                let mut seen = 0;
                drawn.iter().for_each(|&&block| times[block] += 1);
                let reaches = |&&(_, block): &&(f64, usize)| {
                    seen += times[block];
                    seen > beyond
                };
                all.iter().find(reaches).unwrap().0
            };
            bootstrap_interval(&(0..12).collect::<Vec<_>>(), 200, seed, of_drawn).unwrap()
        });
    }
}

#[test]
fn medians_of_cycles() {
    for cycles in [FEWEST_FOR_MEDIAN, 10, 30] {
        assert_covers(&format!("median of {cycles} cycles"), 1.0, |random, _| {
            median_interval(&mut log_normal(random, 1.0, cycles)).unwrap()
        });
    }
}

#[test]
fn ratios_of_pairs() {
    for count in [6, 12, 30] {
        assert_covers(&format!("shift of {count} pairs"), 0.0, |random, _| {
            hodges_lehmann_interval(&(0..count).map(|_| normal(random)).collect::<Vec<_>>()).unwrap()
        });
    }
}

#[test]
fn changes_between_two_means() {
    assert_covers("change between means of 12 blocks", 0.0, |random, seed| {
        let [a, b] = [(); 2].map(|()| {
            let blocks = log_normal(random, 0.3, 12);
            let value = mean(&Vec::from_iter(&blocks));
            Estimate { value, interval: bootstrap_interval(&blocks, 200, seed, mean) }
        });
        relative_change(a, b).unwrap()
    });
}

#[test]
fn slopes() {
    for count in [6, 12] {
        assert_covers(&format!("slope of {count} points"), 2.0, |random, _| {
            let points = (0..count).map(|x| (f64::from(x), 2.0 * f64::from(x) + normal(random)));
            theil_sen(&points.collect::<Vec<_>>()).unwrap().interval.unwrap()
        });
    }
}

#[test]
fn shares() {
    for (share, trials) in [(0.02, 500), (0.3, 100)] {
        assert_covers(&format!("share {share} of {trials}"), share, |random, _| {
            wilson_interval((0..trials).filter(|_| random.random_bool(share)).count() as u64, trials)
        });
    }
}

#[test]
fn parameters_by_the_jackknife() {
    for count in [4, 10] {
        assert_covers(&format!("jackknife of {count} observations"), 0.0, |random, _| {
            let sample: Vec<_> = (0..count).map(|_| normal(random)).collect();
            let sum: f64 = sample.iter().sum();
            let without: Vec<_> = sample.iter().map(|one| (sum - one) / f64::from(count - 1)).collect();
            jackknife_interval(sum / f64::from(count), &without).unwrap()
        });
    }
}

#[test]
#[ignore = "fits 200,000 curves; `ci/study coverage` runs it"]
fn parameters_of_the_scalability_law() {
    let law = Usl { lambda: 1_000.0, sigma: 0.05, kappa: 0.000_2 };
    assert_covers("contention of 5 loads with 8 rounds", law.sigma, |random, seed| {
        let rounds = [1.0, 4.0, 16.0, 64.0, 256.0].map(|clients| {
            let noise = log_normal(random, 0.05, 8);
            (clients, noise.into_iter().map(|noise| noise * law.throughput(clients)).collect::<Vec<_>>())
        });
        let points = rounds.each_ref().map(|(clients, rates)| LoadPoint { clients: *clients, rates });
        fit_usl(&points, 200, seed).unwrap().intervals.unwrap().sigma
    });
}
