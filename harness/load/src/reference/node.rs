//! The behaviour of a planted replica, which the library, the program and the server share.

use std::collections::VecDeque;
use std::hint::black_box;
use std::time::{Duration, Instant};

use protocol_core::{Command, CommandId, ReplicaId, Slot};

use super::planted::{Fate, Planted};
use super::settings::{ALLOCATION_BYTES, growing_work_ns};
use super::shared_log::SharedLog;
use crate::machine::thread_cpu_ns;

/// The interval at which followers read the shared log.
const CATCH_UP_INTERVAL_NS: u64 = 10_000_000;

/// The services that a node needs from the library's driver, the program or the server around it.
pub(super) trait Host {
    fn enter_view(&mut self, view: u64, leader: ReplicaId);

    /// Counts a proposal of this many commands, and the signatures for it.
    fn propose(&mut self, commands: u64, signatures: u64);

    /// Applies a command, and answers its client.
    fn deliver(&mut self, slot: Slot, command: Command);

    /// Answers the client of a command that no other replica will get.
    fn acknowledge(&mut self, slot: Slot, command: Command);

    /// Sends a command's client to the leader, or lets the command fail if no leader is given.
    fn reject(&mut self, command: CommandId, leader: Option<ReplicaId>);

    /// Sends a copy of a command, or else a heartbeat. The receiver ignores both.
    fn send(&mut self, to: ReplicaId, command: Option<&Command>);

    /// Writes a command to the replica's own log, and flushes that log.
    fn sync(&mut self, token: u64, command: &Command);

    fn set_timer(&mut self, timer: Timer, after_ns: u64);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    CatchUp,
    /// A command is due.
    Release,
    Beat,
}

impl Timer {
    pub(super) fn from_number(number: u64) -> Option<Timer> {
        [Timer::CatchUp, Timer::Release, Timer::Beat].into_iter().find(|timer| *timer as u64 == number)
    }
}

/// A command that waits at the leader.
struct Held {
    due_ns: u64,
    /// The number of completed flushes from which it may be applied.
    flushes: u64,
    command: Command,
}

/// A planted replica. Times are nanoseconds on its own clock, and each round of inputs ends with [`Node::flush`].
pub(super) struct Node<Log> {
    id: ReplicaId,
    replicas: usize,
    pub(super) planted: Planted,
    pub(super) log: Log,
    /// The queues of ordinary commands and of commands in the tail.
    held: [VecDeque<Held>; 2],
    /// The numbers of requested and of completed flushes.
    syncs: u64,
    synced: u64,
    served: u64,
    next_slot: u64,
    /// The end of the last command's service time.
    occupied_until_ns: u64,
    /// The end of the last stop that the thread has sat out.
    stopped_until_ns: u64,
    /// The former leader while it is down, with the time of its crash.
    crashed: Option<(ReplicaId, u64)>,
    kept: Vec<Vec<u8>>,
}

impl<Log: SharedLog> Node<Log> {
    pub(super) fn new(id: ReplicaId, replicas: usize, planted: Planted, log: Log) -> Self {
        Node {
            id,
            replicas,
            planted,
            log,
            held: Default::default(),
            syncs: 0,
            synced: 0,
            served: 0,
            next_slot: 0,
            occupied_until_ns: 0,
            stopped_until_ns: 0,
            crashed: None,
            kept: Vec::new(),
        }
    }

    pub(super) fn start(&mut self, now_ns: u64, host: &mut impl Host) {
        self.on_timer(now_ns, Timer::CatchUp, host);
        if self.planted.beat_ns > 0 {
            host.set_timer(Timer::Beat, self.planted.beat_ns);
        }
    }

    pub(super) fn on_timer(&mut self, now_ns: u64, timer: Timer, host: &mut impl Host) {
        match timer {
            Timer::CatchUp => {
                self.catch_up(host);
                if self.replicas > 1 {
                    host.set_timer(Timer::CatchUp, CATCH_UP_INTERVAL_NS);
                }
            }
            Timer::Release => {}
            Timer::Beat => {
                if self.leader() == self.id {
                    self.work(1);
                    self.followers().for_each(|follower| host.send(follower, None));
                }
                // Beats keep to a grid, so that late timers do not lower their rate.
                host.set_timer(Timer::Beat, self.planted.beat_ns - now_ns % self.planted.beat_ns);
            }
        }
    }

