//! The committed counts. They are a record of one seed, which shows a reviewer that behaviour has changed, and needs no
//! build of the base. A count that differs has to be committed again, but only a base can show that it is worse.

use std::collections::BTreeSet;

use consensus_bench_compare::counts::side::Counted;
use consensus_bench_compare::findings::describe_unsupported;
use consensus_bench_compare::findings::row_finding;
use consensus_bench_compare::sides::on_all_cores;
use consensus_bench_data::exact_values::{ExactValues, row_of};
use consensus_bench_data::files::FileError;
use consensus_bench_data::metric::{
    ALLOCATED_BYTES_PER_COMMIT, ALLOCATIONS_PER_COMMIT, ALLOCATIONS_PER_READ, HELD_HEAP_BYTES, Key,
    TOTAL_ALLOCATIONS,
};
use consensus_bench_data::results::{Better, Metric, Outcome, ScenarioResult};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::workloads::{Workload, WorkloadOutcome};
use consensus_bench_store::{Store, StoreError};
use consensus_bench_table::distinct;

use crate::counting::{Counts, count_here, reason_not_simulated, runnable_scenarios};
use crate::error::GateError;
use crate::tiers::Gate;
use crate::workloads::{CountedWorkload, unit_of_count};
use consensus_bench_compare::committed::{ReferenceSource, UnitAndDirection, has_task_changed, judge_values};
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{
    Drift, Excuse, Fact, Finding, FindingVerdict, Omission, RowName, Tier, TierReport, VerdictEffect,
    split_row, without_read_mode,
};

/// The command that writes the committed counts.
pub(crate) const BASELINE_COMMAND: &str = "cargo consensus-bench baseline exact";
/// The path of the committed counts within a repository.
pub(crate) const EXACT_PATH: &str = "baselines/exact.json";
/// The number of processes that must repeat a count of the heap before the record is called out of date.
const REPETITIONS: usize = 12;

