//! A changed library in place of the one that a workspace depends on. Both sides get a copy within their own folder, the
//! base one of what it uses now: so their builds differ in nothing but the library's source.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;

use serde::Serialize;
use thiserror::Error;
use toml::{Table, Value};

use super::first_error;
use crate::gate::source::Repository;
use crate::gate::source::metadata::{Metadata, Package};

/// Where the copies are, within a workspace.
const FOLDER: &str = "patched";
/// How cargo names the source of most packages.
const REGISTRY: &str = "registry+";
const CRATES_IO: &str = "https://github.com/rust-lang/crates.io-index";
/// What is not part of a library's source.
const NOT_SOURCE: [&str; 2] = ["target", ".git"];

/// A changed library, as someone asks for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    /// The package's name.
    pub package: String,
    /// The folder of the package, or of its workspace.
    pub path: PathBuf,
}

/// A library that was put in place of another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Library {
    /// The package's name.
    pub package: String,
    /// Its version.
    pub version: String,
    /// Its commit, with `+` when the tree was changed; none outside git.
    pub commit: Option<String>,
}

/// Why a library can't be put in place. One line with cause and remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum PatchError {
    #[error("`--patch {package}`: {} has no Cargo.toml: name the folder of the library's source", path.display())]
    NoManifest { package: String, path: PathBuf },
    #[error("`--patch {package}`: {}: {reason}", path.display())]
    NotReadable { package: String, path: PathBuf, reason: String },
    #[error("`--patch {package}`: {} has no package of this name; it has {found}", path.display())]
    NoPackage { package: String, path: PathBuf, found: String },
    #[error("`--patch {package}`: nothing here depends on `{package}`: `cargo tree` lists what there is")]
    NotUsed { package: String },
    #[error(
        "`--patch {package}`: `{package}` is in a folder that this workspace names, and in no registry: commit the \
         change there, and use `--base`"
    )]
    InFolder { package: String },
    #[error(
        "`--patch {package}`: cargo would not use version {version} of {}, for this workspace asks for {wanted}: set \
         `version` in its Cargo.toml to one that fits", path.display()
    )]
    OtherVersion { package: String, version: String, path: PathBuf, wanted: String },
    #[error("`--patch {package}`: cargo finds no versions that go together: {reason}")]
    NotResolved { package: String, reason: String },
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
}

impl FromStr for Patch {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('=').filter(|(package, path)| !package.is_empty() && !path.is_empty());
        let (package, path) = parts.ok_or("give it as CRATE=PATH: raft=../raft-rs")?;
        Ok(Patch { package: package.into(), path: path.into() })
    }
}

impl Patch {
    /// The changed package.
    fn find(&self) -> Result<(Metadata, Package), PatchError> {
        let (package, path) = (self.package.clone(), self.path.clone());
        if !path.join("Cargo.toml").is_file() {
            return Err(PatchError::NoManifest { package, path });
        }
        let metadata = match Metadata::of(&path, &["--no-deps"]) {
            Ok(metadata) => metadata,
            Err(printed) => {
                return Err(PatchError::NotReadable { package, path, reason: first_error(&printed) });
            }
        };
        match metadata.packages.iter().find(|one| one.name == package).cloned() {
            Some(found) => Ok((metadata, found)),
            None => {
                let names: Vec<String> =
                    metadata.packages.iter().map(|one| format!("`{}`", one.name)).collect();
                Err(PatchError::NoPackage { package, path, found: names.join(", ") })
            }
        }
    }

