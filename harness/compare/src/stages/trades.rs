//! Lets a good trade pass with a warning: a little more heap for fewer allocations or instructions, as when a buffer is
//! kept for reuse, or more instructions for less time.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{
    CPU_NS_PER_COMMIT, HELD_HEAP_BYTES, INSTRUCTIONS_PER_COMMIT, SETTLED_HEAP_BYTES, TOTAL_ALLOCATIONS,
    TOTAL_CPU_NS, TOTAL_INSTRUCTIONS,
};
use consensus_bench_run::workloads::{IDLE, SMALL_WRITES};

use crate::benchmark::COMMIT;
use crate::policy::Policy;
use crate::verdict::{Finding, RowName, Tier, TierReport, VerdictEffect};

/// The growth of the heap below which it can be traded.
const MAX_GROWTH: f64 = 0.1;

/// Turns traded losses into warnings, and says why. The gains may be in any of the tiers.
pub fn allow_trades<'a>(tiers: impl IntoIterator<Item = &'a mut TierReport>, policy: &Policy) {
    let tiers: Vec<&mut TierReport> = tiers.into_iter().collect();
    let is_gain = |one: &&Finding| {
        one.is_gain() && [TOTAL_ALLOCATIONS, TOTAL_INSTRUCTIONS].iter().any(|key| one.is_on(key))
    };
    let gains = tiers.iter().flat_map(|tier| &tier.findings).filter(is_gain);
    let with_gains: BTreeSet<RowName> = gains.map(|one| one.row.clone()).collect();
    let timings: Vec<Finding> = tiers
        .iter()
        .filter(|tier| tier.tier == Tier::Paired)
        .flat_map(|tier| tier.findings.clone())
        .collect();
    for report in tiers {
        for finding in &mut report.findings {
            if finding.is_blocking_loss() && is_outweighed(finding, &timings) {
                finding.effect = VerdictEffect::Warn;
                finding.reason = Some("more instructions take less time here".into());
            }
            let is_small_block =
                finding.is_blocking_loss() && finding.worsening().is_some_and(|growth| growth < MAX_GROWTH);
            if is_small_block
                && rows_of_gains(finding).iter().any(|row| with_gains.contains(row))
                && policy.has_default_ruling(report.tier, &finding.row, finding.metric_name())
            {
                finding.effect = VerdictEffect::Warn;
                finding.reason = Some(format!(
                    "under {} % more heap is a trade for fewer allocations or instructions",
                    100.0 * MAX_GROWTH
                ));
            }
        }
    }
}

/// Returns whether a finding is on instructions, and the same work is confirmed to take less CPU time.
pub fn is_outweighed(finding: &Finding, timings: &[Finding]) -> bool {
    let (row, cpu) = if finding.is_on(INSTRUCTIONS_PER_COMMIT) {
        (format!("{COMMIT}/{}", finding.row.protocol()).into(), CPU_NS_PER_COMMIT)
    } else if finding.is_on(TOTAL_INSTRUCTIONS) {
        (finding.row.usual(), TOTAL_CPU_NS)
    } else {
        return false;
    };
    timings.iter().any(|timing| timing.is_gain() && timing.is_on(cpu) && timing.row.usual() == row)
}

