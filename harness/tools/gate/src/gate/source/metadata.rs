//! What cargo knows of a workspace: its packages, where they are from, and what depends on what.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::cargo::configured_as;

/// A workspace with all that its packages depend on.
#[derive(Clone, Debug, Deserialize)]
pub(in crate::gate) struct Metadata {
    pub(in crate::gate) packages: Vec<Package>,
    pub(in crate::gate) workspace_root: PathBuf,
    workspace_members: Vec<String>,
    /// None where only the workspace itself was asked for.
    resolve: Option<Resolve>,
}

#[derive(Clone, Debug, Deserialize)]
pub(in crate::gate) struct Package {
    pub(in crate::gate) id: String,
    pub(in crate::gate) name: String,
    pub(in crate::gate) version: String,
    /// None of a folder.
    pub(in crate::gate) source: Option<String>,
    manifest_path: PathBuf,
    pub(in crate::gate) dependencies: Vec<Dependency>,
}

#[derive(Clone, Debug, Deserialize)]
pub(in crate::gate) struct Dependency {
    pub(in crate::gate) name: String,
    /// Versions that will do.
    pub(in crate::gate) req: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Clone, Debug, Deserialize)]
struct Node {
    id: String,
    dependencies: Vec<String>,
}

impl Metadata {
    /// Of a folder's workspace; `flags` such as `--locked`. The error is what cargo prints.
    pub(in crate::gate) fn of(folder: &Path, flags: &[&str]) -> Result<Metadata, String> {
        Metadata::seen_from(folder, folder, flags)
    }

    /// The same without packages for other platforms, which a build has not downloaded.
    pub(in crate::gate) fn of_host(folder: &Path) -> Result<Metadata, String> {
        let host = std::process::Command::new("rustc").args(["--print", "host-tuple"]).output();
        let host = super::text(&host.map_err(|error| format!("rustc: {error}"))?);
        Metadata::of(folder, &["--filter-platform", &host])
    }

    /// The same with the toolchain and the configuration of another folder.
    pub(in crate::gate) fn seen_from(
        other: &Path,
        folder: &Path,
        flags: &[&str],
    ) -> Result<Metadata, String> {
        let manifest = std::path::absolute(folder.join("Cargo.toml")).map_err(|error| error.to_string())?;
        let mut command = configured_as(other);
        command
            .args(["metadata", "--format-version", "1", "--quiet", "--manifest-path"])
            .arg(manifest)
            .args(flags);
        let output = command.output().map_err(|error| format!("cargo: {error}"))?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        serde_json::from_slice(&output.stdout).map_err(|error| format!("cargo metadata: {error}"))
    }

    /// Packages of the workspace itself.
    pub(in crate::gate) fn members(&self) -> impl Iterator<Item = &Package> {
        self.packages.iter().filter(|package| self.workspace_members.contains(&package.id))
    }

    /// A package and all that it depends on, except by way of those that are `left_out`.
    pub(in crate::gate) fn reachable<'a>(&'a self, id: &'a str, left_out: &[&str]) -> BTreeSet<&'a str> {
        let (mut found, mut next) = (BTreeSet::new(), vec![id]);
        while let Some(id) = next.pop() {
            if found.insert(id) {
                let nodes = self.resolve.iter().flat_map(|resolve| &resolve.nodes);
                next.extend(
                    nodes
                        .filter(|node| node.id == id)
                        .flat_map(|node| &node.dependencies)
                        .map(String::as_str)
                        .filter(|id| !left_out.contains(id)),
                );
            }
        }
        found
    }
}

impl Package {
    pub(in crate::gate) fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(&self.manifest_path)
    }
}
