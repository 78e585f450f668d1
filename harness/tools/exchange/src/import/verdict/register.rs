//! Checks that registers and locks are linearizable: a single order of all operations must explain the responses.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_run::safety::search::Effect;

use super::timeline::{Order, Refused, Timeline, Touch};
use super::{Action, Judge, NIL, OTHERWISE, Operation, Outcome, Value, Values, Violation};

impl Judge {
    fn find(&mut self, name: &str, order: Order, operations: &[Operation]) {
        self.has_compared = true;
        match order {
            Order::Explained => {}
            Order::Undecided => {
                self.leave(format!(
                    "{name}: there are too many concurrent operations to search all their orders"
                ));
            }
            Order::Broken(violation) => {
                let why = format!("{name} is not linearizable: {}", violation.why);
                self.refute(Violation { why, ..violation }, operations);
            }
        }
    }
}

pub(super) fn check_register(judge: &mut Judge, name: &str, operations: &[Operation]) {
    let touch_of = |operation| touch(operation, &judge.values).map(|touch| Some((operation, touch?)));
    let touches: Result<Vec<(&Operation, Touch)>, String> =
        operations.iter().filter_map(|operation| touch_of(operation).transpose()).collect();
    let mut touches = match touches {
        Ok(touches) => touches,
        Err(why) => return judge.leave(format!("{name}: {why}")),
    };
    if is_read_otherwise(&touches, &judge.values) {
        return judge.leave(format!("{name}: {OTHERWISE}"));
    }
    let refused: Refused = operations
        .iter()
        .filter(|operation| operation.outcome == Outcome::Refused && operation.action == Action::Write)
        .filter_map(|operation| Some((operation.asked?, operation)))
        .collect();
    let explain = |touches| explain(touches, judge.initial, &refused, &judge.values);
    let (order, initial) = explain(touches.clone());
    // A missing `value` is ambiguous: some programs omit empty fields, and others use another field name.
    let is_told = |operation: &Operation| operation.action != Action::Read || operation.answer().is_some();
    let untold =
        touches.iter().find(|(operation, _)| !is_told(operation)).map(|(operation, _)| operation.entry);
    if let (Order::Broken(_), Some(entry)) = (&order, untold) {
        touches.retain(|(operation, _)| is_told(operation));
        if matches!(explain(touches).0, Order::Explained) {
            return judge.leave(format!(
                "{name}: the answer to the read of {entry} has no `value`, and is wrong if that means an empty register"
            ));
        }
    }
    if judge.initial.is_none() && initial != NIL && matches!(order, Order::Explained) {
        let supposed = format!("{name} held {}", judge.values.name(initial));
        judge.supposed.push(supposed);
    }
    judge.find(name, order, operations);
}

/// Returns whether only lists or maps were read although only scalars were written, or the other way round.
fn is_read_otherwise(touches: &[(&Operation, Touch)], values: &Values) -> bool {
    let has_parts = |value: Value| (value != NIL).then(|| values.has_parts(value));
    let written: BTreeSet<bool> =
        touches.iter().filter_map(|(_, touch)| has_parts(touch.written()?)).collect();
    let read = touches.iter().filter(|(operation, _)| operation.action == Action::Read);
    let read: BTreeSet<bool> = read.filter_map(|(_, touch)| has_parts(touch.seen()?)).collect();
    !written.is_empty() && !read.is_empty() && written.is_disjoint(&read)
}

/// Searches for a valid order, and returns the result with the register's initial value. If the user gave no initial
/// value, any value that explains the responses is accepted.
fn explain(
    touches: Vec<(&Operation, Touch)>,
    initial: Option<Value>,
    refused: &Refused,
    values: &Values,
) -> (Order, Value) {
    let (first, others) = match initial {
        Some(known) => (known, Vec::new()),
        None => initial_values(&touches, refused),
    };
    let timeline = Timeline::new(touches);
    let order = timeline.explain(first, refused, values);
    let explains = |other: &Value| matches!(timeline.explain(*other, refused, values), Order::Explained);
    match others.into_iter().find(|other| !matches!(order, Order::Explained) && explains(other)) {
        Some(other) => (Order::Explained, other),
        None => (order, first),
    }
}

