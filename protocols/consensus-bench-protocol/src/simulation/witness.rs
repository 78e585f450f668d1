//! What simulated replicas do, step by step and as data: invariants are checked on it, and a violation is explained by it.
//!
//! A witness belongs to a thread, as a library's own log does. So it also hears of a launch, and of the parts of an adapter that
//! know nothing of the simulation.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use xxhash_rust::xxh3::xxh3_64;

use crate::command::{Command, CommandId};
use crate::inner_state::InnerState;
use crate::lock::locked;
use crate::network::Fate;
use crate::replica::{ReplicaId, Slot, SyncToken, Time, View};
use crate::wire::{Message, MessageKind};

/// The characters that are kept of a message's description, or of a line of a log.
const LONGEST_TEXT: usize = 600;

thread_local! {
    static OF_THIS_THREAD: RefCell<Option<Witness>> = const { RefCell::new(None) };
}

/// Collects the steps of the simulations that are launched [in its presence](Witness::during). Clones share them.
#[derive(Clone, Debug)]
pub struct Witness {
    sees_all: bool,
    record: Arc<Mutex<Record>>,
}

#[derive(Debug)]
struct Record {
    steps: Vec<Seen>,
    /// When the latest round began, and whose it is.
    round: (Time, ReplicaId),
    /// The latest state that each replica has shown since its start, and a copy for the replica to change.
    states: BTreeMap<ReplicaId, (Arc<InnerState>, InnerState)>,
}

/// A step with its time and its replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// When the replica's round began.
    pub at: Time,
    /// Who took the step.
    pub replica: ReplicaId,
    /// What it was.
    pub step: Step,
}

/// What a replica is given, or does.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// It starts, for the first time or after a crash.
    Started,
    /// It reports a view, and who leads that.
    Entered(View, Option<ReplicaId>),
    /// It applies a command.
    Applied(Slot, Command),
    /// It replaces its application's state by a snapshot.
    Installed,
    /// It asks for a flush of all that it has written.
    Flushes(SyncToken),
    /// It hears that all is durable up to this flush.
    Flushed(SyncToken),
    /// It sends a message, which is due at its receiver then, unless the link loses it.
    Sent(Passed, Option<Time>),
    /// It handles a message.
    Received(Passed),
    /// It handles a client's command.
    Requested(CommandId),
    /// One of its timers has run out.
    Timer,
    /// It is given something else, in words.
    Given(String),
    /// Its library writes a line to its own log.
    Logged(String),
    /// It ends a round with a changed inner state.
    Shows(Arc<InnerState>),
}

/// A message as a witness keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passed {
    /// The replica at the other end.
    pub peer: ReplicaId,
    /// What the message is for.
    pub kind: MessageKind,
    /// The digest of its encoding, by which a receipt finds its sending.
    pub digest: u64,
    /// Its [description](Message::describe).
    pub words: String,
}

impl Witness {
    /// A witness of starts, views, deliveries and inner states, which costs little.
    pub fn of_decisions() -> Witness {
        let record = Record { steps: Vec::new(), round: (Time(0), ReplicaId(0)), states: BTreeMap::new() };
        Witness { sees_all: false, record: Arc::new(Mutex::new(record)) }
    }

    /// A witness of every step.
    pub fn of_all() -> Witness {
        Witness { sees_all: true, ..Witness::of_decisions() }
    }

    /// The witness of this thread, which a simulation asks for at its launch.
    pub fn present() -> Option<Witness> {
        OF_THIS_THREAD.with_borrow(Clone::clone)
    }

    /// Does some work with this witness as that of the thread.
    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Leaves(Option<Witness>);
        impl Drop for Leaves {
            fn drop(&mut self) {
                OF_THIS_THREAD.set(self.0.take());
            }
        }
        let _leaves = Leaves(OF_THIS_THREAD.replace(Some(self.clone())));
        work()
    }

    /// Whether this thread has a witness of every step, so that descriptions and logs are worth making.
    pub fn is_tracing() -> bool {
        Witness::present().is_some_and(|witness| witness.sees_all)
    }

    /// Passes a line of a library's own log to the thread's witness. The line is formatted only if that sees all.
    pub fn log(line: &dyn Display) {
        if let Some(witness) = Witness::present().filter(|witness| witness.sees_all) {
            witness.see(Step::Logged(shortened(line.to_string())));
        }
    }

    /// Returns when the latest round began, and whose it is.
    #[doc(hidden)]
    pub fn latest_round(&self) -> (Time, ReplicaId) {
        locked(&self.record).round
    }

    /// The steps since the last call, in their order.
    pub fn take(&self) -> Vec<Seen> {
        std::mem::take(&mut locked(&self.record).steps)
    }

    /// The steps from now on are this replica's.
    #[cold]
    pub fn begin_round(&self, at: Time, replica: ReplicaId) {
        locked(&self.record).round = (at, replica);
    }

    /// The replica whose round it is takes a step.
    #[cold]
    pub fn see(&self, step: Step) {
        let mut record = locked(&self.record);
        let (at, replica) = record.round;
        if matches!(step, Step::Started) {
            record.states.remove(&replica);
        }
        record.steps.push(Seen { at, replica, step });
    }

    /// Lets the replica whose round it is update its inner state, and records a step if the state has changed.
    #[cold]
    pub fn see_state(&self, update: &dyn Fn(&mut InnerState)) {
        // The library may write to its log meanwhile, which needs the lock.
        let ((at, replica), mut state) = {
            let mut record = locked(&self.record);
            let round = record.round;
            (round, std::mem::take(&mut record.states.entry(round.1).or_default().1))
        };
        state.matched.clear();
        update(&mut state);
        let Record { steps, states, .. } = &mut *locked(&self.record);
        let (shown, copy) = states.entry(replica).or_default();
        if **shown != state {
            *shown = Arc::new(state.clone());
            steps.push(Seen { at, replica, step: Step::Shows(shown.clone()) });
        }
        *copy = state;
    }

    /// The same for a step that is no decision, which is made only for a witness of all.
    #[cold]
    pub fn see_detail(&self, step: &dyn Fn() -> Step) {
        if self.sees_all {
            self.see(step());
        }
    }

    /// The replica whose round it is sends a message, with which the link does this.
    #[cold]
    #[inline(never)]
    pub fn see_sent(&self, to: ReplicaId, message: &impl Message, fate: &Fate) {
        let due = fate.arrival.into_iter().chain(fate.again).min().map(Time);
        self.see_detail(&|| Step::Sent(Passed::of(to, message), due));
    }
}

impl Passed {
    /// A message to or from a peer.
    pub fn of(peer: ReplicaId, message: &impl Message) -> Passed {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        let words = words_of(message.describe(), message.variant(), bytes.len());
        Passed { peer, kind: message.kind(), digest: xxh3_64(&bytes), words }
    }
}

fn words_of(description: Option<String>, variant: Option<&str>, bytes: usize) -> String {
    description.map_or_else(|| format!("{} of {bytes} bytes", variant.unwrap_or("a message")), shortened)
}

fn shortened(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(LONGEST_TEXT) {
        text.replace_range(end.., "…");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_reaches_only_a_present_witness_of_all() {
        let (all, decisions) = (Witness::of_all(), Witness::of_decisions());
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
