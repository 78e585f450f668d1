//! One round of a simulated replica: its inputs, its effects and their cost.

use slab::Slab;

use super::client::Pending;
use super::cluster::trace::trace_item;
use super::cluster::{Envelope, SimEvent, SimulatedCluster};
use super::disk::Flushed;
use super::node::{InboxItem, SimNode};
use super::{Answered, Costs, Packet, Passed, Step, Witness};
use crate::client_rule::ClientRule;
use crate::held::HeldMessages;
use crate::network::FRAME_HEADER_BYTES;
use crate::operation::Mix;
use crate::replica::{
    AfterFailedFlush, Delivery, EffectQueues, Input, Rejection, Replica, ReplicaId, SyncToken, Time,
    TimerChange, View,
};
use crate::request::SubmitError;
use crate::wire::{Message, Wire};

/// The maximum number of items handled per wake-up.
const MAX_ITEMS_PER_WAKE_UP: usize = 1024;

impl<R: Replica> SimulatedCluster<R> {
    /// Runs one round: the inbox, then the client commands, then the effects. Returns `false` if the replica is paused
    /// or down.
    pub(super) fn run_round(&mut self, id: ReplicaId) -> bool {
        let node = &mut self.nodes[id.index()];
        node.woken = false;
        let now = Time(node.local_time(self.now));
        if node.replica.is_none() || node.paused {
            return false;
        }
        if std::mem::take(&mut node.has_failed_flushes) && !self.survives_failed_flushes(id) {
            self.stop_replica(id);
            self.nodes[id.index()].failure = Some("a flush of its log failed".into());
            return false;
        }
        if let Some(stopwatch) = &mut self.stopwatch {
            stopwatch.start_round(id, self.nodes[id.index()].inbox.iter().take(MAX_ITEMS_PER_WAKE_UP));
        }
        let SimNode { replica: Some(replica), inbox, effects, held, counters, application, .. } =
            &mut self.nodes[id.index()]
        else {
            return false;
        };
        let mut work = self.costs.wake_up_ns;
        counters.wake_ups += 1;
        if let Some(witness) = &self.witness {
            witness.begin_round(Time(self.now), id);
        }
        for item in inbox.drain(..inbox.len().min(MAX_ITEMS_PER_WAKE_UP)) {
            if let Some(trace) = &self.trace {
                trace_item(trace, self.now, id, &item);
            }
            if let Some(witness) = self.witness.as_ref().filter(|witness| witness.sees_all) {
                witness_item(witness, &item, &self.messages);
            }
            let input = match item {
                InboxItem::Request(pending) => {
                    self.requests.push(pending);
                    continue;
                }
                InboxItem::Message { from, key, bytes } => {
                    counters.drained_messages += 1;
                    work += self.costs.message_ns + self.costs.byte_ns * f64::from(bytes);
                    Input::Message { from, message: self.messages.remove(key) }
                }
                InboxItem::Change(change) => {
                    application.prepare(&change);
                    replica.change(now, change, effects);
                    continue;
                }
                InboxItem::Timer(timer) => Input::Timer(timer),
                InboxItem::Link(peer, up) => Input::Link { peer, up },
                InboxItem::Corrupt(behaviour) => Input::Corrupt(behaviour),
                InboxItem::Tune(name, value) => Input::Tune { name, value },
                InboxItem::LingerOver | InboxItem::FlushFailed(_) => continue,
                InboxItem::Synced(token) => {
                    held.mark_durable(token);
                    send_durable(held, effects);
                    Input::Synced(token)
                }
            };
            replica.step(now, input, effects);
        }
        if self.linger_ns > 0 || self.nodes[id.index()].linger.until.is_some() {
            self.linger(id);
        }
        if self.requests.iter().any(|pending| pending.deadline <= self.now) {
            self.fail_expired(id);
        }
        work += self.costs.request_ns * self.requests.len() as f64;
        let at = self.now + work as u64;
        self.propose(id, at);
        self.finish_round(id, at);
        if let Some(stopwatch) = &mut self.stopwatch {
            stopwatch.stop();
        }
        true
    }

