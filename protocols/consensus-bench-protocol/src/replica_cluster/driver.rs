//! Passes events to one replica in real time, and carries out its effects.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::DriverOptions;
use super::linger::Linger;
use super::node::{Event, Node};
use super::task::ErasedDriver;
use super::waiting::WaitingRequests;
use crate::applied::Application;
use crate::client::SharedClient;
use crate::command::{Command, CommandId};
use crate::held::HeldMessages;
use crate::lock::locked;
use crate::network::Network;
use crate::operation::Mix;
use crate::replica::{
    AfterFailedFlush, Delivery, Effects, Input, Replica, ReplicaId, Slot, SyncToken, Time, TimerChange,
    TimerId,
};
use crate::request::{Acknowledgements, Committed, Request, SubmitError};
use crate::storage::Wal;

/// The state that one replica's task owns. Dropping it simulates a crash: waiting requests go back to the client, and
/// the log finishes its queued writes.
pub(super) struct Driver<R: Replica> {
    pub(super) id: ReplicaId,
    pub(super) replica: R,
    pub(super) effects: Effects<R>,
    pub(super) epoch: Instant,
    pub(super) application: Application,
    pub(super) network: Network<R::Message>,
    pub(super) node: Arc<Node>,
    pub(super) client: Arc<SharedClient>,
    pub(super) wal: Option<Wal>,
    /// The mix of reads and writes, if there is one.
    pub(super) mix: Option<Mix>,
    /// The number of the replica's current incarnation, which increases with each start.
    pub(super) incarnation: u64,
    pub(super) timers: Vec<(Time, TimerId)>,
    pub(super) waiting: WaitingRequests,
    /// The commands applied in this round that a client may be waiting for. It is a field so that its allocation is
    /// reused.
    pub(super) delivered: Vec<(Slot, CommandId, u64)>,
    pub(super) acknowledgements: Acknowledgements,
    pub(super) held: HeldMessages<R::Message>,
    pub(super) led_by_another: bool,
    /// The client requests that have not been passed to the replica yet.
    pub(super) requests: Vec<Request>,
    pub(super) linger: Arc<Linger>,
    /// The time at which those requests stop waiting for the batch to fill.
    pub(super) lingers_until: Option<Time>,
    pub(super) largest_proposal: usize,
}

impl<R: Replica> ErasedDriver for Driver<R> {
    fn start(&mut self) -> Result<(), String> {
        self.replica.step(self.now(), Input::Start, &mut self.effects);
        self.finish_round()
    }

    fn next_timer(&self) -> Option<Time> {
        self.timers.iter().map(|&(due, _)| due).min()
    }

    fn waiting(&mut self) -> &mut WaitingRequests {
        &mut self.waiting
    }

    fn round(&mut self, events: &mut VecDeque<Event>) -> Result<(), String> {
        let now = self.now();
        let mut messages = 0;
        for event in events.drain(..) {
            match event {
                Event::Message(from, message) => {
                    let Ok(message) = message.downcast().map(|message| *message) else {
                        unreachable!("all replicas of a cluster must use the same message type")
                    };
                    messages += 1;
                    self.replica.step(now, Input::Message { from, message }, &mut self.effects);
                }
                Event::Request(request) if request.watches => self.watch(now, request),
                Event::Request(request) => self.requests.push(request),
                // Ignore late results from the log of an earlier incarnation.
                Event::Synced(incarnation, ..) if incarnation != self.incarnation => {}
                Event::Synced(_, token, Ok(at)) => {
                    self.waiting.batches.mark_flushed(token, at);
                    self.on_synced(now, token);
                }
                Event::Synced(_, token, Err(error)) => match self.replica.flush_failed(now) {
                    AfterFailedFlush::Stop => return Err(error),
                    AfterFailedFlush::GoOn => self.on_synced(now, token),
                },
                Event::Link(peer, up) => {
                    self.replica.step(now, Input::Link { peer, up }, &mut self.effects);
                }
                Event::Corrupt(behaviour) => {
                    self.replica.step(now, Input::Corrupt(behaviour), &mut self.effects);
                }
                Event::Tune(name, value) if name == DriverOptions::LARGEST_PROPOSAL.name => {
                    self.largest_proposal = (value as usize).max(1);
                }
                Event::Tune(name, value) => {
                    self.replica.step(now, Input::Tune { name, value }, &mut self.effects);
                }
                Event::Change(change) => {
                    self.application.prepare(&change);
                    self.replica.change(now, change, &mut self.effects);
                }
                Event::Wake => {}
            }
        }
        self.node.counters.woke(messages);
        self.fire_timers(now);
        if !self.requests.is_empty() {
            fail_expired(&mut self.requests, self.epoch + Duration::from_nanos(now.0));
        }
        if !self.should_linger(now) {
            self.propose(now);
        }
        self.finish_round()
    }
}

