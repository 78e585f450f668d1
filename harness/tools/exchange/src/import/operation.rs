//! A client's operation in a history, and its outcome.

use super::place::Location;
use super::values::ValueId;

/// One operation of a client.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    /// The location of the invocation in the file.
    pub(super) location: Location,
    pub(super) process: Option<ValueId>,
    /// Whether the history marks it as `final?`: a read after the system had time to converge.
    pub(super) is_final: bool,
    /// The operation's name in the file.
    pub(super) what: ValueId,
    pub(super) action: OperationKind,
    /// The key that it acts on, if the history has a field for keys.
    pub(super) key: Option<ValueId>,
    /// The arguments, or `None` if the invocation has no value.
    pub(super) argument: Option<ValueId>,
    pub(super) outcome: OperationOutcome,
    /// The index of the invocation among all entries, ordered by time.
    pub(super) began: usize,
    /// The index of the completion, or `None` if it is missing or leaves the outcome unknown.
    pub(super) ended: Option<usize>,
    /// The time until its completion in nanoseconds, whatever the outcome, if the history has times.
    pub(super) ns: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum OperationOutcome {
    /// The operation succeeded and returned this value, which is `None` if the entry has no value.
    Done(Option<ValueId>),
    /// The operation did not take effect.
    Refused,
    /// The operation may have taken effect, or may do so later.
    Unknown,
}

impl Operation {
    pub(super) fn is_done(&self) -> bool {
        matches!(self.outcome, OperationOutcome::Done(_))
    }

    pub(super) fn is_done_before(&self, moment: usize) -> bool {
        self.is_done() && self.ended.is_some_and(|ended| ended < moment)
    }

    /// Returns the operation's result, or `None` if it is not known.
    pub(super) fn answer(&self) -> Option<ValueId> {
        if let OperationOutcome::Done(value) = self.outcome { value } else { None }
    }
}

/// The kind of an operation, as far as the checkers recognise it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OperationKind {
    Read,
    Write,
    Compare,
    Add,
    Acquire,
    Release,
    Enqueue,
    Dequeue,
    /// Removes all remaining elements.
    Drain,
    Transact,
    Other,
}

impl OperationKind {
    pub(super) fn from_name(name: &str) -> OperationKind {
        match name {
            "read" | "r" | "get" => OperationKind::Read,
            "write" | "w" | "put" | "set" => OperationKind::Write,
            "cas" | "compare-and-set" => OperationKind::Compare,
            "add" => OperationKind::Add,
            "acquire" | "lock" => OperationKind::Acquire,
            "release" | "unlock" => OperationKind::Release,
            "enqueue" => OperationKind::Enqueue,
            "dequeue" => OperationKind::Dequeue,
            "drain" => OperationKind::Drain,
            "txn" | "transaction" => OperationKind::Transact,
            _ => OperationKind::Other,
        }
    }

    /// Returns whether the invocation's value holds the arguments. For other actions, the value comes with the
    /// response.
    pub(super) fn has_arguments(self) -> bool {
        matches!(
            self,
            OperationKind::Write | OperationKind::Compare | OperationKind::Add | OperationKind::Enqueue
        )
    }

    /// Returns whether the response's value shows the object's content.
    pub(super) fn returns_content(self) -> bool {
        matches!(self, OperationKind::Read | OperationKind::Dequeue | OperationKind::Drain)
    }
}
