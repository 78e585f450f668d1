//! How much a page shows: one that would be too large is drawn anew with less on it.

use super::charts;

/// How much a page has of what makes it large.
#[derive(Clone, Copy, Debug)]
pub(super) struct Detail {
    /// Points of a series, at most.
    pub(super) points: usize,
    /// Charts of a card, at most; without any there are no cards.
    pub(super) views: usize,
    /// Charts of a card that have their values as a table, at most.
    pub(super) tables: usize,
    /// Whether flame graphs are on it.
    pub(super) profiles: bool,
}

const ALL: Detail =
    Detail { points: charts::MOST_POINTS, views: usize::MAX, tables: usize::MAX, profiles: true };
/// What is tried, in this order: what a card shows last goes first, and a chart loses its points at the very end.
pub(super) const DETAILS: [Detail; 15] = [
    ALL,
    Detail { tables: 1, ..ALL },
    Detail { tables: 1, views: 48, ..ALL },
    Detail { tables: 1, views: 32, ..ALL },
    Detail { tables: 1, views: 24, ..ALL },
    Detail { tables: 1, views: 16, ..ALL },
    Detail { tables: 1, views: 12, ..ALL },
    Detail { tables: 1, views: 8, ..ALL },
    Detail { tables: 1, profiles: false, ..ALL },
    Detail { tables: 1, views: 16, profiles: false, ..ALL },
    Detail { tables: 1, views: 8, profiles: false, ..ALL },
    Detail { tables: 1, views: 4, points: 80, profiles: false },
    Detail { tables: 1, views: 2, points: 40, profiles: false },
    Detail { tables: 0, views: 1, points: 16, profiles: false },
    Detail { tables: 0, views: 0, points: 16, profiles: false },
];
