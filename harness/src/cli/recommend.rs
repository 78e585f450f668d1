//! `consensus-bench recommend`: recommends changes based on a run's results, its profiles and the history.

use std::path::PathBuf;

use clap::builder::StringValueParser;
use clap::{Args, ValueEnum};
use consensus_bench_advise::advice::{advise, carry_over, rank};
use consensus_bench_advise::kept_advice::{background_of, on_code, read, write};
use consensus_bench_advise::measured::cpu_share;
use consensus_bench_advise::text::{markdown, text};
use consensus_bench_advise::trial::{TrialLength, job_of_row, try_out};
use consensus_bench_advise::{code_advice, growth_advice};
use consensus_bench_command::ExitCode;
use consensus_bench_data::results::{Advice, Outcome, ProtocolWaits, RunResults, ScenarioResult};
use consensus_bench_load::interrupt;
use consensus_bench_process::exit::{EXIT_OK, EXIT_UNSAFE};
use consensus_bench_process::output::{note, say};
use consensus_bench_profile::{ProfileFiles, growing};
use consensus_bench_run::bottlenecks::Background;
use consensus_bench_run::reading::names_in_modes;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;

use super::failure::Failure;
use super::lists::Trimmed;
use super::{step_line, store};
use crate::call::newest_runs;

/// The maximum number of runs or profiles searched for a protocol's newest one.
const MAX_SEARCHED_RUNS: usize = 100;

#[derive(Args)]
pub(super) struct Recommend {
    /// A run's id, `latest`, a baseline, or a path; by default the newest run, with all targets of its
    /// `cargo bench`, and the newest profiles and growing costs of earlier runs
    run: Option<String>,
    /// Protocols to advise on, by name; by default all
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub(super) protocol: Vec<String>,
    /// Tests the first N recommendations that are settings (by default 3) against the current settings
    ///
    /// Each test uses the topology, cluster size and load of its recommendation. The outcome is stored with
    /// the run after each test, and shown in later advice.
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "3")]
    verify: Option<usize>,
    /// Output format
    #[arg(long, value_enum, default_value_t = AdviceFormat::Text)]
    format: AdviceFormat,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AdviceFormat {
    /// A ranked list
    Text,
    /// Machine-readable JSON
    Json,
    /// For a web page or a comment
    Markdown,
}

