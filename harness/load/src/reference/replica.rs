//! The replica of the reference protocol.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::{Duration, Instant};

use protocol_core::{
    Boot, Command, Effects, Input, Rejection, Replica, ReplicaId, Slot, SyncToken, Time, TimerId, View,
    locked,
};

use super::{AGEING_START_COMMANDS, PAUSE_EVERY, growing_work_ns};
use crate::machine::{fixed_computation_ns, thread_cpu_ns};
use crate::no_op::RoundTrip;

/// The interval at which followers read the shared log.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(10);
const CATCH_UP: TimerId = TimerId(0);
const RELEASE: TimerId = TimerId(1);
/// The final part of a wait that is polled, because real-time timers are up to 2 ms late.
const POLLED_NS: u64 = 3_000_000;

/// The approximate duration of the fixed computation.
const COMPUTATION_NS: u64 = 35_000;

/// The planted properties.
#[derive(Clone, Copy)]
pub(super) struct PlantedProperties {
    /// The work per command of a young replica and of an old replica.
    pub(super) work_ns: [u64; 2],
    /// Whether the work is a fixed computation instead of a fixed time. A computation scales with the machine's speed,
    /// which a long-life run expects.
    pub(super) computes: bool,
    pub(super) growth_law: u8,
    pub(super) pause_ns: u64,
    pub(super) flushes: u64,
    pub(super) kept_commands: u64,
    /// The delays of ordinary commands and of commands in the tail.
    pub(super) delays_ns: [u64; 2],
    pub(super) tail_share: f64,
    pub(super) kept_bytes: usize,
    pub(super) silence_ns: u64,
    /// The period with which the outage recurs, or 0 for a single outage.
    pub(super) silence_period_ns: u64,
}

/// The state that all replicas of a cluster share.
#[derive(Default)]
pub(super) struct SharedLog {
    view: u64,
    /// The log. It stays empty with a single replica, so that the replica uses only the planted memory.
    log: Vec<Command>,
}

pub(super) struct ReferenceReplica {
    id: ReplicaId,
    replicas: u64,
    planted: PlantedProperties,
    shared: Arc<Mutex<SharedLog>>,
    /// The waker for polling, or `None` in virtual time, where timers are exact.
    waker: Option<Waker>,
    /// The queues of ordinary commands and of commands in the tail. Each entry has the time and the number of completed
    /// flushes from which the command may be applied.
    held: [VecDeque<(u64, u64, Command)>; 2],
    /// The numbers of requested and of completed flushes.
    syncs: u64,
    synced: u64,
    /// Planted work that is not done yet.
    owed_ns: u64,
    accepted: u64,
    applied: u64,
    /// The former leader while it is down, with the time of its crash.
    crashed: Option<(ReplicaId, u64)>,
    kept: Vec<Vec<u8>>,
}

impl ReferenceReplica {
    pub(super) fn new(
        boot: &Boot<Command>,
        planted: PlantedProperties,
        shared: Arc<Mutex<SharedLog>>,
    ) -> Self {
        ReferenceReplica {
            id: boot.id,
            replicas: boot.replicas as u64,
            planted,
            shared,
            waker: None,
            held: Default::default(),
            syncs: 0,
            synced: 0,
            owed_ns: 0,
            accepted: 0,
            applied: 0,
            crashed: None,
            kept: Vec::new(),
        }
    }

    fn leader_of(&self, view: u64) -> ReplicaId {
        ReplicaId((view % self.replicas) as u32)
    }

    fn leader(&self) -> ReplicaId {
        self.leader_of(locked(&self.shared).view)
    }

    /// Enters the shared view and applies the new entries of the shared log.
    fn catch_up(&mut self, effects: &mut Effects<Self>) {
        let shared = locked(&self.shared);
        effects.new_view(View(shared.view), Some(self.leader_of(shared.view)));
        for command in shared.log.iter().skip(self.applied as usize) {
            effects.deliver(Slot(self.applied), command.clone());
            self.applied += 1;
        }
    }

    /// Takes over immediately if this replica follows the crashed leader `peer`. The outage is then the planted
    /// silence, and not the clients' search for a leader.
    fn take_over_from(&mut self, now: Time, peer: ReplicaId, effects: &mut Effects<Self>) {
        let view = locked(&self.shared).view;
        if (self.leader_of(view), self.leader_of(view + 1)) == (peer, self.id) {
            locked(&self.shared).view += 1;
            self.crashed = Some((peer, now.0));
            self.catch_up(effects);
        }
    }

