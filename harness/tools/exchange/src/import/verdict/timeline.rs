//! Orders the operations on a register or lock by time, and describes the violation if no order explains them.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_run::safety::linearizable::{Broken, Register};
use consensus_bench_run::safety::search::{Effect, Found, Moment, search};

use super::{Action, NIL, Operation, Place, Value, Values, Violation};

/// An access to a register: the value that an operation read or wrote.
#[derive(Clone, Copy)]
pub(super) enum Touch {
    Read(Value),
    Write(Value),
    /// A compare-and-set that found the first value and wrote the second.
    Compare(Value, Value),
}

impl Touch {
    pub(super) fn seen(self) -> Option<Value> {
        match self {
            Touch::Read(value) | Touch::Compare(value, _) => Some(value),
            Touch::Write(_) => None,
        }
    }

    pub(super) fn written(self) -> Option<Value> {
        match self {
            Touch::Write(value) | Touch::Compare(_, value) => Some(value),
            Touch::Read(_) => None,
        }
    }

    /// Converts the access to an effect on numbered values, where 0 is the register's initial value.
    fn effect(self, initial: Value) -> Effect {
        let number = |value: Value| if value == initial { 0 } else { value.number() + 1 };
        match self {
            Touch::Read(value) => Effect::Read(number(value)),
            Touch::Write(value) => Effect::Write(number(value)),
            Touch::Compare(old, new) => Effect::CompareAndSet(number(old), number(new)),
        }
    }
}

/// The writes that failed, by value.
pub(super) type Refused<'a> = BTreeMap<Value, &'a Operation>;

/// The operations that may have accessed the object, with their invocations and completions ordered by time.
pub(super) struct Timeline<'a, T> {
    pub(super) operations: Vec<(&'a Operation, T)>,
    moments: Vec<(usize, Moment)>,
}

impl<'a, T: Copy> Timeline<'a, T> {
    pub(super) fn new(operations: Vec<(&'a Operation, T)>) -> Timeline<'a, T> {
        let mut moments = Vec::with_capacity(2 * operations.len());
        for (index, (operation, _)) in operations.iter().enumerate() {
            moments.push((operation.began, Moment::Begins(index)));
            moments.extend(operation.ended.map(|ended| (ended, Moment::Ends(index))));
        }
        moments.sort_unstable_by_key(|(at, _)| *at);
        Timeline { operations, moments }
    }

    /// Searches for a linearization of all operations.
    pub(super) fn search(&self, effects: &[Effect], values: &Values) -> Order {
        match search(effects, &self.moments.iter().map(|(_, moment)| *moment).collect::<Vec<_>>()) {
            Found::Linearizable => Order::Explained,
            Found::Undecided => Order::Undecided,
            Found::Broken(operation) => {
                let operation = self.operations[operation].0;
                let shown =
                    if operation.action == Action::Read { operation.answer() } else { operation.asked };
                let shown = shown.filter(|value| *value != NIL || operation.action == Action::Read);
                let shown = shown.map(|value| format!(" {}", values.name(value))).unwrap_or_default();
                let (what, entry) = (values.name(operation.what), operation.entry);
                let why = format!("no order explains the answer to `{what}{shown}`, invoked in {entry}");
                Order::Broken(Violation { why, named: vec![entry], around: self.around(operation) })
            }
        }
    }

    /// Returns the context of an operation: the last changes that completed before it began, and the latest operations
    /// that overlap it.
    fn around(&self, operation: &Operation) -> Vec<Place> {
        const BEFORE: usize = 3;
        const BESIDE: usize = 12;
        let latest_first = || self.operations.iter().rev().map(|(other, _)| *other);
        let is_before = |other: &&Operation| other.ended.is_some_and(|ended| ended < operation.began);
        let before =
            latest_first().filter(is_before).filter(|other| other.action != Action::Read).take(BEFORE);
        let last = latest_first().filter(is_before).take(1);
        let beside = latest_first().filter(|other| !is_before(other) && Some(other.began) < operation.ended);
        before.chain(last).chain(beside.take(BESIDE)).map(|other| other.entry).collect()
    }
}

/// The result of the search for an order of the operations that explains their responses.
pub(super) enum Order {
    Explained,
    Undecided,
    /// No order explains the responses, as this violation shows.
    Broken(Violation),
}

impl Timeline<'_, Touch> {
    pub(super) fn explain(&self, initial: Value, refused: &Refused, values: &Values) -> Order {
        let effects: Vec<Effect> = self.operations.iter().map(|(_, touch)| touch.effect(initial)).collect();
        if !each_writes_its_own(&effects) {
            return self.search(&effects, values);
        }
        match self.explain_by_values(&effects) {
            None => Order::Explained,
            Some(Broken::NoSuchValue { value }) => {
                Order::Broken(self.unwritten(&effects, value, refused, values))
            }
            Some(Broken::BothBeforeEachOther { values: both }) => {
                let name = |one: u64| values.name(self.value(&effects, one).unwrap_or(initial));
                let what = match both {
                    [0, other] | [other, 0] => {
                        format!("{} came back, which it held before {}", name(0), name(other))
                    }
                    [one, other] => format!("{} and {} each replaced the other", name(one), name(other)),
                };
                let entries: BTreeSet<Place> =
                    both.iter().flat_map(|one| self.ends(&effects, *one)).flatten().collect();
                let places = Vec::from_iter(entries.iter().map(Place::to_string)).join(", ");
                Order::Broken(Violation::new(
                    format!("{what}, as the operations invoked in {places} show"),
                    entries,
                ))
            }
        }
    }

    fn explain_by_values(&self, effects: &[Effect]) -> Option<Broken> {
        let mut register = Register::default();
        let mut began = vec![0; effects.len()];
        for &(at, moment) in &self.moments {
            let at = at as u64;
            match moment {
                Moment::Begins(one) => {
                    began[one] = at;
                    if let Effect::Write(value) = effects[one] {
                        register.write_invoked(value, at);
                    }
                }
                Moment::Ends(one) => match effects[one] {
                    Effect::Read(value) => register.read_answered(value, began[one], at),
                    Effect::Write(value) => register.write_answered(value, began[one], at),
                    Effect::CompareAndSet(..) => {}
                },
            }
        }
        register.check()
    }

    /// Returns the operations that read or write `value`.
    fn of<'a>(&'a self, effects: &'a [Effect], value: u64) -> impl Iterator<Item = (&'a Operation, Touch)> {
        let is_its =
            move |effect: &Effect| matches!(effect, Effect::Read(one) | Effect::Write(one) if *one == value);
        let operations = self.operations.iter().zip(effects);
        operations
            .filter(move |(_, effect)| is_its(effect))
            .map(|((operation, touch), _)| (*operation, *touch))
    }

