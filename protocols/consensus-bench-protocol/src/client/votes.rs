//! Counts the answers of several replicas to one command until its outcome is decided.

use crate::client_rule::ClientRule;
use crate::replica::Slot;

/// The state of a command after an answer has arrived or been lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// More answers are needed, and may still arrive.
    Open,
    /// This answer was the last one needed.
    Settled,
    /// There can no longer be enough answers.
    Failed,
}

/// The answers so far.
#[derive(Clone, Debug)]
pub(crate) struct Votes {
    /// The number of equal answers needed, or `None` if every live replica must answer, with any value.
    matching: Option<usize>,
    /// The number of replicas that may still answer.
    outstanding: usize,
    /// The slot and the output of the first answer, and the number of replicas that gave it.
    first: (Slot, u64, usize),
    /// The answers that differ from the first, which only a faulty replica causes.
    others: Vec<(Slot, u64, usize)>,
    settled: bool,
}

impl Votes {
    /// Creates an empty tally for a cluster of size `replicas`.
    pub(crate) fn new(rule: ClientRule, replicas: usize) -> Self {
        let matching = match rule {
            ClientRule::Everyone { matching } => Some(matching),
            ClientRule::Broadcast => None,
            ClientRule::Leader | ClientRule::Coordinator => Some(1),
        };
        Votes { matching, outstanding: replicas, first: (Slot(0), 0, 0), others: Vec::new(), settled: false }
    }

    /// Records a replica's answer.
    pub(crate) fn accept(&mut self, slot: Slot, output: u64) -> Verdict {
        self.outstanding = self.outstanding.saturating_sub(1);
        if self.first.2 == 0 {
            self.first = (slot, output, 0);
        }
        let mut answers = std::iter::once(&mut self.first).chain(&mut self.others);
        match answers.find(|(at, out, _)| self.matching.is_none() || (*at, *out) == (slot, output)) {
            Some(same) => same.2 += 1,
            None => self.others.push((slot, output, 1)),
        }
        self.verdict()
    }

    /// Records that a replica will not answer.
    pub(crate) fn lose(&mut self) -> Verdict {
        self.outstanding = self.outstanding.saturating_sub(1);
        self.verdict()
    }

    /// Records that a live replica did not answer in time. If every live replica must answer, the command fails.
    pub(crate) fn time_out(&mut self) -> Verdict {
        if self.matching.is_some() || self.settled {
            return self.lose();
        }
        self.settled = true;
        Verdict::Failed
    }

    /// Returns the number of answers so far, equal or not.
    pub(crate) fn answer_count(&self) -> usize {
        self.others.iter().fold(self.first.2, |sum, answer| sum + answer.2)
    }

    fn verdict(&mut self) -> Verdict {
        if self.settled {
            return Verdict::Open;
        }
        let most = self.others.iter().map(|answer| answer.2).fold(self.first.2, usize::max);
        let (enough, possible) = match self.matching {
            Some(matching) => (most >= matching, most + self.outstanding >= matching),
            None => (self.outstanding == 0 && most > 0, most + self.outstanding > 0),
        };
        match (enough, possible) {
            (true, _) => {
                self.settled = true;
                Verdict::Settled
            }
            (false, true) => Verdict::Open,
            (false, false) => Verdict::Failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Slot = Slot(7);
    const B: Slot = Slot(8);

    #[test]
    fn only_equal_answers_count_towards_the_quorum() {
        let mut votes = Votes::new(ClientRule::Everyone { matching: 2 }, 4);
        assert_eq!(votes.accept(A, 0), Verdict::Open);
        assert_eq!(votes.accept(B, 0), Verdict::Open);
        assert_eq!(votes.accept(A, 1), Verdict::Open);
        assert_eq!(votes.accept(A, 0), Verdict::Settled);
        assert_eq!(votes.answer_count(), 4);
        assert_eq!(votes.lose(), Verdict::Open, "settled once");
    }

    #[test]
    fn command_fails_once_a_quorum_is_impossible() {
        let mut votes = Votes::new(ClientRule::Everyone { matching: 2 }, 4);
        assert_eq!(votes.lose(), Verdict::Open);
        assert_eq!(votes.accept(A, 0), Verdict::Open);
        assert_eq!(votes.accept(B, 0), Verdict::Open);
        assert_eq!(votes.lose(), Verdict::Failed);
    }

    #[test]
    fn broadcast_needs_every_live_replica() {
        let mut votes = Votes::new(ClientRule::Broadcast, 3);
        assert_eq!(votes.accept(A, 0), Verdict::Open);
        assert_eq!(votes.lose(), Verdict::Open);
        assert_eq!(votes.accept(B, 0), Verdict::Settled);
        let mut none = Votes::new(ClientRule::Broadcast, 2);
        assert_eq!((none.lose(), none.lose()), (Verdict::Open, Verdict::Failed));
        let mut last_one_dies = Votes::new(ClientRule::Broadcast, 2);
        assert_eq!((last_one_dies.accept(A, 0), last_one_dies.lose()), (Verdict::Open, Verdict::Settled));
    }

    #[test]
    fn a_broadcast_fails_at_the_first_live_replica_that_is_late() {
        let mut votes = Votes::new(ClientRule::Broadcast, 3);
        assert_eq!(votes.accept(A, 0), Verdict::Open);
        assert_eq!(votes.time_out(), Verdict::Failed);
        assert_eq!((votes.time_out(), votes.accept(A, 0)), (Verdict::Open, Verdict::Open), "failed once");
        let mut equal = Votes::new(ClientRule::Everyone { matching: 1 }, 2);
        assert_eq!((equal.time_out(), equal.accept(A, 0)), (Verdict::Open, Verdict::Settled));
    }
}
