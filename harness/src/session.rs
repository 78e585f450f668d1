//! A session manages one run from start to end: it creates the run's folder, writes intermediate results, prints the
//! tables, and saves or compares with a baseline.

mod baseline;
mod compared;
mod doubled;
mod ending;
mod extra_error;
mod growth;
mod overview;
mod pace;
mod profiles;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

pub(crate) use baseline::{check_policy, fails_by_variable};
use consensus_bench_compare::pairing::RuleOverrides;
use consensus_bench_compare::timings::fresh_life::run_with_fresh_lives;
use consensus_bench_data::analysis::analysis_of;
use consensus_bench_data::escape::printable;
use consensus_bench_data::files::write_results;
use consensus_bench_data::results::{
    Build, Knob, Manifest, Outcome, RunResults, SCHEMA_VERSION, ScenarioResult, client_placement_of,
};
use consensus_bench_data::scenario::{Scenario, Work};
use consensus_bench_data::{machine, topology};
use consensus_bench_history::{History, Retention};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{Steps, Verbosity};
use consensus_bench_load::quantity::counted;
use consensus_bench_process::exit::{
    EXIT_OK, EXIT_REGRESSION, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE, print_violations, unless_interrupted,
};
use consensus_bench_process::output::{has_failed, note, say};
use consensus_bench_run::admission::Admission;
use consensus_bench_run::estimate_capacity;
use consensus_bench_run::hooks::{self, SetUpFailure};
use consensus_bench_run::job::Job;
use consensus_bench_run::place::typed_arguments;
use consensus_bench_run::settle::scaled_job_of;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_run::waits;
use consensus_bench_run::workloads::{CodePath, protocol_of};
use consensus_bench_store::{
    NamedRuns, RunFolder, SaveReport, Store, StoreError, check_name, git_commit, note_program, own_features,
};
use consensus_bench_table::Table;
use overview::Overview;
use pace::WriteThrottle;
use protocol_core::Descriptor;
pub(crate) use steps::Agenda;

use crate::call::Call;

/// The baselines that a run saves or compares with.
#[derive(Clone, Debug, Default)]
pub struct Baselines {
    /// The name under which the results are saved.
    pub save: Option<String>,
    /// The name of the baseline to compare with.
    pub compare: Option<String>,
    /// Whether a missing baseline is tolerated.
    pub lenient: bool,
}

/// The format of a run's results on standard output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Report {
    /// Tables for people to read.
    #[default]
    Tables,
    /// The results as one JSON document, and nothing else.
    Json,
}

/// The options of a run that do not affect what is measured.
#[derive(Clone, Debug, Default)]
pub struct SessionOptions {
    /// The baselines to save or compare with.
    pub baselines: Baselines,
    /// The amount of progress output.
    pub verbosity: Verbosity,
    /// The format of the results.
    pub report: Report,
    /// The retention of the results in the history, or `None` to leave them out, as for a test run.
    pub history: Option<Retention>,
    /// The `cargo bench` invocation that this run belongs to. Its targets share one HTML report.
    pub call: Option<Call>,
    /// Whether this is only a test run, which gets no HTML report and is not listed among the runs.
    pub is_test: bool,
}

/// What Criterion's flags ask of a run, beyond its options.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Preferences {
    /// Whether the summary has colours, or `None` to decide by the terminal.
    pub(crate) colours: Option<bool>,
    /// Whether no HTML is written.
    pub(crate) has_no_pages: bool,
    pub(crate) rules: RuleOverrides,
}

