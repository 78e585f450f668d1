//! Orders the operations on a register or lock by time, and describes the violation if no order explains them.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_run::safety::linearizable::{NotLinearizable, Register};
use consensus_bench_run::safety::search::{Found, HistoryEvent, OperationEffect, search};

use super::{Location, NIL, Operation, OperationKind, UnexplainedResult, ValueId, Values};

/// An access to a register: the value that an operation read or wrote.
#[derive(Clone, Copy)]
pub(super) enum RegisterAccess {
    Read(ValueId),
    Write(ValueId),
    /// A compare-and-set that found the first value and wrote the second.
    Compare(ValueId, ValueId),
}

impl RegisterAccess {
    pub(super) fn value_read(self) -> Option<ValueId> {
        match self {
            RegisterAccess::Read(value) | RegisterAccess::Compare(value, _) => Some(value),
            RegisterAccess::Write(_) => None,
        }
    }

    pub(super) fn value_written(self) -> Option<ValueId> {
        match self {
            RegisterAccess::Write(value) | RegisterAccess::Compare(_, value) => Some(value),
            RegisterAccess::Read(_) => None,
        }
    }

    /// Converts the access to an effect on numbered values, where 0 is the register's initial value.
    fn to_effect(self, initial: ValueId) -> OperationEffect {
        let number = |value: ValueId| if value == initial { 0 } else { value.number() + 1 };
        match self {
            RegisterAccess::Read(value) => OperationEffect::Read(number(value)),
            RegisterAccess::Write(value) => OperationEffect::Write(number(value)),
            RegisterAccess::Compare(old, new) => OperationEffect::CompareAndSet(number(old), number(new)),
        }
    }
}

/// The writes that failed, by value.
pub(super) type RefusedWrites<'a> = BTreeMap<ValueId, &'a Operation>;

/// The operations that may have accessed the object, with their invocations and completions ordered by time.
pub(super) struct AccessHistory<'a, T> {
    pub(super) operations: Vec<(&'a Operation, T)>,
    moments: Vec<(usize, HistoryEvent)>,
}

impl<'a, T: Copy> AccessHistory<'a, T> {
    pub(super) fn new(operations: Vec<(&'a Operation, T)>) -> AccessHistory<'a, T> {
        let mut moments = Vec::with_capacity(2 * operations.len());
        for (index, (operation, _)) in operations.iter().enumerate() {
            moments.push((operation.began, HistoryEvent::Begins(index)));
            moments.extend(operation.ended.map(|ended| (ended, HistoryEvent::Ends(index))));
        }
        moments.sort_unstable_by_key(|(at, _)| *at);
        AccessHistory { operations, moments }
    }

    /// Searches for a linearization of all operations.
    pub(super) fn search(&self, effects: &[OperationEffect], values: &Values) -> SearchOutcome {
        match search(effects, &self.moments.iter().map(|(_, moment)| *moment).collect::<Vec<_>>()) {
            Found::Linearizable => SearchOutcome::Linearizable,
            Found::Undecided => SearchOutcome::Undecided,
            Found::Broken(operation) => {
                let operation = self.operations[operation].0;
                let shown = if operation.action == OperationKind::Read {
                    operation.answer()
                } else {
                    operation.argument
                };
                let shown = shown.filter(|value| *value != NIL || operation.action == OperationKind::Read);
                let shown = shown.map(|value| format!(" {}", values.format(value))).unwrap_or_default();
                let what = values.format(operation.what);
                let location = operation.location;
                let reason = format!(
                    "no operation order explains the result of `{what}{shown}`, invoked in {location}"
                );
                SearchOutcome::Violated(UnexplainedResult {
                    reason,
                    named: vec![location],
                    context: self.context(operation),
                })
            }
        }
    }

    /// Returns the context of an operation: the last changes that completed before it began, and the latest operations
    /// that overlap it.
    fn context(&self, operation: &Operation) -> Vec<Location> {
        const MAX_EARLIER: usize = 3;
        const MAX_CONCURRENT: usize = 12;
        let latest_first = || self.operations.iter().rev().map(|(other, _)| *other);
        let is_before = |other: &&Operation| other.ended.is_some_and(|ended| ended < operation.began);
        let before = latest_first()
            .filter(is_before)
            .filter(|other| other.action != OperationKind::Read)
            .take(MAX_EARLIER);
        let last = latest_first().filter(is_before).take(1);
        let beside = latest_first().filter(|other| !is_before(other) && Some(other.began) < operation.ended);
        before.chain(last).chain(beside.take(MAX_CONCURRENT)).map(|other| other.location).collect()
    }
}

/// The result of the search for an order of the operations that explains their responses.
pub(super) enum SearchOutcome {
    Linearizable,
    Undecided,
    /// No order explains the responses, as this violation shows.
    Violated(UnexplainedResult),
}

impl AccessHistory<'_, RegisterAccess> {
    pub(super) fn linearize(
        &self,
        initial: ValueId,
        refused: &RefusedWrites,
        values: &Values,
    ) -> SearchOutcome {
        let effects: Vec<OperationEffect> =
            self.operations.iter().map(|(_, access)| access.to_effect(initial)).collect();
        if !has_unique_writes(&effects) {
            return self.search(&effects, values);
        }
        match self.check_unique_writes(&effects) {
            None => SearchOutcome::Linearizable,
            Some(NotLinearizable::NoSuchValue { value }) => {
                SearchOutcome::Violated(self.unwritten_read_violation(&effects, value, refused, values))
            }
            Some(NotLinearizable::BothBeforeEachOther { values: both }) => {
                let name = |one: u64| values.format(self.value_for_number(&effects, one).unwrap_or(initial));
                let what = match both {
                    [0, other] | [other, 0] => {
                        format!("the initial value ({}) reappeared after {}", name(0), name(other))
                    }
                    [one, other] => format!("{} and {} each replaced the other", name(one), name(other)),
                };
                let entries: BTreeSet<Location> =
                    both.iter().flat_map(|one| self.first_and_last(&effects, *one)).flatten().collect();
                let locations = entries.iter().map(Location::to_string).collect::<Vec<_>>().join(", ");
                SearchOutcome::Violated(UnexplainedResult::new(
                    format!("{what}, as the operations invoked in {locations} show"),
                    entries,
                ))
            }
        }
    }

    fn check_unique_writes(&self, effects: &[OperationEffect]) -> Option<NotLinearizable> {
        let mut register = Register::default();
        let mut began = vec![0; effects.len()];
        for &(at, moment) in &self.moments {
            let at = at as u64;
            match moment {
                HistoryEvent::Begins(one) => {
                    began[one] = at;
                    if let OperationEffect::Write(value) = effects[one] {
                        register.write_invoked(value, at);
                    }
                }
                HistoryEvent::Ends(one) => match effects[one] {
                    OperationEffect::Read(value) => register.read_answered(value, began[one], at),
                    OperationEffect::Write(value) => register.write_answered(value, began[one], at),
                    OperationEffect::CompareAndSet(..) => {}
                },
            }
        }
        register.check()
    }

    /// Returns the operations that read or write `value`.
    fn accesses_to<'a>(
        &'a self,
        effects: &'a [OperationEffect],
        value: u64,
    ) -> impl Iterator<Item = (&'a Operation, RegisterAccess)> {
        let is_its = move |effect: &OperationEffect| matches!(effect, OperationEffect::Read(one) | OperationEffect::Write(one) if *one == value);
        let operations = self.operations.iter().zip(effects);
        operations
            .filter(move |(_, effect)| is_its(effect))
            .map(|((operation, access), _)| (*operation, *access))
    }

