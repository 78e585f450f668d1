//! Computes the metrics of one fault that only virtual time has.

use consensus_bench_data::cycles::combine;
use consensus_bench_data::metric;
use consensus_bench_data::results::{FaultCycle, Metric};
use consensus_bench_data::scenario::Clock;

/// Returns the counts of one fault over its seeds, which complement [`fault_metrics`](super::fault_metrics).
pub fn virtual_fault_metrics(seeds: &[FaultCycle], tolerated: bool, clock: &Clock) -> Vec<Metric> {
    let mut metrics =
        combine(metric::COMMITS_DURING, clock, seeds.iter().map(|seed| seed.acknowledged_during));
    if tolerated {
        let in_time = seeds.iter().map(|seed| seed.recovered_ns.is_some_and(|ns| ns < seed.fault_ns));
        metrics.extend(combine(metric::RECOVERED_BEFORE_ITS_END, clock, in_time));
    }
    metrics
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Better;

    use super::*;

    fn seed(recovered_ms: Option<u64>) -> FaultCycle {
        let ms = 1_000_000;
        FaultCycle {
            replicas: vec![0],
            fault_ns: 1_000 * ms,
            rate_before_per_s: 1_000.0,
            unavailability_ns: 300 * ms,
            first_commit_ns: recovered_ms.map(|at| at * ms),
            recovered_ns: recovered_ms.map(|at| at * ms),
            backlog_drain_ns: None,
            p99_before_ns: ms,
            p99_during_ns: 300 * ms,
            failed: 1,
            acknowledged_during: 100,
            views: 1,
            seed: Some(1),
            caught_up_ns: Some(2 * ms),
            timeline: None,
        }
    }

    #[test]
    fn seeds_sum_their_commits_and_their_recoveries_during_the_fault() {
        let clock = Clock::Virtual { topology: "lan".into(), clients: 1 };
        let metrics = virtual_fault_metrics(&[Some(300), None, Some(1_200)].map(seed), true, &clock);
        let [commits, recovered] = &metrics[..] else { panic!("{metrics:?}") };
        assert_eq!(commits.value, 300.0);
        assert_eq!(commits.better, Better::Neither, "a shorter event has fewer commits");
        assert_eq!((recovered.value, recovered.n), (1.0, 3));
    }
}
