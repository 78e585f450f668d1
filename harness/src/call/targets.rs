//! Which targets one `cargo bench` runs, and which of them is the last: that one ends with the story of all.
//!
//! Cargo runs the targets of a package in the order of their names. Which ones it chooses is said by its own command line
//! and by the package's manifest. Of other packages nothing is known: the last target of each ends with the story.

use std::path::{Path, PathBuf};

use consensus_bench_data::caller::{calling_cargo, command_line};
use regex::Regex;
use toml::{Table, Value};

/// A bench target whose source has one of these makes a run, and so can end with the story.
const MAKES_RUNS: [&str; 2] = ["bench::scenarios", "bench::comprehensive"];

/// Whose sources have one of these has its benchmarks named by scenarios and protocols.
const OURS: [&str; 3] = ["bench::scenarios", "bench::comprehensive", "bench::commit"];

/// The targets that the same `cargo bench` runs beside this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Others {
    /// There are none.
    None,
    /// All of them have scenarios and protocols too.
    Ours,
    /// A filter may be meant for something else that cargo runs.
    Unknown,
}

/// What else is run by the cargo that started this process.
pub(crate) fn other_targets() -> Others {
    let Some((cargo, _)) = calling_cargo() else { return Others::None };
    let asked = command_line(cargo).and_then(|line| Asked::parse(&line));
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    let others = || asked?.others(&own_name()?, Path::new(&package?));
    others().unwrap_or(Others::Unknown)
}

/// What a command line of cargo says about targets.
#[derive(Clone, Debug, Default)]
pub(super) struct Asked {
    /// Patterns of names; all that the manifest has for a plain `cargo bench` when there are none.
    patterns: Vec<Regex>,
    /// Whether targets go on after one has failed.
    pub(super) goes_on: bool,
    /// Packages that are named.
    packages: usize,
    /// Whether all packages are meant.
    is_workspace: bool,
}

impl Asked {
    /// Reads cargo's command line, program included; none when it is not that of a `cargo bench`, such as an alias.
    pub(super) fn parse(line: &[String]) -> Option<Asked> {
        let own = line.iter().skip(1).take_while(|argument| *argument != "--");
        let mut own = own.skip_while(|argument| *argument != "bench");
        own.next()?;
        let mut asked = Asked::default();
        while let Some(argument) = own.next() {
            let pattern = match argument.split_once('=') {
                Some(("--bench", pattern)) => Some(pattern),
                _ if argument == "--bench" => Some(own.next()?.as_str()),
                _ => None,
            };
            asked.goes_on |= argument == "--no-fail-fast";
            asked.is_workspace |= ["--workspace", "--all"].contains(&argument.as_str());
            asked.packages += usize::from(argument.starts_with("-p") || argument.starts_with("--package"));
            if let Some(pattern) = pattern {
                asked.patterns.push(glob(pattern)?);
            }
        }
        Some(asked)
    }

    pub(super) fn names_none(&self) -> bool {
        self.patterns.is_empty()
    }

    fn wants(&self, target: &Target) -> bool {
        match self.patterns.as_slice() {
            [] => target.is_usual,
            patterns => patterns.iter().any(|pattern| pattern.is_match(&target.name)),
        }
    }

    /// Whether no target of the package in this folder that makes a run comes after `own`; none when that can't be known.
    pub(super) fn ends_with(&self, own: &str, package: &Path) -> Option<bool> {
        let manifest: Table = std::fs::read_to_string(package.join("Cargo.toml")).ok()?.parse().ok()?;
        let targets = targets(&manifest, package);
        targets.iter().find(|target| target.name == own)?;
        let mut later = targets.iter().filter(|target| target.name.as_str() > own && self.wants(target));
        // One that needs features may be passed over.
        later.try_fold(true, |last, target| match (target.makes_runs(), target.needs_features) {
            (false, _) => Some(last),
            (true, false) => Some(false),
            (true, true) => None,
        })
    }
}

impl Asked {
    /// What runs beside `own` of the package in this folder; none when the package does not have it.
    fn others(&self, own: &str, package: &Path) -> Option<Others> {
        let manifest: Table = std::fs::read_to_string(package.join("Cargo.toml")).ok()?.parse().ok()?;
        let targets = targets(&manifest, package);
        targets.iter().find(|target| target.name == own)?;
        let others: Vec<&Target> =
            targets.iter().filter(|target| target.name != own && self.wants(target)).collect();
        Some(match () {
            () if self.is_workspace || self.packages > 1 => Others::Unknown,
            () if others.is_empty() => Others::None,
            () if others.iter().all(|target| target.has_one_of(&OURS)) => Others::Ours,
            () => Others::Unknown,
        })
    }
}

/// A pattern of cargo's, with `*`, `?` and `[…]`.
fn glob(pattern: &str) -> Option<Regex> {
    let translated: String = pattern
        .chars()
        .map(|character| match character {
            '*' => ".*".into(),
            '?' => ".".into(),
            '[' | ']' => character.to_string(),
            '!' => "^".into(),
            other => regex::escape(&other.to_string()),
        })
        .collect();
    Regex::new(&format!("^{translated}$")).ok()
}

/// A bench target of a package.
#[derive(Debug)]
struct Target {
    name: String,
    source: PathBuf,
    /// Whether a plain `cargo bench` runs it.
    is_usual: bool,
    needs_features: bool,
}

impl Target {
    fn makes_runs(&self) -> bool {
        self.has_one_of(&MAKES_RUNS)
    }

