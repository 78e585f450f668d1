//! Compares results with a baseline by running both programs again, interleaved. Only these new runs decide verdicts on
//! timings. Numbers that were stored at different times are shown without a verdict.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod counts;
mod curves;
mod origins;
mod programs;
mod questions;
mod rerun;
mod subjects;
mod verdicts;
mod workloads;

use std::time::Duration;

use consensus_bench_compare::answer::{Answer, AnswerCell};
use consensus_bench_compare::{JudgedComparison, common_rows, compare_rows_to_rerun};
use consensus_bench_data::metric::RECOVERY_NS;
use consensus_bench_data::results::Outcome;
use consensus_bench_data::row::{Row, RowOfRun};
use consensus_bench_data::task::TaskDifference;
use consensus_bench_gate::policy::{PolicyError, workspace_policy};
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK};
use consensus_bench_store::{NamedRuns, ProgramError, Store};
use protocol_core::Descriptor;

use counts::LineCounts;
pub use questions::why_not_judged;
use rerun::Rerun;
pub use subjects::Deferred;

/// The default time budget for the first pass over all comparisons.
pub const USUAL_BUDGET: Duration = Duration::from_secs(120);
/// The time budget in the overview, which also has to measure counts and curves.
pub const OVERVIEW_BUDGET: Duration = Duration::from_secs(45);

/// One side of a comparison: its results, and the location of the programs that produced them.
#[derive(Clone, Copy)]
pub struct RecordedSide<'a> {
    /// The measured results.
    pub recorded: &'a NamedRuns,
    /// The reference by which the store found the results, or `None` if this process measured them.
    pub reference: Option<&'a str>,
}

/// The options for running both sides again.
pub struct RerunOptions<'a> {
    /// The store that holds the programs.
    pub store: &'a Store,
    /// A function that returns a protocol's descriptor, or `None` for an unknown protocol.
    pub known: &'a dyn Fn(&str) -> Option<Descriptor>,
    /// The time budget for the first pass over all comparisons. Nothing runs if it is zero.
    pub budget: Duration,
    /// The extra CPU time per commit that a study injects into the head to test detection, or `None` outside
    /// studies. In a study, two copies of one program are judged as different programs.
    pub planted: Option<f64>,
    /// The rules that replace those of the policy.
    pub overrides: RuleOverrides,
}

/// The rules of timings that Criterion's flags set.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RuleOverrides {
    /// The tolerance that replaces the policy's, and that quantities with their own have at least.
    pub tolerance: Option<f64>,
    /// The significance level.
    pub significance: Option<f64>,
}

