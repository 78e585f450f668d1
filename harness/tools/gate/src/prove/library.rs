//! Replaces a workspace's dependency with a changed library. Each side gets a copy of the library in its own folder,
//! and the base's copy is the version currently in use. The two builds thus differ only in the library's source.

use std::cmp::{max, min};
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};
use semver::{Version, VersionReq};
use serde::Serialize;
use thiserror::Error;

use super::first_error;
use super::patches::{FOLDER, Manifest};
use crate::source::Repository;
use crate::source::cargo::configured_command;
use crate::source::metadata::{Metadata, Package};

/// A request to replace a dependency with a changed library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    /// The package's name.
    pub package: String,
    /// The folder of the package, or of its workspace.
    pub path: PathBuf,
}

/// A library that has replaced a dependency.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Library {
    /// The package's name.
    pub package: String,
    /// Its version.
    pub version: String,
    /// Its commit, with `+` if the working tree had changes, or `None` outside git.
    pub commit: Option<String>,
}

/// The reason why a library can't be patched in. The message is one line with the cause and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum PatchError {
    #[error("`--patch {package}`: {} has no Cargo.toml: name the folder of the library's source", path.display())]
    NoManifest { package: String, path: PathBuf },
    #[error("`--patch {package}`: {}: {reason}", path.display())]
    NotReadable { package: String, path: PathBuf, reason: String },
    #[error("`--patch {package}`: {} has no package of this name; it has {found}", path.display())]
    NoPackage { package: String, path: PathBuf, found: String },
    #[error("`--patch {package}`: nothing here depends on `{package}`: `cargo tree` lists the dependencies")]
    NotUsed { package: String },
    #[error(
        "`--patch {package}`: `{package}` is a path dependency of this workspace, not a registry package: commit the \
         change there, and use `--base`"
    )]
    InFolder { package: String },
    #[error(
        "`--patch {package}`: cargo would not use version {version} of {}, because this workspace requires {wanted}: \
         set `version` in its Cargo.toml to a matching one", path.display()
    )]
    OtherVersion { package: String, version: String, path: PathBuf, wanted: String },
    #[error("`--patch {package}`: cargo can't resolve compatible versions: {reason}")]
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

/// Patches the head's workspace with the changed libraries, and the base's with copies of the versions currently in
/// use.
pub(super) fn apply(patches: &[Patch], [base, head]: &[PathBuf; 2]) -> Result<Vec<Library>, PatchError> {
    let Some(first) = patches.first() else { return Ok(Vec::new()) };
    let uses = Metadata::read(base, &[]).map_err(|printed| first.not_resolved(&printed))?;
    let read = |tree: &Path| Manifest::read(tree).map_err(io_error_at(tree));
    let mut of_base = read(base)?;
    let mut of_head = read(head)?;
    let mut libraries = Vec::new();
    let mut workspaces = Vec::new();
    for patch in patches {
        let (workspace, new) = patch.find(head)?;
        patch.check_use(&uses, &of_base)?;
        libraries.push(Library {
            package: new.name.clone(),
            version: new.version.clone(),
            commit: commit_of(&patch.path),
        });
        let root = &workspace.workspace_root;
        if workspaces.contains(root) {
            continue;
        }
        workspaces.push(root.clone());
        let copy = Path::new(FOLDER).join(&patch.package);
        copy_source(root, &head.join(&copy))?;
        // Patch the other packages of its workspace too, because a second version of one would have different types.
        for new in &workspace.packages {
            let Some(old) = replaced_dependency(new, &uses, &of_base) else { continue };
            let source = old.source.as_deref();
            let original = Metadata::read_with_config(base, old.folder(), &["--no-deps"]);
            let original = original.map_err(|printed| patch.not_resolved(&printed))?.workspace_root;
            of_base.patch(&old.name, source, &copy_once(&original, old, base, &mut workspaces)?);
            of_head.patch(
                &new.name,
                source,
                &copy.join(new.folder().strip_prefix(root).unwrap_or(Path::new(""))),
            );
        }
        of_head.copy_patches(&read(root)?, &copy);
    }
    for (manifest, tree) in [(of_base, base), (of_head, head)] {
        manifest.write().map_err(io_error_at(tree))?;
        for (patch, library) in patches.iter().zip(&libraries) {
            if !patch.is_used_in(tree).map_err(|printed| patch.not_resolved(&printed))? {
                return Err(patch.other_version(&uses, &library.version));
            }
        }
    }
    Ok(libraries)
}

