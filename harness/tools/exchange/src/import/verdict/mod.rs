//! Checks the responses in a history for safety violations.

mod counter;
mod elements;
mod initial;
mod keys;
mod queue;
mod register;
mod remarks;
mod set;
mod timeline;
mod transactions;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use self::remarks::Remarks;
use super::Options;
use super::finding::{OperationView, ViolationReport};
use super::notation::Entries;
use super::operation::{Operation, OperationKind, OperationOutcome};
use super::place::Location;
use super::text::MAX_LISTED;
use super::values::{NIL, ValueId, Values};

/// The result of a history's safety check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HistoryVerdict {
    /// The kind of object that each key was checked as, such as `register` or `set`.
    pub checked: String,
    /// The guarantee that was checked, with its limits. All responses satisfy it unless there are violations.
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
    /// The statement that the checker proves.
    promise: &'static str,
    /// The limit of that statement, if its name could suggest more.
    limit: Option<&'static str>,
    /// The actions that modify the object.
    changes: &'static [OperationKind],
    /// Whether the checker examines reads.
    has_reads: bool,
    check: fn(&mut HistoryChecker, &str, &[Operation]),
}

const REGISTER: ObjectKind = ObjectKind {
    name: "register",
    promise: "linearizable",
    limit: None,
    changes: &[OperationKind::Write, OperationKind::Compare],
    has_reads: true,
    check: register::check_register,
};
const LOCK: ObjectKind = ObjectKind {
    name: "lock",
    promise: "linearizable",
    limit: Some("any process may release it"),
    changes: &[OperationKind::Acquire, OperationKind::Release],
    has_reads: false,
    check: register::check_lock,
};
const SET: ObjectKind = ObjectKind {
    name: "set",
    promise: "no element was lost, invented or read before its addition",
    limit: Some("this is weaker than linearizability"),
    changes: &[OperationKind::Add],
    has_reads: true,
    check: set::check,
};
/// A counter has the same operations as a set, but its reads return numbers.
const COUNTER: ObjectKind = ObjectKind {
    name: "counter",
    promise: "each read lies between the least and the most that the additions allow",
    check: counter::check,
    ..SET
};
const QUEUE: ObjectKind = ObjectKind {
    name: "queue",
    promise: "no element was lost, invented or returned before its enqueue",
    limit: Some("any order and any empty answer is accepted"),
    changes: &[OperationKind::Enqueue, OperationKind::Dequeue, OperationKind::Drain],
    has_reads: false,
    check: queue::check,
};

/// A result that no order of the operations explains.
struct UnexplainedResult {
    reason: String,
    /// The operations that demonstrate the violation.
    named: Vec<Location>,
    /// Other operations that are shown as context.
    context: Vec<Location>,
}

impl UnexplainedResult {
    fn new(reason: String, named: impl IntoIterator<Item = Location>) -> UnexplainedResult {
        UnexplainedResult { reason, named: named.into_iter().collect(), context: Vec::new() }
    }
}

/// The state of a safety check in progress.
struct HistoryChecker {
    values: Values,
    /// The initial value of the objects, if the user gave one.
    initial: Option<ValueId>,
    /// Whether any response was actually checked against other operations.
    has_compared: bool,
    /// The name of the operation that returns all content of an object.
    read_name: &'static str,
    remarks: Remarks,
    verdict: HistoryVerdict,
    findings: Vec<ViolationReport>,
}

/// The reason given for skipping a check when the values read have nothing in common with the values written.
const NOTATION_MISMATCH: &str = "reads and writes use different notations for their values";

