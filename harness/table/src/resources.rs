//! The tables of resource usage, per second and per commit, with the bottlenecks.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Bottleneck, MemoryLevel, ScenarioResult};
use consensus_bench_data::summary::MEMORY_COMMANDS;

use super::numbers::{format_with_bounds, render_wide_table};
use super::{omission_reason, quantity};

/// The headings of the first table, which shows usage over time.
const PER_SECOND_HEADS: [&str; 10] = [
    "protocol",
    "cores,\nprocess",
    "cores,\ncluster",
    "cores,\nload",
    "resident\nmax",
    "heap of\nreplicas",
    "memory\ngrowth/s",
    "network\nB/s",
    "log\nB/s",
    "syncs/s",
];

/// The headings of the second table, which shows usage per commit.
const PER_COMMIT_HEADS: [&str; 7] =
    ["per commit", "CPU", "allocations", "allocated\nbytes", "sent\nbytes", "syncs", "log\nbytes"];

/// Renders the resource usage of one scenario's rows as two tables, with the bottlenecks below. Returns an empty string
/// if there are no rows.
pub(crate) fn resources_table(rows: &[&ScenarioResult]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut text = render_table(&PER_SECOND_HEADS, rows, per_second_cells)
        + "\n\n"
        + &render_table(&PER_COMMIT_HEADS, rows, per_commit_cells);
    let mut note = |line: &str| text += &format!("\n{line}");
    if rows.iter().any(|result| omission_reason(result).is_none()) {
        note("Means of the measured phase; - means not measured.");
        note(
            "Cores are CPU time per wall time, for this process, the thread that runs all replicas, and the",
        );
        note(
            "load generator. Network is what replicas sent each other; CPU and allocations exclude the load",
        );
        note(
            "generator. The resident memory of a library includes the harness; the heap of its replicas does",
        );
        note(&format!("not, and is read after {} commands.", quantity::count(MEMORY_COMMANDS as f64)));
    }
    for result in rows {
        notes(result).iter().for_each(|line| note(line));
    }
    text
}

fn render_table(
    heads: &[&str],
    rows: &[&ScenarioResult],
    cells: fn(&ScenarioResult) -> Vec<String>,
) -> String {
    let mut table = Vec::new();
    for result in rows {
        let mut row = vec![result.row_name()];
        match omission_reason(result) {
            None => row.extend(cells(result)),
            Some(why) => row.push(why.label().into()),
        }
        row.resize(heads.len(), quantity::NOTHING.into());
        table.push(row);
    }
    render_wide_table(heads, &table)
}

fn per_second_cells(row: &ScenarioResult) -> Vec<String> {
    vec![
        format_without_unit(row, metric::CPU_PROCESS_CORES),
        format_without_unit(row, metric::CLUSTER_THREAD_CORES),
        format_without_unit(row, metric::GENERATOR_THREAD_CORES),
        format_without_unit(row, metric::RSS_BYTES_MAX),
        format_without_unit(row, metric::OWN_HEAP_BYTES),
        format_without_unit(row, metric::MEMORY_GROWTH_BYTES_PER_S),
        format_without_unit(row, metric::TRANSPORT_BYTES_PER_S),
        format_without_unit(row, metric::LOG_BYTES_PER_S),
        format_without_unit(row, metric::SYNCS_PER_S),
    ]
}

fn per_commit_cells(row: &ScenarioResult) -> Vec<String> {
    vec![
        format_with_bounds(row.number(metric::CPU_NS_PER_COMMIT)),
        format_without_unit(row, metric::ALLOCATIONS_PER_COMMIT),
        format_without_unit(row, metric::ALLOCATED_BYTES_PER_COMMIT),
        format_without_unit(row, metric::BYTES_PER_COMMIT),
        format_without_unit(row, metric::SYNCS_PER_COMMIT),
        format_without_unit(row, metric::LOG_BYTES_PER_COMMIT),
    ]
}

/// Formats a number without its unit, which is in the heading.
fn format_without_unit(row: &ScenarioResult, key: &Key) -> String {
    let mut number = row.number(key);
    number.iter_mut().for_each(|number| number.metric.unit.clear());
    format_with_bounds(number)
}

