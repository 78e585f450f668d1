//! Catch-up for lagging replicas.
//!
//! Every replica periodically sends its height to one peer, in round-robin order, and receives the decisions that it
//! lacks. It accepts a decided batch if the signatures in the certificate, or the MACs addressed to it, are valid. A
//! Byzantine replica's MACs may be valid for some replicas only, so with MACs a correct certificate can fail
//! verification. In that case, and for snapshots, a replica accepts a value that f + 1 replicas send, because one of
//! them is honest.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use malachitebft_core_types::Value;
use protocol_core::{ReplicaId, Time};

use crate::certificates::is_decided;
use crate::context::Height;
use crate::keys::{Authentication, Keyring};
use crate::ledger::{Ledger, Queues};
use crate::messages::{Decision, Snapshot, TendermintMessage};

/// The approximate limit on the bytes of decided batches in one reply.
const MAX_ANSWER_BYTES: usize = 1 << 20;
/// The number of future heights for which received decisions are buffered.
const WINDOW: u64 = 4_096;

/// The catch-up state: the peers' heights, and the decisions and snapshots that they sent.
pub(crate) struct Sync {
    me: ReplicaId,
    replicas: usize,
    /// The highest height that each replica has reported.
    known: Vec<Height>,
    /// The starting height and the time of the last reply to each replica.
    helped: Vec<(Height, Time)>,
    /// The accepted decisions, by height.
    accepted: BTreeMap<Height, Arc<Decision>>,
    /// The unverified decisions that peers have sent, by height.
    claims: BTreeMap<Height, BTreeMap<ReplicaId, Arc<Decision>>>,
    snapshots: BTreeMap<ReplicaId, Snapshot>,
    ticks: u64,
    last_tick: Height,
}

impl Sync {
    pub(crate) fn new(me: ReplicaId, replicas: usize) -> Self {
        Sync {
            me,
            replicas,
            known: vec![Height(0); replicas],
            helped: vec![(Height(0), Time(0)); replicas],
            accepted: BTreeMap::new(),
            claims: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            ticks: 0,
            last_tick: Height(0),
        }
    }

    /// Notes that a peer sent a message for `height`, and has therefore decided all earlier heights.
    pub(crate) fn note_height(&mut self, from: ReplicaId, height: Height) {
        let known = &mut self.known[from.index()];
        *known = height.max(*known);
    }

    /// Sends this replica's height to the next peer, or to all peers if it is behind and made no progress since the
    /// last tick.
    pub(crate) fn tick(&mut self, next: Height, effects: &mut Queues) {
        let stuck = self.last_tick == next && self.is_behind(next);
        self.last_tick = next;
        self.ticks += 1;
        if stuck {
            return self.request_catch_up(next, effects);
        }
        let others = self.replicas as u64 - 1;
        let distance = 1 + self.ticks % others;
        let to = (u64::from(self.me.0) + distance) % self.replicas as u64;
        effects.send(ReplicaId(to as u32), TendermintMessage::Status(next));
    }

    /// Sends this replica's height to all peers, which reply with the decisions that it lacks.
    pub(crate) fn request_catch_up(&self, next: Height, effects: &mut Queues) {
        effects.broadcast(self.me, self.replicas, &TendermintMessage::Status(next));
    }

    /// Returns whether any peer has reported a height above `next`.
    pub(crate) fn is_behind(&self, next: Height) -> bool {
        self.known.iter().any(|&known| known > next)
    }

    /// Sends a peer the decisions or the snapshot that it lacks. A reply for the same height is repeated only after the
    /// pause.
    pub(crate) fn send_catch_up(
        &mut self,
        peer: ReplicaId,
        height: Height,
        ledger: &Ledger,
        pause: (Time, Duration),
        effects: &mut Queues,
    ) {
        let (now, pause) = pause;
        let (last, at) = self.helped[peer.index()];
        if height >= ledger.next() || (last == height && now < at + pause) {
            return;
        }
        let message = match ledger.decisions_from(height, MAX_ANSWER_BYTES) {
            Some(decisions) => TendermintMessage::Decisions(decisions),
            None => match ledger.snapshot() {
                Some(snapshot) => TendermintMessage::Snapshot(snapshot.clone()),
                None => return,
            },
        };
        self.helped[peer.index()] = (height, now);
        effects.send(peer, message);
    }

