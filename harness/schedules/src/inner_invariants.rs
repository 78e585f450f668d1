//! The invariants of the inner states that replicas of Raft and Paxos show (Ongaro and Ousterhout, 2014, figure 3).
//!
//! A replica shows its state only at the end of a round. A follower may acknowledge an entry and lose it to a later
//! leader within one round, so a follower that has entered a later term counts as having had every entry.
//!
//! An entry counts once it is in a replica's memory, so a missing flush shows only in a crash. The quorum is
//! not checked in a round that changes the voters. Only the end of a log is read again, so an entry that is
//! overwritten before unchanged ones shows only when it is applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol_core::simulation::Seen;
use protocol_core::{Family, InnerState};

/// The description of a violated invariant, and the earlier step that the new one contradicts.
pub(super) type Contradiction = (String, Option<Seen>);

#[derive(Clone)]
struct ObservedState {
    seen: Seen,
    state: Arc<InnerState>,
}

/// The highest values that a replica has ever had, across all restarts.
#[derive(Clone, Default)]
struct HighWaterMarks {
    term: u64,
    commit_index: u64,
    last_index: u64,
    /// The highest index that the replica has had in each term.
    by_term: BTreeMap<u64, u64>,
}

pub(super) struct InnerInvariants {
    family: Family,
    /// The latest state of each replica since its last restart.
    latest: Vec<Option<ObservedState>>,
    held: Vec<HighWaterMarks>,
    /// Each state that was the first to commit an index, in ascending order.
    commits: Vec<ObservedState>,
    /// The position in `commits` of each term's last state.
    last_commit_of: BTreeMap<u64, usize>,
    /// The first state that showed the voters as of each entry, by the entry's index and term.
    voters: BTreeMap<(u64, u64), ObservedState>,
}

impl InnerInvariants {
    pub(super) fn new(family: Family, replicas: usize) -> InnerInvariants {
        InnerInvariants {
            family,
            latest: vec![None; replicas],
            held: vec![HighWaterMarks::default(); replicas],
            commits: Vec::new(),
            last_commit_of: BTreeMap::new(),
            voters: BTreeMap::new(),
        }
    }

    pub(super) fn restart(&mut self, replica: usize) {
        self.latest[replica] = None;
    }

    pub(super) fn check(&mut self, seen: &Seen, state: &Arc<InnerState>) -> Result<(), Contradiction> {
        let now = ObservedState { seen: seen.clone(), state: state.clone() };
        let replica = seen.replica.index();
        let before = self.latest[replica].replace(now.clone());
        self.check_commit_index(&now, before.as_ref())?;
        if state.is_leader {
            self.check_leader_completeness(&now)?;
        }
        let commits_more = state.commit_index > self.commits.last().map_or(0, |last| last.state.commit_index);
        if self.family == Family::Raft {
            self.check_raft(&now, before.as_ref(), commits_more)?;
        }
        if commits_more {
            self.last_commit_of.insert(state.term, self.commits.len());
            self.commits.push(now);
        }
        Ok(())
    }

    /// Checks the invariants that hold only in Raft. In Paxos, a new leader proposes the same entries under its own
    /// ballot, and quorums need not be majorities.
    fn check_raft(
        &mut self,
        now: &ObservedState,
        before: Option<&ObservedState>,
        commits_more: bool,
    ) -> Result<(), Contradiction> {
        let replica = now.seen.replica;
        let state = &now.state;
        let mut numbers =
            state.voters.iter().flatten().chain(state.matched.iter().map(|(follower, _)| follower));
        if let Some(unknown) = numbers.find(|&&number| number as usize >= self.held.len()) {
            let what = format!(
                "the adapter of replica {replica} reports an unknown replica {unknown}; replica ids start at 0"
            );
            return Err((what, None));
        }
        let has_other_terms = before.is_none_or(|before| before.state.terms() != state.terms());
        self.held[replica.index()].add(state, has_other_terms);
        if has_other_terms {
            self.latest.iter().flatten().try_for_each(|other| check_log_matching(now, other))?;
        }
        self.check_committed_entry(now)?;
        if state.is_leader {
            self.check_matched(now)?;
        }
        if let Some(before) = before.filter(|_| commits_more) {
            self.check_quorum(now, &before.state)?;
        }
        self.check_voters(now)
    }

