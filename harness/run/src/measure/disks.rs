//! What became of a replica whose disk had a fault.

use consensus_bench_data::results::Metric;
use protocol_core::DiskSeen;

use super::outage::median_metric;

/// One time that a disk was given a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCycle {
    /// The witness.
    pub seen: DiskSeen,
    /// Whether it led, and if so whether another replica did before the fault ended.
    pub replaced: Option<bool>,
    /// Whether it stopped by itself.
    pub stopped: bool,
    /// Whether it came back only after it was restarted, although it had not stopped.
    pub restart_needed: bool,
    /// Whether it still answered reads of what it held when the fault ended; none where clients can't ask it.
    pub answers_reads: Option<bool>,
}

/// Shares of the cycles in which something happened, of those in which it was looked for.
pub fn disk_metrics(cycles: &[DiskCycle], _seed: u64) -> Vec<Metric> {
    let witness = |name: &str, of: fn(&DiskCycle) -> u64| {
        let counts: Vec<f64> = cycles.iter().map(|cycle| of(cycle) as f64).collect();
        (!counts.is_empty()).then(|| median_metric(name, counts))
    };
    let witnesses = [
        witness("flushes_held", |cycle| cycle.seen.held),
        witness("flushes_failed", |cycle| cycle.seen.failed),
    ];
    let shares = [
        share(cycles, "replaced_share", |cycle| cycle.replaced),
        share(cycles, "stopped_share", |cycle| Some(cycle.stopped)),
        share(cycles, "restart_needed_share", |cycle| Some(cycle.restart_needed)),
        share(cycles, "reads_answered_share", |cycle| cycle.answers_reads),
    ];
    shares.into_iter().chain(witnesses).flatten().collect()
}

/// The same of virtual time, over all seeds.
pub fn virtual_disk_metrics(cycles: &[DiskCycle]) -> Vec<Metric> {
    let shares = [
        share(cycles, "replaced_share", |cycle| cycle.replaced),
        share(cycles, "stopped_share", |cycle| Some(cycle.stopped)),
        share(cycles, "restart_needed_share", |cycle| Some(cycle.restart_needed))
            .filter(|share| share.value > 0.0),
    ];
    let exact = |metric: Metric| Metric { n: metric.n, ..Metric::exact(&metric.name, metric.value) };
    shares.into_iter().flatten().map(exact).collect()
}

fn share(cycles: &[DiskCycle], name: &str, of: fn(&DiskCycle) -> Option<bool>) -> Option<Metric> {
    let looked: Vec<bool> = cycles.iter().filter_map(of).collect();
    let happened = looked.iter().filter(|&&happened| happened).count() as f64;
    let share = happened / looked.len() as f64;
    (!looked.is_empty()).then(|| Metric::measured(name, share, None, looked.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_of_the_cycles_in_which_it_was_looked_for() {
        let seen = DiskSeen { held: 4, failed: 0 };
        let cycle = DiskCycle { seen, replaced: Some(true), ..DiskCycle::default() };
        let cycles = [cycle, DiskCycle { replaced: Some(false), stopped: true, ..cycle }];
        let metrics = disk_metrics(&cycles, 1);
        let found: Vec<(&str, f64, u64)> =
            metrics.iter().map(|metric| (metric.name.as_str(), metric.value, metric.n)).collect();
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
