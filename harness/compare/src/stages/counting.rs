//! The first stages of the comparison, which count the work of one protocol: its survey, its counts and its instructions, and then
//! the same under its other settings.

use std::sync::Arc;

use crate::sides::BASE;
use crate::sides::HEAD;
use crate::timings::workloads::Surveyed;
use consensus_bench_callgrind::Executed;
use consensus_bench_load::interrupt;
use consensus_bench_run::workloads::Workload;
use consensus_bench_run::workloads::WorkloadOutcome;

use super::counts;
use super::settlement::standing_losses;
use crate::benchmark::PATHS_NAME;
use crate::findings::Findings;
use crate::instructions::{Counter, Subject};
use crate::observer::Observer;
use crate::pairing::{CompareOptions, Pairing};
use crate::surveys::Surveys;
use crate::verdict::{Fact, Finding, FindingVerdict, Objection, Omission, Tier, TierStatus, VerdictEffect};

/// The stages that count.
pub(crate) struct Stages<'a> {
    pub(crate) options: &'a CompareOptions<'a>,
    pub(crate) observer: Observer<'a>,
    pub(crate) surveys: &'a Surveys,
}

/// A pairing whose work has been counted.
pub(crate) struct CountedPairing {
    /// The index of the pairing.
    pub(crate) index: usize,
    pub(crate) surveyed: Vec<Surveyed>,
    /// Whether the change may reach it. Counts that differ overrule the sources.
    pub(crate) is_reached: bool,
    /// The settings whose instructions are counted only if the timings overrule a loss.
    pub(crate) postponed: Vec<SurveyedVariant>,
}

/// A pairing under another setting, with its survey.
pub(crate) type SurveyedVariant = (Pairing, Vec<Surveyed>);

