//! The content of an object before the history began. Objects start empty unless the user says otherwise. A history whose
//! first read contradicts this is not called wrong for that alone, nor is it called safe.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_run::safety::transactions::{Transaction, TransactionOutcome, TransactionStep};

use super::{HistoryChecker, NIL, ObjectKind, Operation, OperationKind, OperationOutcome, ValueId, Values};

impl HistoryChecker {
    /// Checks one object. It counts as unchecked if it has violations only because it did not start empty.
    pub(super) fn check_object(&mut self, object: &ObjectKind, name: &str, operations: &[Operation]) {
        let [violations, findings] = [self.verdict.violations.len(), self.findings.len()];
        (object.check)(self, name, operations);
        if self.initial.is_some() || self.verdict.violations.len() == violations {
            return;
        }
        let Some(content) =
            self.content_before_additions(operations).or_else(|| self.surplus_of_first_read(operations))
        else {
            return;
        };
        let mut trial =
            HistoryChecker::new(std::mem::replace(&mut self.values, Values::new()), Some(content));
        (object.check)(&mut trial, name, operations);
        self.values = trial.values;
        if trial.verdict.violations.is_empty() {
            self.verdict.violations.truncate(violations);
            self.findings.truncate(findings);
            self.note_unknown_start(name, &self.values.format(content));
        }
    }

    /// Marks an object as unchecked, because only an initial `content` that the user did not give explains its responses.
    pub(super) fn note_unknown_start(&mut self, name: &str, content: &str) {
        self.mark_unchecked(format!(
            "{name}: its responses are wrong unless it began as {content}, so say how it began with `--initial`"
        ));
    }

    /// Returns what a set, counter or queue returned before its first addition began.
    fn content_before_additions(&mut self, operations: &[Operation]) -> Option<ValueId> {
        let first = operations.iter().filter(is_addition).map(|add| add.began).min()?;
        let mut taken = Vec::new();
        for early in operations.iter().filter(|one| one.is_done_before(first)) {
            match (early.action, early.outcome) {
                (_, OperationOutcome::Done(Some(NIL))) => {}
                (OperationKind::Read, _) => return early.answer(),
                (OperationKind::Dequeue, _) => taken.extend(early.answer()),
                (OperationKind::Drain, _) => taken.extend(self.values.as_list(early.answer()?)?),
                _ => {}
            }
        }
        if taken.is_empty() { None } else { Some(self.values.add_list(&taken)) }
    }

    /// Returns what the first read of a set or counter, or the first drain of a queue, has beyond all additions.
    fn surplus_of_first_read(&mut self, operations: &[Operation]) -> Option<ValueId> {
        let is_read = |one: &&Operation| matches!(one.action, OperationKind::Read | OperationKind::Drain);
        let first =
            operations.iter().filter(is_read).filter(|one| one.is_done()).min_by_key(|read| read.ended)?;
        let adds = operations.iter().filter(is_addition);
        // Registers have no additions, and their search knows the start.
        adds.clone().next()?;
        if let Some(elements) = self.values.as_list(first.answer()?) {
            let added: BTreeSet<ValueId> = adds.filter_map(|add| add.argument).collect();
            let surplus: Vec<ValueId> = elements.iter().copied().filter(|one| !added.contains(one)).collect();
            return if surplus.is_empty() { None } else { Some(self.values.add_list(&surplus)) };
        }
        let begun =
            adds.filter(|add| Some(add.began) < first.ended && add.outcome != OperationOutcome::Refused);
        let mut amounts = begun.filter_map(|add| self.values.as_integer(add.argument?));
        let surplus = amounts.try_fold(self.values.as_integer(first.answer()?)?, i64::checked_sub)?;
        if surplus > 0 { Some(self.values.add_integer(surplus)) } else { None }
    }
}

fn is_addition(operation: &&Operation) -> bool {
    matches!(operation.action, OperationKind::Add | OperationKind::Enqueue)
}

/// Removes the elements that lists had before the history from all their reads, and returns the keys of those lists. Such
/// elements were read before the first append to their list began, and every read begins with them.
pub(super) fn remove_earlier_elements(transactions: &mut [Transaction]) -> Vec<u64> {
    let mut first_append = BTreeMap::new();
    let mut appended = BTreeSet::new();
    let mut reads: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for Transaction { steps, fate, began, ended } in transactions {
        for step in steps {
            match step {
                TransactionStep::Append(key, element) => {
                    let first = first_append.entry(*key).or_insert(*began);
                    *first = (*first).min(*began);
                    appended.insert((*key, *element));
                }
                TransactionStep::Read(key, elements) if *fate == TransactionOutcome::Committed => {
                    reads.entry(*key).or_default().push((*ended, elements));
                }
                TransactionStep::Read(..) => {}
            }
        }
    }
    let mut keys = Vec::new();
    for (key, reads) in reads {
        let first = first_append.get(&key).copied().unwrap_or(usize::MAX);
        let Some((_, early)) = reads.iter().find(|(ended, _)| ended.is_some_and(|ended| ended < first))
        else {
            continue;
        };
        let earlier = early.to_vec();
        if !earlier.is_empty()
            && earlier.iter().all(|element| !appended.contains(&(key, *element)))
            && reads.iter().all(|(_, elements)| elements.starts_with(&earlier))
        {
            reads.into_iter().for_each(|(_, elements)| drop(elements.drain(..earlier.len())));
            keys.push(key);
        }
    }
    keys
}
