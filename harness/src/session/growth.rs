//! Measures the growth of a session's workloads, after all its other measurements.

use consensus_bench_data::files::write_atomically;
use consensus_bench_process::exit::{EXIT_UNSAFE, print_violations};
use consensus_bench_process::output::say;
use consensus_bench_profile::growing;
use consensus_bench_report::DEFAULT_FILE;
use consensus_bench_report::page::growth_page;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::CodePath;
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_store::StoreError;

use super::{Report, Session};

pub(super) const GROWTH_STEP: &str = "growth";

impl Session {
    /// Asks for the growth of a path, which is measured when the session ends.
    pub(crate) fn want_growth(&mut self, path: &'static CodePath, protocol: &Registration) {
        let is_known =
            self.wanted_growth.iter().any(|(known, of)| known.name == path.name && of.name == protocol.name);
        if !(is_known || self.options.is_test || self.only_compares() || path.at_each_size().is_empty()) {
            self.wanted_growth.push((path, protocol.clone()));
        }
    }

    /// Measures, stores and returns the growth that was asked for. The overview shows it only in its advice and its report.
    pub(super) fn measure_growth(&mut self) -> Vec<Growth> {
        if self.wanted_growth.is_empty() || self.is_over() {
            return Vec::new();
        }
        let line = self.steps.begin(GROWTH_STEP);
        let mut all = Vec::new();
        for (path, protocol) in std::mem::take(&mut self.wanted_growth) {
            let row = format!("{}/{}", path.name, protocol.name);
            line.set_message(&row);
            match growing::measure(path, &protocol) {
                Ok(growth) => all.extend(growth),
                Err(RunError::Unsafe(violations)) => {
                    print_violations(&row, &[violations]);
                    self.exit_code = EXIT_UNSAFE;
                }
                Err(error) => self.failed(&row, &error.to_string()),
            }
        }
        drop(line);
        if all.is_empty() {
            return all;
        }
        if self.options.report == Report::Tables && (self.details || !self.is_overview()) {
            say!("\n{}", growing::text(&all));
        }
        if let Err(error) = self.store_growth(&all) {
            self.failed("growth", &error.to_string());
        }
        all
    }

    /// Writes the growth beside the rows. Without rows, it gets a folder and a page of its own.
    fn store_growth(&self, all: &[Growth]) -> Result<(), StoreError> {
        if let Some(folder) = &self.folder {
            return Ok(growing::write(&folder.path, all)?);
        }
        let folder = self.store.create_run("growth")?.path;
        growing::write(&folder, all)?;
        if !self.preferences.has_no_pages {
            let path = folder.join(DEFAULT_FILE);
            write_atomically(
                &path,
                growth_page(all, self.workload_times.as_ref(), self.criterion.as_deref(), &path).as_bytes(),
            )?;
            say!("report: {}", path.display());
        }
        Ok(())
    }
}
