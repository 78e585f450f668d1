//! Output for users. Writes to standard output tolerate a closed pipe, so that `consensus-bench list | head` does not
//! end a run.

mod streams;

use std::path::Path;
use std::sync::OnceLock;

use crate::caller::is_unit_of_cargo;
use crate::named_manifests;

pub use protocol_core::notices::Stream;
pub(crate) use streams::divert_unwritten;
pub use streams::{check_stdout, has_failed, line, report_error, write_stderr, write_stdout};

/// The command that starts this suite, if it differs from the default.
static COMMAND: OnceLock<&str> = OnceLock::new();
static BUILD_COMMAND: OnceLock<String> = OnceLock::new();
const DEFAULT_COMMAND: &str = "cargo consensus-bench ";

/// Sets the command that hints show instead of `cargo consensus-bench`. Call this at the start of `main`.
pub fn use_command(command: &'static str) {
    COMMAND.set(command).ok();
}

/// Sets the command that hints show, however this program was called. It is for a build that the usual command does not make.
pub fn use_build_command(command: String) {
    BUILD_COMMAND.set(command).ok();
}

/// Rewrites a hint to use the command that starts this suite.
pub fn with_own_command(hint: impl Into<String>) -> String {
    let hint = hint.into();
    if !hint.contains(DEFAULT_COMMAND) {
        return hint;
    }
    let called = std::env::args().next().unwrap_or_default();
    let own = COMMAND.get().copied().unwrap_or(DEFAULT_COMMAND.trim_end());
    let here = std::env::current_dir().unwrap_or_default();
    let hint = named_manifests::substitute_paths(&hint, DEFAULT_COMMAND, &named_manifests::all());
    match BUILD_COMMAND.get() {
        Some(command) => hint.replace(DEFAULT_COMMAND, &format!("{command} ")),
        None => substitute_command(&called, own, is_known_command(&here, own), hint),
    }
}

/// Returns ` --file PATH` if this process was given a scenario file, for a hint that names one of its scenarios.
pub fn own_file_flag() -> String {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into()).collect();
    let after_flag = words.windows(2).find(|pair| pair[0] == "--file").map(|pair| pair[1].as_str());
    let path = after_flag.or_else(|| words.iter().find_map(|word| word.strip_prefix("--file=")));
    let is_plain = |path: &str| path.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    match path {
        Some(path) if is_plain(path) => format!(" --file {path}"),
        Some(_) => " --file FILE".into(),
        None => String::new(),
    }
}

/// Chooses the command for a hint. A program that was called by its bare name is installed, so that name is used.
/// Otherwise the cargo command `own` is used if cargo knows it, and the program's path if not. Bench targets always use
/// `own`.
fn substitute_command(called: &str, own: &str, cargo_knows_it: bool, hint: String) -> String {
    let is_installed = !called.contains(std::path::is_separator);
    let is_target = is_unit_of_cargo(Path::new(called));
    let command = match called {
        "" => own,
        _ if is_installed || !(cargo_knows_it || is_target) => called,
        _ => own,
    };
    hint.replace(DEFAULT_COMMAND, &format!("{command} "))
}

/// Returns whether a command such as `cargo consensus-bench` has a cargo alias in the folder `here`. Commands that do
/// not use cargo always count as known.
fn is_known_command(here: &Path, command: &str) -> bool {
    let Some(alias) = command.strip_prefix("cargo ") else { return true };
    let is_in = |folder: &Path| {
        let settings = std::fs::read_to_string(folder.join(".cargo/config.toml")).ok()?;
        settings.parse::<toml::Table>().ok()?.get("alias")?.get(alias).map(drop)
    };
    here.ancestors().any(|folder| is_in(folder).is_some())
}

/// Prints like `println!`, but tolerates a closed pipe.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => { $crate::output::line(format_args!($($text)*)) };
}

/// Prints like `eprintln!`, but does not panic if standard error is closed or full.
#[macro_export]
macro_rules! note {
    ($($text:tt)*) => { $crate::output::write_stderr((format!($($text)*) + "\n").as_bytes()) };
}

pub use crate::{note, say};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_have_the_command_that_was_called() {
        let usual = "cargo consensus-bench";
        let hint = |called, own, known| {
            substitute_command(called, own, known, "`cargo consensus-bench run` makes one".into())
        };
        assert_eq!(
            hint("target/release/consensus-bench", usual, true),
            "`cargo consensus-bench run` makes one"
        );
        assert_eq!(hint("/t/suite", "cargo my-suite", true), "`cargo my-suite run` makes one");
        assert_eq!(hint("consensus-bench", "cargo my-suite", true), "`consensus-bench run` makes one");
        assert_eq!(hint("./consensus-bench", usual, false), "`./consensus-bench run` makes one");
        for target in ["/t/deps/high_load-0123456789abcdef", "/t/build/suite/0123456789abcdef/out/high_load"]
        {
            assert_eq!(hint(target, usual, false), "`cargo consensus-bench run` makes one");
        }
    }

    #[test]
    fn cargo_alias_is_found_in_a_parent_folder() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("package");
        std::fs::create_dir_all(folder.path().join(".cargo")).unwrap();
        std::fs::create_dir(&inner).unwrap();
        assert!(!is_known_command(&inner, "cargo my-suite"));
        std::fs::write(folder.path().join(".cargo/config.toml"), "[alias] # ours\nmy-suite = \"run --\"\n")
            .unwrap();
        assert!(is_known_command(&inner, "cargo my-suite") && !is_known_command(&inner, "cargo other-suite"));
    }
}
