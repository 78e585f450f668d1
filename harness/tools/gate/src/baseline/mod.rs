//! Two sides whose programs are here: both run again, in turn, and what the clock says is judged by that alone.
//! Numbers that were stored at different times stand beside it without a verdict.

mod counts;
mod curves;
mod programs;
mod questions;
mod rerun;
mod subjects;
mod verdicts;

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_compare::answer::{Answer, Cell};
use consensus_bench_compare::{
    ComparedRow, Comparison, JudgedComparison, compare_rows, name_of, rows_of_both,
};
use consensus_bench_data::exit::{EXIT_BASELINE, EXIT_OK};
use consensus_bench_data::plan::{RecordedRows, RowOfRun};
use consensus_bench_data::results::Outcome;
use consensus_bench_data::row::Row;
use consensus_bench_data::store::{Recorded, Store};
use consensus_bench_data::task::Difference;
use protocol_core::Descriptor;

pub use questions::{why_not_judged, why_work_is_not_judged};
use rerun::Rerun;
pub use subjects::Deferred;

use crate::policy::{PolicyError, workspace_policy};

/// How long the first look at everything may take, by default.
pub const USUAL_BUDGET: Duration = Duration::from_secs(120);
/// The same in the overview, which also has counts and curves to measure.
pub const OVERVIEW_BUDGET: Duration = Duration::from_secs(45);

/// One side: results, and where the programs that made them are.
#[derive(Clone, Copy)]
pub struct Side<'a> {
    /// What it measured.
    pub recorded: &'a Recorded,
    /// The reference by which the store found it; none for results of this very process.
    pub reference: Option<&'a str>,
}

/// As [`Side`], with rows.
#[derive(Clone, Copy)]
pub struct SideRows<'a> {
    /// What it measured.
    pub recorded: &'a RecordedRows,
    /// The reference by which the store found it; none for rows of this very process.
    pub reference: Option<&'a str>,
}

/// How two sides are run again.
pub struct Rematch<'a> {
    /// Where programs are.
    pub store: &'a Store,
    /// What a protocol is; none for one that is not known here.
    pub known: &'a dyn Fn(&str) -> Option<Descriptor>,
    /// How long the first look at everything may take; nothing runs when it is zero.
    pub budget: Duration,
    /// How much more CPU time a commit of the second side costs, on purpose, to see whether it is found. None outside
    /// of studies; in one, two copies of a program are judged as if they were two.
    pub planted: Option<f64>,
}

