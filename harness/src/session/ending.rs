//! The output at the end of a run: its tables, its HTML report and the summary.

use std::path::PathBuf;

use consensus_bench_advise::advice::{advise, rank};
use consensus_bench_advise::{code_advice, growth_advice, kept_advice};
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::results::{NO_OP, Outcome, System};
use consensus_bench_model::expectation::against;
use consensus_bench_process::output::say;
use consensus_bench_process::trouble::Trouble;
use consensus_bench_report::material::Material;
use consensus_bench_report::page::{page, page_at};
use consensus_bench_report::{DEFAULT_FILE, criterion_link, terminal};
use consensus_bench_run::bottlenecks::Background;
use consensus_bench_run::subject::single_load_refusal;
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_store::{RunFolder, StoreError};
use consensus_bench_table::{Extent, full_tables, ranking_table, read_notes, tables_with_new_notes};

use super::{Report, Session};

impl Session {
    /// Prints the results.
    pub(super) fn show(&mut self, folder: &RunFolder) {
        match self.options.report {
            Report::Tables if self.details => {
                say!("\n{}", full_tables(self.rows()));
                let ranking = self.run.analysis.as_ref().map(ranking_table).unwrap_or_default();
                if !ranking.is_empty() {
                    say!("\n{ranking}");
                }
                say!("results: {}", folder.path.display());
            }
            Report::Tables => self.show_new_rows(),
            Report::Json => match serde_json::to_string_pretty(&self.run) {
                Ok(json) => say!("{json}"),
                Err(error) => self.failed("results as JSON", &error.to_string()),
            },
        }
        if self.options.report == Report::Tables {
            self.show_doubled();
        }
    }

    /// Prints the tables of the rows that have not been shown yet. Notes printed with earlier tables are not
    /// repeated.
    pub(crate) fn show_new_rows(&mut self) {
        if self.details || !self.shows_rows() || self.options.report != Report::Tables {
            return;
        }
        let rows = self.rows()[self.shown_rows..].to_vec();
        self.shown_rows += rows.len();
        let mut rows: Vec<_> = rows.iter().collect();
        if let Some(overview) = &self.overview {
            rows.retain(|row| !overview.summarised.contains(&row.scenario.name.as_str()));
            // The overview's summary prints these notes, so mark them as already printed.
            self.printed_notes.extend(read_notes(&rows));
        }
        if !rows.is_empty() {
            let extent = if self.is_overview() { Extent::Short } else { Extent::Whole };
            // The overview has no room for blank lines between its tables.
            let gap = if extent == Extent::Short && self.options.call.is_some() { "" } else { "\n" };
            say!("{gap}{}", tables_with_new_notes(rows, extent, &mut self.printed_notes));
        }
    }

    /// Writes the advice beside the results, where the HTML report reads it. The run has no profile yet at this point.
    pub(super) fn write_advice(&mut self, folder: &RunFolder, growth: &[Growth]) {
        let known = |name: &str| self.descriptors.get(name).cloned();
        let mut advice = advise(self.rows(), known, &Background::default());
        advice.recommendations.extend(growth_advice::of(growth));
        rank(&mut advice.recommendations);
        if let Err(error) = kept_advice::write(&folder.path, &advice) {
            self.failed("advice", &error.to_string());
        }
    }

    /// Writes the run's HTML report, and the combined report of all targets of this `cargo bench` so far. Returns this
    /// run's material and the path of the combined report, or of the run's own if there is none. If a report can't be
    /// written, the run fails but keeps its other outputs.
    pub(super) fn write_reports(&mut self, folder: &RunFolder) -> Option<(Material, PathBuf)> {
        if let Some(Err(error)) =
            self.criterion.as_ref().map(|page| criterion_link::write(&folder.path, page))
        {
            self.failed("report", &error.to_string());
        }
        let material = Material::of_run(&self.store, self.run.clone(), &folder.path);
        let path = folder.path.join(DEFAULT_FILE);
        if self.preferences.has_no_pages {
            return Some((material, path));
        }
        if let Err(error) = write_atomically(&path, page(&material).as_bytes()) {
            self.failed("report", &error.to_string());
            return None;
        }
        let of_all = self.write_combined_report(folder).unwrap_or_else(|error| {
            self.failed("report on all targets", &error.to_string());
            None
        });
        Some((material, of_all.unwrap_or(path)))
    }

    /// Writes the combined report of all targets and returns its path, or `None` if only one target has run.
    fn write_combined_report(&self, folder: &RunFolder) -> Result<Option<PathBuf>, StoreError> {
        let Some(call) = self.options.call else { return Ok(None) };
        let runs = call.add(&self.store, &folder.id)?;
        if runs.len() < 2 {
            return Ok(None);
        }
        let path = self.store.home.join(DEFAULT_FILE);
        write_atomically(&path, page_at(&Material::of_targets(&self.store, &runs)?, &path).as_bytes())?;
        Ok(Some(path))
    }

    /// Prints the summary of the results and the path of their report.
    pub(super) fn print_summary(&mut self, reported: Option<(Material, PathBuf)>) {
        let Some((mut material, mut path)) = reported.filter(|_| self.options.report == Report::Tables)
        else {
            return;
        };
        if self.is_overview() {
            // The report of the newest overview has a fixed path.
            path = self.store.home.join(DEFAULT_FILE);
            material = self.with_measured_advice(material, &path);
        }
        say!("\n{}", terminal::ending(&material, self.preferences.colours.unwrap_or_else(terminal::colours)));
        for line in against(&self.store.home, &self.run.results) {
            say!("{line}");
        }
        if !terminal::is_by_family(&material) {
            self.print_code_advice();
        }
        if self.rows().iter().any(|row| !row.disturbed.is_empty()) {
            say!("{}", Trouble::Disturbed);
        }
        if !self.details && !self.is_overview() {
            say!("more: `--verbose` prints all intervals and further metrics");
        }
        if !self.preferences.has_no_pages {
            say!("report: {}", path.display());
        }
    }

    /// Prints the most expensive location in the code, or how to find it. Only replicas in this process can be
    /// profiled.
    fn print_code_advice(&self) {
        let rows = self.rows();
        let measured: Vec<(&str, &str)> = rows
            .iter()
            .filter(|one| {
                !one.scenario.work.is_virtual()
                    && single_load_refusal(&one.scenario.work, "a profile").is_none()
            })
            .filter(|one| one.system == System::Library && one.protocol != NO_OP)
            .filter(|one| one.outcome == Outcome::Completed && self.descriptors.contains_key(&one.protocol))
            .map(|one| (one.scenario.name.as_str(), one.protocol.as_str()))
            .collect();
        if let Some(line) = code_advice::in_a_line(&self.store, code_advice::is_of_this_build, &measured) {
            say!("{line}");
        }
    }
}
