//! The simulated cluster and its event loop. The module `round` runs the rounds of replicas, `asking` runs the clients,
//! and `faults` injects faults.

pub(super) mod cores;
pub(super) mod trace;

use std::collections::VecDeque;

use slab::Slab;

use self::cores::Cores;
use self::trace::Trace;
use super::client::{Clients, Pending, Route};
use super::disk::{Crash, Disk, Flushes};
use super::events::Events;
use super::links::Links;
use super::node::{InboxItem, SimNode};
use super::stopwatch::{Stopwatch, TimedStep};
use super::{
    Answered, CardBytes, CardEvent, Cards, Costs, Machines, Packet, Sent, Simulation, SimulationSpec, Step,
    Witness,
};
use crate::action::{Action, ActionError};
use crate::applied::{Application, AppliedLog, Order};
use crate::behaviour::Behaviour;
use crate::change::{ChangeError, Standing};
use crate::client_rule::{ClientRule, Seal};
use crate::cluster::{Fault, FaultError, Observation};
use crate::command::{Command, CommandId};
use crate::disk_fault::{DiskFault, DiskFaultError, DiskSeen};
use crate::launch_error::LaunchError;
use crate::network::{Degradation, LinkSpec};
use crate::operation::Mix;
use crate::replica::{Change, Input, Replica, ReplicaId, Time, TimerId, View};
use crate::replica_cluster::{Boot, DriverOptions};
use crate::request::SubmitError;
use crate::settings::LiveSettings;
use crate::storage::StorageSpec;
use crate::tunable::{LiveError, Tunable};

/// A message's way between two replicas.
#[derive(Clone, Copy)]
pub(super) struct Envelope {
    pub(super) from: ReplicaId,
    pub(super) to: ReplicaId,
    /// The message's size on the wire.
    pub(super) bytes: u32,
    /// The number of its connection.
    pub(super) connection: u32,
}

pub(super) enum SimEvent<M> {
    /// A client sends a command for the first time.
    Submit(Pending),
    /// A client's command reaches a replica.
    Request(ReplicaId, Pending),
    /// A rejection reaches the client.
    Refused(ReplicaId, Pending, Option<ReplicaId>),
    /// The message with this key in [`SimulatedCluster::messages`] arrives.
    Message(Envelope, usize),
    /// An event of a network card is due.
    Card(CardEvent<M>),
    /// A replica wakes up and handles its inbox.
    Wake(ReplicaId, u32),
    /// A replica on a shared core finishes a round. The flag is set if it has already yielded to other events of the
    /// same time.
    RoundOver(ReplicaId, u32, bool),
    /// A timer expires, unless it has been set again or cancelled.
    Timer(ReplicaId, u32, TimerId, u64),
    /// A flush completes.
    Flushed(ReplicaId, u32),
    /// The linger time of a replica's commands is over, unless a later wait has replaced this one.
    LingerOver(ReplicaId, u32),
    /// An answer reaches the client.
    Answered(Answered),
    /// A client stops waiting for a command that every replica had to deliver.
    GivenUp(CommandId),
    /// The clients check whether commands can leave their backlog.
    PollBacklog,
    /// The clients send the retries whose turn has come.
    PollRetries,
    /// The deadline of a command that became stale in the backlog has passed.
    Expired(Pending),
}

impl<M> From<CardEvent<M>> for SimEvent<M> {
    fn from(event: CardEvent<M>) -> Self {
        SimEvent::Card(event)
    }
}

impl<M> SimEvent<M> {
    /// Returns the arrival of a packet from a network card. A message moves into `messages`.
    fn arrival_of(packet: Packet<M>, messages: &mut Slab<M>) -> Self {
        match packet {
            Packet::Message { from, to, message, bytes, connection } => {
                SimEvent::Message(Envelope { from, to, bytes, connection }, messages.insert(message))
            }
            Packet::Request(to, pending) => SimEvent::Request(to, pending),
            Packet::Refused(by, pending, hint) => SimEvent::Refused(by, pending, hint),
            Packet::Answered(_, answered) => SimEvent::Answered(answered),
        }
    }
}

type Factory<R> = dyn Fn(Boot<<R as Replica>::Record>) -> Result<R, LaunchError> + Send + Sync;