    /// Holds this round's commands back so that their batch can fill. They are released if the linger time is over, the
    /// batch is full, or this replica does not order them.
    fn linger(&mut self, id: ReplicaId) {
        let orders = match self.clients.rule {
            ClientRule::Leader | ClientRule::Everyone { .. } => self.nodes[id.index()].leads,
            ClientRule::Coordinator | ClientRule::Broadcast => true,
        };
        let node = &mut self.nodes[id.index()];
        node.linger.commands.append(&mut self.requests);
        let full = node.linger.commands.len() >= self.largest_proposal;
        let waited = node.linger.until.is_some_and(|until| until <= self.now);
        if full || waited || !orders || node.linger.commands.is_empty() || self.linger_ns == 0 {
            node.linger.until = None;
            std::mem::swap(&mut node.linger.commands, &mut self.requests);
        } else if node.linger.until.is_none() {
            node.linger.number = node.linger.number.wrapping_add(1);
            let until = self.now.saturating_add(self.linger_ns);
            node.linger.until = Some(until);
            self.events.push(until, SimEvent::LingerOver(id, node.linger.number));
        }
    }

    /// Removes this round's commands whose deadline has passed, and answers them with a timeout.
    #[cold]
    fn fail_expired(&mut self, id: ReplicaId) {
        let now = self.now;
        for pending in self.requests.extract_if(.., |pending| pending.deadline <= now) {
            let answer = pending.answer(now, now, Err(SubmitError::TimedOut));
            self.clients.send_answer(id, answer, self.cards.as_deref(), &mut self.events);
        }
    }

    /// Offers the reads to the replica. Those that it returns stay with the other requests.
    fn offer_reads(&mut self, id: ReplicaId, at: u64, mix: Mix) {
        let is_read = |pending: &mut Pending| mix.is_read(pending.command.id());
        let reads: Vec<Pending> = self.requests.extract_if(.., is_read).collect();
        if reads.is_empty() {
            return;
        }
        let node = &mut self.nodes[id.index()];
        let commands = reads.iter().map(|read| read.command.clone()).collect();
        for mut read in reads {
            read.taken_up = self.now;
            node.unanswered.insert(read);
        }
        let now = Time(node.local_time(self.now));
        if let Some(replica) = &mut node.replica {
            for command in replica.read(now, commands, &mut node.effects) {
                self.requests.extend(node.unanswered.remove(&command.id()));
            }
        }
        self.forward_rejections(id, at);
    }

    /// Passes the pending client commands to the replica as one batch, or as several if there are too many.
    pub(super) fn propose(&mut self, id: ReplicaId, at: u64) {
        if let Some(mix) = self.mix.filter(|_| !self.requests.is_empty()) {
            self.offer_reads(id, at, mix);
        }
        while !self.requests.is_empty() {
            let node = &mut self.nodes[id.index()];
            let batch = self.requests.len().min(self.largest_proposal);
            let mut commands = Vec::with_capacity(batch);
            for mut pending in self.requests.drain(..batch) {
                commands.push(pending.command.clone());
                // A repeated request replaces the earlier one, or its watch.
                pending.taken_up = self.now;
                pending.watches = false;
                let before = node.unanswered.insert(pending);
                if let Some(watch) = before.filter(|before| before.watches) {
                    self.answers.extend(self.clients.record_answer(watch.unavailable_at(self.now)));
                }
            }
            if self.trace.is_some() {
                self.trace_commands(id, &commands);
            }
            let node = &mut self.nodes[id.index()];
            let before = node.effects.proposals;
            let now = Time(node.local_time(self.now));
            if let Some(replica) = &mut node.replica {
                replica.step(now, Input::Requests(commands), &mut node.effects);
            }
            node.effects.count_request_proposals(batch, before);
            self.forward_rejections(id, at);
        }
    }

    /// Flushes the replica until it has no more effects, and marks it as busy until they are done.
    pub(super) fn finish_round(&mut self, id: ReplicaId, mut at: u64) {
        loop {
            let node = &mut self.nodes[id.index()];
            let now = Time(node.local_time(self.now));
            let Some(replica) = &mut node.replica else { return };
            replica.flush(now, &mut node.effects);
            let synced;
            (at, synced) = self.apply_effects(id, at);
            // With memory storage a sync completes at once, so the replica continues in the same round.
            let Some(token) = synced else { break };
            let SimNode { replica: Some(replica), effects, held, .. } = &mut self.nodes[id.index()] else {
                return;
            };
            held.mark_durable(token);
            send_durable(held, effects);
            replica.step(now, Input::Synced(token), effects);
        }
        if let Some(witness) = &self.witness {
            witness_state(witness, &self.nodes[id.index()]);
        }
        let node = &mut self.nodes[id.index()];
        node.busy_until = at;
        node.core_time.add(self.now, at);
        self.schedule_wake_up(id);
    }

