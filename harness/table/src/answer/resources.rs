//! The answer of the resource measurement: CPU, memory, network and storage under a constant load, and the bottlenecks.

use consensus_bench_data::metric;
use consensus_bench_data::results::{
    Bottleneck, MemoryLevel, NO_OP, Resource, ScenarioResult, Severity, System,
};
use consensus_bench_data::summary::{MEMORY_COMMANDS, resident_memory};

use super::conditions::keeps_no_log;
use super::grid::Grid;
use super::loads::{cpu_column, offered_rate_column, per_commit, response_times, storage_column};
use super::{Answer, NamedRows, description_or};
use crate::column::Column;
use crate::quantity;

/// The rule for limits of the machine. What it finds about memory is growth, which limits nothing yet.
const MACHINE_RULE: &str = "resource-constraint";

pub(super) fn answer(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let mut cpu_and_memory = vec![
        offered_rate_column(),
        Column::metric(metric::RESPONSE_NS_P99),
        cpu_column(),
        Column::number("resident\nmemory", resident_memory),
        Column::below_caption(metric::OWN_HEAP_BYTES),
        Column::below_caption(metric::MEMORY_GROWTH_BYTES_PER_S),
    ];
    cpu_and_memory.extend(named.details([
        Column::below_caption(metric::RSS_BYTES_MAX),
        Column::below_caption(metric::CPU_PROCESS_CORES),
        Column::below_caption(metric::CLUSTER_THREAD_CORES),
        Column::below_caption(metric::GENERATOR_THREAD_CORES),
    ]));
    let traffic = [
        Column::below_caption(metric::TRANSPORT_BYTES_PER_S),
        Column::below_caption(metric::TRANSPORT_MESSAGES_PER_S),
        storage_column(named, metric::LOG_BYTES_PER_S),
        storage_column(named, metric::SYNCS_PER_S),
    ];
    let no_storage =
        named.shown.iter().all(|row| row.fsync.is_none()) && !named.shown.iter().all(|row| keeps_no_log(row));
    let no_storage =
        no_storage.then(|| "Nothing is written to storage, because the logs are in memory.".into());
    let mut grids = vec![
        Grid::of_rows("CPU and memory of all replicas", named, &cpu_and_memory)
            .with_findings(bottlenecks(named))
            .with_findings(named.details(cores_legend(named))),
        Grid::of_rows("Network and storage of all replicas", named, &traffic).with_findings(no_storage),
        per_commit(named),
    ];
    grids.extend(named.details([response_times("Response times", named)]));
    let of_resident = named.names(|row| {
        row.resources.as_ref().is_some_and(|used| used.memory_growth_of == Some(MemoryLevel::Rss))
    });
    let of_resident = of_resident
        .map(|names| format!("{names}: memory growth refers to resident memory; the heap is not counted"));
    Answer {
        about: description_or(first, "resource use under a constant load"),
        grids,
        notes: memory_note(named).into_iter().chain(named.details(of_resident)).collect(),
    }
}

/// Says whose cores the columns show, for each kind of system among the rows.
fn cores_legend(named: &NamedRows) -> Vec<String> {
    let mut lines =
        vec!["Cores are CPU time per wall time. `load` is the generator with its clients.".to_string()];
    for system in System::ALL {
        let columns = match system {
            System::Library => {
                "`process` and the most resident memory are of this process with the harness, and `cluster` is the thread \
                 that runs all replicas"
            }
            System::Program => "`cluster` is the thread that serves the program's links and logs",
            System::Processes => "`process` and memory are of the replicas' own processes",
            System::Server => "`process` and memory are of the servers' processes and their descendants",
            System::RunningCluster => "the processes of a running cluster can't be observed",
        };
        lines.extend(named.names(|row| row.system == system).map(|names| format!("For {names}, {columns}.")));
    }
    lines
}

/// Returns a sentence for each bottleneck that affects the numbers, and one for the rows that have none.
fn bottlenecks(named: &NamedRows) -> Vec<String> {
    let is_judged = |row: &ScenarioResult| row.protocol != NO_OP && row.resources.is_some();
    let mut lines = Vec::new();
    for row in named.shown.iter().filter(|row| is_judged(row)) {
        let line = |found: &Bottleneck| {
            let Bottleneck { resource, severity, evidence, .. } = found;
            let name = named.name(row);
            match row.number(metric::MEMORY_GROWTH_BYTES_PER_S).filter(|_| {
                *resource == Resource::Memory && found.rule == MACHINE_RULE && !named.is_detailed()
            }) {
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
        lines.extend(notable_bottlenecks(row, named).map(line));
    }
    let unlimited = named.names(|row| is_judged(row) && notable_bottlenecks(row, named).next().is_none());
    lines.extend(unlimited.map(|names| format!("At this rate no bottleneck was found in {names}.")));
    lines
}

fn notable_bottlenecks<'a>(
    row: &'a ScenarioResult,
    named: &NamedRows,
) -> impl Iterator<Item = &'a Bottleneck> {
    let all = row.resources.iter().flat_map(|used| &used.bottlenecks);
    all.filter(|found| found.severity > Severity::Low || named.is_detailed())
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
