//! A rough estimate of a cluster's capacity in commits per second. It is used to choose loads, and to suggest one.

use std::path::Path;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, ScenarioResult};
use consensus_bench_data::scenario::{Phase, PhaseKind, Ramp};
use consensus_bench_load::generator::Pacer;
use consensus_bench_load::interrupt;

use super::open::OpenLoad;
use super::stage::{Stage, io};
use crate::job::Job;
use crate::runner::RunError;

const START_PER_S: f64 = 1_000.0;
const PROBE_S: f64 = 0.08;
/// The cluster is saturated unless doubling the load raises its commits by more than this factor.
const MIN_GROWTH_FACTOR: f64 = 1.3;

/// Adds an estimate of the capacity to a row whose ramp or stress ended before the cluster fell behind, so that its table can
/// name a load that would reach the limit. The row stays as it is if the estimate fails.
pub(super) fn estimate_after_ramp(job: &Job, folder: &Path, row: &mut ScenarioResult) {
    if (row.ramp_ended_early() || crate::measure::outlasted_stress(row))
        && let Ok(per_s) = estimate(job, f64::INFINITY, folder)
    {
        row.metrics.push(Metric::measured(metric::ESTIMATED_CAPACITY_PER_S, per_s, None, 1));
    }
}

/// Doubles the load on one cluster until its commits stop growing, or reach `enough_per_s`.
pub fn estimate(job: &Job, enough_per_s: f64, folder: &Path) -> Result<f64, RunError> {
    // The estimate can precede the first run, which would create the folder.
    std::fs::create_dir_all(folder).map_err(io("folder for logs in", folder))?;
    let stage = Stage::start(job, &job.scenario, folder)?;
    let load = OpenLoad::of(job)?;
    let load = stage.start_load(move |cluster| {
        // An estimate needs no safety check.
        let clients = load.start_with(cluster, Pacer::start(), |tracker| tracker.watched(None))?;
        let ramp = Some(Ramp { increment_per_s: 0.0, interval_s: PROBE_S });
        Ok(find_max_throughput(enough_per_s, |rate_per_s| {
            let probe =
                Phase { kind: PhaseKind::Stress, duration_s: PROBE_S, requests: None, rate_per_s, ramp };
            let before = clients.tracker.total();
            let duration_ns = clients.send_unmeasured(0, &probe);
            (clients.tracker.total() - before).rate_per_s(duration_ns)
        }))
    })?;
    load.wait(job.limits.start + job.limits.grace)
}

/// Returns the highest throughput found by doubling the rate. `commits_at` offers a rate and returns the commits per
/// second. A single machine stall does not end the search.
fn find_max_throughput(enough_per_s: f64, mut commits_at: impl FnMut(f64) -> f64) -> f64 {
    let mut rate = START_PER_S;
    let mut most = 0.0_f64;
    while most < enough_per_s && !interrupt::requested() {
        let before = most;
        let mut commits = commits_at(rate);
        if commits <= MIN_GROWTH_FACTOR * before {
            commits = commits.max(commits_at(rate));
        }
        most = most.max(commits);
        if commits <= MIN_GROWTH_FACTOR * before {
            break;
        }
        rate *= 2.0;
    }
    most
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;
    use consensus_bench_load::reference::REFERENCE;

    use super::*;
    use crate::job::Limits;
    use crate::settle::job_of;
    use crate::suite::Suite;

    #[test]
    fn estimate_works_before_its_folder_exists() {
        let scenario = Scenarios::of_profile("quick").unwrap().take("throughput").unwrap();
        let job = job_of(Suite::default().get(REFERENCE).unwrap(), &scenario, Limits::default());
        let parent = tempfile::tempdir().unwrap();
        let found = estimate(&job, 1.0, &parent.path().join("target/results"));
        assert!(found.is_ok(), "{found:?}");
    }

    #[test]
    fn estimate_survives_a_stall_and_stops_at_the_limit() {
        let mut has_stalled = false;
        let stalls_once = |rate: f64| match rate == 8_000.0 && !std::mem::replace(&mut has_stalled, true) {
            true => 0.0,
            false => rate.min(50_000.0),
        };
        assert_eq!(find_max_throughput(f64::INFINITY, stalls_once), 50_000.0);
        assert_eq!(find_max_throughput(3_000.0, |rate| rate), 4_000.0);
        assert_eq!(find_max_throughput(f64::INFINITY, |_| 0.0), 0.0);
    }
}
