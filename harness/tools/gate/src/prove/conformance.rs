//! Runs the conformance tests of the packages that a change can break.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus_bench_compare::verdict::{Fact, Finding, Tier, TierReport, VerdictEffect};
use consensus_bench_process::child::run_for_answer;
use serde::Serialize;

use super::{ProveError, first_error};
use crate::source::cargo::optimised_command;
use crate::source::metadata::{Metadata, Package};

/// The package that has these tests.
const CONFORMANCE_PACKAGE: &str = "protocol-conformance";
/// The prefix of this program's package names.
const HARNESS_PACKAGE_PREFIX: &str = "consensus-bench";
/// The timeout for the tests.
const TEST_TIMEOUT: Duration = Duration::from_secs(3 * 3_600);

/// The results of the conformance tests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Conformance {
    /// The packages whose tests ran.
    pub packages: Vec<String>,
    /// The number of tests that passed.
    pub passed: usize,
    /// Tests that failed.
    pub failed: Vec<FailedTest>,
    /// The changed files that take part in judging the change: tests, and the code of this program.
    pub changed: Vec<String>,
}

/// A test that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FailedTest {
    /// Its name.
    pub name: String,
    /// The first line of the failure message.
    pub reason: String,
}

impl Conformance {
    /// Returns the failed tests as violations of a protocol.
    pub(super) fn report(&self, protocol: &str) -> TierReport {
        let violation = |test: &FailedTest| {
            let row = format!("conformance/{protocol}/{}", test.name);
            Finding::new(row, Fact::Violation(None), VerdictEffect::Block).because(&test.reason)
        };
        TierReport { findings: self.failed.iter().map(violation).collect(), ..TierReport::new(Tier::Safety) }
    }
}

/// The files or packages that a change touches.
#[derive(Clone, Debug)]
pub(super) enum Touched {
    /// These files, as paths from the top of the repository.
    Files { files: Vec<String>, top: PathBuf },
    /// The patched packages.
    Packages(Vec<String>),
}

/// Finds the tests of a workspace that a change can break, without running them.
pub(super) fn find(tree: &Path, touched: &Touched) -> Result<Conformance, ProveError> {
    let not_read = |printed: String| ProveError::Tests { reason: first_error(&printed) };
    let metadata = Metadata::read(tree, &["--locked"]).map_err(not_read)?;
    let packages = packages_to_test(&metadata, touched);
    if packages.is_empty() {
        let reason = format!(
            "no package of the workspace depends on `{CONFORMANCE_PACKAGE}`; docs/guides/adapters.md explains how to \
             add the tests"
        );
        return Err(ProveError::Tests { reason });
    }
    Ok(Conformance { packages, changed: changed_judging_files(&metadata, touched), ..Conformance::default() })
}

/// Runs the tests that were found.
pub(super) fn run(
    found: Conformance,
    tree: &Path,
    target: &Path,
    progress: impl Fn(&str),
) -> Result<Conformance, ProveError> {
    let packages = found.packages.join(", ");
    progress(&format!("conformance tests of {packages}"));
    let Conformance { passed, failed, .. } = cargo_test(&found.packages, &[], tree, target)?;
    if passed == 0 && failed.is_empty() {
        let reason =
            format!("{packages} has no tests: call `protocol_conformance::run` in tests/conformance.rs");
        return Err(ProveError::Tests { reason });
    }
    Ok(Conformance { passed, failed, ..found })
}

/// Returns the first of the head's failed tests that also fails in `tree`.
pub(super) fn first_shared_failure(
    head: &Conformance,
    tree: &Path,
    target: &Path,
    progress: impl Fn(&str),
) -> Option<FailedTest> {
    head.failed.first()?;
    progress("running the failed tests on the base");
    let names: Vec<_> = head.failed.iter().map(|test| test.name.as_str()).collect();
    cargo_test(&head.packages, &names, tree, target).ok()?.failed.into_iter().next()
}

/// Runs the named tests, or all tests if `names` is empty.
fn cargo_test(
    packages: &[String],
    names: &[&str],
    tree: &Path,
    target: &Path,
) -> Result<Conformance, ProveError> {
    let mut command = optimised_command("test", tree, target);
    command.args(["--no-fail-fast", "--tests"]).args(packages.iter().flat_map(|package| ["-p", package]));
    command.args(["--", "--exact"]).args(names);
    let ended = run_for_answer(command, &[], TEST_TIMEOUT, Path::new("cargo test"))?;
    let found = parse_test_output(&String::from_utf8_lossy(&ended.stdout));
    if !ended.status.success() && found.failed.is_empty() {
        let error = first_error(&ended.stderr.text());
        return Err(ProveError::Tests { reason: format!("{error}; `cargo test` shows the full output") });
    }
    Ok(found)
}

/// Returns the packages with conformance tests that contain or depend on the touched code. If there are none, the
/// change is in a place unknown to cargo, and all such packages are tested.
fn packages_to_test(metadata: &Metadata, touched: &Touched) -> Vec<String> {
    let has_tests =
        |package: &&Package| package.dependencies.iter().any(|one| one.name == CONFORMANCE_PACKAGE);
    let changed: BTreeSet<&str> = match touched {
        Touched::Packages(names) => metadata
            .packages
            .iter()
            .filter(|one| names.contains(&one.name))
            .map(|one| one.id.as_str())
            .collect(),
        Touched::Files { files, top } => {
            files.iter().flat_map(|file| owning_packages(metadata, &top.join(file))).collect()
        }
    };
    // Don't follow dependencies through an adapter. Its own tests cover the change, and a suite of other adapters takes
    // minutes to build.
    let adapters: Vec<_> = metadata.members().filter(has_tests).map(|package| package.id.as_str()).collect();
    let reaches =
        |package: &&Package| metadata.reachable(&package.id, &adapters).iter().any(|id| changed.contains(id));
    let (reached, others): (Vec<_>, Vec<_>) = metadata.members().filter(has_tests).partition(reaches);
    (if reached.is_empty() { others } else { reached }).iter().map(|package| package.name.clone()).collect()
}

