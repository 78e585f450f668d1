//! Records which links were certainly cut or slow, which disks were slow, and which replicas certainly stopped at each time. The record follows the
//! actions that the cluster was given, whether they came from a fault or from the operator.
//!
//! In real time an action takes a while. A fault counts from the end of the action that injects it until the start of
//! the action that lifts it, so a slow machine only shortens the recorded faults.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use protocol_core::{Action, DiskFault, Fault, Members, ReplicaId};

use crate::control::{RunState, update_run_states};

/// The states of one cluster since its start. Times are in nanoseconds on the cluster's clock.
pub(super) struct Journal {
    pub(super) replicas: usize,
    /// The states, each with its start. The first starts at zero.
    states: Vec<(u64, FaultState)>,
    /// The index of each cycle, with the time from which its events count.
    cycles: Vec<(usize, u64)>,
    /// The members that were requested last.
    members: Members,
    /// Whether a cut needs its sender to run. A paused process may resume and send before it learns of the cut.
    senders_cut: bool,
    /// Whether every action had its effect. Otherwise the states are not certain.
    pub(super) is_reliable: bool,
}

/// The faults that are certainly in force.
#[derive(Clone, Default)]
pub(super) struct FaultState {
    cut: BTreeSet<(ReplicaId, ReplicaId)>,
    /// The links that lose every message.
    dead: BTreeSet<(ReplicaId, ReplicaId)>,
    /// The extra delay of each slow link.
    pub(super) delays: BTreeMap<(ReplicaId, ReplicaId), Duration>,
    /// The extra time of each slow disk's flushes.
    pub(super) flush_delays: BTreeMap<ReplicaId, Duration>,
    pub(super) run_states: Vec<RunState>,
    /// The numbers of members that the cluster may have had so far. A replica that is behind may still use any of them.
    pub(super) sizes: BTreeSet<usize>,
}

impl Journal {
    /// Creates the journal of a cluster without faults. `senders_cut` says whether replicas may be processes that drop
    /// the messages of their cut links themselves.
    pub(super) fn new(replicas: usize, senders_cut: bool) -> Journal {
        let run_states = vec![RunState::Running; replicas];
        let sizes = [replicas].into();
        Journal {
            replicas,
            states: vec![(0, FaultState { run_states, sizes, ..FaultState::default() })],
            cycles: Vec::new(),
            members: ReplicaId::all(replicas).collect(),
            senders_cut,
            is_reliable: true,
        }
    }

    /// Records actions that the cluster carried out in this order during `time`.
    pub(super) fn record(&mut self, time: Range<u64>, actions: &[Action]) {
        let senders_cut = self.senders_cut;
        let mut state = self.states[self.index_at(time.start)].1.clone();
        if !time.is_empty() {
            // A process that restarts has open links until it is told of their faults.
            let forgets = |id| senders_cut && actions.contains(&Action::Fault(Fault::Restart(id)));
            self.change(time.start, |meanwhile| {
                actions.iter().for_each(|&action| meanwhile.lift(action));
                meanwhile.cut.retain(|&(from, _)| !forgets(from));
                meanwhile.dead.retain(|&(from, _)| !forgets(from));
                meanwhile.delays.retain(|&(from, _), _| !forgets(from));
            });
        }
        for &action in actions {
            state.lift(action);
            state.impose(action, senders_cut);
        }
        self.states.push((time.end, state));
    }

    /// Records that these members are about to be requested. A change may pass through the members that both sets share.
    pub(super) fn request_members(&mut self, at_ns: u64, members: &Members) {
        let before = std::mem::replace(&mut self.members, members.clone());
        self.change(at_ns, |state| state.sizes.extend([members.len(), before.intersection(members).count()]));
    }

    /// Records the time from which the events of a cycle count.
    pub(super) fn begin_cycle(&mut self, index: usize, zero_ns: u64) {
        self.cycles.push((index, zero_ns));
    }

    /// Returns the index of the latest cycle whose events had begun at `at_ns`, and the time since they began.
    pub(super) fn time_in_cycle(&self, at_ns: u64) -> Option<(usize, u64)> {
        self.cycles.iter().rev().find_map(|&(index, zero_ns)| Some((index, at_ns.checked_sub(zero_ns)?)))
    }

    /// Returns the index of the state at a time.
    pub(super) fn index_at(&self, at_ns: u64) -> usize {
        self.states.partition_point(|(from_ns, _)| *from_ns <= at_ns) - 1
    }

    /// Returns the states from index `first` to index `last`.
    pub(super) fn states(&self, first: usize, last: usize) -> Vec<&FaultState> {
        self.states[first..=last].iter().map(|(_, state)| state).collect()
    }

    fn change(&mut self, at_ns: u64, change: impl FnOnce(&mut FaultState)) {
        let mut state = self.states[self.index_at(at_ns)].1.clone();
        change(&mut state);
        self.states.push((at_ns, state));
    }
}

impl FaultState {
    /// Returns whether a link may pass messages.
    pub(super) fn is_open(&self, from: ReplicaId, to: ReplicaId) -> bool {
        !self.cut.contains(&(from, to)) && !self.dead.contains(&(from, to))
    }

    /// Removes the faults that an action ends.
    fn lift(&mut self, action: Action) {
        match action {
            Action::Fault(Fault::Heal) => (self.cut, self.dead, self.delays) = Default::default(),
            Action::Fault(Fault::Degrade { from, to, loss, .. }) => {
                self.delays.remove(&(from, to));
                self.dead.retain(|&link| link != (from, to) || loss >= 1.0);
            }
            Action::Disk(id, _) | Action::Fault(Fault::Crash(id)) => _ = self.flush_delays.remove(&id),
            Action::Fault(Fault::Restart(_) | Fault::Resume(_)) => {
                update_run_states(&mut self.run_states, action)
            }
            _ => {}
        }
    }

    /// Adds the fault that an action begins.
    fn impose(&mut self, action: Action, senders_cut: bool) {
        match action {
            Action::Fault(Fault::Cut { from, .. } | Fault::Degrade { from, .. })
                if senders_cut && self.run_states[from.index()] == RunState::Paused => {}
            Action::Fault(Fault::Cut { from, to }) => {
                self.cut.insert((from, to));
            }
            Action::Fault(Fault::Degrade { from, to, loss, .. }) if loss >= 1.0 => {
                self.dead.insert((from, to));
            }
            Action::Fault(Fault::Degrade { from, to, extra_delay, .. }) => {
                _ = self.delays.insert((from, to), extra_delay);
            }
            Action::Disk(id, DiskFault::Slow(delay)) => _ = self.flush_delays.insert(id, delay),
            _ => update_run_states(&mut self.run_states, action),
        }
    }
}
