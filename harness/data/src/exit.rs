//! Exit codes, which are the same for all entry points.

pub use crate::codes::*;
use crate::files::FileError;
use crate::store::StoreError;

/// Returns the exit code for an error with a file to compare with: `EXIT_TOOL` if the operating system failed, and
/// `EXIT_BASELINE` if the content is missing or unusable.
pub fn exit_code_of_file(error: &FileError) -> u8 {
    match error {
        FileError::Unreadable { .. } | FileError::Unwritable { .. } | FileError::NotReadableBack { .. } => {
            EXIT_TOOL
        }
        _ => EXIT_BASELINE,
    }
}

/// Returns the exit code for an error of the store. It distinguishes missing or unusable results, usage errors, and
/// failures of the operating system.
pub fn exit_code_of(error: &StoreError) -> u8 {
    match error {
        StoreError::File(error) => exit_code_of_file(error),
        StoreError::Folder { .. } => EXIT_TOOL,
        StoreError::BadName { .. }
        | StoreError::NoWorkspace
        | StoreError::Committed { .. }
        | StoreError::OtherMachine { .. } => EXIT_USAGE,
        _ => EXIT_BASELINE,
    }
}

/// Prints the violations that a safety check found.
pub fn print_violations(what: &str, violations: &[String]) {
    eprintln!("SAFETY VIOLATION in {what}: numbers are withheld");
    violations.iter().for_each(|violation| eprintln!("  {violation}"));
}
