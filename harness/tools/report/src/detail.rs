//! The levels of detail of a page. A page that would be too large is rendered again with less detail.

use crate::charts;

/// The limits on the parts that make a page large.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Detail {
    /// The maximum number of points in a series.
    pub(crate) points: usize,
    /// The maximum number of charts in a card. With 0, there are no cards.
    pub(crate) views: usize,
    /// The maximum number of charts in a card that also show their values as a table.
    pub(crate) tables: usize,
    /// Whether the page includes flame graphs.
    pub(crate) profiles: bool,
}

const FULL_DETAIL: Detail =
    Detail { points: charts::MOST_POINTS, views: usize::MAX, tables: usize::MAX, profiles: true };
/// The levels of detail, in the order in which they are tried. A card's last views are dropped first, and charts lose
/// points only at the end.
pub(crate) const DETAIL_LEVELS: [Detail; 15] = [
    FULL_DETAIL,
    Detail { tables: 1, ..FULL_DETAIL },
    Detail { tables: 1, views: 48, ..FULL_DETAIL },
    Detail { tables: 1, views: 32, ..FULL_DETAIL },
    Detail { tables: 1, views: 24, ..FULL_DETAIL },
    Detail { tables: 1, views: 16, ..FULL_DETAIL },
    Detail { tables: 1, views: 12, ..FULL_DETAIL },
    Detail { tables: 1, views: 8, ..FULL_DETAIL },
    Detail { tables: 1, profiles: false, ..FULL_DETAIL },
    Detail { tables: 1, views: 16, profiles: false, ..FULL_DETAIL },
    Detail { tables: 1, views: 8, profiles: false, ..FULL_DETAIL },
    Detail { tables: 1, views: 4, points: 80, profiles: false },
    Detail { tables: 1, views: 2, points: 40, profiles: false },
    Detail { tables: 0, views: 1, points: 16, profiles: false },
    Detail { tables: 0, views: 0, points: 16, profiles: false },
];
