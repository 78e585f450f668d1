//! The instructions of one workload, and the finding that they become.

use crate::counts::{CountComparison, CountRule, Effort, JudgedCount, Values};
use crate::sides::{BASE, HEAD};
use crate::timings::workloads::Surveyed;
use consensus_bench_data::metric::TOTAL_INSTRUCTIONS;
use consensus_bench_run::workloads::{Costs, PLAIN_SEED, WorkloadOutcome};

use super::runs::{Run, Runs};
use crate::observer::{CountedRuns, Division};
use crate::pairing::{CompareOptions, Pairing};
use crate::seeds::SeededRow;
use crate::verdict::{Change, Finding, FindingVerdict, LibraryChange, Tier, TierReport};

/// The least change of the library's own instructions that a summary shows, as a share and as a number.
const MIN_LIBRARY_CHANGE: f64 = 0.01;
const MIN_LIBRARY_INSTRUCTIONS: f64 = 2_000.0;
const ONE_SEED: &str = "the sides behave differently, so one seed rules out no loss";

/// A workload that both sides have completed.
pub(super) struct CountedRow<'a> {
    /// The index of the findings that it belongs to.
    pub(super) index: usize,
    pub(super) pairing: &'a Pairing,
    pub(super) surveyed: &'a Surveyed,
    pub(super) seeded: SeededRow<'a>,
    rule: CountRule,
    /// The instructions of base and head under the plain seed.
    pub(super) totals: [f64; 2],
    pub(super) division: Division,
    /// The verdict of the fresh seeds.
    judged: TierReport,
}

impl<'a> CountedRow<'a> {
    pub(super) fn new(
        index: usize,
        pairing: &'a Pairing,
        surveyed: &'a Surveyed,
        options: &CompareOptions<'a>,
    ) -> Self {
        let policy = options.policy;
        let seeded = SeededRow::of_workload(
            Tier::Instructions,
            &pairing.name,
            pairing.counted_sides(),
            surveyed,
            policy,
        );
        let rule = policy.instructions_rule(&seeded.name, surveyed.behaves_alike());
        let rule =
            CountRule { tolerance: rule.tolerance.max(options.overrides.tolerance.unwrap_or(0.0)), ..rule };
        let judged = TierReport::new(Tier::Instructions);
        CountedRow {
            index,
            pairing,
            surveyed,
            seeded,
            rule,
            totals: [0.0; 2],
            division: Division::default(),
            judged,
        }
    }

