//! One replica of a simulated cluster: its state machine, its inbox, its timers, its log.

use std::collections::{BTreeMap, VecDeque};

use super::client::Pending;
use super::disk::Disk;
use crate::accusations::Accusations;
use crate::applied::Application;
use crate::behaviour::Behaviour;
use crate::cluster::ReplicaStatus;
use crate::command::CommandId;
use crate::counters::Counters;
use crate::held::Held;
use crate::replica::{Change, Effects, Replica, ReplicaId, SyncToken, TimerId};

/// What waits to be handled.
pub(super) enum Item<M> {
    /// A message, with its bytes on the wire.
    Message(ReplicaId, M, u32),
    Timer(TimerId),
    Request(Pending),
    Synced(SyncToken),
    FlushFailed(SyncToken),
    Link(ReplicaId, bool),
    Corrupt(Behaviour),
    Change(Change),
    /// A tunable has another value.
    Tune(&'static str, f64),
    /// Clients' commands have waited long enough for others.
    LingerOver,
}

/// Clients' commands that a replica has taken up. A type of its own, so that the tree is not compiled with every adapter.
#[derive(Default)]
pub(super) struct Waiting(BTreeMap<CommandId, Pending>);

impl Waiting {
    /// Returns the one that had the same id.
    pub(super) fn insert(&mut self, pending: Pending) -> Option<Pending> {
        self.0.insert(pending.command.id(), pending)
    }

    #[inline]
    pub(super) fn remove(&mut self, id: &CommandId) -> Option<Pending> {
        // Followers ask at every delivery, and have none.
        if self.0.is_empty() { None } else { self.search(id) }
    }

    fn search(&mut self, id: &CommandId) -> Option<Pending> {
        self.0.remove(id)
    }

    /// In the order of their ids.
    pub(super) fn take_all(&mut self) -> Vec<Pending> {
        std::mem::take(&mut self.0).into_values().collect()
    }
}

/// A timer that is set.
pub(super) struct SetTimer {
    pub(super) timer: TimerId,
    /// The number of its latest setting; events of earlier ones are void.
    pub(super) setting: u64,
    /// When it runs out, in true time.
    pub(super) due: u64,
}

/// One replica.
pub(super) struct Node<R: Replica> {
    /// None while it is down.
    pub(super) replica: Option<R>,
    /// Which start of this replica it is; events of an earlier one are void.
    pub(super) life: u32,
    pub(super) effects: Effects<R>,
    pub(super) inbox: VecDeque<Item<R::Message>>,
    /// Clients' commands that wait for others to be handed over with.
    pub(super) lingering: Vec<Pending>,
    /// Until when they wait, and which wait it is, by number.
    pub(super) lingers: Option<(u64, u32)>,
    pub(super) waits: u32,
    /// Whether a wake-up is decided.
    pub(super) woken: bool,
    /// Whether its inbox has flushes that failed.
    pub(super) has_failed_flushes: bool,
    /// Whether it has a core of those that are shared, or is about to.
    pub(super) has_core: bool,
    pub(super) busy_until: u64,
    pub(super) paused: bool,
    /// Whether it is Byzantine; what it applied is ignored then.
    pub(super) corrupted: bool,
    pub(super) timers: Vec<SetTimer>,
    /// How often timers were set.
    settings: u64,
    pub(super) waiting: Waiting,
    /// Messages that wait for a flush.
    pub(super) held: Held<R::Message>,
    /// None without logs.
    pub(super) disk: Option<Disk<R::Record>>,
    pub(super) application: Application,
    pub(super) counters: Counters,
    pub(super) view: u64,
    pub(super) leader: Option<ReplicaId>,
    pub(super) leads: bool,
    accusations: Accusations,
    pub(super) failure: Option<String>,
    skew_ppm: i64,
    /// How far its clock has jumped ahead.
    jumped_ns: u64,
}

impl<R: Replica> Node<R> {
    pub(super) fn new(disk: Option<Disk<R::Record>>, skew_ppm: i64) -> Self {
        Node {
            replica: None,
            life: 0,
            effects: Default::default(),
            inbox: VecDeque::new(),
            lingering: Vec::new(),
            lingers: None,
            waits: 0,
            woken: false,
            has_failed_flushes: false,
            has_core: false,
            busy_until: 0,
            paused: false,
            corrupted: false,
            timers: Vec::new(),
            settings: 0,
            waiting: Waiting::default(),
            held: Held::default(),
            disk,
            application: Application::default(),
            counters: Counters::default(),
            view: 0,
            leader: None,
            leads: false,
            accusations: Accusations::default(),
            failure: None,
            skew_ppm,
            jumped_ns: 0,
        }
    }

