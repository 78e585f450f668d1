//! Two additions to the library's elections: promises stay valid while a candidate gathers them, and a leader runs for
//! election again when a replica cannot follow it.

use std::collections::BTreeSet;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::HeartbeatReply;
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use omnipaxos::util::NodeId;

use crate::messages::Proposal;

/// The number of consecutive heartbeat rounds for which a replica must be stranded before its leader runs again. One
/// round may pass while a new leader announces itself.
const STRANDED_ROUNDS: u32 = 2;

/// The promises that a replica has received in the last ballot in which it was a candidate.
///
/// The library keeps the longest log that came with any promise, but takes the decided index only from the current
/// promises. A promise may change in between. A follower withdraws it after losing its connection or promising a higher
/// ballot, and a restarted follower may repeat it with a lower decided index. The leader then holds a snapshot that
/// extends beyond its decided index, and makes followers discard entries needlessly (`LeaderState::reset_promise` and
/// `handle_majority_promises` in 0.2.4). However, a promise is durable and stays valid whatever its sender says later.
/// So while promises are gathered, only the first from each replica counts.
#[derive(Debug, Default)]
pub struct Promises {
    ballot: Ballot,
    from: BTreeSet<NodeId>,
}

/// The handling of a message that arrives while promises are gathered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The message is passed to the library.
    Pass,
    /// The message is dropped, because it would withdraw or replace a promise. Its sender repeats it if necessary.
    Keep,
    /// The message is dropped for the same reason, but its sender waits for a new `Prepare`, which must be sent.
    AskAgain(NodeId),
}

impl Promises {
    /// Records an outgoing message. A `Prepare` in a new ballot resets the promises.
    pub fn sent(&mut self, message: &Message<Proposal>) {
        let Message::SequencePaxos(PaxosMessage { msg: PaxosMsg::Prepare(prepare), .. }) = message else {
            return;
        };
        if prepare.n != self.ballot {
            *self = Promises { ballot: prepare.n, from: BTreeSet::new() };
        }
    }

    /// Decides how to handle a message that arrives while promises are gathered in `ballot`.
    pub fn judge(&mut self, ballot: Ballot, message: &Message<Proposal>) -> Verdict {
        let Message::SequencePaxos(PaxosMessage { from, msg, .. }) = message else { return Verdict::Pass };
        if ballot != self.ballot {
            return Verdict::Pass;
        }
        match msg {
            PaxosMsg::Promise(promise) if promise.n == ballot && !self.from.insert(*from) => Verdict::Keep,
            PaxosMsg::PrepareReq(request) if request.n <= ballot && self.from.contains(from) => {
                Verdict::AskAgain(*from)
            }
            PaxosMsg::NotAccepted(_) if self.from.contains(from) => Verdict::Keep,
            _ => Verdict::Pass,
        }
    }
}

/// A detector for replicas that cannot follow their leader.
///
/// A replica that has promised a higher ballot, which has no leader, accepts nothing from a leader with a lower ballot.
/// That leader does not find out: its `Prepare` gets no response, and it ignores requests for a `Prepare` from a higher
/// ballot (`handle_prepare` and `handle_preparereq` in 0.2.4). The stranded replica does not become a candidate either,
/// because its neighbours have a working leader. Heartbeats reveal the situation, and the leader regains the replica by
/// running again with a higher ballot.
#[derive(Debug, Default)]
pub struct Stranded {
    rounds: u32,
}

impl Stranded {
    /// Records the heartbeat replies of one round at a leader with the ballot `mine`. Once a replica has been stranded
    /// for long enough, returns the ballot that the leader has to exceed.
    pub fn after_round(
        &mut self,
        mine: Ballot,
        write_quorum: usize,
        heartbeats: &[HeartbeatReply],
    ) -> Option<Ballot> {
        let promised = promised_above(mine, write_quorum, heartbeats);
        self.rounds = if promised.is_some() { self.rounds + 1 } else { 0 };
        if self.rounds < STRANDED_ROUNDS {
            return None;
        }
        self.rounds = 0;
        promised
    }

    /// Resets the count, after a round in which this replica was not the leader.
    pub fn clear(&mut self) {
        self.rounds = 0;
    }
}