    fn has_one_of(&self, calls: &[&str]) -> bool {
        let source = std::fs::read_to_string(&self.source).unwrap_or_default();
        calls.iter().any(|call| source.contains(call))
    }
}

/// Those that the manifest names, and those that cargo finds in the folder `benches`.
fn targets(manifest: &Table, package: &Path) -> Vec<Target> {
    let named = manifest.get("bench").and_then(Value::as_array).into_iter().flatten();
    let mut targets: Vec<Target> = named
        .filter_map(|target| {
            let name = target.get("name")?.as_str()?.to_string();
            let path = target.get("path").and_then(Value::as_str).map(|path| package.join(path));
            let flag = |key: &str| target.get(key).and_then(Value::as_bool);
            Some(Target {
                source: path.unwrap_or_else(|| usual_source(package, &name)),
                name,
                is_usual: flag("bench").unwrap_or(true),
                needs_features: target.get("required-features").is_some(),
            })
        })
        .collect();
    let automatic = manifest.get("package").and_then(|package| package.get("autobenches")?.as_bool());
    if automatic.unwrap_or(true) {
        for entry in std::fs::read_dir(package.join("benches")).into_iter().flatten().flatten() {
            let path = entry.path();
            let is_source = path.extension().is_some_and(|extension| extension == "rs");
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            if (is_source || path.join("main.rs").is_file())
                && !targets.iter().any(|target| target.name == name)
            {
                let source = usual_source(package, &name);
                targets.push(Target { name, source, is_usual: true, needs_features: false });
            }
        }
    }
    targets
}

fn usual_source(package: &Path, name: &str) -> PathBuf {
    let folder = package.join("benches");
    let file = folder.join(format!("{name}.rs"));
    if file.is_file() { file } else { folder.join(name).join("main.rs") }
}

/// The name of this process's target: cargo adds a hash to that of the program.
pub(super) fn own_name() -> Option<String> {
    let program = std::env::current_exe().ok()?;
    Some(program.file_stem()?.to_str()?.rsplit_once('-')?.0.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(line: &str) -> Option<Asked> {
        Asked::parse(&line.split_whitespace().map(String::from).collect::<Vec<_>>())
    }

    const MANIFEST: &str = r#"
[package]
name = "suite"

[[bench]]
name = "cost"

[[bench]]
name = "long"
bench = false

[[bench]]
name = "simulator"

[[bench]]
name = "wan"
path = "elsewhere.rs"
"#;

    fn package(manifest: &str) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| std::fs::write(folder.path().join(path), text).unwrap();
        std::fs::create_dir(folder.path().join("benches")).unwrap();
        write("Cargo.toml", manifest);
        let run = "fn main() { consensus_bench::bench::scenarios(&[], &suite()); }";
        for path in ["benches/cost.rs", "benches/found.rs", "benches/long.rs", "elsewhere.rs"] {
            write(path, run);
        }
        write("benches/simulator.rs", "fn main() { criterion(); }");
        write("benches/zebra.rs", "criterion_main!(benches);");
        folder
    }

    #[test]
    fn the_last_target_that_makes_a_run_is_known_by_cargos_order() {
        let folder = package(MANIFEST);
        let last = |line: &str, own: &str| asked(line)?.ends_with(own, folder.path());
        for (line, own, expected) in [
            ("cargo bench", "cost", Some(false)),
            // `wan` comes later, `zebra` is not one of ours, and `long` is not part of a plain call.
            ("cargo bench", "found", Some(false)),
            ("cargo bench", "wan", Some(true)),
            ("cargo +nightly --offline bench -p suite -- openraft", "wan", Some(true)),
            ("cargo bench --bench cost", "cost", Some(true)),
            ("cargo bench --bench=cost --bench simulator", "cost", Some(true)),
            ("cargo bench --bench cost --bench long", "cost", Some(false)),
            ("cargo bench --bench lon? --bench c*", "cost", Some(false)),
            ("cargo bench -- --bench wan", "found", Some(false)),
            ("cargo measure", "wan", None),
            ("cargo bench", "unheard_of", None),
        ] {
            assert_eq!(last(line, own), expected, "{line}: {own}");
        }
        assert!(
            asked("cargo bench --no-fail-fast").unwrap().goes_on && !asked("cargo bench").unwrap().goes_on
        );
    }

    /// What else a filter may be meant for decides whether one that matches nothing is a slip.
    #[test]
    fn other_targets_are_ours_or_somebody_elses() {
        let folder = package(MANIFEST);
        let others = |line: &str| asked(line)?.others("cost", folder.path());
        for (line, expected) in [
            ("cargo bench --bench cost", Some(Others::None)),
            ("cargo bench --bench cost --bench wan", Some(Others::Ours)),
            // `zebra` is a plain benchmark of Criterion.
            ("cargo bench", Some(Others::Unknown)),
            ("cargo bench --workspace --bench cost", Some(Others::Unknown)),
            ("cargo bench -p suite -p other --bench cost", Some(Others::Unknown)),
            ("cargo test --benches", None),
        ] {
            assert_eq!(others(line), expected, "{line}");
        }
    }

    #[test]
    fn a_target_that_may_be_passed_over_leaves_it_open() {
        let folder = package(&format!("{MANIFEST}required-features = [\"far\"]"));
        assert_eq!(asked("cargo bench").unwrap().ends_with("found", folder.path()), None);
        assert_eq!(asked("cargo bench").unwrap().ends_with("wan", folder.path()), Some(true));
        let folder = package(&MANIFEST.replace("name = \"suite\"", "autobenches = false"));
        assert_eq!(asked("cargo bench").unwrap().ends_with("found", folder.path()), None);
    }
}