impl Recommend {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        if self.verify.is_some()
            && let Err(error) = interrupt::listen()
        {
            note!("Ctrl-C will lose the current trial, and print nothing: {error}");
        }
        let store = store();
        let mut all = Advice::default();
        // If a trial fails, the advice gathered so far is still printed before the error.
        let mut tried = Ok(());
        for (run, folder) in self.runs_or_profiles(suite, &store)? {
            let advice = self.advise_on(suite, &store, &run, folder, &mut tried)?;
            all.recommendations.extend(advice.recommendations);
            all.waits.extend(advice.waits);
            all.symptoms.extend(advice.symptoms);
            all.withheld.extend(advice.withheld);
        }
        self.add_newest_profiles(suite, &store, &mut all);
        all.recommendations.retain(|one| self.is_selected(suite, &one.protocol));
        all.waits.retain(|one| self.is_selected(suite, &one.protocol));
        all.waits = ProtocolWaits::worst_of_each(all.waits);
        all.symptoms.retain(|one| self.is_selected(suite, &one.protocol));
        all.withheld.retain(|one| self.is_selected(suite, &one.protocol));
        rank(&mut all.recommendations);
        match self.format {
            AdviceFormat::Text => say!("{}", text(&all)),
            AdviceFormat::Markdown => say!("{}", markdown(&all)),
            AdviceFormat::Json => say!("{}", serde_json::to_string_pretty(&all)?),
        }
        tried?;
        Ok(if interrupt::requested() { interrupt::EXIT_INTERRUPTED } else { EXIT_OK })
    }

    /// Returns the advice for a whole run. If the run has a folder, the advice is saved there before the trials and
    /// after each trial.
    fn advise_on(
        &self,
        suite: &Suite,
        store: &Store,
        run @ RunResults { results: rows, .. }: &RunResults,
        folder: Option<PathBuf>,
        tried: &mut Result<(), Failure>,
    ) -> Result<Advice, Failure> {
        let known = |name: &str| suite.get(name).ok().map(|one| one.protocol.descriptor());
        let background = match &folder {
            Some(folder) => background_of(folder, run, store),
            None => Background::default(),
        };
        let mut advice = advise(rows, known, &background);
        if let Some(folder) = &folder {
            advice.recommendations.extend(on_code(folder, run, store));
            advice.recommendations.extend(growth_advice::of(&growing::read(folder)?));
            rank(&mut advice.recommendations);
        }
        if let Some(before) = folder.as_deref().map(read).transpose()?.flatten() {
            carry_over(&before, &mut advice);
        }
        let keep = |advice: &Advice| match &folder {
            Some(folder) => write(folder, advice).map_err(Failure::from),
            None => Ok(()),
        };
        // The advice can be computed again, so it is given even if the home is read-only or full.
        if let Err(failure) = keep(&advice) {
            note!("the advice is not stored with its run: {}", failure.message);
        }
        if tried.is_ok() && !interrupt::requested() {
            *tried = self.verify_first(suite, rows, &background, &mut advice, keep);
        }
        Ok(advice)
    }

    /// Runs trials of the first recommendations, if `--verify` was given.
    fn verify_first(
        &self,
        suite: &Suite,
        rows: &[ScenarioResult],
        background: &Background,
        advice: &mut Advice,
        keep: impl Fn(&Advice) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let line = step_line();
        let mut left = self.verify.unwrap_or(0);
        for index in 0..advice.recommendations.len() {
            let one = &advice.recommendations[index];
            if left == 0 || !self.is_selected(suite, &one.protocol) {
                continue;
            }
            let is_advised = |row: &ScenarioResult| {
                let known = |name: &str| suite.get(name).ok().map(|one| one.protocol.descriptor());
                let own = advise(std::slice::from_ref(row), known, background);
                own.recommendations.iter().any(|own| own.reason == one.reason)
            };
            let measured = |row: &&ScenarioResult| {
                (&row.protocol, &row.scenario.name) == (&one.protocol, &one.scenario)
                    && (row.variant.is_empty() || is_advised(row))
            };
            let Some(row) = rows.iter().find(measured) else { continue };
            let Some(job) = job_of_row(row, one.cell.as_ref(), suite, Default::default()) else {
                continue;
            };
            line.set_message(format!("trying {} on {}", one.rule, job.id()));
            let length = TrialLength::of(&job);
            let mut one = one.clone();
            let was_tried = try_out(&mut one, job, &length);
            if interrupt::requested()
                && !was_tried.as_ref().is_err_and(|error| error.exit_code() == EXIT_UNSAFE)
            {
                // The trial's last block was cut short, so its result is discarded.
                break;
            }
            if was_tried.map_err(|error| Failure::of("verifying", error))? {
                advice.recommendations[index] = one;
                keep(advice)?;
                left -= 1;
            }
        }
        drop(line);
        Ok(())
    }

    fn is_selected(&self, suite: &Suite, row: &str) -> bool {
        self.protocol.is_empty() || self.protocol.iter().any(|name| is_row_of(suite, name, row))
    }

    /// Replaces the hotspots and the growth of the runs by all that this build has measured, unless the user has named a run.
    fn add_newest_profiles(&self, suite: &Suite, store: &Store, all: &mut Advice) {
        if self.run.is_some() {
            return;
        }
        all.recommendations.retain(|one| cpu_share(one).is_none() && !growth_advice::is_growth(one));
        all.recommendations.extend(growth_advice::of(&growing::of_this_build(store)));
        let is_asked = |protocol: &str| suite.get(protocol).is_ok() && self.is_selected(suite, protocol);
        let mut found = code_advice::of_newest(store, code_advice::is_of_this_build, is_asked);
        found.recommendations.retain(|one| !all.recommendations.contains(one));
        all.recommendations.extend(found.recommendations);
        all.withheld.extend(found.withheld);
    }

    /// Calls [`runs`](Recommend::runs) for the requested or newest runs. Returns an empty list if only profiles exist.
    fn runs_or_profiles(
        &self,
        suite: &Suite,
        store: &Store,
    ) -> Result<Vec<(RunResults, Option<PathBuf>)>, Failure> {
        if self.run.is_some() {
            return self.runs(suite, store, self.run.iter().cloned().collect());
        }
        let mut profiles: Vec<_> = ProfileFiles::all(store)
            .take(MAX_SEARCHED_RUNS)
            .filter_map(|files| {
                let protocol = files.attribution().ok()?.profiled.protocol;
                Some((files.folder.parent()?.file_name()?.to_string_lossy().into_owned(), protocol))
            })
            .collect();
        profiles.extend(growing::of_this_build(store).into_iter().map(|one| (String::new(), one.protocol)));
        let is_profiled = |name: &String| profiles.iter().any(|(_, protocol)| protocol == name);
        let mut runs = match self.runs(suite, store, self.newest_with_protocols(suite, store)) {
            Err(_) if !self.protocol.is_empty() && self.protocol.iter().all(is_profiled) => Vec::new(),
            Err(_) if self.protocol.is_empty() && !profiles.is_empty() && store.latest().is_err() => {
                Vec::new()
            }
            runs => runs?,
        };
        // A later profile shows that a failed protocol works again. Folder names sort by time.
        for (run, _) in &mut runs {
            let works_since =
                |name: &String| profiles.iter().any(|(id, protocol)| protocol == name && *id > run.run_id);
            run.results
                .retain(|one| !(matches!(one.outcome, Outcome::Failed { .. }) && works_since(&one.protocol)));
        }
        Ok(runs)
    }

    /// Returns the ids of the newest runs. For each requested protocol that they lack, the newest run with that
    /// protocol is added.
    fn newest_with_protocols(&self, suite: &Suite, store: &Store) -> Vec<String> {
        let mut ids = newest_runs(store);
        let has = |id: &String, name: &String| {
            let runs = store.locate(id).map(|(found, _)| found.runs).unwrap_or_default();
            runs.iter().flat_map(|run| &run.results).any(|one| is_row_of(suite, name, &one.protocol))
        };
        let folders = store.run_folders();
        let mut earlier: Vec<_> =
            folders.iter().filter_map(|folder| folder.file_name()?.to_str().map(String::from)).collect();
        earlier.sort_by(|a, b| b.cmp(a));
        for name in &self.protocol {
            if !ids.iter().any(|id| has(id, name)) {
                ids.extend(earlier.iter().take(MAX_SEARCHED_RUNS).find(|id| has(id, name)).cloned());
            }
        }
        ids
    }

    /// Loads those of the named runs that have results of a requested protocol, each with its folder if it has one.
    /// Fails if a requested protocol is in none of them.
    fn runs(
        &self,
        suite: &Suite,
        store: &Store,
        named: Vec<String>,
    ) -> Result<Vec<(RunResults, Option<PathBuf>)>, Failure> {
        let mut runs = Vec::new();
        for run in &named {
            let (found, folder) = store.locate(run).map_err(Failure::no_run)?;
            let with_folder = |one: RunResults| {
                let folder = folder.clone().or_else(|| store.folder_of(&one));
                (one, folder)
            };
            runs.extend(joined_by_id(found.runs).into_iter().map(with_folder));
        }
        let has = |run: &RunResults, name: &String| {
            run.results.iter().any(|one| is_row_of(suite, name, &one.protocol))
        };
        if let Some(absent) = self.protocol.iter().find(|name| !runs.iter().any(|(run, _)| has(run, name))) {
            suite.get(absent)?;
            let runs = named.join(", ");
            return Err(Failure::usage(format!(
                "run {runs} has no results of protocol `{absent}`; measure it first, as with `profile paths/{absent}`"
            )));
        }
        runs.retain(|(run, _)| self.protocol.is_empty() || self.protocol.iter().any(|name| has(run, name)));
        Ok(runs)
    }
}

/// Joins the runs that have the same id. A baseline has a run for each row, but advice is stored for a whole run.
fn joined_by_id(runs: Vec<RunResults>) -> Vec<RunResults> {
    let mut joined: Vec<RunResults> = Vec::new();
    for mut run in runs {
        match joined.iter_mut().find(|known| known.run_id == run.run_id) {
            Some(known) => known.results.append(&mut run.results),
            None => joined.push(run),
        }
    }
    joined
}

/// Returns whether `row` names the protocol, or the protocol in one of its read modes.
fn is_row_of(suite: &Suite, protocol: &str, row: &str) -> bool {
    let modes =
        || suite.get(protocol).map(|one| names_in_modes(protocol, &*one.protocol)).unwrap_or_default();
    row == protocol || modes().iter().any(|name| name == row)
}