/// Checks the operations, if they fit a known kind of object. Also returns `values`, for reuse in another check.
pub(super) fn check_history(
    operations: Vec<Operation>,
    options: &Options,
    mut values: Values,
) -> (HistoryVerdict, Vec<ViolationReport>, Values) {
    let initial = options.initial.as_deref().map(|text| match Entries::from_edn(text).next_value() {
        Some(Ok(form)) => values.add(&form),
        _ => values.add_text(text),
    });
    let done = operations.iter().filter(|operation| operation.is_done()).count() as u64;
    let mut checker = HistoryChecker::new(values, initial);
    checker.verdict.operations = done;
    if done == 0 {
        checker.mark_unchecked("the answers: no operation succeeded");
    } else if operations.iter().all(|operation| operation.action == OperationKind::Transact) {
        transactions::check(&mut checker, &operations, options.promise);
    } else if operations.iter().all(|operation| operation.action == OperationKind::Read) {
        checker.mark_unchecked("the reads: nothing was written, so there is nothing to compare them with");
    } else {
        checker.check_objects(operations);
    }
    (checker.verdict, checker.findings, checker.values)
}

impl HistoryChecker {
    fn new(values: Values, initial: Option<ValueId>) -> HistoryChecker {
        HistoryChecker {
            values,
            initial,
            has_compared: false,
            read_name: "read",
            remarks: Remarks::default(),
            verdict: HistoryVerdict::default(),
            findings: Vec::new(),
        }
    }

    /// Records that something was not checked, and why.
    fn mark_unchecked(&mut self, explanation: impl Into<String>) {
        self.verdict.undecided.push(explanation.into());
    }

    /// Records a violation among these operations.
    fn record_violation(
        &mut self,
        UnexplainedResult { reason, named, context }: UnexplainedResult,
        operations: &[Operation],
    ) {
        /// The maximum number of operations in a finding. A cycle of transactions may be longer.
        const MAX_SHOWN_OPERATIONS: usize = 40;
        if self.findings.len() < MAX_LISTED {
            let wanted: BTreeSet<_> = named.iter().chain(&context).take(MAX_SHOWN_OPERATIONS).collect();
            let shown = operations.iter().filter(|operation| wanted.contains(&operation.location));
            let shown = shown.map(|one| OperationView::new(one, named.contains(&one.location), &self.values));
            self.findings.push(ViolationReport::new(&reason, shown.collect()));
        }
        self.verdict.violations.push(reason);
    }

    /// Records the `unread` additions that `last`, the last read or drain, could not confirm. A workload may end with a
    /// few of them, but the object counts as unchecked if most additions began after `last`, or if a later final read
    /// or drain failed.
    fn note_unread(&mut self, name: &str, operations: &[Operation], unread: usize, last: Option<&Operation>) {
        let all = count_additions_after(operations, None);
        let late = unread.min(count_additions_after(operations, last));
        let read = self.read_name;
        match failed_final_read(operations, last).filter(|_| unread > 0) {
            Some(Operation { location, .. }) => self.mark_unchecked(format!(
                "{name}: the final {read} in {location} did not succeed, so {unread} of {all} acknowledged additions were never read"
            )),
            None if 2 * late > all => self.mark_unchecked(format!(
                "{name}: {late} of {all} acknowledged additions came after the last {read}"
            )),
            None => self.remarks.unread += unread,
        }
    }

    /// Marks an object as unchecked, because only the `failed` final read could have told whether `read` merely lagged.
    fn note_unconfirmed_lag(&mut self, name: &str, read: &Operation, failed: &Operation) {
        self.mark_unchecked(format!(
            "{name}: the final read in {} did not succeed, so what the read in {} lacks may be lost",
            failed.location, read.location
        ));
    }

