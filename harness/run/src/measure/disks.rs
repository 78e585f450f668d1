//! Metrics of a replica's reaction to a disk fault.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Metric;
use protocol_core::DiskSeen;

use super::outage::median_metric;

/// The outcome of one injection of a disk fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskCycle {
    /// The counts of held and failed flushes, which prove that the fault took effect.
    pub seen: DiskSeen,
    /// Whether another replica became leader before the fault ended, or `None` if the affected replica was not the
    /// leader.
    pub replaced: Option<bool>,
    /// Whether the replica stopped by itself.
    pub stopped: bool,
    /// Whether the replica recovered only after a restart, although it had not stopped.
    pub restart_needed: bool,
    /// Whether the replica still answered reads of its data when the fault ended, or `None` if clients cannot query it.
    pub answers_reads: Option<bool>,
}

/// Returns the share of cycles with each outcome, among the cycles in which that outcome was checked.
pub(crate) fn disk_metrics(cycles: &[DiskCycle], _seed: u64) -> Vec<Metric> {
    let witness = |key: &Key, of: fn(&DiskCycle) -> u64| {
        let counts: Vec<f64> = cycles.iter().map(|cycle| of(cycle) as f64).collect();
        (!counts.is_empty()).then(|| median_metric(key, counts))
    };
    let witnesses = [
        witness(metric::FLUSHES_HELD, |cycle| cycle.seen.held),
        witness(metric::FLUSHES_FAILED, |cycle| cycle.seen.failed),
    ];
    let shares = [
        share(cycles, metric::REPLACED_SHARE, |cycle| cycle.replaced),
        share(cycles, metric::STOPPED_SHARE, |cycle| Some(cycle.stopped)),
        share(cycles, metric::RESTART_NEEDED_SHARE, |cycle| Some(cycle.restart_needed)),
        share(cycles, metric::READS_ANSWERED_SHARE, |cycle| cycle.answers_reads),
    ];
    shares.into_iter().chain(witnesses).flatten().collect()
}

/// Returns the shares of outcomes in virtual time, over all seeds.
pub(crate) fn virtual_disk_metrics(cycles: &[DiskCycle]) -> Vec<Metric> {
    let shares = [
        share(cycles, metric::REPLACED_SHARE, |cycle| cycle.replaced),
        share(cycles, metric::STOPPED_SHARE, |cycle| Some(cycle.stopped)),
        share(cycles, metric::RESTART_NEEDED_SHARE, |cycle| Some(cycle.restart_needed))
            .filter(|share| share.value > 0.0),
    ];
    let exact = |metric: Metric| Metric { n: metric.n, ..Metric::exact(&metric.key, metric.value) };
    shares.into_iter().flatten().map(exact).collect()
}

fn share(cycles: &[DiskCycle], key: &Key, of: fn(&DiskCycle) -> Option<bool>) -> Option<Metric> {
    let looked: Vec<bool> = cycles.iter().filter_map(of).collect();
    let happened = looked.iter().filter(|&&happened| happened).count() as f64;
    let share = happened / looked.len() as f64;
    (!looked.is_empty()).then(|| Metric::measured(key, share, None, looked.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_count_only_cycles_that_checked_the_outcome() {
        let seen = DiskSeen { held: 4, failed: 0 };
        let cycle = DiskCycle { seen, replaced: Some(true), ..DiskCycle::default() };
        let cycles = [cycle, DiskCycle { replaced: Some(false), stopped: true, ..cycle }];
        let metrics = disk_metrics(&cycles, 1);
        let found: Vec<(&str, f64, u64)> =
            metrics.iter().map(|metric| (metric.key.name(), metric.value, metric.n)).collect();
        assert_eq!(
            found,
            [
                ("replaced_share", 0.5, 2),
                ("stopped_share", 0.5, 2),
                ("restart_needed_share", 0.0, 2),
                ("flushes_held", 4.0, 2),
                ("flushes_failed", 0.0, 2)
            ]
        );
        assert_eq!(disk_metrics(&[], 1), []);
    }
}
