//! Tier 1: counts in virtual time. They are the same on every machine, so any difference comes from a change.
//!
//! A changed count must be committed even if it improved, because an outdated count would hide the next change. So this
//! tier needs no build of the base, and the reviewer decides whether the new count is acceptable.

use std::collections::BTreeSet;

use consensus_bench_compare::{ExactValues, row_of};
use consensus_bench_data::files::FileError;
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{Metric, Outcome};
use consensus_bench_data::row::Row;
use consensus_bench_profile::{causes_in_workload, has_causes};
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{Store, StoreError};

use super::counting::{Counts, counted_plans, reason_not_countable, reason_not_simulated, runnable_plans};
use super::error::GateError;
use super::paired::Listings;
use super::tiers::{Gate, as_known, empty_report, not_run};
use super::values::{ReferenceSource, UnitAndDirection, has_task_changed, judge_values, size_of_change};
use super::workloads::{CountedWorkload, count_named, describe_unsupported, unit_of_count};
use crate::policy::Policy;
use crate::report::{Finding, FindingVerdict, Tier, TierReport, TierStatus, VerdictEffect};

/// The command that writes the committed counts.
const BASELINE_COMMAND: &str = "cargo consensus-bench baseline exact";
/// The path of the committed counts within a repository.
pub(super) const EXACT_PATH: &str = "baselines/exact.json";
/// The most counts that are profiled.
const MAX_PROFILED: usize = 6;

