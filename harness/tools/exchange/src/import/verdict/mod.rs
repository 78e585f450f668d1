//! Checks the responses in a history for safety violations.

mod counter;
mod elements;
mod keys;
mod queue;
mod register;
mod set;
mod timeline;
mod transactions;

use std::collections::BTreeSet;

use consensus_bench_table::quantity::counted;
use serde::{Deserialize, Serialize};

use super::Options;
use super::finding::{OperationView, ViolationReport};
use super::notation::Entries;
use super::operation::{Action, Operation, Outcome};
use super::place::Location;
use super::text::MAX_LISTED;
use super::values::{NIL, ValueId, Values};

/// The result of a history's safety check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// The kind of object that each key was checked as, such as `register` or `set`.
    pub checked: String,
    /// The guarantee that was checked, with any assumptions. All responses satisfy it unless there are violations.
    pub promise: String,
    /// The number of successful operations.
    pub operations: u64,
    /// The number of objects, such as registers or sets, that the operations accessed.
    pub keys: u64,
    /// Descriptions of the responses that no order of the operations explains.
    pub violations: Vec<String>,
    /// The parts that were not checked, with the reasons.
    pub undecided: Vec<String>,
}

/// A kind of object that operations act on, with its checker.
struct ObjectKind {
    name: &'static str,
    promise: &'static str,
    /// The actions that modify the object. Reads are allowed on every object.
    changes: &'static [Action],
    check: fn(&mut Checker, &str, &[Operation]),
}

const NOTHING_LOST: &str = "nothing was lost or invented";
const OBJECT_KINDS: [ObjectKind; 4] = [
    ObjectKind {
        name: "register",
        promise: "linearizable",
        changes: &[Action::Write, Action::Compare],
        check: register::check_register,
    },
    ObjectKind {
        name: "lock",
        promise: "linearizable",
        changes: &[Action::Acquire, Action::Release],
        check: register::check_lock,
    },
    ObjectKind { name: "set", promise: NOTHING_LOST, changes: &[Action::Add], check: set::check },
    ObjectKind {
        name: "queue",
        promise: NOTHING_LOST,
        changes: &[Action::Enqueue, Action::Dequeue, Action::Drain],
        check: queue::check,
    },
];

/// A counter has the same operations as a set, but its reads return numbers.
const COUNTER: ObjectKind = ObjectKind {
    name: "counter",
    promise: "within the bounds of the acknowledged and the attempted additions",
    changes: &[Action::Add],
    check: counter::check,
};

/// A result that no order of the operations explains.
struct Violation {
    reason: String,
    /// The operations that demonstrate the violation.
    named: Vec<Location>,
    /// Other operations that are shown as context.
    context: Vec<Location>,
}

impl Violation {
    fn new(reason: String, named: impl IntoIterator<Item = Location>) -> Violation {
        Violation { reason, named: named.into_iter().collect(), context: Vec::new() }
    }
}

/// The state of a safety check in progress.
struct Checker {
    values: Values,
    /// The initial value of the objects, if the user gave one.
    initial: Option<ValueId>,
    /// The initial values that had to be assumed to explain the responses.
    assumptions: Vec<String>,
    /// Whether any response was actually checked against other operations.
    has_compared: bool,
    /// Reads that missed an acknowledged addition without showing a loss.
    stale: Vec<Location>,
    /// The number of acknowledged additions that began after the last read.
    unread: usize,
    verdict: Verdict,
    findings: Vec<ViolationReport>,
}

/// The reason given for skipping a check when the values read have nothing in common with the values written.
const NOTATION_MISMATCH: &str = "reads and writes use different notations for their values";

/// The maximum number of assumed initial values that a verdict lists.
const MAX_LISTED_ASSUMPTIONS: usize = 3;

/// Checks the operations, if they fit a known kind of object. Also returns `values`, for reuse in another check.
pub(super) fn check_history(
    operations: Vec<Operation>,
    options: &Options,
    mut values: Values,
) -> (Verdict, Vec<ViolationReport>, Values) {
    let initial = options.initial.as_deref().map(|text| match Entries::from_edn(text).next_value() {
        Some(Ok(form)) => values.add(&form),
        _ => values.add_text(text),
    });
    let done = operations.iter().filter(|operation| operation.is_done()).count() as u64;
    let verdict = Verdict { operations: done, ..Verdict::default() };
    let mut checker = Checker {
        values,
        initial,
        assumptions: Vec::new(),
        has_compared: false,
        stale: Vec::new(),
        unread: 0,
        verdict,
        findings: Vec::new(),
    };
    if done == 0 {
        checker.mark_unchecked("the answers: no operation succeeded");
    } else if operations.iter().all(|operation| operation.action == Action::Transact) {
        transactions::check(&mut checker, &operations, options.known.promise);
    } else {
        checker.check_objects(operations);
    }
    (checker.verdict, checker.findings, checker.values)
}

impl Checker {
    /// Records that something was not checked, and why.
    fn mark_unchecked(&mut self, explanation: impl Into<String>) {
        self.verdict.undecided.push(explanation.into());
    }

