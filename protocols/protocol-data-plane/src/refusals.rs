//! Why requests failed, in the words of the servers, and whether more of them make sense.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use protocol_core::locked;

use crate::error_messages::{is_final, is_full, on_one_line};

/// Kinds of errors that are counted separately; some servers name something else in each.
const MOST_KINDS: usize = 20;
/// Kinds that are shown.
const SHOWN: usize = 3;

/// The requests of a cluster that failed.
#[derive(Debug, Default)]
pub struct Refusals {
    /// How many failed with which words.
    kinds: Mutex<BTreeMap<String, u64>>,
    /// Those that were served, and those that were not, since it was last asked.
    served: AtomicU64,
    failed: AtomicU64,
    /// Whether any was served, ever.
    serves: AtomicBool,
    /// Why no more are sent.
    end: Mutex<Option<String>>,
    /// Whether disks were given faults, whose effects pass.
    are_excused: AtomicBool,
}

impl Refusals {
    /// A request failed with these words, or without any.
    pub(crate) fn note(&self, words: Option<&str>) {
        self.failed.fetch_add(1, Relaxed);
        let Some(words) = words else { return };
        let words = on_one_line(words);
        // Where some are served, not all are too large.
        if is_full(&words) || (is_final(&words) && !self.serves.load(Relaxed)) {
            self.end_with(&words);
        }
        let mut kinds = locked(&self.kinds);
        if kinds.len() < MOST_KINDS || kinds.contains_key(&words) {
            *kinds.entry(words).or_default() += 1;
        }
    }

    /// A request was served.
    pub(crate) fn note_served(&self) {
        self.served.fetch_add(1, Relaxed);
        self.serves.store(true, Relaxed);
    }

    /// Whether some requests were served since this was asked last, and none failed.
    pub fn all_were_served(&self) -> bool {
        let (served, failed) = (self.served.swap(0, Relaxed), self.failed.swap(0, Relaxed));
        served > 0 && failed == 0
    }

    /// No more requests are sent, for this reason unless there is one already.
    pub fn end_with(&self, why: &str) {
        if !self.are_excused() {
            locked(&self.end).get_or_insert_with(|| why.into());
        }
    }

    /// From now on servers may say that they can't write, and will again.
    pub fn excuse(&self) {
        self.are_excused.store(true, Relaxed);
    }

    pub(crate) fn are_excused(&self) -> bool {
        self.are_excused.load(Relaxed)
    }

    /// Why no more requests are sent, if none are.
    pub fn end(&self) -> Option<String> {
        locked(&self.end).clone()
    }

    /// The most frequent errors with their counts, a line each.
    pub fn lines(&self) -> Vec<String> {
        let mut kinds: Vec<(String, u64)> = locked(&self.kinds).clone().into_iter().collect();
        kinds.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        kinds.truncate(SHOWN);
        let line = |(words, count)| match count {
            1 => format!("1 request failed: {words}"),
            _ => format!("{count} requests failed: {words}"),
        };
        kinds.into_iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_disk_explains_what_servers_say() {
        let refusals = Refusals::default();
        refusals.excuse();
        refusals.note(Some("MISCONF Errors writing to the AOF file: Input/output error"));
        assert_eq!(refusals.end(), None);
    }

    #[test]
    fn errors_are_counted_and_a_full_server_ends_the_run() {
        let refusals = Refusals::default();
        for number in 0..100 {
            refusals.note(Some(&format!("node {number} is away")));
        }
        (0..3).for_each(|_| refusals.note(Some("no leader\n")));
        refusals.note(None);
        refusals.note_served();
        assert_eq!([(); 2].map(|()| refusals.all_were_served()), [false, false]);
        refusals.note_served();
        assert!(refusals.all_were_served());
        assert!(refusals.end().is_none(), "others may be served");
        refusals.note(Some("etcdserver: mvcc: database space exceeded"));
        refusals.end_with("something later");
        assert_eq!(refusals.end().as_deref(), Some("etcdserver: mvcc: database space exceeded"));
        assert_eq!(refusals.lines().len(), SHOWN);
        assert!(locked(&refusals.kinds).len() <= MOST_KINDS);
    }

    #[test]
    fn requests_are_too_large_only_where_none_is_served() {
        let (all, some) = (Refusals::default(), Refusals::default());
        some.note_served();
        [&all, &some].iter().for_each(|refusals| refusals.note(Some("etcdserver: request is too large")));
        assert!(all.end().is_some() && some.end().is_none());
    }

    #[test]
    fn the_most_frequent_error_comes_first() {
        let refusals = Refusals::default();
        for words in ["no leader", "too many requests", "too many requests"] {
            refusals.note(Some(words));
        }
        assert_eq!(refusals.lines(), ["2 requests failed: too many requests", "1 request failed: no leader"]);
    }
}
