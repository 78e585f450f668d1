//! The interface for parsing the requests that real clients send to a server.

use std::collections::BTreeMap;

/// The maximum number of characters in the name of an unknown kind of request.
const MAX_NAME_CHARS: usize = 60;
/// The maximum number of unknown kinds that are counted separately. Clients can send arbitrary names.
const MAX_UNKNOWN_KINDS: usize = 50;

/// One parsed request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// Whether the request is a read.
    pub reads: bool,
    /// The key that the request reads or writes.
    pub key: Vec<u8>,
    /// The number of bytes that the request writes.
    pub bytes: usize,
}

/// An incremental parser for the bytes that one client sends.
pub trait Listener: Send {
    /// Parses more bytes, and calls `heard` for every request they complete. Requests that access no data are skipped.
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard));

    /// Returns the requests that could not be parsed since the last call.
    fn take_unknown(&mut self) -> Unknown {
        Unknown::default()
    }
}

/// The number of requests of each kind that could not be parsed, and that a recorded load therefore lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unknown(BTreeMap<String, u64>);

impl Unknown {
    /// Counts one request of this kind.
    pub fn note(&mut self, kind: &str) {
        self.add(kind.chars().filter(|letter| !letter.is_control()).take(MAX_NAME_CHARS).collect(), 1);
    }

    fn add(&mut self, kind: String, count: u64) {
        let is_known = self.0.len() < MAX_UNKNOWN_KINDS || self.0.contains_key(&kind);
        *self.0.entry(if is_known { kind } else { "others".into() }).or_default() += count;
    }

    /// Adds the counts of another client.
    pub fn include(&mut self, others: Unknown) {
        others.0.into_iter().for_each(|(kind, count)| self.add(kind, count));
    }

    /// Returns the total number of unknown requests.
    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// Formats the most frequent kinds with their counts.
    pub fn in_words(&self) -> String {
        const MAX_SHOWN_KINDS: usize = 5;
        let mut kinds: Vec<(&String, &u64)> = self.0.iter().collect();
        kinds.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let shown = kinds.iter().take(MAX_SHOWN_KINDS).map(|(kind, count)| format!("{count} {kind}"));
        let more = if kinds.len() > MAX_SHOWN_KINDS { ", …" } else { "" };
        shown.collect::<Vec<_>>().join(", ") + more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_requests_are_counted_with_bounded_sanitised_names() {
        let mut unknown = Unknown::default();
        (0..3).for_each(|_| unknown.note("EVAL\u{1b}[31m"));
        unknown.note("KEYS");
        assert_eq!((unknown.count(), unknown.in_words().as_str()), (4, "3 EVAL[31m, 1 KEYS"));
        let mut all = Unknown::default();
        (0..1_000).for_each(|number| all.note(&format!("X{number}")));
        all.include(unknown);
        assert_eq!(all.count(), 1_004);
        assert!(
            all.0.len() <= MAX_UNKNOWN_KINDS + 1 && all.in_words().starts_with("954 others"),
            "{}",
            all.in_words()
        );
    }
}
