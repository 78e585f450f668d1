//! Collects the violations of a run and, on request, the history up to the first one. The collected data survives a
//! panic of the protocol.

use std::sync::Arc;

use protocol_core::simulation::{Seen, Witness};
use protocol_core::{CommandId, ReplicaId, Time};

use super::event::ScheduleEvent;
use super::history::{EntryKind, HistoryEntry};
use super::invariants::{BlamedViolation, Invariants};
use super::outcome::{Promise, Violation};
use super::running::{NamedSchedule, RunningSchedule};
use super::situation::Situation;

/// A history ends after this many entries, which take some tens of megabytes.
pub const MAX_ENTRIES: usize = 300_000;

/// The part of a run that is responsible for a violation.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Blame {
    /// The violation shows only in the state of the whole cluster.
    #[default]
    Nobody,
    /// The last step of this replica.
    Replica(ReplicaId),
    /// These steps.
    Steps(Vec<Seen>),
    /// This command, which was neither answered nor refused.
    Unanswered(CommandId),
}

pub(super) struct Watch {
    pub(super) witness: Witness,
    /// The invariant checker, or `None` until the workload is known.
    pub(super) invariants: Option<Invariants>,
    /// The first violation of each guarantee.
    pub(super) violations: Vec<Violation>,
    /// The cause of the first violation.
    pub(super) blame: Blame,
    /// The history up to the first violation, if it was requested.
    pub(super) history: Option<Vec<HistoryEntry>>,
    /// The state of the cluster each time that faults were injected, up to the first violation.
    pub(super) situations: Vec<(Time, Situation)>,
    /// The schedule's registration with the watchdog.
    pub(super) running: Option<Arc<RunningSchedule>>,
}

impl Watch {
    pub(super) fn for_violations() -> Watch {
        let witness = Witness::of_decisions();
        let blame = Blame::Nobody;
        Watch {
            witness,
            invariants: None,
            violations: Vec::new(),
            blame,
            history: None,
            situations: Vec::new(),
            running: None,
        }
    }

    pub(super) fn with_history() -> Watch {
        Watch { witness: Witness::of_all(), history: Some(Vec::new()), ..Watch::for_violations() }
    }

    /// Lets a watchdog see whether the replicas hang or crash under this schedule.
    pub(super) fn with_hang_detection(self, schedule: impl FnOnce() -> NamedSchedule) -> Watch {
        Watch { running: RunningSchedule::register(schedule, &self.witness), ..self }
    }

    /// Checks the steps that replicas took since the last call.
    pub(super) fn check_new_steps(&mut self) {
        self.running.iter().for_each(|running| running.record_progress());
        for seen in self.witness.take() {
            let broken = self.invariants.as_mut().and_then(|invariants| invariants.check(&seen).err());
            self.record(seen.at, || EntryKind::Step(seen.replica, seen.step));
            if let Some(BlamedViolation { violation, culprits }) = broken {
                self.add_blamed_violation(violation.promise, violation.what, Blame::Steps(culprits));
            }
        }
    }

    /// Adds an entry to the history, if one is kept.
    pub(super) fn record(&mut self, at: Time, what: impl FnOnce() -> EntryKind) {
        let is_open =
            |history: &&mut Vec<HistoryEntry>| self.violations.is_empty() && history.len() < MAX_ENTRIES;
        if let Some(history) = self.history.as_mut().filter(is_open) {
            history.push(HistoryEntry { at, what: what() });
        }
    }

    /// Records an event and the situation before it. Events of one instant share an entry.
    pub(super) fn record_event(&mut self, at: Time, event: ScheduleEvent, before: Situation) {
        if self.violations.is_empty() && self.situations.last().is_none_or(|(then, _)| *then != at) {
            self.situations.push((at, before));
        }
        match self.history.as_mut().and_then(|history| history.last_mut()) {
            Some(HistoryEntry { at: then, what: EntryKind::Events(events) })
                if *then == at && self.violations.is_empty() =>
            {
                events.push(event);
            }
            _ => self.record(at, || EntryKind::Events(vec![event])),
        }
    }

    pub(super) fn is_violated(&self, promise: Promise) -> bool {
        self.violations.iter().any(|violation| violation.promise == promise)
    }

    pub(super) fn add_violation(&mut self, promise: Promise, what: String) {
        self.add_blamed_violation(promise, what, Blame::Nobody);
    }

    pub(super) fn add_blamed_violation(&mut self, promise: Promise, what: String, blame: Blame) {
        if self.violations.is_empty() {
            self.blame = blame;
        }
        if !self.is_violated(promise) {
            self.violations.push(Violation { promise, what });
        }
    }
}
