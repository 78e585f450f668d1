//! Cargo's metadata of a workspace: its packages, their sources and their dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};
use serde::Deserialize;

use super::cargo::{configured_command, with_toolchain};
use super::git::stdout_text;

/// The packages of a workspace and their dependencies, by name, version and source.
pub(crate) type Graph = BTreeMap<String, BuildUnit>;

/// A package as it is built.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct BuildUnit {
    /// The name of its library, as paths in code spell it.
    pub(crate) library: Option<String>,
    pub(crate) programs: Vec<String>,
    /// `None` for a package from a registry or from git.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) features: Vec<String>,
    /// The dependencies, without dev-dependencies.
    pub(crate) dependencies: BTreeSet<String>,
}

/// A workspace with all its dependencies.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) packages: Vec<Package>,
    pub(crate) workspace_root: PathBuf,
    #[serde(default)]
    pub(super) target_directory: PathBuf,
    /// The build directory. Older versions of cargo report none, and build in the target directory.
    build_directory: Option<PathBuf>,
    workspace_members: Vec<String>,
    /// The dependency graph, or `None` with `--no-deps`.
    resolve: Option<Resolve>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Package {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) version: String,
    /// The registry or git source, or `None` for a path dependency.
    pub(crate) source: Option<String>,
    manifest_path: PathBuf,
    pub(crate) dependencies: Vec<Dependency>,
    #[serde(default)]
    targets: Vec<Target>,
}

#[derive(Clone, Debug, Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    /// The version requirement.
    pub(crate) req: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Clone, Debug, Deserialize)]
struct Node {
    id: String,
    dependencies: Vec<String>,
    #[serde(default)]
    deps: Vec<Edge>,
    #[serde(default)]
    features: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct Edge {
    pkg: String,
    dep_kinds: Vec<EdgeKind>,
}

#[derive(Clone, Debug, Deserialize)]
struct EdgeKind {
    kind: Option<String>,
}

impl Metadata {
    /// Reads the metadata of a folder's workspace, with `flags` such as `--locked`. The error is cargo's output.
    pub(crate) fn read(folder: &Path, flags: &[&str]) -> Result<Metadata, String> {
        Metadata::read_with_config(folder, folder, flags)
    }

    /// Reads the metadata of a build with these arguments, without the packages for other platforms, which a build has
    /// not downloaded. Cargo completes the lock file meanwhile.
    pub(crate) fn of_build(folder: &Path, arguments: &[String]) -> Result<Metadata, String> {
        Metadata::for_this_host(folder, graph_flags(arguments))
    }

    /// Reads the metadata like `of_build`, but leaves the lock file as it is. Cargo may download packages that no build has needed.
    pub(crate) fn of_locked_build(folder: &Path, arguments: &[String]) -> Result<Metadata, String> {
        Metadata::for_this_host(folder, [graph_flags(arguments), vec!["--locked"]].concat())
    }

    fn for_this_host(folder: &Path, flags: Vec<&str>) -> Result<Metadata, String> {
        let host = output_of(with_toolchain("rustc", folder).args(["--print", "host-tuple"]), TOOL_TIMEOUT);
        let host = stdout_text(&host.map_err(|error| format!("rustc: {error}"))?);
        let flags = ["--filter-platform", &host].into_iter().chain(flags);
        Metadata::read(folder, &flags.collect::<Vec<_>>())
    }

    /// Reads the metadata of `folder` with the toolchain and the configuration of `other`.
    pub(crate) fn read_with_config(other: &Path, folder: &Path, flags: &[&str]) -> Result<Metadata, String> {
        let manifest = std::path::absolute(folder.join("Cargo.toml")).map_err(|error| error.to_string())?;
        let mut command = configured_command(other);
        command
            .args(["metadata", "--format-version", "1", "--quiet", "--manifest-path"])
            .arg(manifest)
            .args(flags);
        let output = output_of(&mut command, TOOL_TIMEOUT).map_err(|error| format!("cargo: {error}"))?;
        if !output.status.success() {
            return Err(output.stderr.text());
        }
        serde_json::from_slice(&output.stdout).map_err(|error| format!("cargo metadata: {error}"))
    }

    /// Returns the folder in which cargo keeps the libraries that it builds.
    pub(crate) fn build_folder(&self) -> &Path {
        self.build_directory.as_ref().unwrap_or(&self.target_directory)
    }

    /// Returns the build graph, with keys that are the same in any checkout.
    pub(crate) fn graph(&self) -> Graph {
        let by_id: BTreeMap<_, _> =
            self.packages.iter().map(|package| (package.id.as_str(), package)).collect();
        let key =
            |id: &str| by_id.get(id).map(|one| format!("{} {} {:?}", one.name, one.version, one.source));
        let is_built = |edge: &&Edge| edge.dep_kinds.iter().any(|one| one.kind.as_deref() != Some("dev"));
        let unit = |node: &Node| {
            let package = by_id.get(node.id.as_str())?;
            let named = |kinds: &'static [&str]| {
                let is_of_kind =
                    move |target: &&Target| target.kind.iter().any(|kind| kinds.contains(&kind.as_str()));
                package.targets.iter().filter(is_of_kind).map(|target| target.name.clone())
            };
            let unit = BuildUnit {
                library: named(&["lib", "rlib"]).next().map(|name| name.replace('-', "_")),
                programs: named(&["bin"]).collect(),
                folder: package.source.is_none().then(|| package.folder().into()),
                features: node.features.clone(),
                dependencies: node.deps.iter().filter(is_built).filter_map(|edge| key(&edge.pkg)).collect(),
            };
            Some((key(&node.id)?, unit))
        };
        self.resolve.iter().flat_map(|resolve| &resolve.nodes).filter_map(unit).collect()
    }

    /// Returns the members of the workspace.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Package> {
        self.packages.iter().filter(|package| self.workspace_members.contains(&package.id))
    }

    /// Returns a package and all its dependencies, without following the packages in `left_out`.
    pub(crate) fn reachable<'a>(&'a self, id: &'a str, left_out: &[&str]) -> BTreeSet<&'a str> {
        let mut found = BTreeSet::new();
        let mut next = vec![id];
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

/// Returns those arguments of a build that change its dependency graph, as flags of `cargo metadata`.
fn graph_flags(arguments: &[String]) -> Vec<&str> {
    let mut flags = Vec::new();
    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        match argument {
            "--features" | "-F" | "--config" => flags.extend([argument].into_iter().chain(arguments.next())),
            "--target" => flags.extend(["--filter-platform"].into_iter().chain(arguments.next())),
            "--all-features" | "--no-default-features" => flags.push(argument),
            _ if ["--features=", "-F", "--config="].iter().any(|start| argument.starts_with(start)) => {
                flags.push(argument)
            }
            _ => flags.extend(
                argument.strip_prefix("--target=").into_iter().flat_map(|name| ["--filter-platform", name]),
            ),
        }
    }
    flags
}

/// Returns whether the arguments of a build choose features, a configuration or a platform.
pub(crate) fn has_graph_flags(arguments: &[String]) -> bool {
    !graph_flags(arguments).is_empty()
}

impl Package {
    pub(crate) fn has_program(&self, name: &str) -> bool {
        self.targets.iter().any(|target| target.name == name && target.kind.iter().any(|kind| kind == "bin"))
    }

    pub(crate) fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(&self.manifest_path)
    }
}
