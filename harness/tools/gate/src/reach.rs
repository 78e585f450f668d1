//! Finds the protocols that a change can reach, from cargo's dependency graphs of both commits. If in doubt, it assumes
//! that the change reaches all.
//!
//! A changed package reaches the protocols whose adapters are built from it. The harness, the contract, the
//! list of protocols and any file of unknown effect reach all. Replica programs and servers are reached by
//! every change of code, because nothing shows which files they read. What a build script reads from another
//! package's folder is not seen.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use consensus_bench_run::suite::Suite;

use crate::commits::Commits;
use crate::source::metadata::{BuildUnit, Graph};

/// The library that every suite runs on.
const HARNESS_LIBRARY: &str = "consensus_bench";
/// The files and folders of a workspace that are only reference data for the gate.
const NOT_BUILT: [&str; 2] = ["baselines", crate::accepted::FILE];
/// The lines with which a package reads a file that may belong to another.
const INCLUDES: &str = r"(#\[path|include(_str|_bytes)?!).*\.\./";
/// The lines with which a package changes the whole program, for example by replacing a function of the C library.
const PROGRAM_WIDE: &str = r"#\[(unsafe\()?(no_mangle|export_name|link_section|global_allocator|ctor)";

/// The difference between the base and the head.
pub(crate) struct SourceChange {
    /// The files that differ in more than comments. All paths start at the top of the repository.
    pub(crate) files: Vec<PathBuf>,
    /// The files that affect the whole program.
    pub(crate) program_wide: Vec<PathBuf>,
    /// The folders of all packages in the repository, including those that the suite is not built from.
    pub(crate) package_folders: Vec<PathBuf>,
    /// The workspace's folder.
    pub(crate) workspace_path: PathBuf,
    /// The workspace's `Cargo.toml` in the base and in the head.
    pub(crate) manifests: [Option<Vec<u8>>; 2],
    /// The graphs of the base and the head, if cargo has both.
    pub(crate) graphs: Option<(Graph, Graph)>,
}

/// The identity of a protocol's code.
struct Adapter<'a> {
    name: &'a str,
    /// The path of its type, with type arguments.
    path: &'a str,
    /// The descriptor's `implementation`. A wrapper around another package's protocol usually has the same one.
    implementation: &'a str,
}

impl SourceChange {
    /// Returns the changes without the graphs, or `None` if there is no base or there are uncommitted changes. A file
    /// that includes a changed one counts as changed too.
    pub(crate) fn between(commits: &Commits) -> Option<SourceChange> {
        let changed = commits.changed_code()?;
        let (base, head) = commits.both()?;
        let repository = &head.repository;
        let sides = [&base.commit, &head.commit];
        let names: BTreeSet<_> = changed.iter().filter_map(|file| file.rsplit('/').next()).collect();
        let mut includers = repository.rust_lines(&head.commit, INCLUDES);
        includers.retain(|(_, line)| line.split(['/', '"']).any(|part| names.contains(part)));
        let program_wide = sides.iter().flat_map(|side| repository.rust_lines(side, PROGRAM_WIDE));
        let is_test = |file: &PathBuf| file.iter().any(|part| part == "tests" || part == "examples");
        let of_programs = |lines: Vec<(String, String)>| {
            lines
                .into_iter()
                .map(|(file, _)| PathBuf::from(file))
                .filter(|file| !is_test(file))
                .collect::<Vec<_>>()
        };
        Some(SourceChange {
            files: changed.iter().map(PathBuf::from).chain(of_programs(includers)).collect(),
            program_wide: of_programs(program_wide.collect()),
            package_folders: sides.iter().flat_map(|side| repository.package_folders(side)).collect(),
            workspace_path: head.workspace_path.clone(),
            manifests: sides.map(|side| repository.file_at(side, &head.path_of("Cargo.toml"))),
            graphs: None,
        })
    }

