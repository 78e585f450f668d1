//! Finds the cargo features with which a program was built.
//!
//! Cargo tells a crate only its own features, so the harness can't know those of the crates that use it. They are read
//! from the fingerprints that cargo keeps beside the program. A program that was copied elsewhere has none.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use consensus_bench_data::results::Features;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The packages of the harness and of the contract.
const HARNESS: &str = "consensus-bench";
const CONTRACT: &str = "consensus-bench-protocol";

/// Returns the features of this program, or `None` if they are unknown.
pub fn own_features() -> Option<Features> {
    static OWN: LazyLock<Option<Features>> = LazyLock::new(|| features_of(&std::env::current_exe().ok()?));
    OWN.clone()
}

/// Returns the features of a program's package, its adapters and their libraries, or `None` if they are unknown. Crates
/// that the harness itself uses are left out.
pub fn features_of(program: &Path) -> Option<Features> {
    let program = program.canonicalize().ok()?;
    let units = program.ancestors().skip(1).map(units_in).find(|units| !units.is_empty())?;
    let own_unit = unit_of(&program, &units)?;
    let own = Crate::read(own_unit, &own_unit.fingerprint_file()?)?;
    let libraries: Libraries = units.iter().filter_map(Unit::as_library).collect();
    let mut used = dependencies_of(&own, &libraries);
    let of_harness =
        used.values().find(|one| one.package == HARNESS).map(|one| dependencies_of(one, &libraries))?;
    let is_adapter = |one: &&Crate| {
        one.dependencies
            .iter()
            .any(|hash| of_harness.get(hash).is_some_and(|known| known.package == CONTRACT))
    };
    let adapters: Vec<&Crate> = used.values().chain([&own]).filter(is_adapter).collect();
    let wanted: BTreeSet<u64> = adapters.iter().flat_map(|one| one.dependencies.iter().copied()).collect();
    let wanted: BTreeSet<u64> = wanted.into_iter().chain(own.dependencies.iter().copied()).collect();
    let packages: BTreeSet<String> = adapters.iter().map(|one| one.package.clone()).collect();
    used.retain(|hash, one| {
        let is_wanted = wanted.contains(hash) || packages.contains(&one.package);
        is_wanted
            && !of_harness.contains_key(hash)
            && ![HARNESS, &own.package].contains(&one.package.as_str())
    });
    let libraries = used.into_values().map(|one| (one.package, one.features)).collect();
    Some(Features { own: own.features, libraries })
}

/// The libraries in a target folder with their fingerprint files, by the hash with which other crates refer to them.
type Libraries<'a> = BTreeMap<u64, (&'a Unit, PathBuf)>;

/// One compilation of a target of a package.
struct Unit {
    package: String,
    /// The hash that tells it from other compilations.
    id: String,
    /// The folder of its fingerprint.
    fingerprint: PathBuf,
    /// The folder of its output.
    output: PathBuf,
}

impl Unit {
    /// Returns the file that holds the unit's hash. The description beside it has the extension `json`.
    fn fingerprint_file(&self) -> Option<PathBuf> {
        let is_json = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "json");
        Some(entries(&self.fingerprint).map(|(_, path)| path).find(is_json)?.with_extension(""))
    }

    fn as_library(&self) -> Option<(u64, (&Unit, PathBuf))> {
        let file = self.fingerprint_file()?;
        // Cargo writes the least significant byte first.
        let hash = u64::from_str_radix(&fs::read_to_string(&file).ok()?, 16).ok()?.swap_bytes();
        Some((hash, (self, file)))
    }
}

/// A crate, as its fingerprint describes it.
struct Crate {
    package: String,
    features: BTreeSet<String>,
    dependencies: Vec<u64>,
}

impl Crate {
    fn read(unit: &Unit, file: &Path) -> Option<Crate> {
        #[derive(Deserialize)]
        struct Fingerprint {
            /// A JSON list.
            features: String,
            deps: Vec<(IgnoredAny, IgnoredAny, IgnoredAny, u64)>,
        }
        let found: Fingerprint = serde_json::from_slice(&fs::read(file.with_extension("json")).ok()?).ok()?;
        let mut features: BTreeSet<String> = serde_json::from_str(&found.features).ok()?;
        // The features that `default` stands for are listed too.
        features.remove("default");
        let dependencies = found.deps.into_iter().map(|(.., hash)| hash).collect();
        Some(Crate { package: unit.package.clone(), features, dependencies })
    }
}

