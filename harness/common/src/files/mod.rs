//! Files that are written whole, and the errors of all files.

mod writing;

use std::path::PathBuf;

use thiserror::Error;

pub use writing::{
    Writing, check_writable, has_no_reader, is_standard_output, is_stdout_reserved, is_written_into,
    write_atomically,
};

/// An error in writing, reading or parsing a file. The message is one line that names the file.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum FileError {
    #[error("{}: there is no such file", path.display())]
    Missing { path: PathBuf },
    /// The file can't be read.
    #[error("{}: can't be read: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file can't be written. A previous file with that name is unchanged.
    #[error("{}: can't be written: {source}", path.display())]
    Unwritable { path: PathBuf, source: std::io::Error },
    /// The text is truncated.
    #[error("{}: truncated ({reason}); measure again, or fetch the whole file", path.display())]
    CutOff {
        path: PathBuf,
        /// The parser's message, with line and column.
        reason: String,
    },
    /// The text is not JSON.
    #[error("{}: not JSON: {reason}", path.display())]
    NotJson {
        path: PathBuf,
        /// The problem and its location, on one line.
        reason: String,
    },
    /// The file has a newer schema than this version supports.
    #[error(
        "{}: written by a later version (schema {found}, this one reads up to {known}): \
         update consensus-bench",
        path.display()
    )]
    LaterVersion {
        path: PathBuf,
        /// Schema of the file.
        found: u64,
        /// The latest schema that this version reads.
        known: u32,
    },
    /// The text is JSON, but does not have the expected structure.
    #[error("{}: invalid {what}: {reason}", path.display())]
    WrongShape {
        path: PathBuf,
        /// The expected kind of content.
        what: &'static str,
        /// The problem and its location, on one line.
        reason: String,
    },
    /// These results could be written, but never read back.
    #[error("{}: not written, because it could not be read back: {reason}", path.display())]
    NotReadableBack { path: PathBuf, reason: String },
}
