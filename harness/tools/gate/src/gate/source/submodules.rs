//! Submodules of a commit in a folder of its own.

use std::path::Path;

use super::{SourceError, git};

/// How git lists one.
const SUBMODULE: &str = "160000";

/// Gives a new worktree the submodules that the working tree has, from there: without the network, unless a commit is
/// missing. What is not checked out in the working tree is not needed here either.
pub(super) fn check_out(working: &Path, tree: &Path) -> Result<(), SourceError> {
    if !tree.join(".gitmodules").is_file() {
        return Ok(());
    }
    let listed = git(tree, &["ls-files", "--stage", "-z"])?;
    for line in String::from_utf8_lossy(&listed.stdout).split('\0') {
        let Some((about, path)) = line.split_once('\t') else { continue };
        let (Some(SUBMODULE), Some(commit)) = (about.split(' ').next(), about.split(' ').nth(1)) else {
            continue;
        };
        let (known, folder) = (working.join(path), tree.join(path));
        let is_checked_out = known.join(".git").exists();
        if is_checked_out && git(&known, &["cat-file", "-e", &format!("{commit}^{{commit}}")]).is_ok() {
            let [from, to] = [&known, &folder].map(|path| path.to_string_lossy());
            git(tree, &["clone", "--quiet", "--shared", "--no-checkout", &from, &to])?;
            git(&folder, &["checkout", "--quiet", "--detach", commit])?;
            check_out(&known, &folder)?;
        } else if is_checked_out || !known.exists() {
            git(tree, &["submodule", "update", "--init", "--recursive", "--", path])?;
        }
    }
    Ok(())
}
