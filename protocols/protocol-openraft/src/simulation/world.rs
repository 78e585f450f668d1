//! What the parts of a simulated cluster share: the queue of events, the links, the clients, and each
//! replica's body. Tasks of replicas reach it through a [`Here`].

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;

use futures::future::BoxFuture;
use openraft::AsyncRuntime;
use openraft_rt_sim::SimRuntime;
use protocol_core::simulation::{
    CardEvent, Cards, Clients, Disk, Events, Flushed, Flushes, Links, Packet, Pending, Sent, Step, Witness,
    waking_ns,
};
use protocol_core::{
    Answered, ClientRule, Costs, DiskFault, DiskFaultError, FRAME_HEADER_BYTES, Message, ReplicaId,
    SharedCores, SimulationSpec, Slot, StorageSpec, SubmitError, SyncToken, Time, Wire, locked,
};

use super::body::{Body, Done, Item};
use super::environment::{VirtualTicket, VirtualTime};
use crate::log_store::Record;
use crate::types::Rpc;

/// Items handed over at one wake-up, at most.
const WAKE_UP_ITEMS: usize = 1024;

tokio::task_local! {
    static HERE: Here;
}

pub(super) enum Event {
    /// A client sends a command for the first time.
    Submit(Pending),
    /// A client's command reaches a replica.
    Request(ReplicaId, Pending),
    /// A refusal is back at the client.
    Refused(ReplicaId, Pending, Option<ReplicaId>),
    /// A message arrives, with its bytes on the wire and the connection that carries it.
    Message { from: ReplicaId, to: ReplicaId, message: Rpc<VirtualTime>, bytes: u32, connection: u32 },
    /// Something happens at a network card.
    Card(CardEvent<Rpc<VirtualTime>>),
    /// A replica looks into its inbox.
    Wake(ReplicaId, u32),
    /// A timer runs out, if a task still waits for it.
    Timer(ReplicaId, u32, u64),
    /// A flush is over.
    Flushed(ReplicaId, u32),
    /// A leader is asked for its quorum.
    LookAfter(ReplicaId, u32),
    /// An answer is back at the client.
    Answered(Answered),
}

impl From<CardEvent<Rpc<VirtualTime>>> for Event {
    fn from(event: CardEvent<Rpc<VirtualTime>>) -> Self {
        Event::Card(event)
    }
}

impl From<Packet<Rpc<VirtualTime>>> for Event {
    fn from(packet: Packet<Rpc<VirtualTime>>) -> Self {
        match packet {
            Packet::Message { from, to, message, bytes, connection } => {
                Event::Message { from, to, message, bytes, connection }
            }
            Packet::Request(to, pending) => Event::Request(to, pending),
            Packet::Refused(by, pending, hint) => Event::Refused(by, pending, hint),
            Packet::Answered(_, answered) => Event::Answered(answered),
        }
    }
}

/// Everything but the library.
pub struct World {
    /// Counts what the executor does, to see when it has nothing to do.
    polls: AtomicU64,
    state: Mutex<State>,
}

impl World {
    pub(super) fn new(spec: &SimulationSpec) -> Arc<Self> {
        let group = spec.settings.get(&StorageSpec::GROUP_COMMIT) != 0.0;
        let disk = || spec.durable.then(|| Disk::grouped(group));
        let body = |index| Body::new(disk(), spec.skew_ppm(index));
        let state = State {
            now: 0,
            next_number: 0,
            events: Events::default(),
            bodies: (0..spec.replicas).map(body).collect(),
            links: Links::new(&spec.links, spec.seed),
            cards: None,
            sent: Sent::default(),
            clients: Clients::new(&spec.client_delays, ClientRule::Leader),
            answers: VecDeque::new(),
            costs: spec.costs,
            cores: spec.cores.map(Cores::new),
            flush_times: Flushes::new(spec),
            witness: Witness::present(),
        };
        Arc::new(World { polls: AtomicU64::new(0), state: Mutex::new(state) })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// Polls of replicas' tasks so far.
    pub(super) fn polls(&self) -> u64 {
        self.polls.load(Relaxed)
    }
}

pub(super) struct State {
    pub(super) now: u64,
    /// Numbers timers, tickets and flushes.
    next_number: u64,
    pub(super) events: Events<Event>,
    pub(super) bodies: Vec<Body>,
    pub(super) links: Links,
    /// None unless the cluster is deployed.
    pub(super) cards: Option<Cards<Rpc<VirtualTime>>>,
    pub(super) sent: Sent,
    pub(super) clients: Clients,
    pub(super) answers: VecDeque<Answered>,
    costs: Costs,
    /// None when each replica has its own core.
    cores: Option<Cores>,
    flush_times: Flushes,
    witness: Option<Witness>,
}

/// Cores that replicas share, first come, first served.
struct Cores {
    /// When each has done what it was given.
    free_at: Vec<u64>,
    resume_ns: u64,
}

impl Cores {
    fn new(shared: SharedCores) -> Self {
        Cores { free_at: vec![0; shared.count.max(1)], resume_ns: shared.resume_ns }
    }

