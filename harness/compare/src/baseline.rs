//! Compares results with a baseline by running both programs again, interleaved. Only these new runs decide verdicts on
//! timings. Numbers that were stored at different times are shown without a verdict.

mod dropped;
mod json;
mod options;
mod origins;
mod programs;
mod sides;
mod subjects;
mod unbuilt;
mod unpaired;

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::results::{self, RowOfRun, ScenarioResult};
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_data::task::TaskDifference;

pub use self::options::{OVERVIEW_BUDGET, RerunOptions, Selection, USUAL_BUDGET, Wanted};
pub use self::origins::note_on_changes;
pub use self::sides::{RecordedSide, has_seeds, reason_unusable};
use self::subjects::Subjects;
use crate::benchmark::Benchmark;
use crate::findings::Findings;
use crate::observer::Observer;
use crate::pairing::CompareOptions;
use crate::rows::{Comparison, common_rows, compare_rows_to_rerun};
use crate::stages::compare;
use crate::surveys::Surveys;
use crate::verdict::{Fact, Finding, Omission, Report, RowName, SOURCES_ROW, Scope, Tier};
use crate::view::{Value, full_text, screen};

/// The outcome of a comparison with stored results.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The report, which alone decides.
    pub report: Report,
    /// The stored numbers of both sides.
    pub stored: Comparison,
    /// The name that JSON gives each stored row.
    stored_names: BTreeMap<RowName, String>,
    /// The rows whose counts were judged as they are stored.
    only_counted: BTreeSet<RowName>,
}

impl Outcome {
    /// Returns the text of the report. With `is_whole`, it has every value and every stored number.
    pub fn text(&self, is_whole: bool) -> String {
        if is_whole {
            format!("{}\n\n{}", full_text(&self.report), self.stored)
        } else {
            screen(&self.report)
        }
    }
}

