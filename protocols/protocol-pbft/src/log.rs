//! The log between the watermarks: the state of each sequence number that no stable checkpoint covers yet.

use std::collections::VecDeque;

use protocol_core::{Command, IdSet, ReplicaId};

use crate::authenticator::Digest;
use crate::batch::{Batch, Entry};
use crate::records::Record;

/// The result of recording a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteOutcome {
    /// The vote is new and was counted.
    Counted,
    /// The vote is a duplicate, or its sender has voted in a later view.
    Known,
    /// The sender has voted for another batch in the same view.
    Contradiction,
}

/// The votes for one sequence number. Only the vote from each replica's latest view is kept. Byzantine replicas
/// therefore cannot fill memory, and votes for a view that this replica has not entered yet are not lost.
#[derive(Clone, Debug, Default)]
pub(crate) struct Votes {
    ballots: Vec<Ballot>,
}

#[derive(Clone, Debug)]
struct Ballot {
    view: u64,
    digest: Digest,
    /// A bit per replica.
    voters: u128,
}

impl Votes {
    pub(crate) fn cast(&mut self, view: u64, digest: Digest, voter: ReplicaId) -> VoteOutcome {
        let bit = 1 << voter.0;
        if let Some(earlier) = self.ballots.iter_mut().find(|ballot| ballot.voters & bit != 0) {
            if earlier.view == view && earlier.digest != digest {
                return VoteOutcome::Contradiction;
            }
            if earlier.view >= view {
                return VoteOutcome::Known;
            }
            earlier.voters &= !bit;
            self.ballots.retain(|ballot| ballot.voters != 0);
        }
        match self.ballots.iter_mut().find(|ballot| ballot.view == view && ballot.digest == digest) {
            Some(ballot) => ballot.voters |= bit,
            None => self.ballots.push(Ballot { view, digest, voters: bit }),
        }
        VoteOutcome::Counted
    }

    /// Returns the number of votes for `digest` in `view`.
    pub(crate) fn count(&self, view: u64, digest: &Digest) -> usize {
        let ballot = self.ballots.iter().find(|ballot| ballot.view == view && ballot.digest == *digest);
        ballot.map_or(0, |ballot| ballot.voters.count_ones() as usize)
    }

    /// Returns the batch that at least `quorum` replicas voted for in one view, if any.
    pub(crate) fn quorum_choice(&self, quorum: usize) -> Option<Digest> {
        let elected = self.ballots.iter().find(|ballot| ballot.voters.count_ones() as usize >= quorum);
        elected.map(|ballot| ballot.digest)
    }

    /// Returns a bit mask of the replicas that voted for `digest` in any view.
    pub(crate) fn backers(&self, digest: &Digest) -> u128 {
        let for_it = self.ballots.iter().filter(|ballot| ballot.digest == *digest);
        for_it.fold(0, |all, ballot| all | ballot.voters)
    }
}

/// A request of a batch.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) command: Command,
    /// Whether this replica has verified the client's seal.
    pub(crate) authentic: bool,
}

/// A batch with those of its requests that this replica has received.
#[derive(Clone, Debug)]
pub(crate) struct Content {
    pub(crate) batch: Batch,
    pub(crate) requests: Vec<Option<Request>>,
    /// The indices of the missing requests.
    pub(crate) missing: Vec<u32>,
}

impl Content {
    pub(crate) fn new(batch: Batch) -> Self {
        let length = batch.len();
        Content { batch, requests: vec![None; length], missing: (0..length as u32).collect() }
    }

