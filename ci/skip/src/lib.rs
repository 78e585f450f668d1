//! Lets a test skip cases of a sweep, or say that it was skipped. Rust's test runner has no such outcome, and hides what a
//! passing test prints.

use std::fmt::Display;
use std::io::Write;
use std::process::Command;

/// `.ci/run` sets this variable after it has installed the tools.
const ALL_INSTALLED: &str = "CONSENSUS_BENCH_TOOLS_INSTALLED";
/// `ci/nightly` sets this variable, to run every case of a sweep.
const ALL_CASES: &str = "CONSENSUS_BENCH_ALL_CASES";

/// Reports a test that is skipped for a reason that `ci/install` can't remove, such as missing privileges.
pub fn unavailable(why: impl Display) {
    let thread = std::thread::current();
    writeln!(std::io::stderr(), "skipped: {}: {why}", thread.name().unwrap_or("a test")).ok();
}

/// Reports a test that is skipped because a tool is missing that `ci/install` installs.
///
/// # Panics
/// In `.ci/run`, which has installed the tool.
pub fn not_installed(what: impl Display) {
    assert!(std::env::var_os(ALL_INSTALLED).is_none(), "`ci/install` should have installed this: {what}");
    unavailable(what);
}

/// Returns whether a shell command succeeds.
pub fn succeeds(command: &str) -> bool {
    Command::new("sh").args(["-c", command]).output().is_ok_and(|output| output.status.success())
}

/// Returns whether a shell command succeeds, and otherwise reports Debian's `packages` as [`not_installed`].
pub fn has(command: &str, packages: &str) -> bool {
    let works = succeeds(command);
    if !works {
        not_installed(format_args!("`apt install {packages}` installs what it needs"));
    }
    works
}

/// Returns whether Python is installed, like [`has`].
pub fn has_python() -> bool {
    has("python3 --version", "python3")
}

/// Returns whether strace is installed, like [`has`].
pub fn has_strace() -> bool {
    has("strace -V", "strace")
}

/// Returns the first case of a sweep and every `step`th after it, or all cases in `ci/nightly`.
pub fn thinned<T>(cases: impl IntoIterator<Item = T>, step: usize) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(if std::env::var_os(ALL_CASES).is_some() { 1 } else { step })
}

/// Returns whether a target with `harness = false` is to run its one test, which has this name. It obeys the standard runner's
/// filters, and answers `--list`, with which nextest finds tests.
pub fn is_selected(name: &str) -> bool {
    let mut arguments = std::env::args().skip(1);
    let mut flags = Vec::new();
    let mut filters = Vec::new();
    let mut skipped = Vec::new();
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--skip" => skipped.extend(arguments.next()),
            "--format" | "--color" | "--test-threads" => drop(arguments.next()),
            flag if flag.starts_with('-') => flags.push(argument),
            _ => filters.push(argument),
        }
    }
    let has = |flag: &str| flags.iter().any(|given| given == flag);
    let matches = |text: &String| if has("--exact") { name == text } else { name.contains(text) };
    let is_named = (filters.is_empty() || filters.iter().any(matches)) && !skipped.iter().any(matches);
    let is_wanted = is_named && !has("--ignored") && !has("--bench");
    if is_wanted && has("--list") {
        println!("{name}: test");
    }
    is_wanted && !has("--list")
}

/// Ends the test unless the condition holds. The condition has to report the reason.
#[macro_export]
macro_rules! unless {
    ($condition:expr) => {
        if !$condition {
            return;
        }
    };
}
