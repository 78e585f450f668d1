//! The workloads in a comparison: the paths of each protocol, and users' own scenarios in virtual time.

use std::path::Path;

use consensus_bench_compare::answer::{Answer, AnswerCell, VerdictBasis, sort_by_importance};
use consensus_bench_compare::{RanMetric, RanRow, RelativeChange, Verdict};
use consensus_bench_data::metric::{Key, WAIT_NS_MEAN};
use consensus_bench_gate::gate::output::{ALONE, command_of_path};
use consensus_bench_gate::gate::{count_named, describe_unsupported, judge_workload_counts, size_of_change};
use consensus_bench_gate::policy::{Policy, with_tolerance_of_row};
use consensus_bench_gate::report::{Finding, FindingVerdict, TierReport};
use consensus_bench_paired::counted_side::CountedSide;
use consensus_bench_paired::workloads::{Surveyed, survey};
use consensus_bench_paired::{BlockQuantity, ComparisonError, PairedComparison, PairedResult, SideSetup};
use consensus_bench_profile::{causes_in_workload, find_causes, has_causes};
use consensus_bench_run::workloads::{FAILOVER, Workload, WorkloadOutcome};

use super::RuleOverrides;
use super::counts::{COUNTS_COLUMN, add_notes, enter_failure, verdict_of};
use super::questions::{OUTAGE_COLUMN, QuantityColumn};
use super::verdicts::cell_and_metric;

/// The heading of the column with the worst CPU time of a protocol's paths.
const PATHS_COLUMN: &str = "other paths";
const OLDER_NOTE: &str = "The workloads are not compared, because one program has none or other ones. If it is older, save the baseline again.";
/// The most changes of counts that are shown for a protocol, and the most regressions that are profiled.
const MAX_SHOWN_COUNTS: usize = 2;
const MAX_PROFILED: usize = 6;

/// The workloads of one line of the grid.
pub(super) struct LineWorkloads {
    pub(super) line: String,
    sides: [SideSetup; 2],
    /// Each workload, with the index of its comparison if it is timed.
    surveyed: Vec<(Surveyed, Option<usize>)>,
    /// The counts that changed, the largest regression first.
    changed_counts: Vec<Finding>,
    notes: Vec<String>,
    failure: Option<ComparisonError>,
}

impl LineWorkloads {
    /// Runs the workloads once on both sides, and adds those that can be timed to `comparisons`.
    pub(super) fn survey(
        line: &str,
        (sides, copy): ([SideSetup; 2], &Path),
        workloads: &[Workload],
        (policy, overrides): (&Policy, RuleOverrides),
        comparisons: &mut Vec<PairedComparison>,
    ) -> LineWorkloads {
        let protocol = &sides[1].protocol;
        let counted = sides.each_ref().map(CountedSide::Program);
        let found = survey(counted, workloads);
        let (failure, surveyed) = (found.as_ref().err().cloned(), found.unwrap_or_default());
        let TierReport { findings: mut changed_counts, notes, .. } =
            judge_workload_counts(protocol, counted, &surveyed, policy);
        let is_better = |finding: &Finding| finding.verdict != FindingVerdict::Regressed;
        changed_counts.sort_by(|a, b| {
            is_better(a).cmp(&is_better(b)).then(size_of_change(b).total_cmp(&size_of_change(a)))
        });
        let timed = |one: Surveyed| {
            let cpu = match overrides.tolerance {
                Some(tolerance) => BlockQuantity::WORKLOAD_CPU.with_min_tolerance(tolerance),
                None => {
                    with_tolerance_of_row(BlockQuantity::WORKLOAD_CPU, policy, &one.workload.row(protocol))
                }
            };
            let index = one.comparison(sides.each_ref(), copy, cpu).map(|comparison| {
                comparisons.push(comparison);
                comparisons.len() - 1
            });
            (one, index)
        };
        let surveyed = surveyed.into_iter().map(timed).collect();
        LineWorkloads { line: line.into(), sides, surveyed, changed_counts, notes, failure }
    }

    pub(super) fn has_seeds(&self) -> bool {
        self.surveyed.iter().any(|(one, _)| one.has_seeds() == [true; 2])
    }

