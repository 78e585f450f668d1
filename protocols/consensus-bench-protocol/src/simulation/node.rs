//! One replica of a simulated cluster: its state machine, its inbox, its timers, its log.

use std::collections::{BTreeMap, VecDeque};

use slab::Slab;

use super::client::Pending;
use super::disk::Disk;
use crate::accusations::Accusations;
use crate::applied::Application;
use crate::behaviour::Behaviour;
use crate::cluster::ReplicaStatus;
use crate::command::CommandId;
use crate::counters::Counters;
use crate::held::HeldMessages;
use crate::replica::{Change, Effects, Replica, ReplicaId, SyncToken, TimerId};

/// An item in a replica's inbox.
pub(super) enum InboxItem {
    /// A message, with its sender, its key among the cluster's messages, and its size on the wire.
    Message {
        from: ReplicaId,
        key: usize,
        bytes: u32,
    },
    Timer(TimerId),
    Request(Pending),
    Synced(SyncToken),
    FlushFailed(SyncToken),
    Link(ReplicaId, bool),
    Corrupt(Behaviour),
    Change(Change),
    /// A tunable has a new value.
    Tune(&'static str, f64),
    /// The linger time of the pending commands is over.
    LingerOver,
}

/// The client commands that a replica has accepted. It is a separate type so that the tree's code is not compiled again
/// with every adapter.
#[derive(Default)]
pub(super) struct PendingCommands(BTreeMap<CommandId, Pending>);

impl PendingCommands {
    /// Adds a command, and returns any earlier one with the same id.
    pub(super) fn insert(&mut self, pending: Pending) -> Option<Pending> {
        self.0.insert(pending.command.id(), pending)
    }

    #[inline]
    pub(super) fn remove(&mut self, id: &CommandId) -> Option<Pending> {
        // Followers call this for every delivery, and their map is empty.
        if self.0.is_empty() { None } else { self.remove_from_tree(id) }
    }

    fn remove_from_tree(&mut self, id: &CommandId) -> Option<Pending> {
        self.0.remove(id)
    }

    /// Removes and returns all commands, ordered by id.
    pub(super) fn take_all(&mut self) -> Vec<Pending> {
        std::mem::take(&mut self.0).into_values().collect()
    }
}

/// A timer that is set.
pub(super) struct ActiveTimer {
    pub(super) timer: TimerId,
    /// The number of the timer's latest setting. Events of earlier settings are ignored.
    pub(super) setting: u64,
    /// The expiry time, on the simulation's clock rather than the replica's.
    pub(super) due: u64,
}

/// The time for which a core or a disk has been busy, in nanoseconds.
#[derive(Default)]
pub(super) struct BusyTime {
    total: u64,
    /// The start and the end of the latest period, which may lie in the future.
    latest: (u64, u64),
}

impl BusyTime {
    pub(super) fn add(&mut self, from: u64, until: u64) {
        self.total = self.total.saturating_add(until - from);
        self.latest = (from, until);
    }