/// Returns the notes for a row, starting with its bottlenecks.
fn notes(row: &ScenarioResult) -> Vec<String> {
    let name = row.row_name();
    let (None, Some(resources)) = (omission_reason(row), &row.resources) else { return Vec::new() };
    let mut notes = Vec::new();
    if resources.bottlenecks.is_empty() {
        notes.push(format!("{name}: no known bottleneck"));
    } else {
        notes.push(format!("{name}: limited by"));
    }
    let line = |found: &Bottleneck| {
        format!("  - {} ({}): {}", found.resource.name(), found.severity.name(), found.evidence)
    };
    notes.extend(resources.bottlenecks.iter().map(line));
    if resources.memory_growth_of == Some(MemoryLevel::Rss) {
        notes.push(format!("{name}: memory growth refers to resident memory; the heap is not counted"));
    }
    notes
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::results::{Metric, Outcome, ResourceUse};
    use consensus_bench_run::bottlenecks::{Facts, Finding, find};

    use super::*;

    /// The name, value and confidence interval of a metric.
    type Number = (&'static str, f64, Option<(f64, f64)>);

    fn with_metrics(mut row: ScenarioResult, metrics: &[Number]) -> ScenarioResult {
        row.metrics.extend(
            metrics
                .iter()
                .map(|&(name, value, bounds)| Metric::measured(&Key::parse(name), value, bounds, 60)),
        );
        row
    }

    #[test]
    fn what_runs_took_stands_side_by_side_with_what_held_them_back() {
        let mut results = crate::samples::rows();
        let mut full = with_metrics(
            results[0].clone(),
            &[
                ("cpu_process_cores", 1.31, Some((1.28, 1.33))),
                ("cluster_thread_cores", 0.942, Some((0.93, 0.95))),
                ("generator_thread_cores", 0.21, Some((0.20, 0.24))),
                ("rss_bytes_max", 93_400_000.0, None),
                ("own_heap_bytes", 61_200_000.0, None),
                ("memory_growth_bytes_per_s", 9.41e6, Some((8.9e6, 9.9e6))),
                ("transport_bytes_per_s", 12.4e6, Some((12.1e6, 12.6e6))),
                ("log_bytes_per_s", 0.0, Some((0.0, 0.0))),
                ("syncs_per_s", 0.0, Some((0.0, 0.0))),
                ("allocations_per_commit", 3.21, Some((3.2, 3.25))),
                ("allocated_bytes_per_commit", 812.0, Some((800.0, 820.0))),
                ("syncs_per_commit", 0.0, Some((0.0, 0.0))),
            ],
        );
        let facts = Facts {
            cluster_thread_cores: Some(0.942),
            memory_growth_lower_bytes_per_s: Some(8.9e6),
            ..Facts::default()
        };
        let bottlenecks = find(&facts).iter().map(Finding::bottleneck).collect();
        full.resources = Some(ResourceUse { bottlenecks, ..ResourceUse::default() });
        let mut elsewhere = with_metrics(
            results[1].clone(),
            &[
                ("rss_bytes_max", 40_000_000.0, None),
                ("memory_growth_bytes_per_s", -1_200.0, Some((-9_000.0, 15_000.0))),
            ],
        );
        elsewhere.resources =
            Some(ResourceUse { memory_growth_of: Some(MemoryLevel::Rss), ..ResourceUse::default() });
        let before = results.remove(1);
        let mut failed = full.clone();
        failed.outcome = Outcome::Failed { reason: "no leader within 10 s".into() };
        let mut broken = full.clone();
        broken.outcome = Outcome::Unsafe;
        let text = resources_table(&[&full, &elsewhere, &before, &failed, &broken]);
        assert!(text.lines().all(|line| line.chars().count() <= 120), "{text}");
        insta::assert_snapshot!(text);
    }

    #[test]
    fn no_runs_have_no_table() {
        assert_eq!(resources_table(&[]), "");
    }
}
