//! The tests that every adapter has to pass, of those packages that a change can break.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_data::child::run_to_end;
use serde::Serialize;

use super::{ProveError, first_error};
use crate::gate::source::cargo::flags;
use crate::gate::source::metadata::{Metadata, Package};

/// The package that has these tests.
const TESTS: &str = "protocol-conformance";
/// Packages of this program begin with it.
const ITSELF: &str = "consensus-bench";
/// A test that takes longer hangs.
const HANGS: Duration = Duration::from_secs(3 * 3_600);

/// What the tests said.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Conformance {
    /// Whose tests ran; none when the change reaches no package that has some.
    pub packages: Vec<String>,
    /// Tests that passed.
    pub passed: usize,
    /// Tests that failed.
    pub failed: Vec<FailedTest>,
    /// Files of the change that judge it themselves: tests, and this program.
    pub changed: Vec<String>,
}

/// A test that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FailedTest {
    /// Its name.
    pub name: String,
    /// The first line of why.
    pub reason: String,
}

/// What a change touches.
#[derive(Clone, Debug)]
pub(super) enum Touched {
    /// These files, as paths from the workspace.
    Files(Vec<String>),
    /// Packages that were put in place of others.
    Packages(Vec<String>),
}

/// Runs the tests of a workspace that a change can break.
pub(super) fn test(
    tree: &Path,
    target: &Path,
    touched: &Touched,
    progress: impl Fn(&str),
) -> Result<Conformance, ProveError> {
    let not_read = |printed: String| ProveError::Tests { reason: first_error(&printed) };
    let metadata = Metadata::of(tree, &["--locked"]).map_err(not_read)?;
    let packages = tested(&metadata, touched);
    let changed = judges(&metadata, touched);
    if packages.is_empty() {
        return Ok(Conformance { changed, ..Conformance::default() });
    }
    progress(&format!("conformance tests of {}", packages.join(", ")));
    let mut command = Command::new("cargo");
    command
        .current_dir(tree)
        .args(["test", "--release", "--locked", "--no-fail-fast", "--tests"])
        .args(packages.iter().flat_map(|package| ["-p", package]))
        .env("CARGO_TARGET_DIR", target)
        .env("CARGO_ENCODED_RUSTFLAGS", flags(tree));
    let ended = run_to_end(command, &[], HANGS, Path::new("cargo test"))?;
    let (printed, errors) = (String::from_utf8_lossy(&ended.output), String::from_utf8_lossy(&ended.errors));
    let Conformance { passed, failed, .. } = read(&printed);
    if !ended.status.success() && failed.is_empty() {
        return Err(ProveError::Tests { reason: first_error(&errors) });
    }
    Ok(Conformance { packages, passed, failed, changed })
}

/// Names of packages with such tests that contain what was touched, or depend on it.
fn tested(metadata: &Metadata, touched: &Touched) -> Vec<String> {
    let has_tests = |package: &&Package| package.dependencies.iter().any(|one| one.name == TESTS);
    let changed: BTreeSet<&str> = match touched {
        Touched::Packages(names) => metadata
            .packages
            .iter()
            .filter(|one| names.contains(&one.name))
            .map(|one| one.id.as_str())
            .collect(),
        Touched::Files(files) => files.iter().flat_map(|file| owners(metadata, file)).collect(),
    };
    let reaches = |package: &&Package| metadata.reachable(&package.id).iter().any(|id| changed.contains(id));
    metadata.members().filter(has_tests).filter(reaches).map(|package| package.name.clone()).collect()
}

/// The package that a file belongs to; all for what every build reads, and none for other files.
fn owners<'a>(metadata: &'a Metadata, file: &str) -> Vec<&'a str> {
    let file = metadata.workspace_root.join(file);
    let is_in = |package: &&Package| file.starts_with(package.folder());
    let depth = |package: &&Package| package.folder().components().count();
    if let Some(owner) = metadata.members().filter(is_in).max_by_key(depth) {
        return vec![&owner.id];
    }
    let of_all = ["Cargo.toml", "Cargo.lock", ".cargo"].map(|name| metadata.workspace_root.join(name));
    let is_of_all = of_all.iter().any(|one: &PathBuf| file.starts_with(one));
    metadata.members().filter(|_| is_of_all).map(|package| package.id.as_str()).collect()
}