    /// Returns the runs of both sides under these seeds.
    pub(super) fn runs_under(&self, seeds: &[u64]) -> Vec<Run<'a>> {
        [BASE, HEAD].into_iter().flat_map(|side| self.runs_of(side, seeds)).collect()
    }

    fn runs_of(&self, side: usize, seeds: &[u64]) -> Vec<Run<'a>> {
        seeds
            .iter()
            .map(|&seed| Run {
                side,
                setup: &self.pairing.sides[side],
                workload: &self.surveyed.workload,
                seed,
            })
            .collect()
    }

    /// Returns what the runs under these seeds have executed.
    pub(super) fn executed(&self, runs: &Runs, seeds: &[u64]) -> CountedRuns {
        [BASE, HEAD].map(|side| self.runs_of(side, seeds).iter().filter_map(|run| runs.get(run)).collect())
    }

    pub(super) fn take_plain(&mut self, runs: &Runs) {
        self.totals =
            self.executed(runs, &[PLAIN_SEED]).map(|side| side.iter().map(|run| run.total as f64).sum());
    }

    /// Returns the size of the change under the plain seed, in either direction.
    pub(super) fn size(&self) -> f64 {
        (self.totals[HEAD] / self.totals[BASE]).ln().abs()
    }

    pub(super) fn is_loss(&self) -> bool {
        self.totals[HEAD] > self.totals[BASE]
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.rule.matters(self.totals[BASE], self.totals[HEAD])
    }

    /// Returns whether fresh seeds have confirmed the change.
    pub(super) fn is_confirmed(&self) -> bool {
        self.judged.findings.iter().any(|one| one.is_loss() || one.is_gain())
    }

    /// Returns whether the fresh seeds have a result that the plain seed can't explain, because they have not confirmed its
    /// change or because the sides behave differently.
    pub(super) fn needs_fresh_cause(&self) -> bool {
        let is_measured = self.judged.findings.iter().any(|one| one.change().is_some());
        is_measured && !(self.surveyed.behaves_alike() && self.is_confirmed())
    }

    /// Returns the function behind the change, if both sides behave alike.
    pub(super) fn alike_function(&self) -> Option<&str> {
        self.division.of_whole.function.as_deref().filter(|_| self.surveyed.behaves_alike())
    }

    /// Judges the row under as many fresh seeds as it needs.
    pub(super) fn judge(&mut self, runs: &Runs) {
        let run = |side: usize, seeds: &[u64]| {
            let checked = self.seeded.run(side, seeds)?;
            if checked.iter().any(|outcome| outcome.costs().is_none()) {
                return Ok(checked);
            }
            let wanted = self.runs_of(side, seeds);
            runs.add(&wanted)?;
            let totals = wanted.iter().filter_map(|run| Some(runs.get(run)?.total as f64));
            Ok(totals
                .map(|total| {
                    WorkloadOutcome::Measured(Costs { counts: values_of(total), ..Costs::default() })
                })
                .collect())
        };
        let plain = self.totals.map(values_of);
        self.judged = self.seeded.judge(&CountComparison {
            plain: plain.each_ref(),
            has_seeds: [true; 2],
            rules: [(TOTAL_INSTRUCTIONS.to_string(), self.rule)].into(),
            effort: Effort::CALLGRIND,
            run: &run,
        });
    }

    /// Returns the report on the fresh seeds.
    pub(super) fn confirmed_report(&self) -> TierReport {
        let mut report = self.judged.clone();
        report.findings.iter_mut().filter_map(Finding::change_mut).for_each(|change| self.explain(change));
        report
    }

    /// Returns the report on the plain seed. `is_confirmed` says whether another workload has confirmed this change.
    pub(super) fn plain_report(&self, is_confirmed: bool) -> TierReport {
        let [base, head] = self.totals;
        let (verdict, reason) = match self.surveyed.behaves_alike() {
            false => (FindingVerdict::Inconclusive, Some(ONE_SEED)),
            true if self.is_suspect() && is_confirmed => (self.rule.direction(base, head), None),
            true => (FindingVerdict::Passed, None),
        };
        let metric = TOTAL_INSTRUCTIONS.to_string();
        let count = JudgedCount { metric, verdict, base: Some(base), head: Some(head), shift: None, reason };
        let mut finding = self.seeded.finding(self.rule, count);
        finding.change_mut().into_iter().for_each(|change| self.explain(change));
        TierReport { judged: 1, findings: vec![finding], ..TierReport::new(Tier::Instructions) }
    }

    /// Adds the library's change, and the functions behind the change that a summary shows.
    fn explain(&self, change: &mut Change) {
        let [before, after] = self.division.library;
        let added = after - before;
        // Less in the whole means that work has only moved between the library and its adapter.
        let shows_in_whole =
            change.base.zip(change.head).is_some_and(|(base, head)| (head - base) / added >= 0.5);
        let is_notable = change.verdict == FindingVerdict::Passed
            && self.surveyed.behaves_alike()
            && added.abs() >= MIN_LIBRARY_INSTRUCTIONS.max(MIN_LIBRARY_CHANGE * before)
            && shows_in_whole;
        let library =
            (before > 0.0 && after > 0.0).then_some(LibraryChange { relative: added / before, is_notable });
        if matches!(change.verdict, FindingVerdict::Regressed | FindingVerdict::Improved) {
            change.explanation = self.division.of_whole.clone();
        } else if is_notable && library.is_some() {
            change.explanation = self.division.of_library.clone();
        }
        change.explanation.library = library;
    }
}

fn values_of(total: f64) -> Values {
    [(TOTAL_INSTRUCTIONS.to_string(), total)].into()
}