/// A cluster of sans-IO replicas in virtual time.
pub struct SimulatedCluster<R: Replica> {
    pub(super) factory: Box<Factory<R>>,
    /// Whether links are connections, which keep the order of messages.
    pub(super) is_fifo: bool,
    pub(super) largest_proposal: usize,
    /// The time for which commands wait for a batch to fill, at the replica that orders them.
    pub(super) linger_ns: u64,
    pub(super) seal: Option<Seal>,
    pub(super) order: Order,
    tunables: &'static [Tunable],
    /// The replicas' own tunables that were changed since the launch.
    live: LiveSettings,
    pub(super) behaviours: &'static [Behaviour],
    pub(super) forgets_safely: bool,
    pub(super) costs: Costs,
    /// The shared cores, or `None` if each replica has its own.
    pub(super) cores: Option<Cores>,
    pub(super) flushes: Flushes,
    pub(super) durable: bool,
    /// The mix of reads and writes, if there is one.
    pub(super) mix: Option<Mix>,
    pub(super) now: u64,
    pub(super) handled: u64,
    /// The number of events after which the simulation stops.
    pub(super) max_events: u64,
    pub(super) events: Events<SimEvent<R::Message>>,
    /// The messages on links and in inboxes. A library's message can have hundreds of bytes, which would otherwise be
    /// copied with every event of any kind.
    pub(super) messages: Slab<R::Message>,
    pub(super) nodes: Vec<SimNode<R>>,
    pub(super) links: Links,
    /// The network cards, or `None` unless the cluster is deployed.
    pub(super) cards: Option<Box<Cards<R::Message>>>,
    pub(super) sent: Sent,
    pub(super) clients: Clients,
    pub(super) answers: VecDeque<Answered>,
    /// The client commands of the current round. It is a field so that its allocation is reused.
    pub(super) requests: Vec<Pending>,
    /// The trace that records every event, or `None` unless runs are compared.
    pub(super) trace: Option<Trace>,
    /// The events of the replicas' start, for a trace that is attached after the launch.
    pub(super) starts: Trace,
    pub(super) witness: Option<Witness>,
    /// The real times of the replicas' steps, or `None` unless costs are calibrated or messages are encoded.
    pub(super) stopwatch: Option<Box<Stopwatch>>,
}

impl<R: Replica> SimulatedCluster<R> {
    /// Starts every replica at time zero. `factory` creates a replica at its first start and again after each crash.
    ///
    /// # Panics
    ///
    /// Panics if the spec's tables of links and delays do not match the cluster's size.
    pub fn launch(
        spec: &SimulationSpec,
        options: DriverOptions,
        factory: impl Fn(Boot<R::Record>) -> Result<R, LaunchError> + Send + Sync + 'static,
    ) -> Result<Box<dyn Simulation>, LaunchError> {
        SimulatedCluster::launch_on(spec, options, Box::new(factory), R::FIFO, Crash::LosesUnflushed)
    }

    /// Launches a cluster whose disks react to a crash as `crash` says.
    #[cold]
    pub(crate) fn launch_on(
        spec: &SimulationSpec,
        options: DriverOptions,
        factory: Box<Factory<R>>,
        is_fifo: bool,
        crash: Crash,
    ) -> Result<Box<dyn Simulation>, LaunchError> {
        spec.assert_tables();
        let DriverOptions { largest_proposal, clients, seal, order, tunables, behaviours, forgets_safely } =
            options;
        let group = spec.settings.get(&StorageSpec::GROUP_COMMIT) != 0.0;
        let disk = || spec.durable.then(|| Disk::grouped(group).with_crash(crash));
        let mut cluster = SimulatedCluster {
            factory,
            is_fifo,
            largest_proposal: largest_proposal.max(1),
            linger_ns: (spec.settings.get(&DriverOptions::LINGER) * 1e3) as u64,
            seal,
            order,
            tunables,
            live: LiveSettings::default(),
            behaviours,
            forgets_safely,
            costs: spec.costs,
            cores: spec.cores.map(Cores::new),
            flushes: Flushes::new(spec),
            durable: spec.durable,
            mix: Mix::of_log(&spec.settings).filter(|_| order == Order::Total),
            now: 0,
            handled: 0,
            max_events: u64::MAX,
            events: Events::default(),
            messages: Slab::new(),
            nodes: (0..spec.replicas).map(|index| SimNode::new(disk(), spec.skew_ppm(index))).collect(),
            links: build_links(spec, is_fifo),
            cards: None,
            sent: Sent::default(),
            clients: Clients::new(&spec.client_delays, clients),
            answers: VecDeque::new(),
            requests: Vec::new(),
            trace: None,
            starts: Trace::default(),
            witness: Witness::present(),
            stopwatch: None,
        };
        cluster.trace = Some(cluster.starts.clone());
        for id in ReplicaId::all(spec.replicas) {
            cluster.boot(id)?;
        }
        cluster.trace = None;
        Ok(Box::new(cluster))
    }

