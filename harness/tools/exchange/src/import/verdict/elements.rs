//! The elements that were put into a set or a queue.

use std::collections::{BTreeMap, BTreeSet};

use super::{HistoryChecker, Location, Operation, OperationOutcome, ValueId, Values};

/// The maximum number of elements that a violation names.
const MAX_NAMED_ELEMENTS: usize = 5;

/// A moment of the history, with the operation that it belongs to. `None` means before all operations.
pub(super) type Since = Option<(usize, Location)>;

/// An element, with the operation that a message cites for it.
pub(super) type Cited = (ValueId, Option<Location>);

/// The initial elements of a set or queue, and the attempts to add more.
pub(super) struct Additions {
    /// For each element, the invocations of the additions that did not fail, earliest first.
    pub(super) began: BTreeMap<ValueId, Vec<Since>>,
    refused: BTreeMap<ValueId, Location>,
}

impl Additions {
    pub(super) fn new<'a>(checker: &HistoryChecker, adds: impl Iterator<Item = &'a Operation>) -> Additions {
        let mut all = Additions { began: BTreeMap::new(), refused: BTreeMap::new() };
        for element in checker.initial_elements() {
            all.began.entry(*element).or_default().push(None);
        }
        for add in adds {
            let Some(element) = add.argument else { continue };
            if add.outcome == OperationOutcome::Refused {
                all.refused.insert(element, add.location);
            } else {
                all.began.entry(element).or_default().push(Some((add.began, add.location)));
            }
        }
        all.began.values_mut().for_each(|moments| moments.sort_unstable());
        all
    }

    /// Returns the number of copies of an element that may have been added before `operation` ended.
    pub(super) fn count_during(&self, element: ValueId, operation: &Operation) -> usize {
        let is_in_time = |since: &Since| is_before(*since, operation.ended.unwrap_or(usize::MAX));
        self.began.get(&element).map_or(0, |moments| moments.partition_point(is_in_time))
    }

    /// Cites the first addition of an element, or a failed one if there is no other.
    pub(super) fn cite(&self, element: ValueId) -> Cited {
        let first = self.began.get(&element).and_then(|moments| *moments.first()?);
        (element, first.map(|(_, add)| add).or(self.refused.get(&element).copied()))
    }

    /// Returns whether no returned element has the type of an added one, as if numbers were added and maps returned.
    pub(super) fn differ_in_notation(
        &self,
        returned: impl Iterator<Item = ValueId>,
        values: &Values,
    ) -> bool {
        let added = self.began.keys().chain(self.refused.keys());
        let added: BTreeSet<_> = added.map(|element| values.type_of(*element)).collect();
        let returned: BTreeSet<_> = returned.map(|element| values.type_of(element)).collect();
        !added.is_empty() && !returned.is_empty() && added.is_disjoint(&returned)
    }
}

pub(super) fn is_before(since: Since, moment: usize) -> bool {
    since.is_none_or(|(known, _)| known < moment)
}

impl HistoryChecker {
    /// Returns the initial elements that the user gave.
    pub(super) fn initial_elements(&self) -> &[ValueId] {
        self.initial.and_then(|initial| self.values.as_list(initial)).unwrap_or_default()
    }

    /// Formats the first few of `count` elements, and returns the text with the locations of their operations.
    pub(super) fn format_elements(
        &self,
        count: usize,
        elements: impl IntoIterator<Item = Cited>,
    ) -> (String, Vec<Location>) {
        let first: Vec<_> = elements.into_iter().take(MAX_NAMED_ELEMENTS).collect();
        let more = (count > first.len()).then(|| format!("{} more", count - first.len()));
        let named = first.iter().map(|(element, location)| {
            self.values.format(*element)
                + &location.map(|location| format!(" ({location})")).unwrap_or_default()
        });
        (
            named.chain(more).collect::<Vec<_>>().join(", "),
            first.iter().filter_map(|(_, location)| *location).collect(),
        )
    }
}
