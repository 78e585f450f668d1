//! A case: a schedule with its protocol and settings, as stored in the file of a finding, and the result of running it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use consensus_bench_common::escape::printable;
use consensus_bench_common::files::{FileError, write_atomically};
use consensus_bench_common::named::NamedProtocol;
use consensus_bench_common::quantity::counted;
use consensus_bench_common::text;
use protocol_core::simulation::Trace;
use protocol_core::{Descriptor, Fault, LaunchError, Settings, check_size};

use super::event::ScheduleEvent;
use super::history::{LinkedEntry, link_causes};
use super::memory::MEMORY_GROWTH_PREFIX;
use super::outcome::{ExploreError, Violation};

use super::run::{ScheduleResult, run_watched};
use super::running::NamedSchedule;
use super::schedule::{Ending, Schedule};
use super::situation::{self, MAX_SITUATIONS, Situation};
use super::story::Story;
use super::strike::StrikeFault;
use super::watch::Watch;

/// The extension of schedule files.
pub const EXTENSION: &str = "schedule";
/// The folder of a project's committed schedules.
pub const COMMITTED: &str = "ci/schedules";
/// The folder for findings inside the store's home.
pub const FINDINGS: &str = "findings";

/// A schedule with its protocol and settings, which fully describe one run.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The name of the protocol on which the case was found.
    pub protocol: String,
    /// The given settings and the randomly drawn ones.
    pub(super) settings: BTreeMap<String, f64>,
    pub(super) schedule: Schedule,
    /// The state of the cluster before each moment with faults, in the run that violated a guarantee.
    pub(super) situations: Vec<Situation>,
}

/// The result of running a case, with the data that explains it.
pub struct Explained {
    /// The first violation of each guarantee. An empty list is a pass, unless the run was cut off.
    pub violations: Vec<Violation>,
    /// Whether the run reached the event limit.
    pub is_cut_off: bool,
    /// The first difference from the case's recorded situations, if the run passed.
    pub other_situation: Option<String>,
    /// The settings that differ from the defaults.
    settings: BTreeMap<String, f64>,
    /// The ways in which links and clocks were imperfect.
    imperfections: Vec<String>,
    situations: Vec<Situation>,
    /// The steps up to the first violation.
    pub history: Vec<LinkedEntry>,
    /// The steps that explain the first violation.
    pub story: Option<Story>,
}

impl Case {
    pub(super) fn new(name: &str, protocol: &Descriptor, given: &Settings, mut drawn: Schedule) -> Case {
        let settings = drawn.settings(protocol, given).values().clone();
        drawn.variation.iter_mut().for_each(|variation| variation.settings.clear());
        Case { protocol: name.into(), settings, schedule: drawn, situations: Vec::new() }
    }

    /// Returns the case with the situations that were observed in `run`.
    pub fn with_situations_of(self, run: &Explained) -> Case {
        Case { situations: run.situations.clone(), ..self }
    }

    pub(super) fn into_parts(self) -> NamedSchedule {
        (self.protocol, self.settings, self.schedule)
    }

    /// Reads a schedule file. An error is a single line that names the file.
    pub fn read(path: &Path) -> Result<Case, String> {
        let read = || Case::parse(&text::read(path).map_err(|error| error.to_string())?);
        read().map_err(|why| printable(&format!("{}: {why}", path.display())))
    }

    /// Returns the path of the case's file in the given folder of findings.
    pub fn path_in(&self, folder: &Path) -> PathBuf {
        let name = self.protocol.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        folder.join(format!("{name}-{}.{EXTENSION}", self.seed_label().replace(['_', '='], "-")))
    }

    /// Returns the series and the seed, as in `wide_seed=7`.
    pub fn seed_label(&self) -> String {
        let series = match &self.schedule.variation {
            Some(variation) if variation.is_wide => "wide_",
            Some(_) => "varied_",
            None => "",
        };
        format!("{series}seed={}", self.schedule.seed)
    }

    /// Writes the schedule file, with the first violation as a comment at the top.
    pub fn write(&self, path: &Path, violations: &[Violation]) -> Result<(), FileError> {
        let comment = violations.iter().take(1).map(|violation| format!("# {violation}\n"));
        write_in_new_folder(path, &comment.chain([self.to_text()]).collect::<String>())
    }

