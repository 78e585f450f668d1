//! Interprets the error messages of servers, both in responses to clients and in logs. A log ends with a stack trace as
//! often as with the cause.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use serde_json::Value;

/// The number of bytes that are searched at the end of a log.
const LOG_TAIL_BYTES: u64 = 64 << 10;
/// The number of lines that are searched at the end of a log.
const MAX_SEARCHED_LINES: usize = 1_000;
/// The maximum number of characters kept from a server's message.
const MAX_MESSAGE_CHARS: usize = 300;
/// Phrases that indicate that a server has no space left for any writer.
const FULL_PHRASES: [&str; 19] = [
    "no space left",
    "space exceeded",
    "alarm:nospace",
    "quota exceeded",
    "limit alarm set",
    "misconf",
    "oom command",
    "outofmemory",
    "outofmemoryerror",
    "outofmemoryexception",
    "out of memory",
    "cannot allocate memory",
    "insufficient memory",
    "insufficient storage",
    "insufficient resources",
    "out of resources",
    "resource limits exceeded",
    "maximum bytes exceeded",
    "maximum messages exceeded",
];
/// Phrases that indicate that a request is too large, so that no retry can succeed.
const TOO_LARGE_PHRASES: [&str; 6] = [
    "too large",
    "maximum payload",
    "max payload",
    "larger than max",
    "larger than configured max",
    "exceeds configured limit",
];
/// Phrases that indicate the cause of a failure, the most specific first.
const CAUSE_PHRASES: [&str; 14] = [
    "in use",
    "denied",
    "read-only file system",
    "too many open files",
    "caused by:",
    "exception:",
    "terminating",
    "fatal",
    "panic",
    "cannot",
    "can't",
    "failed",
    "error",
    "requires",
];

/// Returns whether a message reports a permanent error: the server is full or the request is too large.
pub(crate) fn is_permanent(words: &str) -> bool {
    is_full(words) || contains_any(&TOO_LARGE_PHRASES, words)
}

/// Returns whether a message reports that the server has no space left. Such a message ends a run, so a phrase does not
/// count as part of a longer word.
pub fn is_full(words: &str) -> bool {
    let words = strip_escapes(words).to_lowercase();
    let stands_alone = |(start, phrase): (usize, &str)| {
        !words[..start].ends_with(char::is_alphabetic)
            && !words[start + phrase.len()..].starts_with(char::is_alphabetic)
    };
    FULL_PHRASES.iter().any(|phrase| words.contains(phrase) && words.match_indices(phrase).any(stands_alone))
}

fn contains_any(signs: &[&str], words: &str) -> bool {
    let words = words.to_lowercase();
    signs.iter().any(|sign| words.contains(sign))
}

/// Returns the line of a server's log that best explains why the server exited or does not respond.
pub fn last_words(log: &Path) -> String {
    let mut text = Vec::new();
    if let Ok(mut file) = File::open(log) {
        let length = file.metadata().map_or(0, |data| data.len());
        file.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL_BYTES))).ok();
        file.read_to_end(&mut text).ok();
    }
    find_cause(&String::from_utf8_lossy(&text)).unwrap_or_else(|| "it printed nothing".into())
}

/// Returns the line with the most specific error phrase, or else the last line that is no part of a stack trace.
fn find_cause(text: &str) -> Option<String> {
    find_known_cause(text).or_else(|| last_messages(text).next().map(|line| to_single_line(&line)))
}

/// Returns the line with the most specific error phrase. If several lines contain that phrase, returns the last.
pub(crate) fn find_known_cause(text: &str) -> Option<String> {
    let lines: Vec<_> = last_messages(text).map(|line| (line.to_lowercase(), line)).collect();
    let with = |phrase: &&str| lines.iter().find(|(lower, _)| lower.contains(phrase));
    let full = lines.iter().find(|(_, line)| is_full(line));
    let (_, line) = full.or_else(|| CAUSE_PHRASES.iter().find_map(with))?;
    Some(to_single_line(line))
}

/// Returns the messages at the end of a log, the last one first.
fn last_messages(text: &str) -> impl Iterator<Item = String> {
    let lines = text.lines().rev().filter(|line| !is_stack_frame(line)).take(MAX_SEARCHED_LINES);
    lines.map(extract_message).filter(|line| !line.trim().is_empty())
}

/// Returns the text as one line that can be printed in a terminal. A long text loses its middle.
pub(crate) fn to_single_line(words: &str) -> String {
    let letters: Vec<_> = strip_escapes(words).replace('\n', " ").trim().chars().collect();
    if letters.len() <= MAX_MESSAGE_CHARS {
        return String::from_iter(letters);
    }
    let start = 2 * MAX_MESSAGE_CHARS / 3 - 1;
    let end = letters.len() - MAX_MESSAGE_CHARS / 3;
    letters[..start].iter().chain(&['…']).chain(&letters[end..]).collect::<String>()
}