impl<R: Replica> Driver<R> {
    fn finish_round(&mut self) -> Result<(), String> {
        loop {
            self.replica.flush(self.now(), &mut self.effects);
            match self.apply_effects()? {
                // With memory storage a sync completes at once, so the replica continues in the same round.
                Some(token) => self.on_synced(self.now(), token),
                None => return Ok(()),
            }
        }
    }

    /// Returns whether requests should keep waiting for the batch to fill. They wait only at the replica that orders
    /// them, until the linger time is over or the batch is full.
    fn should_linger(&mut self, now: Time) -> bool {
        let linger = self.linger.duration();
        if linger.is_zero() || self.requests.is_empty() {
            self.lingers_until = None;
            return false;
        }
        let orders = !self.led_by_another || self.client.rotates_replicas();
        let full = self.requests.len() >= self.largest_proposal;
        let waited = self.lingers_until.is_some_and(|until| until <= now);
        if full || waited || !orders {
            self.lingers_until = None;
            return false;
        }
        if self.lingers_until.is_none() {
            self.lingers_until = Some(now + linger);
            self.linger.wake_at(self.id, now + linger);
        }
        true
    }

    /// Offers the reads to the replica. Those that it returns stay with the other requests.
    fn offer_reads(&mut self, now: Time, mix: Mix) {
        let is_read = |request: &mut Request| mix.is_read(request.command.id());
        let reads: Vec<Request> = self.requests.extract_if(.., is_read).collect();
        if reads.is_empty() {
            return;
        }
        self.waiting.batches.begin(self.now());
        let commands = reads.iter().map(|read| read.command.clone()).collect();
        reads.into_iter().for_each(|read| self.waiting.accept(read));
        for command in self.replica.read(now, commands, &mut self.effects) {
            self.requests.extend(self.waiting.take(command.id()).map(|(request, _)| request));
        }
        self.forward_rejections();
    }

    /// Passes the pending client commands to the replica as one batch, or as several if there are too many.
    fn propose(&mut self, now: Time) {
        if let Some(mix) = self.mix {
            self.offer_reads(now, mix);
        }
        while !self.requests.is_empty() {
            self.waiting.batches.begin(self.now());
            let batch = self.requests.len().min(self.largest_proposal);
            let mut commands: Vec<Command> = Vec::with_capacity(batch);
            for request in self.requests.drain(..batch) {
                commands.push(request.command.clone());
                self.waiting.accept(request);
            }
            let before = self.effects.proposals;
            self.replica.step(now, Input::Requests(commands), &mut self.effects);
            self.effects.count_request_proposals(batch, before);
            self.forward_rejections();
        }
    }

    /// Registers a request that waits for the delivery of a command which was submitted to another replica.
    fn watch(&mut self, now: Time, request: Request) {
        self.waiting.batches.begin(now);
        let id = request.command.id();
        self.waiting.accept(request);
        // If the command comes from another process, it may have arrived before the client's request.
        let is_here = self.application.log().ids().contains(id);
        if is_here {
            let now = self.now();
            self.answer(id, Slot(0), 0, now, now);
        }
    }

