//! Determines which functions an adapter's author can change. These are the functions of the adapter's package,
//! recognised by its dependency on the contract, and of its direct dependencies, which include the library under test.
//!
//! The manifests are found next to the source files that the stacks name. If none can be read, every function counts as
//! the author's unless it is known to be someone else's.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use consensus_bench_data::text;
use schemars::JsonSchema;
use serde::Deserialize;

use super::attribution::package_name;
use super::rules::{is_general_purpose, kind_of};
use super::{Frame, Origin, Stack, WorkCategory};

/// All current and former package names of the contract, and the harness, which re-exports it.
const CONTRACT_PACKAGES: [&str; 3] = ["consensus-bench", "consensus-bench-protocol", "protocol-core"];

/// The packages that an adapter's author can change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EditablePackages {
    /// The packages that implement a protocol. All their functions are the author's.
    adapters: BTreeSet<String>,
    /// The folders of those packages. They are needed because a folder may have the same name as one of the
    /// benchmark's.
    folders: BTreeSet<String>,
    /// The direct dependencies of those packages, as a map from the name with dashes to the original name.
    libraries: BTreeMap<String, String>,
}

/// The part of a `Cargo.toml` that is parsed.
#[derive(Deserialize, JsonSchema)]
struct Manifest {
    package: Option<Package>,
    #[serde(default)]
    dependencies: BTreeMap<String, Dependency>,
}

