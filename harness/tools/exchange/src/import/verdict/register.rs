//! Checks that registers and locks are linearizable: a single order of all operations must explain the responses.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_run::safety::search::OperationEffect;

use super::timeline::{AccessHistory, RefusedWrites, RegisterAccess, SearchOutcome};
use super::{
    HistoryChecker, NIL, NOTATION_MISMATCH, Operation, OperationKind, OperationOutcome, UnexplainedResult,
    ValueId, Values,
};

/// The maximum number of initial values that are tried. Each takes a pass over the history.
const MAX_INITIAL_VALUES: usize = 128;

impl HistoryChecker {
    fn record_outcome(&mut self, name: &str, order: SearchOutcome, operations: &[Operation]) {
        self.has_compared = true;
        match order {
            SearchOutcome::Linearizable => {}
            SearchOutcome::Undecided => {
                self.mark_unchecked(format!(
                    "{name}: there are too many concurrent operations to search all their orders"
                ));
            }
            SearchOutcome::Violated(violation) => {
                let reason = format!("{name} is not linearizable: {}", violation.reason);
                self.record_violation(UnexplainedResult { reason, ..violation }, operations);
            }
        }
    }
}

pub(super) fn check_register(checker: &mut HistoryChecker, name: &str, operations: &[Operation]) {
    let access_of = |operation| access(operation, &checker.values).map(|access| Some((operation, access?)));
    let accesses: Result<Vec<(&Operation, RegisterAccess)>, String> =
        operations.iter().filter_map(|operation| access_of(operation).transpose()).collect();
    let mut accesses = match accesses {
        Ok(accesses) => accesses,
        Err(reason) => return checker.mark_unchecked(format!("{name}: {reason}")),
    };
    if has_notation_mismatch(&accesses, &checker.values) {
        return checker.mark_unchecked(format!("{name}: {NOTATION_MISMATCH}"));
    }
    // The first write of a value is inserted last, so it is the one that is kept.
    let refused: RefusedWrites = operations
        .iter()
        .rev()
        .filter(|operation| {
            operation.outcome == OperationOutcome::Refused && operation.action == OperationKind::Write
        })
        .filter_map(|operation| Some((operation.argument?, operation)))
        .collect();
    let linearize = |accesses| linearize(accesses, checker.initial, &refused, &checker.values);
    let (order, initial) = linearize(accesses.clone());
    // A missing `value` is ambiguous: some programs omit empty fields, and others use another field name.
    let is_told =
        |operation: &Operation| operation.action != OperationKind::Read || operation.answer().is_some();
    let untold =
        accesses.iter().find(|(operation, _)| !is_told(operation)).map(|(operation, _)| operation.location);
    if let (SearchOutcome::Violated(_), Some(location)) = (&order, untold) {
        accesses.retain(|(operation, _)| is_told(operation));
        if !matches!(linearize(accesses).0, SearchOutcome::Violated(_)) {
            return checker.mark_unchecked(format!(
                "{name}: the read in {location} returned no `value`, which is a violation if it means an empty register"
            ));
        }
    }
    if checker.initial.is_none() && initial != NIL && matches!(order, SearchOutcome::Linearizable) {
        checker.note_unknown_start(name, &checker.values.format(initial));
    }
    checker.record_outcome(name, order, operations);
}

/// Returns whether only lists or maps were read although only scalars were written, or the other way round.
fn has_notation_mismatch(accesses: &[(&Operation, RegisterAccess)], values: &Values) -> bool {
    let has_parts = |value: ValueId| (value != NIL).then(|| values.is_collection(value));
    let written: BTreeSet<bool> =
        accesses.iter().filter_map(|(_, access)| has_parts(access.value_written()?)).collect();
    let read = accesses.iter().filter(|(operation, _)| operation.action == OperationKind::Read);
    let read: BTreeSet<bool> = read.filter_map(|(_, access)| has_parts(access.value_read()?)).collect();
    !written.is_empty() && !read.is_empty() && written.is_disjoint(&read)
}

/// Searches for a valid order, and returns the result with the register's initial value. If the user gave no initial
/// value, each of the `initial_value_candidates` is tried.
fn linearize(
    accesses: Vec<(&Operation, RegisterAccess)>,
    initial: Option<ValueId>,
    refused: &RefusedWrites,
    values: &Values,
) -> (SearchOutcome, ValueId) {
    let (first, others) = match initial {
        Some(known) => (known, Vec::new()),
        None => initial_value_candidates(&accesses, refused),
    };
    let timeline = AccessHistory::new(accesses);
    let mut order = timeline.linearize(first, refused, values);
    if matches!(order, SearchOutcome::Linearizable) {
        return (order, first);
    }
    for (index, other) in others.into_iter().enumerate() {
        if index == MAX_INITIAL_VALUES {
            return (SearchOutcome::Undecided, first);
        }
        match timeline.linearize(other, refused, values) {
            SearchOutcome::Linearizable => return (SearchOutcome::Linearizable, other),
            SearchOutcome::Undecided => order = SearchOutcome::Undecided,
            SearchOutcome::Violated(_) => {}
        }
    }
    (order, first)
}

