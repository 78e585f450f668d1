//! The control threads' measurements of the machine during a phase.

use consensus_bench_load::machine::quota::Periods;
use consensus_bench_load::machine::stall_watch::StallWatch;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The wake-up delays and throttling of a machine during one phase.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MachineRecord {
    /// The control threads' wake-up delays.
    #[serde(with = "consensus_bench_load::generator::encoded")]
    pub(super) delays: Histogram<u64>,
    /// The CPU quota's periods during the phase.
    #[serde(default)]
    pub(super) periods: Periods,
}

impl MachineRecord {
    /// Takes the measurements since the last call.
    pub(super) fn take(watch: &StallWatch) -> Self {
        MachineRecord { delays: watch.stalls().take_delays(), periods: watch.take_periods() }
    }

    /// Merges the record of another machine or phase.
    pub(super) fn merge(mut self, other: MachineRecord) -> Self {
        // This cannot fail, because all histograms have the same bounds.
        self.delays.add(&other.delays).ok();
        self.periods = self.periods.worse(other.periods);
        self
    }
}