    /// Fills in the requests that `find` returns. Requests that were already executed no longer count as missing.
    pub(crate) fn fill(&mut self, executed: &IdSet, mut find: impl FnMut(u32, &Entry) -> Option<Request>) {
        let Content { batch, requests, missing } = self;
        if missing.len() == batch.len() {
            // All requests are missing, so iterate over the entries once.
            missing.clear();
            for (place, entry) in (0..).zip(batch.entries()) {
                requests[place as usize] = find(place, &entry);
                if requests[place as usize].is_none() && !executed.contains(entry.id) {
                    missing.push(place);
                }
            }
            return;
        }
        missing.retain(|&place| {
            let Some(entry) = batch.entry(place as usize) else { return false };
            requests[place as usize] = find(place, &entry);
            requests[place as usize].is_none() && !executed.contains(entry.id)
        });
    }

    /// Returns whether no request is missing.
    pub(crate) fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// Returns whether every request is either present or already executed.
    pub(crate) fn is_executable(&self, executed: &IdSet) -> bool {
        let is_done =
            |&place: &u32| self.batch.entry(place as usize).is_some_and(|entry| executed.contains(entry.id));
        self.missing.iter().all(is_done)
    }

    /// Returns the record that stores this batch and its requests on disk.
    pub(crate) fn record(&self, seq: u64) -> Record {
        let requests = (0..).zip(&self.requests);
        let requests =
            requests.filter_map(|(place, request)| Some((place, request.as_ref()?.command.clone())));
        Record::Content(seq, self.batch.clone(), requests.collect())
    }

    /// Returns whether all requests that are present have a valid client seal.
    pub(crate) fn is_authentic(&self) -> bool {
        self.requests.iter().flatten().all(|request| request.authentic)
    }
}

/// The state of one sequence number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot {
    /// The batch that the primary of the current view proposed.
    pub(crate) proposal: Option<Digest>,
    /// Whether the proposal came from the NEW-VIEW, and is therefore backed by the sets Q of f + 1 replicas.
    pub(crate) chosen: bool,
    /// A PRE-PREPARE of a view that this replica has yet to enter.
    pub(crate) early: Option<(u64, Batch)>,
    /// The known batches that were proposed for this slot. There are several only after a view change.
    pub(crate) contents: Vec<Content>,
    /// This replica's part of the set Q.
    pub(crate) preprepared: Vec<(Digest, u64)>,
    /// This replica's part of the set P.
    pub(crate) prepared: Option<(u64, Digest)>,
    pub(crate) prepares: Votes,
    pub(crate) commits: Votes,
    /// The claims of other replicas that a batch is committed.
    pub(crate) claims: Votes,
    /// Whether this replica has sent its PRE-PREPARE or PREPARE in the current view.
    pub(crate) sent_prepare: bool,
    /// Whether this replica has sent its COMMIT in the current view.
    pub(crate) sent_commit: bool,
    pub(crate) committed: Option<Digest>,
    /// Whether clients were answered before the commit.
    pub(crate) tentative: bool,
}

impl Slot {
    /// The maximum number of elements of Q per sequence number. Dropping old ones cannot violate agreement: a smaller Q
    /// only makes the next primary wait for more view changes.
    const KEPT_PREPREPARED: usize = 8;

    pub(crate) fn content(&self, digest: &Digest) -> Option<&Content> {
        self.contents.iter().find(|content| content.batch.digest() == *digest)
    }

    pub(crate) fn content_mut(&mut self, digest: &Digest) -> Option<&mut Content> {
        self.contents.iter_mut().find(|content| content.batch.digest() == *digest)
    }

    /// Returns the digest of the committed batch, or else that of the proposed one.
    pub(crate) fn expected_digest(&self) -> Option<Digest> {
        self.committed.or(self.proposal)
    }

    /// Adds a batch to Q.
    pub(crate) fn preprepare(&mut self, view: u64, digest: Digest) {
        self.preprepared.retain(|(known, _)| *known != digest);
        if self.preprepared.len() == Self::KEPT_PREPREPARED {
            self.preprepared.remove(0);
        }
        self.preprepared.push((digest, view));
    }

