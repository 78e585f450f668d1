//! The handling of findings in `explore`: writing, shrinking, explaining and replaying them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_command::failure::Failure;
use consensus_bench_command::{Format, step_line, store};
use consensus_bench_data::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNCHECKED};
use consensus_bench_data::output::{as_typed, printable, say, with_own_command};
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_run::run::stoppable;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_table::quantity::counted;
use serde::Serialize;

use super::exit_code_of;
use crate::repeat::NOT_DETERMINISTIC_PREFIX;
use crate::{Case, EXTENSION, Effort, Explained, ExploreError, FINDINGS, Hang, Search, Survey, Violation};

const SHRINK_EFFORT: Effort = Effort { runs: 1_500, events: 20_000_000 };

/// The files and the story that explain a finding.
#[derive(Serialize)]
pub(super) struct FindingFiles {
    schedule: PathBuf,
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
/// none.
pub(super) fn explain(
    search: &Search<'_>,
    registration: &Registration,
    survey: &mut Survey,
    print_text: &dyn Fn(&str),
) -> Result<BTreeMap<u64, FindingFiles>, Failure> {
    let (firsts, mut all) = (survey.first_of_each_kind(), BTreeMap::new());
    for finding in firsts.iter().map(|&index| &survey.report.findings[index]) {
        let Ok(case) = stoppable(None, || search.case(finding.seed)) else { continue };
        let schedule = case.path_in(&store().home.join(FINDINGS));
        case.write(&schedule, &finding.violations)?;
        all.insert(finding.seed, FindingFiles::schedule_only(&case, schedule));
    }
    for index in firsts {
        let seed = survey.report.findings[index].seed;
        let Some(files) = all.get_mut(&seed) else { continue };
        let line = step_line();
        let progress =
            |size| line.set_message(format!("shrinking seed {seed}: {size} faults and commands are left"));
        let work = || {
            let Some(case) = search.shrink((&mut *survey, index), SHRINK_EFFORT, progress)? else {
                return Ok(None);
            };
            case.run(registration).map(|explained| Some((case.with_situations_of(&explained), explained)))
        };
        let shrunk = stoppable(None, work).unwrap_or(Ok(None));
        line.finish_and_clear();
        match shrunk.map_err(|error| Failure::of(search.name, error))? {
            Some((_, explained)) if explained.violations.is_empty() => print_text(&format!(
                "\nseed {seed}, not shrunk: the smaller schedule passes in a new process, so the program keeps state between its \
                 replicas or has damaged its memory. The file has the whole schedule, which may pass for the same reason"
            )),
            Some((case, explained)) => {
                case.write(&files.schedule, &explained.violations)?;
                *files = FindingFiles::write(&case, &explained, &files.schedule, &files.schedule)?;
                let (faults, commands) = case.counts();
                print_text(&format!(
                    "\nseed {seed}, shrunk to {} and {}:",
                    counted(faults, "fault"),
                    counted(commands, "command")
                ));
                print_text(&files.describe(&explained));
            }
            None => {
                let last = survey.report.findings[index].violations.last();
                print_text(&format!(
                    "\nseed {seed}, not shrunk: {}",
                    last.map(Violation::to_string).unwrap_or_default()
                ));
                if last.is_some_and(|last| last.what.starts_with(NOT_DETERMINISTIC_PREFIX)) {
                    continue;
                }
            }
        }
        let (name, path) = (search.name, as_typed(&files.schedule.to_string_lossy()));
        print_text(&with_own_command(format!(
            "replay: cargo consensus-bench explore --protocol {name} --replay {path}"
        )));
    }
    Ok(all)
}

/// Prints a hang with the command that replays it, and returns the exit code. `replayed` is the schedule file that was
/// being replayed, if any.
pub(super) fn report_hang(hang: &Hang, replayed: Option<&Path>, format: Format) -> u8 {
    let (name, violation) = (&hang.case.protocol, &hang.violation);
    let path = replayed.map_or_else(|| hang.write(&store().home.join(FINDINGS)), |path| Ok(path.into()));
    let replay = match path {
        Ok(path) => with_own_command(format!(
            "replay: cargo consensus-bench explore --protocol {name} --replay {}",
            as_typed(&path.to_string_lossy())
        )),
        Err(error) => format!("its schedule, {}, was not written: {error}", hang.case.seed_label()),
    };
    let text = format!("{name}: {violation}\nNo further schedules were run.\n{replay}");
    if format == Format::Json {
        eprintln!("{text}")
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
    let mut all = Vec::new();
    for registration in suite.all() {
        let name = &registration.name;
        let run = || Ok::<_, ExploreError>((case.run(registration)?, case.first_difference(registration)?));
        let Ok(ran) = stoppable(None, run) else { return Ok(EXIT_INTERRUPTED) };
        let (explained, difference) = ran.map_err(|error| Failure::of(name, error))?;
        if let Some(what) = difference {
            return Err(Failure::tool(format!("{name}: the replay has no verdict, because {what}")));
        }
        // The output is named after the file, so that an edited copy does not overwrite the output of the original.
        let mut stem = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        if *name != case.protocol {
            stem += &format!("-on-{}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"));
        }
        let beside = store().home.join(FINDINGS).join(format!("{stem}.{EXTENSION}"));
        let files =
            FindingFiles::write(&Case { protocol: name.clone(), ..case.clone() }, &explained, path, &beside)?;
        match (format, explained.violations.is_empty(), explained.is_cut_off) {
            (Format::Json, ..) => {}
            (_, true, false) => match &explained.other_situation {
                None => say!("{name}: no violations"),
                Some(difference) => say!(
                    "{name}: no violations, but the schedule no longer reaches its situation: {difference}.\n\
                     Reintroduce the bug. If the schedule still finds it, replace the file's situations with those \
                     below; otherwise let `explore` find a new schedule.\n{}",
                    explained.situation_lines(&case).join("\n")
                ),
            },
            (_, true, true) => say!("{name}: no verdict: {}", Survey::why_undecided()),
            (_, false, _) => say!("{name}:\n{}", files.describe(&explained)),
        }
        let undecided = explained.is_cut_off && explained.violations.is_empty();
        let Explained { violations, other_situation, .. } = explained;
        all.push(ReplayReport { protocol: name, violations, undecided, other_situation, files });
    }
    if format == Format::Json {
        say!("{}", serde_json::to_string_pretty(&all)?);
    }
    let undecided = all.iter().any(|one| one.undecided).then_some(EXIT_UNCHECKED);
    Ok(exit_code_of(all.iter().flat_map(|one| &one.violations)).or(undecided).unwrap_or(EXIT_OK))
}

impl FindingFiles {
    fn schedule_only(case: &Case, schedule: PathBuf) -> FindingFiles {
        let (replicas, settings) = case.size_and_settings();
        FindingFiles { schedule, replicas, settings, diagram: None, trace: None, story: Vec::new() }
    }

    /// Writes the diagram and the trace under the name `beside`, which is independent of the path `schedule`.
    fn write(
        case: &Case,
        explained: &Explained,
        schedule: &Path,
        beside: &Path,
    ) -> Result<FindingFiles, Failure> {
        let written = explained.write(case, beside)?;
        let (diagram, trace) = written.map(|written| (written.diagram, written.trace)).unzip();
        Ok(FindingFiles {
            diagram,
            trace,
            story: explained.story(),
            ..FindingFiles::schedule_only(case, schedule.into())
        })
    }

    fn describe(&self, explained: &Explained) -> String {
        let violation = explained.violations.iter().take(1).map(|violation| format!("  {violation}"));
        let paths = [("diagram", &self.diagram), ("trace", &self.trace)].into_iter();
        let paths = paths
            .filter_map(|(what, path)| Some(printable(&format!("{what}: {}", path.as_ref()?.display()))));
        Vec::from_iter(violation.chain(self.story.iter().cloned()).chain(paths)).join("\n")
    }
}
