//! The short profiles at the end of the overview, one for each family, and the advice on code derived from them.

use std::cmp::Reverse;
use std::time::Duration;

use consensus_bench_advise::advice::rank;
use consensus_bench_advise::kept_advice;
use consensus_bench_advise::kept_advice::on_code;
use consensus_bench_advise::trial::job_of_row;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::Outcome;
use consensus_bench_data::row::{Row, Run};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::progress::{Progress, ProgressLine};
use consensus_bench_profile::take_profile;
use consensus_bench_report::report::material::Material;
use consensus_bench_report::report::story::families;
use consensus_bench_run::place::is_server;
use consensus_bench_run::run::Limits;
use consensus_bench_run::suite::Suite;
use protocol_core::Order;

use super::Session;
use super::extra_error::ExtraError;

const PROFILE_TIME: Duration = Duration::from_millis(1_300);
/// The minimum number of clients, which keeps a cluster busy. An idle cluster spends its CPU time on wake-ups.
const MIN_CLIENTS: usize = 64;

impl Session {
    /// Profiles the protocol that represents each family in the material.
    pub(super) fn profile(&self, suite: &Suite, material: &Material) {
        for family in families(material) {
            let Some((run, result)) = row_to_profile(material, family.protocol).filter(|_| !self.is_over())
            else {
                continue;
            };
            if let Err(error) = self.profile_one(suite, material, run, result) {
                error.report(&result.protocol, "profile");
            }
        }
    }

    fn profile_one(
        &self,
        suite: &Suite,
        material: &Material,
        run: &Run,
        row: &Row,
    ) -> Result<(), ExtraError> {
        let job = job_of_row(row, None, suite, Limits::default());
        let Some(job) = job.filter(|job| !is_server(&*job.protocol)) else { return Ok(()) };
        let Some(folder) = self.store.folder_of(run) else { return Ok(()) };
        let load = saturating_load(material, row, job.protocol.descriptor().order);
        let line = ProgressLine::show(
            &format!("profile of {}", job.name),
            &Progress::default(),
            self.options.verbosity,
        );
        let own_folder = self.store.create_run("profile")?.path;
        take_profile(&job, load.into(), PROFILE_TIME, &own_folder)?.write(&own_folder)?;
        drop(line);
        let mut kept = kept_advice::read(&folder)?.unwrap_or_default();
        kept.recommendations
            .extend(on_code(&folder, run, &self.store).into_iter().filter(|one| one.protocol == job.name));
        rank(&mut kept.recommendations);
        Ok(kept_advice::write(&folder, &kept)?)
    }
}

/// Returns the row whose cluster is profiled: the first completed load scenario with the most clients.
fn row_to_profile<'a>(material: &'a Material, protocol: &str) -> Option<(&'a Run, &'a Row)> {
    let rows = material.runs.iter().flat_map(|run @ Run { rows, .. }| rows.iter().map(move |row| (run, row)));
    rows.filter(|(_, result)| result.protocol == protocol && result.plan.placement.place.is_none())
        .filter(|(_, result)| result.plan.work == Work::Load && result.outcome == Outcome::Completed)
        .min_by_key(|(_, result)| Reverse(result.plan.clients))
}

/// Returns a load that saturates the cluster. Gossip has no closed loop, so it gets its highest sustained rate, or else
/// the highest throughput in its other results.
fn saturating_load(material: &Material, result: &Row, order: Order) -> LoadKind {
    let highest = |key: &Key| {
        let rows = material.results().filter(|row| row.protocol == result.protocol);
        let rates = rows.filter_map(|row| Some(row.metric(key)?.value));
        rates.filter(|rate| *rate >= 1.0).max_by(f64::total_cmp)
    };
    match order {
        Order::Set => {
            let rate = highest(metric::YOUNG_SUSTAINABLE_PER_S)
                .or_else(|| highest(metric::SUSTAINABLE_PER_S))
                .or_else(|| highest(metric::THROUGHPUT_PER_S));
            LoadKind::Open { rate_per_s: rate.unwrap_or(1.0).round() }
        }
        _ => LoadKind::Closed { clients: result.plan.clients.max(MIN_CLIENTS) },
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::read_results;

    use super::*;

    #[test]
    fn profile_uses_a_saturating_load() {
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/report-run/results.json");
        let mut run = read_results(stored.as_ref()).unwrap();
        let mut idle = run.rows[0].clone();
        (idle.plan.name, idle.plan.clients) = ("low_load".into(), 1);
        run.rows.insert(0, idle.clone());
        let material = Material::of_runs("", vec![run]);
        assert_eq!(row_to_profile(&material, "raft-rs").unwrap().1.plan.name, "stress");
        assert_eq!(saturating_load(&material, &idle, Order::Total), LoadKind::Closed { clients: 64 });
        // The highest rate of the stored run is 8.4/s.
        assert_eq!(saturating_load(&material, &idle, Order::Set), LoadKind::Open { rate_per_s: 8.0 });
    }
}