    fn value_for_number(&self, effects: &[OperationEffect], number: u64) -> Option<ValueId> {
        self.accesses_to(effects, number)
            .find_map(|(_, access)| access.value_read().or(access.value_written()))
    }

    /// Returns the locations of two operations on `value`: the first to complete and the last to begin.
    fn first_and_last(&self, effects: &[OperationEffect], value: u64) -> [Option<Location>; 2] {
        let ended = self.accesses_to(effects, value).filter(|(operation, _)| operation.ended.is_some());
        let first = ended.min_by_key(|(operation, _)| operation.ended);
        let last = self.accesses_to(effects, value).max_by_key(|(operation, _)| operation.began);
        [first, last].map(|one| one.map(|(operation, _)| operation.location))
    }

    /// Describes the violation of a read that returned a value before it was written.
    fn unwritten_read_violation(
        &self,
        effects: &[OperationEffect],
        value: u64,
        refused: &RefusedWrites,
        values: &Values,
    ) -> UnexplainedResult {
        let reads = self.accesses_to(effects, value).filter(|(_, access)| access.value_read().is_some());
        let Some((read, access)) = reads.min_by_key(|(operation, _)| operation.ended) else {
            return UnexplainedResult::new("a read returned a value that was never written".into(), []);
        };
        let value = access.value_read().unwrap_or(NIL);
        let written = self.operations.iter().find(|(_, access)| access.value_written() == Some(value));
        let (reason, write) = match (written, refused.get(&value)) {
            (Some((write, _)), _) => {
                (format!("which was not yet written ({})", write.location), Some(write.location))
            }
            (_, Some(write)) => {
                (format!("whose write was refused ({})", write.location), Some(write.location))
            }
            _ => ("which was never written".into(), None),
        };
        let reason =
            format!("the read invoked in {} returned {}, {reason}", read.location, values.format(value));
        UnexplainedResult {
            context: self.context(read),
            ..UnexplainedResult::new(reason, write.into_iter().chain([read.location]))
        }
    }
}

/// Returns whether every write has a unique value and there is no compare-and-set, so that each read identifies its
/// write.
fn has_unique_writes(effects: &[OperationEffect]) -> bool {
    let mut written = BTreeSet::from([0]);
    effects.iter().all(|effect| match effect {
        OperationEffect::Read(_) => true,
        OperationEffect::Write(value) => written.insert(*value),
        OperationEffect::CompareAndSet(..) => false,
    })
}
