//! Ends the checks of the stored rows that no comparison gets: those that have failed, that only the head has, or whose work
//! differs between the sides.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::metric::THROUGHPUT_PER_S;
use consensus_bench_data::results::{Outcome, ScenarioResult, reason_not_to_compare, verdict_of};
use consensus_bench_store::NamedRuns;

use crate::findings::{Findings, row_finding};
use crate::policy::Policy;
use crate::rows::{Comparison, common_rows, name_of};
use crate::verdict::{Change, Fact, Finding, FindingVerdict, Omission, Tier, VerdictEffect};

/// Adds a finding for each row of the head that `comparison` has not paired. One that the base lacks gets the omission `new`.
pub(super) fn add_findings(
    [base, head]: [&NamedRuns; 2],
    comparison: &Comparison,
    new: Omission,
    policy: &Policy,
    found: &mut Findings,
) {
    let of_base: BTreeMap<String, &ScenarioResult> =
        common_rows(base, head).into_iter().map(|(name, base, _)| (name, base.row)).collect();
    let refused: BTreeMap<&String, &String> =
        comparison.refused.iter().map(|row| (&row.name, &row.reason)).collect();
    let only_in_head: BTreeSet<&String> = comparison.only_in_b.iter().collect();
    for row in head.rows().map(|one| one.row) {
        let name = name_of(row);
        let tier = if row.scenario.work.is_virtual() { Tier::Exact } else { Tier::Paired };
        let before = of_base.get(&name);
        let (fact, reason) = match refused.get(&name) {
            _ if is_not_simulated(row) && before.is_none_or(|before| is_not_simulated(before)) => continue,
            _ if row.outcome == Outcome::Unsafe && verdict_of(row).is_documented_loss() => {
                (Fact::Omitted(Omission::Unsupported), reason_not_to_compare(row).unwrap_or_default())
            }
            _ if row.outcome == Outcome::Unsafe => (Fact::Violation(None), row.safety.violations.join("; ")),
            _ if matches!(row.outcome, Outcome::Failed { .. }) => {
                (Fact::Failure, reason_not_to_compare(row).unwrap_or_default())
            }
            Some(reason)
                if before.is_some_and(|before| {
                    matches!(before.outcome, Outcome::Unsafe | Outcome::Failed { .. })
                }) =>
            {
                (Fact::Omitted(Omission::OldBase), reason.to_string())
            }
            Some(reason) => (Fact::Omitted(Omission::UnusableBase), reason.to_string()),
            None if only_in_head.contains(&name) => (Fact::Omitted(new), "only the head has it".into()),
            None => {
                found.timings.findings.extend(before.and_then(|before| idle_finding(before, row)));
                continue;
            }
        };
        found.of_tier(tier).findings.push(row_finding(tier, &row_of(row), fact, &reason, policy));
    }
}

fn is_not_simulated(row: &ScenarioResult) -> bool {
    row.exact.as_ref().is_some_and(|exact| exact.not_simulated.is_some())
}

/// Returns the loss of a row that has served nothing, which is worse however its program performs now.
fn idle_finding(base: &ScenarioResult, head: &ScenarioResult) -> Option<Finding> {
    let rates = [base.metric(THROUGHPUT_PER_S)?.value, head.metric(THROUGHPUT_PER_S)?.value];
    let change = Change::of(THROUGHPUT_PER_S).judged(FindingVerdict::Regressed, rates);
    let finding = Finding::new(row_of(head), Fact::Change(change), VerdictEffect::Block);
    (rates[0] > 0.0 && rates[1] == 0.0).then(|| finding.because("its stored run served no requests"))
}
