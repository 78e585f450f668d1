//! What was imported beside a run, in the run's folder.

use std::path::{Path, PathBuf};

use consensus_bench_data::files::{Document, FileError};
use serde::{Deserialize, Serialize};

use super::Imported;

const IMPORTED: Document = Document { what: "imported numbers", version: 1 };
/// Its name in the run's folder.
const FILE: &str = "imported.json";

#[derive(Default, Serialize, Deserialize)]
struct Beside {
    imported: Vec<Kept>,
}

#[derive(Serialize, Deserialize)]
struct Kept {
    #[serde(flatten)]
    imported: Imported,
    /// The file that it was read from, if its name is of that file and not of the person's choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<String>,
}

fn read(folder: &Path) -> Result<Beside, FileError> {
    match IMPORTED.read(&folder.join(FILE)) {
        Err(FileError::Missing { .. }) => Ok(Beside::default()),
        read => read,
    }
}

/// Puts numbers beside those of a run, whose page then shows them. What had the same name goes.
pub fn put_beside(folder: &Path, new: Vec<Imported>) -> Result<(), FileError> {
    let mut kept = read(folder)?;
    kept.imported.retain(|old| new.iter().all(|new| new.name != old.imported.name));
    kept.imported.extend(new.into_iter().map(|imported| Kept { imported, file: None }));
    IMPORTED.write(&folder.join(FILE), &kept)
}

/// Puts the numbers of files, named after them, beside those of a run. A file replaces what was read from it before; one of the
/// same name in another folder is distinguished by the folder's name. Gives the names.
pub fn put_files_beside(folder: &Path, new: Vec<(PathBuf, Imported)>) -> Result<Vec<String>, FileError> {
    let mut kept = read(folder)?;
    let mut names = Vec::with_capacity(new.len());
    for (path, mut imported) in new {
        let path = path.canonicalize().unwrap_or(path);
        let file = Some(path.to_string_lossy().into_owned());
        kept.imported.retain(|old| old.file != file);
        let mut folders = path.parent();
        while kept.imported.iter().any(|old| old.imported.name == imported.name) {
            let Some(name) = folders.and_then(Path::file_name) else { break };
            imported.name = format!("{}/{}", name.to_string_lossy(), imported.name);
            folders = folders.and_then(Path::parent);
        }
        names.push(imported.name.clone());
        kept.imported.push(Kept { imported, file });
    }
    IMPORTED.write(&folder.join(FILE), &kept)?;
    Ok(names)
}

/// What was put beside a run.
pub fn beside(folder: &Path) -> Result<Vec<Imported>, FileError> {
    Ok(read(folder)?.imported.into_iter().map(|kept| kept.imported).collect())
}
