//! Helpers shared by the checks of sets and queues.

use super::{Judge, Place, Value};

/// The maximum number of elements that a violation names.
const MOST_NAMED: usize = 5;

impl Judge {
    /// Returns the initial elements that the user gave.
    pub(super) fn there_at_first(&self) -> &[Value] {
        self.initial.and_then(|initial| self.values.list(initial)).unwrap_or_default()
    }

    /// Formats the first few of `count` elements, and returns the text with the locations of their operations.
    pub(super) fn named(
        &self,
        count: usize,
        elements: impl IntoIterator<Item = (Value, Option<Place>)>,
    ) -> (String, Vec<Place>) {
        let first = Vec::from_iter(elements.into_iter().take(MOST_NAMED));
        let more = (count > first.len()).then(|| format!("{} more", count - first.len()));
        let named = first.iter().map(|(element, place)| {
            self.values.name(*element) + &place.map(|place| format!(" ({place})")).unwrap_or_default()
        });
        (Vec::from_iter(named.chain(more)).join(", "), first.iter().filter_map(|(_, place)| *place).collect())
    }
}
