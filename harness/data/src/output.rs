//! Output for users. Writes to standard output tolerate a closed pipe, so that `consensus-bench list | head` does not
//! end a run. Text from files is sanitised for one-line error messages.

mod streams;

use std::path::Path;
use std::sync::OnceLock;

use serde::{Deserialize, Deserializer};

use crate::named_manifests;

pub use protocol_core::notices::Stream;
pub use streams::{check_stdout, has_failed, line, report_error, write_stderr, write_stdout};
pub(crate) use streams::{divert_unwritten, reserve_stdout};

/// The command that starts this suite, if it differs from the default.
static COMMAND: OnceLock<&str> = OnceLock::new();
const DEFAULT_COMMAND: &str = "cargo consensus-bench ";

/// Sets the command that hints show instead of `cargo consensus-bench`. Call this at the start of `main`.
pub fn use_command(command: &'static str) {
    COMMAND.set(command).ok();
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
    substitute_command(&called, own, is_known_command(&here, own), hint)
}

/// Chooses the command for a hint. A program that was called by its bare name is installed, so that name is used.
/// Otherwise the cargo command `own` is used if cargo knows it, and the program's path if not. Bench targets always use
/// `own`.
fn substitute_command(called: &str, own: &str, cargo_knows_it: bool, hint: String) -> String {
    let is_installed = !called.contains(std::path::is_separator);
    let is_target = Path::new(called).parent().is_some_and(|folder| folder.ends_with("deps"));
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

/// The maximum number of characters of a value that an error message shows.
const MAX_VALUE_CHARACTERS: usize = 40;
/// The maximum number of characters of a quotation.
const MAX_QUOTED_CHARACTERS: usize = 120;

/// Replaces unprintable characters with spaces, so that the text fits on one line. Parser messages need this, because
/// they quote keys from the file.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if is_unseen(c) { ' ' } else { c }).collect()
}

/// Deserializes a string and makes it printable. It is used for descriptions, which many tables and pages show.
pub fn read_printable<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    String::deserialize(deserializer).map(|text| printable(&text))
}

/// Returns whether `c` is a control character, a line break, a change of writing direction, or a Unicode noncharacter.
pub fn is_unseen(c: char) -> bool {
    let is_direction =
        matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_break = matches!(c, '\u{2028}' | '\u{2029}');
    let is_no_character = matches!(c, '\u{fdd0}'..='\u{fdef}') || u32::from(c) & 0xfffe == 0xfffe;
    c.is_control() || is_direction || is_break || is_no_character
}

/// Escapes and truncates a value from a file for a one-line error message.
pub(crate) fn escape_value(value: &str) -> String {
    let mut shown: String = value.chars().take(MAX_VALUE_CHARACTERS).flat_map(char::escape_debug).collect();
    if value.chars().nth(MAX_VALUE_CHARACTERS).is_some() {
        shown.push('…');
    }
    shown
}

/// Quotes untrusted text for use in a message. The text can't close the quotation marks, loses the backticks that mark
/// commands, and is truncated to one line.
pub fn quoted(text: &str) -> String {
    let harmless = |c: char| if matches!(c, '"' | '`' | '“' | '”') { '\'' } else { c };
    let kept: String = printable(text).chars().take(MAX_QUOTED_CHARACTERS).map(harmless).collect();
    format!("\"{kept}{}\"", if text.chars().nth(MAX_QUOTED_CHARACTERS).is_some() { "…" } else { "" })
}

/// Quotes a command argument for the shell, if necessary.
pub fn as_typed(argument: &str) -> String {
    let plain = argument.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=,:~^@".contains(c));
    if plain { argument.into() } else { format!("'{}'", argument.replace('\'', "'\\''")) }
}

/// Escapes text for a CSV cell. Spreadsheets treat a cell that begins with one of these characters as a formula, unless
/// an apostrophe precedes it. Do not use this for numbers, which it would turn into text.
pub fn for_spreadsheets(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula || text.starts_with(['\t', '\r', '\n']) { format!("'{text}") } else { text.into() }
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
    fn shell_metacharacters_are_quoted() {
        assert_eq!(as_typed("--patch"), "--patch");
        assert_eq!(as_typed("raft=../it's mine"), "'raft=../it'\\''s mine'");
    }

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
        assert_eq!(hint("/t/deps/high_load-1f", usual, false), "`cargo consensus-bench run` makes one");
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

    #[test]
    fn spreadsheet_formulas_are_escaped() {
        for formula in ["=1+1", "+1", "-A1", "@SUM(A1)", " =1", "\t1", "＝1"] {
            assert_eq!(for_spreadsheets(formula), format!("'{formula}"));
        }
        assert_eq!(["raft-rs", ""].map(for_spreadsheets), ["raft-rs", ""]);
    }

    #[test]
    fn text_from_files_is_sanitised_to_one_line() {
        assert_eq!(printable("a\nb\u{1b}[2Jc\u{202e}d"), "a b [2Jc d");
        assert_eq!(escape_value("a\nb"), "a\\nb");
        assert_eq!(escape_value(&"x".repeat(MAX_VALUE_CHARACTERS)), "x".repeat(MAX_VALUE_CHARACTERS));
        assert_eq!(escape_value(&"ä".repeat(1_000)), format!("{}…", "ä".repeat(MAX_VALUE_CHARACTERS)));
    }
}
