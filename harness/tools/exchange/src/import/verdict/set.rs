//! Checks that the reads of a set contain only added elements, and that no element known to be present is lost.
//!
//! Many sets converge only eventually. A read that misses an element therefore counts as stale, and as a loss only if
//! it is marked as final, if an earlier final read had the element, or if it is the last read and no final one follows.

use std::collections::{BTreeMap, BTreeSet};

use super::elements::{Additions, Since, is_before};
use super::{
    HistoryChecker, Location, NIL, NOTATION_MISMATCH, Operation, OperationKind, UnexplainedResult, ValueId,
    failed_final_read,
};

pub(super) fn check(checker: &mut HistoryChecker, name: &str, operations: &[Operation]) {
    let mut reads: Vec<_> =
        operations.iter().filter(|one| one.action == OperationKind::Read && one.is_done()).collect();
    reads.sort_by_key(|read| read.began);
    let is_list =
        |read: &&Operation| read.answer().is_some_and(|answer| checker.values.as_list(answer).is_some());
    if !reads.iter().any(is_list) {
        return checker.mark_unchecked(format!("{name}: no read returned its elements"));
    }
    if let Some(read) = reads.iter().find(|read| !is_list(read) && read.answer() != Some(NIL)) {
        checker
            .mark_unchecked(format!("{name}: the read invoked in {} did not return a list", read.location));
        reads.retain(|read| {
            read.answer().is_some_and(|answer| answer == NIL || checker.values.as_list(answer).is_some())
        });
    }
    let set = SetHistory::new(checker, operations, &reads);
    let all_read = || reads.iter().flat_map(|read| elements_of(checker, read)).copied();
    if set.tried.differ_in_notation(all_read(), &checker.values) {
        return checker.mark_unchecked(format!("{name}: {NOTATION_MISMATCH}"));
    }
    let Some(&last) = reads.last() else { return };
    let has_read = all_read().next().is_some();
    checker.has_compared |= has_read || set.known.count_before(last) > 0;

    let adds = || operations.iter().filter(|one| one.action == OperationKind::Add);
    let at_last: BTreeSet<_> = elements_of(checker, last).iter().copied().collect();
    let late = adds().filter(|add| add.is_done() && !add.is_done_before(last.began));
    let unread = late.filter_map(|add| add.argument).filter(|element| !at_last.contains(element)).count();
    checker.note_unread(name, operations, unread, Some(last));

    let settled = adds().filter_map(|add| add.ended).max().unwrap_or(0);
    let last_of_process: BTreeMap<_, _> = reads.iter().map(|read| (read.process, read.location)).collect();
    let mut invention = None;
    let mut losses = Vec::new();
    let mut doubt = None;
    let converged = PresentElements::new(
        reads.iter().filter(|read| read.is_final).flat_map(|read| shown_by(checker, read)),
    );
    let failed = failed_final_read(operations, Some(last));
    for (index, read) in reads.iter().enumerate() {
        invention = invention.or_else(|| set.find_invented_elements(checker, name, read));
        let Some(missing) = set.known.missing_from(checker, read) else { continue };
        let is_last = index + 1 == reads.len();
        let is_final = read.is_final || is_last && failed.is_none();
        let lost = if is_final { Some(missing.clone()) } else { converged.missing_from(checker, read) };
        if let Some((missing, locations)) = lost {
            let reason = format!(
                "{name} lost {missing}: known to be there, but missing from the read in {}",
                read.location
            );
            losses.push(UnexplainedResult::new(reason, locations.into_iter().chain([read.location])));
        } else if let Some(failed) = failed.filter(|_| is_last) {
            checker.note_unconfirmed_lag(name, read, failed);
        } else if read.began > settled && last_of_process[&read.process] == read.location {
            doubt = doubt.or(Some((missing.0, read.location)));
        } else {
            checker.remarks.stale.push(read.location);
        }
    }
    losses.into_iter().chain(invention).for_each(|violation| checker.record_violation(violation, operations));
    if let Some((missing, read)) = doubt {
        checker.mark_unchecked(format!(
            "{name}: the last read of a process, in {read}, lacks {missing}, which is a loss unless that replica was still catching \
             up. Mark the reads after convergence with `final?`"
        ));
    }
}

/// Returns the elements that a read returned. `nil` counts as an empty set.
fn elements_of<'a>(checker: &'a HistoryChecker, read: &Operation) -> &'a [ValueId] {
    read.answer().and_then(|answer| checker.values.as_list(answer)).unwrap_or_default()
}