/// Returns the rows in which a gain pays for a finding. There are none unless the finding is on the heap.
fn rows_of_gains(finding: &Finding) -> Vec<RowName> {
    let own = finding.is_on(HELD_HEAP_BYTES).then(|| finding.row.clone());
    // A long life has no counts of its own, and an idle cluster may have no work that could be saved.
    let has_no_gain = finding.is_on(SETTLED_HEAP_BYTES) || own.is_some() && finding.row.benchmark() == IDLE;
    let of_writes = has_no_gain.then(|| format!("{SMALL_WRITES}/{}", finding.row.protocol()).into());
    own.into_iter().chain(of_writes).collect()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric::{Key, TOTAL_MESSAGES};

    use super::*;
    use crate::verdict::{Change, Fact, FindingVerdict};

    type Case<'a> = (Tier, &'a str, &'a Key, f64);

    fn blocks(policy: &str, loss: Case<'_>, gain: Case<'_>) -> bool {
        let mut tiers = [loss, gain].map(|(tier, row, key, head)| {
            let verdict = if head > 100.0 { FindingVerdict::Regressed } else { FindingVerdict::Improved };
            let finding = Finding::new(
                row,
                Fact::Change(Change::of(key).judged(verdict, [100.0, head])),
                VerdictEffect::Block,
            );
            TierReport { findings: vec![finding], ..TierReport::new(tier) }
        });
        allow_trades(&mut tiers, &Policy::parse("p".as_ref(), policy).unwrap());
        let blocks = tiers[0].findings[0].effect == VerdictEffect::Block;
        assert_eq!(tiers[0].findings[0].reason.is_none(), blocks);
        blocks
    }

    const HEAP: Case<'_> = (Tier::Exact, "small_writes/a", HELD_HEAP_BYTES, 106.0);
    const ALLOCATIONS: Case<'_> = (Tier::Exact, "small_writes/a", TOTAL_ALLOCATIONS, 52.0);

    #[test]
    fn a_little_heap_is_traded_for_allocations_or_instructions_of_its_workload() {
        assert!(!blocks("", HEAP, ALLOCATIONS));
        assert!(!blocks("", HEAP, (Tier::Instructions, HEAP.1, TOTAL_INSTRUCTIONS, 80.0)));
        assert!(!blocks("", (Tier::Paired, "long_life/a", SETTLED_HEAP_BYTES, 106.0), ALLOCATIONS));
        assert!(!blocks("", (Tier::Exact, "idle/a", HELD_HEAP_BYTES, 106.0), ALLOCATIONS));
        assert!(blocks("", (Tier::Exact, "loss/a", HELD_HEAP_BYTES, 106.0), ALLOCATIONS));
        assert!(blocks("", (Tier::Exact, HEAP.1, HELD_HEAP_BYTES, 110.5), ALLOCATIONS));
        assert!(blocks("", (Tier::Exact, HEAP.1, TOTAL_MESSAGES, 106.0), ALLOCATIONS));
        assert!(blocks("", HEAP, (Tier::Exact, HEAP.1, TOTAL_MESSAGES, 52.0)));
        assert!(blocks("", HEAP, (Tier::Exact, "idle/a", TOTAL_ALLOCATIONS, 52.0)));
    }

    #[test]
    fn more_instructions_only_warn_if_the_same_work_is_faster() {
        let copies = |row| (Tier::Instructions, row, TOTAL_INSTRUCTIONS, 115.0);
        let faster = (Tier::Paired, "snapshot/a", TOTAL_CPU_NS, 82.0);
        assert!(
            !blocks("", copies("snapshot/a"), faster)
                && !blocks("", copies("snapshot/a/batch_commands=8"), faster)
        );
        assert!(blocks("", copies("idle/a"), faster) && blocks("", copies("snapshot/b"), faster));
        let of_commits = (Tier::Instructions, "instructions/a", INSTRUCTIONS_PER_COMMIT, 115.0);
        assert!(!blocks("", of_commits, (Tier::Paired, "commit/a", CPU_NS_PER_COMMIT, 82.0)));
    }

    #[test]
    fn what_a_policy_states_keeps_its_meaning() {
        let rule = "[[rule]]\nmetric = 'held_heap_bytes'";
        for policy in [
            "exact.tolerance = 0.02",
            &format!("{rule}\ntolerance = 0.05"),
            &format!("{rule}\neffect = 'block'"),
        ] {
            assert!(blocks(policy, HEAP, ALLOCATIONS), "{policy}");
        }
        assert!(!blocks(&format!("{rule}\nowner = 'storage'"), HEAP, ALLOCATIONS));
    }
}
