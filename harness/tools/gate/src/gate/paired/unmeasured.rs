//! How often a gate blocks on a machine whose noise nobody measured: gates whose rounds are drawn from those that were
//! recorded once, judged as there.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::judging::{benches_of, judge_rounds, pairs_to_confirm, suspects_of};
use super::{BASE, COPY, Contest, HEAD};
use crate::pair::{Blocks, Round};
use crate::policy::Policy;
use crate::report::{Effect, FindingVerdict};

/// In how many gates an arm would have been kept out, of so many that are drawn; none when there are too few rounds, or one
/// lacks the arm. `arms` are the base, its copy and what stands for the head.
pub fn blocked_unmeasured(
    protocol: &str,
    rounds: &[Round],
    arms: [&str; 3],
    policy: &Policy,
    (gates, seed): (usize, u64),
) -> Option<usize> {
    let (screen, confirm) = (policy.paired.screen_pairs, policy.paired.confirm_pairs);
    if rounds.len() < screen + confirm {
        return None;
    }
    let renamed = |round: &Round| -> Option<Round> {
        arms.iter()
            .zip([BASE, COPY, HEAD])
            .map(|(arm, name)| Some((name.into(), round.get(*arm)?.clone())))
            .collect()
    };
    let rounds: Vec<Round> = rounds.iter().map(renamed).collect::<Option<_>>()?;
    let protocols = [protocol.to_string()];
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut draw = |count: usize| -> Blocks {
        // Each round may come again: a gate needs more than were recorded where they vary much.
        let drawn = (0..count).map(|_| rounds[random.random_range(0..rounds.len())].clone());
        [(protocol.to_string(), drawn.collect())].into()
    };
    let blocks = |gate: &usize| {
        let contest = Contest::of_records(&protocols, policy, seed.wrapping_add(*gate as u64));
        let benches = benches_of(&contest);
        let screened = draw(screen);
        let confirmed = match suspects_of(&contest, &benches, &screened).is_empty() {
            true => Blocks::new(),
            false => draw(pairs_to_confirm(&contest, &benches, &screened, protocol)),
        };
        let outcome = judge_rounds(&contest, &benches, &screened, &confirmed);
        outcome
            .findings
            .iter()
            .any(|finding| finding.verdict == FindingVerdict::Regressed && finding.effect == Effect::Block)
    };
    Some((0..gates).filter(blocks).count())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::{BLOCK_VERSION, Block};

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
        let rounds: Vec<Round> = (0..60)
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
