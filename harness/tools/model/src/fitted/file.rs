//! `model.json`: a stored model, with which others can make predictions without the runs.

use std::path::Path;

use consensus_bench_data::files::{Document, FileError, write_atomically};

use super::Model;

/// The version of the file format of [`Model`]. Files of a later version are refused. Version 2 added
/// `deployments`.
pub const SCHEMA_VERSION: u32 = 2;

const MODEL_DOCUMENT: Document = Document { what: "performance model", version: SCHEMA_VERSION };

/// Writes a model atomically.
pub fn write(path: &Path, model: &Model) -> Result<(), FileError> {
    let unwritable = |source| FileError::Unwritable { path: path.into(), source };
    let text = serde_json::to_string_pretty(model).map_err(|error| unwritable(error.into()))?;
    // Never write a file that would be refused when it is read.
    parse(path, text.as_bytes())?;
    write_atomically(path, (text + "\n").as_bytes())
}

/// Reads a model.
pub fn read(path: &Path) -> Result<Model, FileError> {
    check_laws(path, MODEL_DOCUMENT.read(path)?)
}

/// Parses a model. `path` is used only in errors.
pub fn parse(path: &Path, text: &[u8]) -> Result<Model, FileError> {
    check_laws(path, MODEL_DOCUMENT.parse(path, text)?)
}

/// Refuses laws that would predict an invalid time or panic.
fn check_laws(path: &Path, model: Model) -> Result<Model, FileError> {
    for place in &model.places {
        let closed = place.closed.iter().all(|chosen| chosen.laws().all(|law| law.is_valid()));
        let open = place.open.iter().all(|chosen| chosen.laws().all(|law| law.is_valid()));
        let capacity = place.capacity.iter().all(|capacity| capacity.is_valid());
        if !(closed && open && capacity) {
            let reason =
                format!("{}: the model has invalid weights; fit it again", place.surroundings.name());
            return Err(MODEL_DOCUMENT.wrong(path, reason));
        }
    }
    Ok(model)
}
