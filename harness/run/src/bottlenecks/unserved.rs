//! Recognises an open loop that the cluster did not serve. The cluster has then also worked for requests that it has
//! not answered, which inflates every cost per commit, and its replicas lag because of their queues.

use consensus_bench_data::metric;
use consensus_bench_data::results::{ExactCell, SERVED_SHARE, ScenarioResult};
use consensus_bench_data::scenario::Work;

/// The standard deviations of random arrivals by which the answers may fall short of the offered load.
const CHANCE_DEVIATIONS: f64 = 3.0;

/// A load of which the cluster served only a part.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UnservedLoad {
    /// The requests that were due per second.
    pub offered_per_s: f64,
    /// The requests that were answered per second.
    pub served_per_s: f64,
    /// Whether the scenario raises its load in order to overload the cluster.
    pub is_intended: bool,
}

impl UnservedLoad {
    /// Returns the load of an open loop in virtual time, if it was not served.
    pub(crate) fn of_cell(cell: &ExactCell) -> Option<UnservedLoad> {
        let offered_per_s = cell.offered_per_s?;
        let served_per_s = cell.metric(metric::THROUGHPUT_PER_S)?.value;
        let seconds = if served_per_s > 0.0 { cell.commits as f64 / served_per_s } else { f64::INFINITY };
        UnservedLoad { offered_per_s, served_per_s, is_intended: false }.if_short_over(seconds)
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
        let load = UnservedLoad {
            offered_per_s: later.clone().map(|interval| interval.sent as f64).sum::<f64>() / seconds,
            served_per_s: later.map(|interval| interval.succeeded as f64).sum::<f64>() / seconds,
            is_intended: row.scenario.measured_ramp().is_some()
                || matches!(row.scenario.work, Work::Throughput(_)),
        };
        load.if_short_over(seconds)
    }

    fn if_short_over(self, seconds: f64) -> Option<UnservedLoad> {
        let by_chance = CHANCE_DEVIATIONS / (self.offered_per_s * seconds).sqrt();
        Some(self).filter(|load| load.served_share() < SERVED_SHARE.min(1.0 - by_chance))
    }

    /// Returns the share of the offered load that was served.
    pub(super) fn served_share(&self) -> f64 {
        self.served_per_s / self.offered_per_s
    }
}