/// Returns the units in the folder of a profile. Cargo has two layouts: `.fingerprint/PACKAGE-ID` with all output in
/// `deps`, and `build/PACKAGE/ID` with the folders `fingerprint` and `out`.
fn units_in(profile: &Path) -> Vec<Unit> {
    let shared = entries(&profile.join(".fingerprint")).filter_map(|(name, fingerprint)| {
        let (package, id) = name.rsplit_once('-')?;
        Some(Unit { package: package.into(), id: id.into(), fingerprint, output: profile.join("deps") })
    });
    let apart = entries(&profile.join("build")).flat_map(|(package, folder)| {
        entries(&folder).map(move |(id, unit)| Unit {
            package: package.clone(),
            id,
            fingerprint: unit.join("fingerprint"),
            output: unit.join("out"),
        })
    });
    shared.chain(apart.filter(|unit| unit.fingerprint.is_dir())).collect()
}

/// Returns the unit whose output is the program, or was linked or copied to it.
fn unit_of<'a>(program: &Path, units: &'a [Unit]) -> Option<&'a Unit> {
    let stamp = |path: &Path| path.metadata().and_then(|file| Ok((file.len(), file.modified()?))).ok();
    let own = stamp(program)?;
    let name = program.file_name()?.to_string_lossy().replace('-', "_");
    let made_it = |unit: &&Unit| {
        let is_named = program.to_string_lossy().contains(&unit.id);
        let outputs = || [name.clone(), format!("{name}-{}", unit.id)].map(|file| unit.output.join(file));
        is_named || outputs().iter().any(|output| stamp(output) == Some(own))
    };
    units.iter().find(made_it)
}

/// Returns the direct and indirect dependencies of a crate, by their hashes.
fn dependencies_of(root: &Crate, libraries: &Libraries<'_>) -> BTreeMap<u64, Crate> {
    let mut found = BTreeMap::new();
    let mut open = root.dependencies.clone();
    while let Some(hash) = open.pop() {
        let unseen = libraries.get(&hash).filter(|_| !found.contains_key(&hash));
        if let Some(one) = unseen.and_then(|(unit, file)| Crate::read(unit, file)) {
            open.extend(&one.dependencies);
            found.insert(hash, one);
        }
    }
    found
}

/// Returns the names and paths in a folder, or nothing if it can't be read.
fn entries(folder: &Path) -> impl Iterator<Item = (String, PathBuf)> + use<> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten();
    all.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The packages of a small workspace, each with its dependencies and its features.
    const PACKAGES: [(&str, &[&str], &str); 6] = [
        ("app", &[HARNESS, "adapter"], "fast = ['adapter/fast']"),
        ("adapter", &[CONTRACT, "library", "shared"], "fast = ['library/unchecked']"),
        ("library", &[], "default = ['std']\nstd = []\nunchecked = []"),
        (HARNESS, &[CONTRACT, "shared"], ""),
        (CONTRACT, &[], ""),
        ("shared", &[], "default = ['std']\nstd = []"),
    ];

    #[test]
    fn features_are_those_that_cargo_built_with() {
        let folder = tempfile::tempdir().unwrap();
        for (name, dependencies, features) in PACKAGES {
            let source = folder.path().join(name).join("src");
            fs::create_dir_all(&source).unwrap();
            let (file, code) = if name == "app" { ("main.rs", "fn main() {}") } else { ("lib.rs", "") };
            fs::write(source.join(file), code).unwrap();
            let dependencies: Vec<_> =
                dependencies.iter().map(|one| format!("{one}.path = '../{one}'")).collect();
            let manifest = format!(
                "[package]\nname = '{name}'\nedition = '2021'\n[dependencies]\n{}\n[features]\n{features}",
                dependencies.join("\n")
            );
            fs::write(source.with_file_name("Cargo.toml"), manifest).unwrap();
        }
        for (target, has_new_layout) in [("shared-layout", "false"), ("new-layout", "true")] {
            let target = folder.path().join(target);
            let built = |features: &str| {
                let mut cargo = Command::new(env!("CARGO"));
                cargo
                    .args(["build", "--quiet", "--offline", "--features", features, "--target-dir"])
                    .arg(&target);
                cargo.env("RUSTC_BOOTSTRAP", "1").env("CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT", has_new_layout);
                assert!(cargo.current_dir(folder.path().join("app")).status().unwrap().success());
                features_of(&target.join("debug/app")).unwrap()
            };
            let [plain, fast] = ["", "fast"].map(built);
            assert_eq!(plain.libraries.keys().collect::<Vec<_>>(), ["adapter", "library"]);
            let changed = ["fast", "adapter/fast", "library/unchecked"];
            assert_eq!(plain.changes_in(&fast), changed.map(|name| format!("cargo feature {name} off → on")));
            let copy = target.join("debug/copy");
            fs::copy(target.join("debug/app"), &copy).unwrap();
            assert_eq!(features_of(&copy), None);
        }
    }
}
