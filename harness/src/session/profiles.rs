//! The short profiles at the end of the overview, one for each protocol, and the advice on code derived from them.

use std::time::Duration;

use consensus_bench_advise::advice::rank;
use consensus_bench_advise::kept_advice;
use consensus_bench_advise::kept_advice::on_code;
use consensus_bench_advise::trial::job_of_row;
use consensus_bench_data::results::{Outcome, RunResults, ScenarioResult};
use consensus_bench_data::scenario::Work;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::progress::Step;
use consensus_bench_profile::{PROFILE_FOLDER, ProfiledBuild, take_profile};
use consensus_bench_report::material::Material;
use consensus_bench_report::story::families;
use consensus_bench_run::job::Limits;
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::Suite;

use super::Session;
use super::extra_error::ExtraError;

const PROFILE_TIME: Duration = Duration::from_millis(1_000);

/// Returns the step in which a protocol is profiled. The warm-up and the symbols take longer than the samples.
pub(super) fn profile_step(protocol: &str) -> Step {
    Step::new(format!("profile of {protocol}"), 3.0 * PROFILE_TIME.as_secs_f64())
}

impl Session {
    /// Profiles each protocol of the summary.
    pub(super) fn profile(&self, suite: &Suite, material: &Material) {
        for family in families(material) {
            let Some((run, result)) = row_to_profile(material, family.protocol).filter(|_| !self.is_over())
            else {
                continue;
            };
            if let Err(error) = self.profile_one(suite, run, result) {
                error.report(&result.protocol, "profile");
            }
        }
    }

    fn profile_one(&self, suite: &Suite, run: &RunResults, row: &ScenarioResult) -> Result<(), ExtraError> {
        let job = job_of_row(row, None, suite, Limits::default());
        let Some(job) = job.filter(|job| !is_server(&*job.protocol)) else { return Ok(()) };
        let Some(folder) = self.store.folder_of(run) else { return Ok(()) };
        let load = LoadKind::Closed { clients: row.scenario.clients };
        let line = self.steps.begin(&profile_step(&job.name).name);
        let own_folder = self.store.create_run("profile")?.path;
        take_profile(&job, load.into(), PROFILE_TIME, &own_folder)?.write(&own_folder)?;
        ProfiledBuild::add_run(&own_folder.join(PROFILE_FOLDER), &run.run_id)?;
        drop(line);
        let mut kept = kept_advice::read(&folder)?.unwrap_or_default();
        kept.recommendations
            .extend(on_code(&folder, run, &self.store).into_iter().filter(|one| one.protocol == job.name));
        rank(&mut kept.recommendations);
        Ok(kept_advice::write(&folder, &kept)?)
    }
}

/// Returns the row whose cluster and load are profiled: the fixed work that gives the summary its CPU time.
fn row_to_profile<'a>(
    material: &'a Material,
    protocol: &str,
) -> Option<(&'a RunResults, &'a ScenarioResult)> {
    let mut rows = material
        .runs
        .iter()
        .flat_map(|run @ RunResults { results: rows, .. }| rows.iter().map(move |row| (run, row)));
    rows.find(|(_, row)| {
        let is_fixed = matches!(row.scenario.work, Work::FixedWork(_)) && row.outcome == Outcome::Completed;
        is_fixed && row.protocol == protocol && row.scenario.placement.place.is_none()
    })
}