    /// Returns the names of the protocols that the change reaches, and a sentence that names both groups. `program` is
    /// the name of the program that holds the suite.
    pub(crate) fn reached(&self, suite: &Suite, program: &str) -> (Vec<String>, String) {
        let adapters: Vec<_> = suite
            .all()
            .iter()
            .map(|one| Adapter {
                name: &one.name,
                path: one.protocol.adapter_type(),
                implementation: one.protocol.descriptor().implementation,
            })
            .collect();
        let all: Vec<_> = adapters.iter().map(|one| one.name).collect();
        let (reached, note) = match self.reached_among(&adapters, program) {
            Err(cause) => (all, format!("the change may reach every protocol, through {cause}")),
            Ok(reached) => {
                let others: Vec<_> = all.into_iter().filter(|name| !reached.contains(name)).collect();
                let listed = |names: &[&str]| if names.is_empty() { "none".into() } else { names.join(", ") };
                let note = format!(
                    "protocols that the change reaches: {}; unaffected, so neither explored nor timed: {}",
                    listed(&reached),
                    listed(&others)
                );
                (reached, note)
            }
        };
        (reached.into_iter().map(String::from).collect(), note)
    }

    /// Returns the reached protocols. The error is the file or package through which the change may reach all
    /// protocols.
    fn reached_among<'a>(&self, adapters: &[Adapter<'a>], program: &str) -> Result<Vec<&'a str>, String> {
        let is_built =
            |file: &&PathBuf| !NOT_BUILT.iter().any(|name| file.starts_with(self.workspace_path.join(name)));
        let files: Vec<_> = self.files.iter().filter(is_built).collect();
        let Some(first) = files.first() else { return Ok(Vec::new()) };
        let (base, head) = self.graphs.as_ref().ok_or_else(|| first.display().to_string())?;
        let [before, now] = self
            .manifests
            .each_ref()
            .map(|text| text.as_deref().and_then(split_manifest).unwrap_or_default().1);
        let chosen_anew: BTreeSet<_> =
            before.symmetric_difference(&now).map(|(package, _)| package.as_str()).collect();
        let mut changed: BTreeSet<_> = head
            .iter()
            .filter_map(|(key, now)| {
                // Cargo unifies the features of all members, which can hide a feature that the manifest adds.
                let is_chosen_anew = chosen_anew.contains(key.split(' ').next().unwrap_or_default());
                (base.get(key) != Some(now) || is_chosen_anew).then_some(key.as_str())
            })
            .collect();
        for file in files.into_iter().filter(|file| !self.is_outside_suite(file, head, program)) {
            changed.extend(self.package_of(file, head).map_err(|()| file.display().to_string())?);
        }
        let harness = dependency_closure(head, |unit| unit.library.as_deref() == Some(HARNESS_LIBRARY));
        let code_of = |adapter: &Adapter<'_>| packages_of_type(head, adapter.path);
        // The package of an adapter that uses the harness may also list the other protocols.
        let is_apart = |code: &BTreeSet<&str>| harness.is_empty() || !code.is_superset(&harness);
        let of_adapters: BTreeSet<_> = adapters.iter().map(code_of).filter(is_apart).flatten().collect();
        let of_program = dependency_closure(head, |unit| unit.programs.iter().any(|name| name == program));
        // A package of the program that belongs to no adapter lists or configures the protocols.
        let joins_them =
            |key: &str| !of_adapters.contains(key) && (of_program.is_empty() || of_program.contains(key));
        let program_wide: BTreeSet<_> =
            self.program_wide.iter().filter_map(|file| self.package_of(file, head).ok()?).collect();
        let affects_all =
            |key: &str| program_wide.contains(key) && (of_program.is_empty() || of_program.contains(key));
        if let Some(shared) =
            changed.iter().find(|key| harness.contains(*key) || joins_them(key) || affects_all(key))
        {
            return Err(format!("the package {}", shared.split(' ').next().unwrap_or_default()));
        }
        let is_changed = |adapter: &&Adapter<'_>| {
            let code = code_of(adapter);
            // The harness's own adapters run other programs, whose files are unknown. A type outside a library has no
            // code here.
            code.is_subset(&harness) || !code.is_disjoint(&changed)
        };
        let libraries: BTreeSet<_> =
            adapters.iter().filter(is_changed).map(|one| one.implementation).collect();
        Ok(adapters.iter().filter(|one| libraries.contains(one.implementation)).map(|one| one.name).collect())
    }

    /// Returns whether a file belongs to a package that the suite is not built from, or to the examples or tests of a library.
    fn is_outside_suite(&self, file: &Path, graph: &Graph, program: &str) -> bool {
        let holders = self.package_folders.iter().filter(|folder| file.starts_with(folder));
        let Some(holder) = holders.max_by_key(|folder| folder.components().count()) else { return false };
        let units = || graph.values().filter_map(|unit| Some((unit, unit.folder.as_ref()?)));
        // A manifest above a package may be that of its workspace.
        let is_used =
            self.workspace_path.starts_with(holder) || units().any(|(_, folder)| folder.starts_with(holder));
        // The suite's program could be an example, unless it is known to be none.
        let is_of_library = units().any(|(unit, folder)| folder == holder && unit.programs.is_empty())
            && units().any(|(unit, _)| unit.programs.iter().any(|name| name == program));
        !is_used
            || is_of_library && ["examples", "tests"].iter().any(|name| file.starts_with(holder.join(name)))
    }

    /// Returns the package that holds a file, or `None` for a file whose effect the graphs show.
    fn package_of<'a>(&self, file: &Path, graph: &'a Graph) -> Result<Option<&'a str>, ()> {
        if file == self.workspace_path.join("Cargo.lock") {
            return Ok(None);
        }
        if file == self.workspace_path.join("Cargo.toml") {
            let [before, now] =
                self.manifests.each_ref().map(|text| Some(split_manifest(text.as_deref()?)?.0));
            return if before.is_some() && before == now { Ok(None) } else { Err(()) };
        }
        // Cargo unifies the features of all members, so the graphs may not show a feature that a package enables for
        // all.
        if file.ends_with("Cargo.toml") {
            return Err(());
        }
        let holders = graph.iter().filter_map(|(key, unit)| Some((key, unit.folder.as_ref()?)));
        let holders = holders.filter(|(_, folder)| file.starts_with(folder));
        match holders.max_by_key(|(_, folder)| folder.components().count()) {
            // A package at the top also holds the policy and cargo's configuration.
            Some((key, folder)) if !self.workspace_path.starts_with(folder) => Ok(Some(key)),
            _ => Err(()),
        }
    }
}

