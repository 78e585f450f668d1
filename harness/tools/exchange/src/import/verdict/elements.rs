//! Helpers shared by the checks of sets and queues.

use super::{Checker, Location, ValueId};

/// The maximum number of elements that a violation names.
const MAX_NAMED_ELEMENTS: usize = 5;

impl Checker {
    /// Returns the initial elements that the user gave.
    pub(super) fn initial_elements(&self) -> &[ValueId] {
        self.initial.and_then(|initial| self.values.as_list(initial)).unwrap_or_default()
    }

    /// Formats the first few of `count` elements, and returns the text with the locations of their operations.
    pub(super) fn format_elements(
        &self,
        count: usize,
        elements: impl IntoIterator<Item = (ValueId, Option<Location>)>,
    ) -> (String, Vec<Location>) {
        let first = Vec::from_iter(elements.into_iter().take(MAX_NAMED_ELEMENTS));
        let more = (count > first.len()).then(|| format!("{} more", count - first.len()));
        let named = first.iter().map(|(element, location)| {
            self.values.format(*element)
                + &location.map(|location| format!(" ({location})")).unwrap_or_default()
        });
        (
            Vec::from_iter(named.chain(more)).join(", "),
            first.iter().filter_map(|(_, location)| *location).collect(),
        )
    }
}
