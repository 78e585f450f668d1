//! The files in `ci/planted/bugs`, each of which describes a bug and the edits that reintroduce it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

const FOLDER: &str = "ci/planted/bugs";

/// A bug that was reported and fixed. Its file also has a description and a link to the report.
#[derive(Deserialize)]
pub struct Bug {
    #[serde(skip)]
    pub name: String,
    pub protocol: String,
    pub edit: Vec<Edit>,
}

/// One replacement in one file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    /// The registry crate that contains the file, or `None` for a file of this repository.
    pub package: Option<String>,
    pub file: PathBuf,
    find: String,
    replace: String,
}

impl Bug {
    /// Reads all bugs of a checkout, sorted by name.
    pub fn all(root: &Path) -> Result<Vec<Bug>> {
        let mut bugs = Vec::new();
        for entry in fs::read_dir(root.join(FOLDER)).context(FOLDER)? {
            let path = entry?.path();
            let bug: Bug =
                toml::from_str(&fs::read_to_string(&path)?).with_context(|| path.display().to_string())?;
            bugs.push(Bug { name: path.file_stem().unwrap_or_default().to_string_lossy().into(), ..bug });
        }
        bugs.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(bugs)
    }
}

impl Edit {
    pub fn applied_to(&self, text: &str) -> Result<String> {
        let count = text.matches(&self.find).count();
        ensure!(count == 1, "{}: `{}` occurs {count} times instead of once", self.file.display(), self.find);
        Ok(text.replace(&self.find, &self.replace))
    }
}

/// Returns the source folder of each crate that these bugs edit.
pub fn libraries(root: &Path, bugs: &[Bug]) -> Result<BTreeMap<String, PathBuf>> {
    let host = Command::new("rustc").args(["--print", "host-tuple"]).output()?.stdout;
    let mut cargo = Command::new("cargo");
    cargo.current_dir(root).args(["metadata", "--format-version=1", "--locked", "--filter-platform"]);
    let output = cargo.arg(String::from_utf8(host)?.trim()).output()?;
    ensure!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let folder = |name: &String| {
        let package = metadata["packages"].as_array()?.iter().find(|package| package["name"] == **name)?;
        Some(Path::new(package["manifest_path"].as_str()?).parent()?.to_path_buf())
    };
    let names = bugs.iter().flat_map(|bug| &bug.edit).filter_map(|edit| edit.package.as_ref());
    names
        .map(|name| Ok((name.clone(), folder(name).with_context(|| format!("no crate `{name}`"))?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_applies_and_is_listed_in_the_track_record() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let bugs = Bug::all(&root).unwrap();
        let libraries = libraries(&root, &bugs).unwrap();
        let record = fs::read_to_string(root.join("docs/evidence/track-record.md")).unwrap();
        assert!(bugs.len() >= 24);
        for bug in bugs {
            assert!(record.contains(&format!("(../../ci/planted/bugs/{}.toml)", bug.name)), "{}", bug.name);
            for edit in bug.edit {
                let folder = edit.package.as_ref().map_or(&root, |name| &libraries[name]);
                edit.applied_to(&fs::read_to_string(folder.join(&edit.file)).unwrap()).unwrap();
            }
        }
    }
}
