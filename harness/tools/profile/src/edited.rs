//! Recognises the functions that a change edits. Where they are known, every other function is a helper, and counts for its caller.

use consensus_bench_compare::edits::EditedFile;

use crate::attribution::package_name;
use crate::{Frame, Origin, short_name};

/// Returns `step` for `Raft::step`.
pub(crate) fn without_type(function: &str) -> &str {
    function.rsplit("::").next().unwrap_or(function)
}

/// Returns the edited files that may hold a function. Without line tables, those are all of its package.
pub(crate) fn files_of<'a>(frame: &Frame, edits: &'a [EditedFile]) -> Vec<&'a EditedFile> {
    let origin = Origin::of(frame);
    let package = package_name(origin).replace('_', "-");
    edits
        .iter()
        .filter(|file| file.package == package && (origin.file.is_empty() || file.in_package == origin.file))
        .collect()
}

/// Returns whether the change edits a function.
pub(crate) fn is_edited(frame: &Frame, edits: &[EditedFile]) -> bool {
    let name = short_name(&frame.function);
    files_of(frame, edits).into_iter().any(|file| has_function(file, &name))
}

/// Returns whether a file has an edited function of this name. The name may lack its type, which is read from the sources.
pub(crate) fn has_function(file: &EditedFile, name: &str) -> bool {
    file.functions.iter().any(|one| one.is_called(name))
}