    pub(super) fn on_synced(&mut self, token: u64) {
        self.synced = token;
    }

    /// Takes over at once if this replica follows a leader whose link went down. The outage is then the planted
    /// silence, and not the clients' search for a leader.
    pub(super) fn on_link(&mut self, now_ns: u64, peer: ReplicaId, is_up: bool, host: &mut impl Host) {
        if is_up {
            self.crashed = self.crashed.filter(|(down, _)| *down != peer);
            return;
        }

        self.catch_up(host);
        let view = self.log.view();
        if self.leader_of(view) == peer && self.leader_of(view + 1) == self.id {
            self.log.advance_view();
            self.crashed = Some((peer, now_ns));
            host.enter_view(view + 1, self.id);
        }
    }

    pub(super) fn on_requests(&mut self, now_ns: u64, mut commands: Vec<Command>, host: &mut impl Host) {
        let leader = self.leader();
        if leader != self.id {
            commands.iter().for_each(|command| host.reject(command.id(), Some(leader)));
            return;
        }

        let mut accepted = commands.len() as u64;
        commands.retain(|command| {
            let fate = self.planted.fate(command.id());
            if fate == Fate::Failed {
                host.reject(command.id(), None);
                accepted -= 1;
            }
            fate == Fate::Served
        });
        if accepted > 0 {
            host.propose(accepted, accepted * self.planted.signatures);
        }

        self.spend_on(commands.len() as u64);
        for command in commands {
            for _ in 0..self.planted.messages {
                self.followers().for_each(|follower| host.send(follower, Some(&command)));
            }
            self.hold(now_ns, command);
        }
    }

    /// Ends a round: applies the commands that are due, and arranges for the next ones.
    pub(super) fn flush(&mut self, now_ns: u64, host: &mut impl Host) {
        // A leader that was replaced drops its pending commands.
        if self.leader() != self.id {
            self.held.iter_mut().for_each(VecDeque::clear);
            return;
        }

        if self.sit_out_stop(now_ns) {
            // The time of this round is now out of date.
            host.set_timer(Timer::Release, 0);
            return;
        }

        let resumes_ns = self.resumes_at(now_ns);
        if resumes_ns == now_ns {
            self.apply_due_commands(now_ns, host);
        }
        self.sync(host);

        let flushed = self.held.iter().filter_map(VecDeque::front).filter(|held| held.flushes <= self.synced);
        if let Some(due_ns) = flushed.map(|held| held.due_ns).min() {
            host.set_timer(Timer::Release, due_ns.max(resumes_ns) - now_ns);
        }
    }

    fn leader_of(&self, view: u64) -> ReplicaId {
        ReplicaId((view % self.replicas as u64) as u32)
    }

    fn leader(&self) -> ReplicaId {
        self.leader_of(self.log.view())
    }

    fn followers(&self) -> impl Iterator<Item = ReplicaId> {
        ReplicaId::all(self.replicas).filter(|id| *id != self.id)
    }

    /// Applies the new entries of the shared log, and enters its view.
    fn catch_up(&mut self, host: &mut impl Host) {
        self.log.read_new(|entry| {
            if let Some(command) = entry {
                host.deliver(Slot(self.next_slot), command);
            }
            self.next_slot += 1;
        });

        let view = self.log.view();
        host.enter_view(view, self.leader_of(view));
    }

    /// Spends the CPU time and the memory of the next commands.
    fn spend_on(&mut self, commands: u64) {
        self.work(commands);

        let period = self.planted.pause_period_commands;
        if self.planted.pause_ns > 0 && (self.served + commands) / period > self.served / period {
            burn_cpu(self.planted.pause_ns);
        }

        for _ in 0..commands * self.planted.allocations {
            black_box(Vec::<u8>::with_capacity(ALLOCATION_BYTES));
        }
        let keeping = commands.min(self.planted.kept_commands.saturating_sub(self.served));
        self.retain_memory(self.planted.kept_bytes * keeping as usize);
    }