    /// Clears the state of the view that ends. P, Q, contents and votes are kept.
    pub(crate) fn leave_view(&mut self) {
        self.proposal = None;
        self.chosen = false;
        self.sent_prepare = false;
        self.sent_commit = false;
    }
}

/// The slots above the low watermark h, up to h + L (OSDI '99 §4.2).
#[derive(Clone, Debug)]
pub(crate) struct Log {
    low: u64,
    window: u64,
    slots: VecDeque<Slot>,
}

impl Log {
    pub(crate) fn new(window: u64) -> Self {
        Log { low: 0, window, slots: VecDeque::new() }
    }

    /// Returns the low watermark h.
    pub(crate) fn low(&self) -> u64 {
        self.low
    }

    /// Returns the high watermark h + L.
    pub(crate) fn high(&self) -> u64 {
        self.low + self.window
    }

    /// Returns the highest sequence number that has a slot.
    pub(crate) fn last(&self) -> u64 {
        self.low + self.slots.len() as u64
    }

    pub(crate) fn get(&self, seq: u64) -> Option<&Slot> {
        self.slots.get(seq.checked_sub(self.low + 1)? as usize)
    }

    pub(crate) fn get_mut(&mut self, seq: u64) -> Option<&mut Slot> {
        self.slots.get_mut(seq.checked_sub(self.low + 1)? as usize)
    }

    /// Returns the slot for `seq`, creating it if necessary, or `None` if `seq` is outside the watermarks.
    pub(crate) fn entry(&mut self, seq: u64) -> Option<&mut Slot> {
        let index = seq.checked_sub(self.low + 1)?;
        if index >= self.window {
            return None;
        }
        if index as usize >= self.slots.len() {
            self.slots.resize_with(index as usize + 1, Slot::default);
        }
        self.slots.get_mut(index as usize)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Slot)> {
        (self.low + 1..).zip(&self.slots)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut Slot)> {
        (self.low + 1..).zip(&mut self.slots)
    }

    /// Raises the low watermark, and drops the slots up to it.
    pub(crate) fn advance(&mut self, low: u64) {
        let below = low.saturating_sub(self.low).min(self.slots.len() as u64);
        self.slots.drain(..below as usize);
        self.low = self.low.max(low);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Digest = Digest([1; 32]);
    const B: Digest = Digest([2; 32]);

    #[test]
    fn only_a_replicas_vote_in_its_latest_view_counts() {
        let mut votes = Votes::default();
        assert_eq!(votes.cast(1, A, ReplicaId(0)), VoteOutcome::Counted);
        assert_eq!(votes.cast(1, A, ReplicaId(0)), VoteOutcome::Known);
        assert_eq!(votes.cast(1, B, ReplicaId(0)), VoteOutcome::Contradiction);
        assert_eq!(votes.cast(0, B, ReplicaId(0)), VoteOutcome::Known);
        votes.cast(1, A, ReplicaId(1));
        assert_eq!((votes.count(1, &A), votes.quorum_choice(2), votes.quorum_choice(3)), (2, Some(A), None));
        assert_eq!(votes.cast(2, A, ReplicaId(1)), VoteOutcome::Counted);
        assert_eq!((votes.count(1, &A), votes.count(2, &A)), (1, 1));
        assert_eq!(votes.quorum_choice(2), None, "votes of two views make no quorum");
        assert_eq!(votes.backers(&A), 0b11);
    }

    #[test]
    fn the_log_holds_what_is_between_the_watermarks() {
        let mut log = Log::new(4);
        assert!(log.entry(0).is_none() && log.entry(5).is_none());
        log.entry(3).unwrap().sent_commit = true;
        assert_eq!((log.last(), log.high()), (3, 4));
        log.advance(2);
        assert!(log.get(2).is_none() && log.get(3).unwrap().sent_commit);
        assert!(log.entry(6).is_some() && log.entry(7).is_none());
        log.advance(20);
        assert_eq!((log.low(), log.last()), (20, 20));
    }
}
