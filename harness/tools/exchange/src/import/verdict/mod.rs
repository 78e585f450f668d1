//! What the answers in a history say about the system that gave them.

mod collections;
mod keys;
mod register;
mod timeline;
mod transactions;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Options;
use super::notation::Entries;
use super::operation::{Action, Operation, Outcome};
use super::values::{NIL, Value, Values};

/// The safety check of a history.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// What was checked: a `register`, a `set` or another object for each key.
    pub checked: String,
    /// What all answers agree with, unless there are violations, and what that supposes.
    pub promise: String,
    /// Answered operations.
    pub operations: u64,
    /// Registers, sets and so on that they went to.
    pub keys: u64,
    /// What no order of the operations explains.
    pub violations: Vec<String>,
    /// What was not checked, and why.
    pub undecided: Vec<String>,
}

/// What operations can be done to, and how it is checked.
struct Object {
    name: &'static str,
    promise: &'static str,
    /// Operations that change it. Any may read it too.
    changes: &'static [Action],
    check: fn(&mut Judge, &str, &[Operation]),
}

const NOTHING_LOST: &str = "nothing was lost or invented";
const OBJECTS: [Object; 4] = [
    Object {
        name: "register",
        promise: "linearizable",
        changes: &[Action::Write, Action::Compare],
        check: register::check_register,
    },
    Object {
        name: "lock",
        promise: "linearizable",
        changes: &[Action::Acquire, Action::Release],
        check: register::check_lock,
    },
    Object { name: "set", promise: NOTHING_LOST, changes: &[Action::Add], check: collections::check_set },
    Object {
        name: "queue",
        promise: NOTHING_LOST,
        changes: &[Action::Enqueue, Action::Dequeue, Action::Drain],
        check: collections::check_queue,
    },
];

/// What is found out on the way to a verdict.
struct Judge {
    values: Values,
    /// What registers held at first, if the person knows it.
    initial: Option<Value>,
    /// What registers must have held at first, or their answers are wrong.
    supposed: Vec<String>,
    /// Whether an answer was held against another.
    has_compared: bool,
    verdict: Verdict,
}

/// Why nothing is compared if nothing that was read was ever written.
const OTHERWISE: &str = "reads and writes use different notations for their values";

/// Objects of which it is said what they are supposed to have held.
const MOST_SUPPOSED: usize = 3;

/// Checks what the operations are about, if it is known. The values come back for another check.
pub(super) fn judge(operations: Vec<Operation>, options: &Options, mut values: Values) -> (Verdict, Values) {
    let initial = options.initial.as_deref().map(|text| match Entries::of_edn(text).value() {
        Some(Ok(form)) => values.add(&form),
        _ => values.add_text(text),
    });
    let done = operations.iter().filter(|operation| operation.is_done()).count() as u64;
    let verdict = Verdict { operations: done, ..Verdict::default() };
    let mut judge = Judge { values, initial, supposed: Vec::new(), has_compared: false, verdict };
    if done == 0 {
        judge.leave("the answers: no operation succeeded");
    } else if operations.iter().all(|operation| operation.action == Action::Transact) {
        transactions::check(&mut judge, &operations, options.known.promise);
    } else {
        judge.objects(operations);
    }
    (judge.verdict, judge.values)
}

impl Judge {
    /// Notes what is not checked, and why.
    fn leave(&mut self, what_and_why: impl Into<String>) {
        self.verdict.undecided.push(what_and_why.into());
    }

    fn objects(&mut self, operations: Vec<Operation>) {
        let actions: BTreeSet<Action> = operations.iter().map(|operation| operation.action).collect();
        let changes = |object: &&Object| actions.iter().any(|action| object.changes.contains(action));
        let fits = |object: &&Object| {
            changes(object)
                && actions.iter().all(|action| *action == Action::Read || object.changes.contains(action))
        };
        let Some(object) = OBJECTS.iter().find(fits) else {
            let names: BTreeSet<String> =
                operations.iter().map(|operation| self.values.name(operation.what)).collect();
            return self.leave(format!(
                "the operations {}: the checker supports only operations on registers, locks, sets, queues, and transactions that append to lists",
                names.into_iter().collect::<Vec<_>>().join(", ")
            ));
        };
        (self.verdict.checked, self.verdict.promise) = (object.name.into(), object.promise.into());
        if let Some(why) = not_told(&operations) {
            return self.leave(format!("the {}: {why}", object.name));
        }
        let keys = keys::by_key(operations, &mut self.values);
        self.verdict.keys = keys.len() as u64;
        for (key, operations) in &keys {
            let name = match key {
                Some(key) => format!("{} {}", object.name, self.values.name(*key)),
                None => format!("the {}", object.name),
            };
            (object.check)(self, &name, operations);
        }
        if !self.has_compared && self.verdict.undecided.is_empty() {
            self.leave(format!("the {}: no element was added or read", object.name));
        }
        if !self.supposed.is_empty() {
            let more = self.supposed.len().saturating_sub(MOST_SUPPOSED);
            self.supposed.truncate(MOST_SUPPOSED);
            self.supposed.extend((more > 0).then(|| format!("{more} more what their answers show")));
            self.verdict.promise += &format!(", if at first {}", self.supposed.join(", "));
        }
    }
}

/// What the entries leave out, without which nothing can be compared.
fn not_told(operations: &[Operation]) -> Option<String> {
    let is_shown = |operation: &&Operation| operation.action.shows_value() && operation.is_done();
    let shown = || operations.iter().filter(is_shown);
    if let Some(first) = shown().next().filter(|_| shown().all(|operation| operation.answer().is_none())) {
        let entry = first.entry;
        return Some(format!(
            "no response has a `value` with the result of the read (invoked in entry {entry})"
        ));
    }
    let without = |operation: &&Operation| operation.action.has_arguments() && operation.asked.is_none();
    if let Some(Operation { entry, .. }) = operations.iter().find(without) {
        return Some(format!("entry {entry} has no `value` to write"));
    }
    let compares = |operation: &Operation| {
        operation.is_done() && !matches!(operation.action, Action::Write | Action::Add | Action::Enqueue)
    };
    (!operations.iter().any(compares)).then(|| "nothing was read, so nothing could be checked".into())
}
