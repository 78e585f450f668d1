//! Checks that a queue returns all acknowledged elements and no others.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Checker, Location, NOTATION_MISMATCH, Operation, Outcome, ValueId, Violation};

/// Checks that every dequeued element was enqueued and, once the queue has been drained, that every acknowledged
/// element was dequeued. Reordering and duplicates are allowed, because most queues guarantee no more.
pub(super) fn check(checker: &mut Checker, name: &str, operations: &[Operation]) {
    // The dequeued elements, each with the location of the invocation.
    let mut came_out: BTreeMap<ValueId, Location> = BTreeMap::new();
    // The last drain, and the number of dequeues with an unknown outcome.
    let (mut emptied, mut unknown) = (None, 0);
    for operation in operations {
        match (operation.action, operation.outcome) {
            (Action::Drain, Outcome::Unknown | Outcome::Done(None)) => {
                return checker.mark_unchecked(format!(
                    "{name}: the elements removed by the `drain` in {} are unknown",
                    operation.location
                ));
            }
            (Action::Drain, Outcome::Done(_)) => {
                let elements =
                    operation.answer().and_then(|value| checker.values.as_list(value)).unwrap_or_default();
                came_out.extend(elements.iter().map(|element| (*element, operation.location)));
                emptied = emptied.max(Some((operation.began, operation.location)));
            }
            // `nil` means that the queue was empty.
            (Action::Dequeue, Outcome::Done(element)) => {
                came_out.extend(
                    element.filter(|element| *element != super::NIL).map(|one| (one, operation.location)),
                );
            }
            (Action::Dequeue, Outcome::Unknown) => unknown += 1,
            _ => {}
        }
    }
    let puts = || operations.iter().filter(|operation| operation.action == Action::Enqueue);
    let tried = puts().filter(|put| put.outcome != Outcome::Refused).filter_map(|put| put.argument);
    let tried = BTreeSet::from_iter(tried.chain(checker.initial_elements().iter().copied()));
    if !came_out.is_empty() && came_out.keys().all(|element| !tried.contains(element)) {
        return checker.mark_unchecked(format!("{name}: {NOTATION_MISMATCH}"));
    }
    let invented = came_out.iter().filter(|(element, _)| !tried.contains(element));
    let invented: Vec<_> = invented.map(|(element, location)| (*element, Some(*location))).collect();
    if !invented.is_empty() {
        let (named, locations) = checker.format_elements(invented.len(), invented);
        let reason = format!("{name} returned elements that were never enqueued: {named}");
        checker.record_violation(Violation::new(reason, locations), operations);
    }
    let Some((emptied, drain)) = emptied else {
        return checker.mark_unchecked(format!(
            "{name}: without a `drain`, lost elements can't be distinguished from remaining ones"
        ));
    };
    checker.has_compared |= !came_out.is_empty() || puts().any(|put| put.is_done_before(emptied));
    let lost: BTreeMap<ValueId, Option<Location>> = puts()
        .filter(|put| put.is_done_before(emptied))
        .filter_map(|put| Some((put.argument?, Some(put.location))))
        .chain(checker.initial_elements().iter().map(|element| (*element, None)))
        .filter(|(element, _)| !came_out.contains_key(element))
        .collect();
    // Each dequeue with an unknown outcome may have removed one of the missing elements.
    if lost.len() > unknown {
        let at_least =
            if unknown > 0 { format!(" at least {} of", lost.len() - unknown) } else { String::new() };
        let (named, locations) = checker.format_elements(lost.len(), lost);
        let reason =
            format!("{name} lost{at_least} {named}: acknowledged additions that were never dequeued");
        checker.record_violation(Violation::new(reason, locations.into_iter().chain([drain])), operations);
    }
}