    fn check_commit_index(
        &self,
        now: &ObservedState,
        before: Option<&ObservedState>,
    ) -> Result<(), Contradiction> {
        let replica = now.seen.replica;
        let InnerState { commit_index, last_index, .. } = &*now.state;
        if commit_index > last_index {
            let what =
                format!("replica {replica} commits entry {commit_index}, but its log ends at {last_index}");
            return Err((what, None));
        }
        match before.filter(|before| before.state.commit_index > *commit_index) {
            Some(before) => before.contradiction(format!(
                "the commit index of replica {replica} fell from {} to {commit_index}",
                before.state.commit_index
            )),
            None => Ok(()),
        }
    }

    /// Checks only the last entry that two replicas have both committed. By log matching, this covers all earlier
    /// entries.
    fn check_committed_entry(&self, now: &ObservedState) -> Result<(), Contradiction> {
        let place = self.commits.partition_point(|first| first.state.commit_index < now.state.commit_index);
        let Some(first) = self.commits.get(place).or(self.commits.last()) else { return Ok(()) };
        let index = now.state.commit_index.min(first.state.commit_index);
        match first.state.term_at(index).zip(now.state.term_at(index)) {
            Some((theirs, own)) if theirs != own => first.contradiction(format!(
                "replica {} committed entry {index} of term {theirs}, and replica {} commits one of term {own}",
                first.seen.replica, now.seen.replica
            )),
            _ => Ok(()),
        }
    }

    fn check_leader_completeness(&self, leader: &ObservedState) -> Result<(), Contradiction> {
        let Some((_, &place)) = self.last_commit_of.range(..leader.state.term).next_back() else {
            return Ok(());
        };
        let first = &self.commits[place];
        let index = first.state.commit_index;
        let terms = first
            .state
            .term_at(index)
            .zip(leader.state.term_at(index))
            .filter(|_| self.family == Family::Raft);
        if leader.state.last_index >= index && terms.is_none_or(|(theirs, own)| theirs == own) {
            return Ok(());
        }
        first.contradiction(format!(
            "replica {} leads term {} without entry {index}, which replica {} committed in term {}",
            leader.seen.replica, leader.state.term, first.seen.replica, first.state.term
        ))
    }

    fn check_matched(&self, leader: &ObservedState) -> Result<(), Contradiction> {
        let is_wrong = |&&(follower, index): &&(u32, u64)| !self.has_held(follower, &leader.state, index);
        let Some(&(follower, index)) = leader.state.matched.iter().find(is_wrong) else { return Ok(()) };
        let what = format!(
            "leader {} counts entry {index} as replicated to {follower}, which never had it",
            leader.seen.replica
        );
        Err((what, self.latest[follower as usize].clone().map(|shown| shown.seen)))
    }

    /// Checks that a majority has had the committed entry. Rounds in which the voters change are skipped, because they
    /// may have committed under either set of voters.
    fn check_quorum(&self, leader: &ObservedState, before: &InnerState) -> Result<(), Contradiction> {
        let InnerState { term, commit_index, voters, is_leader, .. } = &*leader.state;
        if !(*is_leader && before.is_leader && before.term == *term && before.voters == *voters) {
            return Ok(());
        }
        for voters in voters.iter().filter(|voters| !voters.is_empty()) {
            let holders =
                voters.iter().filter(|&&voter| self.has_held(voter, &leader.state, *commit_index)).count();
            if 2 * holders <= voters.len() {
                let what = format!(
                    "leader {} commits entry {commit_index}, which only {holders} of its {} voters ever had",
                    leader.seen.replica,
                    voters.len()
                );
                return Err((what, None));
            }
        }
        Ok(())
    }

