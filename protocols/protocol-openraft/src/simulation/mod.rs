//! The library in virtual time: a seeded executor runs its tasks, and one loop of events in integer
//! nanoseconds moves everything else, so that the same seed gives the same bytes on any machine.
//!
//! The loop is that of the shared simulator of pure state machines
//! ([`SimulatedCluster`](protocol_core::SimulatedCluster)), with its links, clients and disks: a replica
//! is a server with a queue; messages, requests, timers and ends of flushes wait in its inbox while it is
//! busy or stands still, and are handled all at once when it is woken. Then its tasks run, in no time,
//! until none can go on. What they send, apply and write is work that the replica is busy with
//! afterwards.

mod body;
mod environment;
mod instant;
mod life;
mod runtime;
mod world;

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use openraft::{AsyncRuntime, Config};
use openraft_rt_sim::{SimInstant, SimRuntime};
use protocol_core::simulation::{CardBytes, Cards, Disk, Machines, Packet, Pending, Sent};
use protocol_core::{
    Action, ActionError, Answered, AppliedLog, Change, ChangeError, Command, Degradation, DiskFault,
    DiskFaultError, DiskSeen, Fault, FaultError, LaunchError, Observation, ReplicaId, Simulation,
    SimulationSpec, Standing, Time, View,
};

use crate::network::Carriage;
use crate::reads::Reads;
use body::Item;
use life::{Life, Origin};
use world::{Event, World};

/// The executor's clock catches up with the simulation's once in this many events.
const EVENTS_PER_JUMP: u64 = 64;

/// A cluster of the library's replicas in virtual time.
pub(crate) struct OpenraftSimulation {
    cluster: SimulatedReplicas,
    /// Dropped last, because tasks that are dropped with it reach for the world.
    runtime: SimRuntime,
}

impl OpenraftSimulation {
    pub(crate) fn launch(
        spec: &SimulationSpec,
        config: Config,
        carriage: Carriage,
    ) -> Result<Self, LaunchError> {
        spec.assert_tables();
        let origin = Origin {
            world: World::new(spec),
            config: Arc::new(config),
            carriage,
            settings: spec.settings.clone(),
            reads: Reads::of(&spec.settings),
        };
        let cluster = SimulatedReplicas {
            lives: (0..spec.replicas).map(|_| None).collect(),
            origin,
            durable: spec.durable,
            handled: 0,
            most_events: u64::MAX,
        };
        let mut simulation = OpenraftSimulation { cluster, runtime: SimRuntime::with_seed(spec.seed) };
        let OpenraftSimulation { cluster, runtime } = &mut simulation;
        runtime.block_on(async {
            for id in ReplicaId::all(spec.replicas) {
                cluster.start(id).await?;
            }
            Ok::<_, LaunchError>(())
        })?;
        Ok(simulation)
    }
}

/// Everything but the executor.
struct SimulatedReplicas {
    origin: Origin,
    lives: Vec<Option<Life>>,
    durable: bool,
    handled: u64,
    /// Nothing more happens after this many events.
    most_events: u64,
}

impl SimulatedReplicas {
    fn world(&self) -> &World {
        &self.origin.world
    }

    async fn start(&mut self, id: ReplicaId) -> Result<(), LaunchError> {
        self.lives[id.index()] = Some(Life::start(id, &self.origin).await?);
        self.settle(id).await;
        Ok(())
    }

    /// Handles events until the time comes, or until there is an answer if one is waited for. True when
    /// there is one.
    async fn run(&mut self, until: u64, for_answer: bool) -> bool {
        loop {
            let (at, event) = {
                let mut state = self.origin.world.state();
                if for_answer && !state.answers.is_empty() {
                    return true;
                }
                if self.handled >= self.most_events {
                    return false;
                }
                let is_due = state.events.next_at().is_some_and(|at| at <= until);
                let Some((at, event)) = is_due.then(|| state.events.pop()).flatten() else {
                    state.now = state.now.max(until);
                    return false;
                };
                state.now = state.now.max(at);
                (at, event)
            };
            // The executor's clock only serves its check for busy tasks, and moving it for every event would be slow.
            if self.handled.is_multiple_of(EVENTS_PER_JUMP) {
                let epoch = SimInstant::try_now().map_or(Duration::ZERO, SimInstant::elapsed_since_start);
                SimRuntime::sleep(Duration::from_nanos(at).saturating_sub(epoch)).await;
            }
            self.handled += 1;
            if let Some(id) = self.handle(event) {
                self.settle(id).await;
            }
        }
    }

