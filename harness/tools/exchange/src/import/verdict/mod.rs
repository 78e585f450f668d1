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
use super::finding::{Finding, Shown};
use super::notation::Entries;
use super::operation::{Action, Operation, Outcome};
use super::place::Place;
use super::text::MOST_TOLD;
use super::values::{NIL, Value, Values};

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
struct Object {
    name: &'static str,
    promise: &'static str,
    /// The actions that modify the object. Reads are allowed on every object.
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
    Object { name: "set", promise: NOTHING_LOST, changes: &[Action::Add], check: set::check },
    Object {
        name: "queue",
        promise: NOTHING_LOST,
        changes: &[Action::Enqueue, Action::Dequeue, Action::Drain],
        check: queue::check,
    },
];

/// A counter has the same operations as a set, but its reads return numbers.
const COUNTER: Object = Object {
    name: "counter",
    promise: "within the bounds of the acknowledged and the attempted additions",
    changes: &[Action::Add],
    check: counter::check,
};

/// A result that no order of the operations explains.
struct Violation {
    why: String,
    /// The operations that demonstrate the violation.
    named: Vec<Place>,
    /// Other operations that are shown as context.
    around: Vec<Place>,
}

impl Violation {
    fn new(why: String, named: impl IntoIterator<Item = Place>) -> Violation {
        Violation { why, named: named.into_iter().collect(), around: Vec::new() }
    }
}

/// The state of a safety check in progress.
struct Judge {
    values: Values,
    /// The initial value of the objects, if the user gave one.
    initial: Option<Value>,
    /// The initial values that had to be assumed to explain the responses.
    supposed: Vec<String>,
    /// Whether any response was actually checked against other operations.
    has_compared: bool,
    /// Reads that missed an acknowledged addition without showing a loss.
    stale: Vec<Place>,
    /// The number of acknowledged additions that began after the last read.
    unread: usize,
    verdict: Verdict,
    findings: Vec<Finding>,
}

/// The reason given for skipping a check when the values read have nothing in common with the values written.
const OTHERWISE: &str = "reads and writes use different notations for their values";

/// The maximum number of assumed initial values that a verdict lists.
const MOST_SUPPOSED: usize = 3;

/// Checks the operations, if they fit a known kind of object. Also returns `values`, for reuse in another check.
pub(super) fn judge(
    operations: Vec<Operation>,
    options: &Options,
    mut values: Values,
) -> (Verdict, Vec<Finding>, Values) {
    let initial = options.initial.as_deref().map(|text| match Entries::of_edn(text).value() {
        Some(Ok(form)) => values.add(&form),
        _ => values.add_text(text),
    });
    let done = operations.iter().filter(|operation| operation.is_done()).count() as u64;
    let verdict = Verdict { operations: done, ..Verdict::default() };
    let mut judge = Judge {
        values,
        initial,
        supposed: Vec::new(),
        has_compared: false,
        stale: Vec::new(),
        unread: 0,
        verdict,
        findings: Vec::new(),
    };
    if done == 0 {
        judge.leave("the answers: no operation succeeded");
    } else if operations.iter().all(|operation| operation.action == Action::Transact) {
        transactions::check(&mut judge, &operations, options.known.promise);
    } else {
        judge.objects(operations);
    }
    (judge.verdict, judge.findings, judge.values)
}

impl Judge {
    /// Records that something was not checked, and why.
    fn leave(&mut self, what_and_why: impl Into<String>) {
        self.verdict.undecided.push(what_and_why.into());
    }

    /// Records a violation among these operations.
    fn refute(&mut self, Violation { why, named, around }: Violation, operations: &[Operation]) {
        /// The maximum number of operations in a finding. A cycle of transactions may be longer.
        const MOST_SHOWN: usize = 40;
        if self.findings.len() < MOST_TOLD {
            let wanted = BTreeSet::from_iter(named.iter().chain(&around).take(MOST_SHOWN));
            let shown = operations.iter().filter(|operation| wanted.contains(&operation.entry));
            let shown = shown.map(|one| Shown::of(one, named.contains(&one.entry), &self.values));
            self.findings.push(Finding::new(&why, shown.collect()));
        }
        self.verdict.violations.push(why);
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
            Some(read) => self.leave(format!(
                "{name}: the final read in {} did not succeed, so {unread} of {all} acknowledged additions were never read",
                read.entry
            )),
            None if 2 * unread > all => {
                self.leave(format!("{name}: {unread} of {all} acknowledged additions came after the last read"));
            }
            None => self.unread += unread,
        }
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
                "the operations {}: the checker supports only operations on registers, locks, sets, counters, queues, and transactions that append to lists",
                names.into_iter().collect::<Vec<_>>().join(", ")
            ));
        };
        let not_told = not_told(&operations);
        let keys = keys::by_key(operations, &mut self.values);
        let mut answers =
            keys.values().flatten().filter(|one| one.action == Action::Read).filter_map(Operation::answer);
        let counts = object.changes == COUNTER.changes
            && answers.find(|answer| *answer != NIL).is_some_and(|answer| !self.values.has_parts(answer));
        let object = if counts { &COUNTER } else { object };
        (self.verdict.checked, self.verdict.promise) = (object.name.into(), object.promise.into());
        if let Some(why) = not_told {
            return self.leave(format!("the {}: {why}", object.name));
        }
        self.verdict.keys = keys.len() as u64;
        for (key, operations) in &keys {
            let name = match key {
                Some(key) => format!("{} {}", object.name, self.values.name(*key)),
                None => format!("the {}", object.name),
            };
            (object.check)(self, &name, operations);
        }
        if !self.has_compared && self.verdict.undecided.is_empty() {
            self.leave(format!("the {}: no element was added before a read, and none was read", object.name));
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
        if !self.supposed.is_empty() {
            let more = self.supposed.len().saturating_sub(MOST_SUPPOSED);
            self.supposed.truncate(MOST_SUPPOSED);
            self.supposed.extend((more > 0).then(|| format!("{more} more what their answers show")));
            self.verdict.promise += &format!(", if at first {}", self.supposed.join(", "));
        }
    }
}

/// Returns the reason why the operations cannot be checked, if they lack the necessary values or reads.
fn not_told(operations: &[Operation]) -> Option<String> {
    let is_shown = |operation: &&Operation| operation.action.shows_value() && operation.is_done();
    let shown = || operations.iter().filter(is_shown);
    if let Some(first) = shown().next().filter(|_| shown().all(|operation| operation.answer().is_none())) {
        let entry = first.entry;
        return Some(format!("no response has a `value` with the result of the read (invoked in {entry})"));
    }
    let without = |operation: &&Operation| operation.action.has_arguments() && operation.asked.is_none();
    if let Some(Operation { entry, .. }) = operations.iter().find(without) {
        return Some(format!("{entry} has no `value` to write"));
    }
    let compares = |operation: &Operation| {
        operation.is_done() && !matches!(operation.action, Action::Write | Action::Add | Action::Enqueue)
    };
    (!operations.iter().any(compares)).then(|| "nothing was read, so nothing could be checked".into())
}
