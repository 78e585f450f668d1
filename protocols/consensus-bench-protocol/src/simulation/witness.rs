//! A record of the steps of simulated replicas, which is used to check invariants and to explain violations.
//!
//! A witness is thread-local, like a library's own logger. It therefore also sees the launch, and the parts of an
//! adapter that have no access to the simulation.

use std::cell::RefCell;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use xxhash_rust::xxh3::xxh3_64;

use crate::command::{Command, CommandId};
use crate::inner_state::InnerState;
use crate::lock::locked;
use crate::network::Fate;
use crate::replica::{ReplicaId, Slot, SyncToken, Time, View};
use crate::wire::{Message, MessageKind};

/// The maximum number of characters kept of a message's description or of a log line.
const MAX_TEXT_CHARS: usize = 600;

thread_local! {
    static CURRENT_WITNESS: RefCell<Option<Witness>> = const { RefCell::new(None) };
}

/// A recorder for the steps of the simulations that are launched [while it is installed](Witness::during). Clones share
/// the record.
#[derive(Clone, Debug)]
pub struct Witness {
    pub(super) sees_all: bool,
    record: Arc<Mutex<WitnessLog>>,
}

#[derive(Debug)]
struct WitnessLog {
    steps: Vec<Seen>,
    /// The start time and the replica of the latest round.
    round: (Time, ReplicaId),
    /// The state of each replica that has reported one since its start.
    states: Vec<Option<Box<ReportedState>>>,
}

#[derive(Debug, Default)]
struct ReportedState {
    latest: Arc<InnerState>,
    /// A copy for the replica to update.
    draft: InnerState,
}

impl WitnessLog {
    fn state_of(&mut self, replica: ReplicaId) -> &mut Option<Box<ReportedState>> {
        if self.states.len() <= replica.index() {
            self.states.resize_with(replica.index() + 1, || None);
        }
        &mut self.states[replica.index()]
    }
}

/// A step with its time and its replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The time at which the replica's round began.
    pub at: Time,
    /// The replica that took the step.
    pub replica: ReplicaId,
    /// The step.
    pub step: Step,
}

/// An input or an action of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// The replica starts, for the first time or after a crash.
    Started,
    /// The replica reports a view and its leader.
    Entered(View, Option<ReplicaId>),
    /// The replica applies a command.
    Applied(Slot, Command),
    /// The replica installs a snapshot of the application's state.
    Installed,
    /// The replica requests a flush of all its writes.
    Flushes(SyncToken),
    /// The replica learns that all records up to this token are durable.
    Flushed(SyncToken),
    /// The replica sends a message. The time is that of its arrival, or `None` if the link loses it.
    Sent(Passed, Option<Time>),
    /// The replica handles a message.
    Received(Passed),
    /// The replica handles a client's command.
    Requested(CommandId),
    /// The replica refuses a client's command, and may name the leader.
    Refused(CommandId, Option<ReplicaId>),
    /// One of the replica's timers has expired.
    Timer,
    /// The replica receives another input, described as text.
    Given(String),
    /// The replica's library logs a line.
    Logged(String),
    /// The replica ends a round with a changed inner state.
    Shows(Arc<InnerState>),
}

/// A witness's summary of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passed {
    /// The replica at the other end.
    pub peer: ReplicaId,
    /// The kind of the message.
    pub kind: MessageKind,
    /// The digest of the encoding, which matches a received message to its sending.
    pub digest: u64,
    /// The message's [description](Message::describe).
    pub words: String,
}

impl Witness {
    /// Creates a cheap witness that records only starts, views, deliveries and inner states.
    pub fn of_decisions() -> Witness {
        let record = WitnessLog { steps: Vec::new(), round: (Time(0), ReplicaId(0)), states: Vec::new() };
        Witness { sees_all: false, record: Arc::new(Mutex::new(record)) }
    }

    /// Creates a witness that records every step.
    pub fn of_all() -> Witness {
        Witness { sees_all: true, ..Witness::of_decisions() }
    }

    /// Returns this thread's witness, if any. A simulation calls this at its launch.
    pub fn present() -> Option<Witness> {
        CURRENT_WITNESS.with_borrow(Clone::clone)
    }