    fn apply_effects(&mut self) -> Result<Option<SyncToken>, String> {
        let has_proposed = !R::PROPOSES_LATER || self.forwards_commands();
        for (to, message) in self.effects.sends.drain(..) {
            self.network.send(self.id, to, message);
        }
        self.write_records();
        if has_proposed && self.waiting.batches.has_unsent() {
            let flushing = self.effects.sync.filter(|_| self.wal.is_some());
            self.waiting.batches.mark_sent(self.now(), flushing);
        }
        self.held.extend(&mut self.effects.held, self.effects.sync);
        self.send_durable();
        self.change_timers();
        if let Some((view, leader)) = self.effects.view.take() {
            self.enter_view(view.0, leader);
        }
        self.forward_rejections();
        let [proposals, commands] = self.effects.take_proposals();
        if proposals > 0 {
            self.node.counters.proposed(proposals, commands);
        }
        if self.effects.cryptography != [0; 3] {
            self.node.counters.computed(std::mem::take(&mut self.effects.cryptography));
        }
        if !self.effects.misbehaviour.is_empty() || !self.effects.suspicions.is_empty() {
            locked(&self.node.accusations)
                .take_reports(&mut self.effects.misbehaviour, &mut self.effects.suspicions);
        }
        self.send_replies();
        self.deliver()?;
        self.answer_reads();
        self.acknowledgements.send(Some(self.id));
        let Some(token) = self.effects.sync.take() else { return Ok(None) };
        self.node.counters.synced();
        let Some(wal) = &self.wal else { return Ok(Some(token)) };
        let inbox = self.node.inbox.clone();
        let incarnation = self.incarnation;
        let epoch = self.epoch;
        wal.sync(move |result| {
            let at = Time(nanos(epoch.elapsed()));
            let result = result.map(|()| at).map_err(|error| error.to_string());
            inbox.send([Event::Synced(incarnation, token, result)]);
        });
        Ok(None)
    }

    /// Returns whether the effects of this round pass commands to the log, to peers or to the application.
    fn forwards_commands(&self) -> bool {
        let has_sent = self.wal.is_none() && !self.effects.sends.is_empty();
        has_sent || self.effects.sync.is_some() || !self.effects.deliveries.is_empty()
    }

    /// Writes the round's records to the log. Without a log, they are discarded and not counted.
    fn write_records(&mut self) {
        let checkpoint = self.effects.checkpoint.take();
        let records = &mut self.effects.records;
        if let Some(wal) = &self.wal {
            if let Some(checkpoint) = checkpoint {
                self.node.counters.logged(wal.replace_owned(checkpoint));
            }
            if !records.is_empty() {
                self.node.counters.logged(wal.append(records));
            }
        }
        records.clear();
    }

    /// Sends the messages that were waiting for the sync, and notifies the replica.
    fn on_synced(&mut self, now: Time, token: SyncToken) {
        self.held.mark_durable(token);
        self.send_durable();
        self.replica.step(now, Input::Synced(token), &mut self.effects);
    }

    fn send_durable(&mut self) {
        while let Some((to, message)) = self.held.next_durable() {
            self.network.send(self.id, to, message);
        }
    }

    fn deliver(&mut self) -> Result<(), String> {
        if self.effects.deliveries.is_empty() {
            return Ok(());
        }
        let committed =
            Time(self.now().0.saturating_sub(nanos(std::mem::take(&mut self.effects.committed_ago))));
        let anyone_waits = !self.waiting.is_empty();
        let mut log = self.application.log();
        for delivery in self.effects.deliveries.drain(..) {
            match delivery {
                Delivery::Command(slot, command) => {
                    log.apply(slot, &command);
                    if anyone_waits {
                        self.delivered.push((slot, command.id(), log.output(command.id())));
                    }
                }
                Delivery::Snapshot(bytes) => {
                    drop(log);
                    self.application.restore(bytes).map_err(|error| error.to_string())?;
                    log = self.application.log();
                }
            }
        }
        drop(log);
        let applied = self.now();
        let mut delivered = std::mem::take(&mut self.delivered);
        for (slot, id, output) in delivered.drain(..) {
            self.answer(id, slot, output, committed, applied);
        }
        self.delivered = delivered;
        Ok(())
    }

