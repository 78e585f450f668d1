//! Determines a function's crate and file from its source path. Unlike the function's name, the path also shows where
//! generic code was written.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use consensus_bench_data::text;
use schemars::JsonSchema;
use serde::Deserialize;

use super::Frame;

/// Crates of the standard library.
const STANDARD_CRATES: [&str; 3] = ["alloc", "core", "std"];

/// The packages whose folder has a different name, by the end of the folder's path.
const PACKAGES_BY_FOLDER: [(&str, &str); 31] = [
    ("/harness", "consensus-bench"),
    ("/harness/callgrind", "consensus-bench-callgrind"),
    ("/harness/command", "consensus-bench-command"),
    ("/harness/common", "consensus-bench-common"),
    ("/harness/data", "consensus-bench-data"),
    ("/harness/features", "consensus-bench-features"),
    ("/harness/load", "consensus-bench-load"),
    ("/harness/mcp", "consensus-bench-mcp"),
    ("/harness/owned", "consensus-bench-owned"),
    ("/harness/process", "consensus-bench-process"),
    ("/harness/run", "consensus-bench-run"),
    ("/harness/schedules", "consensus-bench-schedules"),
    ("/harness/stats", "consensus-bench-stats"),
    ("/harness/store", "consensus-bench-store"),
    ("/harness/table", "consensus-bench-table"),
    ("/harness/tools/advise", "consensus-bench-advise"),
    ("/harness/compare", "consensus-bench-compare"),
    ("/harness/tools/exchange", "consensus-bench-exchange"),
    ("/harness/tools/explore", "consensus-bench-explore"),
    ("/harness/tools/gate", "consensus-bench-gate"),
    ("/harness/tools/history", "consensus-bench-history"),
    ("/harness/tools/model", "consensus-bench-model"),
    ("/harness/tools/profile", "consensus-bench-profile"),
    ("/harness/tools/report", "consensus-bench-report"),
    ("/benches", "consensus-bench-suite"),
    ("/ci/studies/bugs", "consensus-bench-bugs"),
    ("/ci/studies/comparison", "consensus-bench-comparison"),
    ("/benches/extra", "consensus-bench-extra"),
    ("/benches/instructions", "consensus-bench-instructions"),
    ("/benches/protocols", "consensus-bench-protocols"),
    ("/benches/servers", "consensus-bench-servers"),
];

/// The packages whose crate has a different name. Profiles show the crate's name.
const CRATES_BY_PACKAGE: [(&str, &str); 1] = [("consensus-bench-protocol", "protocol-core")];

/// The crate and file in which a function is defined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin<'a> {
    /// The crate; empty when it is not known.
    pub krate: &'a str,
    /// The file within the crate, such as `src/raft.rs`; empty when it is not known.
    pub file: &'a str,
    /// Whether the source is in a workspace or a Git checkout, rather than in a registry or the toolchain.
    pub is_local: bool,
}

impl<'a> Origin<'a> {
    /// Determines a frame's origin from its file, or else from its function's name.
    pub fn of(frame: &'a Frame) -> Origin<'a> {
        let by_file = origin_from_path(&frame.file);
        // The contract's lock helper is attributed to its caller, like the lock itself.
        if (by_file.krate, by_file.file) == ("protocol-core", "src/lock.rs") {
            return Origin { krate: "std", ..Origin::default() };
        }
        if by_file.krate.is_empty() { origin_from_name(&frame.function) } else { by_file }
    }

    /// Returns whether the function is in the standard library.
    pub(crate) fn is_standard(self) -> bool {
        STANDARD_CRATES.contains(&self.krate)
    }
}

/// Parses the source paths that cargo and rustc produce.
fn origin_from_path(path: &str) -> Origin<'_> {
    let after = |mark: &str| path.split_once(mark).map(|(_, rest)| rest);
    let library =
        if path.starts_with("/rustc/") { after("/library/") } else { after("/rustlib/src/rust/library/") };
    if let Some((krate, file)) = library.and_then(|rest| rest.split_once('/')) {
        return Origin { krate, file, is_local: false };
    }
    // The standard library's own dependencies, such as `hashbrown`.
    if let Some(file) = path.strip_prefix("/rust/deps/") {
        return Origin { krate: "std", file, is_local: false };
    }
    // REGISTRY/CRATE-VERSION/FILE.
    let unpacked = after("/registry/src/").and_then(|rest| rest.split_once('/')).map(|(_, rest)| rest);
    if let Some((folder, file)) = unpacked.and_then(|rest| rest.split_once('/')) {
        return Origin { krate: crate_name(without_version(folder)), file, is_local: false };
    }
    // The output of a build script: CRATE-HASH/out/FILE or CRATE/HASH/out/FILE, by the version of cargo.
    if let Some((before, file)) = path.split_once("/out/")
        && let Some((_, folder)) = before.rsplit_once("/build/")
        && let Some((krate, _)) = folder.rsplit_once(['-', '/'])
    {
        return Origin { krate, file, is_local: false };
    }
    // Without its manifest, a package is named after the folder that contains its source folder.
    let Some(at) = ["/src/", "/tests/", "/benches/"].iter().filter_map(|folder| path.rfind(folder)).max()
    else {
        return Origin::default();
    };
    let package = git_checkout_name(&path[..at]).or(path[..at].rsplit('/').next()).unwrap_or_default();
    let krate = PACKAGES_BY_FOLDER
        .iter()
        .find(|(folder, _)| path[..at].ends_with(folder))
        .map_or(package, |(_, name)| name);
    let krate = name_in_manifest(&path[..at]).unwrap_or(krate);
    Origin { krate: crate_name(krate), file: &path[at + 1..], is_local: true }
}

