//! A schedule with its protocol and its settings: what a file of a finding holds, and what becomes of it when it runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_data::output::printable;
use consensus_bench_data::text;
use consensus_bench_run::suite::Registration;
use protocol_core::simulation::Trace;
use protocol_core::{Descriptor, LaunchError, Settings, check_size};

use super::history::{Linked, linked};
use super::memory::GROWS;
use super::outcome::{ExploreError, Violation};
use super::page::page;
use super::run::{Ran, run_watched};
use super::running::Named;
use super::situation::{self, MOST_SITUATIONS, Situation};
use super::story::Story;
use super::timeline::Timeline;
use super::watch::{MOST_ENTRIES, Watch};

/// The extension of the files of schedules.
pub const EXTENSION: &str = "schedule";
/// The folder of the home in which findings are written.
pub const FINDINGS: &str = "findings";
/// The largest file that is read: a million lines.
const LARGEST_BYTES: u64 = 32 << 20;

/// One run of one protocol, complete.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The name of the protocol that it was found on.
    pub protocol: String,
    /// The settings that were given, and those that were drawn.
    pub(super) settings: BTreeMap<String, f64>,
    pub(super) timeline: Timeline,
    /// The situations that its faults met when it violated a guarantee, in their order.
    pub(super) situations: Vec<Situation>,
}

/// What came of a case.
pub struct Explained {
    /// The first violation of each promise; none is a pass, unless the run was cut off.
    pub violations: Vec<Violation>,
    /// Whether it reached the limit of events.
    pub is_cut_off: bool,
    /// The first difference from the situations that the case has recorded, if it passed.
    pub other_situation: Option<String>,
    situations: Vec<Situation>,
    history: Vec<Linked>,
    story: Option<Story>,
}

/// The files that explain a violation.
pub struct Written {
    /// The page with the diagram.
    pub diagram: PathBuf,
    /// Every step, as text.
    pub trace: PathBuf,
}

impl Case {
    pub(super) fn of(name: &str, protocol: &Descriptor, given: &Settings, mut timeline: Timeline) -> Case {
        let settings = timeline.settings(protocol, given).values().clone();
        timeline.variation.iter_mut().for_each(|variation| variation.settings.clear());
        Case { protocol: name.into(), settings, timeline, situations: Vec::new() }
    }

    /// Returns the case with the situations that its faults met in a run.
    pub fn with_situations_of(self, run: &Explained) -> Case {
        Case { situations: run.situations.clone(), ..self }
    }

    pub(super) fn into_parts(self) -> Named {
        (self.protocol, self.settings, self.timeline)
    }

    /// Reads a file. An error is one line that names it.
    pub fn read(path: &Path) -> Result<Case, String> {
        let read = || match path.metadata().is_ok_and(|file| file.len() > LARGEST_BYTES) {
            true => Err(format!("it is larger than the limit of {} MiB", LARGEST_BYTES >> 20)),
            false => Case::parse(&text::read(path).map_err(|error| error.to_string())?),
        };
        read().map_err(|why| printable(&format!("{}: {why}", path.display())))
    }

    /// Where its file is written, given the folder of findings.
    pub fn path_in(&self, folder: &Path) -> PathBuf {
        let name = self.protocol.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        folder.join(format!("{name}-{}.{EXTENSION}", self.seed_in_words().replace(['_', '='], "-")))
    }

    /// Returns its series and its seed, as in `wide_seed=7`.
    pub fn seed_in_words(&self) -> String {
        let series = match &self.timeline.variation {
            Some(variation) if variation.is_wide => "wide_",
            Some(_) => "varied_",
            None => "",
        };
        format!("{series}seed={}", self.timeline.seed)
    }

    /// Writes its file, under a comment that says what it breaks.
    pub fn write(&self, path: &Path, violations: &[Violation]) -> Result<(), FileError> {
        let comment = violations.iter().take(1).map(|violation| format!("# {violation}\n"));
        write_in_new_folder(path, &String::from_iter(comment.chain([self.text()])))
    }

    /// The size of its cluster, and the settings that were given or drawn.
    pub(super) fn cluster(&self) -> (usize, BTreeMap<String, f64>) {
        (self.timeline.replicas, self.settings.clone())
    }

    /// How many faults and commands it has.
    pub fn counts(&self) -> (usize, usize) {
        (self.timeline.events.len() + self.timeline.strikes.len(), self.timeline.commands_us.len())
    }