    /// Returns the cluster size, and the settings that were given or drawn.
    pub fn size_and_settings(&self) -> (usize, BTreeMap<String, f64>) {
        (self.schedule.replicas, self.settings.clone())
    }

    /// Returns whether the schedule restarts a replica in any way.
    pub fn has_restarts(&self) -> bool {
        let Schedule { events, strikes, variation, .. } = &self.schedule;
        let crashes = [StrikeFault::Crash, StrikeFault::Reboot, StrikeFault::RebootAll];
        events.iter().any(|timed| matches!(timed.event, ScheduleEvent::Fault(Fault::Restart(_))))
            || strikes.iter().any(|strike| crashes.contains(&strike.fault))
            || variation
                .as_ref()
                .is_some_and(|variation| variation.restarts_all || variation.tests_durability)
    }

    /// Returns the numbers of faults and commands in words, with the faults that a varied schedule adds by itself.
    pub fn describe_size(&self) -> String {
        let Schedule { events, strikes, commands_us, variation, .. } = &self.schedule;
        let added = [
            (
                variation.as_ref().is_some_and(|one| one.tests_durability),
                "a crash of all replicas if a write is on too few disks",
            ),
            (self.schedule.ending() == Ending::BareMajority, "a time with only a bare majority"),
            (self.schedule.restarts_all(), "a restart of all replicas at the end"),
        ];
        let mut parts: Vec<String> =
            added.iter().filter(|(holds, _)| *holds).map(|(_, what)| what.to_string()).collect();
        let faults = events.len() + strikes.len();
        if faults > 0 || parts.is_empty() {
            parts.insert(0, counted(faults, "fault"));
        }
        format!("{} and {}", parts.join(", "), counted(commands_us.len(), "command"))
    }

    /// Runs the case once. The settings of the protocol override those of the case.
    pub fn run<'a>(&self, on: impl Into<NamedProtocol<'a>>) -> Result<Explained, ExploreError> {
        let on = on.into();
        let (ran, watch) = self.run_with_watch(Watch::with_history(), on, None)?;
        let history = link_causes(watch.history.unwrap_or_default());
        // The long run that measures memory records no history, so memory growth has no story.
        let story = ran
            .outcome
            .violations
            .first()
            .filter(|first| !first.what.starts_with(MEMORY_GROWTH_PREFIX))
            .map(|first| Story::new(&history, first.promise, &watch.blame));
        let situations: Vec<_> = watch.situations.iter().map(|(_, one)| *one).take(MAX_SITUATIONS).collect();
        let violations = ran.outcome.violations;
        let is_cut_off = ran.is_cut_off;
        // Situations are expected to differ on another protocol.
        let other_situation = situation::first_difference(&self.situations, &situations)
            .filter(|_| violations.is_empty() && on.name == self.protocol);
        let tunables = on.protocol.descriptor().tunables;
        let mut settings = self.settings_on(on);
        settings.retain(|name, value| !tunables.iter().any(|one| one.name == name && one.default == *value));
        let imperfections = self.schedule.imperfections();
        Ok(Explained {
            violations,
            is_cut_off,
            other_situation,
            settings,
            imperfections,
            situations,
            history,
            story,
        })
    }

    /// Runs the case once, and returns all inputs and effects of the replicas.
    pub fn trace(&self, on: NamedProtocol<'_>) -> Result<Trace, ExploreError> {
        let trace = Trace::default();
        self.run_with_watch(Watch::for_violations(), on, Some(&trace)).map(|_| trace.clone())
    }

    fn run_with_watch(
        &self,
        watch: Watch,
        on: NamedProtocol<'_>,
        trace: Option<&Trace>,
    ) -> Result<(ScheduleResult, Watch), ExploreError> {
        let descriptor = on.protocol.descriptor();
        check_size(&descriptor, self.schedule.replicas)?;
        let settings = Settings::checked(self.settings_on(on), &descriptor)?;
        let has_behaviours = !descriptor.particulars.behaviours.is_empty();
        self.check_byzantine(if has_behaviours {
            (descriptor.tolerates)(self.schedule.replicas, &settings)
        } else {
            0
        })?;
        let mut watch =
            watch.with_hang_detection(|| (on.name.into(), settings.values().clone(), self.schedule.clone()));
        let ran = run_watched(on.protocol, &settings, &self.schedule, trace, &mut watch)?;
        Ok((ran, watch))
    }

    fn settings_on(&self, on: NamedProtocol<'_>) -> BTreeMap<String, f64> {
        self.settings.clone().into_iter().chain(on.settings.clone()).collect()
    }

    fn check_byzantine(&self, tolerated: usize) -> Result<(), LaunchError> {
        match self.schedule.byzantine().len() {
            count if count > tolerated => Err(LaunchError::Settings(format!(
                "the schedule makes {count} replicas Byzantine, but this cluster tolerates {tolerated}"
            ))),
            _ => Ok(()),
        }
    }
}