    /// Returns the cell of a line whose sides are the same program.
    pub(super) fn same_program(line: &str, workloads: &[Workload]) -> Option<AnswerCell> {
        let is_of_paths = matches!(workloads.first()?, Workload::Path(_));
        is_of_paths.then(|| AnswerCell::new(line, PATHS_COLUMN, Verdict::Same, VerdictBasis::SameProgram))
    }

    /// Returns the cells of the times, and enters their verdicts and all failures in the answer.
    fn times<'a>(
        &'a self,
        answer: &mut Answer,
        all: (&'a [PairedComparison], &'a [PairedResult]),
    ) -> Vec<Shown<'a>> {
        let (mut shown, protocol) = (Vec::new(), &self.sides[1].protocol);
        for (one, index) in &self.surveyed {
            let (name, compared) = (
                format!("{} {protocol}", one.workload.name()),
                index.map(|index| (&all.0[index], &all.1[index])),
            );
            if let [WorkloadOutcome::Measured(_), WorkloadOutcome::Unsupported] = one.outcomes {
                let why_not = Some("the head no longer supports this workload".into());
                answer.judged.enter(RanRow { name, metrics: Vec::new(), why_not, lost_program: false });
                continue;
            }
            answer
                .notes
                .extend(one.reason_not_timed().map(|reason| format!("{name} is not timed: {reason}.")));
            let failure = one.failure().or_else(|| compared?.1.failure.clone());
            let mut metrics = Vec::new();
            if compared.is_some() {
                let (cpu, column) = (BlockQuantity::WORKLOAD_CPU, column_of(&one.workload).into());
                let asked = QuantityColumn { quantity: cpu, column, metric: cpu.metric.to_string() };
                let (cell, metric) = cell_and_metric(&self.line, &asked, compared);
                metrics.extend(metric);
                shown.push(Shown::new(cell, self, &one.workload, cpu.metric, compared));
            }
            if compared.is_some() || failure.is_some() {
                enter(answer, name, metrics, failure);
            }
        }
        shown
    }

    /// Returns the cells of the counts that changed most, and enters all changes in the answer.
    fn counts<'a>(&'a self, answer: &mut Answer) -> Vec<Shown<'a>> {
        let (mut shown, protocol) = (Vec::<Shown<'_>>::new(), &self.sides[1].protocol);
        add_notes(&mut answer.notes, &self.notes);
        for finding in &self.changed_counts {
            if finding.metric.is_empty() {
                enter_failure(answer, &finding.row, finding);
            }
            let mut workloads = self.surveyed.iter().map(|(one, _)| &one.workload);
            let workload = workloads.find(|workload| workload.row(protocol) == finding.row);
            let (Some(workload), Some(key), Some((before, after))) =
                (workload, count_named(&finding.metric), finding.base.zip(finding.head))
            else {
                continue;
            };
            let verdict = verdict_of(finding);
            let (ratio, name) = (if before > 0.0 { after / before } else { 1.0 }, finding.metric.clone());
            let [lower, upper] = finding.shift.map_or([ratio - 1.0; 2], |shift| [shift.lower, shift.upper]);
            let change = RelativeChange { lower, upper };
            let pairs = finding.shift.map_or(0, |shift| shift.pairs);
            enter(
                answer,
                format!("{} {protocol}", workload.name()),
                vec![RanMetric { name, ratio, change, pairs, verdict }],
                None,
            );
            // After the largest change, one whose functions can be named says most.
            let adds_cause = shown.len() < MAX_SHOWN_COUNTS
                && has_causes(key)
                && !shown.iter().any(|one| has_causes(one.key));
            let column = match workload {
                Workload::Path(path) if path.name == FAILOVER && key == WAIT_NS_MEAN => OUTAGE_COLUMN,
                Workload::Path(_) => COUNTS_COLUMN,
                Workload::Scenario(_) => column_of(workload),
            };
            if shown.iter().all(|one| one.cell.verdict != verdict || one.cell.column != column) || adds_cause
            {
                let basis = VerdictBasis::Simulated { unit: key.quantity().unit, before, after };
                shown.push(Shown::new(
                    AnswerCell::new(&self.line, column, verdict, basis),
                    self,
                    workload,
                    key,
                    None,
                ));
            }
        }
        shown
    }
}

