//! The control threads' measurements of the machine during a phase.

use consensus_bench_data::results::{ScenarioResult, System};
use consensus_bench_load::machine::FamilyClock;
use consensus_bench_load::machine::quota::Periods;
use consensus_bench_load::machine::stall_watch::{StallWatch, SystemClock};
use hdrhistogram::Histogram;
use protocol_core::Cluster;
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

/// Returns the clock by which the control threads see whether a row's system runs.
pub(super) fn system_clock(row: &ScenarioResult, cluster: &dyn Cluster) -> SystemClock {
    let roots = match row.system {
        System::Library => return SystemClock::ThisProcess,
        System::RunningCluster => return SystemClock::Unknown,
        System::Processes | System::Server if row.is_on_hosts() => return SystemClock::Unknown,
        System::Processes | System::Server => cluster.processes().iter().map(|one| one.process).collect(),
        // Its cluster does not say which child it is.
        System::Program => vec![std::process::id()],
    };
    FamilyClock::of(roots).map_or(SystemClock::Unknown, SystemClock::Processes)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use consensus_bench_data::files::sample_run;
    use consensus_bench_data::scenario::Place;
    use consensus_bench_load::no_op::NoOp;
    use protocol_core::{LaunchSpec, Protocol};

    use super::*;

    #[test]
    fn stalls_are_found_only_beside_a_system_that_can_be_observed() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let cluster = runtime.block_on(NoOp.launch(LaunchSpec::in_memory(3))).unwrap();
        let mut row = sample_run().results.remove(0);

        for (system, place, expected) in [
            (System::Library, None, "ThisProcess"),
            (System::Program, None, "Processes"),
            (System::Processes, Some(Place::Processes), "Processes"),
            (System::Server, None, "Processes"),
            (System::Server, Some(Place::Ssh), "Unknown"),
            (System::RunningCluster, None, "Unknown"),
        ] {
            row.system = system;
            row.scenario.placement.place = place;
            let clock = format!("{:?}", system_clock(&row, &*cluster));
            assert!(clock.starts_with(expected), "{system:?} at {place:?}: {clock}");
        }
    }
}