    /// Returns the busy time up to `now`.
    pub(super) fn by(&self, now: u64) -> u64 {
        let (from, until) = self.latest;
        self.total - until.saturating_sub(now.max(from))
    }
}

/// The wait for a batch to fill.
#[derive(Default)]
pub(super) struct Linger {
    /// The client commands of the batch so far.
    pub(super) commands: Vec<Pending>,
    /// The end of the wait, or `None` if there is no wait.
    pub(super) until: Option<u64>,
    /// The number of the latest wait. Events of earlier waits are ignored.
    pub(super) number: u32,
}

/// One replica.
pub(super) struct SimNode<R: Replica> {
    /// The state machine, or `None` while the replica is down.
    pub(super) replica: Option<R>,
    /// The number of the replica's current incarnation. Events of earlier incarnations are ignored.
    pub(super) incarnation: u32,
    pub(super) effects: Effects<R>,
    pub(super) inbox: VecDeque<InboxItem>,
    pub(super) linger: Linger,
    /// Whether a wake-up is scheduled.
    pub(super) woken: bool,
    /// Whether the inbox contains failed flushes.
    pub(super) has_failed_flushes: bool,
    /// Whether the replica has a shared core, or is about to get one.
    pub(super) has_core: bool,
    pub(super) busy_until: u64,
    pub(super) core_time: BusyTime,
    pub(super) disk_time: BusyTime,
    pub(super) paused: bool,
    /// Whether the replica is Byzantine. If so, the commands that it has applied are ignored.
    pub(super) corrupted: bool,
    pub(super) timers: Vec<ActiveTimer>,
    /// The number of times that a timer was set.
    timers_set: u64,
    /// The commands that the replica has accepted and not yet answered.
    pub(super) unanswered: PendingCommands,
    /// Messages that wait for a flush.
    pub(super) held: HeldMessages<R::Message>,
    /// The disk, or `None` if replicas keep no logs.
    pub(super) disk: Option<Disk<R::Record>>,
    pub(super) application: Application,
    pub(super) counters: Counters,
    pub(super) view: u64,
    pub(super) leader: Option<ReplicaId>,
    pub(super) leads: bool,
    accusations: Accusations,
    pub(super) failure: Option<String>,
    skew_ppm: i64,
    /// The total time by which the replica's clock has jumped ahead.
    jumped_ns: u64,
}

impl<R: Replica> SimNode<R> {
    pub(super) fn new(disk: Option<Disk<R::Record>>, skew_ppm: i64) -> Self {
        SimNode {
            replica: None,
            incarnation: 0,
            effects: Default::default(),
            inbox: VecDeque::new(),
            linger: Linger::default(),
            woken: false,
            has_failed_flushes: false,
            has_core: false,
            busy_until: 0,
            core_time: BusyTime::default(),
            disk_time: BusyTime::default(),
            paused: false,
            corrupted: false,
            timers: Vec::new(),
            timers_set: 0,
            unanswered: PendingCommands::default(),
            held: HeldMessages::default(),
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

    /// Starts a new incarnation with an empty application.
    pub(super) fn begin_incarnation(&mut self, replica: R, application: Application) {
        self.replica = Some(replica);
        self.application = application;
        self.failure = None;
        self.leads = false;
    }

    /// Ends the current incarnation, and discards its in-memory state. Returns the client commands that were still
    /// queued, and those that the replica had accepted.
    pub(super) fn end_incarnation(
        &mut self,
        messages: &mut Slab<R::Message>,
    ) -> (Vec<Pending>, Vec<Pending>) {
        self.replica = None;
        self.incarnation += 1;
        self.effects = Default::default();
        self.timers.clear();
        self.held = HeldMessages::default();
        self.accusations.forget_suspects();
        self.woken = false;
        self.paused = false;
        self.leads = false;
        self.leader = None;
        self.corrupted = false;
        self.has_core = false;
        self.has_failed_flushes = false;
        if let Some(disk) = &mut self.disk {
            disk.crash();
        }
        self.linger.until = None;
        let queued = self.inbox.drain(..).filter_map(|item| match item {
            InboxItem::Request(pending) => Some(pending),
            InboxItem::Message { key, .. } => {
                messages.remove(key);
                None
            }
            _ => None,
        });
        (self.linger.commands.drain(..).chain(queued).collect(), self.unanswered.take_all())
    }

    /// Sets a timer that is not set, and returns the number of this setting.
    pub(super) fn set_timer(&mut self, timer: TimerId, due: u64) -> u64 {
        self.timers_set += 1;
        self.timers.push(ActiveTimer { timer, setting: self.timers_set, due });
        self.timers_set
    }

    /// Converts a simulation time to the replica's own clock.
    pub(super) fn local_time(&self, true_ns: u64) -> u64 {
        skewed(true_ns, self.skew_ppm).saturating_add(self.jumped_ns)
    }

    /// Moves the replica's clock ahead at simulation time `now`, and reschedules all of its timers accordingly.
    pub(super) fn jump_clock(&mut self, now: u64, by_ns: u64) {
        self.jumped_ns = self.jumped_ns.saturating_add(by_ns);
        for ActiveTimer { timer, due, .. } in std::mem::take(&mut self.timers) {
            self.set_timer(timer, due.saturating_sub(self.true_duration(by_ns)).max(now));
        }
    }

    /// Converts a duration on the replica's own clock to simulation time.
    pub(super) fn true_duration(&self, local_ns: u64) -> u64 {
        skewed(local_ns, -self.skew_ppm)
    }

    pub(super) fn collect_accusations(&mut self) {
        let SimNode { effects, accusations, .. } = self;
        if !effects.misbehaviour.is_empty() || !effects.suspicions.is_empty() {
            accusations.take_reports(&mut effects.misbehaviour, &mut effects.suspicions);
        }
    }

    pub(super) fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            live: self.replica.is_some(),
            corrupted: self.corrupted,
            counters: self.counters,
            // Every crash is followed by a restart, except the last one if the replica is still down.
            restarts: u64::from(self.incarnation) - u64::from(self.incarnation > 0 && self.replica.is_none()),
            failure: self.failure.clone(),
            ..self.accusations.status(&self.application)
        }
    }
}

/// Returns the time that a clock which runs `ppm` parts per million fast measures in `ns` true nanoseconds. It uses
/// integers, so that the result is the same on every machine. Skews are small, so negating `ppm` approximates the
/// inverse.
#[inline]
pub fn skewed(ns: u64, ppm: i64) -> u64 {
    if ppm == 0 {
        return ns;
    }
    let product = i128::from(ns) * i128::from(ppm);
    // A division of 128 bits is many times slower.
    let off = i64::try_from(product).map_or_else(|_| product / 1_000_000, |small| (small / 1_000_000).into());
    u64::try_from(i128::from(ns) + off).unwrap_or(0)
}
