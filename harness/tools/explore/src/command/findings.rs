//! The handling of findings in `explore`: writing, shrinking, explaining and replaying them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_command::failure::Failure;
use consensus_bench_command::{Format, step_line, store};
use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_process::exit::{
    EXIT_OK, EXIT_TOOL, EXIT_UNCHECKED, EXIT_UNSAFE, record_violation, unless_interrupted,
};
use consensus_bench_process::output::{note, report_error, say, with_own_command};
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_run::{stoppable, uninterrupted};
use consensus_bench_schedules::{
    Case, EXTENSION, Explained, FINDINGS, Hang, NOT_DETERMINISTIC_PREFIX, Search, ShrinkLimits, Survey,
    Violation,
};
use serde::Serialize;

use super::exit_code_of;
use crate::fresh_processes::first_difference;
use crate::write_explanation;

/// The files and the story that explain a finding.
#[derive(Serialize)]
pub(super) struct FindingFiles {
    /// The schedule file, or `None` if it could not be written.
    schedule: Option<PathBuf>,
    /// The cluster size of the schedule.
    replicas: usize,
    settings: BTreeMap<String, f64>,
    diagram: Option<PathBuf>,
    trace: Option<PathBuf>,
    story: Vec<String>,
}

#[derive(Serialize)]
struct ReplayReport<'a> {
    protocol: &'a str,
    violations: Vec<Violation>,
    /// Whether the run was cut off at the event limit.
    undecided: bool,
    /// The first difference from the situations that the file records.
    other_situation: Option<String>,
    #[serde(flatten)]
    files: FindingFiles,
}

/// Explains the first finding of each kind. All schedules are written before shrinking starts, so that Ctrl-C loses
/// none. A story is printed even if its schedule can't be shrunk or written. `rerun` returns the command that repeats a
/// seed without a file.
pub(super) fn explain(
    search: &Search<'_>,
    registration: &Registration,
    survey: &mut Survey,
    rerun: &dyn Fn(u64) -> String,
    print_text: &dyn Fn(&str),
) -> BTreeMap<u64, FindingFiles> {
    let mut whole = Vec::new();
    let mut all = BTreeMap::new();
    for index in survey.first_of_each_kind() {
        let finding = &survey.report.findings[index];
        let case = uninterrupted(|| search.case(finding.seed));
        let path = case.path_in(&store().home.join(FINDINGS));
        let schedule = case.write(&path, &finding.violations).map_err(report_error).ok().map(|()| path);
        whole.push((index, finding.seed, FindingFiles::schedule_only(&case, schedule), case));
    }
    for (index, seed, mut files, whole) in whole {
        let shrunk = shrink(search, registration, survey, index);
        let violations = &survey.report.findings[index].violations;
        let last = violations.last().map(Violation::to_string).unwrap_or_default();
        match shrunk {
            Some((_, explained)) if explained.violations.is_empty() => print_text(&format!(
                "\nseed {seed}, not shrunk: the smaller schedule passes in a new process, so the program keeps state between its \
                 replicas or has damaged its memory. The file has the whole schedule, which may pass for the same reason.\n{last}"
            )),
            Some((case, explained)) => {
                files = files.replace(&case, &explained);
                print_text(&format!("\nseed {seed}, shrunk to {}:", case.describe_size()));
                print_text(&files.describe(search.name, &explained));
            }
            None if violations.last().is_some_and(|last| last.what.starts_with(NOT_DETERMINISTIC_PREFIX)) => {
                print_text(&format!("\nseed {seed}, not shrunk: {last}"));
                all.insert(seed, files);
                continue;
            }
            None => {
                // A crash may be a program that takes seconds to time out, or that the interrupt has ended.
                let has_story = violations.first().is_some_and(|first| first.promise.is_guarantee());
                let ran = has_story.then(|| uninterrupted(|| whole.run(registration)).ok()).flatten();
                match ran.filter(|explained| explained.violations.first() == violations.first()) {
                    Some(explained) => {
                        files = files.replace(&whole, &explained);
                        print_text(&format!(
                            "\nseed {seed}, not shrunk:\n{}",
                            files.describe(search.name, &explained)
                        ));
                    }
                    None => print_text(&format!("\nseed {seed}, not shrunk: {last}")),
                }
            }
        }
        let command =
            files.schedule.as_ref().map_or_else(|| rerun(seed), |path| replay_command(search.name, path));
        print_text(&format!("replay: {command}"));
        all.insert(seed, files);
    }
    all
}