    fn work(&mut self, commands: u64) {
        let is_old = self.served >= self.planted.young_commands;
        let work_ns = self.planted.work_ns[usize::from(is_old)] * commands;

        if self.planted.is_virtual {
            multiply(work_ns);
        } else {
            burn_cpu(work_ns);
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

    /// Queues a command for its service time, its delay and its flushes.
    fn hold(&mut self, now_ns: u64, command: Command) {
        let mut served_ns = now_ns;
        if self.planted.service_ns > 0 {
            served_ns = self.resumes_at(now_ns.max(self.occupied_until_ns)) + self.planted.service_ns;
            self.occupied_until_ns = served_ns;
        }

        // A flush in progress began before this command arrived, so it does not count.
        let flushes = if self.planted.flushes > 0 { self.syncs + self.planted.flushes } else { 0 };
        let class = usize::from(self.planted.is_in_tail(self.served));
        self.held[class].push_back(Held {
            due_ns: served_ns + self.planted.delays_ns[class],
            flushes,
            command,
        });
        self.served += 1;

        burn_cpu(growing_work_ns(self.planted.growth_law, self.held[class].len()));
    }

    /// Returns the end of the silence or the stop that includes this time, or else the time itself.
    fn resumes_at(&self, at_ns: u64) -> u64 {
        let end_of_silence =
            self.crashed.and_then(|(_, crash_ns)| self.planted.end_of_silence(crash_ns, at_ns));
        let at_ns = end_of_silence.unwrap_or(at_ns);
        self.planted.end_of_stop(at_ns).unwrap_or(at_ns)
    }

    /// Blocks the thread until the end of the current stop, and returns whether it did. A program cannot tell that its
    /// time is virtual, and so would not advance. It therefore blocks only once in each stop.
    fn sit_out_stop(&mut self, now_ns: u64) -> bool {
        let Some(end_ns) = self.planted.end_of_stop(now_ns) else { return false };
        if self.planted.is_virtual || self.stopped_until_ns == end_ns {
            return false;
        }
        self.stopped_until_ns = end_ns;

        let left_ns = end_ns - now_ns;
        let end = Instant::now() + Duration::from_nanos(left_ns);
        std::thread::sleep(Duration::from_nanos(left_ns.saturating_sub(self.planted.busy_ns)));
        while Instant::now() < end {}
        true
    }

    fn apply_due_commands(&mut self, now_ns: u64, host: &mut impl Host) {
        let is_losing =
            self.crashed.is_some_and(|(_, crash_ns)| now_ns.saturating_sub(crash_ns) < self.planted.lost_ns);

        for queue in &mut self.held {
            let due =
                queue.iter().take_while(|held| held.due_ns <= now_ns && held.flushes <= self.synced).count();
            for Held { command, .. } in queue.drain(..due) {
                let slot = Slot(self.next_slot);
                self.next_slot += 1;
                if is_losing {
                    self.log.append(None);
                    host.acknowledge(slot, command);
                } else {
                    self.log.append(Some(&command));
                    host.deliver(slot, command);
                }
            }
        }
    }

    /// Starts the next flush if a command needs one and no flush is in progress.
    fn sync(&mut self, host: &mut impl Host) {
        if self.syncs > self.synced {
            return;
        }

        if let Some(held) = self.held.iter().filter_map(VecDeque::back).find(|held| held.flushes > self.syncs)
        {
            self.syncs += 1;
            host.sync(self.syncs, &held.command);
        }
    }
}

/// Computes for about `ns` without reading a clock, so that its instructions repeat. Each step takes four cycles.
fn multiply(ns: u64) {
    let step = |state: u64, _| state.wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(1);
    black_box((0..ns).fold(black_box(1), step));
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
