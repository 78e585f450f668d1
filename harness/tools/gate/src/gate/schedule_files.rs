//! The files of the safety tier: the schedules that a project commits as regression tests, and those of new findings.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus_bench_data::caller::folder_of_caller;
use consensus_bench_data::output::{as_typed, printable};
use consensus_bench_data::store::Store;
use consensus_bench_explore::{Case, EXTENSION, Effort, Explained, Search, Survey, Violation};
use consensus_bench_run::run::stoppable;
use consensus_bench_run::suite::{Registration, Suite};

use crate::policy::project_folder;
use crate::report::{Effect, Finding, FindingVerdict, STORY};

/// Where a project keeps its schedules.
const FOLDER: &str = "ci/schedules";
/// The command that replays a finding shrinks it further.
const EFFORT: Effort = Effort { runs: 600, time: Duration::from_secs(15) };

/// What the committed schedules came to.
#[derive(Default)]
pub(super) struct Replayed {
    pub(super) judged: usize,
    pub(super) findings: Vec<Finding>,
    pub(super) notes: Vec<String>,
}

/// Runs every committed schedule of the suite's protocols. An error names the file that can't be read or run.
pub(super) fn replay_committed(
    suite: &Suite,
    store: &Store,
    is_asked_for: impl Fn(&str) -> bool,
    effect: Effect,
) -> Result<Replayed, String> {
    let here = folder_of_caller();
    let folder = project_folder(store).join(FOLDER);
    let mut paths = schedules_in(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    paths.sort();
    let (mut replayed, mut others) = (Replayed::default(), BTreeSet::new());
    for path in &paths {
        let (case, shown) = (Case::read(path)?, path.strip_prefix(&here).unwrap_or(path).to_string_lossy());
        let name = &case.protocol;
        let Ok(registration) = suite.get(name) else {
            match is_asked_for(name) {
                true => replayed.notes.push(format!("{shown} was not run: there is no protocol {name}")),
                false => drop(others.insert(printable(name))),
            }
            continue;
        };
        let explained = case.run(registration).map_err(|error| format!("{shown}: {error}"))?;
        if explained.is_cut_off && explained.violations.is_empty() {
            return Err(format!("{shown}: no verdict: {}", Survey::why_undecided()));
        }
        replayed.judged += 1;
        let row = format!("safety/{name}/{}", path.file_name().unwrap_or_default().to_string_lossy());
        let command = format!("explore --protocol {name} --replay {}", as_typed(&shown));
        let found = explained.violations.first().map(|first| finding_of(&row, first, &command, effect));
        replayed.findings.extend(found.map(|found| with_story(found, &explained)));
    }
    if !others.is_empty() {
        let others = Vec::from_iter(others).join(", ");
        replayed.notes.push(format!("the schedules in {FOLDER} for other protocols were not run: {others}"));
    }
    Ok(replayed)
}

/// Those of a folder and of the folders in it.
fn schedules_in(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut paths = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            paths.extend(schedules_in(&entry.path())?);
        } else if entry.path().extension().is_some_and(|it| it.eq_ignore_ascii_case(EXTENSION)) {
            paths.push(entry.path());
        }
    }
    Ok(paths)
}

/// The finding of a violation, with the command that repeats it. Its metric is the promise, where that is not about safety.
pub(super) fn finding_of(row: &str, violation: &Violation, command: &str, effect: Effect) -> Finding {
    // The rest follows from the first clause, and the command prints it all.
    let what = violation.what.split("; ").next().unwrap_or_default();
    let promise = violation.promise.name();
    Finding {
        verdict: FindingVerdict::Unsafe,
        metric: if violation.promise.is_safety() { String::new() } else { promise.into() },
        reason: Some(format!("{promise}: {what}; `cargo consensus-bench {command}`")),
        ..Finding::about(row, effect)
    }
}

/// Shrinks the schedule of the search's first seed, writes its files into a folder, and adds its story to the finding. A finding
/// that can't be explained stays as it is.
pub(super) fn explained(finding: Finding, search: &Search<'_>, on: &Registration, folder: &Path) -> Finding {
    let explain = || {
        let mut survey = search.run(1, &|| ()).ok().filter(|survey| !survey.report.findings.is_empty())?;
        let case = search.shrink((&mut survey, 0), EFFORT, |_| ()).ok()??;
        let (explained, path) =
            (case.run(on).ok().filter(|ran| !ran.violations.is_empty())?, case.path_in(folder));
        if let Err(error) =
            case.write(&path, &explained.violations).and_then(|()| explained.write(&case, &path))
        {
            eprintln!("the files of a finding were not written: {error}");
        }
        Some(explained)
    };
    match stoppable(None, explain) {
        Ok(Some(explained)) => with_story(finding, &explained),
        _ => finding,
    }
}

fn with_story(mut finding: Finding, explained: &Explained) -> Finding {
    let lines = explained.violations.iter().take(1).map(Violation::to_string).chain(explained.story());
    finding.reason.get_or_insert_default().extend([STORY, &Vec::from_iter(lines).join("\n")]);
    finding
}