    /// Sends the explicit replies, which need no delivery.
    fn send_replies(&mut self) {
        if self.effects.replies.is_empty() {
            return;
        }
        let now = self.now();
        let mut replies = std::mem::take(&mut self.effects.replies);
        for (id, slot, output) in replies.drain(..) {
            let output =
                if self.mix.is_some() { self.application.log().recorded_output(id) } else { Some(output) };
            if let Some(output) = output {
                self.answer(id, slot, output, now, now);
            }
        }
        self.effects.replies = replies;
    }

    /// Answers reads from the current state of the application.
    fn answer_reads(&mut self) {
        if self.effects.reads.is_empty() {
            return;
        }
        let now = self.now();
        for id in std::mem::take(&mut self.effects.reads) {
            let (slot, output) = self.application.log().read_now(id);
            self.answer(id, slot, output, now, now);
        }
    }

    fn answer(&mut self, id: CommandId, slot: Slot, output: u64, committed: Time, applied: Time) {
        if let Some((request, stamps)) = self.waiting.take(id).filter(|_| !self.effects.mute) {
            let sent = Time(nanos(request.sent.saturating_duration_since(self.epoch)));
            let phases = stamps.milestones(sent, committed, applied).phases();
            self.acknowledgements.add(Some(self.id), request.reply, Committed { slot, output, phases });
        }
    }

    fn enter_view(&mut self, view: u64, leader: Option<ReplicaId>) {
        self.node.set_view(view, leader);
        let led_by_another = leader != Some(self.id);
        if led_by_another && !self.led_by_another && self.client.follows_leader() {
            // This replica may never learn the outcome of its proposals, which the next leader decides.
            for request in self.waiting.take_all() {
                self.client.refused(self.id, request, leader);
            }
        }
        if !led_by_another {
            self.client.leader_is(self.id);
        }
        self.led_by_another = led_by_another;
    }

    fn forward_rejections(&mut self) {
        for rejection in self.effects.rejections.drain(..) {
            if let Some((request, _)) = self.waiting.take(rejection.command) {
                self.client.refused(self.id, request, rejection.leader);
            }
        }
    }

    fn change_timers(&mut self) {
        if self.effects.timers.is_empty() {
            return;
        }
        let now = self.now();
        for change in self.effects.timers.drain(..) {
            let (TimerChange::Set(timer, _) | TimerChange::Cancel(timer)) = change;
            self.timers.retain(|&(_, set)| set != timer);
            if let TimerChange::Set(timer, after) = change {
                self.timers.push((now + after, timer));
            }
        }
    }

    fn fire_timers(&mut self, now: Time) {
        while let Some(index) = self.timers.iter().position(|&(due, _)| due <= now) {
            let (_, timer) = self.timers.swap_remove(index);
            self.replica.step(now, Input::Timer(timer), &mut self.effects);
        }
    }

    fn now(&self) -> Time {
        Time(nanos(self.epoch.elapsed()))
    }
}

impl<R: Replica> Drop for Driver<R> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.node.fail("the replica panicked; its message is on standard error".into());
        }
        self.acknowledgements.send(Some(self.id));
        for request in self.waiting.take_all() {
            self.client.lost(self.id, request);
        }
        for request in self.requests.drain(..) {
            self.client.refused(self.id, request, None);
        }
        self.node.pause_control.mark_stopped();
    }
}

/// Removes the requests whose deadline has passed, and answers them with a timeout.
fn fail_expired(requests: &mut Vec<Request>, now: Instant) {
    for request in requests.extract_if(.., |request| request.deadline <= now) {
        request.reply.answer(Err(SubmitError::TimedOut));
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