    #[cold]
    pub(super) fn boot(&mut self, id: ReplicaId) -> Result<(), LaunchError> {
        if let Some(witness) = &self.witness {
            witness.begin_round(Time(self.now), id);
            witness.see(Step::Started);
        }
        let replicas = self.nodes.len();
        let records = match &self.nodes[id.index()].disk {
            Some(disk) => disk.recover().map_err(|error| LaunchError::Library(error.to_string()))?,
            None => Vec::new(),
        };
        let now = Time(self.nodes[id.index()].local_time(self.now));
        let application =
            Application::started_at(self.order, now).with_registers(self.mix, self.clients.rule);
        let replica = (self.factory)(Boot { id, replicas, application: application.clone(), records })?;
        let node = &mut self.nodes[id.index()];
        node.begin_incarnation(replica, application);
        node.busy_until = self.now;
        if let Some(trace) = &self.trace {
            trace.given(Time(self.now), id, "its start".into());
        }
        if let Some(replica) = &mut node.replica {
            replica.step(now, Input::Start, &mut node.effects);
            for &(name, value) in self.live.all() {
                replica.step(now, Input::Tune { name, value }, &mut node.effects);
            }
        }
        self.finish_round(id, self.now);
        Ok(())
    }

    /// Handles the next event. Returns `false` if there is none by `until`, or the limit on events is reached.
    pub(super) fn handle_next(&mut self, until: Time) -> bool {
        if self.handled >= self.max_events {
            return false;
        }
        if self.events.next_at().is_none_or(|at| at > until.0) {
            self.now = self.now.max(until.0);
            return false;
        }
        if let Some((at, event)) = self.events.pop() {
            self.now = at;
            self.handled += 1;
            self.handle(event);
        }
        true
    }

    pub(super) fn handle(&mut self, event: SimEvent<R::Message>) {
        match event {
            SimEvent::Submit(pending) => self.offer_command(pending),
            SimEvent::Request(to, pending) => self.post(to, InboxItem::Request(pending)),
            SimEvent::Refused(by, pending, hint) => self.on_refused(by, pending, hint),
            SimEvent::Message(envelope, key) => self.receive(envelope, key),
            SimEvent::Card(event) => {
                if let Some(cards) = &mut self.cards {
                    let arrival = &mut |packet| SimEvent::arrival_of(packet, &mut self.messages);
                    cards.handle_with(self.now, event, &mut self.links, &mut self.events, arrival);
                }
            }
            SimEvent::Wake(id, incarnation) if self.nodes[id.index()].incarnation == incarnation => {
                let ran = self.run_round(id);
                if self.cores.is_some() {
                    self.keep_core(id, ran);
                }
            }
            SimEvent::Timer(id, incarnation, timer, setting) => {
                let node = &mut self.nodes[id.index()];
                let latest = node.timers.iter().position(|set| set.setting == setting && set.due == self.now);
                if let (Some(index), true) = (latest, node.incarnation == incarnation) {
                    node.timers.swap_remove(index);
                    self.post(id, InboxItem::Timer(timer));
                }
            }
            SimEvent::Flushed(id, incarnation) if self.nodes[id.index()].incarnation == incarnation => {
                self.on_flushed(id)
            }
            SimEvent::Answered(answered) => self.answers.extend(self.clients.record_answer(answered)),
            SimEvent::GivenUp(id) => self.give_up(id),
            SimEvent::PollBacklog => self.poll_backlog(),
            SimEvent::PollRetries => self.poll_retries(),
            SimEvent::Expired(pending) => {
                self.answers.push_back(pending.answer(self.now, self.now, Err(SubmitError::TimedOut)));
            }
            SimEvent::LingerOver(id, wait) => {
                let linger = &self.nodes[id.index()].linger;
                if linger.until.is_some() && linger.number == wait {
                    self.post(id, InboxItem::LingerOver);
                }
            }
            SimEvent::RoundOver(id, incarnation, yielded) => self.on_round_over(id, incarnation, yielded),
            // The core was reserved for an incarnation that has crashed.
            SimEvent::Wake(..) => self.release_core(),
            SimEvent::Flushed(..) => {}
        }
    }

