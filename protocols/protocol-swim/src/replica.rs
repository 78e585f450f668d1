//! One member of the library's cluster as a [`Replica`].

use std::collections::BTreeSet;
use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use foca::{AccumulatingRuntime, Config, Foca, OwnedNotification, PeriodicParams, PostcardCodec, Timer};
use protocol_core::{
    Boot, Change, Command, Effects, Input, Replica, ReplicaId, Settings, Slot, Time, TimerId, Timers, Timing,
};
use rand_gossip::rngs::StdRng;
use rand_gossip::{RngExt, SeedableRng};

use crate::identity::Member;
use crate::packet::Packet;
use crate::updates::{Received, Updates};
use crate::{FANOUT, FREQUENT_ANNOUNCEMENTS, PACKET, PUSH, SUSPICION};

const CLOCK: TimerId = TimerId(0);
/// The time from which a starting replica is treated as restarted, and takes a new identity.
const RESTART_THRESHOLD: Time = Time(1_000_000_000);

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct SwimSetup {
    /// The failure-detection times. The heartbeat is the gossip interval, and the maximum election timeout is the probe
    /// period.
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// The seed of all randomness.
    pub seed: u64,
}

impl SwimSetup {
    fn config(&self, replicas: usize) -> Config {
        let size = NonZeroU32::new(replicas as u32).unwrap_or(NonZeroU32::MIN);
        let period = self.timing.election_max;
        let periods = self.settings.get(&SUSPICION) * f64::max(1.0, f64::from(size.get()).log10());
        let every = |frequency: Duration, members: usize| {
            let num_members = NonZeroUsize::new(members).unwrap_or(NonZeroUsize::MIN);
            Some(PeriodicParams { frequency, num_members })
        };
        let packet = NonZeroUsize::new(self.settings.get(&PACKET) as usize);
        // The library's defaults are multiples of its probe period, which is 1 s.
        let (to_live, to_down) =
            if self.settings.get(&FREQUENT_ANNOUNCEMENTS) == 0.0 { (30, 65) } else { (10, 10) };
        Config {
            probe_period: period,
            probe_rtt: period / 2,
            suspect_to_down_after: period.mul_f64(periods),
            max_packet_size: packet.unwrap_or(NonZeroUsize::MIN),
            notify_down_members: true,
            periodic_announce: every(period * to_live, 1),
            periodic_announce_to_down_members: every(period * to_down, 2),
            periodic_gossip: every(self.timing.heartbeat, self.settings.get(&FANOUT) as usize),
            ..Config::new_lan(size)
        }
    }
}

/// The kinds of timers.
#[derive(Debug)]
enum TimerKind {
    /// A timer of the library.
    Library(Timer<Member>),
    /// The time to ask a replica for its members, if this one has not been accepted or does not know all of them.
    Join,
    /// The end of the time that members have to discover each other.
    Formed,
}

type Node = Foca<Member, PostcardCodec, StdRng, Updates>;

/// One member of a `foca` cluster.
pub struct SwimReplica {
    id: ReplicaId,
    replicas: usize,
    node: Node,
    runtime: AccumulatingRuntime<Member>,
    received: Received,
    rng: StdRng,
    timing: Timing,
    fanout: f64,
    push: bool,
    timers: Timers<TimerKind>,
    formed: bool,
    /// Whether some member has accepted this replica under its current identity. The number of known members does not
    /// show this, because the library keeps them when it takes a new identity.
    accepted: bool,
    /// The commands that arrived before there was a member to send them to.
    queue: Vec<Command>,
    deliveries: u64,
}

