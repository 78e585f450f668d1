//! The use of a deployment's network cards, cores and disks during a load.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use consensus_bench_data::scenario::{Deployment, Scenario};
use protocol_core::{Simulation, Time};

/// The work that each replica's machine has done up to one instant.
pub(super) struct MachineUsage {
    at: Time,
    incoming_bytes: Vec<u64>,
    outgoing_bytes: Vec<u64>,
    core_ns: Vec<u64>,
    disk_ns: Vec<u64>,
}

impl MachineUsage {
    pub(super) fn read(simulation: &dyn Simulation) -> Self {
        let cards = simulation.card_bytes();
        MachineUsage {
            at: simulation.now(),
            incoming_bytes: cards.iter().map(|card| card.incoming).collect(),
            outgoing_bytes: cards.iter().map(|card| card.outgoing).collect(),
            core_ns: simulation.core_busy_ns(),
            disk_ns: simulation.disk_busy_ns(),
        }
    }

    /// Returns the metrics of the busiest card, core and disk since `before`, or nothing without a deployment. A
    /// resource that is unlimited or takes no time has no utilisation.
    pub(super) fn metrics_since(
        &self,
        before: &MachineUsage,
        scenario: &Scenario,
        commits: u64,
    ) -> Vec<Metric> {
        let Some(card) = scenario.deployment.as_ref().map(Deployment::card) else { return Vec::new() };
        let most = |of: fn(&MachineUsage) -> &[u64]| {
            let pairs = of(self).iter().zip(of(before));
            pairs.map(|(after, before)| after.saturating_sub(*before)).max().map(|most| most as f64)
        };
        let incoming = most(|all| &all.incoming_bytes);
        let outgoing = most(|all| &all.outgoing_bytes);
        let per_commit = |key: &Key, bytes: Option<f64>| Some(Metric::exact(key, bytes? / commits as f64));
        let share = |key: &Key, busy_ns: Option<f64>| {
            let share = busy_ns.filter(|&ns| ns > 0.0)? / (self.at.0 - before.at.0) as f64;
            // A card takes a packet's first bytes before the packet is counted, so the ratio can be slightly above 1.
            share.is_finite().then(|| Metric::exact(key, share.min(1.0)))
        };
        let transfer_ns = |bytes: Option<f64>, bytes_per_s: Option<f64>| Some(1e9 * bytes? / bytes_per_s?);
        let metrics = [
            per_commit(metric::BUSIEST_CARD_IN_BYTES_PER_COMMIT, incoming),
            per_commit(metric::BUSIEST_CARD_OUT_BYTES_PER_COMMIT, outgoing),
            share(metric::BUSIEST_CARD_IN_SHARE, transfer_ns(incoming, card.map(|card| card.incoming))),
            share(metric::BUSIEST_CARD_OUT_SHARE, transfer_ns(outgoing, card.map(|card| card.outgoing))),
            share(metric::BUSIEST_CORE_SHARE, most(|all| &all.core_ns)),
            share(metric::BUSIEST_DISK_SHARE, most(|all| &all.disk_ns)),
        ];
        metrics.into_iter().flatten().filter(|metric| metric.value.is_finite()).collect()
    }
}