    fn check_objects(&mut self, operations: Vec<Operation>) {
        let actions: BTreeSet<OperationKind> = operations.iter().map(|operation| operation.action).collect();
        let fits = |object: &&ObjectKind| {
            actions.iter().any(|action| object.changes.contains(action))
                && actions
                    .iter()
                    .all(|action| *action == OperationKind::Read || object.changes.contains(action))
        };
        let Some(object) = [&REGISTER, &LOCK, &SET, &QUEUE].into_iter().find(fits) else {
            let names: BTreeSet<String> =
                operations.iter().map(|operation| self.values.format(operation.what)).collect();
            return self.mark_unchecked(format!(
                "the operations {}: the checker supports only operations on registers, locks, sets, counters, queues, and transactions that append to lists",
                names.into_iter().collect::<Vec<_>>().join(", ")
            ));
        };
        let reason_to_skip = reason_to_skip(&operations);
        let first_read = operations.iter().find(|one| one.action == OperationKind::Read && one.is_done());
        if let Some(Operation { location, .. }) = first_read.filter(|_| !object.has_reads) {
            let name = object.name;
            self.mark_unchecked(format!(
                "the reads of the {name}, the first in {location}: their meaning is unknown"
            ));
        }
        let keys::Grouped { keys, has_versions } = match keys::group_by_key(operations, &mut self.values) {
            Ok(grouped) => grouped,
            Err(reason) => return self.mark_unchecked(format!("the {}: {reason}", object.name)),
        };
        let mut answers = keys
            .values()
            .flatten()
            .filter(|one| one.action == OperationKind::Read)
            .filter_map(Operation::answer);
        let counts = object.name == SET.name
            && answers.find(|answer| *answer != NIL).is_some_and(|answer| !self.values.is_collection(answer));
        let object = if counts { &COUNTER } else { object };
        self.verdict.checked = object.name.into();
        self.verdict.promise = object.promise.into();
        let is_list = |initial: ValueId| initial == NIL || self.values.as_list(initial).is_some();
        let lacks_list = [SET.name, QUEUE.name].contains(&object.name) && !self.initial.is_none_or(is_list);
        let reason_to_skip =
            reason_to_skip.or(lacks_list.then(|| "its initial value is not a list, such as [1 2]".into()));
        if let Some(reason) = reason_to_skip {
            return self.mark_unchecked(format!("the {}: {reason}", object.name));
        }
        if object.name == QUEUE.name {
            self.read_name = "drain";
        }
        self.verdict.keys = keys.len() as u64;
        for (key, operations) in &keys {
            let name = match key {
                Some(key) => format!("{} {}", object.name, self.values.format(*key)),
                None => format!("the {}", object.name),
            };
            self.check_object(object, &name, operations);
        }
        if !self.has_compared && self.verdict.undecided.is_empty() {
            self.mark_unchecked(format!(
                "the {}: no element was added before a read, and none was read",
                object.name
            ));
        }
        for clause in self.remarks.clauses(self.read_name) {
            self.verdict.promise += &format!(", {clause}");
        }
        for limit in object.limit.into_iter().chain(has_versions.then_some("versions are ignored")) {
            self.verdict.promise += &format!("; {limit}");
        }
    }
}

/// Returns the first final read or drain that began after `last` and did not succeed.
fn failed_final_read<'a>(operations: &'a [Operation], last: Option<&Operation>) -> Option<&'a Operation> {
    let is_final = |one: &Operation| {
        one.action == OperationKind::Drain || one.action == OperationKind::Read && one.is_final
    };
    let is_later = |one: &Operation| last.is_none_or(|last| one.began > last.began);
    operations.iter().find(|one| is_final(one) && !one.is_done() && is_later(one))
}

/// Returns the number of acknowledged additions that began after `read` ended, or of all of them if it is `None`.
fn count_additions_after(operations: &[Operation], read: Option<&Operation>) -> usize {
    let added =
        operations.iter().filter(|one| matches!(one.action, OperationKind::Add | OperationKind::Enqueue));
    added.filter(|add| add.is_done() && Some(add.began) > read.and_then(|read| read.ended)).count()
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
    let without = |operation: &&Operation| match operation.action {
        // `nil` can be written to a register, but it is not an element.
        OperationKind::Add | OperationKind::Enqueue => {
            operation.argument.is_none_or(|argument| argument == NIL)
        }
        action => action.has_arguments() && operation.argument.is_none(),
    };
    if let Some(Operation { location, .. }) = operations.iter().find(without) {
        return Some(format!("{location} has no `value` to write"));
    }
    let compares = |operation: &Operation| {
        operation.is_done()
            && !matches!(operation.action, OperationKind::Write | OperationKind::Add | OperationKind::Enqueue)
    };
    (!operations.iter().any(compares)).then(|| "nothing was read, so nothing could be checked".into())
}