    fn value(&self, effects: &[Effect], number: u64) -> Option<Value> {
        self.of(effects, number).find_map(|(_, touch)| touch.seen().or(touch.written()))
    }

    /// Returns the locations of two operations on `value`: the first to complete and the last to begin.
    fn ends(&self, effects: &[Effect], value: u64) -> [Option<Place>; 2] {
        let ended = self.of(effects, value).filter(|(operation, _)| operation.ended.is_some());
        let first = ended.min_by_key(|(operation, _)| operation.ended);
        let last = self.of(effects, value).max_by_key(|(operation, _)| operation.began);
        [first, last].map(|one| one.map(|(operation, _)| operation.entry))
    }

    /// Describes the violation of a read that returned a value before it was written.
    fn unwritten(&self, effects: &[Effect], value: u64, refused: &Refused, values: &Values) -> Violation {
        let reads = self.of(effects, value).filter(|(_, touch)| touch.seen().is_some());
        let Some((read, touch)) = reads.min_by_key(|(operation, _)| operation.ended) else {
            return Violation::new("a read returned a value that was never written".into(), []);
        };
        let value = touch.seen().unwrap_or(NIL);
        let written = self.operations.iter().find(|(_, touch)| touch.written() == Some(value));
        let (why, write) = match (written, refused.get(&value)) {
            (Some((write, _)), _) => {
                (format!("which was not yet written ({})", write.entry), Some(write.entry))
            }
            (_, Some(write)) => (format!("whose write was refused ({})", write.entry), Some(write.entry)),
            _ => ("which was never written".into(), None),
        };
        let why = format!("the read invoked in {} returned {}, {why}", read.entry, values.name(value));
        Violation { around: self.around(read), ..Violation::new(why, write.into_iter().chain([read.entry])) }
    }
}

/// Returns whether every write has a unique value and there is no compare-and-set, so that each read identifies its
/// write.
fn each_writes_its_own(effects: &[Effect]) -> bool {
    let mut written = BTreeSet::from([0]);
    effects.iter().all(|effect| match effect {
        Effect::Read(_) => true,
        Effect::Write(value) => written.insert(*value),
        Effect::CompareAndSet(..) => false,
    })
}
