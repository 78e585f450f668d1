//! Collects the servers' error messages for failed requests, and decides when a run should stop sending.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use protocol_core::locked;

use crate::error_messages::{is_full, is_permanent, to_single_line};

/// The maximum number of distinct messages that are counted. Some servers put varying details into every message.
const MAX_DISTINCT_MESSAGES: usize = 20;
/// The number of distinct messages that are shown.
const MAX_SHOWN_MESSAGES: usize = 3;

/// Statistics of the failed requests of a cluster.
#[derive(Debug, Default)]
pub struct Refusals {
    /// The number of failures with each message.
    kinds: Mutex<BTreeMap<String, u64>>,
    /// The numbers of served and failed requests since the last call of `all_were_served`.
    served: AtomicU64,
    failed: AtomicU64,
    /// Whether any request has ever been served.
    has_served: AtomicBool,
    /// The reason why no more requests are sent.
    end: Mutex<Option<String>>,
    /// Whether a disk fault was injected. Errors are then expected to be temporary.
    had_disk_fault: AtomicBool,
}

impl Refusals {
    /// Records a failed request, with the server's message if there is one.
    pub(crate) fn record_failure(&self, words: Option<&str>) {
        self.failed.fetch_add(1, Relaxed);
        let Some(words) = words else { return };
        let words = to_single_line(words);
        // "Too large" ends the run only if no request was served, because other requests may be smaller.
        if is_full(&words) || (is_permanent(&words) && !self.has_served.load(Relaxed)) {
            self.end_with(&words);
        }
        let mut kinds = locked(&self.kinds);
        if kinds.len() < MAX_DISTINCT_MESSAGES || kinds.contains_key(&words) {
            *kinds.entry(words).or_default() += 1;
        }
    }

    /// Records a served request.
    pub(crate) fn record_served(&self) {
        self.served.fetch_add(1, Relaxed);
        self.has_served.store(true, Relaxed);
    }

    /// Returns whether requests were served and none failed since the last call.
    pub fn all_were_served(&self) -> bool {
        let served = self.served.swap(0, Relaxed);
        let failed = self.failed.swap(0, Relaxed);
        served > 0 && failed == 0
    }

    /// Stops the sending of requests, unless a disk fault was injected. Only the first reason is kept.
    pub fn end_with(&self, why: &str) {
        if !self.had_disk_fault() {
            locked(&self.end).get_or_insert_with(|| why.into());
        }
    }

    /// Records that a disk fault was injected. From now on, write errors are taken as temporary and do not end the run.
    pub fn excuse(&self) {
        self.had_disk_fault.store(true, Relaxed);
    }

    pub(crate) fn had_disk_fault(&self) -> bool {
        self.had_disk_fault.load(Relaxed)
    }

    /// Returns the reason why no more requests are sent, or `None` if the run continues.
    pub fn end(&self) -> Option<String> {
        locked(&self.end).clone()
    }

    /// Returns one line for each of the most frequent errors, with its count.
    pub fn lines(&self) -> Vec<String> {
        let mut kinds: Vec<(String, u64)> = locked(&self.kinds).clone().into_iter().collect();
        kinds.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        kinds.truncate(MAX_SHOWN_MESSAGES);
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
    fn errors_after_a_disk_fault_do_not_end_the_run() {
        let refusals = Refusals::default();
        refusals.excuse();
        refusals.record_failure(Some("MISCONF Errors writing to the AOF file: Input/output error"));
        assert_eq!(refusals.end(), None);
    }

    #[test]
    fn errors_are_counted_and_a_full_server_ends_the_run() {
        let refusals = Refusals::default();
        for number in 0..100 {
            refusals.record_failure(Some(&format!("node {number} is away")));
        }
        (0..3).for_each(|_| refusals.record_failure(Some("no leader\n")));
        refusals.record_failure(None);
        refusals.record_served();
        assert_eq!([(); 2].map(|()| refusals.all_were_served()), [false, false]);
        refusals.record_served();
        assert!(refusals.all_were_served());
        assert!(refusals.end().is_none(), "others may be served");
        refusals.record_failure(Some("etcdserver: mvcc: database space exceeded"));
        refusals.end_with("something later");
        assert_eq!(refusals.end().as_deref(), Some("etcdserver: mvcc: database space exceeded"));
        assert_eq!(refusals.lines().len(), MAX_SHOWN_MESSAGES);
        assert!(locked(&refusals.kinds).len() <= MAX_DISTINCT_MESSAGES);
    }

    #[test]
    fn too_large_ends_the_run_only_if_nothing_was_served() {
        let all = Refusals::default();
        let some = Refusals::default();
        some.record_served();
        [&all, &some]
            .iter()
            .for_each(|refusals| refusals.record_failure(Some("etcdserver: request is too large")));
        assert!(all.end().is_some() && some.end().is_none());
    }

    #[test]
    fn the_most_frequent_error_comes_first() {
        let refusals = Refusals::default();
        for words in ["no leader", "too many requests", "too many requests"] {
            refusals.record_failure(Some(words));
        }
        assert_eq!(refusals.lines(), ["2 requests failed: too many requests", "1 request failed: no leader"]);
    }
}
