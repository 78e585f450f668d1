//! One run from start to end: its folder, its results on disk while it goes on, its tables, and the
//! baseline that it saves or compares with.

mod baseline;
mod compared;
mod doubled;
mod ending;
mod overview;
mod pace;
mod profiles;
mod trials;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use consensus_bench_data::analysis::analysis_of;
use consensus_bench_data::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE, print_violations};
use consensus_bench_data::machine;
use consensus_bench_data::output::{printable, say, why_lost};
use consensus_bench_data::plan::{Plan, PlannedRun, RecordedRows, RunPlans};
use consensus_bench_data::results::{Knob, Manifest, Outcome, RunResults, SCHEMA_VERSION};
use consensus_bench_data::row::Row;
use consensus_bench_data::store::{
    RunFolder, SaveReport, Store, StoreError, check_name, git_commit, note_program,
};
use consensus_bench_data::topology;
use consensus_bench_gate::life::run_with_fresh_lives;
use consensus_bench_history::{History, Retention};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{Line, Progress, Verbosity};
use consensus_bench_load::quantity::counted;
use consensus_bench_run::hooks;
use consensus_bench_run::job::{Admission, Job};
use consensus_bench_run::run::Pair;
use overview::Overview;
use pace::Pace;
use protocol_core::Descriptor;
use thiserror::Error;

use crate::call::Call;
use crate::place::typed_arguments;

/// Why a run did not start.
#[derive(Debug, Error)]
pub enum SessionError {
    /// The baseline to compare with, or the name to save under, is not usable.
    #[error(transparent)]
    Baseline(StoreError),
    /// The run's folder can't be made.
    #[error(transparent)]
    Folder(StoreError),
}

/// What a run does with baselines.
#[derive(Clone, Debug, Default)]
pub struct Baselines {
    /// Keep the results under this name.
    pub save: Option<String>,
    /// Compare with the results of this name.
    pub compare: Option<String>,
    /// A baseline that is missing is not an error.
    pub lenient: bool,
}

/// How a run ends on standard output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Report {
    /// Tables.
    #[default]
    Tables,
    /// The results as one JSON document, and nothing else.
    Json,
}

/// How a run behaves, beside what it measures.
#[derive(Clone, Debug, Default)]
pub struct SessionOptions {
    /// What it does with baselines.
    pub baselines: Baselines,
    /// How much it says while it goes on.
    pub verbosity: Verbosity,
    /// How it ends.
    pub report: Report,
    /// How its results are kept in the history; none keeps them out, as for a mere test.
    pub history: Option<Retention>,
    /// The `cargo bench` that it is a part of, whose targets share one page.
    pub call: Option<Call>,
    /// A mere test, whose numbers are worth no page, and no place among the runs.
    pub is_test: bool,
}

/// A run in progress.
pub struct Session {
    store: Store,
    /// Made with the first pair: a target that only lists leaves nothing behind.
    folder: Option<RunFolder>,
    history: Option<History>,
    label: String,
    options: SessionOptions,
    baseline: Option<RecordedRows>,
    /// Whether the run began with a baseline, which its comparison takes.
    has_baseline: bool,
    results: RunResults,
    plans: RunPlans,
    pace: Pace,
    /// What advice knows of the protocols that ran, by name.
    descriptors: BTreeMap<String, Descriptor>,
    /// Every table is printed, and not only what a reader looks for first.
    details: bool,
    /// A regression against the baseline has its own exit code.
    fails_on_regression: bool,
    /// A comparison in which nothing got a verdict is a failure.
    needs_a_verdict: bool,
    /// Every row is run again with each of these doubled.
    knobs: Vec<Knob>,
    /// The parts that only the overview has.
    overview: Option<Overview>,
    /// The number of rows whose tables are printed, and the notes that those tables had.
    shown: usize,
    said: BTreeSet<String>,
    stopped: bool,
    worst: u8,
}