    /// Runs `work` with this witness installed as the thread's witness.
    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        struct RestoreOnDrop(Option<Witness>);
        impl Drop for RestoreOnDrop {
            fn drop(&mut self) {
                CURRENT_WITNESS.set(self.0.take());
            }
        }
        let _restore = RestoreOnDrop(CURRENT_WITNESS.replace(Some(self.clone())));
        work()
    }

    /// Returns whether this thread's witness records every step, so that descriptions and logs are worth producing.
    pub fn is_tracing() -> bool {
        Witness::present().is_some_and(|witness| witness.sees_all)
    }

    /// Passes a library's log line to the thread's witness. The line is formatted only if the witness records every
    /// step.
    pub fn log(line: &dyn Display) {
        if let Some(witness) = Witness::present().filter(|witness| witness.sees_all) {
            witness.see(Step::Logged(truncate_text(line.to_string())));
        }
    }

    /// Returns the start time and the replica of the latest round.
    #[doc(hidden)]
    pub fn latest_round(&self) -> (Time, ReplicaId) {
        locked(&self.record).round
    }

    /// Returns the steps since the last call, in order.
    pub fn take(&self) -> Vec<Seen> {
        std::mem::take(&mut locked(&self.record).steps)
    }

    /// Attributes the following steps to this replica.
    #[cold]
    pub fn begin_round(&self, at: Time, replica: ReplicaId) {
        locked(&self.record).round = (at, replica);
    }

    /// Records a step of the current round's replica.
    #[cold]
    pub fn see(&self, step: Step) {
        let mut record = locked(&self.record);
        let (at, replica) = record.round;
        if matches!(step, Step::Started) {
            *record.state_of(replica) = None;
        }
        record.steps.push(Seen { at, replica, step });
    }

    /// Lets the current round's replica update its inner state, and records a step if the state has changed.
    #[cold]
    pub fn see_state(&self, update: &dyn Fn(&mut InnerState)) {
        // Release the lock during `update`, because the library may log a line, which needs it.
        let ((at, replica), mut state) = {
            let mut record = locked(&self.record);
            let round = record.round;
            (round, record.state_of(round.1).take().unwrap_or_default())
        };
        state.draft.matched.clear();
        update(&mut state.draft);
        let mut record = locked(&self.record);
        if *state.latest != state.draft {
            state.latest = Arc::new(state.draft.clone());
            record.steps.push(Seen { at, replica, step: Step::Shows(state.latest.clone()) });
        }
        *record.state_of(replica) = Some(state);
    }

    /// Records a detailed step. `step` is called only if the witness records every step.
    #[cold]
    pub fn see_detail(&self, step: &dyn Fn() -> Step) {
        if self.sees_all {
            self.see(step());
        }
    }

    /// Records that the current round's replica sends a message, with the message's arrival time.
    #[cold]
    #[inline(never)]
    pub fn see_sent(&self, to: ReplicaId, message: &impl Message, fate: &Fate) {
        let due = fate.arrival.into_iter().chain(fate.again).min().map(Time);
        self.see_detail(&|| Step::Sent(Passed::of(to, message), due));
    }
}

impl Passed {
    /// Summarizes a message to or from `peer`.
    pub fn of(peer: ReplicaId, message: &impl Message) -> Passed {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        let words = describe_message(message.describe(), message.variant(), bytes.len());
        Passed { peer, kind: message.kind(), digest: xxh3_64(&bytes), words }
    }
}

fn describe_message(description: Option<String>, variant: Option<&str>, bytes: usize) -> String {
    description.map_or_else(|| format!("{} of {bytes} bytes", variant.unwrap_or("a message")), truncate_text)
}

fn truncate_text(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(MAX_TEXT_CHARS) {
        text.replace_range(end.., "…");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_installed_full_witness_records_log_lines() {
        let all = Witness::of_all();
        let decisions = Witness::of_decisions();
        all.begin_round(Time(5), ReplicaId(2));
        all.during(|| {
            decisions.during(|| Witness::log(&"unheard"));
            Witness::log(&"heard");
        });
        Witness::log(&"too late");
        let heard = Seen { at: Time(5), replica: ReplicaId(2), step: Step::Logged("heard".into()) };
        assert_eq!((all.take(), decisions.take()), (vec![heard], Vec::new()));
    }
}