/// Returns the highest ballot above `mine` that a leaderless replica has promised, provided that this leader can
/// commit.
fn promised_above(mine: Ballot, write_quorum: usize, heartbeats: &[HeartbeatReply]) -> Option<Ballot> {
    // A candidate with a higher ballot will soon lead, and the library itself detects a lack of followers.
    let rival = heartbeats.iter().any(|reply| reply.ballot > mine);
    let followers = heartbeats.iter().filter(|reply| reply.leader <= mine).count();
    if rival || 1 + followers < write_quorum {
        return None;
    }
    heartbeats.iter().filter(|reply| !reply.happy && reply.leader > mine).map(|reply| reply.leader).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use omnipaxos::messages::sequence_paxos::{NotAccepted, Prepare, PrepareReq, Promise};

    fn ballot(n: u32, pid: NodeId) -> Ballot {
        Ballot::with(1, n, 0, pid)
    }

    fn message(from: NodeId, msg: PaxosMsg<Proposal>) -> Message<Proposal> {
        Message::SequencePaxos(PaxosMessage { from, to: 3, msg })
    }

    fn promise(from: NodeId, n: Ballot) -> Message<Proposal> {
        let n_accepted = Ballot::default();
        let promise = Promise { n, n_accepted, decided_idx: 0, accepted_idx: 0, log_sync: None };
        message(from, PaxosMsg::Promise(promise))
    }

    fn request(from: NodeId, n: Ballot) -> Message<Proposal> {
        message(from, PaxosMsg::PrepareReq(PrepareReq { n }))
    }

    fn refusal(from: NodeId, n: Ballot) -> Message<Proposal> {
        message(from, PaxosMsg::NotAccepted(NotAccepted { n }))
    }

    fn prepare(n: Ballot) -> Message<Proposal> {
        let prepare = Prepare { n, decided_idx: 0, n_accepted: Ballot::default(), accepted_idx: 0 };
        message(3, PaxosMsg::Prepare(prepare))
    }

    #[test]
    fn first_promise_per_replica_counts_until_the_next_ballot() {
        let mine = ballot(2, 3);
        let next = ballot(3, 3);
        let mut promises = Promises::default();
        assert_eq!(
            promises.judge(mine, &promise(1, mine)),
            Verdict::Pass,
            "it does not stand in this ballot"
        );
        promises.sent(&prepare(mine));
        assert_eq!(promises.judge(mine, &request(1, ballot(1, 3))), Verdict::Pass);
        assert_eq!(promises.judge(mine, &promise(1, ballot(1, 3))), Verdict::Pass, "of another ballot");
        assert_eq!(promises.judge(mine, &promise(1, mine)), Verdict::Pass);
        assert_eq!(promises.judge(mine, &promise(1, mine)), Verdict::Keep);
        assert_eq!(promises.judge(mine, &request(1, mine)), Verdict::AskAgain(1));
        assert_eq!(promises.judge(mine, &refusal(1, next)), Verdict::Keep);
        assert_eq!(promises.judge(mine, &request(1, next)), Verdict::Pass, "the library ignores it");
        assert_eq!(promises.judge(mine, &refusal(2, next)), Verdict::Pass);
        promises.sent(&prepare(mine));
        assert_eq!(promises.judge(mine, &promise(1, mine)), Verdict::Keep, "asked again, not anew");
        promises.sent(&prepare(next));
        assert_eq!(promises.judge(next, &promise(1, next)), Verdict::Pass);
    }

    fn reply(ballot: Ballot, leader: Ballot, happy: bool) -> HeartbeatReply {
        HeartbeatReply { round: 1, ballot, leader, happy }
    }

    #[test]
    fn leader_outbids_a_replica_stranded_for_two_rounds() {
        let mine = ballot(2, 1);
        let higher = ballot(2, 3);
        let content = reply(ballot(0, 2), mine, true);
        let lost = reply(ballot(0, 3), higher, false);
        let after = |rounds: &[&[HeartbeatReply]]| {
            let mut stranded = Stranded::default();
            rounds.iter().map(|round| stranded.after_round(mine, 2, round)).last().flatten()
        };
        let stuck = [content.clone(), lost.clone()];
        assert_eq!(after(&[&stuck]), None);
        assert_eq!(after(&[&stuck, &stuck]), Some(higher));
        assert_eq!(after(&[&stuck, &[], &stuck]), None, "not in a row");
        assert_eq!(after(&[&stuck, &stuck, &stuck]), None, "it has just stood again");
        let led = [content.clone(), reply(ballot(0, 3), higher, true)];
        assert_eq!(after(&[&led, &led]), None, "the higher ballot has a leader");
        let rival = [content, reply(higher, higher, false)];
        assert_eq!(after(&[&rival, &rival]), None, "the higher ballot is stood in");
        let alone = [lost];
        assert_eq!(after(&[&alone, &alone]), None, "the leader can't commit");
    }
}