/// Compares two sides, and runs both interleaved if their programs are available. `say` is called beforehand with the
/// expected duration, and `progress` with the current step. An interrupt ends the comparison early with the results so
/// far.
///
/// The `deferred` scenarios are judged only by blocks, so the current program needs no rows of them. If there are any,
/// the grid has a line per protocol instead of per row.
pub fn answer(
    [base, head]: [RecordedSide<'_>; 2],
    deferred: &[Deferred],
    options: &RerunOptions<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<Answer, PolicyError> {
    let (mut measured, whole_head) = (head.recorded.clone(), head);
    for run in &mut measured.runs {
        run.rows.retain(|row| deferred.iter().all(|one| one.scenario != row.plan.name));
    }
    let head = RecordedSide { recorded: &measured, ..head };
    let can_rerun = |of_base: RowOfRun, of_head: RowOfRun| {
        let has_program = |(side, row)| subjects::side_setup(options.store, "", side, row).is_ok();
        !options.budget.is_zero() && [(base, of_base), (head, of_head)].into_iter().all(has_program)
    };
    let (mut comparison, is_overview) =
        (compare_rows_to_rerun(base.recorded, head.recorded, can_rerun), !deferred.is_empty());
    let of_both = common_rows(base.recorded, head.recorded);
    let is_simulated = |protocol: &str| {
        let has_outage =
            |row: &Row| row.plan.work.is_virtual() && row.metrics.iter().any(|one| one.key.is(RECOVERY_NS));
        of_both.iter().any(|(_, base, head)| {
            base.row.protocol == protocol && has_outage(base.row) && has_outage(head.row)
        })
    };
    let (mut subjects, mut lacking) =
        subjects::from_deferred([base, whole_head], deferred, options.store, is_simulated);
    let gutted = of_both.iter().filter(|(_, base, head)| has_lost_counts(base.row, head.row));
    lacking[0].extend(gutted.map(|(name, ..)| format!("the counts of {name}")));
    for (side, rows) in [base, head].iter().zip(&lacking).filter(|(_, rows)| !rows.is_empty()) {
        say(&format!("baseline `{}` lacks {}: save it again", side.recorded.name, rows.join(", ")));
    }
    let lacking = lacking.concat();
    if !options.budget.is_zero() {
        subjects.extend(subjects::from_measured([base, head], &comparison, options));
    }
    comparison.only_in_a.retain(|name| subjects.iter().all(|subject| subject.name != *name));
    // Two stored runs may come from different machines. But a baseline that cannot judge the current run must not let
    // it pass.
    let is_foreign = |&(_, base, head): &(String, RowOfRun, RowOfRun)| {
        let is_from_elsewhere = base.run.manifest.machine.fingerprint != options.store.fingerprint;
        !base.row.plan.work.is_virtual() && is_from_elsewhere && !can_rerun(base, head)
    };
    let lacks_program = subjects.iter().any(|one| matches!(one.sides, Err((_, ProgramError::NeverKept))));
    let is_foreign = head.reference.is_none() && of_both.iter().any(is_foreign);
    let min_exit_code = if lacking.is_empty() && !is_foreign { EXIT_OK } else { EXIT_BASELINE };
    comparison.only_in_b.extend(lacking);
    let judged = JudgedComparison { comparison, side_by_side: Vec::new() };
    let mut answer = Answer {
        judged,
        cells: Vec::new(),
        curves: Vec::new(),
        notes: origins::notes([base.recorded, head.recorded]),
        min_exit_code,
    };
    let is_older = |side: RecordedSide<'_>| side.recorded.rows().any(|one| one.row.has_unrecorded_timeline());
    if is_older(base) != is_older(head) {
        answer.notes.push(format!("Timelines may differ because {}.", TaskDifference::Rules));
    }
    let (policy, _) = workspace_policy(options.store, None)?;
    let mut rerun = Rerun::new(options, &policy);
    let of_workloads = subjects::with_workloads(
        [base, head],
        &subjects,
        &answer.judged.comparison,
        options,
        (&policy, &mut answer.notes),
    );
    for subject in subjects {
        rerun.add(subject).unwrap_or_else(|not_run| answer.judged.enter(not_run));
    }
    for (line, sides, workloads) in of_workloads {
        progress(&format!("workloads of {line}"));
        rerun.add_workloads(&line, &sides, &workloads);
    }
    progress("counts");
    let by_workloads = if is_overview { rerun.lines_with_seeds() } else { Vec::new() };
    let lines = counts::judge_rows(&mut answer, [base, head], options.store, &policy, &by_workloads);
    rerun.run(&mut answer, is_overview, say, progress);
    let outages = lines.iter().filter(|_| is_overview).flat_map(LineCounts::simulated_cells);
    // Insert the simulated outages after the real-time outages, or else after the memory column.
    let is_before = |cell: &AnswerCell| {
        [questions::MEMORY_COLUMN, questions::OUTAGE_COLUMN].contains(&cell.column.as_str())
            && cell.subject.is_none()
    };
    let place = answer.cells.iter().rposition(is_before);
    let place = place.map_or(answer.cells.len(), |index| index + 1);
    answer.cells.splice(place..place, outages);
    answer.cells.extend(lines.iter().filter_map(LineCounts::cell));
    if lacks_program && answer.cells.is_empty() {
        answer.min_exit_code = answer.min_exit_code.max(EXIT_BASELINE);
    }
    Ok(answer)
}

/// Returns whether a stored row lacks most of its counts. It may lack some, because later versions count more.
fn has_lost_counts(base: &Row, head: &Row) -> bool {
    let are_comparable =
        base.outcome == Outcome::Completed && base.plan.work.is_virtual() && base.plan.work == head.plan.work;
    are_comparable && 4 * base.metrics.len() < head.metrics.len()
}

/// Returns the reason why the timings of a baseline's `wanted` rows cannot be judged, with the remedy, or `None` if
/// they can.
pub fn reason_unusable(store: &Store, baseline: &NamedRuns, wanted: impl Fn(&Row) -> bool) -> Option<String> {
    let mut real = baseline.rows().filter(|one| !one.row.plan.work.is_virtual() && wanted(one.row));
    real.find_map(|RowOfRun { run, row }| Some(store.program_of(&baseline.name, run, row).err()?.to_string()))
}

#[cfg(test)]
mod tests;
