//! Passes the differing counts of two sides to [the judge](crate::counts) under a policy, and converts
//! its results to findings. The gate, `prove` and all comparisons judge counts through this module.

mod failures;

use std::collections::BTreeMap;

use crate::counts::side::{Counted, CountedSide};
use crate::counts::{CountComparison, CountRule, Effort, JudgedCount, Values};
use crate::sides::{BASE, ComparisonError, on_all_cores};
use crate::timings::workloads::Surveyed;
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Better;
use consensus_bench_run::workloads::WorkloadOutcome;

use crate::policy::Policy;
use crate::verdict::{Change, Fact, Finding, FindingVerdict, Tier, TierReport, VerdictEffect};

const NO_SEEDS_NOTE: &str = "A side has no seeds, because it can't be run again. Only changes of counts that are far beyond the other side's variation are confirmed.";

/// One row of two sides.
pub(crate) struct SeededRow<'a> {
    /// The tier whose rules apply.
    pub tier: Tier,
    /// The name of the row.
    pub name: String,
    /// The base and the head, as far as they can run under other seeds.
    pub sides: [Option<CountedSide<'a>>; 2],
    /// The work.
    pub counted: Counted<'a>,
    /// The policy.
    pub policy: &'a Policy,
}

/// Judges the counts of the workloads that both sides of a protocol's survey have completed.
pub fn judge_workload_counts(
    protocol: &str,
    sides: [CountedSide<'_>; 2],
    surveyed: &[Surveyed],
    policy: &Policy,
) -> TierReport {
    let parts = on_all_cores(surveyed.len(), |index, _| {
        let one = &surveyed[index];
        let row = SeededRow::of_workload(Tier::Exact, protocol, sides, one, policy);
        let plain = one.costs()?.map(|costs| &costs.counts);
        let varied = one.reseeded[BASE].costs().into_iter().flat_map(|costs| costs.counts.keys());
        let rules =
            row.rules(plain[BASE].keys().chain(varied).map(|metric| (metric.as_str(), Better::Lower)));
        Some(if one.is_equal() { row.equal(plain[BASE], &rules) } else { row.simulate(plain, rules) })
    });
    let mut report = TierReport::new(Tier::Exact);
    parts.into_iter().flatten().for_each(|part| report.include(part));
    if surveyed.iter().filter_map(Surveyed::costs).flatten().any(|costs| costs.lacks_allocator) {
        report.notes.push(NO_ALLOCATOR.into());
    }
    report
}

/// The note on a program whose heap is not counted.
pub const NO_ALLOCATOR: &str = "allocations and the held heap are not judged, because a program has no counting allocator: \
    declare `consensus_bench::resources::CountingAllocator` as its `#[global_allocator]`, or wrap yours in `resources::Counting`";

impl<'a> SeededRow<'a> {
    /// Creates the row of a surveyed workload.
    pub(crate) fn of_workload(
        tier: Tier,
        protocol: &str,
        sides: [CountedSide<'a>; 2],
        surveyed: &'a Surveyed,
        policy: &'a Policy,
    ) -> Self {
        SeededRow {
            tier,
            name: surveyed.workload.row(protocol),
            sides: sides.map(Some),
            counted: Counted::Workload(&surveyed.workload),
            policy,
        }
    }

    /// Returns the rules of the metrics that have a better direction, and that the policy does not ignore.
    pub(crate) fn rules<'m>(
        &self,
        metrics: impl Iterator<Item = (&'m str, Better)>,
    ) -> BTreeMap<String, CountRule> {
        metrics
            .filter(|&(metric, better)| {
                better != Better::Neither && self.effect_of(metric) != VerdictEffect::Ignore
            })
            .map(|(metric, better)| {
                (metric.into(), self.policy.count_rule(self.tier, &self.name, metric, better))
            })
            .collect()
    }

    /// Returns the effect of a finding on a metric.
    pub(crate) fn effect_of(&self, metric: &str) -> VerdictEffect {
        self.policy.ruling(self.tier, &self.name, metric).effect
    }

    /// Returns the report on counts that both sides have alike.
    pub(crate) fn equal(&self, values: &Values, rules: &BTreeMap<String, CountRule>) -> TierReport {
        let passed = rules.iter().filter_map(|(metric, rule)| {
            let value = Some(*values.get(metric)?);
            let verdict = FindingVerdict::Passed;
            Some(self.finding(
                *rule,
                JudgedCount {
                    metric: metric.clone(),
                    verdict,
                    base: value,
                    head: value,
                    shift: None,
                    reason: None,
                },
            ))
        });
        self.report(rules.len(), passed.collect())
    }

    pub(crate) fn simulate(&self, plain: [&Values; 2], rules: BTreeMap<String, CountRule>) -> TierReport {
        if rules.is_empty() {
            return TierReport::new(self.tier);
        }
        let has_seeds = self.sides.map(|side| side.is_some());
        let run = |side, seeds: &[u64]| self.run(side, seeds);
        self.judge(&CountComparison { plain, has_seeds, rules, effort: Effort::SIMULATION, run: &run })
    }

    /// Runs a side at full speed, with all checks.
    pub(crate) fn run(&self, side: usize, seeds: &[u64]) -> Result<Vec<WorkloadOutcome>, ComparisonError> {
        let outcomes = self.sides[side].map_or(Ok(Vec::new()), |one| one.count(self.counted, seeds));
        outcomes.map_err(|error| ComparisonError::of_side(side, error))
    }

    /// Runs the judge, and returns its results as a part of the tier's report.
    pub(crate) fn judge(&self, comparison: &CountComparison<'_>) -> TierReport {
        let (counts, error) = comparison.judge();
        let judged = if error.is_some() { counts.len() } else { comparison.rules.len() };
        let findings = counts.into_iter().map(|count| self.finding(comparison.rules[&count.metric], count));
        self.report(judged, findings.chain(error.map(|error| self.failure(error))).collect())
    }

    fn report(&self, judged: usize, findings: Vec<Finding>) -> TierReport {
        let notes =
            self.sides.iter().any(Option::is_none).then(|| NO_SEEDS_NOTE.into()).into_iter().collect();
        TierReport { judged, findings, notes, ..TierReport::new(self.tier) }
    }

    pub(crate) fn finding(&self, rule: CountRule, count: JudgedCount) -> Finding {
        let JudgedCount { metric, verdict, base, head, shift, reason } = count;
        let ruling = self.policy.ruling(self.tier, &self.name, &metric);
        let CountRule { better, tolerance, .. } = rule;
        let change = Change {
            better,
            verdict,
            base,
            head,
            shift,
            tolerance,
            owner: ruling.owner,
            ..Change::of(&Key::parse(&metric))
        };
        Finding {
            reason: reason.map(String::from),
            ..Finding::new(&self.name, Fact::Change(change), ruling.effect)
        }
    }
}