/// A run in progress.
pub struct Session {
    store: Store,
    /// The run's folder. It is created for the first job, so that a target that only lists benchmarks leaves no files.
    folder: Option<RunFolder>,
    history: Option<History>,
    label: String,
    options: SessionOptions,
    baseline: Option<NamedRuns>,
    /// Whether the run started with a baseline. The comparison takes the value out of `baseline`.
    has_baseline: bool,
    /// The baseline that is compared in place of this run, which then measures nothing.
    loaded: Option<NamedRuns>,
    preferences: Preferences,
    run: RunResults,
    throttle: WriteThrottle,
    /// Whether the results have changed since they were written.
    has_unwritten_rows: bool,
    /// The descriptors of the protocols that ran, by name, for the advice.
    descriptors: BTreeMap<String, Descriptor>,
    /// The protocols of the program.
    suite: Suite,
    /// Whether every table is printed, instead of only the short ones.
    details: bool,
    /// Whether a regression against the baseline sets the exit code.
    fails_on_regression: bool,
    /// Whether the comparison with a baseline found anything worse.
    has_regressed: bool,
    /// Whether the rows are measured only for baselines, and so get neither tables nor a summary.
    hides_rows: bool,
    /// The knobs to double. Every row is run again for each knob.
    knobs: Vec<Knob>,
    /// The state of the overview, or `None` in other runs.
    overview: Option<Overview>,
    /// The number of rows whose tables have been printed, and the notes that were printed with those tables.
    shown_rows: usize,
    printed_notes: BTreeSet<String>,
    /// The workloads whose growth is measured at the end.
    wanted_growth: Vec<(&'static CodePath, Registration)>,
    /// The steps, which are unknown unless they were announced.
    steps: Steps,
    /// The index page of Criterion's report, which the run's page links to.
    pub(crate) criterion: Option<PathBuf>,
    /// Criterion's times of the workloads, which the page of their growth begins with.
    pub(crate) workload_times: Option<Table>,
    stopped: bool,
    exit_code: u8,
}

impl Session {
    /// Starts a run called `label`. The baseline to compare with is loaded now, before anything is measured.
    pub fn start(label: &str, options: SessionOptions) -> Result<Session, StoreError> {
        let baselines = &options.baselines;
        let machine = machine::describe();
        let store = Store::from_environment(&machine.fingerprint);
        if let Some(name) = &baselines.save {
            check_name(name)?;
        }
        let baseline = match baselines.compare.as_deref().map(|name| store.load_baseline(name)) {
            None => None,
            Some(Ok(recorded)) => Some(recorded),
            Some(Err(error @ StoreError::UnknownBaseline { .. })) if baselines.lenient => {
                note!("nothing is compared: {error}");
                None
            }
            Some(Err(error)) => return Err(error),
        };
        let run = RunResults {
            schema_version: SCHEMA_VERSION,
            run_id: String::new(),
            started_unix_s: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs()),
            complete: false,
            manifest: Manifest {
                harness_version: env!("CARGO_PKG_VERSION").into(),
                commit: git_commit(),
                command: command_line(),
                machine,
                client_placement: String::new(),
                topologies: BTreeMap::new(),
            },
            results: Vec::new(),
            analysis: None,
            refused: Vec::new(),
            build: Some(Build::of_this_program()),
        };
        Ok(Session {
            store,
            folder: None,
            history: None,
            label: label.into(),
            steps: Steps::unknown(options.verbosity),
            options,
            has_baseline: baseline.is_some(),
            baseline,
            loaded: None,
            preferences: Preferences::default(),
            run,
            throttle: WriteThrottle::start(),
            has_unwritten_rows: false,
            descriptors: BTreeMap::new(),
            suite: Suite::default(),
            details: false,
            fails_on_regression: false,
            has_regressed: false,
            hides_rows: false,
            knobs: Vec::new(),
            overview: None,
            shown_rows: 0,
            printed_notes: BTreeSet::new(),
            wanted_growth: Vec::new(),
            criterion: None,
            workload_times: None,
            stopped: false,
            exit_code: EXIT_OK,
        })
    }

    /// Sets whether every table is printed at the end, instead of one short table for each scenario.
    pub(crate) fn with_details(self, details: bool) -> Session {
        Session { details, ..self }
    }

    /// Sets whether the rows are measured only for baselines.
    pub(crate) fn with_hidden_rows(self, hides_rows: bool) -> Session {
        Session { hides_rows, ..self }
    }

    fn shows_rows(&self) -> bool {
        !self.hides_rows && !self.only_compares()
    }

    pub(crate) fn with_preferences(self, preferences: Preferences) -> Session {
        Session { preferences, ..self }
    }

    /// Returns whether the run was interrupted or stopped by a hook.
    pub fn is_over(&self) -> bool {
        self.stopped || interrupt::requested()
    }

    /// Prints and records the refused jobs. A job that is too large for this machine fails the run, because its numbers
    /// are missing. Limits without effect get a note.
    fn record_refusals(&mut self, admission: &Admission) {
        let unused: BTreeSet<String> =
            admission.admitted.iter().filter_map(|(_, job)| job.unused_limit_note()).collect();
        unused.iter().for_each(|line| note!("{}", printable(line)));
        admission.refusals().iter().for_each(|line| note!("{}", printable(line)));
        self.run.refused.extend(admission.refused.iter().cloned());
        if admission.exceeds_machine {
            self.exit_code = self.exit_code.max(EXIT_USAGE);
        }
    }