/// Compares two sides, and runs both in turn where their programs are here. `say` is called with how long
/// that takes before it begins, and `progress` what runs. An interrupt ends it early, with what is known by
/// then.
pub fn compare_side_by_side(
    a: Side<'_>,
    b: Side<'_>,
    how: &Rematch<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<JudgedComparison, PolicyError> {
    let (of_a, of_b) = (a.recorded.into(), b.recorded.into());
    let [a, b] =
        [(&of_a, a), (&of_b, b)].map(|(recorded, side)| SideRows { recorded, reference: side.reference });
    Ok(answer([a, b], &[], how, say, progress)?.judged)
}

/// As [`compare_side_by_side`], of rows and with all that explains the verdicts. The rows of `deferred` scenarios are only in
/// the first side; with any, the grid has a line for each protocol instead of each row.
pub fn answer(
    [a, b]: [SideRows<'_>; 2],
    deferred: &[Deferred],
    how: &Rematch<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<Answer, PolicyError> {
    let (mut comparison, is_overview) = (compare_rows(a.recorded, b.recorded), !deferred.is_empty());
    let (counts, outages) = of_virtual_time(a.recorded, &comparison, is_overview);
    let is_simulated = |protocol: &str| {
        outages.iter().any(|cell| cell.line == protocol && cell.column == questions::OUTAGE_COLUMN)
    };
    let (mut subjects, mut lacking) = subjects::deferred(a, deferred, how.store, is_simulated);
    let of_both = rows_of_both(a.recorded, b.recorded);
    let gutted = of_both.iter().filter(|(_, old, new)| has_lost_counts(old.row, new.row));
    lacking.extend(gutted.map(|(name, ..)| format!("the counts of {name}")));
    if !lacking.is_empty() {
        say(&format!("baseline `{}` lacks {}: save it again", a.recorded.name, lacking.join(", ")));
    }
    if !how.budget.is_zero() {
        subjects.extend(subjects::measured([a, b], &comparison, how));
    }
    comparison.only_in_a.retain(|name| subjects.iter().all(|subject| subject.name != *name));
    // Two stored runs may well be of two machines; a baseline that can't judge what ran just now must not pass it.
    let is_foreign = |(_, old, _): &(String, RowOfRun, RowOfRun)| {
        !old.row.work.is_virtual() && old.run.manifest.machine.fingerprint != how.store.fingerprint
    };
    let is_foreign = b.reference.is_none() && of_both.iter().any(is_foreign);
    let least_exit_code = if lacking.is_empty() && !is_foreign { EXIT_OK } else { EXIT_BASELINE };
    comparison.only_in_b.extend(lacking);
    let judged = JudgedComparison { comparison, side_by_side: Vec::new() };
    let mut answer =
        Answer { judged, cells: Vec::new(), curves: Vec::new(), notes: Vec::new(), least_exit_code };
    let (policy, _) = workspace_policy(how.store, None)?;
    let mut rerun = Rerun::new(how, &policy);
    for subject in subjects {
        rerun.add(subject).unwrap_or_else(|not_run| answer.judged.enter(not_run));
    }
    rerun.play(&mut answer, is_overview, say, progress);
    // Beside the outages of real time, or else after the memory.
    let is_before =
        |cell: &Cell| [questions::MEMORY_COLUMN, questions::OUTAGE_COLUMN].contains(&cell.column.as_str());
    let place = answer.cells.iter().rposition(is_before);
    let place = place.map_or(answer.cells.len(), |index| index + 1);
    answer.cells.splice(place..place, outages);
    answer.cells.extend(counts);
    let is_older = |side: SideRows<'_>| side.recorded.rows().any(|one| one.row.has_unrecorded_timeline());
    if is_older(a) != is_older(b) {
        answer.notes.push(format!("Timelines may differ because {}.", Difference::Rules));
    }
    Ok(answer)
}

/// Whether a stored row lacks most of its counts. It may lack some, because later versions count more.
fn has_lost_counts(old: &Row, new: &Row) -> bool {
    let are_comparable = old.outcome == Outcome::Completed && old.work.is_virtual() && old.work == new.work;
    are_comparable && 4 * old.metrics.len() < new.metrics.len()
}

/// The cells of the counts, and in the overview those of the outage and the flushes.
fn of_virtual_time(a: &RecordedRows, comparison: &Comparison, is_overview: bool) -> (Vec<Cell>, Vec<Cell>) {
    let compared = BTreeMap::from_iter(comparison.rows.iter().map(|row| (row.name.as_str(), row)));
    let mut lines: Vec<(String, Vec<(&Row, &ComparedRow)>)> = Vec::new();
    for RowOfRun { row, .. } in a.rows().filter(|one| one.row.work.is_virtual()) {
        let Some(&found) = compared.get(name_of(row).as_str()) else { continue };
        match lines.iter_mut().find(|(protocol, _)| *protocol == row.protocol) {
            Some((_, rows)) => rows.push((row, found)),
            None => lines.push((row.protocol.clone(), vec![(row, found)])),
        }
    }
    let counts = lines.iter().filter_map(|(line, rows)| counts::counts(line, rows)).collect();
    let outages = lines.iter().filter(|_| is_overview).flat_map(|(line, rows)| counts::simulated(line, rows));
    (counts, outages.collect())
}

/// Why the timings of a baseline's `wanted` rows can't be judged, with the remedy; none if they can.
pub fn why_unusable(store: &Store, baseline: &RecordedRows, wanted: impl Fn(&Row) -> bool) -> Option<String> {
    let mut real = baseline.rows().filter(|one| !one.row.work.is_virtual() && wanted(one.row));
    real.find_map(|RowOfRun { run, row }| match &run.manifest.machine.fingerprint {
        other if *other != store.fingerprint => Some(format!(
            "it was saved on another machine, kernel or compiler ({other}, this one is {}); save it again here",
            store.fingerprint
        )),
        _ => store.program_of(&baseline.name, run, row).err().map(|error| error.to_string()),
    })
}
