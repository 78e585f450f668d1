//! Estimates how often paired verdicts are wrong on this machine, by replaying windows of recorded rounds to the judge.

use std::collections::BTreeMap;

use consensus_bench_compare::shift::{FindingVerdict, Judgement, is_change, shift_of};
use consensus_bench_compare::timings::{
    BlockQuantity, NamedBlocks, PairedResult, SamplingPlan, pairs_of, replay,
};
use consensus_bench_stats::median;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{BenchNoise, DetectedEffect};

/// Recorded rounds, and the rules by which their windows are judged.
pub(crate) struct RecordedSides<'a> {
    /// The rounds, in the order in which they ran.
    pub rounds: &'a [NamedBlocks],
    /// The names of the base and its copy.
    pub unchanged: [&'a str; 2],
    /// The quantities that are judged together.
    pub quantities: &'a [BlockQuantity],
    /// The rules, and the seed for drawing windows.
    pub plan: &'a SamplingPlan,
    /// The number of windows.
    pub windows: usize,
}

impl RecordedSides<'_> {
    /// Returns the error rates of each quantity that got a verdict. `slower` are the slowed sides, each with the
    /// slow-down that was asked for.
    pub(crate) fn error_rates(&self, slower: &[(String, f64)]) -> BTreeMap<String, BenchNoise> {
        let [base, copy] = self.unchanged;
        let unchanged = self.replay_windows([base, copy]);
        let slowed: Vec<_> = slower.iter().map(|(side, _)| self.replay_windows([base, side])).collect();
        let noise = |quantity: &BlockQuantity| {
            let verdicts = |results: &[PairedResult]| -> Vec<Judgement> {
                results.iter().filter_map(|result| result.metrics.get(quantity.metric).copied()).collect()
            };
            let effect = |((side, asked), results): (&(String, f64), &Vec<PairedResult>)| {
                let found = verdicts(results);
                let regressed =
                    found.iter().filter(|judged| judged.verdict == FindingVerdict::Regressed).count();
                let pairs = pairs_of(self.rounds, quantity.metric.name(), base, side);
                let measured = shift_of(&pairs, self.plan.seed)?.relative;
                Some(DetectedEffect {
                    asked: *asked,
                    measured,
                    detected: regressed as f64 / found.len().max(1) as f64,
                })
            };
            let judged = verdicts(&unchanged);
            let noise = BenchNoise {
                tolerance: quantity.tolerance,
                rounds: self.rounds.len(),
                windows: judged.len(),
                false_alarms: judged.iter().filter(|judged| is_change(judged)).count(),
                detectable: median(
                    &mut judged.iter().map(|judged| judged.shift.detectable).collect::<Vec<_>>(),
                )?,
                effects: slower.iter().zip(&slowed).filter_map(effect).collect(),
            };
            Some((quantity.metric.to_string(), noise))
        };
        self.quantities.iter().filter_map(noise).collect()
    }

    /// Returns the result of each window, with these sides as base and head. A window begins at a random round and
    /// uses each round at most once. Its rounds are consecutive, so that it keeps noise that lasts longer than a round.
    fn replay_windows(&self, sides: [&str; 2]) -> Vec<PairedResult> {
        let blocks =
            |round: &NamedBlocks| sides.iter().map(|side| Some(round.get(*side)?.clone().into())).collect();
        let rounds: Vec<_> = self.rounds.iter().filter_map(blocks).collect();
        let mut random = ChaCha8Rng::seed_from_u64(self.plan.seed);
        let mut by_start = BTreeMap::new();
        let window = |_| {
            let start = random.random_range(0..rounds.len().max(1));
            let replayed =
                || replay(self.quantities, vec![[&rounds[start..], &rounds[..start]].concat()], self.plan);
            by_start.entry(start).or_insert_with(replayed).clone()
        };
        (0..self.windows).flat_map(window).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_compare::timings::{BLOCK_VERSION, Block, SamplingPolicy};

    fn rounds(count: usize, spread: f64) -> Vec<NamedBlocks> {
        let mut random = ChaCha8Rng::seed_from_u64(11);
        let mut block = |factor: f64, shared: f64| {
            let noise = spread * (random.random::<f64>() - 0.5);
            Block {
                version: BLOCK_VERSION,
                cpu_ns_per_commit: Some(1_000.0 * factor * (shared + noise).exp()),
                throughput_per_s: 1.0,
                response_ns_p50: 1.0,
                run_delay: None,
                success_ratio: None,
            }
        };
        (0..count)
            .map(|round| {
                let shared = (round as f64 / 9.0).sin();
                let arms = [("base", 1.0), ("copy", 1.0), ("slow", 1.1)];
                arms.map(|(arm, factor)| (arm.to_string(), block(factor, shared))).into()
            })
            .collect()
    }

    /// Returns the error rates of CPU time in 40 windows, with an arm that was asked to be a tenth slower.
    fn noise_of(rounds: &[NamedBlocks], slower: &str) -> BenchNoise {
        let policy = SamplingPolicy {
            significance: 0.01,
            screen_pairs: 10,
            confirm_pairs: 24,
            block_ms: 0.0,
            run_delay: 0.0,
        };
        let quantities = &[BlockQuantity { tolerance: 0.05, ..BlockQuantity::CPU }];
        let plan = &SamplingPlan::new(policy, 1);
        let sides = RecordedSides { rounds, unchanged: ["base", "copy"], quantities, plan, windows: 40 };
        sides.error_rates(&[(slower.into(), 0.1)]).remove("cpu_ns_per_commit").unwrap()
    }

    #[test]
    fn a_slower_arm_is_blocked_and_an_unchanged_one_is_not() {
        let rounds = rounds(60, 0.02);
        let detected = |arm| noise_of(&rounds, arm).effects.first().map(|effect| effect.detected);
        assert_eq!(["copy", "slow", "no such arm"].map(detected), [Some(0.0), Some(1.0), None]);
    }

    #[test]
    fn injected_slowdown_is_detected_without_false_alarms() {
        let noise = noise_of(&rounds(120, 0.04), "slow");
        assert_eq!((noise.rounds, noise.windows, noise.false_alarms), (120, 40, 0));
        assert!(noise.detectable < 0.06, "{noise:?}");
        assert!(
            (noise.effects[0].measured - 0.1).abs() < 0.01 && noise.effects[0].detected > 0.95,
            "{noise:?}"
        );
    }
}
