//! Finds the rules that can have no effect, because a rule is obeyed or reported, and never ignored.

use std::path::Path;

use consensus_bench_data::metric::WORKLOAD_COUNTS;
use consensus_bench_data::metric::{FLUSHES_IN_SEQUENCE, Key, Quantity, TOTAL_CPU_NS, TOTAL_INSTRUCTIONS};
use consensus_bench_data::text::did_you_mean;

use super::{ExactPolicy, Policy, PolicyError, PolicyRule, matches_pattern};
use crate::benchmark::blocks::TimedScenario;
use crate::benchmark::{Benchmark, WITH_LOG, split_row, without_read_mode};
use crate::verdict::{Finding, Tier, VerdictEffect};

impl Policy {
    /// Refuses rules for unknown metrics, because a rule with a typo would never apply. `known` are the rows and
    /// metrics of the tier.
    pub fn check_names<'a>(
        &self,
        path: &Path,
        tier: Tier,
        known: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    ) -> Result<(), PolicyError> {
        for (number, rule) in self.numbered_own_rules().filter(|(_, rule)| rule.tier == Some(tier)) {
            if known.clone().any(|(row, metric)| rule.matches(tier, row, metric)) {
                continue;
            }
            let PolicyRule { scenario, protocol, metric, .. } = rule;
            let offer = rule.offer(known.clone());
            let reason = format!("tier {tier} has no metric `{metric}` for {scenario}/{protocol}{offer}");
            return Err(PolicyError::Rule { path: path.into(), number, reason });
        }
        Ok(())
    }

    /// Returns the numbers of the rules without a tier that match nothing in `known`.
    pub fn rules_without_effect(&self, known: &[(Tier, &str, &str)]) -> Vec<usize> {
        let fits =
            |rule: &PolicyRule| known.iter().any(|(tier, row, metric)| rule.matches(*tier, row, metric));
        let without = self.numbered_own_rules().filter(|(_, rule)| rule.tier.is_none() && !fits(rule));
        without.map(|(number, _)| number).collect()
    }

    /// Returns the file's own rules, numbered from 1.
    pub(super) fn numbered_own_rules(&self) -> impl Iterator<Item = (usize, &PolicyRule)> {
        (1..).zip(self.rules.iter().skip(self.shipped_rules))
    }
}

impl Policy {
    /// Returns a note on each of the file's rules that a comparison outside the gate can't obey. `compared` are the
    /// benchmarks that it was given, and `protocols` are all of the program. A rule for a benchmark that was merely not
    /// selected gets no note. `counted` are its findings on counts.
    pub fn notes_on_rules(
        &self,
        compared: &[Benchmark],
        protocols: &[&str],
        counted: &[Finding],
    ) -> Vec<String> {
        let mut notes = notes_on_lists(self);
        notes.extend(self.note_on_dropped_rules(&[Tier::Paired]));
        if self.numbered_own_rules().next().is_none() {
            return notes;
        }
        let benchmarks = [compared, &self.all_benchmarks().unwrap_or_default()].concat();
        let known = metric_names(&benchmarks, protocols);
        let mut of_gate = Vec::new();
        for (number, rule) in self.numbered_own_rules() {
            // Only a run shows the metrics of a scenario in virtual time, but their quantities are known.
            let mut counts =
                counted.iter().filter(|one| one.change().is_some() && rule.matches_row(&one.row)).peekable();
            let has_quantity = match has_wildcard(&rule.metric) {
                true => {
                    rule.effect == Some(VerdictEffect::Ignore)
                        || counts.peek().is_none()
                        || counts.any(|one| matches_pattern(&rule.metric, one.metric_name()))
                }
                false => Quantity::named(Key::parse(&rule.metric).quantity().name).is_some(),
            };
            let [scenario, protocol] =
                [&rule.scenario, &rule.protocol].map(|name| without_read_mode(name).into());
            let for_all_modes = PolicyRule { scenario, protocol, ..rule.clone() };
            let may_be_counted = |one: &Benchmark| {
                let is_meant =
                    rule.scenario != "*" || compared.iter().any(|other| other.name() == one.name());
                let has_reads = matches!(one, Benchmark::Counted(plan) if plan.read_percent.is_some());
                let rule = if has_reads { &for_all_modes } else { rule };
                let has_row =
                    protocols.iter().any(|name| rule.matches_row(&format!("{}/{name}", one.name())));
                matches!(one, Benchmark::Counted(_))
                    && rule.tier != Some(Tier::Paired)
                    && is_meant
                    && has_row
                    && has_quantity
            };
            let is_known = known.iter().any(|(tier, row, metric)| rule.matches(*tier, row, metric));
            // Only the gate counts the instructions of a closed loop.
            if matches!(rule.tier, Some(Tier::Safety | Tier::Targets))
                || rule.tier == Some(Tier::Instructions) && !is_known
            {
                of_gate.push(number.to_string());
            } else if !is_known && !benchmarks.iter().any(may_be_counted) {
                let offer = rule.offer(known.iter().map(|(_, row, metric)| (row.as_str(), metric.as_str())));
                notes.push(format!("policy: rule {number} matches no count or timing{offer}"));
            }
        }
        notes.extend(
            (!of_gate.is_empty())
                .then(|| format!("policy: only the gate runs the tier of rule {}", of_gate.join(", "))),
        );
        notes
    }

