//! What the parts measured, as files have it.

use std::path::Path;

use consensus_bench::files::read_results;
use consensus_bench::results::{RunResults, ScenarioResult};
use consensus_bench::table::missing_numbers;
use consensus_bench::validate::Validation;

use crate::parts::{COSTS, PARTS, Part};

/// The part that has no results of a run, but a validation.
const ACCURACY: &str = "accuracy";

/// All results. A part that was not measured has none.
#[derive(Default)]
pub struct Measured {
    parts: Vec<(&'static Part, RunResults)>,
    /// How far virtual time was off.
    pub accuracy: Option<Validation>,
}

impl Measured {
    /// Reads a folder.
    pub fn read(data: &Path) -> Result<Measured, String> {
        let mut measured = Measured::default();
        // Those of the machine's costs are read by the program that needs them.
        for part in PARTS.iter().filter(|part| part.name != COSTS.name) {
            let name = part.name;
            let path = data.join(format!("{name}.json"));
            if !path.exists() {
                continue;
            }
            if name == ACCURACY {
                measured.accuracy = Some(accuracy(&path)?);
            } else {
                measured.parts.push((part, read_results(&path).map_err(|error| error.to_string())?));
            }
        }
        if measured.parts.is_empty() && measured.accuracy.is_none() {
            return Err(format!("{}: nothing was measured yet: call this without --page", data.display()));
        }
        Ok(measured)
    }

    /// Whether a part was measured.
    pub fn has(&self, part: &Part) -> bool {
        match part.is_run() {
            true => self.parts.iter().any(|(known, _)| known.name == part.name),
            false => self.accuracy.is_some(),
        }
    }

    /// The rows of a part, and of that of the servers, where a library that runs beside them is left out.
    pub fn rows(&self, part: &str) -> Vec<&ScenarioResult> {
        let mut rows: Vec<&ScenarioResult> = Vec::new();
        for row in self.parts.iter().filter(|(known, _)| known.is_of(part)).flat_map(|(_, run)| &run.results)
        {
            if rows.iter().all(|known| known.protocol != row.protocol) {
                rows.push(row);
            }
        }
        rows
    }

    /// One row of a part.
    pub fn row(&self, part: &str, protocol: &str) -> Option<&ScenarioResult> {
        self.rows(part).into_iter().find(|row| row.protocol == protocol)
    }
}

fn accuracy(path: &Path) -> Result<Validation, String> {
    let text = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    serde_json::from_slice(&text)
        .map_err(|error| format!("{}: {error}; measure `accuracy` again", path.display()))
}

/// Why a row shows no numbers, in a word; none when it does.
pub fn withheld(row: &ScenarioResult) -> Option<String> {
    let why = missing_numbers(row)?;
    Some(why.split(':').next().unwrap_or_default().into())
}