    /// Passes a message to its replica, unless that is down or the connection has ended.
    fn receive(&mut self, envelope: Envelope, key: usize) {
        let Envelope { from, to, bytes, connection } = envelope;
        if connection == self.links.connection(from, to) && self.nodes[to.index()].replica.is_some() {
            self.post(to, InboxItem::Message { from, key, bytes });
        } else {
            self.messages.remove(key);
        }
    }

    /// Puts an item into a replica's inbox. If the replica is down, the item is lost, but a request goes back to its
    /// client.
    pub(super) fn post(&mut self, id: ReplicaId, item: InboxItem) {
        let node = &mut self.nodes[id.index()];
        if node.replica.is_none() {
            if let InboxItem::Request(pending) = item {
                self.return_to_client(id, self.now, pending, None);
            }
            return;
        }
        node.inbox.push_back(item);
        self.schedule_wake_up(id);
    }

    pub(super) fn schedule_wake_up(&mut self, id: ReplicaId) {
        let node = &mut self.nodes[id.index()];
        if !node.woken && !node.paused && !node.inbox.is_empty() {
            node.woken = true;
            let ready = node.busy_until.max(self.now);
            match self.cores {
                None => self.events.push(ready, SimEvent::Wake(id, node.incarnation)),
                Some(_) => self.request_core(id, ready),
            }
        }
    }
}

fn build_links(spec: &SimulationSpec, is_fifo: bool) -> Links {
    let link = |spec: &LinkSpec| if is_fifo { spec.connection() } else { *spec };
    let links: Vec<Vec<LinkSpec>> = spec.links.iter().map(|row| row.iter().map(link).collect()).collect();
    Links::new(&links, spec.seed)
}

impl<R: Replica> Simulation for SimulatedCluster<R> {
    fn now(&self) -> Time {
        Time(self.now)
    }

    fn submit(&mut self, at: Time, command: Command, deadline: Time) {
        let at = at.0.max(self.now);
        let command = match &self.seal {
            Some(seal) => seal.apply(&command),
            None => command,
        };
        let pending = Pending::new(command, at, deadline.0);
        self.events.push(at, SimEvent::Submit(pending));
    }

    fn submit_to(&mut self, to: ReplicaId, at: Time, command: Command, deadline: Time) -> bool {
        let asks_one = self.clients.rule == ClientRule::Leader && to.index() < self.nodes.len();
        if asks_one {
            let at = at.0.max(self.now);
            self.send_request_at(at, to, Pending::new(command, at, deadline.0));
        }
        asks_one
    }

    fn deploy(&mut self, machines: Machines) -> bool {
        self.cards = Some(Box::new(Cards::new(machines)));
        true
    }

    fn card_bytes(&self) -> Vec<CardBytes> {
        self.cards.as_ref().map(|cards| cards.carried(self.now)).unwrap_or_default()
    }