    fn check_voters(&mut self, now: &ObservedState) -> Result<(), Contradiction> {
        let index = now.state.voters_index;
        let Some(term) = now.state.term_at(index).filter(|_| !now.state.voters[0].is_empty()) else {
            return Ok(());
        };
        let first = self.voters.entry((index, term)).or_insert_with(|| now.clone());
        if first.state.voters == now.state.voters {
            return Ok(());
        }
        let place = format!("as of entry {index} of term {term}");
        first.contradiction(match (first.seen.replica, now.seen.replica) {
            (one, other) if one == other => {
                format!("replica {one} now has other voters {place} than it had before")
            }
            (one, other) => format!("replicas {one} and {other} have different voters {place}"),
        })
    }

    /// Returns whether a replica may ever have had an entry of a leader's log.
    fn has_held(&self, replica: u32, leader: &InnerState, index: u64) -> bool {
        let held = &self.held[replica as usize];
        let of_term = |term| held.by_term.get(&term).copied().unwrap_or(0);
        held.term > leader.term
            || held.commit_index >= index
            || leader.term_at(index).map_or(held.last_index, of_term) >= index
    }
}

/// Checks that two logs with the same entry also have the same entry before it. The first violation can only be where a
/// term begins in one of the logs.
fn check_log_matching(now: &ObservedState, other: &ObservedState) -> Result<(), Contradiction> {
    let terms = |index| now.state.term_at(index).zip(other.state.term_at(index));
    for &(index, term) in now.state.terms().iter().chain(other.state.terms()) {
        if terms(index) == Some((term, term)) && terms(index - 1).is_some_and(|(own, theirs)| own != theirs) {
            return other.contradiction(format!(
                "replicas {} and {} both have entry {index} of term {term}, but different entries before it",
                other.seen.replica, now.seen.replica
            ));
        }
    }
    Ok(())
}

impl ObservedState {
    fn contradiction(&self, what: String) -> Result<(), Contradiction> {
        Err((what, Some(self.seen.clone())))
    }
}