/// Returns the names of the packages that an adapter's type depends on and the harness does not: the adapter and its
/// library.
pub(crate) fn own_packages(graph: &Graph, adapter_type: &str) -> BTreeSet<String> {
    let names = |keys: BTreeSet<&str>| {
        keys.iter().flat_map(|key| key.split(' ').take(1)).map(String::from).collect::<BTreeSet<_>>()
    };
    let harness = dependency_closure(graph, |unit| unit.library.as_deref() == Some(HARNESS_LIBRARY));
    &names(packages_of_type(graph, adapter_type)) - &names(harness)
}

/// Returns the packages that a type is built from.
fn packages_of_type<'a>(graph: &'a Graph, path: &str) -> BTreeSet<&'a str> {
    dependency_closure(graph, |unit| crates_in(path).any(|name| unit.library.as_deref() == Some(name)))
}

/// Splits a workspace's manifest into the part without `[patch]` and `[workspace.dependencies]`, and the entries of
/// those tables as package name and text.
fn split_manifest(manifest: &[u8]) -> Option<(toml::Table, BTreeSet<(String, String)>)> {
    let mut manifest: toml::Table = std::str::from_utf8(manifest).ok()?.parse().ok()?;
    let shared = manifest.get_mut("workspace").and_then(|all| all.as_table_mut()?.remove("dependencies"));
    let patches = manifest.remove("patch");
    let patches = patches.iter().filter_map(toml::Value::as_table).flat_map(|registries| registries.values());
    let entries = patches.chain(&shared).filter_map(toml::Value::as_table).flatten();
    let entry = |(name, value): (&String, &toml::Value)| {
        (value.get("package").and_then(toml::Value::as_str).unwrap_or(name).to_string(), value.to_string())
    };
    let entries = entries.map(entry).collect();
    Some((manifest, entries))
}

/// Returns the crates that the path of a type names.
fn crates_in(path: &str) -> impl Iterator<Item = &str> {
    let paths = path.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter));
    paths.filter_map(|path| Some(path.split_once("::")?.0))
}

