//! The files of the safety tier: the schedules that a project commits as regression tests, and those of new findings.

use std::collections::BTreeSet;
use std::path::Path;

use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_explore::write_explanation;
use consensus_bench_load::interrupt;
use consensus_bench_process::caller::folder_of_caller;
use consensus_bench_process::output::report_error;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_run::{stoppable, uninterrupted};
use consensus_bench_schedules::{
    COMMITTED, Case, Explained, Hang, Promise, Search, ShrinkLimits, Survey, Violation, schedules_in,
};
use consensus_bench_store::Store;

use crate::accepted::violation_of;
use crate::panic_places::kind_of;
use crate::tiers::is_certain_violation;
use consensus_bench_compare::policy::project_folder;
use consensus_bench_compare::verdict::{Excuse, Fact, FailingSchedule, Finding, Harm, VerdictEffect};

/// The limits for shrinking in the gate. The command that reruns a finding shrinks it further.
const SHRINK_EFFORT: ShrinkLimits = ShrinkLimits { runs: 600, events: 10_000_000 };

/// The results of the safety tier so far.
#[derive(Default)]
pub(crate) struct SafetyResults {
    pub(crate) judged: usize,
    pub(crate) findings: Vec<Finding>,
    pub(crate) notes: Vec<String>,
}