/// Shrinks a finding and runs the smaller schedule. Returns `None` after an interrupt, after an error, which is
/// reported, or if the runs are not deterministic.
fn shrink(
    search: &Search<'_>,
    registration: &Registration,
    survey: &mut Survey,
    index: usize,
) -> Option<(Case, Explained)> {
    let seed = survey.report.findings[index].seed;
    let line = step_line();
    let progress =
        |size| line.set_message(format!("shrinking seed {seed}: {size} faults and commands are left"));
    let work = || {
        let Some(case) = search.shrink(survey, index, ShrinkLimits::USUAL, progress)? else {
            return Ok(None);
        };
        case.run(registration).map(|explained| Some((case.with_situations_of(&explained), explained)))
    };
    let shrunk = stoppable(None, work).unwrap_or(Ok(None));
    drop(line);
    shrunk.map_err(|error| report_error(Failure::of(search.name, error))).ok()?
}

fn replay_command(protocol: &str, schedule: &Path) -> String {
    let path = as_typed(&schedule.to_string_lossy());
    with_own_command(format!("cargo consensus-bench explore --protocol {protocol} --replay {path}"))
}

/// Prints a hang with the command that replays it, and returns the exit code. `replayed` is the schedule file that was
/// being replayed, if any.
pub(super) fn report_hang(hang: &Hang, replayed: Option<&Path>, format: Format) -> u8 {
    let name = &hang.case.protocol;
    let violation = &hang.violation;
    let path = replayed.map_or_else(|| hang.write(&store().home.join(FINDINGS)), |path| Ok(path.into()));
    let replay = match path {
        Ok(path) => format!("replay: {}", replay_command(name, &path)),
        Err(error) => format!("its schedule, {}, was not written: {error}", hang.case.seed_label()),
    };
    let text = format!("{name}: {violation}\nNo further schedules were run.\n{replay}");
    if format == Format::Json {
        note!("{text}")
    } else {
        say!("{text}")
    }
    EXIT_TOOL
}