    /// Returns the numbers of the file's rules for timings that match none of these benchmarks.
    pub fn rules_for_other_timings(&self, benchmarks: &[Benchmark], protocols: &[&str]) -> Vec<usize> {
        let known = metric_names(benchmarks, protocols);
        let is_unused =
            |rule: &PolicyRule| !known.iter().any(|(tier, row, metric)| rule.matches(*tier, row, metric));
        let unused =
            self.numbered_own_rules().filter(|(_, rule)| rule.tier == Some(Tier::Paired) && is_unused(rule));
        unused.map(|(number, _)| number).collect()
    }
}

fn has_wildcard(pattern: &str) -> bool {
    pattern.contains('*')
}

/// Returns a note on each entry of `[exact]` that a comparison outside the gate leaves out.
fn notes_on_lists(policy: &Policy) -> Vec<String> {
    let ExactPolicy { scenarios, seeds, seeded_scenarios, .. } = &policy.exact;
    let listed = policy.benchmarks_named(scenarios).unwrap_or_default();
    let timed = listed.iter().filter(|one| matches!(one, Benchmark::Timed { .. }));
    let mut notes: Vec<String> = timed
        .map(|one| format!("policy: `{}` in [exact] runs in real time, and so has no counts", one.name()))
        .collect();
    if !seeds.is_empty() && !seeded_scenarios.is_empty() {
        notes.push("policy: only the gate and `prove` count `seeded_scenarios`".into());
    }
    notes
}

impl PolicyRule {
    /// Returns a clause with the known names that are nearest to the rule's unknown one, or an empty string.
    fn offer<'a>(&self, known: impl Iterator<Item = (&'a str, &'a str)>) -> String {
        let names: Vec<[&str; 3]> = known
            .map(|(row, metric)| [split_row(row).0, split_row(row).1.unwrap_or_default(), metric])
            .collect();
        let typed = [split_row(&self.scenario).0, &self.protocol, &self.metric];
        let question = typed.iter().enumerate().find_map(|(part, typed)| {
            let names = || names.iter().map(|parts| parts[part]);
            did_you_mean(typed, names()).filter(|_| !names().any(|name| matches_pattern(typed, name)))
        });
        question.map(|question| format!("; {question}")).unwrap_or_default()
    }
}

/// Returns the tiers, rows and metrics by which rules can name the costs of benchmarks.
pub fn metric_names(benchmarks: &[Benchmark], protocols: &[&str]) -> Vec<(Tier, String, String)> {
    let mut names = Vec::new();
    for benchmark in benchmarks {
        let mut metrics = Vec::new();
        match benchmark {
            Benchmark::Timed { scenario, stored } => {
                let timed =
                    TimedScenario { scenario, stored: stored.as_deref(), is_gossip: false, is_library: true };
                for (quantity, metric) in timed.blocks().into_iter().flatten().flat_map(|one| one.quantities)
                {
                    metrics.extend([(Tier::Paired, quantity.metric.to_string()), (Tier::Paired, metric)]);
                }
                metrics.extend(
                    (scenario.name == WITH_LOG).then(|| (Tier::Paired, FLUSHES_IN_SEQUENCE.to_string())),
                );
            }
            Benchmark::Workload(_) => {
                metrics.push((Tier::Paired, TOTAL_CPU_NS.to_string()));
                metrics.push((Tier::Instructions, TOTAL_INSTRUCTIONS.to_string()));
                metrics.extend(WORKLOAD_COUNTS.iter().map(|key| (Tier::Exact, key.to_string())));
            }
            Benchmark::Counted(_) | Benchmark::Rows(_) => {}
        }
        for (tier, metric) in metrics {
            names.extend(
                protocols.iter().map(|name| (tier, format!("{}/{name}", benchmark.name()), metric.clone())),
            );
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_no_comparison_obeys_gets_a_note() {
        let notes = |rule: &str| {
            let policy = Policy::parse(
                "p".as_ref(),
                &format!("keep_default_rules = true\n[[rule]]\ntolerance = 0.1\n{rule}"),
            )
            .unwrap();
            policy.notes_on_rules(&[], &["raft-rs"], &[]).concat()
        };
        for name in ["snapshot", "snapshot/raft-rs", "paths", "over_tcp", "long_life", "low_load", "cost"] {
            assert_eq!(notes(&format!("scenario = '{name}'")), "", "{name}");
        }
        assert_eq!(notes("scenario = 'cost'\nmetric = 'messages_per_commit'"), "");
        for (rule, end) in [
            ("scenario = 'snapshots'", "did you mean `snapshot`?"),
            ("protocol = 'raft_rs'", "did you mean `raft-rs`?"),
            ("tier = 'paired'\nmetric = 'total_cpu'", "did you mean `total_cpu_ns`?"),
            ("tier = 'paired'\nscenario = 'cost'", "matches no count or timing"),
            ("scenario = 'cost'\nmetric = 'mesages'", "matches no count or timing"),
            (
                "scenario = 'cost'\n[exact]\nscenarios = ['low_load']",
                "`low_load` in [exact] runs in real time",
            ),
            ("scenario = 'cost'\n[exact]\nseeded_scenarios = ['wan']", "count `seeded_scenarios`"),
            ("tier = 'instructions'\nmetric = 'estimated_cycles'", "only the gate runs the tier of rule 1"),
        ] {
            assert!(notes(rule).contains(end), "{rule}: {}", notes(rule));
        }
    }
}