/// Returns the dependency that the changed package `new` can replace.
fn replaced_dependency<'a>(new: &Package, uses: &'a Metadata, manifest: &Manifest) -> Option<&'a Package> {
    let can_be_patched = |one: &&Package| one.source.is_some() || manifest.patch_of(&one.name).is_some();
    let is_it = |one: &&Package| one.name == new.name && is_compatible(&one.version, &new.version);
    uses.packages.iter().filter(is_it).find(can_be_patched)
}

/// Copies the source that the base uses, unless it was already copied for another package of the same workspace.
/// Returns the package's folder.
fn copy_once(
    root: &Path,
    package: &Package,
    base: &Path,
    copied: &mut Vec<PathBuf>,
) -> Result<PathBuf, PatchError> {
    let copy = Path::new(FOLDER).join(root.file_name().unwrap_or_default());
    if root.starts_with(base) {
        return Ok(package.folder().into());
    }
    if !copied.contains(&base.join(&copy)) {
        copied.push(base.join(&copy));
        copy_source(root, &base.join(&copy))?;
    }
    Ok(copy.join(package.folder().strip_prefix(root).unwrap_or(Path::new(""))))
}

fn io_error_at(path: &Path) -> impl FnOnce(std::io::Error) -> PatchError {
    let path = path.to_path_buf();
    move |source| PatchError::Io { path, source }
}