#[derive(Deserialize, JsonSchema)]
struct Package {
    name: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum Dependency {
    InFull { package: Option<String> },
    Version(#[allow(dead_code)] String),
}

impl EditablePackages {
    /// Finds the author's packages among those whose functions are on these stacks.
    pub fn of(stacks: &[Stack]) -> EditablePackages {
        let frames = stacks.iter().flat_map(|stack| &stack.frames);
        let folders: BTreeMap<&str, String> = frames
            .filter_map(|frame| {
                let origin = Origin::of(frame);
                let folder = frame.file.strip_suffix(origin.file).filter(|_| !origin.file.is_empty())?;
                (!origin.is_standard()).then(|| (folder, package_name(origin)))
            })
            .collect();
        let mut authors = EditablePackages::default();
        for (folder, package) in folders {
            if let Ok(manifest) = text::read(&Path::new(folder).join("Cargo.toml")) {
                authors.add_if_adapter(folder, &package, &manifest);
            }
        }
        authors
    }

    /// Records a package and its dependencies if its manifest shows it to be an adapter. `package` is its name in
    /// profiles, which may differ from the name in the manifest.
    fn add_if_adapter(&mut self, folder: &str, package: &str, manifest: &str) {
        let Ok(Manifest { package: Some(Package { name }), dependencies }) = text::parse(manifest) else {
            return;
        };
        let names: BTreeMap<String, String> = dependencies
            .into_iter()
            .map(|(name, dependency)| match dependency {
                Dependency::InFull { package: Some(package) } => package,
                _ => name,
            })
            .map(|name| (with_dashes(&name), name))
            .collect();
        let is_adapter = CONTRACT_PACKAGES.iter().any(|contract| names.contains_key(*contract));
        if is_adapter && !is_benchmark_package(&with_dashes(&name)) {
            self.adapters.extend(
                [with_dashes(&name), with_dashes(package)]
                    .into_iter()
                    .filter(|name| !is_benchmark_package(name)),
            );
            self.folders.insert(folder.into());
            self.libraries.extend(names);
        }
    }

    /// Returns a function's package name as the manifest spells it. Function names do not distinguish dashes from
    /// underscores.
    pub(super) fn manifest_name(&self, origin: Origin<'_>) -> String {
        let package = package_name(origin);
        self.libraries.get(&with_dashes(&package)).cloned().unwrap_or(package)
    }

    /// Returns whether a function is in a package that depends on the contract.
    pub(super) fn is_of_adapter(&self, origin: Origin<'_>) -> bool {
        self.adapters.contains(&with_dashes(&package_name(origin)))
    }

    /// Returns whether a function is the author's.
    pub(super) fn owns(&self, frame: &Frame, origin: Origin<'_>) -> bool {
        if self.folders.iter().any(|folder| frame.file.starts_with(folder)) {
            // The allocator's functions have the file that declares the allocator.
            return kind_of(frame, origin) != Some(WorkCategory::Allocation);
        }
        let package = with_dashes(&package_name(origin));
        if package.is_empty() || origin.is_standard() || is_benchmark_package(&package) {
            return false;
        }
        // A helper library in the table of rules, such as one for signatures, is never the library under test.
        let is_helper = !matches!(kind_of(frame, origin), None | Some(WorkCategory::ProtocolLogic))
            || is_general_purpose(origin);
        // Any other kind means a local package or a known protocol library, which may be an indirect dependency.
        let is_known = !self.adapters.is_empty();
        self.adapters.contains(&package)
            || (!is_helper
                && (kind_of(frame, origin).is_some() || !is_known || self.libraries.contains_key(&package)))
    }
}

/// Returns whether a package belongs to the benchmark itself and implements no protocol.
pub(super) fn is_benchmark_package(package: &str) -> bool {
    CONTRACT_PACKAGES.contains(&package)
        || package.starts_with("consensus-bench-")
        || package == "protocol-tokio"
}

/// Replaces underscores with dashes, which package names may contain but crate names cannot.
fn with_dashes(name: &str) -> String {
    name.replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owns(authors: &EditablePackages, function: &str, file: &str) -> bool {
        let frame = Frame { function: function.into(), file: file.into() };
        authors.owns(&frame, Origin::of(&frame))
    }

    fn stack(files: &[String]) -> Vec<Stack> {
        let frame = |file: &String| Frame { function: "f".into(), file: file.clone() };
        vec![Stack { thread: "cluster".into(), frames: files.iter().map(frame).collect(), samples: 1 }]
    }

    /// Uses a package like those that `consensus-bench new` creates.
    #[test]
    fn the_manifest_beside_the_sources_says_which_library_is_under_test() {
        let folder = tempfile::tempdir().unwrap();
        let suite = folder.path().join("my_bench");
        std::fs::create_dir_all(&suite).unwrap();
        let manifest = "[package]\nname = \"hot-bench\"\n[dependencies]\nbytes = \"1\"\nlog = \"0.4\"\n\
                        consensus-bench-protocol = { path = \"x\" }\nhs = { package = \"hotstuff_rs\", version = \"0.4\" }\n\
                        ed25519-dalek = \"2\"\n[profile.release]\ndebug = 1\n";
        std::fs::write(suite.join("Cargo.toml"), manifest).unwrap();
        let own = suite.join("src/adapter.rs").display().to_string();
        let authors = EditablePackages::of(&stack(std::slice::from_ref(&own)));
        for (function, file, expected) in [
            ("step", own.as_str(), true),
            ("__rust_dealloc", own.as_str(), false),
            // Without debug information, only the name is available.
            ("hotstuff_rs::types::validators::ValidatorSet::get", "", true),
            ("get", "/c/registry/src/i/hotstuff_rs-0.4.0/src/types.rs", true),
            ("<hot_bench::Mine as protocol_core::Replica>::step", "", true),
            ("arc_malachitebft_core_driver::Driver::process", "", true),
            ("ed25519_dalek::VerifyingKey::from_bytes", "", false),
            ("curve25519_dalek::field::pow2k", "", false),
            ("bytes::Bytes::slice", "", false),
            ("some_tree::Tree::get", "", false),
            ("protocol_core::replica_cluster::driver::run", "", false),
            ("consensus_bench_load::tracker::Book::answer", "", false),
            ("alloc", "/w/harness/load/src/resources/allocator.rs", false),
            ("tokio::runtime::park", "", false),
            ("push", "/rustc/1/library/alloc/src/vec/mod.rs", false),
            ("malloc", "", false),
        ] {
            assert_eq!(owns(&authors, function, file), expected, "{function} {file}");
        }
    }

    #[test]
    fn without_a_manifest_unknown_crates_are_the_authors() {
        let authors = EditablePackages::of(&stack(&["/nowhere/suite/src/lib.rs".into()]));
        assert_eq!(authors, EditablePackages::default());
        assert!(owns(&authors, "some_tree::Tree::get", ""));
        assert!(owns(&authors, "f", "/nowhere/suite/src/lib.rs"));
        assert!(!owns(&authors, "consensus_bench_run::host::launch", ""));
        assert!(!owns(&authors, "tokio::runtime::park", ""));
        assert!(!owns(&authors, "sha2::compress", ""));
    }

    #[test]
    fn package_names_are_spelled_as_in_the_manifest() {
        let mut authors = EditablePackages::default();
        let manifest = "[package]\nname = \"mine\"\n[dependencies]\nprotocol-core = \"0.1\"\nhotstuff_rs = \"0.4\"\n\
                        iroh-gossip = \"1\"\n";
        authors.add_if_adapter("/mine/", "mine", manifest);
        let package = |function: &str| {
            let frame = Frame { function: function.into(), file: String::new() };
            authors.manifest_name(Origin::of(&frame))
        };
        assert_eq!(["hotstuff_rs::f", "iroh_gossip::f"].map(package), ["hotstuff_rs", "iroh-gossip"]);
    }

    #[test]
    fn package_without_the_contract_dependency_is_no_adapter() {
        let mut authors = EditablePackages::default();
        authors.add_if_adapter(
            "/c/raft/",
            "raft",
            "[package]\nname = \"raft\"\n[dependencies]\nslog = \"2\"\n",
        );
        authors.add_if_adapter(
            "/w/harness/run/",
            "consensus-bench-run",
            "[package]\nname = \"consensus-bench-run\"\n[dependencies]\nprotocol-core = \"0.1\"\n",
        );
        authors.add_if_adapter("/x/", "x", "no manifest");
        assert_eq!(authors, EditablePackages::default());
    }

    #[test]
    fn adapter_folder_may_share_a_name_with_the_benchmark() {
        let mut authors = EditablePackages::default();
        let manifest = "[package]\nname = \"mine\"\n[dependencies]\nconsensus-bench = \"0.1\"\n";
        authors.add_if_adapter("/me/harness/", "consensus-bench", manifest);
        assert!(owns(&authors, "step", "/me/harness/src/adapter.rs"));
        assert!(!owns(&authors, "run", "/w/harness/src/session.rs"));
        assert!(!owns(&authors, "consensus_bench::cli::main", ""));
    }
}