impl Stages<'_> {
    /// Counts the pairings with these indices, which have one protocol and the same programs. Returns those that can be timed,
    /// and the head's runs under callgrind.
    pub(crate) fn count(
        &self,
        indices: &[usize],
        pairings: &[Pairing],
        found: &mut [Findings],
    ) -> (Vec<CountedPairing>, Vec<Arc<Executed>>) {
        let mut counted = Vec::new();
        for &index in indices {
            let pairing = &pairings[index];
            (self.observer.progress)(&format!("counts of {}", pairing.name));
            let Some(surveyed) = self.judge_counts(pairing, self.options, &mut found[index]) else {
                continue;
            };
            if let Some(first) = self.options.first_tier() {
                found[index].of_tier(first).notes.extend(pairing.note_on_harness());
            }
            let differs = surveyed.iter().any(|one| one.costs().is_some() && !one.behaves_alike());
            counted.push(CountedPairing {
                index,
                surveyed,
                is_reached: pairing.is_reached || differs,
                postponed: Vec::new(),
            });
        }
        self.tell_largest_loss(indices.iter().flat_map(|&index| &found[index].counts.findings));
        for one in counted.iter().filter(|one| !one.is_reached) {
            let pairing = &pairings[one.index];
            for benchmark in &pairing.benchmarks {
                found[one.index].excuse(
                    Tier::Instructions,
                    &pairing.row(benchmark.name()),
                    Omission::Unreached,
                );
            }
        }
        let mut counter = Counter::new(self.options, self.observer, self.surveys);
        if self.options.judges(Tier::Instructions) {
            let subjects = counted.iter().filter(|one| one.is_reached).map(|one| Subject {
                index: one.index,
                pairing: &pairings[one.index],
                surveyed: &one.surveyed,
            });
            counter.judge(&subjects.collect::<Vec<_>>(), found);
        }
        let has_counts = self.options.judges(Tier::Exact) || self.options.judges(Tier::Instructions);
        for one in counted.iter_mut().filter(|one| one.is_reached && has_counts) {
            let pairing = &pairings[one.index];
            let found = &mut found[one.index];
            let variants = self.count_variants(pairing, &one.surveyed, found);
            if !self.options.judges(Tier::Instructions) || found.instructions.status != TierStatus::Ran {
                continue;
            }
            // Only a caller that runs the timings too learns in time whether the loss stands.
            if self.options.judges(Tier::Paired) && !standing_losses(pairing, self.options, found).is_empty()
            {
                one.postponed = variants;
            } else {
                count_instructions(&variants, &mut counter, found);
            }
        }
        (counted, counter.of_head)
    }

    /// Counts the instructions that have waited for the timings, unless a loss still stands.
    pub(crate) fn count_postponed(&self, pairing: &Pairing, counted: &CountedPairing, found: &mut Findings) {
        if counted.postponed.is_empty() || interrupt::requested() {
            return;
        }
        if standing_losses(pairing, self.options, found).is_empty() {
            let mut counter = Counter::new(self.options, self.observer, self.surveys);
            return count_instructions(&counted.postponed, &mut counter, found);
        }
        found.instructions.fine_print.push(format!(
            "the instructions of {} under other settings are not counted, because a loss is confirmed",
            pairing.name
        ));
    }

    /// Counts a pairing under its other settings, and returns those that have a survey.
    fn count_variants(
        &self,
        pairing: &Pairing,
        usual: &[Surveyed],
        found: &mut Findings,
    ) -> Vec<SurveyedVariant> {
        (self.observer.progress)(&format!("counts of {} under other settings", pairing.name));
        let variants = self.surveys.variants(pairing, usual);
        // A setting under which the base fails too blocks nothing.
        let options = CompareOptions { tolerates_known: true, ..*self.options };
        let mut varied = Findings::default();
        for (varied_pairing, error) in &variants.failures {
            let tier = options.first_tier().unwrap_or(Tier::Exact);
            varied.add_failure(tier, &varied_pairing.row(PATHS_NAME), error, options.policy);
        }
        let mut surveyed = Vec::new();
        for pairing in variants.pairings {
            let survey = self.judge_counts(&pairing, &options, &mut varied);
            surveyed.extend(survey.map(|survey| (pairing, survey)));
        }
        keep_changes(&mut varied.counts.findings, &surveyed);
        if !found.iter().any(is_against_change) {
            self.tell_largest_loss(varied.counts.findings.iter());
        }
        varied.counts.notes.extend(variants.notes.into_iter().filter(|_| self.options.judges(Tier::Exact)));
        found.include(varied);
        surveyed
    }

    /// Surveys a pairing and judges its counts. Returns `None` if it hangs, so that it is not run again.
    fn judge_counts(
        &self,
        pairing: &Pairing,
        options: &CompareOptions<'_>,
        found: &mut Findings,
    ) -> Option<Vec<Surveyed>> {
        let Some(tier) = options.first_tier() else { return Some(Vec::new()) };
        let is_timed =
            || pairing.workloads().iter().any(|workload| pairing.workload_cpu(workload, options).is_some());
        let surveyed =
            if tier == Tier::Paired && !is_timed() { Ok(Vec::new()) } else { self.surveys.of(pairing) };
        let surveyed = match surveyed {
            Ok(surveyed) => surveyed,
            Err(error) => {
                found.add_failure(tier, &pairing.row(PATHS_NAME), &error, options.policy);
                for benchmark in
                    pairing.benchmarks.iter().filter(|one| error.is_timeout() || one.workload().is_some())
                {
                    found.leave_to_other_tier(&pairing.row(benchmark.name()));
                }
                if error.is_timeout() {
                    return None;
                }
                Vec::new()
            }
        };
        for one in &surveyed {
            report_lack_of_costs(tier, pairing, one, options, found);
        }
        if options.judges(Tier::Exact) {
            counts::judge(pairing, &surveyed, options, found);
        }
        Some(surveyed)
    }

    fn tell_largest_loss<'f>(&self, counts: impl Iterator<Item = &'f Finding>) {
        let losses = counts.filter(|finding| is_against_change(finding));
        let largest = losses.max_by(|a, b| a.size().total_cmp(&b.size()));
        largest.iter().for_each(|finding| (self.observer.confirmed)(Tier::Exact, finding));
    }
}

