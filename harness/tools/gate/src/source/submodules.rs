//! Checks out the submodules of a worktree.

use std::path::Path;

use super::SourceError;
use super::git::{self, entries, git};

/// The file mode with which git lists a submodule.
const SUBMODULE_MODE: &str = "160000";

/// Clones the working tree's submodules into a new worktree, using the network only if a commit is missing. Submodules
/// that are not checked out in the working tree are skipped.
pub(super) fn check_out(working: &Path, tree: &Path) -> Result<(), SourceError> {
    if !tree.join(".gitmodules").is_file() {
        return Ok(());
    }
    for line in entries(tree, &["ls-files", "--stage", "-z"])? {
        let Some((about, path)) = line.split_once('\t') else { continue };
        let (Some(SUBMODULE_MODE), Some(commit)) = (about.split(' ').next(), about.split(' ').nth(1)) else {
            continue;
        };
        let known = working.join(path);
        let folder = tree.join(path);
        let is_checked_out = known.join(".git").exists();
        if is_checked_out && git(&known, &["cat-file", "-e", &format!("{commit}^{{commit}}")]).is_ok() {
            let [from, to] = [&known, &folder].map(|path| path.to_string_lossy());
            git(tree, &["clone", "--quiet", "--shared", "--no-checkout", &from, &to])?;
            git::check_out(&folder, &["checkout", "--quiet", "--detach", commit])?;
            check_out(&known, &folder)?;
        } else if is_checked_out || !known.exists() {
            git::check_out(
                tree,
                &["submodule", "update", "--init", "--checkout", "--recursive", "--", path],
            )?;
        }
    }
    Ok(())
}