    /// Carries out the effects, starting at `at`. Returns the time at which they are done, and the token of any sync
    /// that completed at once.
    pub(super) fn apply_effects(&mut self, id: ReplicaId, at: u64) -> (u64, Option<SyncToken>) {
        if self.trace.is_some() {
            self.trace_effects(id);
        }
        if let Some(witness) = &self.witness {
            let EffectQueues { view, deliveries, sync, .. } = &self.nodes[id.index()].effects;
            witness_decisions(witness, *view, deliveries, *sync);
        }
        let at = at + self.charge_cryptography(id);
        let SimNode { held, effects, .. } = &mut self.nodes[id.index()];
        held.extend(&mut effects.held, effects.sync);
        send_durable(held, effects);
        let at = self.send_messages(id, at);
        let node = &mut self.nodes[id.index()];
        let checkpoint = node.effects.checkpoint.take();
        let records = node.effects.records.drain(..);
        match &mut node.disk {
            None => drop(records),
            Some(disk) => {
                node.counters.log_bytes += checkpoint.map_or(0, |records| disk.replace(records)) as u64;
                node.counters.log_bytes += records.map(|record| disk.append(record)).sum::<usize>() as u64;
            }
        }
        let [proposals, commands] = node.effects.take_proposals();
        node.counters.proposals += proposals;
        node.counters.proposed_commands += commands;
        node.collect_accusations();
        self.change_timers(id, at);
        if let Some((view, leader)) = self.nodes[id.index()].effects.view.take() {
            self.enter_view(id, at, view.0, leader);
        }
        self.forward_rejections(id, at);
        self.send_replies(id, at);
        let at = self.deliver(id, at);
        self.answer_reads(id, at);
        let node = &mut self.nodes[id.index()];
        let Some(token) = node.effects.sync.take() else { return (at, None) };
        node.counters.syncs += 1;
        let Some(disk) = &mut node.disk else { return (at, Some(token)) };
        if disk.sync(token) {
            self.schedule_flush(id, at);
        }
        (at, None)
    }

    /// Schedules the end of a flush that begins at `at`.
    pub(super) fn schedule_flush(&mut self, id: ReplicaId, at: u64) {
        let node = &mut self.nodes[id.index()];
        let ends = at + self.flushes.next_ns();
        node.disk_time.add(at, ends);
        self.events.push(ends, SimEvent::Flushed(id, node.incarnation));
    }

    pub(super) fn charge_cryptography(&mut self, id: ReplicaId) -> u64 {
        let SimNode { effects, counters, .. } = &mut self.nodes[id.index()];
        if effects.cryptography == [0; 3] {
            return 0;
        }
        let [signed, verified, maced] = std::mem::take(&mut effects.cryptography);
        counters.signatures += signed;
        counters.verifications += verified;
        counters.macs += maced;
        let Costs { sign_ns, verify_ns, mac_ns, .. } = self.costs;
        (sign_ns * signed as f64 + verify_ns * verified as f64 + mac_ns * maced as f64) as u64
    }

    /// Sends the queued messages in sequence, and returns the time at which the last one left.
    pub(super) fn send_messages(&mut self, from: ReplicaId, start: u64) -> u64 {
        if let Some(stopwatch) = &mut self.stopwatch {
            stopwatch.pass_through_codec(from, &mut self.nodes[from.index()]);
        }
        let mut sends = std::mem::take(&mut self.nodes[from.index()].effects.sends);
        let mut work = 0.0;
        let mut at = start;
        for (to, message) in sends.drain(..) {
            let bytes = FRAME_HEADER_BYTES + message.encoded_len();
            let traffic = &mut self.nodes[from.index()].counters.traffic[message.kind().index()];
            self.sent.count_with_bytes(&message, bytes);
            traffic.messages += 1;
            traffic.bytes += bytes as u64;
            if self.nodes[to.index()].replica.is_none() {
                self.sent.count_to_down(bytes);
            }
            work += self.costs.message_ns + self.costs.byte_ns * bytes as f64;
            at = start + work as u64;
            // Only messages on a working connection pass through a network card.
            if let Some(cards) = &self.cards
                && from != to
                && self.nodes[to.index()].replica.is_some()
                && !self.links.is_cut(from, to)
            {
                let bytes = bytes as u32;
                let connection = self.links.connection(from, to);
                cards.send(at, Packet::Message { from, to, message, bytes, connection }, &mut self.events);
                continue;
            }
            let fate = self.links.pass(from, to, at, bytes);
            if let Some(witness) = self.witness.as_ref().filter(|witness| witness.sees_all) {
                witness.see_sent(to, &message, &fate);
            }
            let envelope =
                Envelope { from, to, bytes: bytes as u32, connection: self.links.connection(from, to) };
            if let Some(due) = fate.again {
                self.events.push(due, SimEvent::Message(envelope, self.messages.insert(message.clone())));
            }
            if let Some(due) = fate.arrival {
                self.events.push(due, SimEvent::Message(envelope, self.messages.insert(message)));
            }
        }
        self.nodes[from.index()].effects.sends = sends;
        at
    }

