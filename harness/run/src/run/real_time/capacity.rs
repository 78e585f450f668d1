//! A rough estimate of the commits per second that a cluster can do. It chooses loads, and is no result.

use std::path::Path;
use std::sync::Arc;

use consensus_bench_data::machine::{Side, keep_to_cores_of};
use consensus_bench_data::scenario::{Phase, PhaseKind, Ramp};
use consensus_bench_load::interrupt;
use consensus_bench_load::load::{Book, OpenLoop, Pacer, run_phase};
use consensus_bench_load::progress::Progress;

use super::super::{Pair, RunError};
use super::first_commit::await_first_commit;
use super::stage::Stage;
use crate::measure::Steadiness;

const FIRST_PER_S: f64 = 1_000.0;
const PROBE_S: f64 = 0.08;
/// Twice the load has to give this many times the commits, or the cluster is saturated.
const GROWTH: f64 = 1.3;

/// Doubles the load on one cluster until its commits stop growing, or reach `enough_per_s`.
pub(crate) fn estimate(pair: &Pair, enough_per_s: f64, folder: &Path) -> Result<f64, RunError> {
    let stage = Stage::launch(pair, &pair.scenario, folder)?;
    let (scenario, limits) = (pair.scenario.clone(), pair.limits);
    let load = stage.start_load(move |cluster| {
        let pacer = Pacer::start();
        keep_to_cores_of(Side::Generator);
        let book = Arc::new(Book::new(pacer.epoch(), scenario.timeout(), scenario.max_in_flight));
        let (payload, progress) = (vec![0x5A; scenario.payload_bytes], Progress::default());
        await_first_commit(&pacer, cluster, &book, &payload, limits.start)?;
        let (arrivals, timeout, seed) = (scenario.arrivals, scenario.timeout(), scenario.seed);
        let load = OpenLoop {
            cluster,
            book: &book,
            arrivals,
            payload: &payload,
            timeout,
            seed,
            progress: &progress,
        };
        let ramp = Some(Ramp { increment_per_s: 0.0, interval_s: PROBE_S });
        Ok(most_commits(enough_per_s, |rate_per_s| {
            let probe =
                Phase { kind: PhaseKind::Stress, duration_s: PROBE_S, requests: None, rate_per_s, ramp };
            Steadiness::of(&run_phase(&pacer, &load, &probe)).achieved_per_s
        }))
    })?;
    load.wait(limits.start + limits.grace)
}

/// `commits_at` offers a rate and returns the commits per second. One stall of the machine does not end the search.
fn most_commits(enough_per_s: f64, mut commits_at: impl FnMut(f64) -> f64) -> f64 {
    let (mut rate, mut most) = (FIRST_PER_S, 0.0_f64);
    while most < enough_per_s && !interrupt::requested() {
        let (before, mut commits) = (most, commits_at(rate));
        if commits <= GROWTH * before {
            commits = commits.max(commits_at(rate));
        }
        most = most.max(commits);
        if commits <= GROWTH * before {
            break;
        }
        rate *= 2.0;
    }
    most
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_is_the_capacity_despite_a_stall_and_stops_at_what_is_enough() {
        let mut has_stalled = false;
        let stalls_once = |rate: f64| match rate == 8_000.0 && !std::mem::replace(&mut has_stalled, true) {
            true => 0.0,
            false => rate.min(50_000.0),
        };
        assert_eq!(most_commits(f64::INFINITY, stalls_once), 50_000.0);
        assert_eq!(most_commits(3_000.0, |rate| rate), 4_000.0);
        assert_eq!(most_commits(f64::INFINITY, |_| 0.0), 0.0);
    }
}
