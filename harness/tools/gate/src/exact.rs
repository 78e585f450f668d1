//! Tier 1: counts in virtual time. The tier checks that the [committed counts](crate::record) are up to date, if there
//! are any, and judges the head [against the base](crate::against_base), if there is one.

use std::time::Instant;

use consensus_bench_compare::seeds::NO_ALLOCATOR;
use consensus_bench_data::files::FileError;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_process::child::own_program;
use consensus_bench_run::resources::ThreadHeapCounts;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_run::workloads::Workload;
use consensus_bench_store::StoreError;

use crate::against_base::CountedPrograms;
use crate::counting::{
    count_rows, counted_scenarios, reason_not_countable, reason_not_simulated, runnable_scenarios,
};
use crate::error::GateError;
use crate::options::BASE;
use crate::record::{BASELINE_COMMAND, has_no_counts, is_row_of};
use crate::tiers::Gate;
use consensus_bench_compare::policy::COST_SCENARIO;
use consensus_bench_compare::verdict::{
    Fact, Finding, FindingVerdict, Omission, Tier, TierReport, TierStatus,
};

impl Gate<'_> {
    pub(crate) fn exact(&mut self, progress: &(impl Fn(&str) + Sync)) -> Result<TierReport, GateError> {
        let scenarios = counted_scenarios(&self.options.policy)?;
        let workloads = self.options.policy.listed_workloads()?;
        if scenarios.is_empty() && workloads.is_empty() {
            let reason = "the policy names no scenario: `[exact]` has an empty `scenarios`";
            return Ok(TierReport::new(Tier::Exact).omitted(Omission::TurnedOff, reason));
        }
        let reasons: Vec<String> = self.suite.all().iter().filter_map(reason_not_simulated).collect();
        // Skip the tier only if no counts are committed. Otherwise committed counts could disappear unreported.
        if reasons.len() == self.suite.all().len() && has_no_counts(self.store) {
            return Ok(TierReport::new(Tier::Exact).omitted(Omission::Unsupported, reasons.join("; ")));
        }
        let mut report = match self.options.counts_of_base {
            true => self.count_both_sides(scenarios, &workloads, progress)?,
            false => self.count_with_record(scenarios, &workloads, progress)?,
        };
        let is_ours = |one: &Registration| !one.protocol.is_program();
        if ThreadHeapCounts::now().is_none()
            && self.suite.all().iter().any(is_ours)
            && report.notes.iter().all(|note| note != NO_ALLOCATOR)
        {
            report.notes.push(NO_ALLOCATOR.into());
        }
        Ok(fail_if_uncountable(report, self.suite))
    }

    /// Checks the committed counts, and counts the base too unless only comments and documents have changed.
    fn count_with_record(
        &mut self,
        scenarios: Vec<Scenario>,
        workloads: &[Workload],
        progress: &(impl Fn(&str) + Sync),
    ) -> Result<TierReport, GateError> {
        let record = match self.store.exact_baseline() {
            Err(StoreError::File(FileError::Missing { .. })) if self.sides.commits.is_first => {
                return Ok(TierReport::new(Tier::Exact)
                    .omitted(Omission::New, "there are no earlier counts to compare with"));
            }
            Err(missing @ StoreError::File(FileError::Missing { .. })) => {
                return Err(GateError::NothingToCompare(format!(
                    "{missing}: `{BASELINE_COMMAND}` writes it, and `--base` counts a commit that has none"
                )));
            }
            record => record?,
        };
        let mut report = self.check_record(record, &scenarios, workloads, progress)?;
        let is_same_code = self.sides.commits.changed_code().is_some_and(|files| files.is_empty());
        let differs_from_record =
            report.findings.iter().any(|found| found.verdict() != FindingVerdict::Passed);
        if self.sides.commits.base.is_none() || is_same_code && !differs_from_record {
            return Ok(report);
        }
        let mut of_base = match self.count_both_sides(scenarios, workloads, progress) {
            // The differences from the record are worth showing even so.
            Err(error @ GateError::Source(_)) => {
                return Ok(report.omitted(error.omission(), error.to_string()));
            }
            judged => judged?,
        };
        let is_unreported = |row: &str| {
            self.suite.all().iter().any(|one| is_row_of(row, &one.name))
                && report.findings.iter().all(|found| found.row != row || found.change().is_some())
        };
        of_base.findings.retain(|found| adds_to_record(found, is_unreported));
        let is_violation = |found: &Finding| found.harm().is_some();
        let is_repeated =
            |row: &str| of_base.findings.iter().any(|found| is_violation(found) && found.row == row);
        report.findings.retain(|found| !(is_violation(found) && is_repeated(&found.row)));
        of_base.judged = of_base.judged.saturating_sub(report.judged);
        report.include(of_base);
        Ok(report)
    }

    /// Returns whether a later tier needs the programs of both sides.
    fn builds_both_sides(&self) -> bool {
        let runs = |tier: &Tier| self.options.tiers.contains(tier) && self.options.policy.runs(*tier);
        [Tier::Instructions, Tier::Paired].iter().any(runs) && !self.is_same_code()
    }

    /// Judges the protocols that the change reaches against the base's program.
    fn count_both_sides(
        &mut self,
        mut scenarios: Vec<Scenario>,
        workloads: &[Workload],
        progress: &(impl Fn(&str) + Sync),
    ) -> Result<TierReport, GateError> {
        let programs = self.counted_programs(progress)?;
        let suite = self.suite.select(self.reached.as_deref().unwrap_or_default())?;
        let mut report = TierReport::new(Tier::Exact);
        let (of_workloads, has_workloads) =
            self.workloads_against_base(&suite, &programs, workloads, progress)?;
        report.include(of_workloads);
        if !has_workloads {
            report.notes.push("the base's program has no workloads, so only scenarios are counted".into());
            if scenarios.is_empty() {
                scenarios = self.options.policy.scenarios_named(&[COST_SCENARIO.into()])?;
            }
        }
        let (scenarios, notes) = runnable_scenarios(&suite, scenarios);
        report.notes.extend(notes);
        if !scenarios.is_empty() {
            let base = self.run_scenarios(&programs.base, BASE, &scenarios, progress)?;
            let head = count_rows(&suite, &scenarios, progress)?;
            report.include(self.rows_against_base(&programs, [base, head], progress)?);
        }
        let has_violation = report.findings.iter().any(|found| found.harm().is_some());
        // A rule may name a row that was not counted, or one that has no metrics because of a violation.
        if self.options.counts_of_base && self.reached.is_none() && !has_violation {
            self.check_recorded_names(Tier::Exact)?;
        }
        Ok(report)
    }

    /// Builds the base. The running program serves as the head, unless the head is built in any case.
    fn counted_programs(&mut self, progress: &impl Fn(&str)) -> Result<CountedPrograms, GateError> {
        let no_base = || GateError::BaseCounts("there is no base: give one with `--base`".into());
        if self.sides.is_built() || self.builds_both_sides() {
            return Ok(self.build_programs(progress)?.ok_or_else(no_base)?.into());
        }
        let started = Instant::now();
        let base = self.sides.build_base(progress);
        self.time.exclude_build(started);
        Ok(CountedPrograms { base: base?.ok_or_else(no_base)?, head: own_program() })
    }
}

