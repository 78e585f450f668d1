//! Makes users' text harmless in one-line messages, shell commands and spreadsheets.

use serde::{Deserialize, Deserializer};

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
pub fn escape_value(value: &str) -> String {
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

/// Quotes a command argument for the shell, if necessary. A zero byte, which no argument can hold, is left out.
pub fn as_typed(argument: &str) -> String {
    shlex::try_quote(&argument.replace('\0', "")).unwrap_or_default().into()
}

/// Escapes text for a CSV cell. Spreadsheets treat a cell that begins with one of these characters as a formula, unless
/// an apostrophe precedes it. Do not use this for numbers, which it would turn into text.
pub fn for_spreadsheets(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula || text.starts_with(['\t', '\r', '\n']) { format!("'{text}") } else { text.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_metacharacters_are_quoted() {
        assert_eq!(as_typed("--patch"), "--patch");
        assert_eq!(as_typed("raft=../it's mine"), "\"raft=../it's mine\"");
        assert_eq!(["", "~", "a\0b"].map(as_typed), ["''", "'~'", "ab"]);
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
