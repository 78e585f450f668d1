//! Estimates how often paired verdicts are wrong on this machine, by judging windows of recorded rounds as a gate
//! would.

use consensus_bench_paired::{DecidingStage, Judgement, NamedBlocks, Rules, judge, shift_of, suspicious};
use consensus_bench_stats as stats;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{BenchNoise, DetectedEffect};
use crate::report::FindingVerdict;

/// The parameters for drawing and judging windows.
#[derive(Clone, Copy, Debug)]
pub struct StudyPlan {
    /// The number of windows to draw.
    pub windows: usize,
    /// The number of pairs in a window's screening stage.
    pub screen_pairs: usize,
    /// The number of pairs in a window's confirmation stage.
    pub confirm_pairs: usize,
    /// The rules of verdicts.
    pub rules: Rules,
    /// The seed for drawing windows.
    pub seed: u64,
}

/// A metric of one benchmark, with the arms of its rounds.
#[derive(Clone, Debug)]
pub struct Study<'a> {
    /// Rounds in the order in which they ran.
    pub rounds: &'a [NamedBlocks],
    /// The metric's name.
    pub metric: &'a str,
    /// The arm that all others are compared with.
    pub base: &'a str,
    /// The arm that is a copy of the base.
    pub copy: &'a str,
    /// Slower arms, with the slow-down that was asked for.
    pub slower: &'a [(String, f64)],
}

/// Judges windows of the rounds, and returns the error rates. Returns `None` if the metric was not measured, or there
/// are too few rounds for a window.
pub fn study_of(study: &Study<'_>, plan: &StudyPlan) -> Option<BenchNoise> {
    let control = pairs_of(study, study.copy)?;
    let size = plan.screen_pairs + plan.confirm_pairs;
    if control.len() < size {
        return None;
    }
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    // Windows are consecutive rounds, as in a gate, so that they keep noise that lasts longer than a round.
    let starts: Vec<usize> =
        (0..plan.windows).map(|_| random.random_range(0..=control.len() - size)).collect();
    let verdicts = |pairs: &[(f64, f64)]| -> Vec<Judgement> {
        let window = |(index, &start): (usize, &usize)| {
            judge_window(&pairs[start..start + size], plan, plan.seed.wrapping_add(index as u64))
        };
        starts.iter().enumerate().filter_map(window).collect()
    };
    let alarm =
        |judged: &Judgement| matches!(judged.verdict, FindingVerdict::Regressed | FindingVerdict::Improved);
    let judged = verdicts(&control);
    let mut detectable: Vec<f64> = judged.iter().map(|judged| judged.shift.detectable).collect();
    let effects = study.slower.iter().filter_map(|(arm, asked)| {
        let pairs = pairs_of(study, arm)?;
        let found = verdicts(&pairs);
        let regressed = found.iter().filter(|judged| judged.verdict == FindingVerdict::Regressed).count();
        Some(DetectedEffect {
            asked: *asked,
            measured: shift_of(&pairs, plan.seed)?.relative,
            detected: regressed as f64 / found.len().max(1) as f64,
        })
    });
    Some(BenchNoise {
        tolerance: plan.rules.tolerance,
        rounds: control.len(),
        windows: judged.len(),
        false_alarms: judged.iter().filter(|judged| alarm(judged)).count(),
        detectable: stats::median(&mut detectable).unwrap_or_default(),
        effects: effects.collect(),
    })
}

/// Returns the metric of the base and `arm` for each round, or `None` if a round lacks it.
fn pairs_of(study: &Study<'_>, arm: &str) -> Option<Vec<(f64, f64)>> {
    let value = |round: &NamedBlocks, arm: &str| round.get(arm)?.metric(study.metric);
    study.rounds.iter().map(|round| value(round, study.base).zip(value(round, arm))).collect()
}

/// Runs both stages on a window. The p-value is not adjusted, because a window has only one suspect. A gate with more
/// suspects raises fewer false alarms.
fn judge_window(pairs: &[(f64, f64)], plan: &StudyPlan, seed: u64) -> Option<Judgement> {
    let (screen, confirm) = pairs.split_at(plan.screen_pairs);
    let screened = shift_of(screen, seed)?;
    if suspicious(&screened, &plan.rules) {
        return Some(judge(shift_of(confirm, seed)?, &plan.rules, DecidingStage::Confirmed));
    }
    Some(judge(screened, &plan.rules, DecidingStage::Screened))
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Better;

    use super::*;
    use consensus_bench_paired::{BLOCK_VERSION, Block};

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

    #[test]
    fn injected_slowdown_is_detected_without_false_alarms() {
        let rounds = rounds(120, 0.04);
        let slower = [("slow".to_string(), 0.1)];
        let study = Study {
            rounds: &rounds,
            metric: "cpu_ns_per_commit",
            base: "base",
            copy: "copy",
            slower: &slower,
        };
        let rules = Rules { tolerance: 0.05, significance: 0.01, better: Better::Lower };
        let plan = StudyPlan { windows: 40, screen_pairs: 10, confirm_pairs: 24, rules, seed: 1 };
        let noise = study_of(&study, &plan).unwrap();
        assert_eq!((noise.rounds, noise.windows, noise.false_alarms), (120, 40, 0));
        assert!(noise.detectable < 0.05, "{noise:?}");
        assert!(
            (noise.effects[0].measured - 0.1).abs() < 0.01 && noise.effects[0].detected > 0.95,
            "{noise:?}"
        );
        let reason = |noise: BenchNoise, tolerance| noise.reason_not_to_block(tolerance);
        assert!(reason(noise.clone(), 0.05).unwrap().contains("40 windows of 120 rounds"));
        let enough = BenchNoise { windows: 300, rounds: 200, ..noise };
        assert_eq!(reason(enough.clone(), 0.05), None);
        // One window drawn 300 times.
        assert!(reason(BenchNoise { rounds: 34, ..enough.clone() }, 0.05).is_some());
        assert!(reason(enough.clone(), 0.04).unwrap().contains("a tolerance of 5 %"));
        assert!(reason(BenchNoise { windows: 3_000, false_alarms: 1, ..enough }, 0.05).is_some());
        assert_eq!(study_of(&Study { rounds: &rounds[..33], ..study.clone() }, &plan), None);
        assert_eq!(study_of(&Study { metric: "no_such", ..study }, &plan), None);
    }
}