/// Returns the name in a folder's manifest. The folder's own name may differ with each checkout or copy.
fn name_in_manifest(folder: &str) -> Option<&'static str> {
    // Every frame of a profile asks, so each folder is read once and its name is kept until the process ends.
    static NAMES: Mutex<BTreeMap<String, Option<&'static str>>> = Mutex::new(BTreeMap::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(&known) = names.get(folder) {
        return known;
    }
    let path = Path::new(folder);
    let name = path.is_absolute().then(|| read_package_name(path)).flatten().map(|name| &*name.leak());
    names.insert(folder.into(), name);
    name
}

fn read_package_name(folder: &Path) -> Option<String> {
    #[derive(Deserialize, JsonSchema)]
    struct Manifest {
        package: Package,
    }
    #[derive(Deserialize, JsonSchema)]
    struct Package {
        name: String,
    }
    let manifest: Manifest = text::parse(&text::read(&folder.join("Cargo.toml")).ok()?).ok()?;
    Some(manifest.package.name)
}

fn crate_name(package: &str) -> &str {
    CRATES_BY_PACKAGE.iter().find(|(name, _)| *name == package).map_or(package, |(_, krate)| krate)
}

/// Returns NAME for `…/git/checkouts/NAME-HASH/REVISION`, and `None` for a package in a subfolder, which is named after
/// that folder.
fn git_checkout_name(package: &str) -> Option<&str> {
    let (_, checkout) = package.split_once("/git/checkouts/")?;
    let (repository, revision) = checkout.split_once('/')?;
    let (name, _) = repository.rsplit_once('-')?;
    (!revision.contains('/')).then_some(name)
}

/// Strips the version, so that `curve25519-dalek-4.1.3` becomes `curve25519-dalek`.
fn without_version(folder: &str) -> &str {
    let mut dashes = folder.match_indices('-').map(|(at, _)| at);
    dashes.find(|at| semver::Version::parse(&folder[at + 1..]).is_ok()).map_or(folder, |at| &folder[..at])
}

