//! What people read: standard output that may go away, for `consensus-bench list | head` must not end a run, and
//! words of a file in an error of one line.

use std::fmt::Arguments;
use std::io::{Stdout, Write};
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde::{Deserialize, Deserializer};

use crate::named_manifests;

/// Whether a command was asked to write a file to standard output.
static HOLDS_A_FILE: AtomicBool = AtomicBool::new(false);

/// Writes a line to standard output, or to standard error once the other holds a file. A line that nothing
/// reads any more is dropped.
pub fn line(text: Arguments<'_>) {
    let write = |output: &mut dyn Write| output.write_fmt(text).and_then(|()| output.write_all(b"\n"));
    let written = match HOLDS_A_FILE.load(Relaxed) {
        true => write(&mut std::io::stderr().lock()),
        false => write(&mut std::io::stdout().lock()),
    };
    if let Some(error) = written.err().filter(|error| error.kind() != std::io::ErrorKind::BrokenPipe) {
        LOST.get_or_init(|| error.to_string());
    }
}

static LOST: OnceLock<String> = OnceLock::new();

/// Returns the reason why a line could not be written although it had a reader, such as a full disk.
pub fn why_lost() -> Option<&'static str> {
    LOST.get().map(String::as_str)
}

/// Standard output for a file alone: nothing that is said may be in it.
pub(crate) fn for_a_file() -> Stdout {
    HOLDS_A_FILE.store(true, Relaxed);
    std::io::stdout()
}

/// How people call the command line of this suite, when not as usual.
static COMMAND: OnceLock<&str> = OnceLock::new();
const USUAL_COMMAND: &str = "cargo consensus-bench ";

/// Has hints name another command than `cargo consensus-bench`. Call it first thing in `main`.
pub fn use_command(command: &'static str) {
    COMMAND.set(command).ok();
}

/// A hint with the command that this suite is called by.
pub fn with_own_command(hint: impl Into<String>) -> String {
    let hint = hint.into();
    if !hint.contains(USUAL_COMMAND) {
        return hint;
    }
    let called = std::env::args().next().unwrap_or_default();
    let own = COMMAND.get().copied().unwrap_or(USUAL_COMMAND.trim_end());
    let here = std::env::current_dir().unwrap_or_default();
    let hint = named_manifests::in_commands(&hint, USUAL_COMMAND, &named_manifests::all());
    hint_for(&called, own, knows(&here, own), hint)
}

/// A program that was called by its mere name is installed, and can be called so again. `own` is what cargo calls it, where
/// it knows it; elsewhere its path is what there is. Bench targets are no such program.
fn hint_for(called: &str, own: &str, cargo_knows_it: bool, hint: String) -> String {
    let is_installed = !called.contains(std::path::is_separator);
    let is_target = Path::new(called).parent().is_some_and(|folder| folder.ends_with("deps"));
    let command = match called {
        "" => own,
        _ if is_installed || !(cargo_knows_it || is_target) => called,
        _ => own,
    };
    hint.replace(USUAL_COMMAND, &format!("{command} "))
}

/// Whether cargo has an alias for a command in a folder, as `cargo consensus-bench` is one.
fn knows(here: &Path, command: &str) -> bool {
    let Some(alias) = command.strip_prefix("cargo ") else { return true };
    let is_in = |folder: &Path| {
        let settings = std::fs::read_to_string(folder.join(".cargo/config.toml")).ok()?;
        settings.parse::<toml::Table>().ok()?.get("alias")?.get(alias).map(drop)
    };
    here.ancestors().any(|folder| is_in(folder).is_some())
}

/// Characters of a value that an error repeats, at most.
const SHOWN_CHARACTERS: usize = 40;
/// The same of a quotation.
const QUOTED_CHARACTERS: usize = 120;

/// Text on one line, whatever it is made of: a message of a parser repeats keys of its file.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if is_unseen(c) { ' ' } else { c }).collect()
}

/// Reads a text of a file as people may see it: for descriptions, which many tables and pages show.
pub(crate) fn read_printable<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    String::deserialize(deserializer).map(|text| printable(&text))
}

