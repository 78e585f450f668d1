//! The table of fault tolerance in virtual time, with a row per fault and protocol over all seeds.

use consensus_bench_data::metric::{self, UNAVAILABILITY_NS as OUTAGE, Variant};
use consensus_bench_data::results::{FaultResult, ScenarioResult};

use super::faults::{FaultColumn, render, share_heads, tolerance_note, with_count};
use super::quantity::NOTHING;

/// Renders the faults of all rows. Returns an empty string if there are none.
pub(crate) fn virtual_faults_table(rows: &[&ScenarioResult]) -> String {
    let Some(first) = rows.iter().find(|row| !row.faults.is_empty()) else { return String::new() };
    let [served, punctual] = share_heads(rows, "\n");
    let columns: [FaultColumn; _] = [
        ("outage\nlowest", |row, fault| with_count(row, fault, &OUTAGE.with(Variant::Lowest))),
        ("\nmedian", |row, fault| with_count(row, fault, OUTAGE)),
        ("\nhighest", |row, fault| with_count(row, fault, &OUTAGE.with(Variant::Highest))),
        (&served, |row, fault| with_count(row, fault, metric::AVAILABILITY_RATIO)),
        (&punctual, |row, fault| with_count(row, fault, metric::ON_TIME_RATIO)),
        ("first\ncommit", |row, fault| with_count(row, fault, metric::FIRST_COMMIT_NS)),
        ("caught\nup", |row, fault| with_count(row, fault, metric::CAUGHT_UP_NS)),
        ("p99\nduring", |row, fault| with_count(row, fault, metric::RESPONSE_NS_P99_DURING)),
        ("fail-\ned", failed_requests),
    ];
    let seeds = rows.iter().flat_map(|row| &row.faults).map(|fault| fault.cycles.len()).max().unwrap_or(0);
    render(
        rows,
        &columns,
        [Some(legend(seeds, first.scenario.timeout_ms)), cluster_size_note(first)],
        &[tolerance_note],
    )
}

fn legend(seeds: usize, timeout_ms: f64) -> String {
    format!(
        "Virtual time, all costs zero: the same numbers on every machine. Each fault is injected once under each of\n\
         {seeds} seeds. Times are medians over the seeds, from the start of the fault (!: first commit from its end).\n\
         Outage: the longest time without a commit, during or after the fault. First commit: the first answer to a request\n\
         due after the fault began. Caught up: time from the end of the fault until every replica had applied all commands\n\
         applied by then, to 0.1 ms. Failed: requests not answered within {timeout_ms} ms, summed over all seeds."
    )
}

/// Returns a note on the faults whose cluster size differs from the scenario's.
fn cluster_size_note(row: &ScenarioResult) -> Option<String> {
    let episodes =
        row.scenario.episodes().into_iter().filter(|episode| episode.members != row.scenario.replicas);
    let others: Vec<_> = episodes.map(|episode| format!("{} of {}", episode.name, episode.members)).collect();
    (!others.is_empty()).then(|| format!("Faults with a different cluster size: {}", others.join(", ")))
}

/// Formats the sum of failed requests, which is a whole number.
fn failed_requests(_: &ScenarioResult, fault: &FaultResult) -> String {
    let sum = fault.metric(metric::FAILED_REQUESTS).filter(|_| fault.not_measured.is_none());
    sum.map_or(NOTHING.into(), |sum| sum.value.to_string())
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{FaultCycle, Metric};
    use consensus_bench_data::scenario::Scenarios;

    use consensus_bench_run::measure::virtual_fault_metrics;

    use super::*;

    fn fault(name: &str, tolerated: bool, outages_ms: &[u64]) -> FaultResult {
        let ms = 1_000_000;
        let cycle = |(seed, outage): (usize, &u64)| FaultCycle {
            replicas: vec![0],
            fault_ns: 900 * ms,
            rate_before_per_s: 1_000.0,
            unavailability_ns: outage * ms,
            first_commit_ns: (*outage < 5_000).then_some(outage * ms + 1),
            recovered_ns: (*outage < 5_000).then_some((outage + 10) * ms),
            backlog_drain_ns: None,
            p99_before_ns: ms,
            p99_during_ns: outage * ms,
            failed: outage / 1_000,
            acknowledged_during: if tolerated { 500 } else { 0 },
            views: 1,
            seed: Some(seed as u64 + 1),
            caught_up_ns: Some(900_000),
            timeline: None,
        };
        let cycles: Vec<FaultCycle> = outages_ms.iter().enumerate().map(cycle).collect();
        let share = outages_ms.get(1).map(|&outage| 1.0 - outage.min(900) as f64 / 900.0);
        let shares = share.map(|share| [(metric::AVAILABILITY_RATIO, 1.0), (metric::ON_TIME_RATIO, share)]);
        let available =
            shares.into_iter().flatten().map(|(key, share)| Metric { n: 3, ..Metric::exact(key, share) });
        FaultResult {
            fault: name.into(),
            tolerated,
            not_measured: None,
            metrics: virtual_fault_metrics(&cycles, tolerated).into_iter().chain(available).collect(),
            cycles,
            lost: 0,
            applied_twice: 0,
        }
    }

    #[test]
    fn a_fault_is_one_line_over_all_its_seeds() {
        let mut results = crate::samples::rows();
        results[0].faults = vec![
            fault("crash_leader", true, &[300, 300, 401]),
            fault("crash_majority", false, &[700, 701, 790]),
            fault("partial_connectivity_leader", true, &[900, 1_700, 9_000]),
        ];
        results[0].scenario =
            Scenarios::of_profile("quick").unwrap().take("virtual_fault_tolerance").unwrap();
        results[1].faults = vec![FaultResult {
            not_measured: Some("seed 1: Pause is unsupported".into()),
            ..fault("crash_leader", true, &[])
        }];
        let shown = virtual_faults_table(&results.iter().collect::<Vec<_>>());
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
        assert_eq!(virtual_faults_table(&[]), "");
    }
}
