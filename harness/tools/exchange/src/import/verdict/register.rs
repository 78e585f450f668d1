//! Registers and locks: whether one order of all operations explains the answers.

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
    // Some programs leave out fields that hold nothing, and others call them otherwise.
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

/// Whether reads returned nothing but lists or maps where others were written, or the other way round.
fn is_read_otherwise(touches: &[(&Operation, Touch)], values: &Values) -> bool {
    let has_parts = |value: Value| (value != NIL).then(|| values.has_parts(value));
    let written: BTreeSet<bool> =
        touches.iter().filter_map(|(_, touch)| has_parts(touch.written()?)).collect();
    let read = touches.iter().filter(|(operation, _)| operation.action == Action::Read);
    let read: BTreeSet<bool> = read.filter_map(|(_, touch)| has_parts(touch.seen()?)).collect();
    !written.is_empty() && !read.is_empty() && written.is_disjoint(&read)
}

/// Looks for an order, and for what the register held at first. Where the person does not say that, anything is right that
/// explains the answers.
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

/// What an operation did or saw; none if that is nothing, or not known.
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

/// What the register may have held at first: the most likely value, and others to try if that explains nothing.
fn initial_values(touches: &[(&Operation, Touch)], refused: &Refused) -> (Value, Vec<Value>) {
    // By value, when someone tried to write it for the first time.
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
    // Once a write has its answer, the first value is gone.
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

/// A lock is a register that holds one number while it is free, and another while it is not. Who releases it is not compared with
/// who has it.
pub(super) fn check_lock(judge: &mut Judge, name: &str, operations: &[Operation]) {
    let changes = operations.iter().filter(|operation| operation.outcome != Outcome::Refused);
    let is_acquire = |operation: &Operation| match operation.action {
        Action::Acquire => Some(true),
        Action::Release => Some(false),
        _ => None,
    };
    let timeline = Timeline::new(changes.filter_map(|one| Some((one, is_acquire(one)?))).collect());
    // Registers hold 0 at first.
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
