//! How a run ends for people: its table, its page, and the summary, which the targets of one `cargo bench`
//! print once.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use consensus_bench_advise::advice::advise_rows;
use consensus_bench_advise::measured::is_measured;
use consensus_bench_data::exit::EXIT_OK;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::output::say;
use consensus_bench_data::plan::RunRows;
use consensus_bench_data::results::{NO_OP, Outcome, THROUGH_PIPE};
use consensus_bench_data::store::{RunFolder, StoreError};
use consensus_bench_model::expectation::against;
use consensus_bench_report::report::brief::brief_tables;
use consensus_bench_report::report::material::Material;
use consensus_bench_report::report::page::page;
use consensus_bench_report::report::{DEFAULT_FILE, terminal};
use consensus_bench_run::subject::beyond_one_load;
use consensus_bench_table::{full_tables, ranking_table};

use super::{Report, Session};
use crate::advice::{self, Background, code_advice};
use crate::place::are_servers;

/// Profiles and trials together take at most 20 s: after this time no round of a trial starts.
const TIME_FOR_ADVICE: Duration = Duration::from_secs(18);

impl Session {
    /// Prints what was measured.
    pub(super) fn show(&mut self, folder: &RunFolder) {
        match self.options.report {
            Report::Tables if self.details => {
                say!("\n{}", full_tables(&self.rows()));
                let ranking = self.results.analysis.as_ref().map(ranking_table).unwrap_or_default();
                if !ranking.is_empty() {
                    say!("\n{ranking}");
                }
                say!("results: {}", folder.path.display());
            }
            // Cargo has just named the target.
            Report::Tables if self.options.call.is_some() => say!("{}", brief_tables(&self.rows())),
            Report::Tables => say!("\n{}", brief_tables(&self.rows())),
            Report::Json => match serde_json::to_string_pretty(&self.planned()) {
                Ok(json) => say!("{json}"),
                Err(error) => self.failed("results as JSON", &error.to_string()),
            },
        }
        if self.options.report == Report::Tables {
            self.show_doubled();
        }
    }

    /// Writes what to change beside the results, where the page finds it. A profile of the run comes later, if at all.
    pub(super) fn advise(&mut self, folder: &RunFolder) {
        let known = |name: &str| self.descriptors.get(name).cloned();
        let advice = advise_rows(&self.rows(), known, &Background::default());
        if let Err(error) = advice::write(&folder.path, &advice) {
            self.failed("advice", &error.to_string());
        }
    }

    /// Writes the page beside the results, and that of all targets of this `cargo bench` so far; returns what the larger
    /// one shows, and where it is. A page that can't be written fails the run, but loses nothing else.
    pub(super) fn report(&mut self, folder: &RunFolder) -> Option<(Material, PathBuf)> {
        let material =
            Material::of_run(&self.store, RunRows::new(self.results.clone(), &self.plans), &folder.path);
        let path = folder.path.join(DEFAULT_FILE);
        if let Err(error) = write_atomically(&path, page(&material).as_bytes()) {
            self.failed("report", &error.to_string());
            return None;
        }
        match self.report_on_call(folder) {
            Ok(Some(all)) => return Some(all),
            Ok(None) => {}
            Err(error) => self.failed("report on all targets", &error.to_string()),
        }
        Some((material, path))
    }

    /// None while there is but one target.
    fn report_on_call(&self, folder: &RunFolder) -> Result<Option<(Material, PathBuf)>, StoreError> {
        let Some(call) = self.options.call else { return Ok(None) };
        let runs = call.add(&self.store, &folder.id)?;
        if runs.len() < 2 {
            return Ok(None);
        }
        let (material, path) = self.of_targets(&runs)?;
        write_atomically(&path, page(&material).as_bytes())?;
        Ok(Some((material, path)))
    }

    fn of_targets(&self, runs: &[String]) -> Result<(Material, PathBuf), StoreError> {
        Ok((Material::of_targets(&self.store, runs)?, self.store.home.join(DEFAULT_FILE)))
    }

    /// Prints the summary of the results, and where their page is. The targets of one `cargo bench` print it
    /// once, at the end of the last; where it can't be known which that is, each says where the page is.
    pub(super) fn tell(&mut self, reported: Option<(Material, PathBuf)>) {
        if self.options.report != Report::Tables || self.options.is_test {
            return;
        }
        let has_failed = self.worst != EXIT_OK || self.is_over();
        let is_last = self.options.call.map_or(Some(true), |call| call.ends_here(has_failed));
        let reported = match is_last {
            Some(true) => reported.or_else(|| self.of_other_targets()),
            Some(false) => None,
            None => reported,
        };
        let Some((mut material, mut path)) = reported else { return };
        if let Some(suite) = self.to_profile.take().filter(|_| is_last == Some(true)) {
            if !has_failed {
                let until = Instant::now() + TIME_FOR_ADVICE;
                self.profile(&suite, &material);
                self.try_settings(&suite, &material, until);
                (material, path) = self.with_measured_advice().unwrap_or((material, path));
            }
            // A plain `cargo bench` recommends only what it has measured.
            material.advice.iter_mut().for_each(|advice| advice.recommendations.retain(is_measured));
        }
        if is_last == Some(true) {
            say!("\n{}", terminal::summary(&material, terminal::colours()));
        }
        for line in against(&self.store.home, &self.results.results) {
            say!("{line}");
        }
        if is_last == Some(true) && !terminal::is_by_family(&material) {
            self.tell_of_code();
        }
        say!("report: {}", path.display());
    }

    /// Reads the runs of all targets again, and writes their page with the profiles and trials.
    fn with_measured_advice(&mut self) -> Option<(Material, PathBuf)> {
        let (material, path) = self.of_other_targets()?;
        if let Err(error) = write_atomically(&path, page(&material).as_bytes()) {
            self.failed("report on all targets", &error.to_string());
        }
        Some((material, path))
    }

    /// Prints which place in the code costs most, or how to find it. Only replicas in this process can be profiled.
    fn tell_of_code(&self) {
        let manifest = &self.results.manifest;
        let rows = self.plans.rows(&self.results);
        let measured: Vec<(&str, &str)> = rows
            .iter()
            .filter(|one| !one.work.is_virtual() && beyond_one_load(&one.work, "a profile").is_none())
            .filter(|one| one.placement.place.is_none() && one.protocol != NO_OP)
            .filter(|one| one.outcome == Outcome::Completed && one.metric(THROUGH_PIPE).is_none())
            .filter(|one| self.descriptors.get(&one.protocol).is_some_and(|of| !are_servers(of)))
            .map(|one| (one.scenario.name.as_str(), one.protocol.as_str()))
            .collect();
        let build = (manifest.commit.as_deref(), manifest.machine.fingerprint.as_str());
        if let Some(line) = code_advice::in_a_line(&self.store, build, &measured) {
            say!("{line}");
        }
    }

    /// What the targets before this one left, when a filter leaves nothing to measure here.
    fn of_other_targets(&mut self) -> Option<(Material, PathBuf)> {
        let runs = self.options.call?.runs(&self.store);
        let found = match runs.as_slice() {
            [] => return None,
            [one] => Material::load(&self.store, one)
                .map(|material| (material, self.store.home.join(one).join(DEFAULT_FILE))),
            several => self.of_targets(several),
        };
        found.map_err(|error| self.failed("report on all targets", &error.to_string())).ok()
    }
}