    fn first_free_at(&self) -> u64 {
        self.free_at.iter().copied().min().unwrap_or(0)
    }

    /// Gives the first core that is free some work that can begin at `ready`; when it is done.
    fn work(&mut self, ready: u64, ns: u64) -> u64 {
        let Some(core) = self.free_at.iter_mut().min() else { return ready + ns };
        *core = ready.max(*core) + ns;
        *core
    }
}

impl State {
    pub(super) fn body(&mut self, id: ReplicaId) -> &mut Body {
        &mut self.bodies[id.index()]
    }

    /// The witness, ready for steps of this replica. The tasks of several replicas may run in turn.
    pub(super) fn witness_of(&self, id: ReplicaId) -> Option<&Witness> {
        self.witness.as_ref().inspect(|witness| witness.begin_round(Time(self.now), id))
    }

    /// Tells the witness of a decision, if one is present.
    pub(super) fn see(&self, id: ReplicaId, step: impl FnOnce() -> Step) {
        if let Some(witness) = self.witness_of(id) {
            witness.see(step());
        }
    }

    fn next_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    /// Has a replica do some work after what it has to do already, and returns when that is done.
    fn work(&mut self, id: ReplicaId, ns: f64) -> u64 {
        let now = self.now;
        let body = &mut self.bodies[id.index()];
        let (ready, ns) = (body.busy_until.max(now), ns as u64);
        body.busy_until = self.cores.as_mut().map_or(ready + ns, |cores| cores.work(ready, ns));
        body.busy_until
    }

    /// When a core can be had, and what it costs then to wake it: nothing but for one that sleeps.
    fn core_from(&self) -> (u64, u64) {
        let Some(cores) = &self.cores else { return (0, 0) };
        let free_at = cores.first_free_at();
        (free_at, waking_ns(cores.resume_ns, self.now.saturating_sub(free_at)))
    }

    pub(super) fn send(&mut self, from: ReplicaId, to: ReplicaId, message: Rpc<VirtualTime>) {
        let bytes = FRAME_HEADER_BYTES + message.encoded_len();
        self.body(from).counters.sent(message.kind(), bytes);
        self.sent.count(&message);
        if !self.bodies[to.index()].live {
            self.sent.count_to_down(bytes);
        }
        let at = self.work(from, self.costs.message_ns + self.costs.byte_ns * bytes as f64);
        // Without a connection nothing passes a card.
        if let Some(cards) = &self.cards
            && self.bodies[to.index()].live
            && !self.links.is_cut(from, to)
        {
            let (bytes, connection) = (bytes as u32, self.links.connection(from, to));
            return cards.send(
                at,
                Packet::Message { from, to, message, bytes, connection },
                &mut self.events,
            );
        }
        let fate = self.links.pass(from, to, at, bytes);
        if let Some(witness) = self.witness_of(from) {
            witness.see_sent(to, &message, &fate);
        }
        let (bytes, connection) = (bytes as u32, self.links.connection(from, to));
        if let Some(due) = fate.again {
            self.events.push(due, Event::Message { from, to, message: message.clone(), bytes, connection });
        }
        if let Some(due) = fate.arrival {
            self.events.push(due, Event::Message { from, to, message, bytes, connection });
        }
    }

