//! The end of a run as people see it: its tables, its page, and the summary.

use std::path::PathBuf;

use consensus_bench_advise::advice::advise_rows;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::output::say;
use consensus_bench_data::plan::RunRows;
use consensus_bench_data::results::{NO_OP, Outcome, THROUGH_PIPE};
use consensus_bench_data::store::{RunFolder, StoreError};
use consensus_bench_model::expectation::against;
use consensus_bench_report::report::brief::new_tables;
use consensus_bench_report::report::material::Material;
use consensus_bench_report::report::page::page;
use consensus_bench_report::report::{DEFAULT_FILE, terminal};
use consensus_bench_run::subject::beyond_one_load;
use consensus_bench_table::{full_tables, ranking_table, read_notes, results_of};

use super::{Report, Session};
use crate::advice::{self, Background, code_advice};
use crate::place::are_servers;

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
            Report::Tables => self.show_new_rows(),
            Report::Json => match serde_json::to_string_pretty(&self.planned()) {
                Ok(json) => say!("{json}"),
                Err(error) => self.failed("results as JSON", &error.to_string()),
            },
        }
        if self.options.report == Report::Tables {
            self.show_doubled();
        }
    }

    /// Prints the small tables of the rows that have none yet, without the notes that earlier tables had.
    pub(crate) fn show_new_rows(&mut self) {
        if self.details || self.only_compares() || self.options.report != Report::Tables {
            return;
        }
        let rows = self.rows().split_off(self.shown);
        self.shown += rows.len();
        let mut rows = Vec::from_iter(&rows);
        if let Some(overview) = &self.overview {
            rows.retain(|row| !overview.summarised.contains(&row.scenario.name.as_str()));
            // The summary has these notes.
            self.said.extend(read_notes(&results_of(&rows)));
        }
        if !rows.is_empty() {
            // Cargo has just named the target.
            let gap = if self.options.call.is_some() { "" } else { "\n" };
            say!("{gap}{}", new_tables(rows, &mut self.said));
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

    /// Writes the page beside the results, and that of all targets of this `cargo bench` so far. Returns this run's material, and
    /// the path of the larger page. A page that can't be written fails the run, but loses nothing else.
    pub(super) fn report(&mut self, folder: &RunFolder) -> Option<(Material, PathBuf)> {
        let material =
            Material::of_run(&self.store, RunRows::new(self.results.clone(), &self.plans), &folder.path);
        let path = folder.path.join(DEFAULT_FILE);
        if let Err(error) = write_atomically(&path, page(&material).as_bytes()) {
            self.failed("report", &error.to_string());
            return None;
        }
        let of_all = self.report_on_call(folder).unwrap_or_else(|error| {
            self.failed("report on all targets", &error.to_string());
            None
        });
        Some((material, of_all.unwrap_or(path)))
    }

    /// Returns the path of the page of all targets, or `None` while there is but one target.
    fn report_on_call(&self, folder: &RunFolder) -> Result<Option<PathBuf>, StoreError> {
        let Some(call) = self.options.call else { return Ok(None) };
        let runs = call.add(&self.store, &folder.id)?;
        if runs.len() < 2 {
            return Ok(None);
        }
        let path = self.store.home.join(DEFAULT_FILE);
        write_atomically(&path, page(&Material::of_targets(&self.store, &runs)?).as_bytes())?;
        Ok(Some(path))
    }

    /// Prints the summary of the results, and where their page is.
    pub(super) fn tell(&mut self, reported: Option<(Material, PathBuf)>) {
        let Some((mut material, mut path)) = reported.filter(|_| self.options.report == Report::Tables)
        else {
            return;
        };
        if self.is_overview() {
            // The newest overview has a fixed address.
            path = self.store.home.join(DEFAULT_FILE);
            material = self.with_measured_advice(material, &path);
        }
        say!("\n{}", terminal::summary(&material, terminal::colours()));
        for line in against(&self.store.home, &self.results.results) {
            say!("{line}");
        }
        if !terminal::is_by_family(&material) {
            self.tell_of_code();
        }
        say!("report: {}", path.display());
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
}