impl Explained {
    /// Returns the sentences that say what went wrong, or `None` after a pass.
    pub fn headline(&self, protocol: &str) -> Option<String> {
        let (first, later) = self.violations.split_first()?;
        let what = match self.story.as_ref().and_then(|story| story.describe_stale_read(&self.history)) {
            Some(read) => format!("returned a stale value: {read}"),
            // The other clauses follow from the first.
            None => format!("{}: {}", first.promise.violated_by(), first.what.split("; ").next()?),
        };
        let others: String = later
            .iter()
            .map(|later| match later.promise.is_guarantee() {
                true => format!(" It also violates {}.", later.promise.name()),
                false => " A replica then failed.".into(),
            })
            .collect();
        let settings = self.settings.iter().map(|(name, value)| format!("{name}={value}"));
        let conditions: Vec<String> = settings.chain(self.imperfections.iter().cloned()).collect();
        let conditions = match conditions.is_empty() {
            true => String::new(),
            false => format!(" It ran with {}.", conditions.join(", ")),
        };
        Some(printable(&format!("{protocol} {}.{others}{conditions}", what.trim_end_matches('.'))))
    }

    /// Returns the steps that led to the first violation, one per line. The list is empty after a pass.
    pub fn story(&self) -> Vec<String> {
        self.story.iter().flat_map(|story| story.lines(&self.history)).map(|(_, line)| line).collect()
    }

    /// Returns the headline, the story and the violations, one per line.
    pub fn describe(&self, protocol: &str) -> Vec<String> {
        let violations = self.violations.iter().map(|one| {
            format!("{}: {one}", if one.promise.is_guarantee() { "violation" } else { "failure" })
        });
        self.headline(protocol).into_iter().chain(self.story()).chain(violations).collect()
    }

    /// Returns the file lines for the first situations of this run, at most as many as `case` has.
    pub fn situation_lines(&self, case: &Case) -> Vec<String> {
        self.situations.iter().take(case.situations.len()).map(Situation::line).collect()
    }
}

/// Writes a file, and makes its folder.
pub fn write_in_new_folder(path: &Path, text: &str) -> Result<(), FileError> {
    // If the folder cannot be created, the write reports the error.
    path.parent().map(std::fs::create_dir_all);
    write_atomically(path, text.as_bytes())
}

/// Returns the schedule files in a folder and its subfolders, in the order of their names.
pub fn schedules_in(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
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
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::RESTART_SENTENCE;

    fn case(lines: &str) -> Case {
        Case::parse(&format!("format 1\nprotocol a\nreplicas 3\n{lines}\n1 ms command\n9 ms all faults end"))
            .unwrap()
    }

    #[test]
    fn the_size_has_the_faults_of_the_ending() {
        assert_eq!(case("").describe_size(), "0 faults and 1 command");
        assert_eq!(
            case(RESTART_SENTENCE).describe_size(),
            "a restart of all replicas at the end and 1 command"
        );
    }

    #[test]
    fn only_imperfect_links_and_clocks_are_named() {
        assert_eq!(case("").schedule.imperfections(), [""; 0]);
        let lines = "links lose 0 % and repeat 12 %\nlinks reorder\nthe clock of 1 is off by -40000 ppm";
        assert_eq!(
            case(lines).schedule.imperfections(),
            [
                "links that repeat 12 % of the messages and reorder messages",
                "clocks that are off by up to 4 %"
            ]
        );
    }
}