    pub(super) fn change_timers(&mut self, id: ReplicaId, at: u64) {
        let node = &mut self.nodes[id.index()];
        for index in 0..node.effects.timers.len() {
            let change = node.effects.timers[index];
            let (TimerChange::Set(timer, _) | TimerChange::Cancel(timer)) = change;
            node.timers.retain(|set| set.timer != timer);
            if let TimerChange::Set(timer, after) = change {
                let after = node.true_duration(u64::try_from(after.as_nanos()).unwrap_or(u64::MAX));
                let due = at.saturating_add(after);
                self.events
                    .push(due, SimEvent::Timer(id, node.incarnation, timer, node.set_timer(timer, due)));
            }
        }
        node.effects.timers.clear();
    }

    pub(super) fn enter_view(&mut self, id: ReplicaId, at: u64, view: u64, leader: Option<ReplicaId>) {
        let node = &mut self.nodes[id.index()];
        node.view = view;
        node.leader = leader;
        let led = std::mem::replace(&mut node.leads, leader == Some(id));
        if node.leads {
            self.clients.leader_is(id);
        } else if led && self.clients.rule == ClientRule::Leader {
            // This replica may never learn the outcome of its proposals, which the next leader decides.
            for pending in node.unanswered.take_all() {
                self.return_to_client(id, at, pending, leader);
            }
        }
    }

    pub(super) fn forward_rejections(&mut self, id: ReplicaId, at: u64) {
        for index in 0..self.nodes[id.index()].effects.rejections.len() {
            let Rejection { command, leader } = self.nodes[id.index()].effects.rejections[index];
            if let Some(pending) = self.nodes[id.index()].unanswered.remove(&command) {
                if let Some(witness) = &self.witness {
                    witness.see_detail(&|| Step::Refused(command, leader));
                }
                self.return_to_client(id, at, pending, leader);
            }
        }
        self.nodes[id.index()].effects.rejections.clear();
    }

    /// Applies the deliveries, and answers the clients that are waiting for them at this replica.
    pub(super) fn deliver(&mut self, id: ReplicaId, start: u64) -> u64 {
        let SimNode { effects, application, unanswered, failure, .. } = &mut self.nodes[id.index()];
        let mute = effects.mute;
        let mut work = 0.0;
        let mut at = start;
        for delivery in effects.deliveries.drain(..) {
            match delivery {
                Delivery::Command(slot, command) => {
                    work += self.costs.delivery_ns;
                    at = start + work as u64;
                    let output = {
                        let mut log = application.log();
                        log.apply(slot, &command);
                        log.output(command.id())
                    };
                    if let Some(pending) = unanswered.remove(&command.id()).filter(|_| !mute) {
                        let answer = Answered { output, ..pending.answer(at, at, Ok(slot)) };
                        self.clients.send_answer(id, answer, self.cards.as_deref(), &mut self.events);
                    }
                }
                Delivery::Snapshot(bytes) => {
                    if let Err(error) = application.restore(bytes) {
                        *failure = Some(error.to_string());
                    }
                }
            }
        }
        at
    }

    /// Sends the explicit replies, which need no delivery.
    pub(super) fn send_replies(&mut self, id: ReplicaId, at: u64) {
        let SimNode { effects, unanswered, application, .. } = &mut self.nodes[id.index()];
        let mute = effects.mute;
        for (command, slot, output) in effects.replies.drain(..) {
            let output =
                if self.mix.is_some() { application.log().recorded_output(command) } else { Some(output) };
            let Some(output) = output else { continue };
            if let Some(pending) = unanswered.remove(&command).filter(|_| !mute) {
                let answer = Answered { output, ..pending.answer(at, at, Ok(slot)) };
                self.clients.send_answer(id, answer, self.cards.as_deref(), &mut self.events);
            }
        }
    }