/// Returns whether a finding against the base says more than the record. The record says which metrics have come and gone, but renewing
/// it excuses no row that only one side has. `is_unreported` says whether the record has no finding on a whole row.
fn adds_to_record(found: &Finding, is_unreported: impl Fn(&str) -> bool) -> bool {
    match &found.fact {
        Fact::Failure => is_unreported(&found.row),
        Fact::Change(change) => !matches!(change.verdict, FindingVerdict::Missing | FindingVerdict::New),
        _ => true,
    }
}

/// Fails the tier if a protocol's counts differ and are meaningless, and drops these differences. Counts that equal the
/// reference need no such check.
fn fail_if_uncountable(mut report: TierReport, suite: &Suite) -> TierReport {
    let mut reasons = Vec::new();
    for one in suite.all() {
        let differs = |found: &Finding| {
            is_row_of(&found.row, &one.name)
                && found.harm().is_none()
                && found.verdict() != FindingVerdict::Passed
        };
        if let Some(why) = report.findings.iter().any(differs).then(|| reason_not_countable(one)).flatten() {
            report.findings.retain(|found| !differs(found));
            reasons.push(format!("{} is not counted: {why}", one.name));
        }
    }
    if !reasons.is_empty() {
        report.status = TierStatus::Omitted(Omission::Error, reasons.join(". "));
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_compare::verdict::VerdictEffect;

    #[test]
    fn a_renewed_record_does_not_hide_a_renamed_protocol() {
        let is_kept = |fact| adds_to_record(&Finding::new("paths/a", fact, VerdictEffect::Block), |_| false);
        assert!(is_kept(Fact::Removal) && is_kept(Fact::Omitted(Omission::New)));
        assert!(!is_kept(Fact::Failure), "the record reports that failure");
    }
}
