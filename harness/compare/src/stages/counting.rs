//! The first stages of the comparison, which count the work of one protocol: its survey, its counts and its instructions, and then
//! the same under its other settings.

use std::sync::Arc;

use crate::sides::{ComparisonError, HEAD};
use crate::timings::workloads::Surveyed;
use consensus_bench_callgrind::Executed;
use consensus_bench_run::workloads::WorkloadOutcome;

use super::counts;
use crate::benchmark::{Benchmark, PATHS_NAME};
use crate::findings::Findings;
use crate::instructions::{Counter, Subject};
use crate::observer::Observer;
use crate::pairing::{CompareOptions, Pairing};
use crate::surveys::Surveys;
use crate::verdict::{
    Finding, FindingVerdict, Tier, TierStatus, VerdictEffect, size_of_change, worsening_of,
};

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
}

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
            counted.push(CountedPairing { index, surveyed, is_reached: pairing.is_reached || differs });
        }
        self.tell_largest_loss(indices.iter().flat_map(|&index| &found[index].counts.findings));
        let reached = || counted.iter().filter(|one| one.is_reached);
        let mut counter = Counter::new(self.options, self.observer, self.surveys);
        if self.options.judges(Tier::Instructions) {
            let subjects = reached().map(|one| Subject {
                index: one.index,
                pairing: &pairings[one.index],
                surveyed: &one.surveyed,
            });
            counter.judge(&subjects.collect::<Vec<_>>(), found);
        }
        for one in
            reached().filter(|_| self.options.judges(Tier::Exact) || self.options.judges(Tier::Instructions))
        {
            self.count_variants(&pairings[one.index], &one.surveyed, &mut counter, &mut found[one.index]);
        }
        (counted, counter.of_head)
    }

    /// Counts a pairing under its other settings. Of those rows only the changes are listed.
    fn count_variants(
        &self,
        pairing: &Pairing,
        usual: &[Surveyed],
        counter: &mut Counter<'_>,
        found: &mut Findings,
    ) {
        (self.observer.progress)(&format!("counts of {} under other settings", pairing.name));
        let variants = self.surveys.variants(pairing, usual);
        // A setting under which the base fails too blocks nothing.
        let options = CompareOptions { tolerates_known: true, ..*self.options };
        let mut varied = [Findings::default()];
        let with_survey = |pairing| Some((pairing, self.judge_counts(pairing, &options, &mut varied[0])?));
        let surveyed: Vec<(&Pairing, Vec<Surveyed>)> =
            variants.pairings.iter().filter_map(with_survey).collect();
        soften_trades(&mut varied[0].counts.findings, &surveyed);
        if !found.iter().any(is_against_change) {
            self.tell_largest_loss(varied[0].counts.findings.iter());
        }
        if self.options.judges(Tier::Instructions) && found.instructions.status == TierStatus::Ran {
            let subjects = surveyed.iter().map(|(pairing, surveyed)| Subject { index: 0, pairing, surveyed });
            counter.judge(&subjects.collect::<Vec<_>>(), &mut varied);
        }
        let [mut varied] = varied;
        soften_trades(&mut varied.instructions.findings, &surveyed);
        for tier in [&mut varied.counts, &mut varied.instructions] {
            tier.findings.retain(|one| one.verdict != FindingVerdict::Passed || one.shows_library());
        }
        varied.counts.notes.extend(variants.notes.into_iter().filter(|_| self.options.judges(Tier::Exact)));
        found.include(varied);
    }

    /// Surveys a pairing and judges its counts. Returns `None` if it hangs, so that it is not run again.
    fn judge_counts(
        &self,
        pairing: &Pairing,
        options: &CompareOptions<'_>,
        found: &mut Findings,
    ) -> Option<Vec<Surveyed>> {
        let known = found.failures.len();
        let surveyed = self.survey(pairing, found);
        if let Some((_, error)) =
            found.failures[known..].iter().find(|(_, error)| error.is_timeout()).cloned()
        {
            fail_unmeasured(pairing, &error, options, found);
            return None;
        }
        if options.judges(Tier::Exact) {
            counts::judge(pairing, &surveyed, options, found);
        }
        Some(surveyed)
    }

    /// Runs the workloads once on both sides, and records those that can't run.
    fn survey(&self, pairing: &Pairing, found: &mut Findings) -> Vec<Surveyed> {
        let options = self.options;
        let is_timed =
            || pairing.workloads().iter().any(|workload| pairing.workload_cpu(workload, options).is_some());
        let tier = match options.first_tier() {
            Some(Tier::Paired) if !is_timed() => return Vec::new(),
            Some(tier) => tier,
            None => return Vec::new(),
        };
        match self.surveys.of(pairing) {
            Ok(surveyed) => {
                let lacking =
                    surveyed.iter().filter(|one| one.outcomes[HEAD] == WorkloadOutcome::Unsupported);
                found.unsupported.extend(lacking.map(|one| pairing.row(one.workload.name())));
                for one in surveyed.iter().filter(|one| one.outcomes[HEAD] != WorkloadOutcome::Unsupported) {
                    if let Some(refusal) = &one.refusal {
                        found.add_failure(tier, &pairing.row(one.workload.name()), refusal, options.policy);
                    }
                }
                return surveyed;
            }
            Err(error) if error.is_unsupported() => {
                found.lacks_workloads = true;
                found.add_failure(tier, &pairing.row(PATHS_NAME), &error, options.policy);
            }
            // The other tiers report a workload that fails.
            Err(_) if options.only == Some(Tier::Instructions) => found.instructions.notes.push(format!(
                "{}: its workloads are not counted, because one of the programs can't run them",
                pairing.name
            )),
            Err(error) => found.add_failure(tier, &pairing.row(PATHS_NAME), &error, options.policy),
        }
        Vec::new()
    }

    fn tell_largest_loss<'f>(&self, counts: impl Iterator<Item = &'f Finding>) {
        let losses = counts.filter(|finding| is_against_change(finding));
        let largest = losses.max_by(|a, b| size_of_change(a).total_cmp(&size_of_change(b)));
        largest.iter().for_each(|finding| (self.observer.confirmed)(Tier::Exact, finding));
    }
}