/// Compares two sides, and runs both interleaved if their programs are available. `say` is called with the expected duration
/// and with each loss that is confirmed early, and `progress` with the current step. An interrupt ends the comparison early with
/// the results so far.
pub fn compare_recorded(
    sides: [RecordedSide<'_>; 2],
    selection: &Selection<'_>,
    options: &RerunOptions<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<Outcome, ScenarioError> {
    let [base, head] = sides;
    let policy = options.policy;
    let mut selected = head.recorded.clone();
    selected.runs.iter_mut().for_each(|run| run.results.retain(selection.has_row));
    let can_rerun = |of_base: RowOfRun, of_head: RowOfRun| {
        !options.budget.is_zero()
            && base.setup_of(options.store, of_base).is_ok()
            && head.setup_of(options.store, of_head).is_ok()
    };
    let mut stored = compare_rows_to_rerun(base.recorded, &selected, can_rerun);
    let mut subjects = Subjects::new(sides, selection.needs_all, options, policy.listed_benchmarks()?);
    subjects.add_rows(&mut stored, selection.wanted.is_empty() && options.planted.is_none());
    selection.wanted.iter().for_each(|wanted| subjects.add_wanted(wanted));
    let new = if selection.needs_all { Omission::UnusableBase } else { Omission::New };
    unpaired::add_findings([base.recorded, &selected], &stored, new, policy, &mut subjects.found);

    let of_both = common_rows(base.recorded, &selected);
    let paired: BTreeSet<&String> = stored.rows.iter().map(|row| &row.name).collect();
    let mut only_counted = BTreeSet::new();
    let mut compared: Vec<Benchmark> =
        subjects.pairings.iter().flat_map(|one| one.benchmarks.clone()).collect();
    for (name, of_base, of_head) in &of_both {
        if has_lost_counts(of_base.row, of_head.row) {
            subjects.add_unusable(
                &row_of(of_head.row),
                &format!("baseline `{}` lacks its counts: save it again", base.recorded.name),
            );
        } else if of_base.row.scenario.work.is_virtual()
            && paired.contains(name)
            && !subjects.counted_again.contains(name)
        {
            subjects.add_stored_counts([*of_base, *of_head]);
            only_counted.insert(row_of(of_head.row).into());
            compared.push(Benchmark::of(of_head.row.scenario.clone()));
        }
    }

    let rules = CompareOptions {
        overrides: options.overrides,
        budget: options.budget,
        injected_slowdown: options.planted.unwrap_or_default(),
        ..CompareOptions::new(policy)
    };
    let confirmed = |tier, finding: &_| say(&Value { tier, finding }.announcement());
    let observer =
        Observer { announce: &say, progress: &progress, confirmed: &confirmed, profiler: options.profiler };
    let mut found: Findings =
        compare(&subjects.pairings, &rules, &Surveys::default(), observer).into_iter().collect();
    found.include(std::mem::take(&mut subjects.found));
    for name in selection.named.iter().filter(|name| found.unsupported.contains(name)).collect::<Vec<_>>() {
        found.add(
            Tier::Exact,
            name,
            Fact::Omitted(Omission::UnusableBase),
            "the protocol has no such benchmark",
            policy,
        );
    }
    found.counts.findings.extend(unbuilt_finding(sides, selection, &of_both, &mut subjects));

    let mut report = found.report(Scope::Stored, [stored.a.clone(), stored.b.clone()]);
    report.notes = origins::notes(sides.map(|side| side.recorded));
    let [before, now] = sides.map(|side| side.recorded.rows().any(|one| one.row.has_unrecorded_timeline()));
    if before != now {
        report.notes.push(format!("Timelines may differ because {}.", TaskDifference::Rules));
    }
    if options.budget.is_zero() {
        report.notes.push(
            "Without a budget, only the stored counts are judged, and no instructions or timings.".into(),
        );
    }
    report.notes.append(&mut subjects.notes);
    report.notes.extend(dropped::note(sides, &found, options));
    let protocols: BTreeSet<&str> = selected
        .rows()
        .map(|one| one.row.protocol.as_str())
        .chain(options.protocols.iter().copied())
        .collect();
    report.notes.extend(policy.notes_on_rules(&compared, &Vec::from_iter(protocols), &found.counts.findings));
    let mut stored_names = subjects.stored_names;
    stored_names.extend(stored.rows.iter().map(|row| (RowName::from(&row.row), row.name.clone())));
    Ok(Outcome { report: report.with_own_commands(), stored, stored_names, only_counted })
}

/// Returns the finding that changed sources gave the base's program, if they did.
fn unbuilt_finding(
    sides: [RecordedSide<'_>; 2],
    selection: &Selection<'_>,
    of_both: &[(String, RowOfRun<'_>, RowOfRun<'_>)],
    subjects: &mut Subjects<'_>,
) -> Option<Finding> {
    let store = subjects.options.store;
    let of_wanted = selection.wanted.iter().filter_map(|wanted| {
        let [of_base, of_head] = sides.map(|side| side.row_for(store, &wanted.protocol));
        Some((of_base?, of_head))
    });
    let mut runs = BTreeSet::new();
    let change = (of_both.iter().map(|&(_, of_base, of_head)| (of_base, Some(of_head))).chain(of_wanted))
        .filter(|(of_base, of_head)| runs.insert((&of_base.run.run_id, of_head.map(|one| &one.run.run_id))))
        .find_map(|(of_base, of_head)| subjects.unbuilt_change(of_base, of_head))?;
    let omission = if change.may_be_missed { Omission::UnusableBase } else { Omission::SameProgram };
    Some(Finding::omitted(SOURCES_ROW, omission, change.reason()))
}

/// Returns whether a stored row lacks most of its counts. It may lack some, because later versions count more.
fn has_lost_counts(base: &ScenarioResult, head: &ScenarioResult) -> bool {
    let are_comparable = base.outcome == results::Outcome::Completed
        && base.scenario.work.is_virtual()
        && base.scenario.work == head.scenario.work;
    are_comparable && 4 * base.metrics.len() < head.metrics.len()
}

#[cfg(test)]
mod tests;
