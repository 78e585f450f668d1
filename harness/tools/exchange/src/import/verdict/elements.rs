//! What the checks of sets and queues share.

use super::{Judge, Place, Value};

/// Elements that a violation names.
const MOST_NAMED: usize = 5;

impl Judge {
    /// The elements that the person says were there.
    pub(super) fn there_at_first(&self) -> &[Value] {
        self.initial.and_then(|initial| self.values.list(initial)).unwrap_or_default()
    }

    /// The first of `count` elements in words, and the operations that show them.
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
