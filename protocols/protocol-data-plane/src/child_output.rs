//! Summarises the output of a child process as plain text, in bounded memory.
//!
//! The cause of a failure often precedes a long stack dump or a flood of other lines. Errors are therefore noted as they
//! pass, and only the start and the end of the output are kept. This runs while servers are measured, so most lines are
//! dismissed without being decoded.

use std::fmt;

use crate::error_messages::{extract_message, find_known_cause, strip_escapes, to_single_line};

/// The number of bytes kept from the start of the output.
const HEAD_BYTES: usize = 16 << 10;
/// The number of bytes kept from the end of the output.
const TAIL_BYTES: usize = 64 << 10;
/// Longer lines are searched for errors in pieces of this size.
const MAX_LINE_BYTES: usize = 8 << 10;
const LAST_LINES: usize = 5;
/// The words before output that is a single line.
const ONLY_LINE: &str = "it printed: ";
/// The phrases with which runtimes report a crash. They may follow other output that has not ended its line.
const CRASH_PHRASES: [&str; 5] =
    ["panic: ", " panicked at ", "Exception in thread ", "terminate called ", ": Assertion "];

/// The output of a child process. It is displayed as one line: `first error: …; last lines: … | …`.
#[derive(Clone, Debug, Default)]
pub struct ChildOutput {
    head: Vec<u8>,
    /// The latest bytes after `head`.
    tail: Vec<u8>,
    /// Whether bytes between `head` and `tail` were dropped.
    has_gap: bool,
    /// The line that has not ended yet.
    line: Vec<u8>,
    errors: FirstErrors,
}

impl ChildOutput {
    /// Adds the next bytes of the output.
    pub fn push(&mut self, bytes: &[u8]) {
        let (for_head, for_tail) = bytes.split_at(bytes.len().min(HEAD_BYTES - self.head.len()));
        self.head.extend_from_slice(for_head);
        self.tail.extend_from_slice(for_tail);
        if self.tail.len() > 2 * TAIL_BYTES {
            self.tail.drain(..self.tail.len() - TAIL_BYTES);
            self.has_gap = true;
        }
        for piece in bytes.chunks(MAX_LINE_BYTES) {
            if self.errors.crash.is_some() {
                return;
            }
            self.line.extend_from_slice(piece);
            let unended = self.line.iter().rev().position(|&byte| byte == b'\n');
            let unended =
                unended.unwrap_or(if self.line.len() < MAX_LINE_BYTES { self.line.len() } else { 0 });
            let ended = self.line.len() - unended;
            self.errors.search(&self.line[..ended]);
            self.line.drain(..ended);
        }
    }

    /// Returns the start and the end of the output, without escape sequences. Short output is complete.
    pub fn text(&self) -> String {
        let gap: &[u8] = if self.has_gap { "…\n…".as_bytes() } else { b"" };
        strip_escapes(&String::from_utf8_lossy(&[&self.head, gap, &self.tail].concat()))
    }

    /// Returns the first line that reports an error. For a Python traceback, this is its last line.
    pub fn first_error(&self) -> Option<String> {
        self.errors().into_iter().next()
    }

    /// Returns the first line that reports a crash, such as a panic. Earlier errors may have been harmless.
    pub fn first_crash(&self) -> Option<String> {
        let found = self.first_errors();
        found.crash.or(found.unfinished)
    }

    /// Returns the last few lines that are not empty, each shortened. A line that is repeated counts once.
    pub fn last_lines(&self) -> Vec<String> {
        let text = self.text();
        let mut lines: Vec<_> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        lines.dedup();
        let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
        last.iter().map(|line| to_single_line(&extract_message(line))).collect()
    }

    /// Returns the one line that best explains why a server does not respond.
    pub fn likely_cause(&self) -> Option<String> {
        find_known_cause(&self.text()).or_else(|| self.last_lines().pop())
    }

    /// Returns the summary of a node's output, marked by [`quote_log`].
    pub fn as_log(&self) -> String {
        let summary = self.to_string();
        if self.last_lines().is_empty() {
            return summary;
        }
        quote_log(summary.strip_prefix(ONLY_LINE).unwrap_or(&summary))
    }

    /// Returns the first error, the first crash and the likely cause. The first error of a server may be harmless.
    fn errors(&self) -> Vec<String> {
        let found = self.first_errors();
        let mut errors: Vec<String> = Vec::new();
        let all = [found.error, found.crash, found.unfinished, find_known_cause(&self.text())];
        for error in all.into_iter().flatten() {
            if !errors.iter().any(|known| known.contains(&error)) {
                errors.push(error);
            }
        }
        errors
    }

