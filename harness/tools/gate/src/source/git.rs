//! Runs git so that the user's settings change neither its answers nor the files of a checkout.

use std::path::Path;

use consensus_bench_data::escape::as_typed;
use consensus_bench_process::child::{ChildExit, TOOL_TIMEOUT, output_of};

use super::{SourceError, environment};

/// The options of every call. An optional lock would remain if git were killed.
const OPTIONS: &str = "--no-optional-locks --no-replace-objects -c color.ui=never -c core.fsmonitor=false \
                       -c core.hooksPath=/dev/null -c submodule.recurse=false";
/// The options that give a checkout all files of its commit, as they were committed.
const CHECKOUT_OPTIONS: &str =
    "-c core.autocrlf=false -c core.eol=lf -c core.attributesFile=/dev/null -c core.sparseCheckout=false";

pub(super) fn git(folder: &Path, arguments: &[&str]) -> Result<ChildExit, SourceError> {
    let mut git = environment::command("git");
    // In other locales, git's errors begin with other words.
    git.current_dir(folder).args(OPTIONS.split(' ')).args(arguments).env("LC_ALL", "C");
    let output = output_of(&mut git, TOOL_TIMEOUT).map_err(|error| SourceError::Git(error.to_string()))?;
    if output.status.success() {
        return Ok(output);
    }
    Err(SourceError::Git(git_error_message(&output.stderr.text())))
}

/// Runs a command that writes the files of a commit.
pub(super) fn check_out(folder: &Path, arguments: &[&str]) -> Result<(), SourceError> {
    git(folder, &CHECKOUT_OPTIONS.split(' ').chain(arguments.iter().copied()).collect::<Vec<_>>()).map(drop)
}

/// Returns the entries that a command with `-z` lists.
pub(super) fn entries(folder: &Path, arguments: &[&str]) -> Result<Vec<String>, SourceError> {
    let listed = git(folder, arguments)?.stdout;
    Ok(String::from_utf8_lossy(&listed).split_terminator('\0').map(String::from).collect())
}

/// Returns git's error message and any remedy after it, without the progress output before it.
pub(super) fn git_error_message(printed: &str) -> String {
    let lines: Vec<&str> = printed.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let is_error = |line: &&str| line.starts_with("fatal:") || line.starts_with("error:");
    let begin = lines.iter().position(is_error).unwrap_or(0);
    match &lines[begin..] {
        [] => "it failed without output".into(),
        lines => lines.join("\n"),
    }
}

/// Says how to get a commit. A plain `git fetch` would add nothing to a clone of one branch, or to a shallow one.
pub(super) fn describe_fetch(name: &str) -> String {
    let (reference, ancestry) = name.split_at(name.find(['^', '~']).unwrap_or(name.len()));
    let remote_branch =
        reference.split_once('/').filter(|(remote, _)| ["origin", "upstream"].contains(remote));
    let is_hash = reference.len() >= 7 && reference.bytes().all(|byte| byte.is_ascii_hexdigit());
    let (remote, wanted) = match remote_branch {
        Some((remote, branch)) => (remote, format!("{branch}:refs/remotes/{reference}")),
        None if is_hash && reference.len() < 40 => ("origin", "refs/heads/*:refs/remotes/origin/*".into()),
        None if is_hash => ("origin", reference.into()),
        None => ("origin", format!("{reference}:{reference}")),
    };
    let fetch = format!("`git fetch {remote} {}`", as_typed(&wanted));
    match (reference, ancestry) {
        ("HEAD" | "@", _) => "a shallow clone gets older commits with `git fetch --unshallow`".into(),
        _ if reference.is_empty() || reference.starts_with('-') => "name a branch, a tag or a commit".into(),
        (_, "") if remote_branch.is_none() && !is_hash => {
            format!("{fetch} gets a branch, and `git fetch --tags` a tag")
        }
        (_, "") if !is_hash => format!("{fetch} gets it"),
        _ => format!("{fetch} gets it; in a shallow clone, add `--unshallow`"),
    }
}

pub(super) fn stdout_text(output: &ChildExit) -> String {
    String::from_utf8_lossy(&output.stdout).trim_end().to_string()
}