/// Returns the chosen packages and all their dependencies.
fn dependency_closure(graph: &Graph, is_chosen: impl Fn(&BuildUnit) -> bool) -> BTreeSet<&str> {
    let own = graph.iter().filter(|(_, unit)| is_chosen(unit));
    let mut found = BTreeSet::new();
    let mut next: Vec<_> = own.map(|(key, _)| key.as_str()).collect();
    while let Some(key) = next.pop() {
        if found.insert(key) {
            next.extend(graph.get(key).iter().flat_map(|unit| &unit.dependencies).map(String::as_str));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(library: &str) -> Graph {
        let packages: [(&str, Option<&str>, &[&str]); 8] = [
            ("suite", Some("w/suite"), &["consensus_bench", "raft", "paxos", "wrapper"]),
            ("consensus_bench", None, &["contract"]),
            ("contract", Some("w/contract"), &[]),
            ("raft", Some("w/raft"), &["contract", library]),
            ("paxos", Some("w/paxos"), &["contract"]),
            ("wrapper", Some("w/wrapper"), &["contract"]),
            ("tool", Some("w/raft/tool"), &["raft"]),
            (library, None, &[]),
        ];
        let unit = |(name, folder, dependencies): (&str, Option<&str>, &[&str])| {
            let dependencies = dependencies.iter().map(|name| name.to_string()).collect();
            let unit = BuildUnit {
                library: Some(name.into()),
                programs: Vec::from_iter((name == "suite").then(|| "consensus-bench".into())),
                folder: folder.map(PathBuf::from),
                dependencies,
                ..BuildUnit::default()
            };
            (name.to_string(), unit)
        };
        packages.map(unit).into()
    }

    fn reached(files: &[&str], library: &str, manifest: &str) -> Result<String, String> {
        let adapters = [
            ("raft", "raft::Raft", "r"),
            ("paxos", "a::B<paxos::Paxos>", "p"),
            ("slow-raft", "wrapper::Slow", "r"),
            ("own", "suite::Own<()>", "o"),
        ]
        .map(|(name, path, implementation)| Adapter { name, path, implementation });
        let change = SourceChange {
            files: files.iter().map(PathBuf::from).collect(),
            program_wide: vec!["w/wrapper/src/clock.rs".into(), "w/raft/tool/main.rs".into()],
            package_folders: ["", "w", "w/raft", "examples/demo"].map(PathBuf::from).into(),
            workspace_path: "w".into(),
            manifests: ["[workspace.dependencies]\nlib = '1'", manifest].map(|text| Some(text.into())),
            graphs: Some((graph("lib 1"), graph(library))),
        };
        change.reached_among(&adapters, "consensus-bench").map(|names| names.join(" "))
    }

    #[test]
    fn a_file_reaches_the_protocols_that_are_built_from_its_package() {
        let of = |file| reached(&[file], "lib 1", "[workspace.dependencies]\nlib = '1'");
        assert_eq!(of("w/paxos/src/lib.rs").unwrap(), "paxos own");
        assert_eq!(of("w/raft/src/lib.rs").unwrap(), "raft slow-raft own");
        for file in [
            "w/raft/tool/main.rs",
            "w/raft/examples/a.rs",
            "examples/demo/main.rs",
            "examples/demo/Cargo.toml",
            "w/baselines/exact.json",
            "w/ci/accepted.toml",
        ] {
            assert_eq!(of(file).unwrap(), "", "{file}");
        }
        assert_eq!(of("w/contract/src/lib.rs").unwrap_err(), "the package contract");
        assert_eq!(of("w/wrapper/src/lib.rs").unwrap_err(), "the package wrapper");
        assert_eq!(of("w/suite/src/main.rs").unwrap_err(), "the package suite");
        for file in ["w/ci/policy.toml", "w/.cargo/config.toml", "w/paxos/Cargo.toml", "elsewhere/data.bin"] {
            assert_eq!(of(file).unwrap_err(), file);
        }
    }

    #[test]
    fn own_packages_exclude_those_of_the_harness() {
        assert_eq!(Vec::from_iter(own_packages(&graph("lib 1"), "raft::Raft")), ["lib", "raft"]);
    }

    #[test]
    fn library_update_reaches_its_adapters_and_new_profile_reaches_all() {
        let files = ["w/Cargo.toml", "w/Cargo.lock"];
        let manifest = "[workspace.dependencies]\nlib = '2'";
        assert_eq!(reached(&files, "lib 2", manifest).unwrap(), "raft slow-raft own");
        let with_feature = "[workspace.dependencies]\nlib = { version = '1', features = ['a'] }";
        assert_eq!(reached(&files, "lib 1", with_feature).unwrap(), "raft slow-raft own");
        let with_profile = format!("{manifest}\n[profile.release]\nlto = true");
        assert_eq!(reached(&files, "lib 2", &with_profile).unwrap_err(), "w/Cargo.toml");
    }
}