    fn core_busy_ns(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.core_time.by(self.now)).collect()
    }

    fn disk_busy_ns(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.disk_time.by(self.now)).collect()
    }

    fn time_steps(&mut self, clock: fn() -> u64) -> bool {
        self.stopwatch = Some(Box::new(Stopwatch::new(clock)));
        true
    }

    fn take_timed_steps(&mut self) -> Vec<TimedStep> {
        self.stopwatch.as_mut().map(|stopwatch| std::mem::take(&mut stopwatch.steps)).unwrap_or_default()
    }

    fn encode_all(&mut self) -> bool {
        self.stopwatch = Some(Box::new(Stopwatch::only_encoding()));
        true
    }

    fn encoded_records(&self) -> u64 {
        self.stopwatch.as_ref().and_then(|stopwatch| stopwatch.encoded_records).unwrap_or(0)
    }

    fn inject(&mut self, fault: Fault) -> Result<(), FaultError> {
        fault.check(self.nodes.len())?;
        match fault {
            Fault::Crash(id) => self.crash(fault, id)?,
            Fault::Restart(id) => self.restart(fault, id)?,
            Fault::Pause(id) => self.pause(fault, id, true)?,
            Fault::Resume(id) => self.pause(fault, id, false)?,
            Fault::Corrupt(id, behaviour) => self.corrupt(fault, id, behaviour)?,
            Fault::Degrade { from, to, extra_delay, loss } => {
                self.links.degrade(from, to, Degradation { extra_delay, loss });
            }
            Fault::Cut { from, to } => {
                self.links.cut(from, to);
                self.post(to, InboxItem::Link(from, false));
            }
            Fault::Heal => {
                for (from, to) in self.links.heal() {
                    self.post(to, InboxItem::Link(from, true));
                    // A connection carries both directions, so both ends of a new one are notified.
                    if self.is_fifo {
                        self.links.reconnect(from, to);
                        self.post(from, InboxItem::Link(to, true));
                    }
                }
            }
        }
        Ok(())
    }

    fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        SimulatedCluster::break_disk(self, id, fault)
    }

    fn act(&mut self, action: Action) -> Result<(), ActionError> {
        match action {
            Action::JumpClock(id, by) => {
                let node = self.nodes.get_mut(id.index()).ok_or(ActionError::Unsupported)?;
                node.jump_clock(self.now, u64::try_from(by.as_nanos()).unwrap_or(u64::MAX));
                for set in &node.timers {
                    self.events.push(set.due, SimEvent::Timer(id, node.incarnation, set.timer, set.setting));
                }
            }
            Action::LoseMessages(id) if id.index() < self.nodes.len() => self.links.reconnect_all(id),
            _ => return action.as_fault_of(self),
        }
        Ok(())
    }

    fn has_flushed(&self, id: ReplicaId, bytes: &[u8]) -> Option<bool> {
        Some(self.nodes.get(id.index())?.disk.as_ref()?.has_flushed(bytes))
    }

    fn sent(&self) -> Sent {
        self.sent.clone()
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        let disk = self.nodes.get(id.index()).and_then(|node| node.disk.as_ref());
        disk.map(Disk::seen).unwrap_or_default()
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<(), ChangeError> {
        change.check(at, &self.nodes.iter().map(|node| node.replica.is_some()).collect::<Vec<_>>())?;
        self.post(at, InboxItem::Change(change));
        Ok(())
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        self.nodes.get(id.index()).map(|node| node.application.standing()).unwrap_or_default()
    }

    fn set_live(&mut self, name: &str, value: f64) -> Result<(), LiveError> {
        let tunable = LiveError::check(self.tunables, name, value)?;
        if tunable.name == DriverOptions::LINGER.name {
            self.linger_ns = (value * 1e3) as u64;
        } else if tunable.name == DriverOptions::LARGEST_PROPOSAL.name {
            self.largest_proposal = (value as usize).max(1);
        } else {
            self.live.insert(tunable.name, value);
            let live: Vec<ReplicaId> = ReplicaId::all(self.nodes.len())
                .filter(|id| self.nodes[id.index()].replica.is_some())
                .collect();
            live.into_iter().for_each(|id| self.post(id, InboxItem::Tune(tunable.name, value)));
        }
        Ok(())
    }

    fn run_until(&mut self, until: Time) {
        while self.handle_next(until) {}
    }

    fn run_until_answer(&mut self, until: Time) -> bool {
        while self.answers.is_empty() {
            if !self.handle_next(until) {
                return false;
            }
        }
        true
    }

    fn limit_events(&mut self, most: u64) {
        self.max_events = most;
    }

    fn take_answers(&mut self) -> Vec<Answered> {
        self.answers.drain(..).collect()
    }

    fn record_routes(&mut self) {
        self.clients.routes.get_or_insert_default();
    }

    fn take_route(&mut self, id: CommandId) -> Route {
        self.clients.routes.as_mut().and_then(|routes| routes.remove(&id)).unwrap_or_default()
    }

    fn events(&self) -> u64 {
        self.handled
    }

    fn observe(&self) -> Observation {
        let known = self.nodes.iter().filter(|node| node.replica.is_some() && node.leader.is_some());
        let newest = known.max_by_key(|node| node.view);
        Observation {
            leader: newest.and_then(|node| node.leader),
            view: newest.map(|node| View(node.view)),
            replicas: self.nodes.iter().map(SimNode::status).collect(),
            resubmissions: self.clients.resubmissions,
        }
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        let nodes = ReplicaId::all(self.nodes.len()).zip(&self.nodes);
        let live = nodes.filter(|(_, node)| node.replica.is_some() && !node.corrupted);
        live.map(|(id, node)| (id, node.application.copy_of_log())).collect()
    }

    fn trace(&mut self, trace: &Trace) -> bool {
        self.trace_from_the_start(trace);
        true
    }
}
