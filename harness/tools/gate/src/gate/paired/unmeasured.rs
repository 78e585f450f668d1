//! Estimates how often a gate blocks on a machine without noise data, by resampling recorded rounds and judging them as
//! such a gate would.

use consensus_bench_paired::{Block, NamedBlocks};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::ProgramComparison;
use super::judging::ProtocolRounds;
use crate::policy::Policy;
use crate::report::{FindingVerdict, VerdictEffect};

/// Returns how many of `gates` simulated gates would have blocked, or `None` if there are too few rounds or a round
/// lacks an arm. `arms` are the base, its copy and the arm that represents the head.
pub fn blocked_unmeasured(
    protocol: &str,
    rounds: &[NamedBlocks],
    arms: [&str; 3],
    policy: &Policy,
    (gates, seed): (usize, u64),
) -> Option<usize> {
    let (screen, confirm) = (policy.paired.screen_pairs, policy.paired.confirm_pairs);
    if rounds.len() < screen + confirm {
        return None;
    }
    let [base, copy, head] = arms;
    let in_order =
        |round: &NamedBlocks| [base, head, copy].iter().map(|arm| round.get(*arm).cloned()).collect();
    let rounds: Vec<Vec<Block>> = rounds.iter().map(in_order).collect::<Option<_>>()?;
    let protocols = [protocol.to_string()];
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let blocks = |gate: &usize| {
        let comparison =
            ProgramComparison::for_recorded_rounds(&protocols, policy, seed.wrapping_add(*gate as u64));
        // Sample with replacement, because with a large spread a gate needs more rounds than were recorded.
        let outcome = ProtocolRounds::new(&comparison)
            .replay(|_, _| rounds[random.random_range(0..rounds.len())].clone())
            .outcome();
        outcome.findings.iter().any(|finding| {
            finding.verdict == FindingVerdict::Regressed && finding.effect == VerdictEffect::Block
        })
    };
    Some((0..gates).filter(blocks).count())
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_paired::BLOCK_VERSION;

    #[test]
    fn a_slower_arm_is_blocked_and_a_third_copy_is_not() {
        let mut random = ChaCha8Rng::seed_from_u64(3);
        let mut block = |times: f64| {
            let cost = 1_000.0 * times * (1.0 + 0.02 * random.random::<f64>());
            Block {
                version: BLOCK_VERSION,
                cpu_ns_per_commit: Some(cost),
                throughput_per_s: 1e9 / cost,
                response_ns_p50: cost,
                run_delay: Some(0.0),
            }
        };
        let rounds: Vec<NamedBlocks> = (0..60)
            .map(|_| {
                [("base", 1.0), ("copy", 1.0), ("again", 1.0), ("slower", 1.05)]
                    .map(|(arm, times)| (arm.to_string(), block(times)))
                    .into()
            })
            .collect();
        let policy = Policy::shipped().unwrap();
        let blocked = |head| blocked_unmeasured("raft-rs", &rounds, ["base", "copy", head], &policy, (20, 1));
        assert_eq!((blocked("again"), blocked("slower")), (Some(0), Some(20)));
        assert_eq!(blocked("no such arm"), None);
        assert_eq!(
            blocked_unmeasured("raft-rs", &rounds[..33], ["base", "copy", "again"], &policy, (1, 1)),
            None
        );
    }
}
