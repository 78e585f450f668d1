//! Checks that a queue returns all acknowledged elements and no others.
//!
//! Like Jepsen's `total-queue`, this allows reordering and duplicates, because most queues guarantee no more, and it
//! counts the copies of an element. It also requires that a copy comes out only after its enqueue began. A copy that
//! never comes out is lost. If an operation with an unknown outcome may have taken it before a drain missed it, there is no
//! verdict.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use consensus_bench_table::quantity::counted;

use super::elements::{Additions, Since, is_before};
use super::{
    HistoryChecker, NIL, NOTATION_MISMATCH, Operation, OperationKind, OperationOutcome, UnexplainedResult,
    ValueId, Values,
};

/// The moment at which an enqueue with an unknown outcome is acknowledged.
const NEVER: usize = usize::MAX;

/// An element that came out, with the dequeue or drain that returned it.
type Delivery<'a> = (ValueId, &'a Operation);

pub(super) fn check(checker: &mut HistoryChecker, name: &str, operations: &[Operation]) {
    let mut deliveries: Vec<Delivery> = Vec::new();
    for operation in operations {
        let elements = elements_of(operation, &checker.values).unwrap_or_default();
        deliveries.extend(elements.iter().map(|element| (*element, operation)));
    }
    deliveries.sort_by_key(|(element, by)| (*element, by.ended));
    let tried = Additions::new(checker, operations.iter().filter(|one| one.action == OperationKind::Enqueue));
    if tried.differ_in_notation(deliveries.iter().map(|(element, _)| *element), &checker.values) {
        return checker.mark_unchecked(format!("{name}: {NOTATION_MISMATCH}"));
    }
    check_origins(checker, name, &tried, &deliveries, operations);
    let copies: usize = tried.began.values().map(Vec::len).sum();
    let mut remaining = undelivered(checker, operations, &deliveries);
    checker.remarks.duplicates += deliveries.len() - (copies - remaining.len());
    checker.has_compared |= !deliveries.is_empty();

    remaining.retain(|(_, acknowledged)| is_before(*acknowledged, NEVER));
    let (drains, other_drains): (Vec<_>, Vec<_>) = operations
        .iter()
        .filter(|one| one.action == OperationKind::Drain && one.outcome != OperationOutcome::Refused)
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
    let missed_by = |drain: &Operation| {
        let due = remaining.iter().filter(|(_, acknowledged)| is_before(*acknowledged, drain.began));
        due.map(|(element, since)| (*element, since.map(|(_, enqueue)| enqueue))).collect::<Vec<_>>()
    };
    let due = missed_by(last).len();
    checker.note_unread(name, operations, remaining.len() - due, Some(last));
    checker.has_compared |= due > 0;
    let takers: Vec<_> = operations
        .iter()
        .filter(|one| {
            matches!(one.action, OperationKind::Dequeue | OperationKind::Drain)
                && one.outcome != OperationOutcome::Refused
                && elements_of(one, &checker.values).is_none()
        })
        .collect();
    let judged = least_explained(&drains, &remaining, &takers).unwrap_or(last);
    let missing = missed_by(judged);
    let takers = takers.into_iter().filter(|one| explains_from(one) < judged.ended);
    let (unknown, unclear): (Vec<_>, Vec<_>) = takers.partition(|one| is_unknown_dequeue(one));
    // Each dequeue with an unknown outcome may have removed one element.
    let lost = missing.len().saturating_sub(unknown.len());
    if missing.is_empty() {
        return;
    }
    if lost == 0 {
        return checker.mark_unchecked(format!(
            "{name}: {} never came out, which is a loss unless that is what dequeues with unknown outcomes took",
            counted(missing.len(), "acknowledged element")
        ));
    }
    let drain = unclear.iter().find(|one| one.action == OperationKind::Drain);
    if let Some(taker) = drain.or(unclear.get(lost - 1)) {
        return mark_unknown_elements(checker, name, taker);
    }
    let lost = lost - unclear.len();
    let at_least = if lost < missing.len() { format!(" at least {lost} of") } else { String::new() };
    let (named, locations) = checker.format_elements(missing.len(), missing);
    let reason = format!("{name} lost{at_least} {named}: acknowledged additions that were never dequeued");
    checker.record_violation(
        UnexplainedResult::new(reason, locations.into_iter().chain([judged.location])),
        operations,
    );
}

fn is_unknown_dequeue(operation: &Operation) -> bool {
    operation.action == OperationKind::Dequeue && operation.outcome == OperationOutcome::Unknown
}