    /// Handles an event, and returns the replica whose tasks can go on by it.
    fn handle(&mut self, event: Event) -> Option<ReplicaId> {
        let mut state = self.origin.world.state();
        match event {
            Event::Submit(pending) => state.send_request(pending),
            Event::Request(to, pending) => state.arrive(to, Item::Request(pending)),
            Event::Refused(by, pending, hint) => state.refused(by, pending, hint),
            Event::Message { from, to, message, bytes, connection } => {
                if connection == state.links.connection(from, to) {
                    state.arrive(to, Item::Message(from, message, bytes));
                }
            }
            Event::Card(event) => state.at_card(event),
            Event::Timer(id, life, timer) => {
                let waker = state.ring(id, life, timer)?;
                drop(state);
                waker.wake();
                return Some(id);
            }
            Event::Answered(answered) => state.answers.push_back(answered),
            Event::Wake(id, life) if state.body(id).life == life => {
                let round = state.take_round(id);
                drop(state);
                if round.is_empty() {
                    return None;
                }
                self.lives[id.index()].as_ref()?.hand_over(self.world(), round);
                return Some(id);
            }
            Event::Flushed(id, life) if state.body(id).life == life => state.flushed(id),
            Event::LookAfter(id, life) if state.body(id).life == life => {
                drop(state);
                let lease = Duration::from_millis(self.origin.config.election_timeout_max);
                self.lives[id.index()].as_ref()?.ask_for_quorum(self.world(), lease);
            }
            Event::Wake(..) | Event::Flushed(..) | Event::LookAfter(..) => {}
        }
        None
    }

    /// Lets tasks run until none can go on.
    async fn run_tasks(&self) {
        loop {
            let before = self.world().polls();
            yield_now().await;
            if self.world().polls() == before {
                break;
            }
        }
    }

    /// Lets tasks run, and looks at what became of the replica whose tasks did.
    async fn settle(&mut self, id: ReplicaId) {
        self.run_tasks().await;
        let Some(life) = &mut self.lives[id.index()] else { return };
        if life.look_after(&self.origin.world) {
            if let Some(witness) = self.origin.world.state().witness_of(id) {
                witness.see_state(&|state| life.show_state(state));
            }
        } else {
            let failure = life.failure();
            if let Some(life) = self.lives[id.index()].take() {
                life.crash(&self.origin.world);
            }
            self.run_tasks().await;
            self.world().state().body(id).failure = Some(failure);
        }
    }

    async fn crash(&mut self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        let life = self.lives[id.index()].take().ok_or_else(|| FaultError::is_down(fault, id))?;
        life.crash(self.world());
        self.settle(id).await;
        Ok(())
    }

    async fn restart(&mut self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        if !self.durable {
            return Err(FaultError::forgotten(fault));
        }
        if self.lives[id.index()].is_some() {
            return Err(FaultError::is_running(fault, id));
        }
        let started = self.start(id).await;
        started.map_err(|error| FaultError::NotApplicable { fault, why: error.to_string() })
    }

    fn pause(&self, fault: Fault, id: ReplicaId, paused: bool) -> Result<(), FaultError> {
        let mut state = self.world().state();
        let body = state.body(id);
        if !body.live {
            return Err(FaultError::is_down(fault, id));
        }
        match (body.paused, paused) {
            (true, true) => return Err(FaultError::is_paused(fault, id)),
            (false, false) => return Err(FaultError::is_running(fault, id)),
            _ => body.paused = paused,
        }
        // One that was woken and then paused sleeps on; there is nothing to undo.
        state.wake_up(id);
        Ok(())
    }
}