    /// Answers reads from the current state of the application.
    fn answer_reads(&mut self, id: ReplicaId, at: u64) {
        let SimNode { effects, unanswered, application, .. } = &mut self.nodes[id.index()];
        for read in effects.reads.drain(..) {
            if let Some(pending) = unanswered.remove(&read).filter(|_| !effects.mute) {
                let (slot, output) = application.log().read_now(read);
                let answer = Answered { output, ..pending.answer(at, at, Ok(slot)) };
                self.clients.send_answer(id, answer, self.cards.as_deref(), &mut self.events);
            }
        }
    }

    pub(super) fn on_flushed(&mut self, id: ReplicaId) {
        let node = &mut self.nodes[id.index()];
        let Some(disk) = &mut node.disk else { return };
        match disk.end_flush() {
            Flushed::Ended { token, failed, another } => {
                node.has_failed_flushes |= failed;
                if another {
                    self.schedule_flush(id, self.now);
                }
                self.post(id, if failed { InboxItem::FlushFailed(token) } else { InboxItem::Synced(token) });
            }
            Flushed::Later(ns) => {
                self.events.push(self.now.saturating_add(ns), SimEvent::Flushed(id, node.incarnation))
            }
            Flushed::Nothing => {}
        }
    }

    /// Reports the failed flushes in the inbox to the replica. Returns `false` if the replica stops.
    fn survives_failed_flushes(&mut self, id: ReplicaId) -> bool {
        let node = &mut self.nodes[id.index()];
        let now = Time(node.local_time(self.now));
        let SimNode { replica: Some(replica), inbox, .. } = node else { return false };
        for item in inbox {
            if let InboxItem::FlushFailed(token) = *item {
                if replica.flush_failed(now) == AfterFailedFlush::Stop {
                    return false;
                }
                *item = InboxItem::Synced(token);
            }
        }
        true
    }
}

/// Queues the held messages whose flush has completed for sending.
fn send_durable<M: Clone, Record>(held: &mut HeldMessages<M>, effects: &mut EffectQueues<M, Record>) {
    while let Some((to, message)) = held.next_durable() {
        effects.send(to, message);
    }
}

#[cold]
#[inline(never)]
fn witness_state<R: Replica>(witness: &Witness, node: &SimNode<R>) {
    witness.see_state(&|state| node.replica.iter().for_each(|replica| replica.show_state(state)));
}

#[cold]
#[inline(never)]
fn witness_item<M: Message>(witness: &Witness, item: &InboxItem, messages: &Slab<M>) {
    let given = |words: &dyn Fn() -> String| witness.see_detail(&|| Step::Given(words()));
    match item {
        InboxItem::Synced(token) => witness.see_detail(&|| Step::Flushed(*token)),
        InboxItem::Message { from, key, .. } => {
            witness.see_detail(&|| Step::Received(Passed::of(*from, &messages[*key])))
        }
        InboxItem::Request(pending) => witness.see_detail(&|| Step::Requested(pending.command.id())),
        InboxItem::Timer(_) => witness.see_detail(&|| Step::Timer),
        InboxItem::Link(peer, true) => given(&|| format!("hears that its link to {peer} is up")),
        InboxItem::Link(peer, false) => given(&|| format!("hears that its link to {peer} is down")),
        InboxItem::Change(change) => given(&|| format!("is asked for {change}")),
        InboxItem::FlushFailed(_) | InboxItem::Corrupt(_) | InboxItem::Tune(..) | InboxItem::LingerOver => {}
    }
}

#[cold]
#[inline(never)]
fn witness_decisions(
    witness: &Witness,
    view: Option<(View, Option<ReplicaId>)>,
    deliveries: &[Delivery],
    sync: Option<SyncToken>,
) {
    let applied = deliveries.iter().map(|delivery| match delivery {
        Delivery::Command(slot, command) => Step::Applied(*slot, command.clone()),
        Delivery::Snapshot(_) => Step::Installed,
    });
    let entered = view.map(|(view, leader)| Step::Entered(view, leader));
    entered.into_iter().chain(applied).for_each(|step| witness.see(step));
    if let Some(token) = sync {
        witness.see_detail(&|| Step::Flushes(token));
    }
}