/// Returns the moment after which a drain must end for `taker` to explain what it lacks. A taker that succeeded may have
/// returned the elements, so it explains every drain.
fn explains_from(taker: &Operation) -> Option<usize> {
    (!taker.is_done()).then_some(taker.began)
}

/// Returns the last drain that shows a loss, or else the last that may show one, or else the last of all. `takers` are the
/// dequeues and drains whose elements the history does not show.
fn least_explained<'a>(
    drains: &[&'a Operation],
    remaining: &[(ValueId, Since)],
    takers: &[&Operation],
) -> Option<&'a Operation> {
    let mut acknowledged: Vec<_> = remaining.iter().map(|(_, since)| *since).collect();
    acknowledged.sort_unstable();
    let moments = |is_chosen: fn(&Operation) -> bool| {
        let mut moments: Vec<_> =
            takers.iter().filter(|one| is_chosen(one)).map(|one| explains_from(one)).collect();
        moments.sort_unstable();
        moments
    };
    let kinds = [
        moments(is_unknown_dequeue),
        moments(|one| one.action == OperationKind::Dequeue),
        moments(|one| one.action == OperationKind::Drain),
    ];
    drains.iter().copied().max_by_key(|drain| {
        let missing = acknowledged.partition_point(|since| is_before(*since, drain.began));
        let [unknown, dequeues, other_drains] =
            kinds.each_ref().map(|moments| moments.partition_point(|from| *from < drain.ended));
        (missing > dequeues && other_drains == 0, missing > unknown, drain.began)
    })
}

/// Returns the elements that a dequeue or drain returned, or `None` if the history does not show them. `nil` means that
/// the queue was empty.
fn elements_of<'a>(operation: &'a Operation, values: &'a Values) -> Option<&'a [ValueId]> {
    match (operation.action, &operation.outcome) {
        (OperationKind::Dequeue | OperationKind::Drain, OperationOutcome::Done(Some(NIL))) => Some(&[]),
        (OperationKind::Dequeue, OperationOutcome::Done(Some(element))) => {
            Some(std::slice::from_ref(element))
        }
        (OperationKind::Drain, OperationOutcome::Done(Some(elements))) => values.as_list(*elements),
        _ => None,
    }
}

fn mark_unknown_elements(checker: &mut HistoryChecker, name: &str, taker: &Operation) {
    let what = checker.values.format(taker.what);
    let location = taker.location;
    checker.mark_unchecked(format!("{name}: the elements removed by the `{what}` in {location} are unknown"));
}

/// Records a violation if an element came out before any enqueue of it began.
fn check_origins(
    checker: &mut HistoryChecker,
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
        let violation = UnexplainedResult::new(reason, locations.into_iter().chain(tried.cite(first).1));
        checker.record_violation(violation, operations);
    }
}

/// Returns the copies that never came out, each with the moment of its acknowledgement. `deliveries` must be ordered by
/// element and then by their ends.
///
/// Of the copies whose enqueue began before a delivery ended, it takes the one that was acknowledged first. This leaves
/// as few as possible for every drain.
fn undelivered(
    checker: &HistoryChecker,
    operations: &[Operation],
    deliveries: &[Delivery],
) -> Vec<(ValueId, Since)> {
    let enqueues = operations
        .iter()
        .filter(|one| one.action == OperationKind::Enqueue && one.outcome != OperationOutcome::Refused);
    let enqueued = enqueues.filter_map(|one| {
        let acknowledged = one.ended.filter(|_| one.is_done()).unwrap_or(NEVER);
        Some((one.argument?, Some(one.began), Some((acknowledged, one.location))))
    });
    let initial = checker.initial_elements().iter().map(|element| (*element, None, None));
    let mut copies: Vec<_> = initial.chain(enqueued).collect();
    let mut left = Vec::new();
    copies.sort_unstable();
    for copies in copies.chunk_by(|one, other| one.0 == other.0) {
        let element = copies[0].0;
        let mut later = copies.iter().peekable();
        let mut present = BinaryHeap::new();
        let first = deliveries.partition_point(|(other, _)| *other < element);
        for (_, by) in deliveries[first..].iter().take_while(|(other, _)| *other == element) {
            while let Some((.., since)) = later.next_if(|(_, began, _)| *began < by.ended.or(Some(NEVER))) {
                present.push(Reverse(*since));
            }
            present.pop();
        }
        left.extend(present.into_iter().map(|Reverse(since)| (element, since)));
        left.extend(later.map(|(.., since)| (element, *since)));
    }
    left.sort_unstable();
    left
}
