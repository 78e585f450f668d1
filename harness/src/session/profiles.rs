//! The short profiles at the end of a plain `cargo bench`, one for each family, and the advice on code that follows from them.

use std::time::Duration;

use consensus_bench_data::plan::placement_of;
use consensus_bench_data::results::{Outcome, RunResults, ScenarioResult};
use consensus_bench_data::scenario::Measure;
use consensus_bench_load::progress::{Line, Progress};
use consensus_bench_profile::{ProfiledLoad, take_profile};
use consensus_bench_report::report::material::Material;
use consensus_bench_report::report::story::{families, is_rising};
use consensus_bench_run::place::is_server;
use consensus_bench_run::run::Limits;
use consensus_bench_run::suite::Suite;
use consensus_bench_study::trial::pair_of;
use protocol_core::Order;

use super::Session;
use crate::advice::{self, on_code, rank};

const TIME: Duration = Duration::from_secs(2);

impl Session {
    /// Ends with profiles of these protocols, if it is the last target.
    pub(crate) fn profiling(self, suite: Option<&Suite>) -> Session {
        Session { to_profile: suite.cloned(), ..self }
    }

    /// Profiles what stands for each family in the material, and returns whether it has tried any.
    pub(super) fn profile(&mut self, material: &Material) -> bool {
        let Some(suite) = self.to_profile.take() else { return false };
        for family in families(material) {
            let Some((run, result)) = subject(material, family.protocol).filter(|_| !self.is_over()) else {
                continue;
            };
            if let Err(error) = self.profile_one(&suite, run, result) {
                eprintln!("{}: no profile: {error}", result.protocol);
            }
        }
        true
    }

    fn profile_one(
        &self,
        suite: &Suite,
        run: &RunResults,
        result: &ScenarioResult,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let pair = pair_of(result, None, suite, Limits::default());
        let Some(pair) = pair.filter(|pair| !is_server(&*pair.protocol)) else { return Ok(()) };
        let Some(folder) = self.store.folder_of(run) else { return Ok(()) };
        let load = match (pair.protocol.descriptor().order, pair.scenario.measured_phase()) {
            (Order::Set, Some(phase)) => {
                ProfiledLoad::Open { rate_per_s: pair.scenario.phases[phase].rate_per_s }
            }
            _ => ProfiledLoad::Closed { clients: pair.scenario.clients },
        };
        let line =
            Line::show(&format!("profile of {}", pair.name), &Progress::default(), self.options.verbosity);
        let own_folder = self.store.create_run("profile")?.path;
        take_profile(&pair, load, TIME, &own_folder)?.write(&own_folder)?;
        drop(line);
        let mut kept = advice::read(&folder)?.unwrap_or_default();
        kept.recommendations
            .extend(on_code(&folder, run, &self.store).into_iter().filter(|one| one.protocol == pair.name));
        rank(&mut kept.recommendations);
        Ok(advice::write(&folder, &kept)?)
    }
}

/// The result whose cluster is profiled: the first under a rising load, or else the first under any load.
fn subject<'a>(material: &'a Material, protocol: &str) -> Option<(&'a RunResults, &'a ScenarioResult)> {
    let rows = material.runs.iter().flat_map(|run| run.results.iter().map(move |result| (run, result)));
    rows.filter(|(_, result)| result.protocol == protocol && placement_of(protocol).place.is_none())
        .filter(|(_, result)| {
            result.scenario.measure == Measure::Load && result.outcome == Outcome::Completed
        })
        .min_by_key(|(_, result)| !is_rising(result))
}
