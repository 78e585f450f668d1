//! Lets a good trade pass with a warning: a little more heap for fewer allocations or instructions, as when a buffer is
//! kept for reuse.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{
    HELD_HEAP_BYTES, SETTLED_HEAP_BYTES, TOTAL_ALLOCATIONS, TOTAL_INSTRUCTIONS,
};
use consensus_bench_run::workloads::{IDLE, SMALL_WRITES};

use crate::policy::Policy;
use crate::verdict::{Finding, FindingVerdict, RowName, TierReport, VerdictEffect, worsening_of};

/// The growth of the heap below which it can be traded.
const MAX_GROWTH: f64 = 0.1;

/// Turns the findings on a traded heap into warnings, and says why. The gains may be in any of the tiers.
pub fn allow_trades<'a>(tiers: impl IntoIterator<Item = &'a mut TierReport>, policy: &Policy) {
    let tiers: Vec<&mut TierReport> = tiers.into_iter().collect();
    let is_gain = |one: &&Finding| {
        one.verdict == FindingVerdict::Improved
            && [TOTAL_ALLOCATIONS, TOTAL_INSTRUCTIONS].iter().any(|key| one.is_on(key))
    };
    let gains = tiers.iter().flat_map(|tier| &tier.findings).filter(is_gain);
    let with_gains: BTreeSet<RowName> = gains.map(|one| one.row.clone()).collect();
    for report in tiers {
        for finding in &mut report.findings {
            let is_small_block = finding.verdict == FindingVerdict::Regressed
                && finding.effect == VerdictEffect::Block
                && worsening_of(finding).is_some_and(|growth| growth < MAX_GROWTH);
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
    use consensus_bench_data::results::Better;

    use super::*;
    use crate::verdict::{Tier, empty_report};

    type Change<'a> = (Tier, &'a str, &'a Key, f64);

    fn blocks(policy: &str, loss: Change<'_>, gain: Change<'_>) -> bool {
        let mut tiers = [loss, gain].map(|(tier, row, key, head)| {
            let finding = Finding {
                metric: Some(key.clone()),
                better: Better::Lower,
                verdict: if head > 100.0 { FindingVerdict::Regressed } else { FindingVerdict::Improved },
                base: Some(100.0),
                head: Some(head),
                ..Finding::about(row, VerdictEffect::Block)
            };
            TierReport { findings: vec![finding], ..empty_report(tier) }
        });
        allow_trades(&mut tiers, &Policy::parse("p".as_ref(), policy).unwrap());
        let blocks = tiers[0].findings[0].effect == VerdictEffect::Block;
        assert_eq!(tiers[0].findings[0].reason.is_none(), blocks);
        blocks
    }

    const HEAP: Change<'_> = (Tier::Exact, "small_writes/a", HELD_HEAP_BYTES, 106.0);
    const ALLOCATIONS: Change<'_> = (Tier::Exact, "small_writes/a", TOTAL_ALLOCATIONS, 52.0);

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
