//! Lets a test say that it was skipped. Rust's test runner has no such outcome, and hides what a passing test prints.

use std::fmt::Display;
use std::io::Write;
use std::process::Command;

/// `.ci/run` sets this variable after it has installed the tools.
const ALL_INSTALLED: &str = "CONSENSUS_BENCH_TOOLS_INSTALLED";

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

/// Ends the test unless the condition holds. The condition has to report the reason.
#[macro_export]
macro_rules! unless {
    ($condition:expr) => {
        if !$condition {
            return;
        }
    };
}
