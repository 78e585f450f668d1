//! Histories with one entry per line, as Jepsen prints them: process, type, operation and value. An error text in any
//! format may follow, and may span several lines. In Jepsen's logs such lines are mixed with others.

use super::notation::{Entries, EntryResult, ParsedValue};
use super::runs::SPLIT_HISTORY;

/// The fields of an entry, in order.
const FIELDS: [&str; 4] = ["process", "type", "f", "value"];
/// The name of the process that injects faults.
pub(super) const NEMESIS: &str = "nemesis";
const TYPES: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];

/// Returns the entries of a text, or `None` if no line contains an entry.
pub(super) fn entries(text: &str) -> Option<impl Iterator<Item = EntryResult<'_>>> {
    let first = text.lines().find_map(find_entry)?;
    let is_log = first.has_prefix;
    // Whether the previous entry may have an error text, which may continue on the following lines.
    let mut is_in_error = false;
    let mut has_entries = false;
    Some(text.lines().enumerate().filter_map(move |(index, line)| {
        let line = line.trim();
        let damaged = || Some(Err(format!("line {} is damaged or truncated", index + 1)));
        let is_quoted = |entry: &EntryLine| entry.has_prefix || entry.text.starts_with(['{', '(']);
        match find_entry(line).filter(|entry| is_log || !is_in_error || !is_quoted(entry)) {
            Some(entry) => {
                is_in_error = entry.may_have_error;
                has_entries = true;
                parse_fields(entry.text).map(|form| Ok((index + 1, form))).or_else(damaged)
            }
            None if has_entries && line.contains("jepsen.core") && line.contains("Running test") => {
                Some(Err(format!("line {} {SPLIT_HISTORY}", index + 1)))
            }
            None if is_log || line.is_empty() || line.starts_with(';') => None,
            None if is_in_error && !may_be_damaged_entry(line) => None,
            None => damaged(),
        }
    }))
}

pub(super) fn is_result(line: &str) -> bool {
    find_entry(line).is_some()
}

/// Returns whether a line that failed to parse may be a damaged entry. Skipping such a line as error text would change
/// the verdict.
fn may_be_damaged_entry(line: &str) -> bool {
    let after_process = line.split_whitespace().find(|word| !is_process_name(word));
    let has_process = line.split_whitespace().next().is_some_and(is_process_name);
    after_process.is_none_or(|word| TYPES.contains(&word) || (has_process && word.starts_with(':')))
}

struct EntryLine<'a> {
    /// The rest of the line, starting at the process.
    text: &'a str,
    /// Whether anything other than a number precedes the entry.
    has_prefix: bool,
    /// Whether the operation failed or has an unknown outcome. The latter is true of every fault.
    may_have_error: bool,
}

/// Finds the entry in a line by searching for the first type keyword between a process and an operation.
fn find_entry(line: &str) -> Option<EntryLine<'_>> {
    let line = line.trim_start();
    let mut words = line.split_whitespace().peekable();
    let mut process = words.next()?;
    loop {
        let word = words.next()?;
        // `process` is a slice of `line`, so the difference of the pointers is its offset.
        let (before, text) = line.split_at(process.as_ptr() as usize - line.as_ptr() as usize);
        let is_process = before.is_empty() || is_process_name(process);
        if is_process && TYPES.contains(&word) && words.peek().is_some_and(|next| next.starts_with(':')) {
            let has_prefix = before.trim().contains(|c: char| !c.is_ascii_digit());
            return Some(EntryLine { text, has_prefix, may_have_error: matches!(word, ":fail" | ":info") });
        }
        process = word;
    }
}

/// Returns whether a word names a process: a client's number or the fault injector.
fn is_process_name(word: &str) -> bool {
    let word = word.trim_start_matches(['[', ':']);
    word == NEMESIS || word.parse::<u64>().is_ok()
}

/// Parses an entry into a map, as the other notations represent it.
fn parse_fields(text: &str) -> Option<ParsedValue<'_>> {
    let mut rest = Entries::from_edn(text);
    let mut words = Vec::with_capacity(FIELDS.len());
    for _ in FIELDS {
        match rest.next_value() {
            Some(Ok(ParsedValue::List(all))) if words.is_empty() => return Some(with_field_names(all)),
            Some(Ok(word)) => words.push(word),
            // The details of a fault are never used, so they need not parse.
            Some(Err(_)) if text.trim_start_matches(':').starts_with(NEMESIS) => break,
            Some(Err(_)) => return None,
            None => break,
        }
    }
    Some(with_field_names(words))
}

fn with_field_names(words: Vec<ParsedValue<'_>>) -> ParsedValue<'_> {
    ParsedValue::Map(FIELDS.iter().map(|name| ParsedValue::Text((*name).into())).zip(words).collect())
}
