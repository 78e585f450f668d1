//! Whose functions an author can change: the package with the adapter, which is one that depends on the contract, and what
//! that package depends on directly, among which is the library under test. The manifests lie beside the sources that the
//! stacks name. Where none can be read, every function counts that is not known to be somebody else's.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use consensus_bench_data::text;
use schemars::JsonSchema;
use serde::Deserialize;

use super::attribution::package;
use super::rules::{is_everybodys, kind_of};
use super::{Frame, Kind, Origin, Stack};

/// The contract, by all names that it has had, and the harness, which hands it on.
const CONTRACT: [&str; 3] = ["consensus-bench", "consensus-bench-protocol", "protocol-core"];

/// The packages of an author.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authors {
    /// Packages that implement a protocol. Everything in them is the author's.
    adapters: BTreeSet<String>,
    /// Their folders: a package may be in one that is called as one of the benchmark's.
    folders: BTreeSet<String>,
    /// What these depend on directly: their names with dashes, and as they are.
    libraries: BTreeMap<String, String>,
}

/// The part of a `Cargo.toml` that is looked at.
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

impl Authors {
    /// Of the packages whose functions are on these stacks.
    pub fn of(stacks: &[Stack]) -> Authors {
        let frames = stacks.iter().flat_map(|stack| &stack.frames);
        let folders: BTreeMap<&str, String> = frames
            .filter_map(|frame| {
                let origin = Origin::of(frame);
                let folder = frame.file.strip_suffix(origin.file).filter(|_| !origin.file.is_empty())?;
                (!origin.is_standard()).then(|| (folder, package(origin)))
            })
            .collect();
        let mut authors = Authors::default();
        for (folder, package) in folders {
            if let Ok(manifest) = text::read(&Path::new(folder).join("Cargo.toml")) {
                authors.learn((folder, &package), &manifest);
            }
        }
        authors
    }

    /// Takes over what the manifest of a package says, which profiles may call otherwise than it calls itself.
    fn learn(&mut self, (folder, package): (&str, &str), manifest: &str) {
        let Ok(Manifest { package: Some(Package { name }), dependencies }) = text::parse(manifest) else {
            return;
        };
        let names: BTreeMap<String, String> = dependencies
            .into_iter()
            .map(|(name, dependency)| match dependency {
                Dependency::InFull { package: Some(package) } => package,
                _ => name,
            })
            .map(|name| (dashed(&name), name))
            .collect();
        let is_adapter = CONTRACT.iter().any(|contract| names.contains_key(*contract));
        if is_adapter && !is_ours(&dashed(&name)) {
            self.adapters.extend([dashed(&name), dashed(package)].into_iter().filter(|name| !is_ours(name)));
            self.folders.insert(folder.into());
            self.libraries.extend(names);
        }
    }

    /// The package that a function is of, as its manifest has it: the name of a function has no dashes.
    pub(super) fn package(&self, origin: Origin<'_>) -> String {
        let package = package(origin);
        self.libraries.get(&dashed(&package)).cloned().unwrap_or(package)
    }

    /// Whether a function is the author's.
    pub(super) fn wrote(&self, frame: &Frame, origin: Origin<'_>) -> bool {
        if self.folders.iter().any(|folder| frame.file.starts_with(folder)) {
            return true;
        }
        let package = dashed(&package(origin));
        if package.is_empty() || origin.is_standard() || is_ours(&package) {
            return false;
        }
        // What the table knows as a tool, such as a library of signatures, is nobody's under test.
        let is_tool =
            !matches!(kind_of(frame, origin), None | Some(Kind::ProtocolLogic)) || is_everybodys(origin);
        let is_known = !self.adapters.is_empty();
        self.adapters.contains(&package)
            || (!is_tool && (origin.is_local || !is_known || self.libraries.contains_key(&package)))
    }
}

/// Whether a package is the benchmark's own and implements no protocol.
fn is_ours(package: &str) -> bool {
    CONTRACT.contains(&package) || package.starts_with("consensus-bench-")
}