/// Returns an operation's access to the register, or `None` for a failed operation or a read with an unknown outcome.
fn touch(operation: &Operation, values: &Values) -> Result<Option<Touch>, String> {
    Ok(Some(match (operation.outcome, operation.action) {
        (Outcome::Refused, _) | (Outcome::Unknown, Action::Read) => return Ok(None),
        (Outcome::Done(value), Action::Read) => Touch::Read(value.unwrap_or(NIL)),
        (_, Action::Compare) => {
            let asked = operation.asked.unwrap_or(NIL);
            let (old, new) = match values.list(asked) {
                Some(&[old, new]) => (Some(old), Some(new)),
                _ => (
                    values.field(asked, &["old", "expected", "from"]),
                    values.field(asked, &["new", "value", "to"]),
                ),
            };
            let (Some(old), Some(new)) = (old, new) else {
                let entry = operation.entry;
                return Err(format!(
                    "the value of a compare-and-set has to be [old, new], and in {entry} it is not"
                ));
            };
            Touch::Compare(old, new)
        }
        _ => Touch::Write(operation.asked.unwrap_or(NIL)),
    }))
}

/// Returns the candidates for the register's initial value: the most likely one, and others to try if it does not
/// explain the responses.
fn initial_values(touches: &[(&Operation, Touch)], refused: &Refused) -> (Value, Vec<Value>) {
    // For each value, the moment of the first attempt to write it.
    let mut tried: BTreeMap<Value, usize> = BTreeMap::new();
    let written = touches.iter().filter_map(|(operation, touch)| Some((touch.written()?, operation.began)));
    for (value, began) in written.chain(refused.iter().map(|(value, operation)| (*value, operation.began))) {
        let first = tried.entry(value).or_insert(began);
        *first = (*first).min(began);
    }
    let mut seen: Vec<(usize, usize, Value)> = touches
        .iter()
        .filter_map(|(operation, touch)| Some((operation.ended?, operation.began, touch.seen()?)))
        .collect();
    seen.sort_unstable();
    // Once a write has completed, the initial value can no longer be read.
    let replaced = touches.iter().filter(|(_, touch)| touch.written().is_some());
    let replaced = replaced.filter_map(|(operation, _)| operation.ended).min().unwrap_or(usize::MAX);
    seen.retain(|(_, began, _)| *began < replaced);
    let is_first =
        |(ended, _, value): &&(usize, usize, Value)| tried.get(value).is_none_or(|began| began > ended);
    if let Some((.., value)) = seen.iter().find(is_first) {
        return (*value, Vec::new());
    }
    let others = seen.into_iter().map(|(.., value)| value);
    let mut others: Vec<Value> =
        others.filter(|value| *value != NIL && !refused.contains_key(value)).collect();
    others.sort_unstable();
    others.dedup();
    (NIL, others)
}

/// Checks a lock as a register with one value for "free" and another for "held". It does not check that the process
/// that releases the lock is its holder.
pub(super) fn check_lock(judge: &mut Judge, name: &str, operations: &[Operation]) {
    let changes = operations.iter().filter(|operation| operation.outcome != Outcome::Refused);
    let is_acquire = |operation: &Operation| match operation.action {
        Action::Acquire => Some(true),
        Action::Release => Some(false),
        _ => None,
    };
    let timeline = Timeline::new(changes.filter_map(|one| Some((one, is_acquire(one)?))).collect());
    // The search assumes that a register initially holds 0.
    let search = |free: u64, held: u64| {
        let effect = |acquires: bool| {
            if acquires { Effect::CompareAndSet(free, held) } else { Effect::CompareAndSet(held, free) }
        };
        let effects: Vec<Effect> =
            timeline.operations.iter().map(|(_, acquires)| effect(*acquires)).collect();
        timeline.search(&effects, &judge.values)
    };
    let mut order = search(0, 1);
    if matches!(order, Order::Broken(_)) && matches!(search(1, 0), Order::Explained) {
        order = Order::Explained;
        judge.supposed.push(format!("{name} was held"));
    }
    judge.find(name, order, operations);
}
