//! The table of fault tolerance in virtual time, with a row per fault and protocol over all seeds.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::FaultResult;
use consensus_bench_data::row::Row;

use super::Table;
use super::faults::{
    fault_names, faults_not_measured, safety_summary, share_heads, shares_note, tolerance_note,
};
use super::numbers::{fault_number, with_cycle_count};
use super::quantity::NOTHING;

/// Renders the faults of all rows. Returns an empty string if there are none.
pub fn virtual_faults_table(rows: &[&Row]) -> String {
    let Some(first) = rows.iter().find(|row| !row.faults.is_empty()) else { return String::new() };
    let [served, punctual] = share_heads(rows, "\n");
    let mut table = Table::new(&[
        "fault",
        "protocol",
        "outage\nlowest",
        "\nmedian",
        "\nhighest",
        &served,
        &punctual,
        "first\ncommit",
        "caught\nup",
        "p99\nduring",
        "fail-\ned",
    ]);
    let mut notes = Vec::new();
    for name in fault_names(rows) {
        for row in rows {
            let Some(fault) = row.faults.iter().find(|fault| fault.fault == name) else { continue };
            // A protocol without any measured fault gets only a note below the table.
            if row.faults.iter().any(|fault| fault.not_measured.is_none()) {
                table.add_row(cells(row, fault));
            }
            notes.extend(tolerance_note(row, fault));
        }
    }
    notes.extend(rows.iter().flat_map(|row| faults_not_measured(row)));
    let seeds = rows.iter().flat_map(|row| &row.faults).map(|fault| fault.cycles.len()).max().unwrap_or(0);
    let measured = |row: &&&Row| row.faults.iter().any(|fault| fault.not_measured.is_none());
    let verdicts = rows.iter().filter(measured).map(|row| safety_summary(row));
    let mut parts = vec![table.terminal(), legend(seeds, first.plan.timeout_ms)];
    parts.extend(shares_note(rows, &fault_names(rows)));
    parts.extend(cluster_size_note(first));
    parts.extend(notes);
    parts.extend(verdicts);
    parts.join("\n")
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
fn cluster_size_note(row: &Row) -> Option<String> {
    let episodes = row.plan.episodes().into_iter().filter(|episode| episode.members != row.plan.replicas);
    let others = Vec::from_iter(episodes.map(|episode| format!("{} of {}", episode.name, episode.members)));
    (!others.is_empty()).then(|| format!("Faults with a different cluster size: {}", others.join(", ")))
}

fn cells(row: &Row, fault: &FaultResult) -> Vec<String> {
    let measured = fault.not_measured.is_none();
    let metric = |key: &Key| fault.metric(key).filter(|_| measured);
    let time = |key: &Key| match fault_number(row, fault, key) {
        Some(number) => with_cycle_count(number.value_text(), &number, fault).replace(" (", "\n("),
        None => NOTHING.into(),
    };
    // These are whole numbers, so they are shown without decimals.
    let sum = |key: &Key| metric(key).map_or_else(|| NOTHING.into(), |one| one.value.to_string());
    let name = if fault.tolerated { fault.fault.clone() } else { format!("{} !", fault.fault) };
    vec![
        name,
        row.protocol.clone(),
        time(&metric::UNAVAILABILITY_NS.with(Variant::Lowest)),
        time(metric::UNAVAILABILITY_NS),
        time(&metric::UNAVAILABILITY_NS.with(Variant::Highest)),
        time(metric::AVAILABILITY_RATIO),
        time(metric::ON_TIME_RATIO),
        time(metric::FIRST_COMMIT_NS),
        time(metric::CAUGHT_UP_NS),
        time(metric::RESPONSE_NS_P99_DURING),
        sum(metric::FAILED_REQUESTS),
    ]
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;
    use consensus_bench_data::results::{FaultCycle, Metric};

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
        results[0].plan = Plans::of_profile("quick").unwrap().take("virtual_fault_tolerance").unwrap();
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