/// Packages may have dashes where their crates can't.
fn dashed(name: &str) -> String {
    name.replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrote(authors: &Authors, function: &str, file: &str) -> bool {
        let frame = Frame { function: function.into(), file: file.into() };
        authors.wrote(&frame, Origin::of(&frame))
    }

    fn stack(files: &[String]) -> Vec<Stack> {
        let frame = |file: &String| Frame { function: "f".into(), file: file.clone() };
        vec![Stack { thread: "cluster".into(), frames: files.iter().map(frame).collect(), samples: 1 }]
    }

    /// A package as `consensus-bench new` makes it, and one that the harness's own main function is in.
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
        let authors = Authors::of(&stack(std::slice::from_ref(&own)));
        for (function, file, expected) in [
            ("step", own.as_str(), true),
            // Without debug information a name has to do.
            ("hotstuff_rs::types::validators::ValidatorSet::get", "", true),
            ("get", "/c/registry/src/i/hotstuff_rs-0.4.0/src/types.rs", true),
            ("<hot_bench::Mine as protocol_core::Replica>::step", "", true),
            ("ed25519_dalek::VerifyingKey::from_bytes", "", false),
            ("curve25519_dalek::field::pow2k", "", false),
            ("bytes::Bytes::slice", "", false),
            ("some_tree::Tree::get", "", false),
            ("protocol_core::replica_cluster::driver::run", "", false),
            ("consensus_bench_load::book::Book::answer", "", false),
            ("alloc", "/w/harness/load/src/resources/allocator.rs", false),
            ("tokio::runtime::park", "", false),
            ("push", "/rustc/1/library/alloc/src/vec/mod.rs", false),
            ("malloc", "", false),
        ] {
            assert_eq!(wrote(&authors, function, file), expected, "{function} {file}");
        }
    }

    #[test]
    fn without_a_manifest_whatever_is_not_known_to_be_a_tool_is_the_authors() {
        let authors = Authors::of(&stack(&["/nowhere/suite/src/lib.rs".into()]));
        assert_eq!(authors, Authors::default());
        assert!(wrote(&authors, "some_tree::Tree::get", ""));
        assert!(wrote(&authors, "f", "/nowhere/suite/src/lib.rs"));
        assert!(!wrote(&authors, "consensus_bench_run::host::launch", ""));
        assert!(!wrote(&authors, "tokio::runtime::park", ""));
        assert!(!wrote(&authors, "sha2::compress", ""));
    }

    #[test]
    fn packages_are_called_as_in_the_manifest() {
        let mut authors = Authors::default();
        let manifest = "[package]\nname = \"mine\"\n[dependencies]\nprotocol-core = \"0.1\"\nhotstuff_rs = \"0.4\"\n\
                        iroh-gossip = \"1\"\n";
        authors.learn(("/mine/", "mine"), manifest);
        let package = |function: &str| {
            let frame = Frame { function: function.into(), file: String::new() };
            authors.package(Origin::of(&frame))
        };
        assert_eq!(["hotstuff_rs::f", "iroh_gossip::f"].map(package), ["hotstuff_rs", "iroh-gossip"]);
    }

    #[test]
    fn a_package_that_does_not_know_the_contract_is_not_an_adapter() {
        let mut authors = Authors::default();
        authors.learn(("/c/raft/", "raft"), "[package]\nname = \"raft\"\n[dependencies]\nslog = \"2\"\n");
        authors.learn(
            ("/w/harness/run/", "consensus-bench-run"),
            "[package]\nname = \"consensus-bench-run\"\n[dependencies]\nprotocol-core = \"0.1\"\n",
        );
        authors.learn(("/x/", "x"), "no manifest");
        assert_eq!(authors, Authors::default());
    }

    #[test]
    fn a_package_may_be_in_a_folder_that_the_benchmark_has_too() {
        let mut authors = Authors::default();
        let manifest = "[package]\nname = \"mine\"\n[dependencies]\nconsensus-bench = \"0.1\"\n";
        authors.learn(("/me/harness/", "consensus-bench"), manifest);
        assert!(wrote(&authors, "step", "/me/harness/src/adapter.rs"));
        assert!(!wrote(&authors, "run", "/w/harness/src/session.rs"));
        assert!(!wrote(&authors, "consensus_bench::cli::main", ""));
    }
}
