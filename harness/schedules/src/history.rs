//! The history of a run, in which each step is linked to its cause.

use std::collections::BTreeMap;

use consensus_bench_common::escape::printable;
use protocol_core::simulation::{Passed, Seen, Step};
use protocol_core::{Answered, Fault, Members, MessageKind, Operation, ReplicaId, Time, View};

use super::event::ScheduleEvent;

/// An entry of the history, with its time.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct HistoryEntry {
    pub(super) at: Time,
    pub(super) what: EntryKind,
}

/// What an entry records.
#[derive(Clone, Debug, PartialEq)]
pub enum EntryKind {
    /// A replica takes a step.
    Step(ReplicaId, Step),
    /// The schedule's events at one instant.
    Events(Vec<ScheduleEvent>),
    /// The schedule drops the messages in flight to or from a replica.
    MessagesDropped(ReplicaId),
    /// The leader has applied this membership.
    Members(Members),
    /// A command is acknowledged.
    Answer(Answered, Operation),
}

/// An entry with the context that is derived from other entries.
#[derive(Debug)]
pub struct LinkedEntry {
    /// The time.
    pub at: Time,
    /// What happened.
    pub what: EntryKind,
    /// The replica that took the step, or `None` for an action of the schedule.
    pub replica: Option<ReplicaId>,
    /// The latest term that this replica had reported.
    pub term: Option<View>,
    /// The index of the cause: the send for a received message, the request for a completed flush, and otherwise the
    /// input of the round.
    pub cause: Option<usize>,
    /// Whether the step sends a message that the receiver did not handle, although it was due.
    pub is_lost: bool,
}

/// The state for linking entries to their causes. Entries are identified by their indices.
#[derive(Default)]
struct Linker {
    all: Vec<LinkedEntry>,
    terms: BTreeMap<ReplicaId, View>,
    /// The most informative input of each replica's latest round.
    inputs: BTreeMap<ReplicaId, usize>,
    /// The sent messages, by sender, receiver and digest.
    sends: BTreeMap<(ReplicaId, ReplicaId, u64), Vec<usize>>,
    flushes: BTreeMap<(ReplicaId, u64), usize>,
    /// The latest step that handled or applied each command.
    handled: BTreeMap<u64, usize>,
}

/// Returns the steps that a witness has seen, each with its cause.
pub fn link_steps(steps: Vec<Seen>) -> Vec<LinkedEntry> {
    let entries = steps
        .into_iter()
        .map(|seen| HistoryEntry { at: seen.at, what: EntryKind::Step(seen.replica, seen.step) });
    link_causes(entries.collect())
}

/// Returns the entries in order of time, each with its cause.
pub(super) fn link_causes(mut entries: Vec<HistoryEntry>) -> Vec<LinkedEntry> {
    // Answers are recorded out of order, when they reach their clients.
    entries.sort_by_key(|entry| entry.at);
    let mut linker = Linker::default();
    let end = entries.last().map_or(Time(0), |last| last.at);
    for HistoryEntry { at, what } in entries {
        let (replica, cause) = match &what {
            EntryKind::Step(replica, step) => (Some(*replica), linker.find_cause(at, *replica, step)),
            EntryKind::Answer(answer, _) => {
                let replica = linker.handled.get(&answer.id.0).and_then(|&index| linker.all[index].replica);
                (replica, replica.and_then(|replica| linker.inputs.get(&replica).copied()))
            }
            EntryKind::Events(_) | EntryKind::MessagesDropped(_) | EntryKind::Members(_) => (None, None),
        };
        let term = replica.and_then(|replica| linker.terms.get(&replica).copied());
        let is_lost =
            matches!(what, EntryKind::Step(_, Step::Sent(_, due)) if due.is_none_or(|due| due < end));
        linker.all.push(LinkedEntry { at, what, replica, term, cause, is_lost });
    }
    linker.all
}

impl Linker {
    fn find_cause(&mut self, at: Time, replica: ReplicaId, step: &Step) -> Option<usize> {
        let index = self.all.len();
        let input = self.inputs.get(&replica).copied();
        match step {
            Step::Started => drop(self.terms.remove(&replica)),
            Step::Entered(term, _) => drop(self.terms.insert(replica, *term)),
            Step::Sent(sent, _) => {
                self.sends.entry((replica, sent.peer, sent.digest)).or_default().push(index)
            }
            Step::Flushes(token) => drop(self.flushes.insert((replica, token.0), index)),
            Step::Requested(id) => drop(self.handled.insert(id.0, index)),
            Step::Applied(_, command) => drop(self.handled.insert(command.id().0, index)),
            _ => {}
        }
        if !is_input(step) {
            return input;
        }
        if !(is_routine(step) && input.is_some_and(|input| input + 1 == index && self.all[input].at == at)) {
            self.inputs.insert(replica, index);
        }
        match step {
            Step::Received(received) => self.find_send(at, replica, received),
            Step::Flushed(token) => self.flushes.get(&(replica, token.0)).copied(),
            _ => None,
        }
    }

    /// Finds the send of a received message. Equal messages are indistinguishable, so this picks the latest one that is
    /// due and has not been received yet.
    fn find_send(&mut self, at: Time, receiver: ReplicaId, received: &Passed) -> Option<usize> {
        const MAX_CANDIDATES: usize = 1_000;
        let equal = self.sends.get(&(received.peer, receiver, received.digest))?;
        let is_due = |&index: &usize| matches!(self.all[index].what, EntryKind::Step(_, Step::Sent(_, Some(due))) if due <= at);
        let mut due = equal.iter().rev().take(MAX_CANDIDATES).copied().filter(is_due);
        let index = due.clone().find(|&index| self.all[index].is_lost).or_else(|| due.next())?;
        self.all[index].is_lost = false;
        Some(index)
    }
}