impl Gate<'_> {
    /// Counts this program, and compares it with the committed counts.
    pub(crate) fn check_record(
        &mut self,
        record: ExactValues,
        scenarios: &[Scenario],
        workloads: &[Workload],
        progress: &(impl Fn(&str) + Sync),
    ) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let of_base = self.base_committed();
        let left_out = self.unreached_with_same_counts(&record, of_base.as_ref());
        let names = self.suite.all().iter().map(|one| one.name.clone());
        let suite = self.suite.select(&names.filter(|name| !left_out.contains(name)).collect::<Vec<_>>())?;
        let (runnable, mut notes) = runnable_scenarios(&suite, scenarios.to_vec());
        if self.sides.commits.base.is_some() && of_base.is_none() {
            notes.push(format!(
                "the base has no {EXACT_PATH} that can be read, so no edit of the counts is declared"
            ));
        }
        if !left_out.is_empty() {
            notes.push(format!("not counted, because the change cannot reach them: {}", left_out.join(", ")));
        }
        let mut counts = Counts::count_scenarios(&suite, &runnable, workloads, policy, progress)?;
        // A rule may name a metric that this change adds.
        self.record_names_of_workloads(workloads);
        let named = self.check_names(Tier::Exact, record.metrics().chain(counts.values().metrics()));
        // A row with a violation has no metrics, and a rule that names one must not hide the violation.
        if failure_findings(&counts, policy).iter().all(|found| found.harm().is_none()) {
            named?;
        }
        // The file of an earlier release lacks some workloads, and has scenarios that are no longer counted.
        let lacking = drop_unrecorded(&mut counts, &[Some(&record), of_base.as_ref()]);
        let is_listed = |row: &str| {
            let mut names = scenarios
                .iter()
                .map(|scenario| scenario.name.as_str())
                .chain(workloads.iter().map(Workload::name));
            names.any(|name| name == split_row(row).0)
                && (RowName::from(row).detail().is_none()
                    || !policy.exact.seeded_scenarios.is_empty()
                    || counts.rows.iter().any(|one| row_of(one) == row))
        };
        let unlisted =
            distinct(record.rows().filter(|row| !is_listed(row)).map(|row| split_row(row).0)).join(", ");
        for (what, names) in
            [("lacks the workloads", lacking), ("has rows that the policy does not count, of", unlisted)]
        {
            notes.extend(
                (!names.is_empty())
                    .then(|| format!("{EXACT_PATH} {what} {names}: `{BASELINE_COMMAND}` renews it")),
            );
        }
        let was_counted = |row: &str| is_listed(row) && !left_out.iter().any(|name| is_row_of(row, name));
        let compared = |values| self.only_requested(values, &counts).only(was_counted);
        let with_heap: BTreeSet<String> =
            (record.metrics().filter(|(_, metric)| is_of_heap(&Key::parse(metric))))
                .map(|(row, _)| RowName::from(row).protocol().into())
                .collect();
        let record = compared(record);
        let of_base = of_base.map(compared);
        let (judged, mut findings) = judge_counts(
            &counts,
            &record,
            true,
            of_base.as_ref(),
            |row| was_never_counted(row, of_base.as_ref().unwrap_or(&record)),
            policy,
        );
        // An earlier release did not count the heap of some protocols.
        let is_unrecorded = |found: &mut Finding| {
            found.verdict() == FindingVerdict::Missing
                && found.metric().is_some_and(is_of_heap)
                && !with_heap.contains(found.row.protocol())
        };
        let unrecorded: Vec<Finding> = findings.extract_if(.., is_unrecorded).collect();
        let unrecorded = distinct(unrecorded.iter().map(|found| found.row.protocol())).join(", ");
        notes.extend(
            (!unrecorded.is_empty()).then(|| {
                format!("{EXACT_PATH} lacks the heap of {unrecorded}: `{BASELINE_COMMAND}` renews it")
            }),
        );
        for found in &mut findings {
            let is_declared = found.is_for_reviewer();
            let Some(change) = found.change_mut().filter(|change| change.verdict != FindingVerdict::Passed)
            else {
                continue;
            };
            // One seed does not show in which direction a count has moved.
            change.better = Better::Neither;
            // The file leaves zeros out, so a metric that only one side has is a count that changed like any other.
            if change.verdict == FindingVerdict::Missing && !is_declared {
                change.verdict = FindingVerdict::Changed;
                found.reason =
                    Some(format!("the committed count is out of date; `{BASELINE_COMMAND}` renews it"));
            }
        }
        self.withdraw_unrepeated(&mut findings, &counts);
        notes.extend(counts.not_simulated());
        let simulated: Vec<&String> = suite
            .all()
            .iter()
            .filter(|one| reason_not_simulated(one).is_none())
            .map(|one| &one.name)
            .collect();
        let simulated = counts.workloads.iter().filter(|one| simulated.contains(&&one.protocol));
        let lacking = simulated.filter(|one| one.outcome == WorkloadOutcome::Unsupported);
        let fine_print = describe_unsupported(&lacking.map(CountedWorkload::row).collect::<Vec<_>>())
            .into_iter()
            .collect();
        Ok(TierReport { judged, findings, notes, fine_print, ..TierReport::new(Tier::Exact) })
    }

    /// Withdraws a protocol's differences if all are on the heap, and this program does not repeat one of them. A hash
    /// table with a random seed has that effect.
    fn withdraw_unrepeated(&self, findings: &mut [Finding], counts: &Counts) {
        for protocol in self.suite.all() {
            let changed: Vec<&mut Finding> = findings
                .iter_mut()
                .filter(|found| {
                    found.verdict() == FindingVerdict::Changed && is_row_of(&found.row, &protocol.name)
                })
                .collect();
            let varies = |one: &CountedWorkload| {
                let again =
                    on_all_cores(REPETITIONS, |_, _| count_here(protocol, Counted::Workload(&one.workload)));
                again.iter().any(|other| {
                    other.costs().zip(one.outcome.costs()).is_some_and(|(a, b)| a.counts != b.counts)
                })
            };
            let mut rows =
                counts.workloads.iter().filter(|one| changed.iter().any(|found| found.row == one.row()));
            if changed.iter().all(|found| found.metric().is_some_and(is_of_heap)) && rows.any(varies) {
                for found in changed {
                    found
                        .change_mut()
                        .into_iter()
                        .for_each(|change| change.verdict = FindingVerdict::Inconclusive);
                    found.effect = VerdictEffect::Warn;
                    found.reason = Some("this program does not repeat its counts of the heap".into());
                }
            }
        }
    }

    /// Returns the protocols that need not be counted, because the change reaches only others and does not edit their
    /// committed counts.
    fn unreached_with_same_counts(&self, head: &ExactValues, base: Option<&ExactValues>) -> Vec<String> {
        let Some((reached, base)) = self.reached.as_ref().filter(|reached| !reached.is_empty()).zip(base)
        else {
            return Vec::new();
        };
        let has_same_counts = |name: &String| {
            let mut rows = head.rows().chain(base.rows()).filter(|row| is_row_of(row, name)).peekable();
            rows.peek().is_some()
                && rows.all(|row| head.row(row) == base.row(row) && head.task(row) == base.task(row))
        };
        let names = self.suite.all().iter().map(|one| one.name.clone());
        names.filter(|name| !reached.contains(name) && has_same_counts(name)).collect()
    }

    /// Returns the values without the rows of unselected protocols. In a scenario with reads, a protocol runs under one
    /// name per read mode.
    fn only_requested(&self, values: ExactValues, counted: &Counts) -> ExactValues {
        let ran = values.clone().only(|row| counted.rows.iter().any(|result| row_of(result) == row));
        self.only_selected(values).with(ran)
    }

    /// Returns the base's committed counts, or `None` if there is no base or it has no counts.
    fn base_committed(&self) -> Option<ExactValues> {
        let text = self
            .sides
            .commits
            .base
            .as_ref()
            .and_then(|_| self.sides.commits.file_before_change(EXACT_PATH))?;
        // An older base may have another file format, and then no change counts as declared.
        ExactValues::parse(EXACT_PATH.as_ref(), &text).ok()
    }
}

