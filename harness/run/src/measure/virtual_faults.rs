//! Computes the metrics of one fault from its cycles in virtual time. The seeds are treated as the whole population and
//! not as a sample, so the metrics give the minimum, median and maximum instead of a confidence interval.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::{FaultCycle, Metric};

use super::outage::median;

/// Returns the metrics of one fault over its seeds. Seeds that lack a value are skipped, and the metric's `n` counts
/// the others.
pub fn virtual_fault_metrics(cycles: &[FaultCycle], tolerated: bool) -> Vec<Metric> {
    if cycles.is_empty() {
        return Vec::new();
    }
    let mut metrics = Vec::new();
    let mut time = |key: &Key, of: &dyn Fn(&FaultCycle) -> Option<u64>| {
        let mut values: Vec<f64> = cycles.iter().filter_map(of).map(|ns| ns as f64).collect();
        values.sort_by(f64::total_cmp);
        let middle = median(&values.iter().collect::<Vec<_>>());
        if let (Some(&least), Some(&most)) = (values.first(), values.last()) {
            for (variant, value) in
                [(Variant::Plain, middle), (Variant::Lowest, least), (Variant::Highest, most)]
            {
                let n = values.len() as u64;
                metrics.push(Metric { n, ..Metric::exact(&key.with(variant), value) });
            }
        }
    };
    time(metric::UNAVAILABILITY_NS, &|cycle| Some(cycle.unavailability_ns));
    time(metric::FIRST_COMMIT_NS, &|cycle| cycle.first_commit_ns);
    time(metric::RECOVERED_NS, &|cycle| cycle.recovered_ns);
    time(metric::CAUGHT_UP_NS, &|cycle| cycle.caught_up_ns);
    if tolerated {
        // If the fault is not tolerated, this p99 would only reflect the fault's duration.
        time(metric::RESPONSE_NS_P99_DURING, &|cycle| Some(cycle.p99_during_ns));
    }
    let mut sum = |key: &Key, of: &dyn Fn(&FaultCycle) -> u64| {
        let value = cycles.iter().map(of).sum::<u64>() as f64;
        metrics.push(Metric { n: cycles.len() as u64, ..Metric::exact(key, value) });
    };
    sum(metric::COMMITS_DURING, &|cycle| cycle.acknowledged_during);
    sum(metric::FAILED_REQUESTS, &|cycle| cycle.failed);
    sum(metric::NEW_VIEWS, &|cycle| cycle.views);
    if tolerated {
        let in_time = |cycle: &FaultCycle| cycle.recovered_ns.is_some_and(|ns| ns < cycle.fault_ns);
        sum(metric::RECOVERED_BEFORE_ITS_END, &|cycle| u64::from(in_time(cycle)));
    }
    metrics
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycle(outage_ms: u64, recovered_ms: Option<u64>) -> FaultCycle {
        let ms = 1_000_000;
        FaultCycle {
            replicas: vec![0],
            fault_ns: 1_000 * ms,
            rate_before_per_s: 1_000.0,
            unavailability_ns: outage_ms * ms,
            first_commit_ns: recovered_ms.map(|at| at * ms),
            recovered_ns: recovered_ms.map(|at| at * ms),
            backlog_drain_ns: None,
            p99_before_ns: ms,
            p99_during_ns: outage_ms * ms,
            failed: 1,
            acknowledged_during: 100,
            views: 1,
            seed: Some(1),
            caught_up_ns: Some(2 * ms),
            timeline: None,
        }
    }

    #[test]
    fn seeds_give_minimum_median_maximum_and_a_count() {
        let cycles = [cycle(300, Some(300)), cycle(900, None), cycle(400, Some(1_200))];
        let metrics = virtual_fault_metrics(&cycles, true);
        let value = |name: &str| {
            let metric = metrics.iter().find(|metric| metric.key.name() == name).unwrap();
            (metric.value, metric.n)
        };
        assert_eq!(value("unavailability_ns_min"), (300e6, 3));
        assert_eq!(value("unavailability_ns"), (400e6, 3));
        assert_eq!(value("unavailability_ns_max"), (900e6, 3));
        assert_eq!(value("recovered_ns"), (750e6, 2));
        assert_eq!((value("commits_during"), value("failed_requests")), ((300.0, 3), (3.0, 3)));
        assert_eq!(value("recovered_before_its_end"), (1.0, 3), "the last was back after the fault's end");
        let beyond = virtual_fault_metrics(&cycles, false);
        assert!(beyond.iter().all(|metric| !metric.key.name().starts_with("response")));
        assert_eq!(virtual_fault_metrics(&[], true), []);
    }

    #[test]
    fn fewer_commits_during_an_event_are_not_worse() {
        let metrics = virtual_fault_metrics(&[cycle(300, Some(300))], true);
        let commits = metrics.iter().find(|one| one.key == metric::COMMITS_DURING).unwrap();
        assert_eq!(commits.better, consensus_bench_data::results::Better::Neither);
    }
}