    pub(super) fn at_card(&mut self, event: CardEvent<Rpc<VirtualTime>>) {
        if let Some(cards) = &mut self.cards {
            cards.handle(self.now, event, &mut self.links, &mut self.events);
        }
    }

    /// Something reaches a replica's inbox. What reaches one that is down is lost, but clients are
    /// notified.
    pub(super) fn arrive(&mut self, id: ReplicaId, item: Item) {
        let body = self.body(id);
        if body.live {
            body.inbox.push_back(item);
            self.wake_up(id);
        } else if let Item::Request(pending) = item {
            self.send_back(id, pending, None);
        }
    }

    pub(super) fn wake_up(&mut self, id: ReplicaId) {
        let (now, (core_from, _)) = (self.now, self.core_from());
        let body = self.body(id);
        if !body.woken && !body.paused && !body.inbox.is_empty() {
            body.woken = true;
            let (at, life) = (body.busy_until.max(now).max(core_from), body.life);
            self.events.push(at, Event::Wake(id, life));
        }
    }

    /// What a replica that was woken has to handle, with the work that it makes charged.
    pub(super) fn take_round(&mut self, id: ReplicaId) -> Vec<Item> {
        let (now, costs, (core_from, resume_ns)) = (self.now, self.costs, self.core_from());
        let body = self.body(id);
        body.woken = false;
        // What it did on its own account since may take longer.
        if body.paused || body.busy_until.max(core_from) > now {
            self.wake_up(id);
            return Vec::new();
        }
        let count = body.inbox.len().min(WAKE_UP_ITEMS);
        let round: Vec<Item> = body.inbox.drain(..count).collect();
        let work = |item: &Item| match item {
            Item::Message(_, _, bytes) => costs.message_ns + costs.byte_ns * f64::from(*bytes),
            Item::Request(_) => costs.request_ns,
            Item::Change(_) | Item::Timer(_) | Item::Synced(..) => 0.0,
        };
        let work = resume_ns as f64 + costs.wake_up_ns + round.iter().map(work).sum::<f64>();
        self.work(id, work);
        self.wake_up(id);
        if let Some(witness) = self.witness_of(id) {
            round.iter().for_each(|item| item.show_to(witness));
        }
        round
    }

    /// A timer ran out. Returns the task that waits for it when its life is over: that one is woken at once.
    pub(super) fn ring(&mut self, id: ReplicaId, life: u32, timer: u64) -> Option<Waker> {
        let body = self.body(id);
        if body.live && body.life == life {
            if body.timers.contains_key(&timer) {
                self.arrive(id, Item::Timer(timer));
            }
            return None;
        }
        body.timers.remove(&timer)
    }

    pub(super) fn flushed(&mut self, id: ReplicaId) {
        let now = self.now;
        let body = self.body(id);
        let life = body.life;
        match body.disk.as_mut().map(Disk::end_flush) {
            Some(Flushed::Ended { token, failed, another }) => {
                if another {
                    let over = now + self.flush_times.next_ns();
                    self.events.push(over, Event::Flushed(id, life));
                }
                self.arrive(id, Item::Synced(token, !failed));
            }
            Some(Flushed::Later(ns)) => self.events.push(now.saturating_add(ns), Event::Flushed(id, life)),
            _ => {}
        }
    }

    pub(super) fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        let refused = |why| DiskFaultError::new(fault, id, why);
        let body = self.bodies.get_mut(id.index()).ok_or_else(|| refused("there is no such replica"))?;
        let disk = body.disk.as_mut().ok_or_else(|| refused("it keeps no log"))?;
        if disk.give(fault) {
            let over = self.now + self.flush_times.next_ns();
            self.events.push(over, Event::Flushed(id, body.life));
        }
        Ok(())
    }

    /// Who waits for a flush that is over.
    pub(super) fn take_flushed(&mut self, id: ReplicaId, token: SyncToken) -> Vec<Done> {
        let flushes = &mut self.body(id).flushes;
        let over = flushes.partition_point(|&(waiting, _)| waiting <= token);
        flushes.drain(..over).map(|(_, done)| done).collect()
    }

