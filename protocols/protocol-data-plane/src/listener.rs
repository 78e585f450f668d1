//! What clients of a server say, as the harness understands it.

use std::collections::BTreeMap;

/// Letters of such a name, at most.
const LONGEST_NAME: usize = 60;
/// Kinds of requests that are not understood, at most; names are the clients' own.
const MOST_UNKNOWN: usize = 50;

/// One request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// Whether it reads.
    pub reads: bool,
    /// What it reads or writes.
    pub key: Vec<u8>,
    /// Bytes that it writes.
    pub bytes: usize,
}

/// Understands what one client says, in pieces as they come.
pub trait Listener: Send {
    /// Calls `heard` with every request that is complete now. What is not a request for data is skipped.
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard));

    /// Takes the requests that it did not understand since this was asked last.
    fn take_unknown(&mut self) -> Unknown {
        Unknown::default()
    }
}

/// Requests that were not understood, and so are missing in a recorded load: how many of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unknown(BTreeMap<String, u64>);

impl Unknown {
    /// Adds one of this kind.
    pub fn note(&mut self, kind: &str) {
        self.add(kind.chars().filter(|letter| !letter.is_control()).take(LONGEST_NAME).collect(), 1);
    }

    fn add(&mut self, kind: String, count: u64) {
        let is_known = self.0.len() < MOST_UNKNOWN || self.0.contains_key(&kind);
        *self.0.entry(if is_known { kind } else { "others".into() }).or_default() += count;
    }

    /// Adds those that another client sent.
    pub fn include(&mut self, others: Unknown) {
        others.0.into_iter().for_each(|(kind, count)| self.add(kind, count));
    }

    /// All of them.
    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// The most frequent kinds with their counts, in words.
    pub fn in_words(&self) -> String {
        const SHOWN: usize = 5;
        let mut kinds: Vec<(&String, &u64)> = self.0.iter().collect();
        kinds.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let shown = kinds.iter().take(SHOWN).map(|(kind, count)| format!("{count} {kind}"));
        let more = if kinds.len() > SHOWN { ", …" } else { "" };
        shown.collect::<Vec<_>>().join(", ") + more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_understood_is_counted_whatever_clients_call_it() {
        let mut unknown = Unknown::default();
        (0..3).for_each(|_| unknown.note("EVAL\u{1b}[31m"));
        unknown.note("KEYS");
        assert_eq!((unknown.count(), unknown.in_words().as_str()), (4, "3 EVAL[31m, 1 KEYS"));
        let mut all = Unknown::default();
        (0..1_000).for_each(|number| all.note(&format!("X{number}")));
        all.include(unknown);
        assert_eq!(all.count(), 1_004);
        assert!(
            all.0.len() <= MOST_UNKNOWN + 1 && all.in_words().starts_with("954 others"),
            "{}",
            all.in_words()
        );
    }
}
