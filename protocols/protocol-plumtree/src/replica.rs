//! One node of the library as a [`Replica`]: its inputs, its effects, and how it joins the overlay.

use std::time::Duration;

use bytes::Bytes;
use iroh_gossip::proto::{
    Command as Order, Config, Event, HyparviewConfig, InEvent, OutEvent, PlumtreeConfig, Scope, State, Timer,
    TopicId,
};
use protocol_core::{
    Application, Boot, Change, Command, Effects, Input, Replica, ReplicaId, Settings, Slot, Time, TimerId,
    Timers, Timing,
};
use rand_gossip::rngs::StdRng;
use rand_gossip::{RngExt, SeedableRng};
use tokio::time::Instant;

use crate::messages::GossipMessage;
use crate::{ACTIVE_VIEW, DISPATCH_DELAY, OPTIMIZATION_THRESHOLD, PASSIVE_VIEW};

const CLOCK: TimerId = TimerId(0);
/// The single topic that all replicas join.
const TOPIC: [u8; 32] = [7; 32];

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct GossipSetup {
    /// The failure-detection times. The heartbeat reflects the round-trip time, and scales the library's timeouts.
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// The seed of all randomness.
    pub seed: u64,
}

impl GossipSetup {
    /// Returns the library's configuration. Its defaults suit links of a few milliseconds. For slower links, the
    /// timeouts grow with the heartbeat, which is never shorter than two round trips.
    fn config(&self) -> Config {
        let heartbeat = self.timing.heartbeat;
        let membership = HyparviewConfig {
            active_view_capacity: self.settings.get(&ACTIVE_VIEW) as usize,
            passive_view_capacity: self.settings.get(&PASSIVE_VIEW) as usize,
            neighbor_request_timeout: heartbeat * 10,
            ..HyparviewConfig::default()
        };
        let broadcast = PlumtreeConfig {
            graft_timeout_1: heartbeat * 8 / 5,
            graft_timeout_2: heartbeat * 4 / 5,
            dispatch_timeout: Duration::from_secs_f64(self.settings.get(&DISPATCH_DELAY) / 1e3),
            optimization_threshold: (self.settings.get(&OPTIMIZATION_THRESHOLD) as u16).into(),
            ..PlumtreeConfig::default()
        };
        Config { membership, broadcast, ..Config::default() }
    }
}

/// The kinds of timers.
#[derive(Debug)]
enum TimerKind {
    /// A timer of the library.
    Library(Timer<u32>),
    /// The time to ask another replica to become a neighbour, if this one has none.
    Join,
    /// The end of the time that the overlay has to form.
    Formed,
}

/// One node of `iroh-gossip`.
pub struct GossipReplica {
    id: ReplicaId,
    replicas: usize,
    state: State<u32, StdRng>,
    rng: StdRng,
    /// The instant that represents the cluster's launch to the library.
    epoch: Instant,
    timing: Timing,
    view: usize,
    timers: Timers<TimerKind>,
    application: Application,
    /// The time at which the replica restarted, if it did.
    restarted_at: Option<Time>,
    formed: bool,
    /// The commands that arrived before there was an overlay to send them over.
    queue: Vec<Command>,
    deliveries: u64,
}

impl GossipReplica {
    /// Creates a node that knows no other nodes yet.
    pub fn new(boot: Boot<Command>, setup: &GossipSetup) -> Self {
        let seed = setup.seed.wrapping_mul(1_000_003).wrapping_add(u64::from(boot.id.0));
        let mut rng = StdRng::seed_from_u64(seed);
        let own = StdRng::from_rng(&mut rng);
        GossipReplica {
            id: boot.id,
            replicas: boot.replicas,
            state: State::new(boot.id.0, Default::default(), setup.config(), own),
            rng,
            epoch: any_instant(),
            timing: setup.timing,
            view: setup.settings.get(&ACTIVE_VIEW) as usize,
            timers: Timers::default(),
            application: boot.application,
            restarted_at: None,
            formed: false,
            queue: Vec::new(),
            deliveries: 0,
        }
    }

    /// Schedules the join. Replicas join one round trip apart, so that each finds an existing overlay. Commands wait
    /// until the last replica has had time to get its neighbours.
    fn start(&mut self, now: Time, effects: &mut Effects<Self>) {
        // Join the topic without peers, so that other replicas can join through this one.
        self.command(now, Order::Join(Vec::new()), effects);
        let apart = self.timing.heartbeat / 2;
        let joins = Time::default() + apart * self.id.0;
        let formed = Time::default() + apart * self.replicas as u32 + self.timing.heartbeat * 10;
        let came_back = now >= formed;
        self.restarted_at = came_back.then_some(now);
        match self.id {
            _ if came_back => self.join_random_peer(now, effects),
            // The first replica has no replica to join, and tries later in case none has joined it.
            ReplicaId(0) => self.timers.set(formed, TimerKind::Join),
            _ => self.timers.set(joins.max(now), TimerKind::Join),
        }
        let settled = if came_back { now + self.timing.heartbeat * 10 } else { formed };
        self.timers.set(settled, TimerKind::Formed);
    }

    /// Asks a random replica for a place in its view if this one has no neighbours, and schedules the next attempt.
    fn join_random_peer(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.timers.set(now + self.timing.heartbeat * 10, TimerKind::Join);
        if self.has_neighbours() || self.replicas == 1 {
            return;
        }
        // While the overlay is forming, only the replicas with lower ids have joined.
        let others = self.replicas as u32 - 1;
        let first = !self.formed && self.id.0 > 0;
        let chosen = self.rng.random_range(0..if first { self.id.0 } else { others });
        let contact = if chosen >= self.id.0 { chosen + 1 } else { chosen };
        self.command(now, Order::Join(vec![contact]), effects);
    }

