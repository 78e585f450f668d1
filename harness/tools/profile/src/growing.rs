//! Finds the costs that grow with the sizes of workloads, names the functions behind them, and keeps them in `growth.json`.

use std::collections::BTreeSet;
use std::path::Path;

use consensus_bench_data::files::{Document, FileError};
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::stoppable;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::growth::{Growth, TOLERATED_FACTOR};
use consensus_bench_run::workloads::{CodePath, Workload};
use consensus_bench_store::Store;
use consensus_bench_table::Table;
use serde::{Deserialize, Serialize};

use crate::profiled_build::Programs;
use crate::workloads::main_cause;

const FILE: &str = "growth.json";
const DOCUMENT: Document = Document { what: "growth of costs", version: 1 };
/// The number of files that are searched for each workload's newest growth.
const MAX_FILES_SEARCHED: usize = 500;

#[derive(Default, Serialize, Deserialize)]
struct GrowthFile {
    programs: Programs,
    workloads: Vec<Growth>,
}

/// Measures the growth of a path, and samples the cause of a cost that grows. Returns `None` after an interrupt, and if there
/// is nothing to measure.
pub fn measure(path: &CodePath, protocol: &Registration) -> Result<Option<Growth>, RunError> {
    keep_free_pages();
    let with_cause = |mut growth: Growth| {
        let needs_cause = growth.grows && growth.cause.is_none() && !protocol.protocol.is_program();
        if let Some(path) = growth.largest_complete().filter(|_| needs_cause) {
            growth.cause = main_cause(protocol, &Workload::Path(path), &growth.metric);
        }
        growth
    };
    stoppable(None, || Ok(Growth::measure(path, protocol)?.map(with_cause))).unwrap_or(Ok(None))
}

/// Writes the growth that this program has measured into a run's folder.
pub fn write(folder: &Path, workloads: &[Growth]) -> Result<(), FileError> {
    DOCUMENT.write(
        &folder.join(FILE),
        &GrowthFile { programs: Programs::of_this_build(), workloads: workloads.into() },
    )
}

/// Reads the growth in a run's folder. The list is empty if the run has measured none.
pub fn read(folder: &Path) -> Result<Vec<Growth>, FileError> {
    match DOCUMENT.read(&folder.join(FILE)) {
        Err(FileError::Missing { .. }) => Ok(Vec::new()),
        read => read.map(|file: GrowthFile| file.workloads),
    }
}

/// Returns the newest growth of each row that the running program's build has measured.
pub fn of_this_build(store: &Store) -> Vec<Growth> {
    let paths = store.files_of_runs(Path::new(FILE));
    let files = paths.iter().take(MAX_FILES_SEARCHED).filter_map(|path| DOCUMENT.read(path).ok());
    let mut rows = BTreeSet::new();
    files
        .filter(|file: &GrowthFile| file.programs.include_this())
        .flat_map(|file| file.workloads)
        .filter(|growth| rows.insert(growth.row()))
        .collect()
}

/// Returns a table of the costs at each size.
pub fn table(all: &[Growth]) -> Table {
    let mut table = Table::new(&["growth", "cost", "small size", "middle", "large", "last step"])
        .right_aligned(&[2, 3, 4, 5]);
    for growth in all {
        let mut cells = growth.value_texts();
        cells.resize(3, String::new());
        cells.push(match growth.factor() {
            _ if growth.is_stopped => "stopped".into(),
            Some(factor) => format!("× {factor:.1}"),
            None => "no verdict".into(),
        });
        table.add_row([growth.row(), growth.cost()].into_iter().chain(cells));
    }
    table
}

/// Returns the lines below that table: its legend, the findings and the sizes that were left out.
pub fn conclusions(all: &[Growth]) -> Vec<String> {
    let legend = format!(
        "Each step makes the size four times as large. A cost grows if the last step is above × {TOLERATED_FACTOR}."
    );
    let none = all.iter().all(|growth| !growth.grows).then(|| "No measured cost grows.".into());
    [legend].into_iter().chain(none).chain(all.iter().flat_map(Growth::remarks)).collect()
}

/// Formats the table of the costs with its conclusions.
pub fn text(all: &[Growth]) -> String {
    format!("{}\n{}", table(all).compact().terminal(), conclusions(all).join("\n"))
}