/// Files of a change that are tests, or code of this program.
fn judges(metadata: &Metadata, touched: &Touched) -> Vec<String> {
    let Touched::Files(files) = touched else { return Vec::new() };
    let is_own = |id: &&str| {
        let name =
            metadata.packages.iter().find(|package| package.id == **id).map(|package| package.name.as_str());
        name.is_some_and(|name| name == TESTS || name.starts_with(ITSELF))
    };
    let is_test = |file: &str| Path::new(file).components().any(|part| part.as_os_str() == "tests");
    let judges = |file: &&String| match owners(metadata, file).as_slice() {
        [owner] => is_test(file) || is_own(owner),
        _ => false,
    };
    files.iter().filter(judges).cloned().collect()
}

/// What `cargo test` prints, as counts and failures.
fn read(printed: &str) -> Conformance {
    let mut found = Conformance::default();
    let mut lines = printed.lines().peekable();
    while let Some(line) = lines.next() {
        if let Some(counts) = line.strip_prefix("test result: ") {
            let passed = counts.split(". ").nth(1).and_then(|counts| counts.split(' ').next());
            found.passed += passed.and_then(|count| count.parse::<usize>().ok()).unwrap_or(0);
        } else if let Some(name) =
            line.strip_prefix("---- ").and_then(|line| line.strip_suffix(" stdout ----"))
        {
            let mut reason = None;
            while let Some(line) = lines.next_if(|line| !line.starts_with("---- ") && *line != "failures:") {
                // The line after it says what was wrong.
                let is_place = line.starts_with("thread ") && line.contains(" panicked at ");
                if !is_place && !line.trim().is_empty() && reason.is_none() {
                    reason = Some(line.trim().to_string());
                }
            }
            let reason = reason.unwrap_or_else(|| "it says no reason".into());
            found.failed.push(FailedTest { name: name.into(), reason });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRINTED: &str = "
running 3 tests
test log::commits_are_durable ... FAILED
test log::order ... ok

failures:

---- log::commits_are_durable stdout ----

thread 'log::commits_are_durable' (17) panicked at protocols/x/tests/conformance.rs:9:5:
command 17 is gone after a crash
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace


failures:
    log::commits_are_durable

test result: FAILED. 2 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.02s

running 40 tests
test result: ok. 40 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.02s
";

    #[test]
    fn a_failure_is_told_by_its_name_and_first_line() {
        let found = read(PRINTED);
        assert_eq!(found.passed, 42);
        let name = "log::commits_are_durable".to_string();
        assert_eq!(found.failed, [FailedTest { name, reason: "command 17 is gone after a crash".into() }]);
    }

    /// An adapter with such tests, its library, the suite that has both, and a package that is beside them.
    fn workspace() -> Metadata {
        let package = |name: &str, tests: bool| {
            let dependencies = if tests {
                serde_json::json!([{ "name": TESTS, "req": "*" }])
            } else {
                serde_json::json!([])
            };
            serde_json::json!({ "id": name, "name": name, "version": "1.0.0", "source": null, "dependencies": dependencies,
                "manifest_path": format!("/w/{name}/Cargo.toml") })
        };
        let node = |id: &str, on: &[&str]| serde_json::json!({ "id": id, "dependencies": on });
        let text = serde_json::json!({
            "packages": [package("adapter", true), package("library", false), package("suite", false), package("other", true),
                package("consensus-bench", false)],
            "workspace_root": "/w",
            "workspace_members": ["adapter", "library", "suite", "other", "consensus-bench"],
            "resolve": { "nodes": [node("adapter", &["library"]), node("library", &[]), node("suite", &["adapter", "other"]),
                node("other", &[]), node("consensus-bench", &[])] },
        });
        serde_json::from_value(text).unwrap()
    }

    #[test]
    fn tests_run_of_all_that_a_change_can_break() {
        let of = |file: &str| tested(&workspace(), &Touched::Files(vec![file.into()])).join(" ");
        assert_eq!(of("adapter/src/lib.rs"), "adapter");
        assert_eq!(of("library/src/lib.rs"), "adapter");
        assert_eq!(of("suite/src/main.rs"), "");
        assert_eq!(of("docs/a.md"), "");
        assert_eq!(of("Cargo.lock"), "adapter other");
        assert_eq!(tested(&workspace(), &Touched::Packages(vec!["library".into()])), ["adapter"]);
    }

    #[test]
    fn a_change_that_edits_its_judges_says_so() {
        let files = [
            "adapter/tests/conformance.rs",
            "adapter/src/lib.rs",
            "consensus-bench/src/lib.rs",
            "Cargo.toml",
        ];
        let changed = judges(&workspace(), &Touched::Files(files.map(String::from).into()));
        assert_eq!(changed, ["adapter/tests/conformance.rs", "consensus-bench/src/lib.rs"]);
    }
}