    /// Creates a job whose load is scaled to suit its protocol, or is the load that the baseline used.
    pub(crate) fn scaled_job(&self, protocol: &Registration, scenario: &Scenario) -> Job {
        let rows = self.baseline.iter().flat_map(|baseline| &baseline.runs).flat_map(|run| &run.results);
        let mut earlier =
            rows.filter(|row| row.protocol == protocol.name && row.scenario.name == scenario.name);
        // A cluster that fails its probe fails again in the run, which reports the reason.
        let estimate = |job: &Job, enough_per_s| estimate_capacity(job, enough_per_s, &self.store.home).ok();
        scaled_job_of(protocol, scenario, earlier.next_back().map(|row| &row.scenario), estimate)
    }

    pub(crate) fn steps(&self) -> &Steps {
        &self.steps
    }

    /// Returns the folder for logs and results.
    pub(crate) fn home(&self) -> &Path {
        &self.store.home
    }

    fn run_job(&mut self, id: &str, job: &Job) {
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(id, &error.to_string()),
        };
        if let Err(failure) = hooks::before(job, &folder.path, self.options.verbosity) {
            return self.abandon_set_up(id, job, &folder, &failure);
        }
        self.record_topologies(job);
        let line = self.steps.begin(id);
        let listed = line.progress().listed_as(id);
        let row = run_with_fresh_lives(job, &folder.path, line.progress());
        drop((line, listed));
        let index = self.rows().len();
        self.keep_row(index, id, job, &folder, row);
        self.conclude_row(index, id, job, &folder);
    }

    /// Puts a row that has ended at `index` of the results, and stores it, so that it outlasts a kill.
    fn keep_row(&mut self, index: usize, id: &str, job: &Job, folder: &RunFolder, mut row: ScenarioResult) {
        row.features = own_features();
        if self.shows_rows()
            && let Some(waits) = waits::explain(job, &row)
            && let Some(exact) = &mut row.exact
        {
            exact.waits = Some(waits);
        }
        // With doubled knobs, the history gets the row once it has their marks.
        if self.knobs.is_empty() {
            self.add_to_history(id, &row);
        }
        self.run.results.insert(index, row);
        self.has_unwritten_rows = true;
        self.write_if_due(id, folder);
    }

    /// Doubles the knobs of the row at `index`, reports its failures, and runs its job's post hooks.
    fn conclude_row(&mut self, index: usize, id: &str, job: &Job, folder: &RunFolder) {
        if let Some(path) = CodePath::named(&job.scenario.name)
            .filter(|_| job.scenario.work == Work::Path && job.variant.is_empty() && self.shows_rows())
        {
            self.want_growth(path, &protocol_of(job));
        }
        let mut row = self.rows()[index].clone();
        if !self.knobs.is_empty() {
            self.run_doubled(id, job, folder, &mut row);
            self.add_to_history(id, &row);
            self.run.results[index] = row.clone();
            self.has_unwritten_rows = true;
            self.write_if_due(id, folder);
        }
        match &row.outcome {
            Outcome::Unsafe => {
                print_violations(id, &row.safety.violations);
                self.exit_code = EXIT_UNSAFE;
            }
            Outcome::Failed { reason } => self.failed(id, reason),
            Outcome::Completed | Outcome::Interrupted => {}
        }
        if row.phases.iter().any(|phase| phase.histograms.is_empty()) {
            self.failed(id, "its numbers are kept, but not all of its histograms, see above");
        }
        self.descriptors.insert(job.name.clone(), job.protocol.descriptor());
        self.run_post_hooks(id, job, folder, &row.outcome);
    }

    /// Stops the run after a job's pre hook has failed, and lets its post hooks clean up.
    fn abandon_set_up(&mut self, id: &str, job: &Job, folder: &RunFolder, failure: &SetUpFailure) {
        self.stopped = true;
        let reason = failure.error.to_string();
        self.failed(id, &format!("{reason}\nthe remaining benchmarks are skipped"));

        if failure.needs_clean_up {
            let outcome =
                if interrupt::requested() { Outcome::Interrupted } else { Outcome::Failed { reason } };
            self.run_post_hooks(id, job, folder, &outcome);
        }
    }

    fn run_post_hooks(&mut self, id: &str, job: &Job, folder: &RunFolder, outcome: &Outcome) {
        // Hooks are given the path of the results.
        let results = folder.results_path();
        if !job.scenario.hooks.post.is_empty() && (self.has_unwritten_rows || !results.exists()) {
            self.write(id, folder);
        }
        if let Err(error) = hooks::after(job, &folder.path, &results, outcome, self.options.verbosity) {
            self.failed(id, &error.to_string());
        }
    }

    /// Copies custom topologies into the run's manifest, because their files may change or may be missing on other
    /// machines.
    fn record_topologies(&mut self, job: &Job) {
        for name in job.scenario.work.topologies() {
            // An unreadable topology fails its job, which reports the error.
            if topology::built_in(name).is_err()
                && let Ok(read) = topology::resolve(name)
            {
                self.run.manifest.topologies.insert(name.into(), read);
            }
        }
    }

    /// Adds a row to the history. If the history can't be written, the run fails but keeps its other outputs.
    fn add_to_history(&mut self, id: &str, row: &ScenarioResult) {
        let Some(retention) = self.options.history.clone() else { return };
        if self.history.is_none() {
            match History::open(&self.store.history_path()) {
                Ok(history) => self.history = Some(history),
                Err(error) => {
                    // Disable the history, so that the error is not repeated for every job.
                    self.options.history = None;
                    return self.failed("history", &error.to_string());
                }
            }
        }
        let recorded = self.history.as_mut().map(|history| history.record(&self.run, row, &retention));
        if let Some(Err(error)) = recorded {
            self.failed(id, &format!("history: {error}"));
        }
    }

    /// Prints a failure and records it in the exit code.
    pub fn failed(&mut self, id: &str, reason: &str) {
        note!("FAILED {id}: {reason}");
        self.exit_code = self.exit_code.max(EXIT_TOOL);
    }

    /// Returns the rows so far.
    pub(crate) fn rows(&self) -> &[ScenarioResult] {
        &self.run.results
    }

    /// Returns the run so far.
    pub(crate) fn current_run(&self) -> &RunResults {
        &self.run
    }

    /// Ends the run: writes the final results, prints the tables and handles the baselines. Returns the exit code.
    pub fn finish(mut self) -> u8 {
        let mut reported = None;
        if let Some(folder) = self.folder.clone() {
            self.run.complete = !self.is_over();
            self.run.analysis = Some(analysis_of(self.rows()));
            self.write("results", &folder);
            if self.details || self.shows_rows() {
                self.show(&folder);
            }
            let growth = self.measure_growth();
            self.compare_and_save();
            self.write_advice(&folder, &growth);
            if !self.options.is_test {
                reported = self.write_reports(&folder);
            }
        } else if self.only_compares() {
            self.compare_and_save();
        } else {
            self.measure_growth();
        }
        if self.shows_rows() {
            self.print_summary(reported);
        }
        // A confirmed loss has decided the comparison, however that has ended.
        if self.exit_code == EXIT_REGRESSION {
            return EXIT_REGRESSION;
        }
        unless_interrupted(if has_failed() { self.exit_code.max(EXIT_TOOL) } else { self.exit_code })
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
        self.run.run_id.clone_from(&folder.id);
        self.folder = Some(folder.clone());
        Ok(folder)
    }

    fn write_if_due(&mut self, id: &str, folder: &RunFolder) {
        if self.has_unwritten_rows && self.throttle.is_due() {
            self.write(id, folder);
        }
    }

    fn write(&mut self, id: &str, folder: &RunFolder) {
        self.has_unwritten_rows = false;
        self.run.manifest.client_placement = client_placement_of(self.rows());
        let begin = Instant::now();
        if let Err(error) = write_results(&folder.results_path(), &self.run) {
            self.failed(id, &error.to_string());
        }
        self.throttle.record_write(begin);
    }
}

/// Prints how many rows were saved to a baseline, and which rows were not.
pub(crate) fn print_saved(store: &Store, name: &str, report: &SaveReport) {
    let listed = store.list_baselines().unwrap_or_default().into_iter().find(|entry| entry.name == name);
    let kept = match listed.map_or(0, |entry| entry.rows).saturating_sub(report.saved.len()) {
        0 => String::new(),
        kept => format!(", and {kept} of earlier runs kept"),
    };
    say!("baseline `{name}`: {} saved{kept}", counted(report.saved.len(), "row"));
    for row in &report.not_saved {
        say!("baseline `{name}`: {} not saved: {}", row.row, row.reason);
    }
}

/// Returns the command line without the program's folder, because results are copied to other machines.
fn command_line() -> Vec<String> {
    let program = std::env::args().next().unwrap_or_default();
    let name = Path::new(&program).file_name().unwrap_or_default().to_string_lossy().into_owned();
    std::iter::once(name).chain(typed_arguments()).collect()
}
