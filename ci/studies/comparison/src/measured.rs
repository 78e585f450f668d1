//! The results of the measured parts, read from their files.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use consensus_bench_data::files::read_results;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_table::missing_numbers;
use serde_json::Value;

use crate::parts::{PARTS, Part};

/// The rows that may be published. A part that was not measured has none.
#[derive(Default)]
pub struct Measured {
    parts: Vec<(&'static Part, Vec<ScenarioResult>)>,
    /// The number of cores of the machine that measured the servers.
    pub cores: usize,
}

impl Measured {
    /// Reads a folder. A row whose part doubles the knobs is left out unless it ran with all of them doubled.
    pub fn read(data: &Path) -> Result<Measured> {
        let mut measured = Measured::default();
        for part in PARTS {
            let path = data.join(format!("{}.json", part.name));
            let Ok(text) = std::fs::read(&path) else { continue };
            let run = read_results(&path)?;
            if part.has_servers() {
                measured.cores = run.manifest.machine.cores;
            }
            let file: Value = serde_json::from_slice(&text).unwrap_or_default();
            let was_doubled = |row: &ScenarioResult| {
                !part.is_doubled()
                    || file["doubled"][format!("{} {}", row.scenario.name, row.row_name())].is_array()
            };
            let (rows, unchecked): (Vec<_>, Vec<_>) = run.results.into_iter().partition(was_doubled);
            for row in unchecked {
                eprintln!(
                    "{}: {} is left out, as it did not run with all knobs doubled",
                    part.name, row.protocol
                );
            }
            let table = part.name.split('-').next().unwrap_or_default();
            let is_known = |row: &&ScenarioResult| measured.row(table, &row.protocol).is_some();
            if let Some(twice) = rows.iter().find(is_known) {
                bail!(
                    "{}: {} is also in another part of this table; keep it in one",
                    part.name,
                    twice.protocol
                );
            }
            measured.parts.push((part, rows));
        }
        ensure!(
            !measured.parts.is_empty(),
            "{}: nothing was measured yet: run without --page first",
            data.display()
        );
        Ok(measured)
    }

    /// Returns whether a part was measured.
    pub fn has(&self, part: &Part) -> bool {
        self.parts.iter().any(|(known, _)| known.name == part.name)
    }

    /// Returns the rows of the part with this name, and of all parts named `<part>-*`.
    pub fn rows(&self, part: &str) -> Vec<&ScenarioResult> {
        self.parts.iter().filter(|(known, _)| known.is_of(part)).flat_map(|(_, rows)| rows).collect()
    }

    /// Returns the systems of the part with this name, and of all parts named `<part>-*`.
    pub fn systems(&self, part: &str) -> Vec<System<'_>> {
        let mut systems: Vec<System> = Vec::new();
        for (known, rows) in self.parts.iter().filter(|(known, _)| known.is_of(part)) {
            for row in rows {
                match systems.iter_mut().find(|system| system.name() == row.protocol) {
                    Some(system) => system.rows.push(row),
                    None => systems.push(System { is_server: known.has_servers(), rows: vec![row] }),
                }
            }
        }
        systems
    }

    /// Returns the row of one protocol in a part.
    pub fn row(&self, part: &str, protocol: &str) -> Option<&ScenarioResult> {
        self.rows(part).into_iter().find(|row| row.protocol == protocol)
    }
}

/// A library or a server, with its row of each scenario. It has at least one row.
pub struct System<'a> {
    pub is_server: bool,
    pub rows: Vec<&'a ScenarioResult>,
}

impl System<'_> {
    pub fn name(&self) -> &str {
        &self.rows[0].protocol
    }

    /// Returns the guarantee of an acknowledgement.
    pub fn promise(&self) -> &str {
        &self.rows[0].promise
    }
}

/// Returns a short reason why a row shows no numbers, or `None` if it shows them.
pub fn withheld(row: &ScenarioResult) -> Option<String> {
    let why = missing_numbers(row)?;
    // The cause of a failure may be the benchmark, so the cell must not blame the system.
    Some(why.split(':').next().unwrap_or_default().replace("failed", "no result"))
}