/// Lets a loss under another setting only warn if the sides behave differently, unless the cost doubles. Nobody has tuned
/// that setting for the workload, so a harmless change of timing can move its counts by a third.
fn soften_trades(findings: &mut [Finding], variants: &[(&Pairing, Vec<Surveyed>)]) {
    for (pairing, surveyed) in variants {
        for unlike in surveyed.iter().filter(|one| !one.behaves_alike()) {
            let row = pairing.row(unlike.workload.name());
            findings.iter_mut().filter(|finding| finding.row == row).for_each(warn_unless_doubled);
        }
    }
}

fn warn_unless_doubled(finding: &mut Finding) {
    let is_moderate = worsening_of(finding).is_some_and(|worsening| worsening < 1.0);
    if finding.verdict == FindingVerdict::Regressed && finding.effect == VerdictEffect::Block && is_moderate {
        finding.effect = VerdictEffect::Warn;
    }
}

fn is_against_change(finding: &Finding) -> bool {
    !finding.is_known
        && matches!(
            finding.verdict,
            FindingVerdict::Regressed | FindingVerdict::Missing | FindingVerdict::Unsafe
        )
}

/// Gives the error of a survey to the benchmarks that are no workloads.
fn fail_unmeasured(
    pairing: &Pairing,
    error: &ComparisonError,
    options: &CompareOptions<'_>,
    found: &mut Findings,
) {
    for benchmark in pairing.benchmarks.iter().filter(|one| one.workload().is_none()) {
        let tier = if matches!(benchmark, Benchmark::Timed { .. }) { Tier::Paired } else { Tier::Exact };
        if options.judges(tier) {
            found.add_failure(tier, &pairing.row(benchmark.name()), error, options.policy);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn under_another_setting_a_failure_or_a_doubled_cost_still_blocks() {
        let effect = |verdict, head| {
            let blocking = Finding::about("catch_up/a/batch_commands=8", VerdictEffect::Block);
            let better = consensus_bench_data::results::Better::Lower;
            let mut finding = Finding { verdict, better, base: Some(100.0), head, ..blocking };
            warn_unless_doubled(&mut finding);
            finding.effect
        };
        assert_eq!(effect(FindingVerdict::Regressed, Some(136.0)), VerdictEffect::Warn);
        assert_eq!(effect(FindingVerdict::Regressed, Some(200.0)), VerdictEffect::Block);
        assert_eq!(effect(FindingVerdict::Missing, None), VerdictEffect::Block);
    }
}