impl Gate<'_> {
    pub(super) fn exact(&mut self, progress: &(impl Fn(&str) + Sync)) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let (plans, mut workloads) = (counted_plans(policy)?, policy.workloads()?);
        if plans.is_empty() && workloads.is_empty() {
            let reason = "the policy names no scenario: `[exact]` has an empty `scenarios`";
            return Ok(not_run(Tier::Exact, reason.into(), false));
        }
        let reasons: Vec<String> = self.suite.all().iter().filter_map(reason_not_simulated).collect();
        // Skip the tier only if no counts are committed. Otherwise committed counts could disappear unreported.
        if reasons.len() == self.suite.all().len() && has_no_counts(self.store) {
            return Ok(not_run(Tier::Exact, reasons.join("; "), false));
        }
        let (plans, mut notes) = runnable_plans(self.suite, plans);
        let of_base = self
            .options
            .counts_of_base
            .then(|| self.counts_of_base(&plans, &workloads, progress))
            .transpose()?;
        let reference = match &of_base {
            Some(of_base) => of_base.values(),
            None => match self.store.exact_baseline() {
                Err(StoreError::File(FileError::Missing { .. })) if self.sides.commits.is_first => {
                    return Ok(not_run(
                        Tier::Exact,
                        "there are no earlier counts to compare with".into(),
                        false,
                    ));
                }
                Err(missing @ StoreError::File(FileError::Missing { .. })) => {
                    return Err(GateError::NothingToCompare(format!(
                        "{missing}: `{BASELINE_COMMAND}` writes it, and `--base` counts a commit that has none"
                    )));
                }
                reference => reference?,
            },
        };
        let committed = !self.options.counts_of_base;
        let base_committed = self.base_committed().filter(|_| committed);
        let has_workloads =
            |values: &ExactValues| values.metrics().any(|(_, metric)| count_named(metric).is_some());
        if committed && self.sides.commits.base.is_some() && base_committed.is_none() {
            notes.push(format!(
                "the base has no {EXACT_PATH} that can be read, so no edit of the counts is declared"
            ));
        }
        if !workloads.is_empty()
            && !has_workloads(&reference)
            && !base_committed.as_ref().is_some_and(has_workloads)
        {
            workloads.clear();
            notes.push(match committed {
                true => format!("the workloads are not counted, because {EXACT_PATH} has none of their counts: `{BASELINE_COMMAND}` adds them"),
                false => "the workloads are not counted, because the base's program does not have them".into(),
            });
        }
        let left_out = self.unreached_with_same_counts(&reference, base_committed.as_ref());
        let names = self.suite.all().iter().map(|one| one.name.clone());
        let suite = self.suite.select(&Vec::from_iter(names.filter(|name| !left_out.contains(name))))?;
        let (plans, without_reads) = runnable_plans(&suite, plans);
        notes.extend(without_reads);
        notes.extend(
            (!left_out.is_empty()).then(|| {
                format!("not counted, because the change cannot reach them: {}", left_out.join(", "))
            }),
        );
        let counts = Counts::count_plans(&suite, (&plans, &workloads), policy, progress)?;
        let counted = &counts;
        // A rule may name a metric that this change adds.
        let named = self.check_names(Tier::Exact, reference.metrics().chain(counted.values().metrics()));
        // A row with a violation has no metrics, and a rule that names one must not hide the violation.
        if failure_findings(counted, policy).iter().all(|found| found.verdict != FindingVerdict::Unsafe) {
            named?;
        }
        let was_counted = |row: &str| !left_out.iter().any(|name| is_row_of(row, name));
        let compared = |values| self.only_requested(values, counted).only(was_counted);
        let (reference, base_committed) = (compared(reference), base_committed.map(compared));
        let (judged, mut findings) =
            judge(counted, counts.values(), &reference, committed, base_committed.as_ref(), policy);
        if self.tolerates_known() && findings.iter().any(|found| found.verdict == FindingVerdict::Unsafe) {
            let of_base = of_base.or_else(|| self.counts_of_base(&plans, &workloads, progress).ok());
            let known = of_base.map(|of_base| unsafe_rows(&of_base, policy)).unwrap_or_default();
            let is_known =
                |found: &Finding| found.verdict == FindingVerdict::Unsafe && known.contains(&found.row);
            findings = findings
                .into_iter()
                .map(|found| if is_known(&found) { as_known(found) } else { found })
                .collect();
        }
        notes.extend(counted.not_simulated());
        let simulated = counted
            .workloads
            .iter()
            .filter(|one| suite.get(&one.protocol).is_ok_and(|one| reason_not_simulated(one).is_none()));
        notes.extend(describe_unsupported(
            simulated.map(|one| (one.protocol.as_str(), &one.workload, &one.outcome)),
        ));
        self.explain_counts(&mut findings, counted, progress);
        Ok(fail_if_uncountable(TierReport { judged, findings, notes, ..empty_report(Tier::Exact) }, &suite))
    }

    /// Names the functions behind the largest regressions of workloads. That needs both programs, so it happens only if
    /// a later tier would have built them.
    fn explain_counts(&mut self, findings: &mut [Finding], counted: &Counts, progress: &impl Fn(&str)) {
        let builds = |tier: &Tier| self.options.tiers.contains(tier) && self.options.policy.runs(*tier);
        let workload_of = |finding: &Finding| counted.workloads.iter().find(|one| one.row() == finding.row);
        let mut grown = Vec::from_iter(findings.iter_mut().filter(|finding| {
            finding.verdict == FindingVerdict::Regressed
                && count_named(&finding.metric).is_some_and(has_causes)
        }));
        if grown.is_empty() || ![Tier::Instructions, Tier::Paired].iter().any(builds) {
            return;
        }
        // The counts stand without their causes, so a side that can't be built is no error here.
        let Ok(Some(built)) = self.build_programs(progress) else { return };
        let Ok(listings) = Listings::of(&built) else { return };
        grown.sort_by(|a, b| size_of_change(b).total_cmp(&size_of_change(a)));
        let (mut profiled, mut explained) = (BTreeSet::new(), BTreeSet::new());
        for finding in grown {
            let Some((one, key)) = workload_of(finding).zip(count_named(&finding.metric)) else { continue };
            let Some(sides) = listings.sides(&one.protocol, None, &built, &self.options.policy) else {
                continue;
            };
            let is_open = !explained.contains(&one.protocol) && profiled.len() < MAX_PROFILED;
            if is_open && profiled.insert((&one.protocol, key.name())) {
                progress(&format!("profiles of {}", finding.row));
                let values = [finding.base, finding.head].map(Option::unwrap_or_default);
                let causes = causes_in_workload([&sides.base, &sides.head], &one.workload, key, values);
                finding.reason = (!causes.is_empty()).then(|| causes.join("; "));
                explained.extend(finding.reason.is_some().then_some(&one.protocol));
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

/// Returns whether the working tree has no committed counts.
pub(super) fn has_no_counts(store: &Store) -> bool {
    matches!(
        store.exact_baseline(),
        Err(StoreError::NoExactBaseline | StoreError::File(FileError::Missing { .. }))
    )
}

/// Returns the rows that violated a guarantee.
fn unsafe_rows(counted: &Counts, policy: &Policy) -> BTreeSet<String> {
    let violations =
        failure_findings(counted, policy).into_iter().filter(|found| found.verdict == FindingVerdict::Unsafe);
    violations.map(|found| found.row).collect()
}

/// Fails the tier if a protocol's counts differ and are meaningless, and drops these differences. Counts that equal the
/// reference need no such check.
fn fail_if_uncountable(mut report: TierReport, suite: &Suite) -> TierReport {
    let mut reasons = Vec::new();
    for one in suite.all() {
        let differs =
            |found: &Finding| is_row_of(&found.row, &one.name) && found.verdict != FindingVerdict::Unsafe;
        if let Some(why) = report.findings.iter().any(differs).then(|| reason_not_countable(one)).flatten() {
            report.findings.retain(|found| !differs(found));
            reasons.push(format!("{} is not counted: {why}", one.name));
        }
    }
    if !reasons.is_empty() {
        report.status = TierStatus::Failed { reason: reasons.join(". "), of_baseline: false };
    }
    report
}

/// Returns whether a row belongs to a protocol, in any read mode.
fn is_row_of(row: &str, protocol: &str) -> bool {
    row.split('/')
        .nth(1)
        .and_then(|name| name.strip_prefix(protocol))
        .is_some_and(|way| way.is_empty() || way.starts_with(':'))
}

/// Returns the findings for rows that violated a guarantee or did not complete. Runs in virtual time do not fail by
/// chance.
fn failure_findings(counted: &Counts, policy: &Policy) -> Vec<Finding> {
    let finding = |row: &Row, verdict, reason: String| {
        let ruling = policy.ruling(Tier::Exact, &row_of(row), "");
        Finding { verdict, reason: Some(reason), ..Finding::about(&row_of(row), ruling.effect) }
    };
    let of = |row: &Row| match &row.outcome {
        Outcome::Unsafe => {
            let found = finding(row, FindingVerdict::Unsafe, row.safety.violations.join("; "));
            Some(Finding { effect: policy.safety.effect, ..found })
        }
        Outcome::Failed { reason } => {
            Some(finding(row, FindingVerdict::Missing, format!("it failed: {reason}")))
        }
        Outcome::Interrupted => Some(finding(row, FindingVerdict::Missing, "it was interrupted".into())),
        Outcome::Completed => None,
    };
    let ran = |row: &&Row| row.exact.as_ref().is_none_or(|exact| exact.not_simulated.is_none());
    let of_workload = |one: &CountedWorkload| {
        let (verdict, reason) = one.failure()?;
        let effect = match verdict {
            FindingVerdict::Unsafe => policy.safety.effect,
            _ => policy.ruling(Tier::Exact, &one.row(), "").effect,
        };
        Some(Finding { verdict, reason: Some(reason), ..Finding::about(&one.row(), effect) })
    };
    counted
        .rows
        .iter()
        .filter(ran)
        .filter_map(of)
        .chain(counted.workloads.iter().filter_map(of_workload))
        .collect()
}

fn unit_and_direction(counted: &Counts, row: &str, metric: &str) -> Option<UnitAndDirection> {
    let result = counted.rows.iter().find(|result| row_of(result) == row)?;
    let Metric { unit, better, .. } = result.metric(&Key::parse(metric))?;
    Some(UnitAndDirection { unit: unit.clone(), better: *better })
}

/// Judges the counts against the committed counts, or against those of the base commit. `base_committed` are the base's
/// committed counts. Where the head's committed counts differ from them, the change is declared.
pub fn judge_counts(
    counted: &Counts,
    reference: &ExactValues,
    committed: bool,
    base_committed: Option<&ExactValues>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    judge(counted, counted.values(), reference, committed, base_committed, policy)
}

/// Implements `judge_counts` for the values `now`, which may include their tasks.
fn judge(
    counted: &Counts,
    now: ExactValues,
    reference: &ExactValues,
    committed: bool,
    base_committed: Option<&ExactValues>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    let source = if committed { ReferenceSource::Committed(BASELINE_COMMAND) } else { ReferenceSource::Base };
    let known =
        |row: &str, metric: &str| unit_of_count(metric).or_else(|| unit_and_direction(counted, row, metric));
    let mut findings = failure_findings(counted, policy);
    for finding in &mut findings {
        let is_failure = finding.verdict == FindingVerdict::Missing;
        if is_failure && was_never_counted(&finding.row, reference) {
            (finding.verdict, finding.effect) = (FindingVerdict::New, VerdictEffect::Warn);
        }
    }
    let broken: Vec<String> = findings.iter().map(|finding| finding.row.clone()).collect();
    // The committed file leaves zeros out.
    let now = if committed { now.without_zeros() } else { now };
    let (judged, found) = judge_values(Tier::Exact, reference, &now, source, known, policy);
    findings.extend(found.into_iter().filter(|finding| !broken.contains(&finding.row)));
    if let Some(before) = base_committed {
        let judge = |old| judge_values(Tier::Exact, old, reference, ReferenceSource::Base, known, policy).1;
        // Counts of different scenarios get no verdict, but the reviewer needs both numbers.
        let edited = before.rows().filter(|row| has_task_changed(before, reference, row));
        let tasks = edited.filter_map(|row| Some((row.to_string(), reference.task(row)?.to_string())));
        let with_new_tasks = before.clone().with_tasks(tasks);
        let mut declared = judge(&with_new_tasks);
        let with_values = BTreeSet::from_iter(declared.iter().map(|finding| finding.row.clone()));
        declared.extend(judge(before).into_iter().filter(|finding| !with_values.contains(&finding.row)));
        findings.extend(declared.into_iter().map(|finding| {
            let what = match has_task_changed(before, reference, &finding.row) {
                true => "the change edits both the scenario and its committed counts",
                false if finding.verdict == FindingVerdict::Missing => {
                    "the change removes it from the committed counts"
                }
                false => "the committed count changes too",
            };
            let reason = Some(format!("{what}: the reviewer decides"));
            Finding { verdict: FindingVerdict::Declared, effect: VerdictEffect::Warn, reason, ..finding }
        }));
    }
    (judged, findings)
}

/// Returns whether the reference has other rows of the protocol but not this one, which means that the scenario failed
/// before the change too.
fn was_never_counted(row: &str, reference: &ExactValues) -> bool {
    let protocol = |row: &str| row.split('/').nth(1).map(String::from);
    let mut of_protocol = reference.rows().filter(|other| protocol(other) == protocol(row)).peekable();
    of_protocol.peek().is_some() && of_protocol.all(|other| other != row)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn old_scenario_failure_warns_and_new_failure_blocks() {
        let mut failed = consensus_bench_data::files::sample_run().rows.remove(0);
        failed.outcome = Outcome::Failed { reason: "a replica is behind".into() };
        let (own, other) = (row_of(&failed), format!("other/{}", failed.protocol));
        let counted = Counts::from(vec![failed]);
        let effect = |committed: &str| {
            let rows =
                BTreeMap::from([(committed.to_string(), BTreeMap::from([("messages".to_string(), 1.0)]))]);
            let (_, findings) = judge_counts(&counted, &rows.into(), true, None, &Policy::shipped().unwrap());
            findings.into_iter().find(|finding| finding.row == own).unwrap().effect
        };
        assert_eq!(
            [&*other, &*own, "other/stranger"].map(effect),
            [VerdictEffect::Warn, VerdictEffect::Block, VerdictEffect::Block]
        );
    }
}