    /// Runs it once. The protocol's own settings replace those of the case.
    pub fn run(&self, on: &Registration) -> Result<Explained, ExploreError> {
        let (ran, watch) = self.run_under(Watch::with_history(), on, None)?;
        let history = linked(watch.history.unwrap_or_default());
        // A long run is not watched.
        let story = ran
            .outcome
            .violations
            .first()
            .filter(|first| !first.what.starts_with(GROWS))
            .map(|first| Story::of(&history, first.promise, &watch.blame));
        let situations = Vec::from_iter(watch.situations.iter().map(|(_, one)| *one).take(MOST_SITUATIONS));
        let (violations, is_cut_off) = (ran.outcome.violations, ran.is_cut_off);
        // Another protocol meets other situations anyway.
        let other_situation = situation::first_difference(&self.situations, &situations)
            .filter(|_| violations.is_empty() && on.name == self.protocol);
        Ok(Explained { violations, is_cut_off, other_situation, situations, history, story })
    }

    /// Runs it once, and returns all inputs and effects of its replicas.
    pub(super) fn trace(&self, on: &Registration) -> Result<Trace, ExploreError> {
        let trace = Trace::default();
        self.run_under(Watch::for_violations(), on, Some(&trace)).map(|_| trace.clone())
    }

    fn run_under(
        &self,
        watch: Watch,
        on: &Registration,
        trace: Option<&Trace>,
    ) -> Result<(Ran, Watch), ExploreError> {
        let descriptor = on.protocol.descriptor();
        check_size(&descriptor, self.timeline.replicas)?;
        let settings = self.settings.clone().into_iter().chain(on.settings.clone()).collect();
        let settings = Settings::checked(settings, &descriptor)?;
        let has_behaviours = !descriptor.particulars.behaviours.is_empty();
        self.check_byzantine(if has_behaviours {
            (descriptor.tolerates)(self.timeline.replicas, &settings)
        } else {
            0
        })?;
        let mut watch =
            watch.of_schedule(|| (on.name.clone(), settings.values().clone(), self.timeline.clone()));
        let ran = run_watched(&*on.protocol, &settings, &self.timeline, trace, &mut watch)?;
        Ok((ran, watch))
    }

    fn check_byzantine(&self, tolerated: usize) -> Result<(), LaunchError> {
        match self.timeline.byzantine().len() {
            count if count > tolerated => Err(LaunchError::Settings(format!(
                "the schedule makes {count} replicas Byzantine, but this cluster tolerates {tolerated}"
            ))),
            _ => Ok(()),
        }
    }
}

impl Explained {
    /// The steps that led to the first violation, a line each; none after a pass.
    pub fn story(&self) -> Vec<String> {
        self.story.iter().flat_map(|story| story.lines(&self.history)).map(|(_, line)| line).collect()
    }

    /// Returns the lines that record the first situations of this run, as many as a case has.
    pub(super) fn situation_lines(&self, case: &Case) -> Vec<String> {
        self.situations.iter().take(case.situations.len()).map(Situation::line).collect()
    }

    /// Writes the diagram and the trace of the first violation, under this name with their own extensions. None after a pass.
    pub fn write(&self, case: &Case, beside: &Path) -> Result<Option<Written>, FileError> {
        let Some((story, violation)) = self.story.as_ref().zip(self.violations.first()) else {
            return Ok(None);
        };
        let title = format!("{}: {violation}", case.protocol);
        let written =
            Written { diagram: beside.with_extension("html"), trace: beside.with_extension("trace") };
        let page = page(&title, case.timeline.replicas, &self.history, story, &case.text());
        write_in_new_folder(&written.diagram, &page)?;
        let steps = self.history.iter().map(|entry| format!("{} {}\n", entry.head(), entry.words()));
        let cut = (self.history.len() >= MOST_ENTRIES)
            .then(|| format!("the trace ends after {MOST_ENTRIES} steps\n"));
        write_atomically(
            &written.trace,
            String::from_iter(steps.chain(cut).chain([title + "\n"])).as_bytes(),
        )?;
        Ok(Some(written))
    }
}

fn write_in_new_folder(path: &Path, text: &str) -> Result<(), FileError> {
    // The write says what is wrong with a folder that can't be made.
    path.parent().map(std::fs::create_dir_all);
    write_atomically(path, text.as_bytes())
}
