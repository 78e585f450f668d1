//! The knowledge of a command about the sources of both sides.

use std::ops::RangeInclusive;
use std::sync::Arc;

/// The effects of a change that its sources show.
#[derive(Clone, Debug, Default)]
pub struct KnownChange {
    /// The protocols that the change cannot reach.
    pub unreached: Vec<String>,
    /// The edited Rust files.
    pub edits: Arc<[EditedFile]>,
}

/// A Rust file whose functions differ between the sides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EditedFile {
    /// The path from the top of the repository.
    pub path: String,
    /// The name of its package, with dashes in place of underscores.
    pub package: String,
    /// The path within that package.
    pub in_package: String,
    /// The base's text.
    pub before: String,
    /// The functions that were edited, added or removed.
    pub functions: Vec<EditedFunction>,
}

/// A function that differs between the sides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EditedFunction {
    /// The name, after that of its type if it is a method.
    pub name: String,
    /// Its lines in the head, or `None` if it was removed.
    pub lines: Option<RangeInclusive<usize>>,
}

impl EditedFunction {
    /// Returns whether a profile calls the function by this name, which may lack its type.
    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.name.rsplit("::").next() == Some(name)
    }

    /// Names the function with its file and its first line.
    pub fn describe(&self, file: &EditedFile) -> String {
        match &self.lines {
            Some(lines) => format!("{} ({}:{})", self.name, file.path, lines.start()),
            None => format!("{} (removed from {})", self.name, file.path),
        }
    }
}
