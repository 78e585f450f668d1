//! The inner state of a replica of Raft or Paxos: its log, its commit index and its members.
//!
//! Fault schedules check it after every round, and so find a forbidden state long before a client would see its effect.

use std::fmt;

/// The log, the commit index and the members of one replica, as [`Replica::show_state`](crate::Replica::show_state) sets them.
///
/// Entries are numbered from 1, and index 0 means no entry. Replicas are numbered from 0. A check is skipped if a field
/// that it needs is not set.
///
/// ```
/// # use protocol_core::InnerState;
/// let terms = [1, 1, 3];
/// let mut state = InnerState::default();
/// (state.term, state.last_index, state.commit_index) = (3, 3, 2);
/// state.set_terms(1, |index| terms[index as usize - 1]);
/// assert_eq!(state.to_string(), "has entries up to 3 of term 3, and commits up to 2");
/// ```
#[derive(Clone, Debug, Default, Eq)]
#[non_exhaustive]
pub struct InnerState {
    /// The replica's term, or the ballot that it has promised.
    pub term: u64,
    /// Whether the replica leads that term, and may append entries.
    pub is_leader: bool,
    /// The index of the last entry that the log or its snapshot holds, whether it is durable or not.
    pub last_index: u64,
    /// The index up to which the replica considers entries committed. If the library advances it before its own flush
    /// and holds back every effect until then, report the index that is certain to survive a crash.
    pub commit_index: u64,
    /// For a leader, each follower's number with the index up to which the leader considers their logs equal. The list
    /// is empty at the start of each call.
    pub matched: Vec<(u32, u64)>,
    /// The index of the entry at which the [voters](InnerState::set_voters) are valid.
    pub voters_index: u64,
    /// The numbers of the voters, and those of the outgoing voters during a joint consensus.
    pub voters: [Vec<u32>; 2],
    /// The first known index of each term, and that term.
    terms: Vec<(u64, u64)>,
    /// The last index whose term is known.
    terms_end: u64,
}

/// States are compared after every step. `==` would pass the lists of voters to `memcmp`, which is slow
/// on some processors if a list has no allocation.
impl PartialEq for InnerState {
    fn eq(&self, other: &InnerState) -> bool {
        let InnerState {
            term,
            is_leader,
            last_index,
            commit_index,
            matched,
            voters_index,
            voters,
            terms,
            terms_end,
        } = self;
        [*term, *last_index, *commit_index, *voters_index, *terms_end]
            == [other.term, other.last_index, other.commit_index, other.voters_index, other.terms_end]
            && *is_leader == other.is_leader
            && *matched == other.matched
            && *terms == other.terms
            && voters.iter().zip(&other.voters).all(|(own, other)| own.iter().eq(other))
    }
}

impl InnerState {
    /// Sets the terms of a Raft log's entries from index `first` to [`last_index`](InnerState::last_index). `term_of` is called only for
    /// the end of the log that has changed since the last call.
    pub fn set_terms(&mut self, first: u64, term_of: impl Fn(u64) -> u64) {
        self.update_terms(first.max(1), &term_of);
    }

    fn update_terms(&mut self, first: u64, term_of: &dyn Fn(u64) -> u64) {
        let mut kept = self.terms_end.min(self.last_index);
        while kept >= first && self.term_at(kept) != Some(term_of(kept)) {
            kept -= 1;
        }
        let known = if kept < first { 0 } else { self.terms.partition_point(|&(start, _)| start <= kept) };
        self.terms.truncate(known);
        for index in first.max(kept + 1)..=self.last_index {
            let term = term_of(index);
            if self.terms.last().is_none_or(|&(_, before)| before != term) {
                self.terms.push((index, term));
            }
        }
        self.terms_end = self.last_index;
    }

    /// Sets the voters by their replica numbers. A commit needs a majority of them, and during a joint consensus also a
    /// majority of the `outgoing` voters. `index` is the last entry from which the library derived the voters: either
    /// its last applied entry or the last entry of its log.
    pub fn set_voters(
        &mut self,
        index: u64,
        voters: impl IntoIterator<Item = u32>,
        outgoing: impl IntoIterator<Item = u32>,
    ) {
        self.voters_index = index;
        self.voters.iter_mut().for_each(Vec::clear);
        self.voters[0].extend(voters);
        self.voters[1].extend(outgoing);
        self.voters.iter_mut().for_each(|set| set.sort_unstable());
    }

    /// Returns the term of an entry, if it is known.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        let after = self.terms.partition_point(|&(start, _)| start <= index);
        Some(self.terms[after.checked_sub(1)?].1).filter(|_| index <= self.terms_end)
    }

    /// Returns the first known index of each term with that term, in the order of the log.
    pub fn terms(&self) -> &[(u64, u64)] {
        &self.terms
    }
}

impl fmt::Display for InnerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "has entries up to {}", self.last_index)?;
        if let Some(term) = self.term_at(self.last_index) {
            write!(f, " of term {term}")?;
        }
        write!(f, ", and commits up to {}", self.commit_index)?;
        match &self.voters {
            [voters, _] if voters.is_empty() => {}
            [voters, outgoing] if outgoing.is_empty() => write!(f, "; voters {voters:?}")?,
            [voters, outgoing] => write!(f, "; voters {voters:?} and {outgoing:?}")?,
        }
        for (place, (follower, index)) in self.matched.iter().enumerate() {
            write!(f, "{} {follower}:{index}", if place == 0 { "; matched" } else { "" })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_track_appends_truncation_and_snapshots() {
        let mut state = InnerState::default();
        let mut show = |first: u64, terms: &[u64]| {
            state.last_index = first + terms.len() as u64 - 1;
            state.set_terms(first, |index| terms[(index - first) as usize]);
            assert_eq!(state.term_at(state.last_index + 1), None);
            state.terms().to_vec()
        };
        assert_eq!(show(1, &[]), []);
        assert_eq!(show(1, &[1, 1, 2, 2]), [(1, 1), (3, 2)]);
        assert_eq!(show(1, &[1, 1, 2, 4, 4]), [(1, 1), (3, 2), (4, 4)]);
        assert_eq!(show(2, &[1, 5]), [(1, 1), (3, 5)], "compaction changes no term");
        assert_eq!(show(9, &[6, 7]), [(9, 6), (10, 7)]);
        assert_eq!(show(9, &[8]), [(9, 8)]);
    }
}