/// Returns whether the step is an input of a replica, rather than one of its effects.
pub fn is_input(step: &Step) -> bool {
    use Step::{Flushed, Given, Received, Requested, Started, Timer};
    matches!(step, Started | Received(_) | Requested(_) | Flushed(_) | Timer | Given(_))
}

/// Returns whether the step also occurs in an idle cluster.
pub fn is_routine(step: &Step) -> bool {
    match step {
        Step::Sent(message, _) | Step::Received(message) => message.kind == MessageKind::Heartbeat,
        step => *step == Step::Timer,
    }
}

/// Returns the name of a message's type, with which its description begins, or "a message" if it has none.
pub fn message_name(message: &Passed) -> String {
    const UNNAMED: &str = "a message";
    const MAX_CHARS: usize = 40;
    let is_in_name = |character: &char| character.is_alphanumeric() || ['_', '-'].contains(character);
    let name: String = message.words.chars().take_while(is_in_name).take(MAX_CHARS).collect();
    if name.is_empty() || message.words.starts_with(UNNAMED) { UNNAMED.into() } else { name }
}

impl LinkedEntry {
    /// Returns the step, if the entry is a replica's.
    pub fn step(&self) -> Option<&Step> {
        if let EntryKind::Step(_, step) = &self.what { Some(step) } else { None }
    }

    /// Returns whether the replica reports in this step that it is the leader.
    pub fn is_claim_to_lead(&self) -> bool {
        matches!(self.step(), Some(Step::Entered(_, leader)) if *leader == self.replica)
    }

    /// Returns the time and the replica, formatted as columns.
    pub fn format_prefix(&self) -> String {
        let who = match (self.replica, self.term) {
            (Some(replica), Some(View(term))) => format!("replica {replica}, term {term}"),
            (Some(replica), None) => format!("replica {replica}"),
            (None, _) if matches!(self.what, EntryKind::Members(_)) => "cluster".into(),
            (None, _) => "schedule".into(),
        };
        format!("{:>10.3} ms  {who:<19}", self.at.0 as f64 / 1e6)
    }

    /// Returns a one-line description of the entry.
    pub fn describe(&self) -> String {
        printable(&match &self.what {
            EntryKind::Step(_, step) => self.describe_step(step),
            EntryKind::Events(events) => describe_events(events),
            EntryKind::MessagesDropped(replica) => {
                format!("drop the messages in flight to and from {replica}")
            }
            EntryKind::Members(members) => {
                format!("has the members {:?}", members.iter().map(|id| id.0).collect::<Vec<_>>())
            }
            EntryKind::Answer(Answered { id, output, .. }, operation) => match operation {
                Operation::Append => format!("acknowledges command {}", id.0),
                Operation::Write { key } => format!("acknowledges command {}, a write of key {key}", id.0),
                Operation::Read { key } => {
                    format!("answers command {}, a read of key {key}, with {}", id.0, describe_value(*output))
                }
            },
        })
    }

    fn describe_step(&self, step: &Step) -> String {
        match step {
            Step::Started => "starts".into(),
            Step::Entered(..) if self.is_claim_to_lead() => "leads".into(),
            Step::Entered(_, Some(leader)) => format!("follows {leader}"),
            Step::Entered(_, None) => "knows no leader".into(),
            Step::Applied(slot, command) => format!("applies command {} in slot {}", command.id().0, slot.0),
            Step::Installed => "installs a snapshot".into(),
            Step::Flushes(token) => format!("begins flush {}", token.0),
            Step::Flushed(token) => format!("completes flush {}", token.0),
            Step::Sent(sent, _) if self.is_lost => format!("sends {} (lost): {}", sent.peer, sent.words),
            Step::Sent(sent, _) => format!("sends {}: {}", sent.peer, sent.words),
            Step::Received(received) => format!("receives from {}: {}", received.peer, received.words),
            Step::Requested(id) => format!("gets command {} from a client", id.0),
            Step::Refused(id, Some(leader)) => {
                format!("refuses command {}, and names {leader} as the leader", id.0)
            }
            Step::Refused(id, None) => format!("refuses command {}, and names no leader", id.0),
            Step::Timer => "wakes for a timer".into(),
            Step::Given(words) => words.clone(),
            Step::Logged(line) => format!("logs: {line}"),
            Step::Shows(state) => state.to_string(),
            other => format!("{other:?}"),
        }
    }
}

/// Describes the output of a read.
pub(super) fn describe_value(output: u64) -> String {
    output.checked_sub(1).map_or("nothing".into(), |write| format!("the value of command {write}"))
}

/// Describes the events. Consecutive cuts, as in a partition, share one word "cut".
fn describe_events(events: &[ScheduleEvent]) -> String {
    let mut words = String::new();
    let mut follows_a_cut = false;
    for event in events {
        let cut = if let ScheduleEvent::Fault(Fault::Cut { from, to }) = event {
            Some(format!("{from}→{to}"))
        } else {
            None
        };
        let apart = if words.is_empty() { "" } else { ", " };
        words += &match &cut {
            Some(link) if follows_a_cut => format!(" {link}"),
            Some(link) => format!("{apart}cut {link}"),
            None => format!("{apart}{event}"),
        };
        follows_a_cut = cut.is_some();
    }
    words
}
