//! Metrics of a replica's reaction to a disk fault.

use consensus_bench_data::cycles::combine;
use consensus_bench_data::metric;
use consensus_bench_data::results::Metric;
use consensus_bench_data::scenario::Clock;
use protocol_core::DiskSeen;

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
pub(crate) fn disk_metrics(cycles: &[DiskCycle]) -> Vec<Metric> {
    let clock = &Clock::Real;
    [
        outcome_shares(cycles, clock),
        combine(metric::READS_ANSWERED_SHARE, clock, cycles.iter().filter_map(|cycle| cycle.answers_reads)),
        combine(metric::FLUSHES_HELD, clock, cycles.iter().map(|cycle| cycle.seen.held)),
        combine(metric::FLUSHES_FAILED, clock, cycles.iter().map(|cycle| cycle.seen.failed)),
    ]
    .concat()
}

/// Returns the shares of outcomes in virtual time, over all seeds.
pub(crate) fn virtual_disk_metrics(seeds: &[DiskCycle], clock: &Clock) -> Vec<Metric> {
    let mut metrics = outcome_shares(seeds, clock);
    metrics.retain(|share| share.key != metric::RESTART_NEEDED_SHARE || share.value > 0.0);
    metrics
}

fn outcome_shares(cycles: &[DiskCycle], clock: &Clock) -> Vec<Metric> {
    [
        combine(metric::REPLACED_SHARE, clock, cycles.iter().filter_map(|cycle| cycle.replaced)),
        combine(metric::STOPPED_SHARE, clock, cycles.iter().map(|cycle| cycle.stopped)),
        combine(metric::RESTART_NEEDED_SHARE, clock, cycles.iter().map(|cycle| cycle.restart_needed)),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_count_only_cycles_that_checked_the_outcome() {
        let seen = DiskSeen { held: 4, failed: 0 };
        let cycle = DiskCycle { seen, replaced: Some(true), ..DiskCycle::default() };
        let cycles = [cycle, DiskCycle { replaced: Some(false), stopped: true, ..cycle }];
        let metrics = disk_metrics(&cycles);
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
        assert_eq!(disk_metrics(&[]), []);
    }
}
