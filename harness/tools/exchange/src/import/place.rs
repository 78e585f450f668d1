//! Where a file has an entry of a history.

use std::fmt;

/// The line in which an entry begins. Both numbers are from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Place {
    line: u32,
    /// Which of the entries that begin in that line it is.
    within: u32,
}

impl Place {
    /// The place of the next entry, which begins in this line.
    pub(super) fn next(self, line: usize) -> Place {
        // Of 1 GiB of text there are fewer than 2^32.
        let line = line as u32;
        Place { line, within: if line == self.line { self.within + 1 } else { 1 } }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.within {
            1 => write!(out, "line {}", self.line),
            within => write!(out, "entry {within} of line {}", self.line),
        }
    }
}