/// Takes the crate from the first segment of a path such as `tokio::runtime::park`. For `<raft::Raft<T> as Trait>::f`
/// it uses the type's path. C functions and operators have no path, and so no crate.
fn origin_from_name(name: &str) -> Origin<'_> {
    let bare = name.trim_start_matches(['<', '&', '*', '_', ' ', '[', '(']);
    let bare = bare.strip_prefix("mut ").or(bare.strip_prefix("dyn ")).unwrap_or(bare);
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    match bare.split_once("::") {
        Some((first, _)) if !first.is_empty() && first.chars().all(is_name) => {
            Origin { krate: first, ..Origin::default() }
        }
        _ => Origin::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn crate_and_file(function: &str, file: &str) -> (String, String) {
        let frame = Frame { function: function.into(), file: file.into() };
        let Origin { krate, file, .. } = Origin::of(&frame);
        (krate.into(), file.into())
    }

    #[test]
    fn crate_and_file_are_parsed_from_the_path() {
        for (path, krate, file) in [
            ("/home/u/.cargo/registry/src/index.example-19cf/raft-0.7.0/src/raft.rs", "raft", "src/raft.rs"),
            ("/c/registry/src/i-1/curve25519-dalek-4.1.3/src/field.rs", "curve25519-dalek", "src/field.rs"),
            (
                "/c/registry/src/i-1/openraft-0.10.0-alpha.37/src/core/raft_core.rs",
                "openraft",
                "src/core/raft_core.rs",
            ),
            (
                "/c/registry/src/i-1/arc-malachitebft-core-3-1.2.3/src/a.rs",
                "arc-malachitebft-core-3",
                "src/a.rs",
            ),
            ("/rustc/0123abc/library/core/src/hash/sip.rs", "core", "src/hash/sip.rs"),
            ("/x/toolchains/t/lib/rustlib/src/rust/library/alloc/src/vec/mod.rs", "alloc", "src/vec/mod.rs"),
            ("/w/target/release/build/raft-proto/0123456789abcdef/out/a.rs", "raft-proto", "a.rs"),
            ("/rust/deps/hashbrown-0.16.1/src/raw.rs", "std", "hashbrown-0.16.1/src/raw.rs"),
            (
                "/w/protocols/consensus-bench-protocol/src/storage/wal.rs",
                "protocol-core",
                "src/storage/wal.rs",
            ),
            (
                "/c/registry/src/i-1/consensus-bench-protocol-0.1.0/src/wire.rs",
                "protocol-core",
                "src/wire.rs",
            ),
            ("/w/harness/src/cli.rs", "consensus-bench", "src/cli.rs"),
            ("/w/harness/load/src/generator/pacer.rs", "consensus-bench-load", "src/generator/pacer.rs"),
            ("/w/benches/src/bin/consensus-bench.rs", "consensus-bench-suite", "src/bin/consensus-bench.rs"),
            (
                "/w/target/release/build/raft-proto-89ab/out/protos/eraftpb.rs",
                "raft-proto",
                "protos/eraftpb.rs",
            ),
            ("/home/library/src/mine/src/lib.rs", "mine", "src/lib.rs"),
            ("/c/git/checkouts/raft-rs-89ab01/f00ba4/src/raft.rs", "raft-rs", "src/raft.rs"),
            ("/c/git/checkouts/raft-rs-89ab01/f00ba4/proto/src/lib.rs", "proto", "src/lib.rs"),
        ] {
            assert_eq!(crate_and_file("", path), (krate.into(), file.into()), "{path}");
        }
    }

    /// A package missing from `PACKAGES_BY_FOLDER` would be mistaken for a protocol.
    #[test]
    fn the_folders_of_this_workspace_are_known() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let mut seen = 0;
        for folder in ["harness", "harness/tools", "benches"] {
            let inner = std::fs::read_dir(workspace.join(folder)).unwrap().map(|entry| entry.unwrap().path());
            for package in inner.chain([workspace.join(folder)]) {
                let Ok(manifest) = std::fs::read_to_string(package.join("Cargo.toml")) else { continue };
                let Some(name) = manifest.lines().find_map(|line| line.strip_prefix("name = ")) else {
                    continue;
                };
                // Skip a separate workspace, which nothing here links.
                if manifest.lines().any(|line| line == "[workspace]") {
                    continue;
                }
                // This checkout is gone, and so has no manifests.
                let file = format!("/gone{}", package.join("src/lib.rs").display());
                assert_eq!(crate_and_file("f", &file).0, name.trim_matches('"'), "{file}");
                seen += 1;
            }
        }
        assert!(seen > 10, "{seen}");
    }

    #[test]
    fn without_a_file_the_name_tells_the_crate() {
        for (name, krate) in [
            ("tokio::runtime::park::Inner::park", "tokio"),
            ("<raft::raft::Raft<T> as raft::Step>::step", "raft"),
            ("<&mut foca::Foca<T> as X>::y", "foca"),
            ("malloc", ""),
            ("blake3_hash_many_avx2", ""),
            ("", ""),
        ] {
            assert_eq!(crate_and_file(name, "").0, krate, "{name}");
        }
    }

    #[test]
    fn a_package_has_one_name_in_every_checkout() {
        let gate = tempfile::tempdir().unwrap();
        for side in ["base", "head"] {
            let top = gate.path().join(side);
            std::fs::create_dir(&top).unwrap();
            std::fs::write(top.join("Cargo.toml"), "[package]\nname = 'foca'\nversion = '1.0.0'\n").unwrap();
            let file = top.join("src/lib.rs").display().to_string();
            assert_eq!(crate_and_file("f", &file), ("foca".into(), "src/lib.rs".into()));
        }
    }
}
