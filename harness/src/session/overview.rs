//! The parts of a session that only the overview uses: choosing what is compared with a baseline, and
//! measuring advice at the end.

use std::path::Path;

use consensus_bench_advise::measured::is_measured;
use consensus_bench_compare::baseline::{Wanted, has_seeds, reason_unusable};
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_report::material::Material;
use consensus_bench_report::page::page_at;
use consensus_bench_run::suite::Suite;
use consensus_bench_run::workloads::PATHS;

use super::Session;

/// The state of an overview.
pub(super) struct Overview {
    /// The protocols that can be profiled.
    suite: Suite,
    /// The scenarios that the summary shows in place of their tables.
    pub(super) summarised: &'static [&'static str],
    /// The protocols that are compared with the baseline on the policy's benchmarks.
    pub(super) wanted: Vec<Wanted>,
    /// Whether the rows in virtual time are compared too, because the baseline's program has no seeds.
    pub(super) needs_counts: bool,
}

impl Session {
    /// Makes this session the overview of the `measured` protocols.
    ///
    /// # Errors
    ///
    /// Returns the reason if the baseline is unusable.
    pub(crate) fn become_overview(
        &mut self,
        suite: &Suite,
        measured: &Suite,
        summarised: &'static [&'static str],
    ) -> Result<(), String> {
        if let Some(baseline) = &self.baseline
            && let Some(why) = reason_unusable(&self.store, baseline, |_| true)
        {
            return Err(format!("baseline `{}`: {why}", baseline.name));
        }
        let protocols = measured.all().iter();
        let lacks_seeds =
            |baseline| protocols.clone().any(|one| !has_seeds(&self.store, baseline, &one.name));
        let needs_counts = self.baseline.as_ref().is_some_and(lacks_seeds);
        let wanted = protocols.map(|one| Wanted {
            setting: None,
            protocol: one.name.clone(),
            settings: one.settings.clone(),
            benchmarks: None,
        });
        self.overview =
            Some(Overview { suite: suite.clone(), summarised, wanted: wanted.collect(), needs_counts });
        for path in &PATHS {
            measured.all().iter().for_each(|protocol| self.want_growth(path, protocol));
        }
        Ok(())
    }

    pub(crate) fn is_overview(&self) -> bool {
        self.overview.is_some()
    }

    /// Returns whether the session measures only what gets a verdict, and prints only the answer.
    pub(crate) fn only_compares(&self) -> bool {
        let baselines = &self.options.baselines;
        self.loaded.is_some() || self.is_overview() && self.has_baseline && baselines.save.is_none()
    }

    /// Returns whether a scenario's rows are compared with those of the baseline. The overview compares the policy's
    /// benchmarks instead.
    pub(crate) fn compares_rows_of(&self, scenario: &Scenario) -> bool {
        self.overview.as_ref().is_none_or(|overview| overview.needs_counts && scenario.work.is_virtual())
    }

    /// Profiles each family, writes the HTML report to `path`, and returns the material with only the measured advice.
    pub(super) fn with_measured_advice(&mut self, mut material: Material, path: &Path) -> Material {
        let Some(suite) = self.overview.as_ref().map(|overview| &overview.suite) else { return material };
        if self.exit_code == EXIT_OK && !self.is_over() {
            self.profile(suite, &material);
            material = Material::load(&self.store, &self.run.run_id).unwrap_or(material);
        }
        if !self.preferences.has_no_pages
            && let Err(error) = write_atomically(path, page_at(&material, path).as_bytes())
        {
            self.failed("report", &error.to_string());
        }
        material.advice.iter_mut().for_each(|advice| advice.recommendations.retain(is_measured));
        material
    }
}