/// Whether a character moves a cursor, breaks a line, turns the direction of writing, or is not one at all.
pub fn is_unseen(c: char) -> bool {
    let is_direction =
        matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_break = matches!(c, '\u{2028}' | '\u{2029}');
    let is_no_character = matches!(c, '\u{fdd0}'..='\u{fdef}') || u32::from(c) & 0xfffe == 0xfffe;
    c.is_control() || is_direction || is_break || is_no_character
}

/// A value of a file as far as an error repeats it, on one line whatever it is made of.
pub(crate) fn shown(value: &str) -> String {
    let mut shown: String = value.chars().take(SHOWN_CHARACTERS).flat_map(char::escape_debug).collect();
    if value.chars().nth(SHOWN_CHARACTERS).is_some() {
        shown.push('…');
    }
    shown
}

/// A stranger's text within a sentence of ours: in quotation marks that it can't close, without the backticks in which we write
/// commands, and no longer than a line.
pub fn quoted(text: &str) -> String {
    let harmless = |c: char| if matches!(c, '"' | '`' | '“' | '”') { '\'' } else { c };
    let kept: String = printable(text).chars().take(QUOTED_CHARACTERS).map(harmless).collect();
    format!("\"{kept}{}\"", if text.chars().nth(QUOTED_CHARACTERS).is_some() { "…" } else { "" })
}

/// An argument of a command as a shell takes it.
pub fn as_typed(argument: &str) -> String {
    let plain = argument.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=,:~^@".contains(c));
    if plain { argument.into() } else { format!("'{}'", argument.replace('\'', "'\\''")) }
}

/// Text for a cell of a CSV file. Spreadsheets take a cell that begins with one of these signs for a formula, unless an apostrophe
/// stands in front. Numbers do not need it, and would no longer be numbers.
pub fn for_spreadsheets(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula || text.starts_with(['\t', '\r', '\n']) { format!("'{text}") } else { text.into() }
}

/// `println!` for a reader that may go away.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => { $crate::output::line(format_args!($($text)*)) };
}

pub use crate::say;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_shell_would_change_is_quoted() {
        assert_eq!(as_typed("--patch"), "--patch");
        assert_eq!(as_typed("raft=../it's mine"), "'raft=../it'\\''s mine'");
    }

    #[test]
    fn hints_have_the_command_that_was_called() {
        let usual = "cargo consensus-bench";
        let hint =
            |called, own, known| hint_for(called, own, known, "`cargo consensus-bench run` makes one".into());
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
    fn cargo_knows_a_command_where_a_folder_above_gives_it_an_alias() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("package");
        std::fs::create_dir_all(folder.path().join(".cargo")).unwrap();
        std::fs::create_dir(&inner).unwrap();
        assert!(!knows(&inner, "cargo my-suite"));
        std::fs::write(folder.path().join(".cargo/config.toml"), "[alias] # ours\nmy-suite = \"run --\"\n")
            .unwrap();
        assert!(knows(&inner, "cargo my-suite") && !knows(&inner, "cargo other-suite"));
    }

    #[test]
    fn text_is_no_formula_in_a_spreadsheet() {
        for formula in ["=1+1", "+1", "-A1", "@SUM(A1)", " =1", "\t1", "＝1"] {
            assert_eq!(for_spreadsheets(formula), format!("'{formula}"));
        }
        assert_eq!(["raft-rs", ""].map(for_spreadsheets), ["raft-rs", ""]);
    }

    #[test]
    fn words_of_a_file_stay_on_their_line() {
        assert_eq!(printable("a\nb\u{1b}[2Jc\u{202e}d"), "a b [2Jc d");
        assert_eq!(shown("a\nb"), "a\\nb");
        assert_eq!(shown(&"x".repeat(SHOWN_CHARACTERS)), "x".repeat(SHOWN_CHARACTERS));
        assert_eq!(shown(&"ä".repeat(1_000)), format!("{}…", "ä".repeat(SHOWN_CHARACTERS)));
    }
}
