//! What a client of a history did, and what became of it.

use super::place::Place;
use super::values::Value;

/// One operation of a client.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    /// Where the file has its invocation.
    pub(super) entry: Place,
    pub(super) process: Option<Value>,
    /// Whether the history marks it as `final?`: a read after the system had time to converge.
    pub(super) is_final: bool,
    /// What it does, as the file calls it.
    pub(super) what: Value,
    pub(super) action: Action,
    /// What it is done to, where the history has a field for it.
    pub(super) key: Option<Value>,
    /// Its arguments; none if the entry has no value.
    pub(super) asked: Option<Value>,
    pub(super) outcome: Outcome,
    /// Its place among all entries, in the order of time.
    pub(super) began: usize,
    /// That of its answer; none while there is none, or one that says nothing.
    pub(super) ended: Option<usize>,
    /// How long it took, if the history has times.
    pub(super) ns: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    /// Done, with what came back; none if the entry has no value.
    Done(Option<Value>),
    /// It did not happen.
    Refused,
    /// It may have happened, and may still do.
    Unknown,
}

impl Operation {
    pub(super) fn is_done(&self) -> bool {
        matches!(self.outcome, Outcome::Done(_))
    }

    pub(super) fn is_done_before(&self, moment: usize) -> bool {
        self.is_done() && self.ended.is_some_and(|ended| ended < moment)
    }

    /// What came back; none if it is not known.
    pub(super) fn answer(&self) -> Option<Value> {
        if let Outcome::Done(value) = self.outcome { value } else { None }
    }
}

/// What an operation does, as far as it is understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Read,
    Write,
    Compare,
    Add,
    Acquire,
    Release,
    Enqueue,
    Dequeue,
    /// Takes all that is left.
    Drain,
    Transact,
    Other,
}

impl Action {
    pub(super) fn of(name: &str) -> Action {
        match name {
            "read" | "r" | "get" => Action::Read,
            "write" | "w" | "put" | "set" => Action::Write,
            "cas" | "compare-and-set" => Action::Compare,
            "add" => Action::Add,
            "acquire" | "lock" => Action::Acquire,
            "release" | "unlock" => Action::Release,
            "enqueue" => Action::Enqueue,
            "dequeue" => Action::Dequeue,
            "drain" => Action::Drain,
            "txn" | "transaction" => Action::Transact,
            _ => Action::Other,
        }
    }

    /// Whether the value of its question says what it does. That of others comes with the answer.
    pub(super) fn has_arguments(self) -> bool {
        matches!(self, Action::Write | Action::Compare | Action::Add | Action::Enqueue)
    }

    /// Whether the value of its answer says what there was.
    pub(super) fn shows_value(self) -> bool {
        matches!(self, Action::Read | Action::Dequeue | Action::Drain)
    }
}
