//! Recognises a load that the cluster did not serve. The cluster has then also worked for requests that it has
//! not answered, which inflates every cost per commit, and its replicas lag because of their queues.

use consensus_bench_data::metric;
use consensus_bench_data::results::{ExactCell, SERVED_SHARE, ScenarioResult};
use consensus_bench_data::scenario::Work;

/// The standard deviations of random arrivals by which the answers may fall short of the offered load.
const CHANCE_DEVIATIONS: f64 = 3.0;

/// A load of which the cluster served only a part.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UnservedLoad {
    /// The requests that were due per second, or `None` in a closed loop.
    pub offered_per_s: Option<f64>,
    /// The share of the requests that were answered.
    pub served_share: f64,
    /// Whether the scenario raises its load in order to overload the cluster.
    pub is_intended: bool,
}

impl UnservedLoad {
    /// Returns the load of a combination in virtual time, if it was not served.
    pub(crate) fn of_cell(cell: &ExactCell) -> Option<UnservedLoad> {
        let Some(offered_per_s) = cell.offered_per_s else {
            let served_share = cell.metric(metric::SUCCESS_RATIO)?.value;
            let load = UnservedLoad { offered_per_s: None, served_share, is_intended: false };
            return Some(load).filter(|_| served_share < SERVED_SHARE);
        };
        let served_per_s = cell.metric(metric::THROUGHPUT_PER_S)?.value;
        let seconds = if served_per_s > 0.0 { cell.commits as f64 / served_per_s } else { f64::INFINITY };
        UnservedLoad::of_open_loop(offered_per_s, served_per_s, seconds)
    }

    /// Returns the load of the measured phases, if it was not served. Only their second half counts, because the
    /// answers at their beginning belong to the phase before.
    pub(super) fn of_phases(row: &ScenarioResult) -> Option<UnservedLoad> {
        // Requests are expected to fail under faults.
        if row.scenario.work.event_load().is_some() {
            return None;
        }
        let later = row.measured_intervals().skip(row.measured_intervals().count() / 2);
        let seconds: f64 = later.clone().map(|interval| interval.duration_s).sum();
        let offered_per_s = later.clone().map(|interval| interval.sent as f64).sum::<f64>() / seconds;
        let served_per_s = later.map(|interval| interval.succeeded as f64).sum::<f64>() / seconds;
        let is_intended =
            row.scenario.measured_ramp().is_some() || matches!(row.scenario.work, Work::Throughput(_));
        Some(UnservedLoad {
            is_intended,
            ..UnservedLoad::of_open_loop(offered_per_s, served_per_s, seconds)?
        })
    }

    fn of_open_loop(offered_per_s: f64, served_per_s: f64, seconds: f64) -> Option<UnservedLoad> {
        let by_chance = CHANCE_DEVIATIONS / (offered_per_s * seconds).sqrt();
        let served_share = served_per_s / offered_per_s;
        let load = UnservedLoad { offered_per_s: Some(offered_per_s), served_share, is_intended: false };
        Some(load).filter(|_| served_share < SERVED_SHARE.min(1.0 - by_chance))
    }
}
