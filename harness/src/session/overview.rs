//! The parts of a session that only the overview uses: deferring scenarios to the comparison with a baseline, and
//! measuring advice at the end.

use std::path::Path;

use consensus_bench_advise::measured::is_measured;
use consensus_bench_baseline::{Deferred, reason_unusable};
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::plan::Plan;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_report::report::material::Material;
use consensus_bench_report::report::page::page;
use consensus_bench_run::run::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Suite;

use super::Session;

/// The state of an overview.
pub(super) struct Overview {
    /// The protocols that can be profiled.
    suite: Suite,
    /// The scenarios that the summary shows in place of their tables.
    pub(super) summarised: &'static [&'static str],
    /// The real-time scenarios that are judged by short blocks of both programs.
    pub(super) deferred: Vec<Deferred>,
}

impl Session {
    /// Makes this session the overview.
    ///
    /// # Errors
    ///
    /// Returns the reason if the baseline is unusable.
    pub(crate) fn become_overview(
        &mut self,
        suite: &Suite,
        summarised: &'static [&'static str],
    ) -> Result<(), String> {
        if let Some(baseline) = &self.baseline
            && let Some(why) = reason_unusable(&self.store, baseline, |_| true)
        {
            return Err(format!("baseline `{}`: {why}", baseline.name));
        }
        self.overview = Some(Overview { suite: suite.clone(), summarised, deferred: Vec::new() });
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

    /// Defers a real-time plan to the overview's comparison. Returns whether the plan then needs no rows of its own.
    pub(crate) fn defer(&mut self, plan: &Plan, suite: &Suite) -> bool {
        let is_judged_by_blocks = self.has_baseline && !plan.work.is_virtual();
        let Some(overview) = self.overview.as_mut().filter(|_| is_judged_by_blocks) else { return false };
        let jobs = suite.all().iter().map(|protocol| job_of(protocol, plan, Limits::default()));
        let protocols = jobs.filter(|job| job.refusal().is_none()).map(|job| (job.name, job.settings));
        overview.deferred.push(Deferred { scenario: plan.name.clone(), protocols: protocols.collect() });
        self.only_compares()
    }

    /// Profiles each family, writes the HTML report to `path`, and returns the material with only the measured advice.
    pub(super) fn with_measured_advice(&mut self, mut material: Material, path: &Path) -> Material {
        let Some(suite) = self.overview.as_ref().map(|overview| &overview.suite) else { return material };
        if self.exit_code == EXIT_OK && !self.is_over() {
            self.profile(suite, &material);
            material = Material::load(&self.store, &self.results.run_id).unwrap_or(material);
        }
        if !self.preferences.has_no_pages
            && let Err(error) = write_atomically(path, page(&material).as_bytes())
        {
            self.failed("report", &error.to_string());
        }
        material.advice.iter_mut().for_each(|advice| advice.recommendations.retain(is_measured));
        material
    }
}