/// Returns the local package that a file belongs to. A file that every build reads belongs to all members, and any
/// other file to none.
fn owning_packages<'a>(metadata: &'a Metadata, file: &Path) -> Vec<&'a str> {
    let of_all = ["Cargo.toml", "Cargo.lock", ".cargo"].map(|name| metadata.workspace_root.join(name));
    if of_all.iter().any(|one| file.starts_with(one)) {
        return metadata.members().map(|package| package.id.as_str()).collect();
    }
    let is_in = |package: &&Package| package.source.is_none() && file.starts_with(package.folder());
    let depth = |package: &&Package| package.folder().components().count();
    Vec::from_iter(metadata.packages.iter().filter(is_in).max_by_key(depth).map(|owner| owner.id.as_str()))
}

/// Returns the changed files that are tests or code of this program.
fn changed_judging_files(metadata: &Metadata, touched: &Touched) -> Vec<String> {
    let Touched::Files { files, top } = touched else { return Vec::new() };
    let is_own = |id: &&str| {
        let name =
            metadata.packages.iter().find(|package| package.id == **id).map(|package| package.name.as_str());
        name.is_some_and(|name| name == CONFORMANCE_PACKAGE || name.starts_with(HARNESS_PACKAGE_PREFIX))
    };
    let is_test = |file: &str| Path::new(file).components().any(|part| part.as_os_str() == "tests");
    let judges = |file: &&String| match owning_packages(metadata, &top.join(file)).as_slice() {
        [owner] => is_test(file) || is_own(owner),
        _ => false,
    };
    files.iter().filter(judges).cloned().collect()
}

/// Parses the output of `cargo test` into the number of passed tests and the failures.
fn parse_test_output(printed: &str) -> Conformance {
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
            let ends_message = |line: &str| {
                line.starts_with("---- ") || line.starts_with("test result: ") || line == "failures:"
            };
            while let Some(line) = lines.next_if(|line| !ends_message(line)) {
                // The message is on the line after the panic's location.
                let is_place = line.starts_with("thread ") && line.contains(" panicked at ");
                if !is_place && !line.trim().is_empty() && reason.is_none() {
                    reason = Some(line.trim().to_string());
                }
            }
            let reason = reason.unwrap_or_else(|| "it printed no error message".into());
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
    fn failed_test_is_reported_with_name_and_first_line() {
        let found = parse_test_output(PRINTED);
        assert_eq!(found.passed, 42);
        let name = "log::commits_are_durable".to_string();
        assert_eq!(found.failed, [FailedTest { name, reason: "command 17 is gone after a crash".into() }]);
    }

    #[test]
    fn output_of_the_conformance_runner_is_read_and_untried_checks_do_not_count() {
        let of_runner = "
running 6 tests
test toy::reads ... ignored, not tried: it does not support reads

---- toy::commits stdout ----
command 7 is gone
To repeat it: cargo test toy::commits

test result: FAILED. 4 passed; 1 failed; 1 ignored; 0 measured; 0 filtered out
";
        let found = parse_test_output(&format!("{of_runner}{PRINTED}"));
        assert_eq!((found.passed, found.failed.len()), (46, 2));
        assert_eq!(
            found.failed[0],
            FailedTest { name: "toy::commits".into(), reason: "command 7 is gone".into() }
        );
    }

    /// Returns a workspace with an adapter that has conformance tests, its library outside the workspace, a second
    /// adapter that uses the first, and a suite with both adapters.
    fn workspace() -> Metadata {
        let package = |name: &str, tests: bool| {
            let dependencies = if tests {
                serde_json::json!([{ "name": CONFORMANCE_PACKAGE, "req": "*" }])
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
            "workspace_members": ["adapter", "suite", "other", "consensus-bench"],
            "resolve": { "nodes": [node("adapter", &["library"]), node("library", &[]), node("suite", &["adapter", "other"]),
                node("other", &["adapter"]), node("consensus-bench", &[])] },
        });
        serde_json::from_value(text).unwrap()
    }

    #[test]
    fn packages_that_a_change_can_break_are_tested() {
        let of = |file: &str| {
            packages_to_test(&workspace(), &Touched::Files { files: vec![file.into()], top: "/w".into() })
                .join(" ")
        };
        assert_eq!(of("adapter/src/lib.rs"), "adapter");
        assert_eq!(of("library/src/lib.rs"), "adapter");
        assert_eq!(of("suite/src/main.rs"), "adapter other");
        assert_eq!(of("included.in"), "adapter other");
        assert_eq!(of("Cargo.lock"), "adapter other");
        assert_eq!(packages_to_test(&workspace(), &Touched::Packages(vec!["library".into()])), ["adapter"]);
    }

    #[test]
    fn edits_to_tests_and_harness_are_reported() {
        let files = [
            "adapter/tests/conformance.rs",
            "adapter/src/lib.rs",
            "consensus-bench/src/lib.rs",
            "Cargo.toml",
        ];
        let changed = changed_judging_files(
            &workspace(),
            &Touched::Files { files: files.map(String::from).into(), top: "/w".into() },
        );
        assert_eq!(changed, ["adapter/tests/conformance.rs", "consensus-bench/src/lib.rs"]);
    }
}
