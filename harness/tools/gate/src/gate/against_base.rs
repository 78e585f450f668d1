//! Compares the workloads and scenarios of the head's program with those of the base's: which of them fail, which exist
//! on one side only, and which counts have changed.

use std::collections::BTreeSet;
use std::path::PathBuf;

use consensus_bench_compare::row_of;
use consensus_bench_data::results::{Outcome, reason_not_to_compare};
use consensus_bench_data::row::Row;
use consensus_bench_paired::counted_side::CountedSide;
use consensus_bench_paired::counts::CountError;
use consensus_bench_paired::workloads::{SURVEY_SEEDS, Surveyed, survey};
use consensus_bench_paired::{ComparisonError, HEAD, SideSetup};
use consensus_bench_profile::{causes_in_workload, has_causes};
use consensus_bench_run::place::is_program;
use consensus_bench_run::suite::Suite;
use consensus_bench_run::workloads::{COUNTS, Workload, WorkloadOutcome};

use super::counting::{Counts, reason_not_simulated};
use super::error::GateError;
use super::paired::Listings;
use super::record::judge_counts;
use super::seeds::{SeededRow, judge_row_counts, judge_workload_counts};
use super::sides::BuiltPrograms;
use super::tiers::{Gate, as_known, empty_report, unfinished_finding};
use super::values::size_of_change;
use super::workloads::{count_named, describe_unsupported};
use crate::policy::PATHS_NAME;
use crate::report::{Finding, FindingVerdict, Tier, TierReport, VerdictEffect};

/// The programs whose counts are compared.
pub(super) struct CountedPrograms {
    pub(super) base: PathBuf,
    /// The head's program, or `None` for this process.
    pub(super) head: Option<PathBuf>,
}

impl From<BuiltPrograms> for CountedPrograms {
    fn from(built: BuiltPrograms) -> Self {
        CountedPrograms { base: built.base, head: Some(built.head) }
    }
}

