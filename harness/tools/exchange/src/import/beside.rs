//! Stores imported results in a run's folder.

use std::path::{Path, PathBuf};

use consensus_bench_data::files::{Document, FileError};
use serde::{Deserialize, Serialize};

use super::Imported;

const IMPORTED: Document = Document { what: "imported numbers", version: 1 };
/// The name of the file in the run's folder.
const FILE: &str = "imported.json";

#[derive(Default, Serialize, Deserialize)]
struct Beside {
    imported: Vec<Kept>,
}

#[derive(Serialize, Deserialize)]
struct Kept {
    #[serde(flatten)]
    imported: Imported,
    /// The path of the source file, if the results are named after that file rather than by the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<String>,
}

fn read(folder: &Path) -> Result<Beside, FileError> {
    match IMPORTED.read(&folder.join(FILE)) {
        Err(FileError::Missing { .. }) => Ok(Beside::default()),
        read => read,
    }
}

/// Stores imported results with a run, whose report then shows them. Replaces earlier results of the same name.
pub(crate) fn put_beside(folder: &Path, new: Vec<Imported>) -> Result<(), FileError> {
    let mut kept = read(folder)?;
    kept.imported.retain(|old| new.iter().all(|new| new.name != old.imported.name));
    kept.imported.extend(new.into_iter().map(|imported| Kept { imported, file: None }));
    IMPORTED.write(&folder.join(FILE), &kept)
}

/// Stores imported results with a run, named after their source files, and returns the names.
///
/// Importing a file again replaces its earlier results. If a file in another folder has the same name, the folder's
/// name is added as a prefix.
pub(crate) fn put_files_beside(
    folder: &Path,
    new: Vec<(PathBuf, Imported)>,
) -> Result<Vec<String>, FileError> {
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

/// Returns the imported results that are stored with a run.
pub fn beside(folder: &Path) -> Result<Vec<Imported>, FileError> {
    Ok(read(folder)?.imported.into_iter().map(|kept| kept.imported).collect())
}
