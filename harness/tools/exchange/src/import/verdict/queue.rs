//! Checks that a queue returns all acknowledged elements and no others.
//!
//! Like Jepsen's `total-queue`, this allows reordering and duplicates, because most queues guarantee no more, and it
//! counts the copies of an element. It also requires that a copy comes out only after its enqueue began.

use super::elements::{Additions, Cited, is_before};
use super::{Action, Checker, NIL, NOTATION_MISMATCH, Operation, Outcome, ValueId, Values, Violation};

/// An element that came out, with the dequeue or drain that returned it.
type Delivery<'a> = (ValueId, &'a Operation);

pub(super) fn check(checker: &mut Checker, name: &str, operations: &[Operation]) {
    let mut deliveries: Vec<Delivery> = Vec::new();
    for operation in operations {
        let elements = elements_of(operation, &checker.values).unwrap_or_default();
        deliveries.extend(elements.iter().map(|element| (*element, operation)));
    }
    deliveries.sort_by_key(|(element, by)| (*element, by.ended));
    let enqueues = || operations.iter().filter(|one| one.action == Action::Enqueue);
    let tried = Additions::new(checker, enqueues());
    if tried.differ_in_notation(deliveries.iter().map(|(element, _)| *element), &checker.values) {
        return checker.mark_unchecked(format!("{name}: {NOTATION_MISMATCH}"));
    }
    check_origins(checker, name, &tried, &deliveries, operations);
    let copies: usize = tried.began.values().map(Vec::len).sum();
    checker.remarks.duplicates += deliveries.len() - (copies - undelivered(&tried, &deliveries).len());
    checker.has_compared |= !deliveries.is_empty();

    let remaining =
        undelivered(&Additions::new(checker, enqueues().filter(|one| one.is_done())), &deliveries);
    let (drains, other_drains): (Vec<_>, Vec<_>) = operations
        .iter()
        .filter(|one| one.action == Action::Drain && one.outcome != Outcome::Refused)
        .partition(|drain| elements_of(drain, &checker.values).is_some());
    let Some(&last) = drains.iter().max_by_key(|drain| drain.began) else {
        return match other_drains.first() {
            _ if remaining.is_empty() => {}
            Some(drain) => mark_unknown_elements(checker, name, drain),
            None => checker.mark_unchecked(format!(
                "{name}: without a successful `drain`, lost elements can't be distinguished from remaining ones"
            )),
        };
    };
    let due = Additions::new(checker, enqueues().filter(|one| one.is_done_before(last.began)));
    let missing = undelivered(&due, &deliveries);
    checker.note_unread(name, operations, remaining.len() - missing.len(), Some(last));
    checker.has_compared |= !missing.is_empty();
    let drained = drains.iter().filter_map(|drain| drain.ended).max();
    // An operation that began after all drains does not explain why they lack an element, unless it may have returned it.
    let takers = operations.iter().filter(|one| {
        matches!(one.action, Action::Dequeue | Action::Drain)
            && (one.is_done() || one.outcome == Outcome::Unknown && Some(one.began) < drained)
            && elements_of(one, &checker.values).is_none()
    });
    let (unknown, unclear): (Vec<_>, Vec<_>) =
        takers.partition(|one| one.action == Action::Dequeue && one.outcome == Outcome::Unknown);
    // Each dequeue with an unknown outcome may have removed one element.
    let lost = missing.len().saturating_sub(unknown.len());
    if lost == 0 {
        checker.remarks.taken += missing.len();
        return;
    }
    let drain = unclear.iter().find(|one| one.action == Action::Drain);
    if let Some(taker) = drain.or(unclear.get(lost - 1)) {
        return mark_unknown_elements(checker, name, taker);
    }
    let lost = lost - unclear.len();
    let at_least = if lost < missing.len() { format!(" at least {lost} of") } else { String::new() };
    let (named, locations) = checker.format_elements(missing.len(), missing);
    let reason = format!("{name} lost{at_least} {named}: acknowledged additions that were never dequeued");
    checker
        .record_violation(Violation::new(reason, locations.into_iter().chain([last.location])), operations);
}

/// Returns the elements that a dequeue or drain returned, or `None` if the history does not show them. `nil` means that
/// the queue was empty.
fn elements_of<'a>(operation: &'a Operation, values: &'a Values) -> Option<&'a [ValueId]> {
    match (operation.action, &operation.outcome) {
        (Action::Dequeue | Action::Drain, Outcome::Done(Some(NIL))) => Some(&[]),
        (Action::Dequeue, Outcome::Done(Some(element))) => Some(std::slice::from_ref(element)),
        (Action::Drain, Outcome::Done(Some(elements))) => values.as_list(*elements),
        _ => None,
    }
}

fn mark_unknown_elements(checker: &mut Checker, name: &str, taker: &Operation) {
    let (what, location) = (checker.values.format(taker.what), taker.location);
    checker.mark_unchecked(format!("{name}: the elements removed by the `{what}` in {location} are unknown"));
}

/// Records a violation if an element came out before any enqueue of it began.
fn check_origins(
    checker: &mut Checker,
    name: &str,
    tried: &Additions,
    deliveries: &[Delivery],
    operations: &[Operation],
) {
    let (early, invented): (Vec<Delivery>, Vec<Delivery>) = deliveries
        .iter()
        .filter(|(element, by)| tried.count_during(*element, by) == 0)
        .partition(|(element, _)| tried.began.contains_key(element));
    for (what, wrong) in [("that were never enqueued", invented), ("that were enqueued only later", early)] {
        let Some(&(first, _)) = wrong.first() else { continue };
        let cited = wrong.iter().map(|(element, by)| (*element, Some(by.location)));
        let (named, locations) = checker.format_elements(wrong.len(), cited);
        let reason = format!("{name} returned elements {what}: {named}");
        let violation = Violation::new(reason, locations.into_iter().chain(tried.cite(first).1));
        checker.record_violation(violation, operations);
    }
}

/// Returns the copies that never came out. `deliveries` must be ordered by element and then by their ends.
///
/// A delivery takes the oldest copy whose enqueue began before the delivery ended, which leaves as few as possible.
fn undelivered(additions: &Additions, deliveries: &[Delivery]) -> Vec<Cited> {
    let mut left = Vec::new();
    for (element, copies) in &additions.began {
        let first = deliveries.partition_point(|(other, _)| other < element);
        let mut copies = copies.iter().peekable();
        for (_, by) in deliveries[first..].iter().take_while(|(other, _)| other == element) {
            copies.next_if(|since| is_before(**since, by.ended.unwrap_or(usize::MAX)));
        }
        left.extend(copies.map(|since| (*element, since.map(|(_, enqueue)| enqueue))));
    }
    left
}