    fn first_errors(&self) -> FirstErrors {
        let mut found = self.errors.clone();
        found.search(&self.line);
        found
    }
}

impl fmt::Display for ChildOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.last_lines();
        match &lines[..] {
            [] => return f.write_str("it printed nothing"),
            [only] if !self.has_gap && self.text().len() <= only.len() + 2 => {
                return write!(f, "{ONLY_LINE}{only}");
            }
            _ => {}
        }
        let errors = self.errors();
        // Some compilers name the cause first, and without a word such as "error".
        if errors.is_empty()
            && let Some(first) = self.text().lines().find(|line| !line.trim().is_empty())
            && let first = to_single_line(&extract_message(first))
            && !lines.contains(&first)
        {
            write!(f, "first line: {first}; ")?;
        }
        for (index, error) in errors.iter().enumerate() {
            if index == 0 {
                write!(f, "first error: {error}; ")?;
            } else if !lines.contains(error) {
                write!(f, "further error: {error}; ")?;
            }
        }
        write!(f, "last lines: {}", lines.join(" | "))
    }
}

/// Quotes lines of a node's log in a message. They may hold a password, so pages and exports leave out what is between
/// these marks.
pub fn quote_log(lines: &str) -> String {
    format!("its log: «{}»", lines.replace('«', "<<").replace('»', ">>"))
}

/// The search for the first error and the first crash.
#[derive(Clone, Debug, Default)]
struct FirstErrors {
    error: Option<String>,
    crash: Option<String>,
    /// The first line of a crash whose message is on the next line.
    unfinished: Option<String>,
    is_in_traceback: bool,
}

impl FirstErrors {
    fn search(&mut self, lines: &[u8]) {
        if !self.expects_message() && !may_report_error(lines) {
            return;
        }
        for line in lines.split(|&byte| byte == b'\n') {
            if self.crash.is_none() && (self.expects_message() || may_report_error(line)) {
                self.note(&strip_escapes(&String::from_utf8_lossy(line)));
            }
        }
    }

    fn expects_message(&self) -> bool {
        self.is_in_traceback || self.unfinished.is_some()
    }

    fn note(&mut self, line: &str) {
        let message = || Some(to_single_line(&extract_message(line)));
        if line.trim().is_empty() {
            return;
        }
        if let Some(first) = self.unfinished.take() {
            self.crash = Some(to_single_line(&format!("{first} {}", line.trim())));
        } else if line.contains("Traceback (most recent call last)") {
            self.is_in_traceback = true;
        } else if self.is_in_traceback {
            if !line.starts_with(char::is_whitespace) {
                self.crash = message();
            }
        } else if line.contains(" panicked at ") && line.trim_end().ends_with(':') {
            self.unfinished = message();
        } else if reports_crash(line) {
            self.crash = message();
        } else if self.error.is_none() && words(line).any(is_error_word) {
            self.error = message();
        }
    }
}

/// Returns `false` only if the text contains none of the words that `FirstErrors` looks for. Patterns keep this fast in
/// builds without optimisation.
fn may_report_error(mut text: &[u8]) -> bool {
    while let [_, rest @ ..] = text {
        if let [b'r', b'r', b'o', b'r', ..]
        | [b'E', b'R', b'R', ..]
        | [b'x' | b'X', b'c' | b'C', b'e' | b'E', b'p' | b'P', ..]
        | [b'f' | b'F', b'a' | b'A', b't' | b'T', b'a' | b'A', ..]
        | [b'p' | b'P', b'a' | b'A', b'n' | b'N', b'i' | b'I', ..]
        | [b'F', b'T', b'L', ..]
        | [b'C', b'R', b'I', b'T', ..]
        | [b'T', b'r', b'a', b'c', b'e', b'b', ..]
        | [b'A', b's', b's', b'e', b'r', ..]
        | [b't', b'e', b' ', b'c', b'a', b'l', ..] = text
        {
            return true;
        }
        text = rest;
    }
    false
}

fn reports_crash(line: &str) -> bool {
    CRASH_PHRASES.iter().any(|phrase| line.contains(phrase))
        || words(line).any(|word| matches!(word, "fatal" | "Fatal" | "FATAL" | "FTL" | "PANIC" | "CRITICAL"))
}