/// Lets every task that can go on do so once.
async fn yield_now() {
    let mut yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

impl Simulation for OpenraftSimulation {
    fn now(&self) -> Time {
        Time(self.cluster.world().state().now)
    }

    fn submit(&mut self, at: Time, command: Command, deadline: Time) {
        let mut state = self.cluster.world().state();
        let at = at.0.max(state.now);
        state.events.push(at, Event::Submit(Pending::new(command, at, deadline.0)));
    }

    fn submit_to(&mut self, to: ReplicaId, at: Time, command: Command, deadline: Time) -> bool {
        let mut state = self.cluster.world().state();
        let exists = to.index() < state.bodies.len();
        if exists {
            let at = at.0.max(state.now);
            state.post(at, to, Packet::Request(to, Pending::new(command, at, deadline.0)));
        }
        exists
    }

    fn deploy(&mut self, machines: Machines) -> bool {
        self.cluster.world().state().cards = Some(Cards::new(machines));
        true
    }

    fn card_bytes(&self) -> Vec<CardBytes> {
        let state = self.cluster.world().state();
        state.cards.as_ref().map(|cards| cards.carried(state.now)).unwrap_or_default()
    }

    fn inject(&mut self, fault: Fault) -> Result<(), FaultError> {
        let OpenraftSimulation { cluster, runtime } = self;
        fault.check(cluster.lives.len())?;
        match fault {
            Fault::Crash(id) => runtime.block_on(cluster.crash(fault, id)),
            Fault::Restart(id) => runtime.block_on(cluster.restart(fault, id)),
            Fault::Pause(id) => cluster.pause(fault, id, true),
            Fault::Resume(id) => cluster.pause(fault, id, false),
            Fault::Corrupt(_, behaviour) => FaultError::check_behaviour(fault, behaviour, &[]),
            Fault::Degrade { from, to, extra_delay, loss } => {
                let by = Degradation { extra_delay, loss };
                cluster.world().state().links.degrade(from, to, by);
                Ok(())
            }
            Fault::Cut { from, to } => {
                cluster.world().state().links.cut(from, to);
                Ok(())
            }
            Fault::Heal => {
                cluster.world().state().links.heal();
                Ok(())
            }
        }
    }

    fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        if fault == DiskFault::PowerFailure {
            let crashed = self.inject(Fault::Crash(id));
            return crashed.map_err(|error| DiskFaultError::new(fault, id, error));
        }
        self.cluster.world().state().break_disk(id, fault)
    }

    fn act(&mut self, action: Action) -> Result<(), ActionError> {
        match action {
            Action::Fault(fault) => self.inject(fault)?,
            Action::Disk(id, fault) => self.break_disk(id, fault)?,
            Action::LoseMessages(id) if id.index() < self.cluster.lives.len() => {
                self.cluster.world().state().links.reconnect_all(id);
            }
            _ => return Err(ActionError::Unsupported),
        }
        Ok(())
    }

    fn has_flushed(&self, id: ReplicaId, bytes: &[u8]) -> Option<bool> {
        Some(self.cluster.world().state().bodies.get(id.index())?.disk.as_ref()?.has_flushed(bytes))
    }

    fn sent(&self) -> Sent {
        self.cluster.world().state().sent.clone()
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        let state = self.cluster.world().state();
        let disk = state.bodies.get(id.index()).and_then(|body| body.disk.as_ref());
        disk.map(Disk::seen).unwrap_or_default()
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<(), ChangeError> {
        change.check(at, &Vec::from_iter(self.cluster.lives.iter().map(Option::is_some)))?;
        self.cluster.world().state().arrive(at, Item::Change(change));
        Ok(())
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        let state = self.cluster.world().state();
        state.bodies.get(id.index()).map(|body| body.application.standing()).unwrap_or_default()
    }

    fn run_until(&mut self, until: Time) {
        self.runtime.block_on(self.cluster.run(until.0, false));
    }

    fn run_until_answer(&mut self, until: Time) -> bool {
        self.runtime.block_on(self.cluster.run(until.0, true))
    }

    fn limit_events(&mut self, most: u64) {
        self.cluster.most_events = most;
    }

    fn take_answers(&mut self) -> Vec<Answered> {
        self.cluster.world().state().answers.drain(..).collect()
    }

    fn events(&self) -> u64 {
        self.cluster.handled
    }

    fn observe(&self) -> Observation {
        let lives = self.cluster.lives.iter().flatten();
        let newest = lives.filter_map(Life::leader).max_by_key(|&(term, _)| term);
        let state = self.cluster.world().state();
        Observation {
            leader: newest.map(|(_, leader)| leader),
            view: newest.map(|(term, _)| View(term)),
            replicas: state.bodies.iter().map(body::Body::status).collect(),
            resubmissions: state.clients.resubmissions,
        }
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        let state = self.cluster.world().state();
        let bodies = ReplicaId::all(state.bodies.len()).zip(&state.bodies);
        let live = bodies.filter(|(_, body)| body.live);
        live.map(|(id, body)| (id, body.application.log().clone())).collect()
    }
}
