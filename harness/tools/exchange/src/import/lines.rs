//! Histories with an entry in each line, as Jepsen prints them: process, type, operation and value, and behind them what went
//! wrong, in any words and on any number of lines. Its logs have such lines among others.

use super::notation::{Entries, Form, InLine};

/// What an entry has, in this order.
const FIELDS: [&str; 4] = ["process", "type", "f", "value"];
/// The process that makes faults.
pub(super) const FAULTS: &str = "nemesis";
const TYPES: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];

/// The entries of a text; none if it has no such lines.
pub(super) fn entries(text: &str) -> Option<impl Iterator<Item = InLine<'_>>> {
    let first = text.lines().find_map(entry_in)?;
    let is_log = first.is_after_other_words;
    // Whether the last entry may have an error, whose text may go on.
    let mut is_in_error = false;
    Some(text.lines().enumerate().filter_map(move |(index, line)| {
        let line = line.trim();
        let damaged = || Some(Err(format!("line {} is damaged or truncated", index + 1)));
        let is_quoted = |entry: &Line| entry.is_after_other_words || entry.text.starts_with(['{', '(']);
        match entry_in(line).filter(|entry| is_log || !is_in_error || !is_quoted(entry)) {
            Some(entry) => {
                is_in_error = entry.may_have_error;
                fields(entry.text).map(|form| Ok((index + 1, form))).or_else(damaged)
            }
            None if is_log || line.is_empty() || line.starts_with(';') => None,
            None if is_in_error && !begins_as_entry(line) => None,
            None => damaged(),
        }
    }))
}

/// Whether a line that is no entry may be what is left of one. Skipping it as part of an error would change the verdict.
fn begins_as_entry(line: &str) -> bool {
    let after_process = line.split_whitespace().find(|word| !is_clients(word));
    let has_process = line.split_whitespace().next().is_some_and(is_clients);
    after_process.is_none_or(|word| TYPES.contains(&word) || (has_process && word.starts_with(':')))
}

struct Line<'a> {
    /// From the process on.
    text: &'a str,
    /// Whether more than a number stands in front.
    is_after_other_words: bool,
    /// Whether the operation failed or has no known outcome, as every fault has.
    may_have_error: bool,
}

/// The entry in a line: its type is the first word of that kind which stands between a process and an operation.
fn entry_in(line: &str) -> Option<Line<'_>> {
    let mut words = line.split_whitespace().peekable();
    let mut process = words.next()?;
    loop {
        let word = words.next()?;
        // Words are parts of the line.
        let (before, text) = line.split_at(process.as_ptr() as usize - line.as_ptr() as usize);
        let is_process = before.trim().is_empty() || is_clients(process);
        if is_process && TYPES.contains(&word) && words.peek().is_some_and(|next| next.starts_with(':')) {
            let is_after_other_words = before.trim().contains(|c: char| !c.is_ascii_digit());
            return Some(Line {
                text,
                is_after_other_words,
                may_have_error: matches!(word, ":fail" | ":info"),
            });
        }
        process = word;
    }
}

/// Whether a word among others is a process: a client's number, or what makes faults.
fn is_clients(word: &str) -> bool {
    let word = word.trim_start_matches(['[', ':']);
    word == FAULTS || word.parse::<u64>().is_ok()
}

/// An entry like those of other notations.
fn fields(text: &str) -> Option<Form<'_>> {
    let mut rest = Entries::of_edn(text);
    let mut words = Vec::with_capacity(FIELDS.len());
    for _ in FIELDS {
        match rest.value() {
            Some(Ok(Form::List(all))) if words.is_empty() => return Some(named(all)),
            Some(Ok(word)) => words.push(word),
            // What a fault was is never looked at.
            Some(Err(_)) if text.trim_start_matches(':').starts_with(FAULTS) => break,
            Some(Err(_)) => return None,
            None => break,
        }
    }
    Some(named(words))
}

fn named(words: Vec<Form<'_>>) -> Form<'_> {
    Form::Map(FIELDS.iter().map(|name| Form::Text((*name).into())).zip(words).collect())
}
