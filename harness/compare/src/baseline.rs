//! Compares results with a baseline by running both programs again, interleaved. Only these new runs decide verdicts on
//! timings. Numbers that were stored at different times are shown without a verdict.

mod counts;
mod dropped;
mod options;
mod origins;
mod outcome;
mod programs;
mod sides;
mod subjects;
mod unbuilt;

use std::collections::BTreeSet;

use crate::benchmark::Benchmark;
use crate::observer::Observer;
use crate::pairing::{CompareOptions, Pairing};
use crate::rows::{Comparison, JudgedComparison, common_rows, compare_rows_to_rerun, name_of};
use crate::stages::compare;
use crate::surveys::Surveys;
use crate::verdict::{FindingVerdict, same_program_finding};
use crate::view::Value;
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::results;
use consensus_bench_data::results::{RowOfRun, ScenarioResult};
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_data::task::TaskDifference;

pub use options::{OVERVIEW_BUDGET, RerunOptions, Selection, USUAL_BUDGET, Wanted};
pub use origins::note_on_changes;
pub use outcome::Outcome;
pub use sides::{RecordedSide, has_seeds, reason_unusable};
use subjects::Subjects;

/// Compares two sides, and runs both interleaved if their programs are available. `say` is called with the
/// expected duration and with each loss that is confirmed early, and `progress` with the current step. An interrupt ends the comparison early with the results so
/// far.
pub fn compare_recorded(
    sides: [RecordedSide<'_>; 2],
    selection: &Selection<'_>,
    options: &RerunOptions<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<Outcome, ScenarioError> {
    let [base, head] = sides;
    let mut selected = head.recorded.clone();
    selected.runs.iter_mut().for_each(|run| run.results.retain(selection.has_row));
    let can_rerun = |of_base: RowOfRun, of_head: RowOfRun| {
        !options.budget.is_zero()
            && base.setup_of(options.store, of_base).is_ok()
            && head.setup_of(options.store, of_head).is_ok()
    };
    let mut comparison = compare_rows_to_rerun(base.recorded, &selected, can_rerun);
    let mut subjects = Subjects::new(sides, options, options.policy.listed_benchmarks()?);
    if !options.budget.is_zero() {
        subjects.add_rows(&mut comparison, selection.wanted.is_empty() && options.planted.is_none());
        selection.wanted.iter().for_each(|wanted| subjects.add_wanted(wanted));
    }
    let of_both = common_rows(base.recorded, &selected);
    let gutted = of_both.iter().filter(|(_, base, head)| has_lost_counts(base.row, head.row));
    subjects
        .lacking
        .extend(gutted.map(|(name, ..)| (base.recorded.name.as_str(), format!("the counts of {name}"))));
    for (side, lacking) in &subjects.lacking {
        say(&format!("baseline `{side}` lacks {lacking}: save it again"));
        comparison.only_in_b.push(lacking.clone());
    }
    let mut counted: BTreeSet<String> = comparison.rows.iter().map(|row| row.name.clone()).collect();
    for (name, _) in
        subjects.stored_names.iter().zip(&subjects.pairings).filter(|(_, pairing)| !pairing.is_same)
    {
        name.iter().for_each(|name| _ = counted.remove(name));
    }
    let stored: Vec<_> = of_both
        .iter()
        .filter(|(name, base, _)| base.row.scenario.work.is_virtual() && counted.contains(name))
        .collect();
    let of_stored =
        stored.iter().map(|(_, base, head)| counts::pair_stored(sides, [*base, *head], options.store));
    let pairings: Vec<Pairing> = subjects.pairings.iter().cloned().chain(of_stored).collect();
    let mut outcome = without_findings(sides, comparison);
    subjects.not_run.drain(..).for_each(|row| outcome.add_not_run(row));

    let rules = CompareOptions {
        overrides: options.overrides,
        budget: options.budget,
        injected_slowdown: options.planted.unwrap_or_default(),
        ..CompareOptions::new(options.policy)
    };
    let mut found = compare(
        &pairings,
        &rules,
        &Surveys::default(),
        Observer {
            announce: &say,
            progress: &progress,
            confirmed: &|tier, finding| say(&Value { tier, finding }.announcement()),
            profiler: options.profiler,
        },
    );
    let of_stored = found.split_off(subjects.pairings.len());
    found
        .into_iter()
        .zip(&subjects.stored_names)
        .for_each(|(found, name)| outcome.add(name.as_deref(), found));
    let mut compared: Vec<Benchmark> =
        subjects.pairings.iter().flat_map(|one| one.benchmarks.clone()).collect();
    for ((name, _, head), found) in stored.into_iter().zip(of_stored) {
        outcome.add_counts(name, found);
        compared.push(Benchmark::of(head.row.scenario.clone()));
    }
    outcome.notes.append(&mut subjects.notes);
    outcome.notes.extend(dropped::note(sides, &outcome.findings, options));
    let protocols: BTreeSet<&str> = selected
        .rows()
        .map(|one| one.row.protocol.as_str())
        .chain(options.protocols.iter().copied())
        .collect();
    outcome.notes.extend(options.policy.notes_on_rules(
        &compared,
        &protocols.into_iter().collect::<Vec<_>>(),
        &outcome.findings.counts.findings,
    ));

    // Two stored runs may come from different machines. But a baseline that cannot judge the current run must not let
    // it pass.
    let is_foreign = of_both.iter().any(|&(_, of_base, of_head)| {
        let is_from_elsewhere = of_base.run.manifest.machine.fingerprint != options.store.fingerprint;
        head.reference.is_none()
            && !of_base.row.scenario.work.is_virtual()
            && is_from_elsewhere
            && !can_rerun(of_base, of_head)
    });
    outcome.no_room = subjects.no_room.take();
    outcome.is_incomplete = is_foreign
        || !subjects.lacking.is_empty()
        || subjects.lacks_program
            && outcome
                .findings
                .iter()
                .all(|finding| finding.metric.is_none() && finding.verdict != FindingVerdict::Passed);
    let of_wanted = selection.wanted.iter().filter_map(|wanted| {
        let [of_base, of_head] = sides.map(|side| side.row_for(options.store, &wanted.protocol));
        Some((of_base?, of_head))
    });
    let mut runs = BTreeSet::new();
    let unbuilt = (of_both.iter().map(|&(_, of_base, of_head)| (of_base, Some(of_head))).chain(of_wanted))
        .filter(|(of_base, of_head)| runs.insert((&of_base.run.run_id, of_head.map(|one| &one.run.run_id))))
        .find_map(|(of_base, of_head)| subjects.unbuilt_change(of_base, of_head));
    if let Some(change) = unbuilt {
        outcome.findings.counts.findings.push(same_program_finding(change.reason()));
        outcome.may_miss_change = change.may_be_missed;
    }
    Ok(outcome)
}

/// Returns what the stored rows alone show.
fn without_findings(sides: [RecordedSide<'_>; 2], comparison: Comparison) -> Outcome {
    let refused = comparison.refused.iter().map(|row| (row.name.clone(), row.reason.clone()));
    let new = comparison.only_in_b.iter().map(|name| (name.clone(), "only the head has it".into()));
    let mut notes = origins::notes(sides.map(|side| side.recorded));
    let [base, head] = sides.map(|side| side.recorded.rows().any(|one| one.row.has_unrecorded_timeline()));
    notes.extend((base != head).then(|| format!("Timelines may differ because {}.", TaskDifference::Rules)));
    let rows = sides.into_iter().flat_map(|side| side.recorded.rows());
    Outcome {
        not_judged: refused.chain(new).collect(),
        row_names: rows.map(|one| (name_of(one.row), row_of(one.row))).collect(),
        notes,
        ..Outcome::new(JudgedComparison { comparison, side_by_side: Vec::new() })
    }
}

/// Returns whether a stored row lacks most of its counts. It may lack some, because later versions count more.
fn has_lost_counts(base: &ScenarioResult, head: &ScenarioResult) -> bool {
    let are_comparable = base.outcome == results::Outcome::Completed
        && base.scenario.work.is_virtual()
        && base.scenario.work == head.scenario.work;
    are_comparable && 4 * base.metrics.len() < head.metrics.len()
}