    /// Sends a client's command to the replica that clients assume to lead.
    pub(super) fn send_request(&mut self, pending: Pending) {
        let to = self.clients.believed(pending.command.id());
        match self.clients.delay_to(to) {
            0 if self.cards.is_none() => self.arrive(to, Item::Request(pending)),
            _ => self.post(self.now, to, Packet::Request(to, pending)),
        }
    }

    /// Sends a packet between a client and a replica at `at`.
    pub(super) fn post(&mut self, at: u64, replica: ReplicaId, mut packet: Packet<Rpc<VirtualTime>>) {
        if let Some(cards) = &self.cards {
            return cards.send(at, packet, &mut self.events);
        }
        let arrives = at.saturating_add(self.clients.delay_to(replica));
        if let Packet::Answered(_, answer) = &mut packet {
            answer.answered = Time(arrives);
        }
        self.events.push(arrives, packet.into());
    }

    pub(super) fn send_back(&mut self, by: ReplicaId, pending: Pending, hint: Option<ReplicaId>) {
        let from = self.now.max(self.bodies[by.index()].busy_until);
        self.post(from, by, Packet::Refused(by, pending, hint));
    }

    pub(super) fn refused(&mut self, by: ReplicaId, mut pending: Pending, hint: Option<ReplicaId>) {
        if self.now >= pending.deadline {
            let outcome = Err(SubmitError::Redirected { leader: hint });
            return self.answers.push_back(pending.answer(self.now, self.now, outcome));
        }
        let (to, pause) = self.clients.refused(by, &mut pending, hint);
        self.post(self.now.saturating_add(pause), to, Packet::Request(to, pending));
    }

    /// Gives all commands inside the library back to the clients, which try elsewhere.
    pub(super) fn hand_back_all(&mut self, id: ReplicaId, leader: Option<ReplicaId>) {
        for pending in std::mem::take(&mut self.body(id).waiting).into_values() {
            self.send_back(id, pending, leader);
        }
    }

    /// Ends a replica's life, and wakes the tasks whose timers had run out.
    pub(super) fn end(&mut self, id: ReplicaId) {
        let (lost, wakers) = self.body(id).end();
        wakers.into_iter().for_each(Waker::wake);
        for pending in lost {
            self.send_back(id, pending, None);
        }
    }
}

/// One life of one replica in the world; what its tasks run with.
#[derive(Clone)]
pub struct Here {
    world: Arc<World>,
    pub(super) id: ReplicaId,
    pub(super) life: u32,
}

impl Here {
    /// The latest life of a replica.
    pub(super) fn of(world: &Arc<World>, id: ReplicaId) -> Self {
        let life = world.state().body(id).life;
        Here { world: world.clone(), id, life }
    }

    /// Of the task that runs.
    ///
    /// # Panics
    ///
    /// Outside of a replica's tasks, where nothing of the library runs.
    pub(super) fn current() -> Self {
        HERE.with(Here::clone)
    }

    /// Runs what is not a task as if a task of this life did.
    pub(super) fn enter<T>(&self, act: impl FnOnce() -> T) -> T {
        HERE.sync_scope(self.clone(), act)
    }