/// Runs a schedule file once on each of `protocols`, or on the file's own protocol if none is named.
pub(super) fn replay(
    suite: &Suite,
    path: &Path,
    protocols: &[String],
    settings: &BTreeMap<String, f64>,
    format: Format,
) -> Result<u8, Failure> {
    let case = Case::read(path).map_err(Failure::usage)?;
    let own = [case.protocol.clone()];
    let suite = suite.select(if protocols.is_empty() { &own } else { protocols })?.with_settings(settings)?;
    let mut all: Vec<ReplayReport<'_>> = Vec::new();
    let code_of = |all: &[ReplayReport<'_>]| exit_code_of(all.iter().flat_map(|one| &one.violations));
    for registration in suite.all() {
        match stoppable(None, || replay_on(registration, &case, path, format)) {
            Ok(Ok(report)) => all.push(report),
            Ok(Err(failure)) if code_of(&all) == Some(EXIT_UNSAFE) => report_error(failure),
            Ok(Err(failure)) => return Err(failure),
            Err(_) => break,
        }
        if code_of(&all) == Some(EXIT_UNSAFE) {
            record_violation();
        }
    }
    if format == Format::Json {
        say!("{}", serde_json::to_string_pretty(&all)?);
    }
    let undecided = all.iter().any(|one| one.undecided).then_some(EXIT_UNCHECKED);
    Ok(unless_interrupted(code_of(&all).or(undecided).unwrap_or(EXIT_OK)))
}

/// Runs the schedule from the file at `path` on one protocol, and prints the result unless the format is JSON.
fn replay_on<'a>(
    registration: &'a Registration,
    case: &Case,
    path: &Path,
    format: Format,
) -> Result<ReplayReport<'a>, Failure> {
    let name = &registration.name;
    let explained = case.run(registration).map_err(|error| Failure::of(name, error))?;
    let repeat = || first_difference(case, registration).map_err(|error| Failure::of(name, error));
    // A violation is reported even if the repetition fails or is interrupted.
    let difference = match exit_code_of(&explained.violations) {
        Some(EXIT_UNSAFE) => {
            stoppable(None, repeat).unwrap_or(Ok(None)).map_err(report_error).unwrap_or_default()
        }
        _ => repeat()?,
    };
    if let Some(what) = difference {
        return Err(Failure::tool(format!("{name}: the replay has no verdict, because {what}")));
    }
    // The output is named after the file, so that an edited copy does not overwrite the output of the original.
    let mut stem = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    if *name != case.protocol {
        stem += &format!("-on-{}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"));
    }
    let beside = store().home.join(FINDINGS).join(format!("{stem}.{EXTENSION}"));
    let mut renamed = case.clone();
    renamed.protocol = name.clone();
    let files = FindingFiles::write(&renamed, &explained, Some(path.into()), Some(&beside));
    match (format, explained.violations.is_empty(), explained.is_cut_off) {
        (Format::Json, ..) => {}
        (_, true, false) => match &explained.other_situation {
            None => say!("{name}: no violations"),
            Some(difference) => say!(
                "{name}: no violations, but the schedule no longer reaches its situation: {difference}.\n\
                 Reintroduce the bug. If the schedule still finds it, replace the file's situations with those \
                 below; otherwise let `explore` find a new schedule.\n{}",
                explained.situation_lines(case).join("\n")
            ),
        },
        (_, true, true) => say!("{name}: no verdict: {}", Survey::why_undecided()),
        (_, false, _) => say!("{}", files.describe(name, &explained)),
    }
    let undecided = explained.is_cut_off && explained.violations.is_empty();
    let Explained { violations, other_situation, .. } = explained;
    Ok(ReplayReport { protocol: name, violations, undecided, other_situation, files })
}

impl FindingFiles {
    fn schedule_only(case: &Case, schedule: Option<PathBuf>) -> FindingFiles {
        let (replicas, settings) = case.size_and_settings();
        FindingFiles { schedule, replicas, settings, diagram: None, trace: None, story: Vec::new() }
    }

    /// Replaces the schedule file with `case`, and writes its diagram and trace beside it. After a failed write, no
    /// further file is tried.
    fn replace(self, case: &Case, explained: &Explained) -> FindingFiles {
        let write = |path: &PathBuf| case.write(path, &explained.violations).map_err(report_error).is_ok();
        let schedule = self.schedule.filter(write);
        FindingFiles::write(case, explained, schedule.clone(), schedule.as_deref())
    }

    /// Writes the diagram and the trace under the name `beside`, which is independent of the path `schedule`. A failure
    /// is reported, and leaves only the story.
    fn write(
        case: &Case,
        explained: &Explained,
        schedule: Option<PathBuf>,
        beside: Option<&Path>,
    ) -> FindingFiles {
        let written = beside
            .and_then(|beside| write_explanation(case, explained, beside).map_err(report_error).ok()?);
        let (diagram, trace) = written.map(|written| (written.diagram, written.trace)).unzip();
        FindingFiles {
            diagram,
            trace,
            story: explained.story(),
            ..FindingFiles::schedule_only(case, schedule)
        }
    }

    fn describe(&self, protocol: &str, explained: &Explained) -> String {
        let paths = [("diagram", &self.diagram), ("trace", &self.trace)].into_iter();
        let paths = paths
            .filter_map(|(what, path)| Some(printable(&format!("{what}: {}", path.as_ref()?.display()))));
        explained.describe(protocol).into_iter().chain(paths).collect::<Vec<_>>().join("\n")
    }
}
