//! Records when a replica's entries passed a stage, such as being sent or being flushed.
//!
//! The library reports when an entry is committed and when it is applied, but not when it was sent or flushed. Both
//! steps handle entries in batches, so the time is recorded once for the last entry of a batch and looked up for each
//! entry.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Instant;

use protocol_core::locked;

/// The maximum number of marks. It is reached when nothing looks them up, for example while nothing is committed. The
/// oldest mark is dropped first, and its entries then get the time of the next mark.
const MAX_MARKS: usize = 16_384;

/// Timestamps, each with the last entry that had passed by then. The entries of one leader pass in the order of their
/// ids.
#[derive(Debug)]
pub(crate) struct EntryTimes<Id>(Mutex<VecDeque<(Id, Instant)>>);

impl<Id> Default for EntryTimes<Id> {
    fn default() -> Self {
        EntryTimes(Mutex::default())
    }
}

impl<Id: Copy + Ord> EntryTimes<Id> {
    /// Records that all entries up to `last` have passed now. Does nothing if they had passed before.
    pub(crate) fn passed(&self, last: Id) {
        let mut marks = locked(&self.0);
        if marks.back().is_some_and(|&(known, _)| known >= last) {
            return;
        }
        if marks.len() >= MAX_MARKS {
            marks.pop_front();
        }
        #[expect(clippy::disallowed_methods, reason = "the adapter measures real time")]
        marks.push_back((last, Instant::now()));
    }

    /// Returns the time at which an entry passed, if it has. Entries must be looked up in order, because the marks of
    /// earlier entries are discarded.
    pub(crate) fn time_of(&self, entry: Id) -> Option<Instant> {
        let mut marks = locked(&self.0);
        while marks.front().is_some_and(|&(last, _)| last < entry) {
            // Keep the latest mark, so that `passed` can tell which entries were already recorded.
            if marks.len() == 1 {
                return None;
            }
            marks.pop_front();
        }
        marks.front().map(|&(_, time)| time)
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::leader_id_std::CommittedLeaderId;

    use super::*;
    use crate::types::LogId;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId { leader_id: CommittedLeaderId::new(term), index }
    }

    #[test]
    fn entry_gets_the_time_of_the_first_covering_mark() {
        let marks = EntryTimes::default();
        assert_eq!(marks.time_of(log_id(1, 1)), None);
        marks.passed(log_id(1, 3));
        let first = marks.time_of(log_id(1, 1)).unwrap();
        marks.passed(log_id(1, 7));
        assert_eq!(marks.time_of(log_id(1, 3)), Some(first));
        let second = marks.time_of(log_id(1, 4)).unwrap();
        assert!(second >= first);
        // The same entries go to a second peer, and are sent again to the first.
        marks.passed(log_id(1, 7));
        marks.passed(log_id(1, 3));
        assert_eq!(marks.time_of(log_id(1, 7)), Some(second));
        assert_eq!(marks.time_of(log_id(1, 8)), None);
        marks.passed(log_id(1, 7));
        assert_eq!(marks.time_of(log_id(1, 8)), None, "entries that passed before are not noted anew");
        // A leader of a later term continues after the entries that it found in its log.
        marks.passed(log_id(3, 6));
        assert!(marks.time_of(log_id(3, 6)).is_some());
    }

    #[test]
    fn number_of_marks_is_bounded() {
        let marks = EntryTimes::default();
        (0..2 * MAX_MARKS as u64).for_each(|index| marks.passed(log_id(1, index)));
        assert_eq!(locked(&marks.0).len(), MAX_MARKS);
        assert!(marks.time_of(log_id(1, 2 * MAX_MARKS as u64 - 1)).is_some());
    }
}