    /// Makes a future one of this life, with all that it spawns.
    pub(super) fn guard<'a, T>(self, mut future: BoxFuture<'a, T>) -> impl Future<Output = T> + use<'a, T> {
        let world = self.world.clone();
        let counted = std::future::poll_fn(move |context| {
            world.polls.fetch_add(1, Relaxed);
            future.as_mut().poll(context)
        });
        HERE.scope(self, counted)
    }

    pub(super) fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        SimRuntime::spawn(self.clone().guard(Box::pin(task)));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.world.state()
    }

    pub(super) fn now(&self) -> Time {
        Time(self.state().now)
    }

    /// Nanoseconds by the replica's own clock.
    pub(super) fn clock_ns(&self) -> u64 {
        let state = self.state();
        state.bodies[self.id.index()].clock(state.now)
    }

    /// Sets a timer for a time by the replica's own clock, or renews one that is set. None when that
    /// time has come.
    pub(super) fn set_timer(&self, timer: Option<u64>, deadline: u64, waker: &Waker) -> Option<u64> {
        let mut state = self.state();
        let now = state.now;
        let body = state.body(self.id);
        let clock = body.clock(now);
        if clock >= deadline {
            timer.map(|timer| body.timers.remove(&timer));
            return None;
        }
        if let Some(timer) = timer
            && let Some(waiting) = body.timers.get_mut(&timer)
        {
            waiting.clone_from(waker);
            return Some(timer);
        }
        let at = now.saturating_add(body.true_duration(deadline - clock));
        let timer = state.next_number();
        state.body(self.id).timers.insert(timer, waker.clone());
        state.events.push(at, Event::Timer(self.id, self.life, timer));
        Some(timer)
    }

    pub(super) fn forget_timer(&self, timer: u64) {
        // Dropped without the lock.
        let _waker = self.state().body(self.id).timers.remove(&timer);
    }

    /// Charges a command's delivery, and returns when that is done.
    pub(super) fn apply_one(&self) -> Time {
        let mut state = self.state();
        if state.body(self.id).life != self.life {
            return Time(state.now);
        }
        let delivery_ns = state.costs.delivery_ns;
        Time(state.work(self.id, delivery_ns))
    }

    /// Tells the witness of a decision, unless this life is over.
    pub(super) fn show(&self, step: impl FnOnce() -> Step) {
        let mut state = self.state();
        if state.body(self.id).life == self.life {
            state.see(self.id, step);
        }
    }

    /// Writes to the disk, and returns the bytes written. A life that is over writes nothing.
    pub(super) fn with_disk(&self, write: impl FnOnce(&mut Disk<Record>) -> usize) -> usize {
        let mut state = self.state();
        let body = state.body(self.id);
        match &mut body.disk {
            Some(disk) if body.life == self.life => write(disk),
            _ => 0,
        }
    }

    /// Calls `done` once all that was written is durable, and never when the life is over before.
    pub(super) fn sync(&self, done: Done) {
        let mut state = self.state();
        let token = SyncToken(state.next_number());
        let now = state.now;
        let body = state.body(self.id);
        let begins = match &mut body.disk {
            Some(disk) if body.life == self.life => disk.sync(token),
            _ => return,
        };
        body.flushes.push_back((token, done));
        if begins {
            let at = body.busy_until.max(now) + state.flush_times.next_ns();
            state.events.push(at, Event::Flushed(self.id, self.life));
        }
        if let Some(witness) = state.witness_of(self.id) {
            witness.see_detail(&|| Step::Flushes(token));
        }
    }

    /// Takes a client's command up. One that a life that is over would take up goes back to the client.
    pub(super) fn take_up(&self, mut pending: Pending) -> Option<VirtualTicket> {
        let mut state = self.state();
        if state.body(self.id).life != self.life {
            state.send_back(self.id, pending, None);
            return None;
        }
        let number = state.next_number();
        pending.taken_up = state.now;
        state.body(self.id).waiting.insert(number, pending);
        Some(VirtualTicket::new(self.clone(), number))
    }

    /// Answers a command that was applied at `applied`.
    pub(super) fn answer(&self, ticket: u64, applied: Time, slot: Slot) {
        let mut state = self.state();
        let Some(pending) = state.body(self.id).waiting.remove(&ticket) else { return };
        let output = state.body(self.id).application.log().output(pending.command.id());
        let answer = Answered { output, ..pending.answer(applied.0, applied.0, Ok(slot)) };
        state.post(applied.0, self.id, Packet::Answered(self.id, answer));
    }

    /// Answers a read with what the application holds.
    pub(super) fn read(&self, ticket: u64) {
        let mut state = self.state();
        let now = state.now;
        let body = state.body(self.id);
        let Some(pending) = body.waiting.remove(&ticket) else { return };
        let decided = body.busy_until.max(now);
        let (slot, output) = body.application.log().read_now(pending.command.id());
        let answer = Answered { output, ..pending.answer(decided, decided, Ok(slot)) };
        state.post(decided, self.id, Packet::Answered(self.id, answer));
    }

    /// Gives a command back to the client.
    pub(super) fn refuse(&self, ticket: u64, leader: Option<ReplicaId>) {
        let mut state = self.state();
        if let Some(pending) = state.body(self.id).waiting.remove(&ticket) {
            state.send_back(self.id, pending, leader);
        }
    }
}
