//! Sets and queues: whether they kept what they acknowledged, and gave nothing else.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Judge, OTHERWISE, Operation, Outcome, Value};

/// Elements that a violation names.
const MOST_NAMED: usize = 5;

/// Whether the last read has everything whose addition was acknowledged before it, and nothing that no one added.
pub(super) fn check_set(judge: &mut Judge, name: &str, operations: &[Operation]) {
    let elements_of = |operation: &Operation| judge.values.list(operation.answer()?);
    let reads = operations.iter().filter(|operation| operation.action == Action::Read);
    let reads = reads.filter_map(|operation| Some((operation, elements_of(operation)?)));
    let Some((last, elements)) = reads.max_by_key(|(operation, _)| operation.began) else {
        return judge.leave(format!("{name}: no read returned its elements"));
    };
    let elements: BTreeSet<Value> = elements.iter().copied().collect();
    let adds = || operations.iter().filter(|operation| operation.action == Action::Add);
    let acknowledged = adds().filter(|add| is_done_before(add, last.began));
    let mut acknowledged: BTreeMap<Value, Option<usize>> =
        acknowledged.filter_map(|add| Some((add.asked?, Some(add.entry)))).collect();
    acknowledged.extend(judge.there_at_first());
    judge.has_compared |= !acknowledged.is_empty() || !elements.is_empty();
    let tried = judge.tried(adds());
    if !elements.is_empty() && elements.is_disjoint(&tried) {
        return judge.leave(format!("{name}: {OTHERWISE}"));
    }
    let lost = acknowledged.iter().filter(|(element, _)| !elements.contains(element));
    let lost: Vec<_> = lost.map(|(element, entry)| (*element, *entry)).collect();
    if !lost.is_empty() {
        let (named, read) = (judge.named(lost), last.entry);
        judge.violation(format!(
            "{name} lost {named}: acknowledged additions that are missing from the read in entry {read}"
        ));
    }
    let invented: Vec<_> = elements.difference(&tried).map(|element| (*element, None)).collect();
    if !invented.is_empty() {
        let (named, read) = (judge.named(invented), last.entry);
        judge.violation(format!(
            "{name} contains elements that were never added, in the read in entry {read}: {named}"
        ));
    }
}

fn is_done_before(operation: &Operation, moment: usize) -> bool {
    operation.is_done() && operation.ended.is_some_and(|ended| ended < moment)
}

impl Judge {
    /// The elements that the person says were there.
    fn there_at_first(&self) -> Vec<(Value, Option<usize>)> {
        let elements = self.initial.and_then(|initial| self.values.list(initial)).unwrap_or_default();
        elements.iter().map(|element| (*element, None)).collect()
    }

    /// The elements that may be there.
    fn tried<'a>(&self, additions: impl Iterator<Item = &'a Operation>) -> BTreeSet<Value> {
        let additions = additions.filter(|addition| addition.outcome != Outcome::Refused);
        let at_first = self.there_at_first().into_iter().map(|(element, _)| element);
        additions.filter_map(|addition| addition.asked).chain(at_first).collect()
    }

    fn violation(&mut self, what: String) {
        self.verdict.violations.push(what);
    }

    /// Elements with the entries that show them.
    fn named(&self, elements: Vec<(Value, Option<usize>)>) -> String {
        let more = elements.len().saturating_sub(MOST_NAMED);
        let more = (more > 0).then(|| format!("{more} more"));
        let named = elements.into_iter().take(MOST_NAMED).map(|(element, entry)| {
            let entry = entry.map(|entry| format!(" (entry {entry})")).unwrap_or_default();
            format!("{}{entry}", self.values.name(element))
        });
        named.chain(more).collect::<Vec<_>>().join(", ")
    }
}

/// Whether all that came out was put in, and once the queue was emptied, whether all came out whose addition was acknowledged.
/// Elements may come out in another order, and more than once: most queues promise no more.
pub(super) fn check_queue(judge: &mut Judge, name: &str, operations: &[Operation]) {
    // What came out, with the entry of the question.
    let mut came_out: BTreeMap<Value, usize> = BTreeMap::new();
    // When the queue was emptied last, and how often something may have come out that no one knows of.
    let (mut emptied, mut unknown) = (None, 0);
    for operation in operations {
        match (operation.action, operation.outcome) {
            (Action::Drain, Outcome::Unknown | Outcome::Done(None)) => {
                return judge.leave(format!(
                    "{name}: the elements removed by the `drain` in entry {} are unknown",
                    operation.entry
                ));
            }
            (Action::Drain, Outcome::Done(_)) => {
                let elements =
                    operation.answer().and_then(|value| judge.values.list(value)).unwrap_or_default();
                came_out.extend(elements.iter().map(|element| (*element, operation.entry)));
                emptied = emptied.max(Some(operation.began));
            }
            // Nothing stands for an empty queue.
            (Action::Dequeue, Outcome::Done(element)) => {
                came_out.extend(
                    element.filter(|element| *element != super::NIL).map(|one| (one, operation.entry)),
                );
            }
            (Action::Dequeue, Outcome::Unknown) => unknown += 1,
            _ => {}
        }
    }
    let puts = || operations.iter().filter(|operation| operation.action == Action::Enqueue);
    let tried = judge.tried(puts());
    if !came_out.is_empty() && came_out.keys().all(|element| !tried.contains(element)) {
        return judge.leave(format!("{name}: {OTHERWISE}"));
    }
    let invented = came_out.iter().filter(|(element, _)| !tried.contains(element));
    let invented: Vec<_> = invented.map(|(element, entry)| (*element, Some(*entry))).collect();
    if !invented.is_empty() {
        let named = judge.named(invented);
        judge.violation(format!("{name} returned elements that were never enqueued: {named}"));
    }
    let Some(emptied) = emptied else {
        return judge.leave(format!(
            "{name}: without a `drain`, lost elements can't be distinguished from remaining ones"
        ));
    };
    judge.has_compared |= !came_out.is_empty() || puts().any(|put| is_done_before(put, emptied));
    let lost: BTreeMap<Value, Option<usize>> = puts()
        .filter(|put| is_done_before(put, emptied))
        .filter_map(|put| Some((put.asked?, Some(put.entry))))
        .chain(judge.there_at_first())
        .filter(|(element, _)| !came_out.contains_key(element))
        .collect();
    // What took no one knows what may have taken as many.
    if lost.len() > unknown {
        let at_least =
            if unknown > 0 { format!(" at least {} of", lost.len() - unknown) } else { String::new() };
        let named = judge.named(lost.into_iter().collect());
        judge.violation(format!(
            "{name} lost{at_least} {named}: acknowledged additions that were never dequeued"
        ));
    }
}