    /// Starts another life, with an application that is empty.
    pub(super) fn begin(&mut self, replica: R, application: Application) {
        self.replica = Some(replica);
        self.application = application;
        self.failure = None;
        self.leads = false;
    }

    /// Ends the current life: what was in memory is gone. Returns the clients' commands that were: those
    /// not taken up, and those that were.
    pub(super) fn end(&mut self) -> (Vec<Pending>, Vec<Pending>) {
        self.replica = None;
        self.life += 1;
        self.effects = Default::default();
        self.timers.clear();
        self.held = Held::default();
        self.accusations.forget_suspects();
        (self.woken, self.paused, self.leads, self.leader) = (false, false, false, None);
        self.corrupted = false;
        self.has_core = false;
        self.has_failed_flushes = false;
        if let Some(disk) = &mut self.disk {
            disk.crash();
        }
        self.lingers = None;
        let queued = self.inbox.drain(..).filter_map(|item| match item {
            Item::Request(pending) => Some(pending),
            _ => None,
        });
        (self.lingering.drain(..).chain(queued).collect(), self.waiting.take_all())
    }

    /// Sets a timer that is not set, and returns the number of this setting.
    pub(super) fn set_timer(&mut self, timer: TimerId, due: u64) -> u64 {
        self.settings += 1;
        self.timers.push(SetTimer { timer, setting: self.settings, due });
        self.settings
    }

    /// What the replica's own clock says at a true time.
    pub(super) fn clock(&self, true_ns: u64) -> u64 {
        skewed(true_ns, self.skew_ppm).saturating_add(self.jumped_ns)
    }

    /// Moves its clock ahead at a true time, and sets all timers anew for when they run out now.
    pub(super) fn jump_clock(&mut self, now: u64, by_ns: u64) {
        self.jumped_ns = self.jumped_ns.saturating_add(by_ns);
        for SetTimer { timer, due, .. } in std::mem::take(&mut self.timers) {
            self.set_timer(timer, due.saturating_sub(self.true_duration(by_ns)).max(now));
        }
    }

    /// How long something takes in truth that takes so long by the replica's own clock.
    pub(super) fn true_duration(&self, local_ns: u64) -> u64 {
        skewed(local_ns, -self.skew_ppm)
    }

    pub(super) fn accuse(&mut self) {
        let Node { effects, accusations, .. } = self;
        if !effects.misbehaviour.is_empty() || !effects.suspicions.is_empty() {
            accusations.take(&mut effects.misbehaviour, &mut effects.suspicions);
        }
    }

    pub(super) fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            live: self.replica.is_some(),
            corrupted: self.corrupted,
            counters: self.counters,
            // Each life but the first began with a restart; one that is down has not come back yet.
            restarts: u64::from(self.life) - u64::from(self.life > 0 && self.replica.is_none()),
            failure: self.failure.clone(),
            ..self.accusations.status(&self.application)
        }
    }
}

/// What a clock that runs `ppm` parts per million fast counts in `ns` nanoseconds of truth. In whole
/// numbers, so that every machine agrees. A clock is off by little, so its inverse is taken to be off by
/// as much the other way.
pub fn skewed(ns: u64, ppm: i64) -> u64 {
    if ppm == 0 {
        return ns;
    }
    let off = i128::from(ns) * i128::from(ppm) / 1_000_000;
    u64::try_from(i128::from(ns) + off).unwrap_or(0)
}
