//! The changes of counts that a policy tolerates. A tolerance that a user states applies just as it is written.

use crate::counts::CountRule;
use consensus_bench_data::metric::{self, Quantity};
use consensus_bench_data::results::Better;
use consensus_bench_run::workloads::CodePath;

use super::Policy;
use crate::benchmark::split_row;
use crate::verdict::Tier;

/// The shipped tolerances of counts and of instructions.
const COUNT_TOLERANCE: f64 = 0.02;
const INSTRUCTIONS_TOLERANCE: f64 = 0.0075;

impl Policy {
    /// Returns whether the file, one of its rules or a program has chosen a count's tolerance.
    fn states_tolerance(&self, tier: Tier, row: &str, metric: &str) -> bool {
        let is_shipped = match tier {
            Tier::Instructions => self.instructions.tolerance == INSTRUCTIONS_TOLERANCE,
            _ => self.exact.tolerance == COUNT_TOLERANCE,
        };
        !is_shipped
            || self.own_tolerances.contains(&tier)
            || self.rules.iter().any(|rule| rule.tolerance.is_some() && rule.matches(tier, row, metric))
            || self.of_base.as_ref().is_some_and(|base| base.states_tolerance(tier, row, metric))
    }
}

impl Policy {
    /// Returns whether a policy states neither a tolerance nor an effect for a metric.
    pub(crate) fn has_default_ruling(&self, tier: Tier, row: &str, metric: &str) -> bool {
        !self.states_tolerance(tier, row, metric)
            && !self.rules.iter().any(|rule| rule.effect.is_some() && rule.matches(tier, row, metric))
            && self.of_base.as_ref().is_none_or(|base| base.has_default_ruling(tier, row, metric))
    }

    /// Returns the rule for a count that is compared with the base's.
    pub(crate) fn count_rule(&self, tier: Tier, row: &str, metric: &str, better: Better) -> CountRule {
        let declared = Quantity::named(metric).filter(|_| !self.states_tolerance(tier, row, metric));
        let tolerance = self.ruling(tier, row, metric).tolerance;
        let times = match CodePath::named(split_row(row).0) {
            Some(path) if metric == metric::HELD_HEAP_BYTES.name() => path.replicas(),
            Some(path) if metric == metric::TOTAL_ALLOCATIONS.name() => path.fault_seconds().unwrap_or(1),
            _ => 1,
        };
        CountRule { better, tolerance, slack: declared.map_or(0.0, |quantity| times as f64 * quantity.slack) }
    }

    /// Returns the rule for the instructions of a workload. If the sides behave differently, the instructions follow the
    /// other counts, and so have their tolerance.
    pub(crate) fn instructions_rule(&self, row: &str, behave_alike: bool) -> CountRule {
        let metric = metric::TOTAL_INSTRUCTIONS.name();
        let rule = self.count_rule(Tier::Instructions, row, metric, Better::Lower);
        match behave_alike || self.states_tolerance(Tier::Instructions, row, metric) {
            true => rule,
            false => CountRule { tolerance: COUNT_TOLERANCE, ..rule },
        }
    }

    /// Returns the rule for a count that is compared with a committed one. Only those that depend on the compiler may
    /// differ by default.
    pub fn record_rule(&self, tier: Tier, row: &str, metric: &str, better: Better) -> CountRule {
        let may_differ = tier != Tier::Exact
            || metric == metric::HELD_HEAP_BYTES.name()
            || self.states_tolerance(tier, row, metric);
        let tolerance = if may_differ { self.ruling(tier, row, metric).tolerance } else { 0.0 };
        CountRule { better, tolerance, slack: 0.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the tolerances of allocations against the base and the record, their slack, and the tolerance of the
    /// instructions of sides that behave differently.
    fn limits(text: &str) -> [f64; 4] {
        let policy = Policy::parse("p".as_ref(), text).unwrap();
        let [of_base, of_record] = [Policy::count_rule, Policy::record_rule]
            .map(|rule| rule(&policy, Tier::Exact, "idle/a", "total_allocations", Better::Lower));
        [
            of_base.tolerance,
            of_record.tolerance,
            of_base.slack,
            policy.instructions_rule("idle/a", false).tolerance,
        ]
    }

    #[test]
    fn the_slack_of_allocations_is_for_each_second_of_a_long_fault() {
        let policy = Policy::shipped().unwrap();
        let slack = |row| policy.count_rule(Tier::Exact, row, "total_allocations", Better::Lower).slack;
        assert_eq!(["long_outage/a", "long_log/a", "election/a"].map(slack), [16.0 * 64.0, 64.0, 64.0]);
    }

    #[test]
    fn the_slack_of_the_heap_is_for_each_replica() {
        let policy = Policy::shipped().unwrap();
        let rule = |metric| policy.count_rule(Tier::Exact, "large_cluster/a", metric, Better::Lower);
        assert_eq!(
            ["held_heap_bytes", "total_messages"].map(|metric| rule(metric).slack),
            [64.0 * 4_096.0, 4.0]
        );
    }

    #[test]
    fn a_stated_tolerance_applies_as_written_even_if_it_is_the_default() {
        assert_eq!(limits(""), [0.02, 0.0, 64.0, 0.02]);
        assert_eq!(limits("exact.tolerance = 0.0"), [0.0, 0.0, 0.0, 0.02]);
        assert_eq!(
            limits("exact.tolerance = 0.02\ninstructions.tolerance = 0.0075"),
            [0.02, 0.02, 0.0, 0.0075]
        );
        assert_eq!(limits("[[rule]]\nscenario = 'idle'\ntolerance = 0.01"), [0.01, 0.01, 0.0, 0.01]);
        assert_eq!(limits("[[rule]]\nscenario = 'loss'\ntolerance = 0.01"), limits(""));
    }
}
