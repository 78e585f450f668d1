//! The checks that run schedules of faults: the seeds of `explore`, and the files that the author has committed.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::{Path, PathBuf};

use consensus_bench_common::escape::{as_typed, printable};
use consensus_bench_common::named::NamedProtocol;

use consensus_bench_schedules::{
    COMMITTED, Case, FINDINGS, FailingSeed, Hang, ScheduleParameters, ScheduleSeries, Search, ShrinkLimits,
    Survey, Violation, cases_to_repeat, not_covered_by_test, schedules_in, with_watchdog,
};
use protocol_core::{Protocol, Settings};

use crate::conformance::listed::Verdict;

const SEEDS_PER_GROUP: u64 = 10;

/// The folders of schedule files.
pub(crate) struct Folders {
    committed: PathBuf,
    findings: PathBuf,
    /// The names of all protocols of the test, which share the committed files.
    protocols: Vec<&'static str>,
}

/// The schedules of one check.
#[derive(Clone, Copy)]
pub(crate) enum Schedules {
    /// The first seeds of a series, with this many Byzantine replicas.
    Seeded { series: ScheduleSeries, liars: usize, seeds: u64 },
    /// The protocol's files in `ci/schedules`.
    Committed,
}

impl Schedules {
    /// Returns a protocol's checks with their names.
    pub(crate) fn all(protocol: &dyn Protocol, seeds: u64) -> Vec<(&'static str, Schedules)> {
        let descriptor = protocol.descriptor();
        let seeded = |series, liars| Schedules::Seeded { series, liars, seeds };
        let mut all = vec![
            ("committed", Schedules::Committed),
            ("plain", seeded(ScheduleSeries::Plain, 0)),
            ("varied", seeded(ScheduleSeries::Varied(None), 0)),
            ("wide", seeded(ScheduleSeries::Wide(None), 0)),
        ];
        if ScheduleParameters::of(&descriptor).bears_a_liar(&descriptor, &Settings::default()) {
            all.push(("byzantine", seeded(ScheduleSeries::Plain, 1)));
        }
        all
    }

    /// Returns the line on what no series covers. Only the last series that every protocol has returns one.
    pub(crate) fn note_on_gaps(self, protocol: &dyn Protocol) -> Option<String> {
        let Schedules::Seeded { series: ScheduleSeries::Wide(_), seeds, .. } = self else { return None };
        let gaps = not_covered_by_test(protocol, seeds);
        (!gaps.is_empty()).then(|| format!("not covered by any schedule: {}", gaps.join("; ")))
    }

    /// Runs the schedules. If a replica hangs or crashes the process, `at_end` gets the finding and its text, and the process ends.
    pub(crate) fn run(self, protocol: &dyn Protocol, folders: &Folders, at_end: fn(&Hang, &str)) -> Verdict {
        let on = NamedProtocol { name: protocol.descriptor().name, protocol, settings: &BTreeMap::new() };
        let report = |hang: Hang| {
            let file = folders.keep(&hang.case, std::slice::from_ref(&hang.violation));
            at_end(&hang, &format!("{}: {}\n{file}", hang.case.seed_label(), hang.violation));
            0
        };
        let run = || match self {
            Schedules::Seeded { seeds: 0, .. } => Ok(Verdict::Skipped("it has no seeds".into())),
            Schedules::Seeded { series, liars, seeds } => search(on, series, liars, seeds, folders),
            Schedules::Committed => replay(on, folders),
        };
        with_watchdog(|_| Vec::new(), report, run)
            .unwrap_or_else(|error| Verdict::Failed(printable(&error.to_string())))
    }
}

fn search(
    on: NamedProtocol<'_>,
    series: ScheduleSeries,
    liars: usize,
    seeds: u64,
    folders: &Folders,
) -> Result<Verdict, Box<dyn Error>> {
    // Without determinism, neither a pass nor a finding would mean anything.
    for case in cases_to_repeat(on)? {
        check_repeats(&case, on)?;
    }
    let plan = ScheduleParameters { liars, ..ScheduleParameters::of(&on.protocol.descriptor()) };
    let settings = Settings::default();
    let mut cut_off = Vec::new();
    // Failing seeds can be slow, so the search ends with the first group that has one.
    for seed in (0..seeds).step_by(SEEDS_PER_GROUP as usize) {
        let plan = ScheduleParameters { seed, ..plan };
        let search = Search { name: on.name, protocol: on.protocol, settings: &settings, plan, series };
        let survey = search.run(SEEDS_PER_GROUP.min(seeds - seed))?;
        if !survey.report.findings.is_empty() {
            return explain(&search, on, survey, folders);
        }
        cut_off.extend(survey.undecided);
    }
    let is_rare = series.tolerates_cut_offs(cut_off.len() as u64, seeds) && (cut_off.len() as u64) < seeds;
    match cut_off.first().filter(|_| !is_rare) {
        Some(seed) => Err(format!("no verdict on seed {seed}: {}", Survey::why_undecided()).into()),
        None => Ok(Verdict::Passed),
    }
}

