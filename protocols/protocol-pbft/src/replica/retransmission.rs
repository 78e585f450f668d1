//! Recovery from lost messages. Each replica reports its progress, and its peers resend the messages that it lacks.
//! Retransmission is driven by the receiver, as in the library of the TOCS 2002 paper (§5.2), so that replicas that are
//! up to date get no duplicates.

use protocol_core::{Command, ReplicaId, Wire};

use crate::authenticator::Digest;
use crate::batch::Batch;
use crate::log::{Content, Request};
use crate::messages::{Body, Status, Vote};
use crate::replica::{FETCH, Out, PbftReplica, TICK};

/// The maximum number of sequence numbers whose votes are resent in reply to one status.
const MAX_RESENT_SEQS: u64 = 16;
/// The approximate limit on the bytes of requests in one reply.
const MAX_CONTENT_BYTES: usize = 4 << 20;
/// The maximum number of requests in one fetch.
const MAX_FETCH_REQUESTS: usize = 16_384;

impl PbftReplica {
    /// Sends this replica's status to the next peer, or to all peers if it has been stuck since the last tick.
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        out.set_timer(TICK, self.options.tick);
        let moved = self.executed != self.executed_at_tick || self.view != self.view_at_tick;
        self.executed_at_tick = self.executed;
        self.view_at_tick = self.view;
        let behind = self.checkpoints.ahead.is_some() || self.peers_executed() > self.executed;
        let busy = !self.active || behind || !self.pool.is_empty() || self.log.last() > self.executed;
        let stuck = busy && !moved;
        let status = Body::Status(Status {
            view: self.view,
            active: self.active,
            stable: self.log.low(),
            executed: self.executed,
            stuck,
        });
        if stuck {
            self.broadcast(status, out);
            self.fetch_state(out);
        } else {
            let to = self.next_peer();
            self.send(to, status, out);
        }
    }

    /// Returns the highest sequence number that f + 1 peers, and thus an honest one, claim to have executed.
    fn peers_executed(&self) -> u64 {
        let mut claims = self.claimed.clone();
        claims.sort_unstable_by(|a, b| b.cmp(a));
        claims.get(self.quorums.weak_certificate() - 1).copied().unwrap_or(0)
    }

    /// Handles a peer's status by resending the messages that the peer may lack.
    pub(crate) fn on_status(&mut self, from: ReplicaId, status: Status, out: &mut Out) {
        let claimed = &mut self.claimed[from.index()];
        *claimed = status.executed.max(*claimed);
        let waits = status.view == self.view && !status.active && status.stuck;
        if status.view < self.view || waits {
            let own = self.changes[self.id.index()].clone().filter(|change| change.view == self.view);
            match (&self.new_view, own) {
                (Some(new_view), _) if self.active => self.send(from, Body::NewView(new_view.clone()), out),
                (_, Some(change)) if !self.active => self.send(from, Body::ViewChange(change), out),
                _ => {}
            }
        }
        if !status.stuck {
            return;
        }
        // The peer needs the certificate to advance its watermarks, even if it has executed that far.
        if status.stable < self.log.low()
            && let Some((certificate, _)) = &self.checkpoints.stable
        {
            self.send(from, Body::Stable(certificate.clone()), out);
        }
        // The next checkpoint makes up for lost votes, but a peer whose log is full never reaches it.
        if status.executed.saturating_sub(status.stable) >= self.options.log_window {
            self.resend_checkpoint(from, out);
        }
        // Claims are cheaper than votes, but the peer needs f + 1 of them. If it asks again, fewer replicas may know of
        // the commit, and the others may need this replica's votes for a quorum.
        let asks_again = self.stuck_at[from.index()].replace(status.executed) == Some(status.executed);
        let last = self.log.last().min(status.executed.saturating_add(MAX_RESENT_SEQS));
        for seq in status.executed.saturating_add(1)..=last {
            let committed = self.log.get(seq).and_then(|slot| slot.committed);
            if let Some(digest) = committed {
                self.send(from, Body::Committed { seq, digest }, out);
            }
            if asks_again || (committed.is_none() && self.active) {
                self.resend_votes(from, seq, out);
            }
        }
    }

    /// Resends this replica's votes for `seq`.
    fn resend_votes(&mut self, to: ReplicaId, seq: u64, out: &mut Out) {
        let view = self.view;
        let leads = self.leads();
        let Some(slot) = self.log.get(seq) else { return };
        let acceptance = slot.proposal.and_then(|digest| match slot.content(&digest) {
            Some(content) if leads => Some(Body::PrePrepare { view, seq, batch: content.batch.clone() }),
            _ => (slot.sent_prepare && !leads).then_some(Body::Prepare(Vote { view, seq, digest })),
        });
        // A COMMIT stays valid after its sender has left the view.
        let commit = slot.prepared.map(|(view, digest)| Body::Commit(Vote { view, seq, digest }));
        for body in acceptance.into_iter().chain(commit) {
            self.send(to, body, out);
        }
    }

    /// Schedules a fetch for an incomplete batch. Clients send to all replicas, so the missing requests are probably in
    /// flight, and the fetch is delayed.
    pub(crate) fn fetch_later(&mut self, out: &mut Out) {
        if !std::mem::replace(&mut self.fetching, true) {
            out.set_timer(FETCH, self.options.tick / 10);
        }
    }

    /// Requests the missing parts of batches from the primary, which proposed them, and from the next peer.
    pub(crate) fn on_fetch_timer(&mut self, out: &mut Out) {
        self.fetching = false;
        let me = self.id;
        let primary = self.primary();
        let other = self.next_peer();
        let asked: Vec<u64> = self.incomplete.iter().copied().take(MAX_RESENT_SEQS as usize).collect();
        for seq in asked {
            let Some(slot) = self.log.get(seq) else { continue };
            let Some(digest) = slot.expected_digest() else { continue };
            let content = slot.content(&digest);
            let missing: Vec<u32> = content.map_or(Vec::new(), |content| {
                content.missing.iter().copied().take(MAX_FETCH_REQUESTS).collect()
            });
            for to in [primary, other].into_iter().filter(|&to| to != me) {
                self.send(to, Body::Fetch { seq, digest, missing: missing.clone() }, out);
            }
        }
        if !self.incomplete.is_empty() {
            self.fetch_later(out);
        }
    }

    /// Replies with a batch and those of the requested requests that this replica has.
    pub(crate) fn on_fetch(
        &mut self,
        from: ReplicaId,
        seq: u64,
        digest: Digest,
        missing: &[u32],
        out: &mut Out,
    ) {
        let Some(content) = self.log.get(seq).and_then(|slot| slot.content(&digest)) else { return };
        let mut bytes = 0;
        let requests = missing.iter().filter_map(|&place| {
            let request = content.requests.get(place as usize)?.as_ref()?;
            Some((place, request.command.clone()))
        });
        let requests = requests.take_while(|(_, command)| {
            let fits = bytes < MAX_CONTENT_BYTES;
            bytes += command.encoded_len();
            fits
        });
        let requests = requests.collect();
        let batch = content.batch.clone();
        self.send(from, Body::Content { seq, batch, requests }, out);
    }

    /// Handles the reply to a fetch. The content is verified by its digests, so the sender need not be trusted.
    pub(crate) fn on_content(
        &mut self,
        seq: u64,
        batch: Batch,
        requests: Vec<(u32, Command)>,
        out: &mut Out,
    ) {
        let Some(slot) = self.log.get_mut(seq) else { return };
        let digest = batch.digest();
        if slot.expected_digest() != Some(digest) {
            return;
        }
        if slot.content(&digest).is_none() {
            if !batch.is_genuine() {
                return;
            }
            self.store_batch(seq, batch);
        }
        let Some(content) = self.log.get_mut(seq).and_then(|slot| slot.content_mut(&digest)) else { return };
        for (place, command) in requests {
            let Some(entry) = content.batch.entry(place as usize) else { continue };
            let Some(opened) = self.seal.open(&command, &self.keys) else { continue };
            if opened.digest != entry.digest || content.requests[place as usize].is_some() {
                continue;
            }
            if opened.authentic && !self.executed_ids.contains(entry.id) {
                // From now on this replica ensures that the request is executed, under any primary.
                self.pool.insert(command.clone(), opened.digest);
            }
            content.requests[place as usize] = Some(Request { command, authentic: opened.authentic });
        }
        let Content { requests, missing, .. } = content;
        missing.retain(|&place| requests[place as usize].is_none());
        self.complete(seq, out);
    }
}