/// Returns whether a line is part of a stack trace: `at org.apache.Main.run(Main.java:12)`,
/// `main.(*Server).run(0xc000010000)`, or the source location of such a function.
fn is_stack_frame(line: &str) -> bool {
    let line = line.trim();
    let function = line.split('(').next().unwrap_or_default();
    line.starts_with("at ")
        || line.starts_with("goroutine ")
        || line.contains(" +0x")
        || (line.ends_with(')') && function.contains('.') && !function.contains(' '))
}

/// Returns the message of a log line. For a JSON line this is only the message and error fields, because other fields
/// contain stack traces.
pub(crate) fn extract_message(line: &str) -> String {
    let line = line.trim();
    let entry = line.starts_with('{').then(|| serde_json::from_str(line));
    let Some(Ok(Value::Object(entry))) = entry else { return line.into() };
    let said = ["msg", "message", "error", "err"].iter().filter_map(|name| entry.get(*name)?.as_str());
    let said: Vec<&str> = said.collect();
    if said.is_empty() { line.into() } else { said.join(": ") }
}

/// Removes the escape sequences of terminals, ends a line at a carriage return, and replaces other characters that
/// control the display with spaces.
pub(crate) fn strip_escapes(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            ' '..='~' | '\n' => plain.push(letter),
            '\r' if letters.peek() == Some(&'\n') => {}
            '\r' => plain.push('\n'),
            '\u{1b}' => match letters.next_if(|next| matches!(next, ' '..='~')) {
                Some('[') => {
                    while letters.next_if(|next| matches!(next, ' '..='?')).is_some() {}
                    letters.next_if(|next| matches!(next, '@'..='~'));
                }
                // A string, such as a title or a link, ends with a bell or with another sequence.
                Some(']' | 'P' | 'X' | '^' | '_') => {
                    while letters.next_if(|next| !next.is_control()).is_some() {}
                    letters.next_if_eq(&'\u{7}');
                }
                Some(' '..='/') => drop(letters.next_if(|next| matches!(next, '0'..='~'))),
                _ => {}
            },
            '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => plain.push(' '),
            _ => plain.push(if letter.is_control() { ' ' } else { letter }),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_is_found_in_every_log_format() {
        for (log, cause) in [
            (
                "starting\nERROR: listen tcp: bind: address already in use\nbye\n\n",
                "ERROR: listen tcp: bind: address already in use",
            ),
            (
                r#"{"level":"fatal","msg":"failed to save","error":"write wal: no space left on device","stacktrace":"zap.Fatal\n\tlog.go:1"}
panic: it ended

goroutine 1 [running]:
go.uber.org/zap.(*Logger).Fatal(0xc0001, 0x2, 0x2)
	/src/zap/logger.go:230 +0x1d
"#,
                "failed to save: write wal: no space left on device",
            ),
            (
                "[main] ERROR QuorumPeerMain - Unexpected exception, exiting abnormally\n\
                 java.io.IOException: No space left on device\n\tat java.io.FileOutputStream.write(Native Method)\n\
                 \tat org.apache.zookeeper.FatalError.run(FatalError.java:3)\n",
                "java.io.IOException: No space left on device",
            ),
            (
                "[warning] <0.1> disk resource limit alarm set on node r0@localhost.\n[error] later\n",
                "[warning] <0.1> disk resource limit alarm set on node r0@localhost.",
            ),
            ("one\ntwo\u{1b}[31m\n", "two"),
        ] {
            assert_eq!(find_cause(log).as_deref(), Some(cause));
        }
        assert_eq!(find_cause(" \n"), None);
    }

    #[test]
    fn part_of_a_longer_word_does_not_mean_a_full_server() {
        for (full, harmless) in [
            ("-MISCONF Errors writing to the AOF file", "[WARN] the network may be misconfigured"),
            ("java.lang.OutOfMemoryError: Java heap space", "arguments: -XX:+HeapDumpOnOutOfMemoryError"),
            ("\u{1b}[31mOOM command not allowed", "unknown room command"),
        ] {
            assert!(is_full(full) && !is_full(harmless), "{full}");
            assert_eq!(find_cause(&format!("{full}\n{harmless}")), Some(strip_escapes(full)));
        }
    }

    #[test]
    fn only_permanent_errors_are_final() {
        for words in [
            "etcdserver: mvcc: database space exceeded",
            "etcdserver: request is too large",
            "grpc: received message larger than max (2500056 vs. 2097152)",
            "OOM command not allowed when used memory > 'maxmemory'.",
            "insufficient memory resources available",
            "resource limits exceeded for account",
        ] {
            assert!(is_permanent(words), "{words}");
        }
        for words in ["etcdserver: no leader", "READONLY You can't write against a read only replica.", ""] {
            assert!(!is_permanent(words), "{words}");
        }
    }
}