    fn accept_commands(&mut self, now: Time, commands: Vec<Command>, effects: &mut Effects<Self>) {
        let leader = self.leader();
        if leader != self.id {
            let rejection = |command: Command| Rejection { command: command.id(), leader: Some(leader) };
            return commands.into_iter().for_each(|command| effects.reject(rejection(command)));
        }
        effects.proposed();
        let before = self.accepted;
        let count = commands.len() as u64;
        self.owed_ns += self.planted.work_ns[usize::from(before >= AGEING_START_COMMANDS)] * count;
        if self.planted.computes {
            (0..self.owed_ns / COMPUTATION_NS).for_each(|_| _ = fixed_computation_ns());
            self.owed_ns %= COMPUTATION_NS;
        } else {
            burn_cpu(std::mem::take(&mut self.owed_ns));
        }
        if (before + count) / PAUSE_EVERY > before / PAUSE_EVERY {
            burn_cpu(self.planted.pause_ns);
        }
        self.retain_memory(
            self.planted.kept_bytes * count.min(self.planted.kept_commands.saturating_sub(before)) as usize,
        );
        // A flush in progress began before these commands arrived, so it does not count.
        let flushes = if self.planted.flushes > 0 { self.syncs + self.planted.flushes } else { 0 };
        for command in commands {
            // The tail is spread evenly, so that every range of commands has its exact share.
            let in_tail = |commands: u64| (commands as f64 * self.planted.tail_share) as usize;
            let class = (in_tail(self.accepted + 1) - in_tail(self.accepted)).min(1);
            self.held[class].push_back((now.0 + self.planted.delays_ns[class], flushes, command));
            self.accepted += 1;
            burn_cpu(growing_work_ns(self.planted.growth_law, self.held[class].len()));
        }
    }

    /// Retains `bytes` of memory in pages, so that the bookkeeping overhead is negligible.
    fn retain_memory(&mut self, mut bytes: usize) {
        const PAGE_BYTES: usize = 4096;
        while bytes > 0 {
            match self.kept.last_mut().filter(|page| page.len() < PAGE_BYTES) {
                Some(page) => {
                    let added = bytes.min(PAGE_BYTES - page.len());
                    page.resize(page.len() + added, 1);
                    bytes -= added;
                }
                None => self.kept.push(Vec::with_capacity(PAGE_BYTES)),
            }
        }
    }

    /// Returns the end of the current silence, if any.
    fn silent_until(&self, now: Time) -> Option<u64> {
        let since_crash = now.0 - self.crashed?.1;
        let since_start = since_crash.checked_rem(self.planted.silence_period_ns).unwrap_or(since_crash);
        (since_start < self.planted.silence_ns).then(|| now.0 - since_start + self.planted.silence_ns)
    }

    fn apply_due_commands(&mut self, now: Time, effects: &mut Effects<Self>) {
        for held in &mut self.held {
            let due =
                held.iter().take_while(|(due_ns, flushes, _)| *due_ns <= now.0 && *flushes <= self.synced);
            let due = due.count();
            for (.., command) in held.drain(..due) {
                if self.replicas > 1 {
                    locked(&self.shared).log.push(command.clone());
                }
                effects.deliver(Slot(self.applied), command);
                self.applied += 1;
            }
        }
    }

    /// Starts the next flush if a command needs one and no flush is in progress.
    fn sync(&mut self, effects: &mut Effects<Self>) {
        let waiting =
            self.held.iter().filter_map(VecDeque::back).find(|(_, flushes, _)| *flushes > self.syncs);
        if let Some((.., command)) = waiting.filter(|_| self.syncs == self.synced) {
            self.syncs += 1;
            effects.persist(command.clone());
            effects.sync(SyncToken(self.syncs));
        }
    }

    fn wake_in(&self, wait_ns: u64, effects: &mut Effects<Self>) {
        match &self.waker {
            Some(waker) if wait_ns <= POLLED_NS => waker.wake_by_ref(),
            Some(_) => effects.set_timer(RELEASE, Duration::from_nanos(wait_ns - POLLED_NS)),
            None => effects.set_timer(RELEASE, Duration::from_nanos(wait_ns)),
        }
    }
}

impl Replica for ReferenceReplica {
    type Message = RoundTrip;
    type Record = Command;

    fn step(&mut self, now: Time, input: Input<RoundTrip>, effects: &mut Effects<Self>) {
        match input {
            Input::Start | Input::Timer(CATCH_UP) => {
                self.catch_up(effects);
                if self.replicas > 1 {
                    effects.set_timer(CATCH_UP, CATCH_UP_INTERVAL);
                }
            }
            Input::Requests(commands) => self.accept_commands(now, commands, effects),
            Input::Synced(token) => self.synced = token.0,
            Input::Link { peer, up: false } => self.take_over_from(now, peer, effects),
            Input::Link { peer, up: true } => self.crashed = self.crashed.filter(|(down, _)| *down != peer),
            _ => {}
        }
    }

    fn wake_with(&mut self, waker: Waker) {
        self.waker = Some(waker);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        // A leader that was cut off and replaced drops its pending commands.
        if self.replicas > 1 && self.leader() != self.id {
            return self.held.iter_mut().for_each(VecDeque::clear);
        }
        let silent_until = self.silent_until(now);
        if silent_until.is_none() {
            self.apply_due_commands(now, effects);
        }
        self.sync(effects);
        let flushed = self.held.iter().filter_map(|held| held.front().filter(|first| first.1 <= self.synced));
        if let Some(due_ns) = flushed.map(|first| first.0).min() {
            self.wake_in(silent_until.unwrap_or(due_ns) - now.0, effects);
        }
    }
}

/// Spends `cpu_ns` of CPU time. Time without a core does not count if the system reports the thread's CPU time.
fn burn_cpu(cpu_ns: u64) {
    if cpu_ns == 0 {
        return;
    }
    let start = Instant::now();
    let clock = || thread_cpu_ns().unwrap_or_else(|| start.elapsed().as_nanos() as u64);
    let until = clock() + cpu_ns;
    while clock() < until {}
}
