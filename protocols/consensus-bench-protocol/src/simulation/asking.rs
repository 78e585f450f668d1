//! The routing of simulated clients' commands, and their retries after rejections.

use super::client::Pending;
use super::cluster::{SimEvent, SimulatedCluster};
use super::node::InboxItem;
use super::retries::BACKOFF_NS;
use super::{Answered, Cards, Clients, Events, Packet};
use crate::client_rule::ClientRule;
use crate::command::CommandId;
use crate::replica::{Replica, ReplicaId, Time};
use crate::request::SubmitError;

/// The interval at which clients check whether commands can leave their backlog, as the real generator does.
const POLL_INTERVAL_NS: u64 = 1_000_000;

impl<R: Replica> SimulatedCluster<R> {
    /// Sends a new command, or adds it to the backlog. A command without a deadline never waits there, because its
    /// client never gives up.
    pub(super) fn offer_command(&mut self, pending: Pending) {
        if pending.deadline == u64::MAX {
            return self.route_command(pending);
        }
        let is_first = self.clients.backlog.is_empty();
        let id = pending.command.id();
        let timeout = pending.deadline.saturating_sub(self.now);
        match self.clients.backlog.offer(id, self.now, timeout, pending) {
            Some(pending) => self.route_command(pending),
            None if is_first => self.schedule_poll(),
            None => {}
        }
    }

    /// Sends the commands of the backlog for which the cluster has room, and lets the stale ones time out.
    #[cold]
    pub(super) fn poll_backlog(&mut self) {
        while let Some(pending) = self.clients.backlog.pop_stale(self.now) {
            self.events.push(pending.deadline.max(self.now), SimEvent::Expired(pending));
        }
        while let Some(pending) = self.clients.backlog.pop_ready(self.now) {
            self.route_command(pending);
        }
        if !self.clients.backlog.is_empty() {
            self.schedule_poll();
        }
    }

    fn schedule_poll(&mut self) {
        self.events.push(self.now.saturating_add(POLL_INTERVAL_NS), SimEvent::PollBacklog);
    }

    /// Sends a command to the replicas that the client rule selects.
    fn route_command(&mut self, pending: Pending) {
        let id = pending.command.id();
        match self.clients.rule {
            ClientRule::Leader | ClientRule::Coordinator => {
                self.send_request(self.clients.believed(id), pending)
            }
            ClientRule::Everyone { .. } => {
                self.clients.start_tally(id, pending.submitted);
                ReplicaId::all(self.nodes.len()).for_each(|to| self.send_request(to, pending.clone()));
            }
            ClientRule::Broadcast => {
                self.clients.start_tally(id, pending.submitted);
                if pending.deadline != u64::MAX {
                    self.events.push(pending.deadline.max(self.now), SimEvent::GivenUp(id));
                }
                let home = self.clients.believed(id);
                ReplicaId::all(self.nodes.len())
                    .filter(|&to| to != home)
                    .for_each(|to| self.watch(to, &pending));
                self.send_request(home, pending);
            }
        }
    }

    /// Times out a command that did not reach every replica by its deadline.
    pub(super) fn give_up(&mut self, id: CommandId) {
        if let Some(answered) = self.clients.give_up(id, Time(self.now)) {
            self.nodes.iter_mut().for_each(|node| drop(node.unanswered.remove(&id)));
            self.answers.push_back(answered);
        }
    }

    /// Makes a replica report when it has delivered a command.
    pub(super) fn watch(&mut self, id: ReplicaId, pending: &Pending) {
        let watch = Pending { watches: true, taken_up: u64::MAX, ..pending.clone() };
        let node = &mut self.nodes[id.index()];
        if node.replica.is_some() {
            node.unanswered.insert(watch);
        } else {
            self.answers.extend(self.clients.record_answer(watch.unavailable_at(self.now)));
        }
    }

    pub(super) fn send_request(&mut self, to: ReplicaId, pending: Pending) {
        match self.clients.delay_to(to) {
            0 if self.cards.is_none() => self.post(to, InboxItem::Request(pending)),
            _ => self.send_request_at(self.now, to, pending),
        }
    }

    /// Schedules a command to leave its client at `at`.
    pub(super) fn send_request_at(&mut self, at: u64, to: ReplicaId, pending: Pending) {
        match &self.cards {
            Some(cards) => cards.send(at, Packet::Request(to, pending), &mut self.events),
            None => {
                self.events.push(at.saturating_add(self.clients.delay_to(to)), SimEvent::Request(to, pending))
            }
        }
    }

    pub(super) fn return_to_client(
        &mut self,
        by: ReplicaId,
        at: u64,
        pending: Pending,
        hint: Option<ReplicaId>,
    ) {
        match &self.cards {
            Some(cards) => cards.send(at, Packet::Refused(by, pending, hint), &mut self.events),
            None => self
                .events
                .push(at.saturating_add(self.clients.delay_to(by)), SimEvent::Refused(by, pending, hint)),
        }
    }

    pub(super) fn on_refused(&mut self, by: ReplicaId, mut pending: Pending, hint: Option<ReplicaId>) {
        if !self.clients.needs_answers(pending.command.id()) {
            return;
        }
        if self.now >= pending.deadline || pending.watches {
            let outcome = Err(SubmitError::Redirected { leader: hint });
            let answered = pending.answer(self.now, self.now, outcome);
            return self.answers.extend(self.clients.record_answer(answered));
        }
        let (to, pause) = self.clients.refused(by, &mut pending, hint);
        let at = self.now.saturating_add(pause);
        // The commands of fault schedules have no deadline, and stored schedules depend on each of their retries.
        if pause == 0 || pending.deadline == u64::MAX {
            return self.send_request_at(at, to, pending);
        }
        let is_first = self.clients.retries.is_empty();
        match self.clients.retries.offer(self.now, (to, pending)) {
            Some((to, pending)) => self.send_request_at(at, to, pending),
            None if is_first => self.events.push(at, SimEvent::PollRetries),
            None => {}
        }
    }

    /// Sends the retries whose turn has come, unless their deadline has passed.
    #[cold]
    pub(super) fn poll_retries(&mut self) {
        while let Some((to, pending)) =
            self.clients.retries.pop_ready(self.now, |(_, pending)| self.now >= pending.deadline)
        {
            match self.clients.rule {
                _ if self.now >= pending.deadline => self.on_refused(to, pending, None),
                ClientRule::Leader => {
                    self.send_request_at(self.now, self.clients.believed(pending.command.id()), pending)
                }
                _ => self.send_request_at(self.now, to, pending),
            }
        }
        if !self.clients.retries.is_empty() {
            self.events.push(self.now.saturating_add(BACKOFF_NS), SimEvent::PollRetries);
        }
    }
}

impl Clients {
    /// Sends a replica's answer to its client, starting at the time of the decision. The client of a broadcast observes
    /// replicas directly, without the network.
    pub(super) fn send_answer<M: Clone>(
        &mut self,
        by: ReplicaId,
        answer: Answered,
        cards: Option<&Cards<M>>,
        events: &mut Events<SimEvent<M>>,
    ) {
        if self.routes.is_some()
            && let Some(route) = self.route(answer.id)
        {
            route.acknowledged_by = answer.outcome.is_ok().then_some(by);
        }
        match cards.filter(|_| self.rule != ClientRule::Broadcast) {
            Some(cards) => cards.send(answer.decided.0, Packet::Answered(by, answer), events),
            None => {
                let answered = Time(self.answer_arrival_time(by, answer.decided.0));
                events.push(answered.0, SimEvent::Answered(Answered { answered, ..answer }));
            }
        }
    }
}
