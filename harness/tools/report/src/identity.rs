//! The look of each protocol. A protocol has the same colour, mark and dash pattern throughout a report, so that no
//! reader depends on only one of them.

use std::collections::BTreeMap;

use consensus_bench_table::Cell;
use maud::{Markup, html};

/// The number of colours in the style sheet: `--c0` to `--c7`.
pub(crate) const COLOURS: usize = 8;
/// The number of mark shapes: `#m0` to `#m7`.
pub(crate) const SHAPES: usize = 8;
/// The number of dash patterns in the style sheet: `.d0` to `.d4`.
pub(crate) const DASHES: usize = 5;

/// The appearance of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Appearance {
    /// The index of the colour.
    pub colour: usize,
    /// The index of the marks' shape.
    pub shape: usize,
    /// The index of the line's dash pattern.
    pub dash: usize,
}

/// The looks of all protocols of a report, in the order in which they first appear.
#[derive(Clone, Debug, Default)]
pub(crate) struct Appearances(BTreeMap<String, usize>);

impl Appearance {
    /// Returns the look with this index. When the colours repeat, they are combined with different shapes and dash
    /// patterns.
    pub(crate) fn number(index: usize) -> Appearance {
        let round = index / COLOURS;
        Appearance {
            colour: index % COLOURS,
            shape: (index + 3 * round) % SHAPES,
            dash: (index + round) % DASHES,
        }
    }

    /// Returns the CSS classes for a group of marks and lines.
    pub(crate) fn classes(self) -> String {
        format!("s{} d{}", self.colour, self.dash)
    }

    /// Renders the symbol for a legend: a short line with a mark.
    pub(crate) fn key(self) -> Markup {
        html! {
            svg class={ "key " (self.classes()) } viewBox="0 0 28 12" width="28" height="12" aria-hidden="true" {
                path class="ln" d="M1 6H27" {}
                use class="m" href={ "#m" (self.shape) } x="14" y="6" {}
            }
        }
    }
}

impl Appearances {
    /// Gives each of these protocols a look.
    pub fn of<'a>(protocols: impl IntoIterator<Item = &'a str>) -> Appearances {
        let mut looks = BTreeMap::new();
        for protocol in protocols {
            let next = looks.len();
            looks.entry(protocol.to_string()).or_insert(next);
        }
        Appearances(looks)
    }

    /// Returns the look of a protocol. An unknown protocol gets the first look.
    pub(crate) fn get(&self, protocol: &str) -> Appearance {
        Appearance::number(self.0.get(protocol).copied().unwrap_or(0))
    }

    /// Returns all protocols, in the order in which they got their looks.
    pub(crate) fn protocols(&self) -> Vec<&str> {
        let mut all: Vec<(&usize, &str)> =
            self.0.iter().map(|(name, index)| (index, name.as_str())).collect();
        all.sort();
        all.into_iter().map(|(_, name)| name).collect()
    }

    /// Returns a cell with a protocol's symbol and the name of its row.
    pub(crate) fn name_cell(&self, protocol: &str, name: &str) -> Cell {
        Cell::from(name).on_page(html! { (self.get(protocol).key()) (name) })
    }
}

/// Renders the definitions of the marks' shapes, which every chart on a page refers to.
pub(crate) fn definitions() -> Markup {
    let shapes = [
        "M0-4.4A4.4 4.4 0 1 1 0 4.4A4.4 4.4 0 1 1 0-4.4Z",
        "M-3.9-3.9H3.9V3.9H-3.9Z",
        "M0-5L4.9 4H-4.9Z",
        "M0-5.4L5.4 0L0 5.4L-5.4 0Z",
        "M0 5L4.9-4H-4.9Z",
        "M-1.7-5H1.7V-1.7H5V1.7H1.7V5H-1.7V1.7H-5V-1.7H-1.7Z",
        "M0-5.2L4.9-1.6L3 4.2H-3L-4.9-1.6Z",
        "M-5-2.4L-2.4-5L0-2.4L2.4-5L5-2.4L2.4 0L5 2.4L2.4 5L0 2.4L-2.4 5L-5 2.4L-2.4 0Z",
    ];
    html! {
        svg class="defs" width="0" height="0" aria-hidden="true" {
            defs {
                @for (index, path) in shapes.iter().enumerate() {
                    path id={ "m" (index) } d=(path) {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn forty_protocols_look_different_and_keep_their_look() {
        let looks: BTreeSet<_> =
            (0..40).map(Appearance::number).map(|look| (look.colour, look.shape, look.dash)).collect();
        assert_eq!(looks.len(), 40);
        let looks = Appearances::of(["b", "a", "b"]);
        assert_eq!(looks.protocols(), ["b", "a"]);
        assert_eq!((looks.get("b"), looks.get("a")), (Appearance::number(0), Appearance::number(1)));
    }
}
