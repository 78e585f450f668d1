//! The files in `ci/planted` that describe a change: a real bug, a slow-down or a harmless change.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::run_checked;

/// The folder that holds the copies of libraries, each under the name of its package.
pub const LIBRARIES: &str = "libraries";
const FOLDER: &str = "ci/planted";
/// The patches that slow a protocol down. Each begins with its description, which git skips.
const SLOW_DOWNS: [&str; 6] = [
    "batches-half",
    "checksum",
    "election-later",
    "more-instructions",
    "one-allocation-more",
    "one-message-more",
];

/// A change of one protocol. Its file also has a description, and for a bug a link to the report.
#[derive(Deserialize)]
pub struct Change {
    #[serde(skip)]
    pub name: String,
    pub protocol: String,
    pub kind: Kind,
    /// The metrics in which the change's own effect shows. They follow from its description, never from a result.
    #[serde(default)]
    pub worsens: Vec<String>,
    #[serde(default)]
    pub edit: Vec<Edit>,
    /// A patch of the protocol's adapter.
    #[serde(skip)]
    pub patch: Option<PathBuf>,
}

/// The harm that a change does. The last three are bugs that were reported and fixed.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Harmless,
    SlowDown,
    Performance,
    Liveness,
    Safety,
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

impl Change {
    /// Reads all bugs of a checkout, sorted by name.
    pub fn bugs(root: &Path) -> Result<Vec<Change>> {
        Change::read_folder(&root.join(FOLDER).join("bugs"))
    }

    /// Reads the changes that are judged by their costs: harmless ones, slow-downs and performance bugs.
    pub fn of_costs(root: &Path) -> Result<Vec<Change>> {
        let folder = root.join(FOLDER);
        let mut changes = Change::read_folder(&folder.join("harmless"))?;
        for name in SLOW_DOWNS {
            changes.push(Change::read(&folder.join(name).with_extension("patch"))?);
        }
        changes.extend(Change::bugs(root)?.into_iter().filter(|bug| bug.kind == Kind::Performance));
        Ok(changes)
    }

    /// Applies the change to the repository's files in `root`, and to the libraries in its folder [`LIBRARIES`].
    pub fn apply(&self, root: &Path) -> Result<()> {
        for edit in &self.edit {
            let folder = edit.package.as_ref().map_or(root.into(), |name| root.join(LIBRARIES).join(name));
            let path = folder.join(&edit.file);
            let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
            fs::write(&path, edit.applied_to(&text)?)?;
        }
        if let Some(patch) = &self.patch {
            // Below the top of a repository, git would skip the patch's files in silence.
            let above = root.parent().unwrap_or(root);
            run_checked(
                Command::new("git")
                    .current_dir(root)
                    .env("GIT_CEILING_DIRECTORIES", above)
                    .arg("apply")
                    .arg(patch),
            )?;
        }
        Ok(())
    }

    fn read_folder(folder: &Path) -> Result<Vec<Change>> {
        let entries = fs::read_dir(folder).with_context(|| folder.display().to_string())?;
        let mut changes: Vec<Change> =
            entries.map(|entry| Change::read(&entry?.path())).collect::<Result<_>>()?;
        changes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(changes)
    }

    fn read(path: &Path) -> Result<Change> {
        let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let header = text.split_once("\ndiff --git ").map(|(header, _)| header);
        let change = toml::from_str(header.unwrap_or(&text)).with_context(|| path.display().to_string())?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into();
        Ok(Change { name, patch: header.map(|_| path.into()), ..change })
    }
}

impl Edit {
    fn applied_to(&self, text: &str) -> Result<String> {
        let count = text.matches(&self.find).count();
        ensure!(count == 1, "{}: `{}` occurs {count} times instead of once", self.file.display(), self.find);
        Ok(text.replace(&self.find, &self.replace))
    }
}

/// Returns the source folder of each crate that these changes edit.
pub fn libraries(root: &Path, changes: &[Change]) -> Result<BTreeMap<String, PathBuf>> {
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
    let names = changes.iter().flat_map(|change| &change.edit).filter_map(|edit| edit.package.as_ref());
    names
        .map(|name| Ok((name.clone(), folder(name).with_context(|| format!("no crate `{name}`"))?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
    }

    #[test]
    fn every_change_applies() {
        let root = root();
        let mut changes = Change::bugs(&root).unwrap();
        changes.extend(Change::of_costs(&root).unwrap());
        let libraries = libraries(&root, &changes).unwrap();
        for change in changes {
            assert!(change.patch.is_some() || !change.edit.is_empty(), "{}", change.name);
            for edit in change.edit {
                let folder = edit.package.as_ref().map_or(&root, |name| &libraries[name]);
                edit.applied_to(&fs::read_to_string(folder.join(&edit.file)).unwrap()).unwrap();
            }
        }
        for folder in ["", "cheats", "slow"] {
            let files =
                fs::read_dir(root.join(FOLDER).join(folder)).unwrap().map(|entry| entry.unwrap().path());
            for patch in files.filter(|file| file.extension() == Some("patch".as_ref())) {
                run_checked(Command::new("git").current_dir(&root).args(["apply", "--check"]).arg(patch))
                    .unwrap();
            }
        }
    }

    #[test]
    fn every_bug_is_listed_with_its_verdict() {
        let bugs = Change::bugs(&root()).unwrap();
        let record = fs::read_to_string(root().join(FOLDER).join("README.md")).unwrap();
        assert!(bugs.len() >= 24);
        for bug in bugs {
            assert!(record.contains(&format!("(bugs/{}.toml)", bug.name)), "{}", bug.name);
        }
    }

    #[test]
    fn every_costly_change_names_its_effect() {
        for change in Change::of_costs(&root()).unwrap() {
            assert_eq!(change.worsens.is_empty(), change.kind == Kind::Harmless, "{}", change.name);
        }
    }
}