/// Runs every committed schedule of the suite's protocols, and adds the results to `replayed`. `is_known` says whether
/// the base has the violations of a file and its protocol too. An error names the file that can't be read or run.
pub(crate) fn replay_committed(
    suite: &Suite,
    store: &Store,
    is_asked_for: impl Fn(&str) -> bool,
    mut is_known: impl FnMut(&Path, &str, &[Violation]) -> Result<bool, String>,
    effect: VerdictEffect,
    replayed: &mut SafetyResults,
) -> Result<(), String> {
    let here = folder_of_caller();
    let folder = project_folder(store).join(COMMITTED);
    let paths = schedules_in(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;

    let mut others = BTreeSet::new();
    for path in &paths {
        let case = Case::read(path)?;
        let shown = path.strip_prefix(&here).unwrap_or(path).to_string_lossy();
        let name = &case.protocol;
        let Ok(registration) = suite.get(name) else {
            if is_asked_for(name) {
                return Err(printable(&format!(
                    "{shown} can't run, because there is no protocol {name}: correct its line `protocol` or remove it, or name the \
                     protocols of this suite with `--protocol`"
                )));
            }
            others.insert(printable(name));
            continue;
        };
        let explained = case.run(registration).map_err(|error| format!("{shown}: {error}"))?;
        if explained.is_cut_off && explained.violations.is_empty() {
            return Err(format!("{shown}: no verdict: {}", Survey::why_undecided()));
        }
        replayed.judged += 1;
        let row = format!("safety/{name}/{}", path.file_name().unwrap_or_default().to_string_lossy());
        let command = format!("explore --protocol {name} --replay {}", as_typed(&shown));
        replayed.notes.extend(explained.other_situation.iter().map(|difference| {
            printable(&format!(
                "{shown} passes, but no longer reaches its situation: {difference}; `cargo consensus-bench {command}` says what to do"
            ))
        }));
        let Some(found) = violation_finding(&row, &explained.violations, &command, effect) else { continue };
        let is_known = is_known(path, name, &explained.violations).unwrap_or_else(|why| {
            replayed
                .notes
                .push(format!("the base could not run {shown}: {}", why.lines().next().unwrap_or_default()));
            false
        });
        replayed.findings.push(if is_known {
            found.excused(Excuse::Known)
        } else {
            with_story(found, name, &explained, Vec::new())
        });
    }
    if !others.is_empty() {
        let others = others.into_iter().collect::<Vec<_>>().join(", ");
        replayed
            .notes
            .push(format!("the schedules in {COMMITTED} for other protocols were not run: {others}"));
    }
    Ok(())
}

/// Leaves each protocol one story among its new findings. The last one is kept, because that is a seed's if any seed
/// has failed, and a seed is shrunk for this very bug.
pub(crate) fn keep_last_stories(findings: &mut [Finding], is_new: impl Fn(&Finding) -> bool) {
    let mut told = BTreeSet::new();
    for finding in findings.iter_mut().rev().filter(|one| is_new(one)) {
        let protocol = finding.row.protocol().to_string();
        if let Some(schedule) = finding.schedule_mut()
            && !schedule.story.is_empty()
            && !told.insert(protocol)
        {
            schedule.story.clear();
        }
    }
}

/// Returns the finding for a schedule's violations, with the command that repeats it, or `None` without violations.
pub(crate) fn violation_finding(
    row: &str,
    violations: &[Violation],
    command: &str,
    effect: VerdictEffect,
) -> Option<Finding> {
    let (violation, later) = violations.split_first()?;
    // The first clause is enough. The rest follows from it, and the command prints everything.
    let what = violation.what.split("; ").next().unwrap_or_default();
    // Later violations are part of the text that an acceptance must match, so that it cannot hide a new kind of
    // violation.
    let later: String = later.iter().map(|later| format!(", then {}", later.promise.name())).collect();
    let promise = violation.promise.name();
    let harm = match violation.promise {
        Promise::Health => Harm::Crash,
        Promise::Liveness => Harm::Stall,
        _ => Harm::Violation,
    };
    let schedule = FailingSchedule {
        harm,
        kinds: violations.iter().map(kind_of).collect(),
        repeat: Some(format!("cargo consensus-bench {command}")),
        ..FailingSchedule::default()
    };
    Some(
        Finding::new(row, Fact::Violation(Some(schedule)), effect)
            .because(format!("{promise}: {what}{later}")),
    )
}

/// Shrinks the schedule of the search's first seed, writes its files into a folder, and adds its story to the finding.
/// A finding that can't be explained stays as it is.
pub(crate) fn explain_finding(
    finding: Finding,
    search: &Search<'_>,
    on: &Registration,
    folder: &Path,
) -> Finding {
    let shrink = || {
        let mut survey = search.run(1).ok().filter(|survey| !survey.report.findings.is_empty())?;
        search.shrink(&mut survey, 0, SHRINK_EFFORT, |_| ()).ok()?
    };
    let shrunk = stoppable(None, shrink).ok().flatten();
    // After an interrupt, the whole schedule still gives a story.
    let has_whole = interrupt::requested() && is_certain_violation(&finding);
    let explain = || {
        let case = shrunk.or_else(|| has_whole.then(|| search.case(search.plan.seed)))?;
        let explained = case.run(on).ok().filter(|ran| !ran.violations.is_empty())?;
        let path = case.path_in(folder);
        let case = case.with_situations_of(&explained);
        let files = match case
            .write(&path, &explained.violations)
            .and_then(|()| write_explanation(&case, &explained, &path))
        {
            Ok(written) => describe_files(&path, written.as_ref().map(|written| written.diagram.as_path())),
            Err(error) => {
                report_error(&error);
                vec![format!("its files were not written: {error}")]
            }
        };
        Some((explained, files))
    };
    match stoppable(None, || uninterrupted(explain)) {
        Ok(Some((explained, files))) => with_story(finding, search.name, &explained, files),
        _ => finding,
    }
}

/// Returns the finding of a replica that hangs, and writes its schedule into a folder.
pub(crate) fn hang_finding(hang: &Hang, folder: &Path, effect: VerdictEffect) -> Option<Finding> {
    let name = &hang.case.protocol;
    let command =
        format!("explore --protocol {name} --replay {}", format_relative_path(&hang.case.path_in(folder)));
    let files = match hang.write(folder) {
        Ok(path) => describe_files(&path, None),
        Err(error) => vec![format!("its schedule was not written: {error}")],
    };
    let mut finding = violation_finding(
        &format!("safety/{name}/{}", hang.case.seed_label()),
        std::slice::from_ref(&hang.violation),
        &command,
        effect,
    )?;
    // A hang ends the gate, so no entry can accept it.
    finding.schedule_mut()?.kinds.clear();
    Some(with_lines(finding, [vec![format!("{name} failed: {}.", hang.violation.what)], files].concat()))
}

/// Returns the lines that name the files of a finding, and the command that keeps it.
fn describe_files(schedule: &Path, diagram: Option<&Path>) -> Vec<String> {
    let kept = format_relative_path(&project_folder(&consensus_bench_command::store()).join(COMMITTED));
    let schedule = format_relative_path(schedule);
    let diagram = diagram.map(|diagram| format!("diagram: {}", format_relative_path(diagram)));
    let keep = format!("to keep it as a regression test: mkdir -p {kept} && cp {schedule} {kept}");
    [format!("schedule: {schedule}")].into_iter().chain(diagram).chain([keep]).collect()
}

/// Returns a path as it is typed in the caller's folder.
fn format_relative_path(path: &Path) -> String {
    as_typed(&path.strip_prefix(folder_of_caller()).unwrap_or(path).to_string_lossy())
}

/// Adds the headline and the story to a finding. The violation follows them as an acceptance has to quote it.
fn with_story(finding: Finding, protocol: &str, explained: &Explained, files: Vec<String>) -> Finding {
    let story = explained.headline(protocol).into_iter().chain(explained.story());
    let violation = format!("violation: {}", violation_of(&finding));
    with_lines(finding, story.chain([String::new(), violation]).chain(files).collect())
}

fn with_lines(mut finding: Finding, lines: Vec<String>) -> Finding {
    finding.schedule_mut().into_iter().for_each(|schedule| schedule.story = lines.clone());
    finding
}