    /// Handles the decisions that a peer sent. Returns `false` if one is certainly invalid.
    pub(crate) fn learn(
        &mut self,
        from: ReplicaId,
        decisions: &[Arc<Decision>],
        next: Height,
        keys: &mut Keyring,
    ) -> bool {
        let wanted = |decision: &&Arc<Decision>| (next.0..next.0 + WINDOW).contains(&decision.height.0);
        for decision in decisions.iter().filter(wanted) {
            if self.accepted.contains_key(&decision.height) {
                continue;
            }
            if is_decided(keys, self.replicas, decision) {
                self.accepted.insert(decision.height, decision.clone());
            } else if keys.authentication() == Authentication::Codes && decision.batch.is_genuine() {
                self.claim(from, decision);
            } else {
                return false;
            }
        }
        true
    }

    fn claim(&mut self, from: ReplicaId, decision: &Arc<Decision>) {
        let enough = self.weak_certificate();
        let claims = self.claims.entry(decision.height).or_default();
        claims.insert(from, decision.clone());
        let same = claims.values().filter(|claim| claim.batch.id() == decision.batch.id()).count();
        if same >= enough {
            self.accepted.insert(decision.height, decision.clone());
        }
    }

    /// Records a peer's snapshot, and returns it once f + 1 replicas have sent the same one.
    pub(crate) fn learn_snapshot(
        &mut self,
        from: ReplicaId,
        snapshot: Snapshot,
        next: Height,
    ) -> Option<Snapshot> {
        if snapshot.height < next {
            return None;
        }
        self.snapshots.insert(from, snapshot.clone());
        let same = self.snapshots.values().filter(|claim| **claim == snapshot).count();
        (same >= self.weak_certificate()).then_some(snapshot)
    }

    /// Removes and returns the accepted decision for `height`, if any.
    pub(crate) fn take(&mut self, height: Height) -> Option<Arc<Decision>> {
        self.accepted.remove(&height)
    }

    /// Drops the decisions and snapshots of heights before `next`.
    pub(crate) fn forget_before(&mut self, next: Height) {
        self.accepted.retain(|&height, _| height >= next);
        self.claims.retain(|&height, _| height >= next);
        self.snapshots.retain(|_, snapshot| snapshot.height >= next);
    }

    /// Returns f + 1, the size of a set that contains at least one honest replica.
    fn weak_certificate(&self) -> usize {
        (self.replicas - 1) / 3 + 1
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use malachitebft_core_types::Round;
    use protocol_core::{Command, CommandId};

    use super::*;
    use crate::context::Batch;

    const NEXT: Height = Height(1);

    /// Returns a decision without a certificate.
    fn uncertified_decision(id: u64) -> Arc<Decision> {
        let batch = Batch::new(vec![Command::new(CommandId(id), b"payload")]);
        Arc::new(Decision { height: NEXT, round: Round::new(0), batch, certificate: Vec::new() })
    }

    #[test]
    fn uncertified_decision_needs_macs_and_enough_matching_claims() {
        let mut keys = Keyring::new(Authentication::Codes, ReplicaId(0), 7, 1);
        let mut sync = Sync::new(ReplicaId(0), 7);
        for (from, id, accepted) in
            [(1, 5, false), (2, 6, false), (1, 5, false), (3, 5, false), (4, 6, false), (5, 5, true)]
        {
            assert!(sync.learn(ReplicaId(from), &[uncertified_decision(id)], NEXT, &mut keys));
            assert_eq!(sync.accepted.contains_key(&NEXT), accepted, "{from} says {id}");
        }
        assert_eq!(sync.take(NEXT), Some(uncertified_decision(5)));
        let mut keys = Keyring::new(Authentication::Signatures, ReplicaId(0), 7, 1);
        let mut sync = Sync::new(ReplicaId(0), 7);
        for from in 1..7 {
            assert!(!sync.learn(ReplicaId(from), &[uncertified_decision(5)], NEXT, &mut keys));
            assert_eq!(sync.take(NEXT), None);
        }
    }

    #[test]
    fn snapshot_is_accepted_when_enough_peers_send_it() {
        let mut sync = Sync::new(ReplicaId(0), 4);
        let snapshot = |state| Snapshot { height: Height(9), state: Bytes::from_static(state) };
        assert_eq!(sync.learn_snapshot(ReplicaId(1), snapshot(b"bad"), NEXT), None);
        assert_eq!(sync.learn_snapshot(ReplicaId(2), snapshot(b"truth"), NEXT), None);
        assert_eq!(sync.learn_snapshot(ReplicaId(2), snapshot(b"truth"), NEXT), None, "once each");
        assert_eq!(sync.learn_snapshot(ReplicaId(3), snapshot(b"truth"), NEXT), Some(snapshot(b"truth")));
        assert_eq!(sync.learn_snapshot(ReplicaId(3), snapshot(b"truth"), Height(10)), None, "long past");
    }
}