fn is_of_heap(key: &Key) -> bool {
    let of_heap = [
        TOTAL_ALLOCATIONS,
        HELD_HEAP_BYTES,
        ALLOCATIONS_PER_COMMIT,
        ALLOCATED_BYTES_PER_COMMIT,
        ALLOCATIONS_PER_READ,
    ];
    of_heap.iter().any(|known| key.has_quantity_of(known))
}

/// Returns whether the working tree has no committed counts.
pub(crate) fn has_no_counts(store: &Store) -> bool {
    matches!(
        store.exact_baseline(),
        Err(StoreError::NoExactBaseline | StoreError::File(FileError::Missing { .. }))
    )
}

/// Removes the counts of the workloads that none of the records has for any protocol, and returns their names.
fn drop_unrecorded(counts: &mut Counts, records: &[Option<&ExactValues>]) -> String {
    let metrics = records.iter().flatten().flat_map(|record| record.metrics());
    let recorded: BTreeSet<&str> = metrics
        .filter(|(_, metric)| unit_of_count(metric).is_some())
        .map(|(row, _)| split_row(row).0)
        .collect();
    let is_lacking =
        |one: &mut CountedWorkload| one.outcome.costs().is_some() && !recorded.contains(one.workload.name());
    let dropped: Vec<CountedWorkload> = counts.workloads.extract_if(.., is_lacking).collect();
    distinct(dropped.iter().map(|one| one.workload.name())).join(", ")
}

/// Returns whether a row belongs to a protocol, in any read mode.
pub(crate) fn is_row_of(row: &str, protocol: &str) -> bool {
    split_row(row).1.is_some_and(|name| name == protocol || without_read_mode(name) == protocol)
}

/// Returns the findings for rows that violated a guarantee or did not complete. Runs in virtual time do not fail by
/// chance.
fn failure_findings(counted: &Counts, policy: &Policy) -> Vec<Finding> {
    let of_row = |row: &ScenarioResult| {
        let failure = match &row.outcome {
            Outcome::Unsafe => (Fact::Violation(None), row.safety.violations.join("; ")),
            Outcome::Failed { reason } => (Fact::Failure, format!("it failed: {reason}")),
            Outcome::Interrupted => (Fact::Omitted(Omission::Interrupted), "it was interrupted".into()),
            Outcome::Completed => return None,
        };
        Some((row_of(row), failure))
    };
    let ran = counted
        .rows
        .iter()
        .filter(|row| row.exact.as_ref().is_none_or(|exact| exact.not_simulated.is_none()));
    let of_workloads = counted.workloads.iter().filter_map(|one| Some((one.row(), one.failure()?)));
    let all = ran.filter_map(of_row).chain(of_workloads);
    all.map(|(row, (fact, reason))| row_finding(Tier::Exact, &row, fact, &reason, policy)).collect()
}