impl Session {
    /// Starts a run called `label`; finds the baseline to compare with before anything is measured.
    pub fn start(label: &str, options: SessionOptions) -> Result<Session, SessionError> {
        let baselines = &options.baselines;
        let machine = machine::describe();
        let store = Store::from_environment(&machine.fingerprint);
        if let Some(name) = &baselines.save {
            check_name(name).map_err(SessionError::Baseline)?;
        }
        let baseline = match baselines.compare.as_deref().map(|name| store.baseline_rows(name)) {
            None => None,
            Some(Ok(recorded)) => Some(recorded),
            Some(Err(error @ StoreError::UnknownBaseline { .. })) if baselines.lenient => {
                eprintln!("nothing is compared: {error}");
                None
            }
            Some(Err(error)) => return Err(SessionError::Baseline(error)),
        };
        let results = RunResults {
            schema_version: SCHEMA_VERSION,
            run_id: String::new(),
            started_unix_s: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs()),
            complete: false,
            manifest: Manifest {
                harness_version: env!("CARGO_PKG_VERSION").into(),
                commit: git_commit(),
                command: command_line(),
                machine,
                client_placement: "with the leader: latency holds no hop between client and replica".into(),
                topologies: BTreeMap::new(),
            },
            results: Vec::new(),
            analysis: None,
        };
        Ok(Session {
            store,
            folder: None,
            history: None,
            label: label.into(),
            options,
            has_baseline: baseline.is_some(),
            baseline,
            results,
            plans: RunPlans::default(),
            pace: Pace::start(),
            descriptors: BTreeMap::new(),
            details: false,
            fails_on_regression: false,
            needs_a_verdict: false,
            knobs: Vec::new(),
            overview: None,
            shown: 0,
            said: BTreeSet::new(),
            stopped: false,
            worst: EXIT_OK,
        })
    }

    /// Prints every table at the end, or only a small one for each scenario.
    pub(crate) fn with_details(self, details: bool) -> Session {
        Session { details, ..self }
    }

    /// Runs pairs one after the other, whatever becomes of each, until the run is stopped.
    pub fn run_all(&mut self, pairs: &[Pair]) {
        for pair in pairs {
            if self.is_over() {
                break;
            }
            self.run(&pair.id(), pair);
        }
    }

    /// Whether nothing more is to run: someone interrupted the run, or a hook stopped it.
    pub fn is_over(&self) -> bool {
        self.stopped || interrupt::requested()
    }

    /// Runs one pair, and puts its result into the history at once. The results so far are on disk then too, unless
    /// writing them would take too much of the run's time. A pair that can't run is refused in a line, and has no result.
    pub fn run(&mut self, id: &str, pair: &Pair) {
        let admission = Admission::of([(id.into(), pair.clone().into())], &self.store.home);
        self.note_refusals(&admission);
        admission.admitted.iter().for_each(|(id, job)| self.run_job(id, job));
    }

    /// Says what does not run. What would not fit this machine fails the run, as its numbers are missing.
    fn note_refusals(&mut self, admission: &Admission) {
        admission.refusals().iter().for_each(|line| eprintln!("{}", printable(line)));
        self.plans.refused.extend(admission.refused.iter().cloned());
        if admission.exceeds_machine {
            self.worst = self.worst.max(EXIT_USAGE);
        }
    }

    /// The job under a load that suits its protocol, or under that of the baseline.
    pub(crate) fn scaled(&self, job: Job, plan: &Plan) -> Job {
        let rows = self.baseline.iter().flat_map(|baseline| &baseline.runs).flat_map(|run| &run.rows);
        let mut earlier =
            rows.filter(|row| row.protocol == job.pair.name && row.scenario.name == plan.scenario.name);
        let earlier = earlier.next_back().map(|row| &row.scenario);
        job.scaled(plan, earlier, &self.store.home)
    }

    /// Where logs and results will be.
    pub(crate) fn home(&self) -> &Path {
        &self.store.home
    }

    fn run_job(&mut self, id: &str, job: &Job) {
        let pair = &job.pair;
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(id, &error.to_string()),
        };
        if let Err(error) = hooks::before(pair, &folder.path) {
            self.stopped = true;
            return self.failed(id, &format!("{error}\nnothing more runs"));
        }
        self.keep_topologies(job);
        let progress = Progress::default();
        let line = Line::show(id, &progress, self.options.verbosity);
        let row = run_with_fresh_lives(job, &folder.path, &progress);
        drop(line);
        self.enter(id, job, &folder, row);
    }

    /// Takes in what a pair came to.
    fn enter(&mut self, id: &str, job: &Job, folder: &RunFolder, mut row: Row) {
        let pair = &job.pair;
        self.double(id, job, folder, &mut row);
        self.plans.enter(&row);
        let result = &row.result;
        match &result.outcome {
            Outcome::Unsafe => {
                print_violations(id, &result.safety.violations);
                self.worst = EXIT_UNSAFE;
            }
            Outcome::Failed { reason } => self.failed(id, reason),
            Outcome::Completed | Outcome::Interrupted => {}
        }
        if result.phases.iter().any(|phase| phase.histograms.is_empty()) {
            self.failed(id, "its numbers are kept, but not all of its histograms, see above");
        }
        self.results.results.push(result.clone());
        self.descriptors.insert(pair.name.clone(), pair.protocol.descriptor());
        // Hooks are given the path of the results.
        if self.pace.is_due() || !pair.scenario.hooks.post.is_empty() {
            self.write(id, folder);
        }
        self.remember(id, &row);
        if let Err(error) = hooks::after(pair, &folder.path, &folder.results_path(), result) {
            self.failed(id, &error.to_string());
        }
    }

    /// Keeps the topologies of files of one's own: such a file may change, or stay on this machine.
    fn keep_topologies(&mut self, job: &Job) {
        for name in job.work.topologies() {
            // One that can't be read fails its pair, which says so.
            if topology::built_in(name).is_err()
                && let Ok(read) = topology::resolve(name)
            {
                self.results.manifest.topologies.insert(name.into(), read);
            }
        }
    }

    /// Adds a result to the history. A history that can't be written fails the run, but loses nothing
    /// else.
    fn remember(&mut self, id: &str, row: &Row) {
        let Some(retention) = self.options.history.clone() else { return };
        if self.history.is_none() {
            match History::open(&self.store.history_path()) {
                Ok(history) => self.history = Some(history),
                Err(error) => {
                    // Said once, not for every pair.
                    self.options.history = None;
                    return self.failed("history", &error.to_string());
                }
            }
        }
        let recorded =
            self.history.as_mut().map(|history| history.record_row(&self.results, row, &retention));
        if let Some(Err(error)) = recorded {
            self.failed(id, &format!("history: {error}"));
        }
    }

    /// Notes that something did not run.
    pub fn failed(&mut self, id: &str, reason: &str) {
        eprintln!("FAILED {id}: {reason}");
        self.worst = self.worst.max(EXIT_TOOL);
    }

    /// The results so far.
    pub fn results(&self) -> &RunResults {
        &self.results
    }

    /// The rows so far.
    pub(crate) fn rows(&self) -> Vec<Row> {
        self.plans.rows(&self.results)
    }

    /// Ends the run: final results on disk, tables, baselines. Returns the exit code.
    pub fn finish(mut self) -> u8 {
        let mut reported = None;
        if let Some(folder) = self.folder.clone() {
            self.results.complete = !self.is_over();
            self.results.analysis = Some(analysis_of(&self.rows()));
            self.write("results", &folder);
            if self.details || !self.only_compares() {
                self.show(&folder);
            }
            self.use_baselines();
            self.advise(&folder);
            if !self.options.is_test {
                reported = self.report(&folder);
            }
        } else if self.only_compares() {
            self.use_baselines();
        }
        if !self.only_compares() {
            self.tell(reported);
        }
        if let Some(why) = why_lost() {
            self.failed("standard output", why);
        }
        if interrupt::requested() {
            return self.worst.max(interrupt::EXIT_INTERRUPTED);
        }
        self.worst
    }

    fn folder(&mut self) -> Result<RunFolder, StoreError> {
        if let Some(folder) = &self.folder {
            return Ok(folder.clone());
        }
        let folder = match self.options.is_test {
            true => self.store.create_test(&self.label)?,
            false => {
                let folder = self.store.create_run(&self.label)?;
                note_program(&folder.path);
                folder
            }
        };
        self.results.run_id.clone_from(&folder.id);
        self.folder = Some(folder.clone());
        Ok(folder)
    }

    fn planned(&self) -> PlannedRun<'_> {
        PlannedRun { run: &self.results, plans: &self.plans }
    }

    fn write(&mut self, id: &str, folder: &RunFolder) {
        let begin = Instant::now();
        if let Err(error) = self.planned().write(&folder.results_path()) {
            self.failed(id, &error.to_string());
        }
        self.pace.written_since(begin);
    }
}

/// Tells what a baseline now holds, and what it could not take.
pub(crate) fn print_saved(name: &str, report: &SaveReport) {
    say!("baseline `{name}`: {} saved", counted(report.saved.len(), "row"));
    for row in &report.not_saved {
        say!("baseline `{name}`: {} not saved: {}", row.row, row.reason);
    }
}

/// The command, with the program's name but not its folder: results travel to other machines.
fn command_line() -> Vec<String> {
    let program = std::env::args().next().unwrap_or_default();
    let name = Path::new(&program).file_name().unwrap_or_default().to_string_lossy().into_owned();
    std::iter::once(name).chain(typed_arguments()).collect()
}
