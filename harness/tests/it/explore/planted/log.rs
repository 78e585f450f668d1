//! The replicated log in memory. Indices start at 1 (figure 2). Index 0, with term 0, is the empty prefix that all logs
//! share.

use super::messages::Entry;

/// The entries, by index.
#[derive(Debug, Default)]
pub struct Log {
    entries: Vec<Entry>,
}

impl Log {
    /// Returns the index of the last entry, or 0 if the log is empty.
    pub fn last_index(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns the term of the last entry, or 0 if the log is empty.
    pub fn last_term(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.term)
    }

    /// Returns the term of the entry at `index`, or `None` if the log is shorter.
    pub fn term(&self, index: u64) -> Option<u64> {
        if index == 0 { Some(0) } else { self.get(index).map(|entry| entry.term) }
    }

    /// Returns the entry at `index`.
    pub fn get(&self, index: u64) -> Option<&Entry> {
        self.entries.get(index.checked_sub(1)? as usize)
    }

    /// Returns at most `limit` entries, starting at `first`.
    pub fn from(&self, first: u64, limit: usize) -> Vec<Entry> {
        self.entries.iter().skip(first.saturating_sub(1) as usize).take(limit).cloned().collect()
    }

    /// Replaces all entries from `first` on with `entries`.
    pub fn write(&mut self, first: u64, entries: &[Entry]) {
        self.entries.truncate(first.saturating_sub(1) as usize);
        self.entries.extend_from_slice(entries);
    }

    /// Returns the entries that an append after `prev_index` must write, with their first index. They start at the
    /// first entry that is missing or has another term (figure 2, AppendEntries 3 and 4). Returns `None` if all are
    /// present, because a delayed append must not truncate the entries of a later one.
    pub fn novel(&self, prev_index: u64, entries: Vec<Entry>) -> Option<(u64, Vec<Entry>)> {
        let known = (prev_index + 1..).zip(&entries);
        let known = known.take_while(|&(index, entry)| self.term(index) == Some(entry.term)).count();
        let novel = entries.into_iter().skip(known).collect::<Vec<_>>();
        (!novel.is_empty()).then_some((prev_index + 1 + known as u64, novel))
    }

    /// Returns the index that the leader should try next after a mismatch at `prev_index`: just past the end of a log
    /// that is too short, or the first entry of the conflicting term (end of §5.3).
    pub fn retreat(&self, prev_index: u64) -> u64 {
        let Some(conflicting) = self.term(prev_index) else { return self.last_index() + 1 };
        let mut first = prev_index;
        while first > 1 && self.term(first - 1) == Some(conflicting) {
            first -= 1;
        }
        first
    }
}
