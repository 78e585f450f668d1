//! The location of a history's entry in its file.

use std::fmt;

/// The location of an entry: the line in which it begins and its position there. Both numbers start at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Location {
    line: u32,
    /// The position among the entries that begin in that line.
    within: u32,
}

impl Location {
    /// Returns the location of the next entry, which begins in `line`.
    pub(super) fn next(self, line: usize) -> Location {
        // A text of at most 1 GiB has fewer than 2^32 lines.
        let line = line as u32;
        Location { line, within: if line == self.line { self.within + 1 } else { 1 } }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.within {
            1 => write!(out, "line {}", self.line),
            within => write!(out, "entry {within} of line {}", self.line),
        }
    }
}