impl Gate<'_> {
    /// Judges the workloads of a suite. Returns `None` if the base's program is too old to have any.
    pub(super) fn workloads_against_base(
        &mut self,
        suite: &Suite,
        programs: &CountedPrograms,
        workloads: &[Workload],
        progress: &impl Fn(&str),
    ) -> Result<Option<TierReport>, GateError> {
        let policy = &self.options.policy;
        let mut report = empty_report(Tier::Exact);
        if workloads.is_empty() {
            return Ok(Some(report));
        }
        self.record_names_of_workloads(workloads);
        let head = programs.head.as_ref().unwrap_or(&programs.base).clone();
        let built = BuiltPrograms { base: programs.base.clone(), copy: programs.base.clone(), head };
        let Ok(listings) = Listings::of(&built) else { return Ok(None) };
        let about_all = |protocol: &str, verdict, reason| {
            self.row_finding(&format!("{PATHS_NAME}/{protocol}"), verdict, reason)
        };
        let removed = listings.removed().filter(|name| self.is_selected(name));
        report.findings.extend(
            removed.map(|name| about_all(name, FindingVerdict::Missing, "this protocol no longer exists")),
        );
        let mut surveys = Vec::new();
        for protocol in suite.all() {
            let name = protocol.name.as_str();
            let Some(setups) = listings.sides(name, Some(protocol), &built, policy) else {
                report.findings.push(about_all(name, FindingVerdict::New, "the base has no such protocol"));
                continue;
            };
            progress(&format!("counts of the workloads of {name}"));
            let head = programs
                .head
                .as_ref()
                .map_or(CountedSide::Here(protocol), |_| CountedSide::Program(&setups.head));
            let sides = [CountedSide::Program(&setups.base), head];
            let surveyed = match survey(sides, workloads) {
                Ok(surveyed) => surveyed,
                Err(error) if error.is_unsupported() && surveys.is_empty() => return Ok(None),
                Err(ComparisonError::Base(_, reason)) => return Err(GateError::BaseCounts(reason)),
                Err(error) => {
                    report.findings.push(unfinished_finding(
                        Tier::Exact,
                        &format!("{PATHS_NAME}/{name}"),
                        &error,
                        policy,
                    ));
                    continue;
                }
            };
            let mut judged = judge_workload_counts(name, sides, &surveyed, policy);
            // A profile of a replica program would show only the harness.
            if programs.head.is_some() && !is_program(&*protocol.protocol) {
                add_causes(&mut judged.findings, [&setups.base, &setups.head], &surveyed);
            }
            judged.findings.extend(surveyed.iter().filter_map(|one| self.without_counts(name, sides, one)));
            report.include(judged);
            match reason_not_simulated(protocol) {
                Some(reason) => report.notes.push(reason),
                None => surveys.extend(surveyed.into_iter().map(|one| (name, one))),
            }
        }
        report.findings.retain(|found| found.effect != VerdictEffect::Ignore);
        let outcomes = surveys.iter().map(|(name, one)| (*name, &one.workload, &one.outcomes[HEAD]));
        report.notes.extend(describe_unsupported(outcomes));
        Ok(Some(report))
    }

    /// Records the rows and counts of the workloads, which rules of the policy may name.
    pub(super) fn record_names_of_workloads(&mut self, workloads: &[Workload]) {
        let protocols = self.all_protocols.iter();
        let rows: Vec<String> =
            protocols.flat_map(|name| workloads.iter().map(|one| one.row(name))).collect();
        self.record_names(
            Tier::Exact,
            rows.iter().flat_map(|row| COUNTS.map(|key| (row.as_str(), key.name()))),
        );
    }

    /// Returns the finding for a path of which a side has no counts. A scenario has a row that says so.
    fn without_counts(
        &self,
        protocol: &str,
        sides: [CountedSide<'_>; 2],
        surveyed: &Surveyed,
    ) -> Option<Finding> {
        use WorkloadOutcome::{Failed, Measured, Unsafe, Unsupported};
        let finding =
            |verdict, reason: &str| self.row_finding(&surveyed.workload.row(protocol), verdict, reason);
        let row = SeededRow::of_workload(Tier::Exact, protocol, sides, surveyed, &self.options.policy);
        let failure = |seed, outcome: &WorkloadOutcome| {
            row.failure(CountError::Seed { side: HEAD, seed, outcome: outcome.clone() })
        };
        Some(match &surveyed.outcomes {
            _ if matches!(surveyed.workload, Workload::Scenario(_)) => return None,
            [Unsafe(_), Unsafe(violations)] if self.tolerates_known() => {
                as_known(finding(FindingVerdict::Unsafe, violations))
            }
            [Measured(_), outcome @ (Failed(_) | Unsafe(_))] if surveyed.has_seeds() == [true; 2] => {
                failure(SURVEY_SEEDS[0], outcome)
            }
            [_, Unsafe(violations)] => finding(FindingVerdict::Unsafe, violations),
            [Measured(_), Failed(reason)] => {
                finding(FindingVerdict::Missing, &format!("it failed: {reason}"))
            }
            [Measured(_), Unsupported] => finding(FindingVerdict::Missing, "this row no longer exists"),
            [_, Failed(reason)] => {
                let reason = format!("it failed, and has no counts in the base either: {reason}");
                Finding { effect: VerdictEffect::Warn, ..finding(FindingVerdict::Inconclusive, &reason) }
            }
            [Measured(_), Measured(_)] | [_, Unsupported] => return None,
            [Failed(reason) | Unsafe(reason), Measured(_)] => match &surveyed.reseeded[HEAD] {
                Some(outcome @ (Failed(_) | Unsafe(_))) => failure(SURVEY_SEEDS[1], outcome),
                _ => {
                    let reason = format!("the base fails under seed {}: {reason}", SURVEY_SEEDS[0]);
                    Finding { effect: VerdictEffect::Warn, ..finding(FindingVerdict::Inconclusive, &reason) }
                }
            },
            [Unsupported, Measured(_)] => finding(FindingVerdict::New, "the base has no such path"),
        })
    }

    fn row_finding(&self, row: &str, verdict: FindingVerdict, reason: &str) -> Finding {
        let effect = match verdict {
            FindingVerdict::Unsafe => self.options.policy.safety.effect,
            _ => self.options.policy.ruling(Tier::Exact, row, "").effect,
        };
        Finding { verdict, reason: Some(reason.into()), ..Finding::about(row, effect) }
    }

    /// Judges the rows of scenarios, which base and head have run under the scenarios' own seeds.
    pub(super) fn rows_against_base(
        &mut self,
        programs: &CountedPrograms,
        rows: [Vec<Row>; 2],
    ) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let [base, head] = rows.map(Counts::from);
        let violations: BTreeSet<String> =
            base.rows.iter().filter(|row| row.outcome == Outcome::Unsafe).map(row_of).collect();
        if let Some(row) = violations.first().filter(|_| !self.tolerates_known()) {
            return Err(GateError::BaseCounts(format!("it violated safety in {row}")));
        }
        self.record_names(Tier::Exact, base.values().metrics().chain(head.values().metrics()));
        let is_counted =
            |name: &str| self.is_reached(name) || head.rows.iter().any(|row| row.protocol == name);
        let reference = base.values().only(|row| row.split('/').nth(1).is_some_and(is_counted));
        let is_known =
            |found: &Finding| found.verdict == FindingVerdict::Unsafe && violations.contains(&found.row);
        let (_, differences) = judge_counts(&head, &reference, false, None, policy);
        let findings = differences
            .into_iter()
            .filter(|found| found.metric.is_empty())
            .map(|found| if is_known(&found) { as_known(found) } else { found })
            .collect();
        let mut report = TierReport { findings, notes: head.not_simulated(), ..empty_report(Tier::Exact) };
        let is_complete = |row: &&Row| reason_not_to_compare(row).is_none();
        for of_head in head.rows.iter().filter(is_complete) {
            let Some(of_base) =
                base.rows.iter().filter(is_complete).find(|row| row_of(row) == row_of(of_head))
            else {
                continue;
            };
            let setups =
                [(Some(&programs.base), of_base), (programs.head.as_ref(), of_head)].map(|(program, row)| {
                    Some(SideSetup {
                        program: program?.clone(),
                        protocol: row.protocol.clone(),
                        settings: row.settings.clone(),
                    })
                });
            let sides = setups.each_ref().map(|setup| setup.as_ref().map(CountedSide::Program));
            report.include(judge_row_counts([of_base, of_head], sides, |_| true, policy));
        }
        Ok(report)
    }
}

/// Names the functions behind the largest regression of each count.
fn add_causes(findings: &mut [Finding], sides: [&SideSetup; 2], surveyed: &[Surveyed]) {
    findings.sort_by(|a, b| size_of_change(b).total_cmp(&size_of_change(a)));
    let mut profiled = BTreeSet::new();
    for finding in findings.iter_mut().filter(|finding| finding.verdict == FindingVerdict::Regressed) {
        let Some(one) = surveyed.iter().find(|one| one.workload.row(&sides[HEAD].protocol) == finding.row)
        else {
            continue;
        };
        let key = count_named(&finding.metric).filter(|key| has_causes(key) && profiled.insert(key.name()));
        let growth = finding.head.unwrap_or_default() - finding.base.unwrap_or_default();
        if let Some((key, values)) = key.zip(one.values_that_show(&finding.metric, growth)) {
            let causes = causes_in_workload(sides, &one.workload, key, values);
            finding.reason = (!causes.is_empty()).then(|| causes.join("; "));
        }
    }
}
