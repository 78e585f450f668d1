//! Compares the costs of a commit in virtual time, as counted by the programs of both sides.

use std::path::Path;

use consensus_bench_compare::view::Value;
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::{Better, Metric, Outcome, ScenarioResult};
use consensus_bench_process::child::ChildError;

use super::{ProveError, unsafe_base_error};
use crate::counting::{counted_scenarios, runnable_scenarios};
use crate::error::GateError;
use crate::options::{BASE, HEAD};
use crate::tiers::{Gate, empty_report};
use consensus_bench_compare::policy::COST_SCENARIO;
use consensus_bench_compare::verdict::{
    Finding, FindingVerdict, Tier, TierReport, VerdictEffect, add_part, size_of_change,
};

/// The allowance for rounding errors in a ratio.
const ROUNDING_TOLERANCE: f64 = 1e-9;

/// The counts that guarantees depend on.
const OF_GUARANTEES: [&Key; 11] = [
    metric::TOTAL_MESSAGES,
    metric::TOTAL_FLUSHES,
    metric::TOTAL_LOG_WRITES,
    metric::TOTAL_SIGNATURES,
    metric::TOTAL_SIGNATURE_CHECKS,
    metric::MESSAGES_PER_COMMIT,
    metric::ROUNDS_PER_COMMIT,
    metric::SYNCS_PER_COMMIT,
    metric::SIGNATURES_PER_COMMIT,
    metric::VERIFICATIONS_PER_COMMIT,
    metric::MACS_PER_COMMIT,
];

/// The significance of a count in a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The protocol's guarantee depends on this count. If it falls, other checks must show that the guarantee still
    /// holds.
    Guarantee,
    /// Any other cost.
    Cost,
}

/// A changed count, with one place where it changed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ChangedCount {
    /// The plain name of the count.
    pub(crate) name: String,
    pub(crate) role: Role,
    /// Scenario, cluster and load.
    pub(crate) location: String,
    /// The values of base and head, if there are any.
    pub(crate) values: Option<String>,
    pub(crate) verdict: FindingVerdict,
    pub(crate) reason: Option<String>,
    /// The number of other scenarios, clusters and loads in which the count changed.
    pub(crate) others: usize,
}

/// Returns every kind of count that changed, first those that guarantees depend on. Each is shown where it changed most,
/// or where it rose most if it got worse anywhere.
pub(crate) fn changed_counts(counts: &TierReport) -> Vec<ChangedCount> {
    let mut changed: Vec<(usize, ChangedCount)> = Vec::new();
    // A row that the base lacks was not compared, and only gets a note.
    let is_told = |finding: &&Finding| {
        let is_new_row = finding.verdict == FindingVerdict::New && finding.metric.is_none();
        !is_new_row
            && !varies(finding)
            && !is_per_message_type(finding)
            && finding.verdict != FindingVerdict::Passed
    };
    let mut told: Vec<&Finding> = counts.findings.iter().filter(is_told).collect();
    told.sort_by(|a, b| size_of_change(b).total_cmp(&size_of_change(a)));
    for finding in told {
        let value = Value { tier: Tier::Exact, finding };
        let known =
            finding.metric.as_ref().and_then(|key| OF_GUARANTEES.iter().position(|known| key.is(known)));
        let one = ChangedCount {
            name: if finding.metric.is_some() { value.cost() } else { "all counts of a scenario".into() },
            role: if known.is_some() { Role::Guarantee } else { Role::Cost },
            location: value.place(),
            values: finding.base.or(finding.head).map(|_| value.sides_text().join(" → ")),
            verdict: finding.verdict,
            reason: finding.details(),
            others: 0,
        };
        match changed.iter_mut().find(|(_, known)| known.name == one.name) {
            Some((_, known)) if badness(one.verdict) > badness(known.verdict) => {
                *known = ChangedCount { others: known.others + 1, ..one };
            }
            Some((_, known)) => known.others += 1,
            None => changed.push((known.unwrap_or(OF_GUARANTEES.len()), one)),
        }
    }
    changed.sort_by_key(|(order, one)| (one.verdict != FindingVerdict::Unsafe, *order));
    changed.into_iter().map(|(_, one)| one).collect()
}

/// Returns whether a count varies too much between seeds for a verdict.
fn varies(finding: &Finding) -> bool {
    finding.verdict == FindingVerdict::Inconclusive && finding.shift.is_some()
}

