//! The checks that run schedules of faults: the seeds of `explore`, and the files that the author has committed.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::{Path, PathBuf};

use consensus_bench_common::escape::{as_typed, printable};
use consensus_bench_common::named::NamedProtocol;
use consensus_bench_common::quantity::counted;
use consensus_bench_schedules::{
    COMMITTED, Case, FINDINGS, Hang, ScheduleParameters, ScheduleSeries, Search, ShrinkLimits, Survey,
    Violation, cases_to_repeat, schedules_in, with_watchdog,
};
use protocol_core::{Protocol, Settings};

use crate::conformance::listed::Verdict;

/// The folders of schedule files.
pub(crate) struct Folders {
    committed: PathBuf,
    findings: PathBuf,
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

    /// Runs the schedules. If a replica hangs, `after_hang` gets the verdict, and the process ends.
    pub(crate) fn run(self, protocol: &dyn Protocol, folders: &Folders, after_hang: fn(Verdict)) -> Verdict {
        let on = NamedProtocol { name: protocol.descriptor().name, protocol, settings: &BTreeMap::new() };
        let report = |Hang { case, violation }| {
            let file = folders.keep(&case, std::slice::from_ref(&violation));
            after_hang(Verdict::Failed(format!("{}: {violation}\n{file}", case.seed_label())));
            0
        };
        let run = || match self {
            Schedules::Seeded { seeds: 0, .. } => Ok(Verdict::Skipped("it has no seeds".into())),
            Schedules::Seeded { series, liars, seeds } => search(on, series, liars, seeds, folders),
            Schedules::Committed => replay(on, &folders.committed),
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
    let search =
        Search { name: on.name, protocol: on.protocol, settings: &Settings::default(), plan, series };
    let mut survey = search.run(seeds)?;
    if survey.report.findings.is_empty() {
        let cut_off = &survey.undecided;
        let is_rare =
            series.tolerates_cut_offs(cut_off.len() as u64, seeds) && (cut_off.len() as u64) < seeds;
        return match cut_off.first().filter(|_| !is_rare) {
            Some(seed) => Err(format!("no verdict on seed {seed}: {}", Survey::why_undecided()).into()),
            None => Ok(Verdict::Passed),
        };
    }
    let mut lines =
        vec![format!("{} of {} fail.", survey.report.findings.len(), counted(seeds as usize, "seed"))];
    for index in survey.first_of_each_kind() {
        let shrunk = search.shrink(&mut survey, index, ShrinkLimits::USUAL, |_| ())?;
        let finding = &survey.report.findings[index];
        let Some(case) = shrunk else {
            lines.extend(
                finding.violations.iter().map(|violation| format!("seed {}: {violation}", finding.seed)),
            );
            continue;
        };
        let explained = case.run(on)?;
        lines.push(format!("\nseed {}, shrunk to {}:", finding.seed, case.describe_size()));
        lines.extend(explained.describe(on.name));
        lines.push(folders.keep(&case.with_situations_of(&explained), &explained.violations));
    }
    Ok(Verdict::Failed(lines.join("\n")))
}

fn check_repeats(case: &Case, on: NamedProtocol<'_>) -> Result<(), Box<dyn Error>> {
    case.first_difference(on)?.map_or(Ok(()), |what| Err(format!("{}: {what}", case.seed_label()).into()))
}

fn replay(on: NamedProtocol<'_>, folder: &Path) -> Result<Verdict, Box<dyn Error>> {
    let mut others = BTreeSet::new();
    let mut replayed = 0;
    let mut lines = Vec::new();
    for path in schedules_in(folder).map_err(|error| format!("{}: {error}", folder.display()))? {
        let case = Case::read(&path)?;
        if case.protocol != on.name {
            others.insert(printable(&case.protocol));
            continue;
        }
        let shown = printable(&path.to_string_lossy());
        let explained = case.run(on).map_err(|error| format!("{shown}: {error}"))?;
        check_repeats(&case, on)?;
        replayed += 1;
        if !explained.violations.is_empty() {
            lines.push(format!("{shown}:\n{}", explained.describe(on.name).join("\n")));
        } else if explained.is_cut_off {
            lines.push(format!("{shown}: no verdict: {}", Survey::why_undecided()));
        }
    }
    let others = Vec::from_iter(others).join(", ");
    Ok(match replayed {
        0 if others.is_empty() => Verdict::Skipped(format!("{COMMITTED} has no schedule")),
        0 => Verdict::Skipped(format!("{COMMITTED} has only schedules of {others}")),
        _ if lines.is_empty() => Verdict::Passed,
        _ => Verdict::Failed(lines.join("\n\n")),
    })
}

impl Folders {
    /// Returns the nearest `ci/schedules` from the package's folder up to the top of its repository, or else the package's own,
    /// and the folder in which `explore` keeps its findings.
    pub(crate) fn of_this_test() -> Folders {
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