    /// Puts the library in place of what the workspaces of base and head use.
    pub(super) fn apply(&self, [base, head]: &[PathBuf; 2]) -> Result<Library, PatchError> {
        let package = || self.package.clone();
        let not_resolved =
            |printed: String| PatchError::NotResolved { package: package(), reason: first_error(&printed) };
        let (changed, new) = self.find()?;
        let uses = Metadata::of(base, &[]).map_err(not_resolved)?;
        let versions: Vec<&Package> = uses.packages.iter().filter(|one| one.name == self.package).collect();
        let old = versions.iter().find(|one| is_compatible(&one.version, &new.version)).or(versions.first());
        let old = old.ok_or_else(|| PatchError::NotUsed { package: package() })?;
        let source = old.source.as_deref().ok_or_else(|| PatchError::InFolder { package: package() })?;
        let original = Metadata::of(old.folder(), &["--no-deps"]).map_err(not_resolved)?;
        for (tree, metadata, package) in [(base, &original, *old), (head, &changed, &new)] {
            let copy = Path::new(FOLDER).join(&self.package);
            copy_source(&metadata.workspace_root, &tree.join(&copy))?;
            let within = package.folder().strip_prefix(&metadata.workspace_root).unwrap_or(Path::new(""));
            name_in_manifest(&tree.join("Cargo.toml"), source, &self.package, &copy.join(within))?;
            if !self.is_used_in(tree).map_err(not_resolved)? {
                return Err(self.other_version(&uses, &new.version));
            }
        }
        Ok(Library { package: self.package.clone(), version: new.version, commit: commit_of(&self.path) })
    }

    /// Fits the lock file, and says whether a build would have the copy.
    fn is_used_in(&self, tree: &Path) -> Result<bool, String> {
        let copies = tree.canonicalize().unwrap_or_else(|_| tree.into()).join(FOLDER);
        let is_copy = |one: &Package| one.name == self.package && one.folder().starts_with(&copies);
        let is_used = || Ok::<_, String>(Metadata::of(tree, &[])?.packages.iter().any(is_copy));
        if is_used()? {
            return Ok(true);
        }
        // The lock file may hold it at an older version, though a newer one would do.
        let mut update = Command::new("cargo");
        update.current_dir(tree).args(["update", "--quiet", &self.package]);
        update.stdin(Stdio::null()).output().map_err(|error| format!("cargo: {error}"))?;
        is_used()
    }

    fn other_version(&self, uses: &Metadata, version: &str) -> PatchError {
        let asked = uses.packages.iter().flat_map(|package| &package.dependencies);
        let mut wanted: Vec<&str> =
            asked.filter(|one| one.name == self.package).map(|one| one.req.as_str()).collect();
        wanted.sort_unstable();
        wanted.dedup();
        PatchError::OtherVersion {
            package: self.package.clone(),
            version: version.into(),
            path: self.path.clone(),
            wanted: wanted.join(" and "),
        }
    }
}

/// Whether one version may stand where the other one does: the first number that is not zero is the same.
fn is_compatible(one: &str, other: &str) -> bool {
    let leading = |version: &str| {
        let numbers = version.split(['.', '-', '+']).take(3).map(|number| number.parse::<u64>().unwrap_or(0));
        let mut leading = Vec::new();
        for number in numbers {
            leading.push(number);
            if number > 0 {
                break;
            }
        }
        leading
    };
    leading(one) == leading(other)
}

/// Writes that a workspace has a package in a folder, and not where it is from.
fn name_in_manifest(manifest: &Path, source: &str, package: &str, folder: &Path) -> Result<(), PatchError> {
    let io = |source| PatchError::Io { path: manifest.into(), source };
    let invalid = |error: String| io(std::io::Error::new(std::io::ErrorKind::InvalidData, error));
    let text = fs::read_to_string(manifest).map_err(io)?;
    let mut table: Table = text.parse().map_err(|error: toml::de::Error| invalid(error.message().into()))?;
    let mut patches = match table.remove("patch") {
        Some(Value::Table(patches)) => patches,
        _ => Table::new(),
    };
    // One that is there already would be a second place for the same package.
    for others in patches.iter_mut().filter_map(|(_, others)| others.as_table_mut()) {
        others.remove(package);
    }
    let place = Table::from_iter([("path".to_string(), Value::from(folder.display().to_string()))]);
    let of_source = patches.entry(patched_source(source)).or_insert_with(|| Table::new().into());
    if let Some(of_source) = of_source.as_table_mut() {
        of_source.insert(package.into(), place.into());
    }
    table.insert("patch".into(), patches.into());
    let workspace = table.entry("workspace").or_insert_with(|| Table::new().into());
    if let Some(workspace) = workspace.as_table_mut() {
        let excluded = workspace.entry("exclude").or_insert_with(|| Vec::<Value>::new().into());
        if let Some(excluded) = excluded.as_array_mut().filter(|all| !all.contains(&FOLDER.into())) {
            excluded.push(FOLDER.into());
        }
    }
    fs::write(manifest, table.to_string()).map_err(io)
}