/// Returns a note on the counts that vary too much between seeds, if there are any.
pub(super) fn note_on_variation(counts: &TierReport) -> Option<String> {
    let varying = counts.findings.iter().filter(|finding| varies(finding)).count();
    (varying > 0).then(|| format!("seeds do not rule out a loss in {varying} of {} counts", counts.judged))
}

/// Returns whether a finding counts a single message type. A change may send one type instead of another, so only their
/// sum is judged.
fn is_per_message_type(finding: &Finding) -> bool {
    finding.metric.as_ref().is_some_and(|key| key.is(metric::SENT_PER_COMMIT))
}

fn badness(verdict: FindingVerdict) -> (bool, bool) {
    (verdict == FindingVerdict::Unsafe, is_worse(verdict))
}

/// Returns whether a verdict on a count is against the change.
pub(crate) fn is_worse(verdict: FindingVerdict) -> bool {
    matches!(verdict, FindingVerdict::Regressed | FindingVerdict::Missing | FindingVerdict::Unsafe)
}

impl Gate<'_> {
    /// Compares the counts of the head's program with those of the base's. A count below the theoretical minimum for
    /// the kind of protocol is always a violation.
    pub(super) fn compare_counts(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, ProveError> {
        let policy = &self.options.policy;
        let mut scenarios = counted_scenarios(policy).map_err(GateError::from)?;
        // Only a scenario compares its counts with the protocol's minimum.
        let is_cost_listed = scenarios.iter().any(|scenario| scenario.name == COST_SCENARIO);
        if !is_cost_listed {
            scenarios.extend(policy.scenarios_named(&[COST_SCENARIO.into()]).map_err(GateError::from)?);
        }
        let (scenarios, _) = runnable_scenarios(self.suite, scenarios);
        let Some(built) = self.build_programs(progress)? else { return Ok(empty_report(Tier::Exact)) };
        let base = self.run_scenarios(&built.base, BASE, &scenarios, progress)?;
        if let Some(broken) = base.iter().find(|result| result.outcome == Outcome::Unsafe) {
            return Err(unsafe_base_error(&format!(
                "{}: {}",
                row_of(broken),
                broken.safety.violations.join("; ")
            )));
        }
        let head =
            results_of_head(&built.head, self.run_scenarios(&built.head, HEAD, &scenarios, progress), &base)?;
        let metrics_of_base = |row: &str| {
            let result = base.iter().find(|result| row_of(result) == row);
            result.map(|result| result.metrics.as_slice()).unwrap_or_default()
        };
        let below: Vec<Finding> = head
            .iter()
            .flat_map(|result| {
                let row = row_of(result);
                below_floors(&row, metrics_of_base(&row), &result.metrics)
            })
            .collect();
        let programs = built.into();
        let workloads = policy.listed_workloads().map_err(GateError::from)?;
        let (of_workloads, has_workloads) =
            self.workloads_against_base(self.suite, &programs, &workloads, progress)?;
        let has_completed = head.iter().all(|row| row.outcome == Outcome::Completed);
        let mut rows = [base, head];
        if !is_cost_listed && has_workloads && has_completed {
            rows.iter_mut().for_each(|side| side.retain(|row| row.scenario.name != COST_SCENARIO));
        }
        let mut report = match rows.iter().all(Vec::is_empty) {
            true => empty_report(Tier::Exact),
            false => self.rows_against_base(&programs, rows, progress)?,
        };
        report
            .findings
            .retain(|one| !below.iter().any(|two| (&two.row, &two.metric) == (&one.row, &one.metric)));
        report.findings.extend(below);
        add_part(&mut report, of_workloads);
        Ok(report)
    }
}

/// Returns the results of the head's program. If it can't count what the base counted, the error names the head.
fn results_of_head(
    program: &Path,
    ran: Result<Vec<ScenarioResult>, GateError>,
    base: &[ScenarioResult],
) -> Result<Vec<ScenarioResult>, ProveError> {
    let reason = match ran {
        Ok(results) if results.is_empty() && !base.is_empty() => "it lists none of the scenarios".into(),
        Err(GateError::BaseCounts(reason)) => reason,
        ran => return Ok(ran?),
    };
    Err(ChildError::Failed { program: program.into(), reason: format!("it can't produce counts: {reason}") }
        .into())
}