    fn has_neighbours(&self) -> bool {
        self.state.has_active_peers(&TopicId::from(TOPIC))
    }

    /// Handles a link that has come up.
    ///
    /// The link is a new connection, so the library's state for the old one is dropped, even at an end that did not
    /// notice a one-way cut. Both ends then join each other, because the overlay may be split and would otherwise never
    /// merge. If views are smaller than the cluster, each link does so with a probability at which a replica gets about
    /// as many joins as its view holds.
    ///
    /// A replica that has just restarted is joined by the replicas that stayed up, and need not join them too. It does
    /// not know which others restarted with it, so it joins those with higher ids.
    fn on_link_up(&mut self, now: Time, peer: ReplicaId, effects: &mut Effects<Self>) {
        self.handle(now, InEvent::PeerDisconnected(peer.0), effects);
        let is_back =
            self.restarted_at.is_some_and(|restarted_at| now < restarted_at + self.timing.heartbeat);
        if is_back && peer < self.id {
            return;
        }
        let chance = self.view as f64 / self.replicas.saturating_sub(1).max(1) as f64;
        if self.rng.random_bool(chance.min(1.0)) {
            self.command(now, Order::Join(vec![peer.0]), effects);
        }
    }

    /// Broadcasts the queued commands, once there is a neighbour to send them to.
    fn broadcast_queue(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.queue.is_empty() || !self.formed || !(self.has_neighbours() || self.replicas == 1) {
            return;
        }
        for command in std::mem::take(&mut self.queue) {
            // The client first sent the command to another replica, which passed it on and then crashed.
            if self.application.has_applied(command.id()) {
                effects.reply(command.id(), Slot(0), 0);
                continue;
            }
            effects.proposed();
            self.command(now, Order::Broadcast(command.encoded().clone(), Scope::Swarm), effects);
            self.deliver(command, effects);
        }
    }

    fn deliver(&mut self, command: Command, effects: &mut Effects<Self>) {
        effects.deliver(Slot(self.deliveries), command);
        self.deliveries += 1;
    }

    fn command(&mut self, now: Time, order: Order<u32>, effects: &mut Effects<Self>) {
        self.handle(now, InEvent::Command(TopicId::from(TOPIC), order), effects);
    }

    /// Passes an event to the library, and turns its outputs into effects.
    fn handle(&mut self, now: Time, event: InEvent<u32>, effects: &mut Effects<Self>) {
        let instant = self.epoch + Duration::from_nanos(now.0);
        let mut received = Vec::new();
        for out in self.state.handle(event, instant, None) {
            match out {
                OutEvent::SendMessage(to, message) => effects.send(ReplicaId(to), GossipMessage(message)),
                OutEvent::ScheduleTimer(after, timer) => {
                    self.timers.set(now + after, TimerKind::Library(timer));
                }
                OutEvent::EmitEvent(_, Event::Received(update)) => received.push(update.content),
                // Neighbours are queried when needed, links stay open, and peers have no data.
                OutEvent::EmitEvent(..) | OutEvent::DisconnectPeer(_) | OutEvent::PeerData(..) => {}
            }
        }
        received.into_iter().for_each(|content| self.receive(content, effects));
    }

    fn receive(&mut self, content: Bytes, effects: &mut Effects<Self>) {
        // The library has verified the content against its hash, so it is a command that a replica broadcast.
        if let Ok(command) = Command::from_encoded(content) {
            self.deliver(command, effects);
        }
    }
}

/// Returns an arbitrary instant to represent the launch. The library needs the time as tokio's instants, but only
/// compares them, and all others are this instant plus the driver's time.
#[expect(clippy::disallowed_methods, reason = "an instant can't be made in any other way")]
fn any_instant() -> Instant {
    std::time::Instant::now().into()
}

impl Replica for GossipReplica {
    type Message = GossipMessage;
    /// Nothing is written, because the protocol guarantees no durability.
    type Record = Command;
    /// The library's own transport is QUIC. Its overlay requests a place in a view only once, and expects both ends to
    /// notice when a connection closes. A lost message would leave a neighbour on one side only.
    const FIFO: bool = true;

    fn step(&mut self, now: Time, input: Input<GossipMessage>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => self.start(now, effects),
            Input::Message { from, message } => {
                self.handle(now, InEvent::RecvMessage(from.0, message.0), effects);
            }
            Input::Timer(_) => {
                self.timers.rang();
                while let Some(alarm) = self.timers.take_due(now) {
                    match alarm {
                        TimerKind::Library(timer) => self.handle(now, InEvent::TimerExpired(timer), effects),
                        TimerKind::Join => self.join_random_peer(now, effects),
                        TimerKind::Formed => self.formed = true,
                    }
                }
            }
            Input::Requests(commands) => {
                self.queue.extend(commands);
                self.broadcast_queue(now, effects);
            }
            Input::Link { peer, up: false } => {
                self.handle(now, InEvent::PeerDisconnected(peer.0), effects);
            }
            Input::Link { peer, up: true } => self.on_link_up(now, peer, effects),
            Input::Synced(_) | Input::Corrupt(_) | Input::Tune { .. } => {}
        }
    }

    fn change(&mut self, now: Time, change: Change, effects: &mut Effects<Self>) {
        if change == Change::Leave {
            self.command(now, Order::Quit, effects);
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.broadcast_queue(now, effects);
        if let Some(due) = self.timers.to_ask() {
            effects.set_timer(CLOCK, Duration::from_nanos(due.0.saturating_sub(now.0)));
        }
    }
}