fn is_error_word(word: &str) -> bool {
    matches!(word, "error" | "ERROR" | "ERR" | "exception" | "EXCEPTION" | "panic")
        || word.ends_with("Error")
        || word.ends_with("Exception")
}

/// Returns the words of a line. Names of files, packages and options, such as `quick-error`, are one word each.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|letter: char| !letter.is_alphanumeric() && !"-_./+".contains(letter));
    words.map(|word| word.trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output_of(text: &str, piece: usize) -> ChildOutput {
        let mut output = ChildOutput::default();
        text.as_bytes().chunks(piece).for_each(|bytes| output.push(bytes));
        output
    }

    #[test]
    fn the_first_error_is_found_in_the_middle_of_a_flood() {
        let flood = "Compiling quick-error with -Werror and 0 errors\nworking\n".repeat(3_000);
        for (printed, error) in [
            ("panic: lost\n\ngoroutine 1 [running]:\nmain.main()", "panic: lost"),
            ("fatal error: concurrent map writes", "fatal error: concurrent map writes"),
            ("Traceback (most recent call last):\n  File \"a.py\"\n    raise Error\nLost: 7", "Lost: 7"),
            ("thread 'main' panicked at a.rs:1:2:\nlost", "thread 'main' panicked at a.rs:1:2: lost"),
            ("Exception in thread \"main\" Lost\n\tat A.b(A.java:1)", "Exception in thread \"main\" Lost"),
            ("java.io.IOException: lost\n\tat A.b(A.java:1)", "java.io.IOException: lost"),
            ("a: a.c:1: f: Assertion `x' failed.", "a: a.c:1: f: Assertion `x' failed."),
            ("unendedpanic: lost", "unendedpanic: lost"),
            ("terminate called after throwing", "terminate called after throwing"),
            ("\u{1b}[1;31merror\u{1b}[0m[E1]: lost\nerror: aborting", "error[E1]: lost"),
            ("[7] [FTL] lost", "[7] [FTL] lost"),
            ("ERROR lost\nFATAL giving up", "ERROR lost"),
            (r#"{"level":"fatal","msg":"lost","stacktrace":"a"}"#, "lost"),
        ] {
            let output = output_of(&format!("{flood}{printed}\n{flood}bye"), 4_099);
            assert_eq!(output.first_error().as_deref(), Some(error));
            let shown = output.to_string();
            assert!(
                shown.starts_with(&format!("first error: {error}; ")) && shown.ends_with(" | bye"),
                "{shown}"
            );
            assert_eq!(output_of(printed, 1).first_error().as_deref(), Some(error));
        }
    }

    #[test]
    fn a_harmless_error_does_not_hide_a_crash() {
        let dump = "main.run()\n\t/a.go:1 +0x1d\n".repeat(9_000);
        let shown = output_of(&format!("ERROR no peer yet\npanic: lost\n{dump}"), 4_099).to_string();
        assert!(shown.starts_with("first error: ERROR no peer yet; further error: panic: lost; "), "{shown}");
    }

    #[test]
    fn memory_and_message_are_bounded() {
        for unit in ["x", "é", "y\n", "error: again\n", "\u{1b}]"] {
            let output = output_of(&(unit.repeat((1 << 20) / unit.len()) + "\u{7}the end"), 60_001);
            assert!(output.head.len() + output.tail.len() + output.line.len() < 200 << 10);
            let shown = output.to_string();
            assert!(shown.chars().count() < 3_000 && shown.ends_with("the end"), "{shown}");
        }
    }

    #[test]
    fn short_output_is_plain_text() {
        for (printed, shown) in [
            (" \n", "it printed nothing"),
            ("error: lost\r\n", "it printed: error: lost"),
            (
                "\u{1b}]0;title\u{7}\u{1b}[2J\u{1b}(Ba\u{1b}]8;;b\u{1b}\\\u{202e}c\u{9b}\u{0}d",
                "it printed: a c  d",
            ),
            ("1\n2\r3\n\n4\n5\n5\n6\u{1b}", "first line: 1; last lines: 2 | 3 | 4 | 5 | 6"),
        ] {
            assert_eq!(output_of(printed, 3).to_string(), shown);
        }
    }

    #[test]
    fn a_log_cannot_end_its_own_quotation() {
        assert_eq!(output_of("user «ann» key", 3).as_log(), "its log: «user <<ann>> key»");
        assert_eq!(output_of("", 3).as_log(), "it printed nothing");
    }
}