/// Returns the findings for counts that the head brought below the theoretical minimum for its kind of protocol.
fn below_floors(row: &str, base: &[Metric], head: &[Metric]) -> Vec<Finding> {
    let value = |metrics: &[Metric], key: &Key| {
        metrics.iter().find(|metric| metric.key == key).map(|metric| metric.value)
    };
    let below = |ratio: &Metric| {
        let key = Some(&ratio.key).filter(|key| key.variant() == Variant::OverFloor)?;
        let plain = &key.with(Variant::Plain);
        // A loop that begins or ends within a batch may count a little less.
        let usual = value(base, key).unwrap_or(1.0).min(1.0);
        let now = value(head, plain).filter(|_| ratio.value < usual - ROUNDING_TOLERANCE)?;
        Some(Finding {
            metric: Some(plain.clone()),
            better: Better::Lower,
            verdict: FindingVerdict::Unsafe,
            base: value(base, plain),
            head: Some(now),
            reason: Some(format!("no protocol of this kind can use fewer than {}", now / ratio.value)),
            ..Finding::about(row, VerdictEffect::Block)
        })
    };
    head.iter().filter_map(below).collect()
}

#[cfg(test)]
mod tests {

    use consensus_bench_process::exit::EXIT_TOOL;

    use super::*;

    fn finding(metric: &str, base: f64, head: f64, verdict: FindingVerdict) -> Finding {
        let about = Finding::about("cost/a", VerdictEffect::Block);
        Finding { metric: Some(Key::parse(metric)), verdict, base: Some(base), head: Some(head), ..about }
    }

    #[test]
    fn a_count_is_shown_where_it_changed_most() {
        let findings = [9.0, 5.0, 8.0].map(|head| Finding {
            better: Better::Lower,
            ..finding("total_messages", 10.0, head, FindingVerdict::Improved)
        });
        let changed = changed_counts(&TierReport { findings: findings.into(), ..empty_report(Tier::Exact) });
        assert_eq!((changed[0].values.as_deref(), changed[0].others), (Some("10 → 5"), 2));
    }

    #[test]
    fn changed_counts_are_listed_once_with_guarantee_counts_first() {
        let findings = vec![
            finding("lan_replicas_3_clients_1_allocations_per_commit", 9.0, 8.0, FindingVerdict::Improved),
            finding("lan_replicas_3_clients_1_messages_per_commit", 8.0, 7.0, FindingVerdict::Improved),
            finding("lan_replicas_5_clients_1_messages_per_commit", 16.0, 17.0, FindingVerdict::Regressed),
            finding("crash_recovery_ns", 3.0, 2.0, FindingVerdict::Improved),
        ];
        let changed = changed_counts(&TierReport { findings, ..empty_report(Tier::Exact) });
        let told: Vec<String> = changed
            .iter()
            .map(|one| {
                format!(
                    "{}, {}: {}, {} more",
                    one.name,
                    one.location,
                    one.values.as_ref().unwrap(),
                    one.others
                )
            })
            .collect();
        insta::assert_snapshot!(told.join("\n"), @r"
        messages/commit, cost/a (lan replicas 5 clients 1): 16 → 17, 1 more
        allocations/commit, cost/a (lan replicas 3 clients 1): 9 → 8, 0 more
        recovery, cost/a (crash): 3 → 2, 0 more
        ");
    }

    #[test]
    fn a_head_that_cannot_count_is_no_failure_of_the_base() {
        let base = consensus_bench_data::files::sample_run().results;
        for ran in [Err(GateError::BaseCounts("it aborted".into())), Ok(Vec::new())] {
            let error = results_of_head(Path::new("program"), ran, &base).unwrap_err();
            let said = error.to_string();
            assert!(said.starts_with("the head's program: ") && !said.contains("base"), "{said}");
            assert_eq!(error.exit_code(), EXIT_TOOL);
        }
    }

    #[test]
    fn fewer_messages_than_the_floor_are_a_violation() {
        let metrics = |messages: f64| {
            let name = "messages_per_commit";
            let ratio = Metric {
                key: Key::parse(name).with(Variant::OverFloor),
                ..Metric::exact(&Key::parse(name), messages / 4.0)
            };
            [Metric::exact(&Key::parse(name), messages), ratio]
        };
        let found = |base, head| below_floors("cost/a", &metrics(base), &metrics(head));
        assert_eq!(found(8.0, 4.0), []);
        assert_eq!(found(3.5, 3.5), [], "a loop may begin within a batch");
        let below = found(8.0, 3.0).remove(0);
        assert_eq!((below.verdict, below.base, below.head), (FindingVerdict::Unsafe, Some(8.0), Some(3.0)));
        assert_eq!(below.reason.unwrap(), "no protocol of this kind can use fewer than 4");
    }
}