/// Returns the elements that a read returned, each with the end of the read.
fn shown_by<'a>(
    checker: &'a HistoryChecker,
    read: &Operation,
) -> impl Iterator<Item = (ValueId, Since)> + use<'a> {
    let since = end_of(read);
    elements_of(checker, read).iter().map(move |element| (*element, since))
}

fn end_of(operation: &Operation) -> Since {
    operation.ended.map(|ended| (ended, operation.location))
}

/// The elements that are known to be present.
struct PresentElements {
    /// The moment from which each element is known, with the addition or read that shows it.
    since: BTreeMap<ValueId, Since>,
    /// The entries of `since`, earliest first.
    by_time: Vec<(Since, ValueId)>,
}

impl PresentElements {
    fn new(evidence: impl Iterator<Item = (ValueId, Since)>) -> PresentElements {
        let mut known = BTreeMap::new();
        for (element, since) in evidence {
            known.entry(element).and_modify(|known: &mut Since| *known = since.min(*known)).or_insert(since);
        }
        let mut by_time: Vec<_> = known.iter().map(|(element, since)| (*since, *element)).collect();
        by_time.sort_unstable();
        PresentElements { since: known, by_time }
    }

    fn count_before(&self, read: &Operation) -> usize {
        self.by_time.partition_point(|(since, _)| is_before(*since, read.began))
    }

    /// Describes the elements that a read wrongly lacks, and returns the operations that show they were present. The
    /// running time depends only on the size of the read.
    fn missing_from(&self, checker: &HistoryChecker, read: &Operation) -> Option<(String, Vec<Location>)> {
        let has = BTreeSet::from_iter(elements_of(checker, read));
        let is_due =
            |element: &&&ValueId| self.since.get(element).is_some_and(|since| is_before(*since, read.began));
        let due = &self.by_time[..self.count_before(read)];
        let count = due.len() - has.iter().filter(is_due).count();
        let missing = due.iter().filter(|(_, element)| !has.contains(element));
        (count > 0).then(|| {
            checker
                .format_elements(count, missing.map(|(since, element)| (*element, since.map(|(_, by)| by))))
        })
    }
}

struct SetHistory {
    tried: Additions,
    known: PresentElements,
}

impl SetHistory {
    fn new(checker: &HistoryChecker, operations: &[Operation], reads: &[&Operation]) -> SetHistory {
        let adds = || operations.iter().filter(|one| one.action == OperationKind::Add);
        let tried = Additions::new(checker, adds());
        let initial = checker.initial_elements().iter().map(|element| (*element, None));
        let added = adds().filter(|add| add.is_done()).filter_map(|add| Some((add.argument?, end_of(add))));
        let read = reads.iter().flat_map(|read| shown_by(checker, read));
        let known = PresentElements::new(
            initial.chain(added).chain(read.filter(|(one, _)| tried.began.contains_key(one))),
        );
        SetHistory { tried, known }
    }

    /// Returns a violation if a read contains an element before any addition of it began, or more often than it was
    /// added by then.
    fn find_invented_elements(
        &self,
        checker: &HistoryChecker,
        name: &str,
        read: &Operation,
    ) -> Option<UnexplainedResult> {
        let mut copies: BTreeMap<ValueId, usize> = BTreeMap::new();
        elements_of(checker, read).iter().for_each(|element| *copies.entry(*element).or_default() += 1);
        let mut unknown = Vec::new();
        let mut early = Vec::new();
        let mut repeated = Vec::new();
        for (element, copies) in copies {
            let wrong = match self.tried.count_during(element, read) {
                added if copies <= added => continue,
                0 if self.tried.began.contains_key(&element) => &mut early,
                0 => &mut unknown,
                _ => &mut repeated,
            };
            wrong.push(self.tried.cite(element));
        }
        let kinds = [
            ("that were never added", unknown),
            ("that were added only later", early),
            ("more often than they were added", repeated),
        ];
        let (what, elements) = kinds.into_iter().find(|(_, elements)| !elements.is_empty())?;
        let (named, locations) = checker.format_elements(elements.len(), elements);
        let reason = format!("{name} contains elements {what}, in the read in {}: {named}", read.location);
        Some(UnexplainedResult::new(reason, locations.into_iter().chain([read.location])))
    }
}