impl SwimReplica {
    /// Creates a member that knows no other members yet.
    pub fn new(boot: Boot<Command>, setup: &SwimSetup) -> Self {
        let seed = setup.seed.wrapping_mul(1_000_003).wrapping_add(u64::from(boot.id.0));
        let mut rng = StdRng::seed_from_u64(seed);
        let own = StdRng::from_rng(&mut rng);
        let member = Member { replica: boot.id.0, life: 0 };
        let updates = Updates::default();
        let config = setup.config(boot.replicas);
        let received = updates.received();
        SwimReplica {
            id: boot.id,
            replicas: boot.replicas,
            node: Foca::with_custom_broadcast(member, config, own, PostcardCodec, updates),
            runtime: AccumulatingRuntime::new(),
            received,
            rng,
            timing: setup.timing,
            fanout: setup.settings.get(&FANOUT),
            push: setup.settings.get(&PUSH) != 0.0,
            timers: Timers::default(),
            formed: false,
            accepted: false,
            queue: Vec::new(),
            deliveries: 0,
        }
    }

    /// Schedules the join. Replicas join one round trip apart, and commands wait until the last replica has had time to
    /// become known.
    fn start(&mut self, now: Time) {
        if now >= RESTART_THRESHOLD {
            let life = u32::try_from(now.0 / 1_000_000).unwrap_or(u32::MAX);
            let member = Member { replica: self.id.0, life };
            // This can fail only if the identity is unchanged, and it differs from the initial one.
            self.node.change_identity(member, &mut self.runtime).ok();
        }
        let apart = self.timing.heartbeat / 2;
        let settles = self.timing.heartbeat * 10;
        let formed = Time::default() + apart * self.replicas as u32 + settles;
        if now >= formed {
            self.join_random_peer(now);
            return self.timers.set(now + settles, TimerKind::Formed);
        }
        // The first replica has no replica to join, and tries later in case none has joined it.
        let joins = if self.id == ReplicaId(0) { formed } else { Time::default() + apart * self.id.0 };
        self.timers.set(joins.max(now), TimerKind::Join);
        self.timers.set(formed, TimerKind::Formed);
    }

    /// Asks a missing replica for the members that it knows, and schedules the next attempt.
    fn join_random_peer(&mut self, now: Time) {
        self.timers.set(now + self.timing.heartbeat * 10, TimerKind::Join);
        let missing = self.missing_peers();
        if !missing.is_empty() {
            let chosen = self.rng.random_range(0..missing.len());
            self.announce(missing[chosen]);
        }
    }

    /// Returns the configured replicas that this one should contact, in ascending order.
    ///
    /// The library does not do this by itself. A member neither probes nor gossips until it is accepted, it announces a
    /// new identity only once and to at most three members, and it cannot announce itself to unknown members.
    fn missing_peers(&self) -> Vec<u32> {
        if !self.formed && self.id.0 > 0 {
            // While the cluster is forming, only the replicas with lower ids have joined.
            return if self.accepted { Vec::new() } else { (0..self.id.0).collect() };
        }
        let others = (0..self.replicas as u32).filter(|&replica| replica != self.id.0);
        if !self.accepted {
            return others.collect();
        }
        // The library keeps one entry per replica, whether or not it is considered down.
        let heard_of = || {
            let members = self.node.iter_membership_state().map(|member| member.id().replica);
            members.filter(|&replica| replica != self.id.0)
        };
        if heard_of().count() == self.replicas - 1 {
            return Vec::new();
        }
        let heard_of: BTreeSet<u32> = heard_of().collect();
        others.filter(|replica| !heard_of.contains(replica)).collect()
    }

    /// Asks a replica for the members that it knows. The replica's incarnation is unknown, and does not matter.
    fn announce(&mut self, replica: u32) {
        self.node.announce(Member { replica, life: 0 }, &mut self.runtime).ok();
    }

    /// Announces this replica to a reconnected peer, with some probability. Two halves of a cluster that consider each
    /// other down then need not wait for the library's rare announcements.
    fn on_link_up(&mut self, peer: ReplicaId) {
        let chance = self.fanout / self.replicas.saturating_sub(1).max(1) as f64;
        if self.rng.random_bool(chance.min(1.0)) {
            self.announce(peer.0);
        }
    }