/// Shrinks the first finding of each kind, writes its file, and tells its story.
fn explain(
    search: &Search<'_>,
    on: NamedProtocol<'_>,
    mut survey: Survey,
    folders: &Folders,
) -> Result<Verdict, Box<dyn Error>> {
    let mut lines = Vec::new();
    for index in survey.first_of_each_kind() {
        let FailingSeed { seed, violations, .. } = survey.report.findings[index].clone();
        // An interrupt while it is shrunk must not lose the schedule.
        folders.keep(&search.case(seed), &violations);
        let shrunk = search.shrink(&mut survey, index, ShrinkLimits::USUAL, |_| ())?;
        let ran = shrunk.map(|case| case.run(on).map(|explained| (case, explained))).transpose()?;
        match ran.filter(|(_, explained)| !explained.violations.is_empty()) {
            Some((case, explained)) => {
                lines.push(format!("seed {seed}, shrunk to {}:", case.describe_size()));
                lines.extend(explained.describe(on.name));
                lines.push(folders.keep(&case.with_situations_of(&explained), &explained.violations) + "\n");
            }
            None => {
                lines.push(format!(
                    "seed {seed} does not fail in the same way again, so the adapter is not deterministic:"
                ));
                lines.extend(survey.report.findings[index].violations.iter().map(Violation::to_string));
            }
        }
    }
    Ok(Verdict::Failed(lines.join("\n")))
}

fn check_repeats(case: &Case, on: NamedProtocol<'_>) -> Result<(), Box<dyn Error>> {
    case.first_difference(on)?.map_or(Ok(()), |what| Err(format!("{}: {what}", case.seed_label()).into()))
}

/// Replays the protocol's files. It passes only if each of them has tested what it was written for.
fn replay(on: NamedProtocol<'_>, folders: &Folders) -> Result<Verdict, Box<dyn Error>> {
    let folder = &folders.committed;
    let mut unknown = BTreeSet::new();
    let mut replayed = 0;
    let mut failures = Vec::new();
    let mut untested = Vec::new();
    for path in schedules_in(folder).map_err(|error| format!("{}: {error}", folder.display()))? {
        let case = Case::read(&path)?;
        if case.protocol != on.name {
            unknown.extend(
                Some(printable(&case.protocol)).filter(|name| !folders.protocols.contains(&name.as_str())),
            );
            continue;
        }
        let shown = printable(&path.to_string_lossy());
        let explained = case.run(on).map_err(|error| format!("{shown}: {error}"))?;
        check_repeats(&case, on)?;
        replayed += 1;
        if !explained.violations.is_empty() {
            failures.push(format!("{shown}:\n{}", explained.describe(on.name).join("\n")));
        } else if explained.is_cut_off {
            failures.push(format!("{shown}: no verdict: {}", Survey::why_undecided()));
        } else if case.has_restarts() && on.protocol.descriptor().particulars.never_restarts {
            untested.push(format!("{shown} restarts replicas, which the adapter rules out"));
        } else if let Some(difference) = &explained.other_situation {
            untested.push(format!(
                "{shown} passes, but no longer reaches its situation: {difference}. If it still finds its bug, replace its \
                 situations with these:\n{}",
                explained.situation_lines(&case).join("\n")
            ));
        }
    }
    if !unknown.is_empty() {
        untested.push(format!(
            "this test has no protocol for the files of {}",
            Vec::from_iter(unknown).join(", ")
        ));
    }
    Ok(match replayed {
        _ if !failures.is_empty() => Verdict::Failed(failures.join("\n\n")),
        _ if !untested.is_empty() => Verdict::Skipped(untested.join("\n")),
        0 => Verdict::Skipped(format!("{COMMITTED} has no schedule of {}", on.name)),
        _ => Verdict::Passed,
    })
}

impl Folders {
    /// Returns the nearest `ci/schedules` from the package's folder up to the top of its repository, or else the package's own,
    /// and the folder in which `explore` keeps its findings.
    pub(crate) fn of_this_test(protocols: Vec<&'static str>) -> Folders {
        let package = std::env::current_dir().unwrap_or_default();
        let top = package.ancestors().position(|folder| folder.join(".git").exists()).unwrap_or(0);
        let mut committed = package.ancestors().take(top + 1).map(|folder| folder.join(COMMITTED));
        // A test's program is in `PROFILE/deps` of cargo's target folder.
        let program = std::env::current_exe().unwrap_or_default();
        let usual_home = program.ancestors().nth(3).unwrap_or(Path::new("target")).join("consensus-bench");
        let home = std::env::var_os("CONSENSUS_BENCH_HOME").filter(|home| !home.is_empty());
        Folders {
            committed: committed.find(|folder| folder.is_dir()).unwrap_or_else(|| package.join(COMMITTED)),
            findings: home.map_or(usual_home, PathBuf::from).join(FINDINGS),
            protocols,
        }
    }

    /// Writes a failing schedule, and returns the lines that say how to keep it.
    fn keep(&self, case: &Case, violations: &[Violation]) -> String {
        let path = case.path_in(&self.findings);
        if let Err(error) = case.write(&path, violations) {
            return format!("its schedule was not written: {error}");
        }
        let [path, kept] = [&path, &self.committed].map(|path| printable(&as_typed(&path.to_string_lossy())));
        format!("schedule: {path}\nto keep it as a regression test: mkdir -p {kept} && cp {path} {kept}")
    }
}

#[cfg(test)]
mod tests;