impl HighWaterMarks {
    fn add(&mut self, state: &InnerState, has_other_terms: bool) {
        self.term = self.term.max(state.term);
        self.commit_index = self.commit_index.max(state.commit_index);
        self.last_index = self.last_index.max(state.last_index);
        let mut end = state.last_index;
        for &(first, term) in state.terms().iter().rev().take(if has_other_terms { usize::MAX } else { 1 }) {
            let highest = self.by_term.entry(term).or_default();
            *highest = end.max(*highest);
            end = first - 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::simulation::Step;
    use protocol_core::{ReplicaId, Time};

    use super::*;

    fn follower(term: u64, log: &[u64], commit_index: u64) -> InnerState {
        let mut state = InnerState::default();
        state.term = term;
        state.last_index = log.len() as u64;
        state.commit_index = commit_index;
        state.set_terms(1, |index| log[index as usize - 1]);
        state
    }

    fn leader(term: u64, log: &[u64], commit_index: u64, matched: &[(u32, u64)]) -> InnerState {
        let mut state = follower(term, log, commit_index);
        state.is_leader = true;
        state.matched = matched.into();
        state.set_voters(0, [0, 1, 2], []);
        state
    }

    /// Returns the violation that the last state causes. The earlier states must be valid.
    fn verdict(states: &[(u32, InnerState)]) -> String {
        verdict_in(Family::Raft, states)
    }

    fn verdict_in(family: Family, states: &[(u32, InnerState)]) -> String {
        let mut invariants = InnerInvariants::new(family, 3);
        let mut check = |(replica, state): &(u32, InnerState)| {
            let state = Arc::new(state.clone());
            let seen = Seen { at: Time(0), replica: ReplicaId(*replica), step: Step::Shows(state.clone()) };
            invariants.check(&seen, &state).err().map(|(what, _)| what).unwrap_or_default()
        };
        let (last, earlier) = states.split_last().unwrap();
        earlier.iter().for_each(|state| assert_eq!(check(state), ""));
        check(last)
    }

    #[test]
    fn a_commit_index_stays_within_the_log_and_does_not_fall() {
        assert_eq!(verdict(&[(1, follower(1, &[1], 2))]), "replica 1 commits entry 2, but its log ends at 1");
        let falls = [(1, follower(1, &[1, 1], 2)), (1, follower(1, &[1, 1], 1))];
        assert_eq!(verdict(&falls), "the commit index of replica 1 fell from 2 to 1");
    }

    #[test]
    fn logs_match_and_committed_entries_agree() {
        let with = |state| verdict(&[(0, follower(3, &[1, 2, 3], 2)), (1, state)]);
        assert_eq!(with(follower(1, &[1, 1, 1, 1], 1)), "", "an entry that is not committed may differ");
        let unmatched = "replicas 0 and 1 both have entry 3 of term 3, but different entries before it";
        assert_eq!(with(follower(3, &[1, 1, 3], 0)), unmatched);
        let other = "replica 0 committed entry 2 of term 2, and replica 1 commits one of term 1";
        assert_eq!(with(follower(3, &[1, 1, 1], 3)), other);
    }

    #[test]
    fn a_leader_has_everything_that_earlier_terms_committed() {
        let with = |state| verdict(&[(0, follower(2, &[1, 2], 2)), (1, state)]);
        let lacks = "replica 1 leads term 3 without entry 2, which replica 0 committed in term 2";
        assert_eq!([with(leader(3, &[1], 0, &[])), with(leader(3, &[1, 3], 0, &[]))], [lacks; 2]);
        assert_eq!([with(leader(3, &[1, 2], 0, &[])), with(leader(1, &[1, 1], 0, &[]))], [""; 2]);
    }

    #[test]
    fn a_leader_counts_and_commits_only_what_its_followers_had() {
        let with = |one, last| verdict(&[(0, leader(2, &[1, 2], 0, &[])), (1, one), (0, last)]);
        let matches = leader(2, &[1, 2], 0, &[(1, 2)]);
        let commits = leader(2, &[1, 2], 2, &[]);
        let never = "leader 0 counts entry 2 as replicated to 1, which never had it";
        assert_eq!(with(follower(2, &[1, 1], 0), matches.clone()), never);
        let alone = "leader 0 commits entry 2, which only 1 of its 3 voters ever had";
        assert_eq!(with(follower(2, &[1], 0), commits.clone()), alone);
        assert_eq!([with(follower(2, &[1, 2], 0), commits), with(follower(3, &[1, 3], 0), matches)], [""; 2]);
    }

    #[test]
    fn a_leader_of_paxos_may_give_a_committed_entry_its_own_ballot() {
        let with = |log: &[u64]| {
            verdict_in(Family::Paxos, &[(0, follower(1, &[1], 1)), (1, leader(2, log, 0, &[]))])
        };
        assert_eq!(with(&[2]), "");
        assert!(with(&[]).contains("without entry 1"));
    }

    #[test]
    fn a_replica_that_does_not_exist_is_blamed_on_the_adapter() {
        assert!(
            verdict(&[(0, leader(1, &[], 0, &[(3, 0)]))])
                .starts_with("the adapter of replica 0 reports an unknown replica 3")
        );
    }

    #[test]
    fn the_same_entry_has_the_same_voters() {
        let with_voters = |log: &[u64], voters: &[u32]| {
            let mut state = follower(2, log, 0);
            state.set_voters(2, voters.iter().copied(), []);
            state
        };
        let with = |state| verdict(&[(0, with_voters(&[1, 2], &[0, 1])), (1, state)]);
        assert_eq!([with(with_voters(&[1, 2], &[1, 0])), with(with_voters(&[1, 1], &[1, 2]))], [""; 2]);
        let differ = "replicas 0 and 1 have different voters as of entry 2 of term 2";
        assert_eq!(with(with_voters(&[1, 2], &[1, 2])), differ);
    }
}
