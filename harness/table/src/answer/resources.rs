//! The answer of the resource measurement: CPU, memory, network and storage under a constant load, and the bottlenecks.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Bottleneck, NO_OP, Resource, ScenarioResult, Severity};
use consensus_bench_data::summary::{MEMORY_COMMANDS, resident_memory};

use super::grid::Grid;
use super::loads::cpu_column;
use super::{Answer, NamedRows};
use crate::column::Column;
use crate::layout::{description_or, offered_rate_column};
use crate::quantity;

/// The rule for limits of the machine. What it finds about memory is growth, which limits nothing yet.
const MACHINE_RULE: &str = "resource-constraint";

pub(super) fn answer(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let cpu_and_memory = [
        offered_rate_column(),
        Column::metric(metric::RESPONSE_NS_P99),
        cpu_column(),
        Column::number("resident\nmemory", resident_memory),
        Column::metric(metric::OWN_HEAP_BYTES).with_heading("heap"),
        Column::metric(metric::MEMORY_GROWTH_BYTES_PER_S).with_heading("memory\ngrowth"),
    ];
    let traffic = [
        Column::metric(metric::TRANSPORT_BYTES_PER_S).with_heading("network"),
        Column::metric(metric::TRANSPORT_MESSAGES_PER_S).with_heading("messages"),
        storage_column("log writes", metric::LOG_BYTES_PER_S),
        storage_column("fsyncs", metric::SYNCS_PER_S),
    ];
    let per_commit = [
        Column::metric(metric::CPU_NS_PER_COMMIT).with_heading("CPU time"),
        Column::metric(metric::MESSAGES_PER_COMMIT).with_heading("messages"),
        Column::metric(metric::BYTES_PER_COMMIT).with_heading("sent"),
        Column::metric(metric::ALLOCATIONS_PER_COMMIT).with_heading("allocations"),
        storage_column("fsyncs", metric::SYNCS_PER_COMMIT),
    ];
    let no_storage = named.shown.iter().all(|row| row.fsync.is_none());
    let no_storage =
        no_storage.then(|| "Nothing is written to storage, because the logs are in memory.".into());
    Answer {
        about: description_or(first, "resource use under a constant load"),
        grids: vec![
            Grid::of_rows("CPU and memory of all replicas", named, &cpu_and_memory)
                .with_findings(bottlenecks(named)),
            Grid::of_rows("Network and storage of all replicas", named, &traffic).with_findings(no_storage),
            Grid::of_rows("For each commit at this rate, wake-ups included", named, &per_commit),
        ],
        notes: memory_note(named).into_iter().collect(),
    }
}

/// Returns a column that is empty for a row without a log on disk.
fn storage_column(head: &str, key: &'static Key) -> Column {
    Column::number(head, move |row| row.number(key).filter(|_| row.fsync.is_some()))
}

/// Returns a sentence for each bottleneck that affects the numbers, and one for the rows that have none.
fn bottlenecks(named: &NamedRows) -> Vec<String> {
    let is_judged = |row: &ScenarioResult| row.protocol != NO_OP && row.resources.is_some();
    let mut lines = Vec::new();
    for row in named.shown.iter().filter(|row| is_judged(row)) {
        let line = |found: &Bottleneck| {
            let Bottleneck { resource, severity, evidence, .. } = found;
            let name = named.name(row);
            match row
                .number(metric::MEMORY_GROWTH_BYTES_PER_S)
                .filter(|_| *resource == Resource::Memory && found.rule == MACHINE_RULE)
            {
                Some(growth) => format!(
                    "The memory of {name} still grows by {}; `long_life` shows whether it settles.",
                    growth.value_text()
                ),
                None => format!(
                    "{name} is limited by {}, with {} severity: {evidence}.",
                    resource.name(),
                    severity.name()
                ),
            }
        };
        lines.extend(major_bottlenecks(row).map(line));
    }
    let unlimited = named.names(|row| is_judged(row) && major_bottlenecks(row).next().is_none());
    lines.extend(unlimited.map(|names| format!("At this rate no bottleneck was found in {names}.")));
    lines
}

fn major_bottlenecks(row: &ScenarioResult) -> impl Iterator<Item = &Bottleneck> {
    row.resources.iter().flat_map(|used| &used.bottlenecks).filter(|found| found.severity > Severity::Low)
}

fn memory_note(named: &NamedRows) -> Option<String> {
    named.names(|row| row.metric(metric::RSS_BYTES_ADDED).is_some()).map(|_| {
        format!(
            "Resident memory and heap are those of a library's replicas alone, after {} commands in a fresh process. \
             Growth includes logs in memory until they are compacted.",
            quantity::count(MEMORY_COMMANDS as f64)
        )
    })
}