/// What a section of patches calls the source of a package: `crates-io`, or an address.
fn patched_source(source: &str) -> String {
    match source.strip_prefix(REGISTRY) {
        Some(CRATES_IO) => "crates-io".into(),
        Some(registry) => registry.into(),
        None => {
            let address = source.strip_prefix("git+").unwrap_or(source);
            address.split(['?', '#']).next().unwrap_or(address).into()
        }
    }
}

/// Copies a library's source. The copies are new files: cargo tells by their times that they have to be built.
fn copy_source(from: &Path, to: &Path) -> Result<(), PatchError> {
    let io = |path: &Path| {
        let path = path.to_path_buf();
        move |source| PatchError::Io { path, source }
    };
    fs::create_dir_all(to).map_err(io(to))?;
    for entry in fs::read_dir(from).map_err(io(from))? {
        let entry = entry.map_err(io(from))?;
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if NOT_SOURCE.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        // What a link leads to, as it is elsewhere from the copy.
        let about = fs::metadata(&path).map_err(io(&path))?;
        if about.is_dir() {
            copy_source(&path, &copy)?;
        } else if about.is_file() {
            fs::read(&path).and_then(|bytes| fs::write(&copy, bytes)).map_err(io(&path))?;
        }
    }
    Ok(())
}

fn commit_of(path: &Path) -> Option<String> {
    let repository = Repository::of(path).ok()?;
    let commit = repository.commit("HEAD").ok()?;
    Some(if repository.check_clean().is_ok() { commit } else { format!("{commit}+") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_go_together_as_cargo_has_it() {
        for (one, other, together) in [
            ("0.7.0", "0.7.3", true),
            ("0.7.0", "0.8.0", false),
            ("1.2.0", "1.9.1-rc.1", true),
            ("0.0.1", "0.0.2", false),
        ] {
            assert_eq!(is_compatible(one, other), together, "{one} {other}");
        }
    }

    #[test]
    fn a_workspace_has_the_copy_in_place_of_every_other() {
        let folder = tempfile::tempdir().unwrap();
        let manifest = folder.path().join("Cargo.toml");
        fs::write(&manifest, "[patch.\"https://example.org/raft\"]\nraft = { git = \"x\" }\n").unwrap();
        let source = "registry+https://github.com/rust-lang/crates.io-index";
        name_in_manifest(&manifest, source, "raft", Path::new("patched/raft")).unwrap();
        insta::assert_snapshot!(fs::read_to_string(&manifest).unwrap(), @r#"
        [patch.crates-io.raft]
        path = "patched/raft"

        [patch."https://example.org/raft"]

        [workspace]
        exclude = ["patched"]
        "#);
        assert_eq!(patched_source("git+https://example.org/raft?rev=1#12"), "https://example.org/raft");
    }

    #[test]
    fn what_is_not_a_patch_is_told_on_one_line() {
        let folder = tempfile::tempdir().unwrap();
        let error = |patch: &str| {
            let patch: Patch = patch.parse().unwrap();
            let error =
                patch.find().unwrap_err().to_string().replace(&folder.path().display().to_string(), "X");
            assert_eq!(error.lines().count(), 1, "{error}");
            error
        };
        let path = folder.path().display().to_string();
        assert_eq!(
            error(&format!("raft={path}/no")),
            "`--patch raft`: X/no has no Cargo.toml: name the folder of the library's source"
        );
        fs::write(folder.path().join("Cargo.toml"), "[package]\nname = \"a\"\n[lib]\npath = \"a.rs\"\n")
            .unwrap();
        fs::write(folder.path().join("a.rs"), "").unwrap();
        assert_eq!(
            error(&format!("raft={path}")),
            "`--patch raft`: X has no package of this name; it has `a`"
        );
        fs::write(folder.path().join("Cargo.toml"), "[package").unwrap();
        assert!(error(&format!("raft={path}")).starts_with("`--patch raft`: X: "));
        for wrong in ["raft", "=x", "raft="] {
            assert_eq!(wrong.parse::<Patch>().unwrap_err(), "give it as CRATE=PATH: raft=../raft-rs");
        }
    }
}