fn unit_and_direction(counted: &Counts, row: &str, metric: &str) -> Option<UnitAndDirection> {
    let result = counted.rows.iter().find(|result| row_of(result) == row)?;
    let Metric { unit, better, .. } = result.metric(metric)?;
    Some(UnitAndDirection { unit: unit.clone(), better: *better })
}

/// Compares the counts of one seed with the committed counts, or with those of the base commit. `base_committed` are the base's
/// committed counts. Where the head's committed counts differ from them, the change is declared.
pub(crate) fn judge_counts(
    counted: &Counts,
    reference: &ExactValues,
    committed: bool,
    base_committed: Option<&ExactValues>,
    has_failed_before: impl Fn(&str) -> bool,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    let now = counted.values();
    let source = if committed { ReferenceSource::Committed(BASELINE_COMMAND) } else { ReferenceSource::Base };
    let known =
        |row: &str, metric: &str| unit_of_count(metric).or_else(|| unit_and_direction(counted, row, metric));
    let mut findings = failure_findings(counted, policy);
    for finding in &mut findings {
        if finding.fact == Fact::Failure && has_failed_before(&finding.row) {
            *finding = finding.clone().excused(Excuse::Known);
        }
    }
    let broken: Vec<RowName> = findings.iter().map(|finding| finding.row.clone()).collect();
    // The committed file leaves zeros out.
    let now = if committed { now.without_zeros() } else { now };
    let (judged, found) = judge_values(Tier::Exact, reference, &now, source, known, policy);
    findings.extend(found.into_iter().filter(|finding| !broken.contains(&finding.row)));
    if let Some(before) = base_committed {
        let judge = |old| {
            let (_, mut edited) =
                judge_values(Tier::Exact, old, reference, ReferenceSource::Base, known, policy);
            edited.retain(|finding| finding.verdict() != FindingVerdict::Passed);
            edited
        };
        // Counts of different scenarios get no verdict, but the reviewer needs both numbers.
        let edited = before.rows().filter(|row| has_task_changed(before, reference, row));
        let tasks = edited.filter_map(|row| Some((row.to_string(), reference.task(row)?.to_string())));
        let with_new_tasks = before.clone().with_tasks(tasks);
        let mut declared = judge(&with_new_tasks);
        let with_values: BTreeSet<_> = declared.iter().map(|finding| finding.row.clone()).collect();
        declared.extend(judge(before).into_iter().filter(|finding| !with_values.contains(&finding.row)));
        findings.extend(declared.into_iter().map(|finding| {
            let what = match has_task_changed(before, reference, &finding.row) {
                true => "the change edits both the scenario and its committed counts",
                false if finding.verdict() == FindingVerdict::Missing => {
                    "the change removes it from the committed counts"
                }
                false => "the committed count changes too",
            };
            let drift = finding.change().cloned().map_or(Drift::Row, Drift::Count);
            Finding::new(finding.row, Fact::Outdated(drift), finding.effect)
                .excused(Excuse::Declared(what.into()))
        }));
    }
    (judged, findings)
}

/// Returns whether the reference has other rows of the protocol but not this one, which means that the scenario failed
/// before the change too.
fn was_never_counted(row: &str, reference: &ExactValues) -> bool {
    let protocol = |row: &str| split_row(row).1.map(String::from);
    let mut of_protocol = reference.rows().filter(|other| protocol(other) == protocol(row)).peekable();
    of_protocol.peek().is_some() && of_protocol.all(|other| other != row)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn old_scenario_failure_warns_and_new_failure_blocks() {
        let mut failed = consensus_bench_data::files::sample_run().results.remove(0);
        failed.outcome = Outcome::Failed { reason: "a replica is behind".into() };
        let own = row_of(&failed);
        let other = format!("other/{}", failed.protocol);
        let counted = Counts::from(vec![failed]);
        let effect = |committed: &str| {
            let rows =
                BTreeMap::from([(committed.to_string(), BTreeMap::from([("messages".to_string(), 1.0)]))]);
            let rows = rows.into();
            let (_, findings) = judge_counts(
                &counted,
                &rows,
                true,
                None,
                |row| was_never_counted(row, &rows),
                &Policy::shipped().unwrap(),
            );
            findings.into_iter().find(|finding| finding.row == own).unwrap().effect
        };
        assert_eq!(
            [&*other, &*own, "other/stranger"].map(effect),
            [VerdictEffect::Warn, VerdictEffect::Block, VerdictEffect::Block]
        );
    }
}
