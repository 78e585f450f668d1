//! Names the default rules that a policy drops by having rules of its own.

use super::{Policy, PolicyRule, matches_pattern};
use crate::verdict::Tier;

impl Policy {
    /// Returns a note on the default rules for these tiers that the policy's own rules replace with nothing, if there are any.
    pub fn note_on_dropped_rules(&self, tiers: &[Tier]) -> Option<String> {
        let has_effect =
            |rule: &&PolicyRule| match rule.tier.filter(|tier| tiers.contains(tier) && self.runs(*tier)) {
                Some(Tier::Targets) => {
                    self.targets.scenarios.iter().any(|name| matches_pattern(&rule.scenario, name))
                }
                Some(tier) => !self.own_tolerances.contains(&tier),
                None => false,
            };
        let is_dropped = |default: &&PolicyRule| !self.rules.iter().any(|own| replaces(own, default));
        let shipped = Policy::shipped().ok()?;
        let dropped: Vec<String> =
            shipped.rules.iter().filter(has_effect).filter(is_dropped).map(describe).collect();
        (!dropped.is_empty()).then(|| {
        format!(
            "policy: its rules replace the default rules, and so drop {}; `keep_default_rules = true` in its first line keeps them",
            dropped.join(", ")
        )
    })
    }
}

/// Returns whether a rule sets what a default rule sets, wherever that one applies.
fn replaces(own: &PolicyRule, default: &PolicyRule) -> bool {
    let patterns = [
        (&own.scenario, &default.scenario),
        (&own.protocol, &default.protocol),
        (&own.metric, &default.metric),
    ];
    own.tier.is_none_or(|tier| Some(tier) == default.tier)
        && patterns.iter().all(|(own, default)| matches_pattern(own, default))
        && (default.tolerance.is_none() || own.tolerance.is_some())
        && (default.at_most.is_none() || own.at_most.is_some())
}

fn describe(rule: &PolicyRule) -> String {
    match rule.tolerance {
        Some(tolerance) => format!("the tolerance of {:.0} % for {}", 100.0 * tolerance, rule.metric),
        None => format!("the target for {}", rule.metric),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: &str = "[[rule]]\ntier = 'targets'\nmetric = 'response_ns_p99'\nat_most = 5e7\n";

    fn parse(text: &str) -> Policy {
        Policy::parse("p".as_ref(), text).unwrap()
    }

    #[test]
    fn the_rules_that_are_dropped_are_named() {
        let note = |text: &str| parse(text).note_on_dropped_rules(&Tier::ALL).unwrap_or_default();
        let dropped = note(RULE);
        assert!(dropped.contains("the tolerance of 3 % for cpu_ns_per_commit"), "{dropped}");
        assert!(
            dropped.contains("the target for cpu_cluster_share") && !dropped.contains("p99"),
            "{dropped}"
        );
        assert_eq!(note(&format!("paired.tolerance = 0.1\ntargets.scenarios = ['high_load']\n{RULE}")), "");
        assert_eq!([note(""), note(&format!("keep_default_rules = true\n{RULE}"))], ["", ""]);
    }

    #[test]
    fn the_example_of_the_guide_loosens_nothing() {
        let guide = include_str!("../../../../docs/guides/gate.md").split("\n## Policy").nth(1).unwrap();
        let policy = parse(guide.split("```toml").nth(1).unwrap().split("```").next().unwrap());
        assert!(policy.rules.starts_with(&Policy::shipped().unwrap().rules));
        assert_eq!(policy.ruling(Tier::Targets, "high_load/a", "response_ns_p99").at_most, Some(50e6));
    }

    #[test]
    fn kept_rules_are_not_numbered() {
        let policy = parse(&format!("keep_default_rules = true\n{RULE}protocol = 'b'"));
        assert!(
            policy.check_spelling("p".as_ref(), &["a"], &[]).unwrap_err().to_string().contains("rule 1:")
        );
    }
}