    /// Records a violation among these operations.
    fn record_violation(
        &mut self,
        Violation { reason, named, context }: Violation,
        operations: &[Operation],
    ) {
        /// The maximum number of operations in a finding. A cycle of transactions may be longer.
        const MAX_SHOWN_OPERATIONS: usize = 40;
        if self.findings.len() < MAX_LISTED {
            let wanted = BTreeSet::from_iter(named.iter().chain(&context).take(MAX_SHOWN_OPERATIONS));
            let shown = operations.iter().filter(|operation| wanted.contains(&operation.location));
            let shown = shown.map(|one| OperationView::new(one, named.contains(&one.location), &self.values));
            self.findings.push(ViolationReport::new(&reason, shown.collect()));
        }
        self.verdict.violations.push(reason);
    }

    /// Records the additions to a set or counter that began after the last read. A workload may end with a few of them,
    /// but the object counts as unchecked if they are the majority or if a final read after them failed.
    fn note_unread(&mut self, name: &str, operations: &[Operation]) {
        let of = |action| operations.iter().filter(move |one| one.action == action);
        let last = of(Action::Read).filter(|read| read.is_done()).filter_map(|read| read.ended).max();
        let added = || of(Action::Add).filter(|add| add.is_done());
        let (unread, all) = (added().filter(|add| Some(add.began) > last).count(), added().count());
        let failed = of(Action::Read).find(|read| read.is_final && Some(read.began) > last);
        match failed.filter(|_| unread > 0) {
            Some(read) => self.mark_unchecked(format!(
                "{name}: the final read in {} did not succeed, so {unread} of {all} acknowledged additions were never read",
                read.location
            )),
            None if 2 * unread > all => {
                self.mark_unchecked(format!("{name}: {unread} of {all} acknowledged additions came after the last read"));
            }
            None => self.unread += unread,
        }
    }

    fn check_objects(&mut self, operations: Vec<Operation>) {
        let actions: BTreeSet<Action> = operations.iter().map(|operation| operation.action).collect();
        let changes = |object: &&ObjectKind| actions.iter().any(|action| object.changes.contains(action));
        let fits = |object: &&ObjectKind| {
            changes(object)
                && actions.iter().all(|action| *action == Action::Read || object.changes.contains(action))
        };
        let Some(object) = OBJECT_KINDS.iter().find(fits) else {
            let names: BTreeSet<String> =
                operations.iter().map(|operation| self.values.format(operation.what)).collect();
            return self.mark_unchecked(format!(
                "the operations {}: the checker supports only operations on registers, locks, sets, counters, queues, and transactions that append to lists",
                names.into_iter().collect::<Vec<_>>().join(", ")
            ));
        };
        let reason_to_skip = reason_to_skip(&operations);
        let keys = keys::group_by_key(operations, &mut self.values);
        let mut answers =
            keys.values().flatten().filter(|one| one.action == Action::Read).filter_map(Operation::answer);
        let counts = object.changes == COUNTER.changes
            && answers.find(|answer| *answer != NIL).is_some_and(|answer| !self.values.is_collection(answer));
        let object = if counts { &COUNTER } else { object };
        (self.verdict.checked, self.verdict.promise) = (object.name.into(), object.promise.into());
        if let Some(reason) = reason_to_skip {
            return self.mark_unchecked(format!("the {}: {reason}", object.name));
        }
        self.verdict.keys = keys.len() as u64;
        for (key, operations) in &keys {
            let name = match key {
                Some(key) => format!("{} {}", object.name, self.values.format(*key)),
                None => format!("the {}", object.name),
            };
            (object.check)(self, &name, operations);
        }
        if !self.has_compared && self.verdict.undecided.is_empty() {
            self.mark_unchecked(format!(
                "the {}: no element was added before a read, and none was read",
                object.name
            ));
        }
        if self.unread > 0 {
            self.verdict.promise +=
                &format!(", leaving out {} after the last read", counted(self.unread, "addition"));
        }
        if let Some(first) = self.stale.iter().min() {
            self.verdict.promise += &match self.stale.len() {
                1 => format!(", but the read invoked in {first} was stale"),
                count => format!(", but {count} reads were stale, the first in {first}"),
            };
        }
        if !self.assumptions.is_empty() {
            let more = self.assumptions.len().saturating_sub(MAX_LISTED_ASSUMPTIONS);
            self.assumptions.truncate(MAX_LISTED_ASSUMPTIONS);
            self.assumptions
                .extend((more > 0).then(|| format!("{more} more held the values that were read")));
            self.verdict.promise += &format!(", assuming that initially {}", self.assumptions.join(", "));
        }
    }
}

/// Returns the reason why the operations cannot be checked, if they lack the necessary values or reads.
fn reason_to_skip(operations: &[Operation]) -> Option<String> {
    let is_shown = |operation: &&Operation| operation.action.returns_content() && operation.is_done();
    let shown = || operations.iter().filter(is_shown);
    if let Some(first) = shown().next().filter(|_| shown().all(|operation| operation.answer().is_none())) {
        let location = first.location;
        return Some(format!(
            "no response has a `value` with the result of the read (invoked in {location})"
        ));
    }
    let without = |operation: &&Operation| operation.action.has_arguments() && operation.argument.is_none();
    if let Some(Operation { location, .. }) = operations.iter().find(without) {
        return Some(format!("{location} has no `value` to write"));
    }
    let compares = |operation: &Operation| {
        operation.is_done() && !matches!(operation.action, Action::Write | Action::Add | Action::Enqueue)
    };
    (!operations.iter().any(compares)).then(|| "nothing was read, so nothing could be checked".into())
}
