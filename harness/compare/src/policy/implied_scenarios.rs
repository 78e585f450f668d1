//! Adds the built-in scenarios that a policy relies on without listing them. A rule for them would otherwise guard nothing.

use consensus_bench_data::metric::{self, Key, Quantity};
use consensus_bench_run::workloads::PATHS;

use super::{Policy, PolicyRule, matches_pattern};
use crate::benchmark::split_row;
use crate::timings::BlockQuantity;
use crate::verdict::Tier;

const COUNTABLE: [&str; 10] = [
    "cost",
    "wan",
    "virtual_jitter",
    "virtual_far_follower",
    "virtual_scalability",
    "virtual_fault_tolerance",
    "virtual_byzantine",
    "virtual_members",
    "virtual_joining",
    "virtual_absence",
];
const SEEDED_SCENARIO: &str = "wan";

/// Adds the scenarios without which a rule or the file's seeds would have no effect. `states` returns whether the
/// file's table `[exact]` has a key.
pub(super) fn add_to(policy: &mut Policy, states: impl Fn(&str) -> bool) {
    let is_needed = |name: &&str| policy.rules.iter().any(|rule| needs(rule, name));
    if !states("scenarios") {
        policy.exact.scenarios.extend(COUNTABLE.into_iter().filter(is_needed).map(String::from));
    }
    if states("seeds") && !states("seeded_scenarios") {
        policy.exact.seeded_scenarios.push(SEEDED_SCENARIO.into());
    }
}

/// Returns whether a rule is about the counts of this scenario, and about none of a workload.
fn needs(rule: &PolicyRule, scenario: &str) -> bool {
    let is_of_workloads = PATHS.iter().any(|path| matches_pattern(&rule.scenario, path.name))
        && metric::WORKLOAD_COUNTS.iter().any(|key| matches_pattern(&rule.metric, key.name()));
    // A scenario's metrics begin with their place, so no bare name matches them.
    let names_only_counts = Quantity::named(&rule.metric).is_none()
        && !of_other_tiers().any(|key| matches_pattern(&rule.metric, key.name()));
    let is_of_counts =
        rule.tier.map_or(rule.scenario != "*" || names_only_counts, |tier| tier == Tier::Exact);
    is_of_counts && !is_of_workloads && matches_pattern(split_row(&rule.scenario).0, scenario)
}

/// Returns the metrics that a pattern is more likely meant for than for the counts of a scenario: those that every comparison
/// times, and the instructions.
fn of_other_tiers() -> impl Iterator<Item = &'static Key> {
    let timed = BlockQuantity::LOAD_QUANTITIES.into_iter().chain(BlockQuantity::LIFE_QUANTITIES);
    let instructions = [metric::INSTRUCTIONS_PER_COMMIT, metric::TOTAL_INSTRUCTIONS];
    timed.chain([BlockQuantity::WORKLOAD_CPU]).map(|quantity| quantity.metric).chain(instructions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_for_a_built_in_scenario_has_it_counted() {
        let counted = |rule: &str| {
            let text = format!("[[rule]]\ntolerance = 0.1\n{rule}");
            Policy::parse("p".as_ref(), &text).unwrap().exact.scenarios
        };
        assert_eq!(counted("scenario = 'wan'"), ["paths", "wan"]);
        assert_eq!(counted("tier = 'exact'\nmetric = '*_per_commit'").len(), 11);
        assert_eq!(counted("tier = 'exact'\nmetric = '*bytes*'"), ["paths"]);
        assert_eq!(counted("metric = '*messages_per_commit'").len(), 11);
        assert_eq!(counted("metric = 'cpu_ns_per_commit'"), ["paths"]);
    }
}