/// Returns an operation's access to the register, or `None` for a failed operation or a read with an unknown outcome.
fn access(operation: &Operation, values: &Values) -> Result<Option<RegisterAccess>, String> {
    Ok(Some(match (operation.outcome, operation.action) {
        (OperationOutcome::Refused, _) | (OperationOutcome::Unknown, OperationKind::Read) => return Ok(None),
        (OperationOutcome::Done(value), OperationKind::Read) => RegisterAccess::Read(value.unwrap_or(NIL)),
        (_, OperationKind::Compare) => {
            let argument = operation.argument.unwrap_or(NIL);
            let (old, new) = match values.as_list(argument) {
                Some(&[old, new]) => (Some(old), Some(new)),
                _ => (
                    values.field(argument, &["old", "expected", "from"]),
                    values.field(argument, &["new", "value", "to"]),
                ),
            };
            let (Some(old), Some(new)) = (old, new) else {
                let location = operation.location;
                return Err(format!(
                    "the value of a compare-and-set has to be [old, new], and in {location} it is not"
                ));
            };
            RegisterAccess::Compare(old, new)
        }
        _ => RegisterAccess::Write(operation.argument.unwrap_or(NIL)),
    }))
}

/// Returns the candidates for the register's initial value: the most likely one, and others to try if it does not
/// explain the responses.
///
/// A value is not a candidate if a failed write of it began before it was first seen, because that write is the more
/// likely source.
fn initial_value_candidates(
    accesses: &[(&Operation, RegisterAccess)],
    refused: &RefusedWrites,
) -> (ValueId, Vec<ValueId>) {
    // For each value, the first response that shows it, and the first invocation that may have written it.
    let mut seen = BTreeMap::new();
    let mut tried = BTreeMap::new();
    let note = |moments: &mut BTreeMap<ValueId, usize>, value: Option<ValueId>, moment: usize| {
        if let Some(value) = value {
            moments.entry(value).and_modify(|first| *first = moment.min(*first)).or_insert(moment);
        }
    };
    for (operation, access) in accesses {
        note(&mut seen, access.value_read(), operation.ended.unwrap_or(usize::MAX));
        note(&mut tried, access.value_written(), operation.began);
    }
    // The operation that takes effect first began before any other ended.
    let first_end = accesses.iter().filter_map(|(operation, _)| operation.ended).min().unwrap_or(usize::MAX);
    let early = accesses.iter().filter(|(operation, _)| operation.began < first_end);
    let is_possible =
        |value: &ValueId| *value == NIL || refused.get(value).is_none_or(|write| write.began > seen[value]);
    let candidates: BTreeSet<_> =
        early.filter_map(|(_, access)| access.value_read()).filter(is_possible).collect();
    let is_unwritten = |value: &&ValueId| seen[*value] < tried.get(*value).copied().unwrap_or(usize::MAX);
    match candidates.iter().filter(is_unwritten).min_by_key(|value| seen[*value]) {
        Some(value) => (*value, Vec::new()),
        None => (NIL, candidates.into_iter().filter(|value| *value != NIL).collect()),
    }
}

/// Checks a lock as a register with one value for "free" and another for "held". It does not check that the process
/// that releases the lock is its holder.
pub(super) fn check_lock(checker: &mut HistoryChecker, name: &str, operations: &[Operation]) {
    let changes = operations.iter().filter(|operation| operation.outcome != OperationOutcome::Refused);
    let is_acquire = |operation: &Operation| match operation.action {
        OperationKind::Acquire => Some(true),
        OperationKind::Release => Some(false),
        _ => None,
    };
    let timeline = AccessHistory::new(changes.filter_map(|one| Some((one, is_acquire(one)?))).collect());
    // The search assumes that a register initially holds 0.
    let search = |free: u64, held: u64| {
        let effect = |acquires: bool| {
            if acquires {
                OperationEffect::CompareAndSet(free, held)
            } else {
                OperationEffect::CompareAndSet(held, free)
            }
        };
        let effects: Vec<OperationEffect> =
            timeline.operations.iter().map(|(_, acquires)| effect(*acquires)).collect();
        timeline.search(&effects, &checker.values)
    };
    let mut order = match checker
        .initial
        .filter(|initial| *initial != NIL)
        .map(|initial| checker.values.as_text(initial))
    {
        None | Some(Some("free")) => search(0, 1),
        Some(Some("held")) => search(1, 0),
        Some(_) => {
            return checker.mark_unchecked(format!("{name}: its initial value is neither `free` nor `held`"));
        }
    };
    if checker.initial.is_none() && matches!(order, SearchOutcome::Violated(_)) {
        match search(1, 0) {
            SearchOutcome::Linearizable => return checker.note_unknown_start(name, "held"),
            SearchOutcome::Undecided => order = SearchOutcome::Undecided,
            SearchOutcome::Violated(_) => {}
        }
    }
    checker.record_outcome(name, order, operations);
}
