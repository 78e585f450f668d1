//! The control threads' measurements of the machine during a phase.

use consensus_bench_load::load::{OutsideStalls, Pacer, RequestTracker};
use consensus_bench_load::machine::quota::Periods;
use consensus_bench_load::machine::stall_watch::StallWatch;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The stalls, wake-up delays and throttling of a machine during one phase.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MachineRecord {
    pub(super) outside_stalls: Vec<OutsideStalls>,
    /// The control threads' wake-up delays.
    #[serde(with = "consensus_bench_load::load::encoded")]
    pub(super) delays: Histogram<u64>,
    /// The CPU quota's periods during the phase.
    #[serde(default)]
    pub(super) periods: Periods,
}

impl MachineRecord {
    /// Collects the record for the tracker's last `windows` windows.
    pub(super) fn collect(
        watch: &StallWatch,
        pacer: &Pacer,
        tracker: &RequestTracker,
        windows: usize,
    ) -> Self {
        let delays = watch.stalls().take_delays();
        let outside_stalls = outside_stalls(watch, pacer, tracker, windows);
        MachineRecord { outside_stalls, delays, periods: watch.take_periods() }
    }

    /// Discards the measurements from before a phase.
    pub(super) fn reset(watch: &StallWatch) {
        watch.stalls().take_delays();
        watch.take_periods();
    }

    /// Returns the windows outside stalls, or none if a quota throttled the process, which is not a machine stall.
    pub(super) fn outside_stalls(&self) -> Vec<OutsideStalls> {
        if self.periods.throttled > 0 { Vec::new() } else { self.outside_stalls.clone() }
    }

    /// Merges the record of another machine.
    pub(super) fn merge(mut self, other: MachineRecord) -> Self {
        self.outside_stalls = OutsideStalls::together(self.outside_stalls, other.outside_stalls);
        // This cannot fail, because all histograms have the same bounds.
        self.delays.add(&other.delays).ok();
        self.periods = self.periods.worse(other.periods);
        self
    }
}

/// Returns the tracker's last `count` windows, after waiting until all stalls that may affect them are known.
pub(super) fn outside_stalls(
    watch: &StallWatch,
    pacer: &Pacer,
    tracker: &RequestTracker,
    count: usize,
) -> Vec<OutsideStalls> {
    watch.wait_until_caught_up(pacer);
    let mut windows = tracker.take_outside_stalls();
    // Windows from before the phase are dropped.
    windows.split_off(windows.len().saturating_sub(count))
}