/// A cell, with what is needed to profile it.
struct Shown<'a> {
    cell: AnswerCell,
    of: &'a LineWorkloads,
    workload: &'a Workload,
    key: &'static Key,
    compared: Option<(&'a PairedComparison, &'a PairedResult)>,
}

impl<'a> Shown<'a> {
    fn new(
        cell: AnswerCell,
        of: &'a LineWorkloads,
        workload: &'a Workload,
        key: &'static Key,
        compared: Option<(&'a PairedComparison, &'a PairedResult)>,
    ) -> Self {
        let words = key.quantity().head;
        let subject = match workload {
            Workload::Path(path) => format!("{} {words}", path.name),
            Workload::Scenario(_) => words.into(),
        };
        Shown { cell: AnswerCell { subject: Some(subject), ..cell }, of, workload, key, compared }
    }

    fn causes(&self) -> Vec<String> {
        match (self.compared, &self.cell.basis) {
            (Some((spec, result)), _) => {
                find_causes(spec, &BlockQuantity::WORKLOAD_CPU, result, &spec.head.program)
            }
            (None, &VerdictBasis::Simulated { before, after, .. }) => {
                let surveyed =
                    self.of.surveyed.iter().find(|(one, _)| one.workload.name() == self.workload.name());
                let values =
                    surveyed.and_then(|(one, _)| one.values_that_show(self.key.name(), after - before));
                values.map_or_else(Vec::new, |values| {
                    causes_in_workload(self.of.sides.each_ref(), self.workload, self.key, values)
                })
            }
            (None, _) => Vec::new(),
        }
    }
}

fn column_of(workload: &Workload) -> &'static str {
    if matches!(workload, Workload::Path(_)) { PATHS_COLUMN } else { "costs" }
}

/// Adds verdicts and a failure to the row of this name.
fn enter(answer: &mut Answer, name: String, metrics: Vec<RanMetric>, failure: Option<ComparisonError>) {
    answer.min_exit_code = answer.min_exit_code.max(failure.as_ref().map_or(0, ComparisonError::exit_code));
    match answer.judged.side_by_side.iter_mut().find(|row| row.name == name) {
        Some(row) => row.metrics.extend(metrics),
        None => answer.judged.enter(RanRow {
            name,
            metrics,
            why_not: failure.map(|failure| failure.to_string()),
            lost_program: false,
        }),
    }
}

/// Adds the cells and notes of all lines to the answer. The largest regressions are profiled while `may_profile`.
pub(super) fn add_to_answer(
    answer: &mut Answer,
    lines: &[LineWorkloads],
    compared: (&[PairedComparison], &[PairedResult]),
    may_profile: impl Fn(&str) -> bool,
) {
    let mut shown = Vec::new();
    for line in lines {
        match &line.failure {
            Some(failure) if failure.is_unsupported() => add_notes(&mut answer.notes, &[OLDER_NOTE.into()]),
            Some(failure) => {
                enter(answer, format!("workloads of {}", line.line), Vec::new(), Some(failure.clone()))
            }
            None => {}
        }
        shown.extend(line.times(answer, compared));
        shown.extend(line.counts(answer));
    }
    let mut worse = Vec::from_iter(shown.iter_mut().filter(|one| one.cell.verdict == Verdict::Worse));
    sort_by_importance(&mut worse, |one| &one.cell);
    let worst_path = worse.iter().find(|one| matches!(one.workload, Workload::Path(_)));
    let command = worst_path.map(|one| command_of_path(&one.workload.row(&one.of.sides[1].protocol)));
    for one in worse.into_iter().take(MAX_PROFILED).filter(|one| may_profile(&one.cell.line)) {
        one.cell.causes = one.causes();
    }
    answer.cells.extend(shown.into_iter().map(|one| one.cell));
    let all = lines.iter().flat_map(|line| {
        line.surveyed
            .iter()
            .map(|(one, _)| (line.sides[1].protocol.as_str(), &one.workload, &one.outcomes[1]))
    });
    answer.notes.extend(describe_unsupported(all));
    answer.notes.extend(command.map(|command| format!("{ALONE} {command}")));
}