/// Adds the findings on the instructions under other settings.
fn count_instructions(variants: &[SurveyedVariant], counter: &mut Counter<'_>, found: &mut Findings) {
    let subjects = variants.iter().map(|(pairing, surveyed)| Subject { index: 0, pairing, surveyed });
    let mut varied = Findings::default();
    counter.judge(&subjects.collect::<Vec<_>>(), std::slice::from_mut(&mut varied));
    keep_changes(&mut varied.instructions.findings, variants);
    found.include(varied);
}

/// Keeps only the changes under other settings. A loss only warns if the sides behave differently, unless the cost doubles.
/// Nobody has tuned that setting for the workload, so a harmless change of timing can move its counts by a third.
fn keep_changes(findings: &mut Vec<Finding>, variants: &[SurveyedVariant]) {
    findings.retain(|one| one.verdict() != FindingVerdict::Passed || one.shows_library());
    for (pairing, surveyed) in variants {
        for unlike in surveyed.iter().filter(|one| !one.behaves_alike()) {
            let row = pairing.row(unlike.workload.name());
            findings.iter_mut().filter(|finding| finding.row == row).for_each(warn_unless_doubled);
        }
    }
}

fn warn_unless_doubled(finding: &mut Finding) {
    let is_moderate = finding.worsening().is_some_and(|worsening| worsening < 1.0);
    if finding.is_blocking_loss() && is_moderate {
        finding.effect = VerdictEffect::Warn;
    }
}

fn is_against_change(finding: &Finding) -> bool {
    finding.excuse.is_none() && Objection::of_finding(finding).is_some_and(Objection::is_against_change)
}

/// Ends the checks of a workload that a side has not completed. `tier` reports why, unless the counts do.
fn report_lack_of_costs(
    tier: Tier,
    pairing: &Pairing,
    one: &Surveyed,
    options: &CompareOptions<'_>,
    found: &mut Findings,
) {
    if one.costs().is_some() {
        return;
    }
    let row = pairing.row(one.workload.name());
    let is_counted = options.judges(Tier::Exact)
        || options.earlier.iter().any(|one| one.tier == Tier::Exact && one.judged > 0);
    let is_known =
        options.tolerates_known && one.outcomes.iter().all(|side| matches!(side, WorkloadOutcome::Unsafe(_)));
    if one.outcomes[HEAD] == WorkloadOutcome::Unsupported {
        found.unsupported.push(row.clone());
    } else if let Some(refusal) = &one.refusal {
        found.add_failure(tier, &row, refusal, options.policy);
    } else if !(is_counted && matches!(one.workload, Workload::Path(_))) {
        match (one.failure().filter(|_| !is_known), &one.outcomes[BASE]) {
            (Some(failure), _) => found.add_failure(tier, &row, &failure, options.policy),
            (None, WorkloadOutcome::Failed(reason) | WorkloadOutcome::Unsafe(reason)) => {
                found.add(
                    tier,
                    &row,
                    Fact::Omitted(Omission::OldBase),
                    &format!("it fails in the base: {reason}"),
                    options.policy,
                );
            }
            (None, _) => found.add(
                tier,
                &row,
                Fact::Omitted(Omission::New),
                "only the head can run it",
                options.policy,
            ),
        }
    }
    found.leave_to_other_tier(&row);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Change;

    #[test]
    fn under_another_setting_a_failure_or_a_doubled_cost_still_blocks() {
        let effect = |verdict, head| {
            let change = Change {
                verdict,
                base: Some(100.0),
                head,
                ..Change::of(consensus_bench_data::metric::TOTAL_MESSAGES)
            };
            let mut finding =
                Finding::new("catch_up/a/batch_commands=8", Fact::Change(change), VerdictEffect::Block);
            warn_unless_doubled(&mut finding);
            finding.effect
        };
        assert_eq!(effect(FindingVerdict::Regressed, Some(136.0)), VerdictEffect::Warn);
        assert_eq!(effect(FindingVerdict::Regressed, Some(200.0)), VerdictEffect::Block);
        assert_eq!(effect(FindingVerdict::Missing, None), VerdictEffect::Block);
    }
}