impl Patch {
    /// Returns the changed package and its workspace. It uses the toolchain of `tree`, because the library may request
    /// another one that the builds don't use.
    fn find(&self, tree: &Path) -> Result<(Metadata, Package), PatchError> {
        let package = self.package.clone();
        let path = self.path.clone();
        if !path.join("Cargo.toml").is_file() {
            return Err(PatchError::NoManifest { package, path });
        }
        let metadata = match Metadata::read_with_config(tree, &path, &["--no-deps"]) {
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

    /// Refuses a package that the workspace does not take from a registry, a repository or a patch.
    fn check_use(&self, uses: &Metadata, manifest: &Manifest) -> Result<(), PatchError> {
        let package = self.package.clone();
        let mut used = uses.packages.iter().filter(|one| one.name == self.package);
        if used.clone().next().is_none() {
            Err(PatchError::NotUsed { package })
        } else if used.all(|one| one.source.is_none()) && manifest.patch_of(&package).is_none() {
            Err(PatchError::InFolder { package })
        } else {
            Ok(())
        }
    }

    fn not_resolved(&self, printed: &str) -> PatchError {
        PatchError::NotResolved { package: self.package.clone(), reason: first_error(printed) }
    }

    /// Updates the lock file, and returns whether a build would take the package from a folder of the tree.
    fn is_used_in(&self, tree: &Path) -> Result<bool, String> {
        let top = tree.canonicalize().unwrap_or_else(|_| tree.into());
        let is_copy = |one: &Package| one.name == self.package && one.folder().starts_with(&top);
        let is_used = || Ok::<_, String>(Metadata::read(tree, &[])?.packages.iter().any(is_copy));
        if is_used() == Ok(true) {
            return Ok(true);
        }
        // The lock file may pin an older version, although a newer one is allowed.
        let mut update = configured_command(tree);
        update.args(["update", "--quiet", &self.package, "--manifest-path"]).arg(top.join("Cargo.toml"));
        output_of(&mut update, TOOL_TIMEOUT).map_err(|error| format!("cargo: {error}"))?;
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

/// Returns whether two versions are compatible by cargo's rules. A pre-release counts as its release.
fn is_compatible(one: &str, other: &str) -> bool {
    let release = |text| Version::parse(text).map(|one| Version::new(one.major, one.minor, one.patch));
    let (Ok(one), Ok(other)) = (release(one), release(other)) else { return false };
    VersionReq::parse(&format!("^{}", min(&one, &other))).is_ok_and(|older| older.matches(max(&one, &other)))
}

/// Copies a library's source. The copies get new modification times, so that cargo builds them.
fn copy_source(from: &Path, to: &Path) -> Result<(), PatchError> {
    let is_package = from.join("Cargo.toml").exists();
    fs::create_dir_all(to).map_err(io_error_at(to))?;
    for entry in fs::read_dir(from).map_err(io_error_at(from))? {
        let entry = entry.map_err(io_error_at(from))?;
        let path = entry.path();
        let copy = to.join(entry.file_name());
        // Only a package's top-level `target` is skipped. Elsewhere `target` may be a module.
        if path.ends_with(".git")
            || is_package && path.ends_with("target")
            || path.join("CACHEDIR.TAG").exists()
        {
            continue;
        }
        // Follow symbolic links, which would point elsewhere from the copy.
        let about = fs::metadata(&path).map_err(io_error_at(&path))?;
        if about.is_dir() {
            copy_source(&path, &copy)?;
        } else if about.is_file() {
            fs::read(&path).and_then(|bytes| fs::write(&copy, bytes)).map_err(io_error_at(&path))?;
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
    fn version_compatibility_follows_cargo() {
        for (one, other, together) in [
            ("0.7.0", "0.7.3", true),
            ("0.7.0", "0.8.0", false),
            ("1.2.0", "1.9.1-rc.1", true),
            ("0.0.1", "0.0.2", false),
        ] {
            assert_eq!(is_compatible(one, other), together, "{one} {other}");
        }
    }

    fn write(path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Creates a workspace whose package `library` depends on its sibling `types`.
    fn library(root: &Path) {
        write(
            &root.join("Cargo.toml"),
            "[workspace]\nmembers = ['library', 'types']\npackage.version = '0.3.0'\n",
        );
        for (name, more) in [("library", "dependencies.types.path = '../types'"), ("types", "")] {
            let manifest = format!("package = {{ name = '{name}', version.workspace = true }}\n{more}");
            write(&root.join(name).join("Cargo.toml"), &manifest);
            write(&root.join(name).join("src/lib.rs"), "mod target;");
            write(&root.join(name).join("src/target/mod.rs"), "");
        }
    }

    #[test]
    fn a_library_workspace_is_always_patched_as_a_whole() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        let released = top.join("released");
        let changed = top.join("changed");
        [&released, &changed].into_iter().for_each(|root| library(root));
        write(&changed.join("rust-toolchain.toml"), "toolchain.channel = 'not-installed'");
        write(&changed.join("target/debug/large"), "");
        let git =
            "git init --quiet && git add . && git -c user.name=a -c user.email=a@example.org commit -qm a";
        assert!(
            std::process::Command::new("sh")
                .args(["-c", git])
                .current_dir(&released)
                .status()
                .unwrap()
                .success()
        );
        for named in [&["library"][..], &["library", "types"]] {
            let trees = ["base", "head"].map(|side| top.join(format!("{side}{}", named.len())));
            let source = format!("{{ git = 'file://{}' }}", released.display());
            for tree in &trees {
                write(
                    &tree.join("Cargo.toml"),
                    &format!("package.name = 'suite'\n[dependencies]\nlibrary = {source}\ntypes = {source}"),
                );
                write(&tree.join("src/lib.rs"), "");
            }
            let patches: Vec<_> =
                named.iter().map(|name| Patch { package: name.to_string(), path: changed.clone() }).collect();
            assert_eq!(apply(&patches, &trees).unwrap().len(), named.len());
            for tree in &trees {
                let packages = Metadata::read(tree, &["--locked"]).unwrap().packages;
                assert_eq!(
                    packages.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(),
                    ["library", "suite", "types"]
                );
                assert!(packages.iter().all(|one| one.folder().starts_with(tree)));
            }
            let copy = trees[1].join("patched/library");
            assert!(copy.join("types/src/target/mod.rs").exists() && !copy.join("target").exists());
        }
    }

    #[test]
    fn invalid_patches_give_one_line_errors() {
        let folder = tempfile::tempdir().unwrap();
        let error = |patch: &str| {
            let patch: Patch = patch.parse().unwrap();
            let error = patch
                .find(Path::new("."))
                .unwrap_err()
                .to_string()
                .replace(&folder.path().display().to_string(), "X");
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