    /// Passes the queued commands to the library, once there is a member to send them to.
    fn broadcast_queue(&mut self, effects: &mut Effects<Self>) {
        if self.queue.is_empty() || !self.formed || !(self.accepted || self.replicas == 1) {
            return;
        }
        for command in std::mem::take(&mut self.queue) {
            match self.node.add_broadcast(command.encoded()) {
                Ok(true) => {
                    effects.proposed();
                    self.deliver(command, effects);
                }
                // The client first sent the command to another replica, which passed it on and then crashed.
                Ok(false) => effects.reply(command.id(), Slot(0), 0),
                Err(_) => effects.reject(protocol_core::Rejection { command: command.id(), leader: None }),
            }
        }
        self.push();
    }

    /// Sends new updates at once instead of with the next gossip, if `push_flag` is set.
    fn push(&mut self) {
        if self.push {
            self.node.broadcast(&mut self.runtime).ok();
        }
    }

    fn deliver(&mut self, command: Command, effects: &mut Effects<Self>) {
        effects.deliver(Slot(self.deliveries), command);
        self.deliveries += 1;
    }

    /// Turns the library's outputs into effects.
    fn emit_effects(&mut self, now: Time, effects: &mut Effects<Self>) {
        let received = self.received.take();
        if !received.is_empty() {
            self.push();
        }
        received.into_iter().for_each(|command| self.deliver(command, effects));
        while let Some((to, data)) = self.runtime.to_send() {
            effects.send(ReplicaId(to.replica), Packet(data));
        }
        while let Some((after, timer)) = self.runtime.to_schedule() {
            self.timers.set(now + after, TimerKind::Library(timer));
        }
        while let Some(notification) = self.runtime.to_notify() {
            match notification {
                OwnedNotification::MemberDown(member) => effects.suspect(ReplicaId(member.replica)),
                OwnedNotification::MemberUp(member) => effects.clear(ReplicaId(member.replica)),
                OwnedNotification::Active => self.accepted = true,
                OwnedNotification::Idle | OwnedNotification::Defunct | OwnedNotification::Rejoin(_) => {
                    self.accepted = false;
                }
                OwnedNotification::Rename(..) => {}
            }
        }
        if let Some(due) = self.timers.to_ask() {
            effects.set_timer(CLOCK, Duration::from_nanos(due.0.saturating_sub(now.0)));
        }
    }
}

impl Replica for SwimReplica {
    type Message = Packet;
    /// Nothing is written, because the protocol guarantees no durability.
    type Record = Command;

    fn step(&mut self, now: Time, input: Input<Packet>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => self.start(now),
            // The library rejects irrelevant packets, such as one for an earlier incarnation.
            Input::Message { message, .. } => {
                self.node.handle_data(&message.0, &mut self.runtime).ok();
            }
            Input::Timer(_) => {
                self.timers.rang();
                while let Some(alarm) = self.timers.take_due(now) {
                    match alarm {
                        // An error means that a probe began late, which the library has already handled.
                        TimerKind::Library(timer) => drop(self.node.handle_timer(timer, &mut self.runtime)),
                        TimerKind::Join => self.join_random_peer(now),
                        TimerKind::Formed => self.formed = true,
                    }
                }
            }
            Input::Requests(commands) => {
                self.queue.extend(commands);
                self.broadcast_queue(effects);
            }
            Input::Link { peer, up: true } => self.on_link_up(peer),
            // The failure detector finds broken links without a notification.
            Input::Link { up: false, .. } | Input::Synced(_) | Input::Corrupt(_) | Input::Tune { .. } => {}
        }
    }

    fn change(&mut self, _: Time, change: Change, _: &mut Effects<Self>) {
        if change == Change::Leave {
            // This can fail only if the member's own identity can't be encoded.
            self.node.leave_cluster(&mut self.runtime).ok();
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.broadcast_queue(effects);
        self.emit_effects(now, effects);
    }
}
