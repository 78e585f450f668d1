//! Commits as folders and programs: worktrees of git that go when they are done with, and builds of them that
//! differ in nothing but their source.

pub(super) mod cargo;
pub(super) mod comments;
pub(super) mod dependencies;
pub(super) mod metadata;
mod submodules;
mod times;

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use consensus_bench_data::store::Store;
use thiserror::Error;

/// Every function of both builds starts at a multiple of 64 bytes: otherwise code that a change did not touch
/// moves, and runs up to a quarter faster or slower. All builds of a side have it, so that they share what they can.
pub(super) const SAME_LAYOUT: &str = "-C llvm-args=-align-all-functions=6";
/// Names of branches that changes leave and come back to.
const BASE_BRANCHES: [&str; 5] = ["origin/HEAD", "origin/main", "origin/master", "main", "master"];
/// Lines of a failed build that are repeated.
const SHOWN_LINES: usize = 12;

/// Why a commit can't be had.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum SourceError {
    /// Git is missing, or this is none of its folders.
    #[error("git: {0}")]
    Git(String),
    #[error("no commit `{name}` here; run `git fetch`; a shallow clone also lacks older commits")]
    NoCommit { name: String },
    /// The working tree is not what is committed.
    #[error("the working tree has changes ({file}, …): `--base` compares commits, so commit or stash them")]
    Dirty { file: String },
    /// A commit does not build.
    #[error("{name} does not build:\n{output}")]
    Build {
        name: String,
        /// The end of what cargo printed.
        output: String,
    },
    /// The build's program is not where it should be.
    #[error("{name} built no {}", program.display())]
    NoProgram {
        name: String,
        /// What it should have built.
        program: PathBuf,
    },
    /// The system refused a file.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
}

/// The workspace that is judged: the one with the committed baselines, or else the one that cargo finds from here.
pub fn workspace(store: &Store) -> PathBuf {
    let keeps_baselines = store.committed.as_deref().and_then(Path::parent);
    keeps_baselines.map(Path::to_path_buf).or_else(cargo::workspace_here).unwrap_or_else(|| ".".into())
}

/// A repository of git.
#[derive(Clone, Debug)]
pub struct Repository {
    /// Its top folder.
    pub root: PathBuf,
}

impl Repository {
    /// The repository of the working folder.
    pub fn here() -> Result<Repository, SourceError> {
        Self::of(Path::new("."))
    }

    /// The repository that a folder belongs to.
    pub fn of(folder: &Path) -> Result<Repository, SourceError> {
        let root = text(&git(folder, &["rev-parse", "--show-toplevel"])?);
        Ok(Repository { root: root.into() })
    }

    /// Where a folder is within the repository: empty for its top, and for what is elsewhere.
    pub fn place_of(&self, folder: &Path) -> PathBuf {
        let (Ok(root), Ok(folder)) = (self.root.canonicalize(), folder.canonicalize()) else {
            return PathBuf::new();
        };
        folder.strip_prefix(root).map(Path::to_path_buf).unwrap_or_default()
    }

    /// The full name of a commit.
    pub fn commit(&self, name: &str) -> Result<String, SourceError> {
        let commit = format!("{name}^{{commit}}");
        // A name that begins like a flag is none of a commit.
        let found = git(&self.root, &["rev-parse", "--verify", "--quiet", "--end-of-options", &commit]);
        found.map(|output| text(&output)).map_err(|error| match error {
            SourceError::Git(_) => SourceError::NoCommit { name: name.into() },
            other => other,
        })
    }

    /// Where a commit left the history of another: their last common ancestor, or the other itself, when the commit
    /// is part of its history. None when they have nothing in common here, as in a shallow clone.
    pub fn left_at(&self, other: &str, commit: &str) -> Option<String> {
        let ancestor = text(&git(&self.root, &["merge-base", other, commit]).ok()?);
        Some(if ancestor == commit { other.into() } else { ancestor })
    }

    /// The branch that the checked-out commit left: the first usual one with commits of its own, or the one that HEAD has
    /// new commits since.
    pub(super) fn base_branch(&self) -> Option<String> {
        let head = self.commit("HEAD").ok()?;
        let is_left = |branch: &&str| {
            let ancestor = git(&self.root, &["merge-base", branch, "HEAD"]);
            ancestor.is_ok_and(|ancestor| text(&ancestor) != head)
        };
        BASE_BRANCHES.iter().copied().find(is_left).map(str::to_string)
    }

    /// Files that differ between commits.
    pub(super) fn changed_files(&self, base: &str, head: &str) -> Result<Vec<String>, SourceError> {
        let quote = ["-c", "core.quotePath=false"];
        let listed =
            git(&self.root, &[&quote[..], &["diff", "--name-only", "--no-renames", base, head]].concat())?;
        Ok(text(&listed).lines().map(str::to_string).collect())
    }

    /// What a commit was merged into, if it is the merge that GitHub makes of a pull request and its newest base, and
    /// checks out unless it is told otherwise.
    pub fn merged_into(&self, commit: &str) -> Option<String> {
        let shown = text(&git(&self.root, &["show", "--no-patch", "--format=%P%n%s", commit]).ok()?);
        let (parents, subject) = shown.split_once('\n')?;
        let (into, change) = parents.split_once(' ')?;
        (subject == format!("Merge {change} into {into}")).then(|| into.into())
    }

    /// Refuses a working tree with changes.
    pub fn check_clean(&self) -> Result<(), SourceError> {
        let status = text(&git(&self.root, &["-c", "core.quotePath=false", "status", "--porcelain"])?);
        match status.lines().next() {
            None => Ok(()),
            Some(line) => Err(SourceError::Dirty {
                file: line.trim_start_matches([' ', 'M', 'A', 'D', '?', 'R']).into(),
            }),
        }
    }

    /// A file as a commit has it; none when it has none of this name.
    pub fn file_at(&self, commit: &str, path: &str) -> Option<Vec<u8>> {
        let shown = git(&self.root, &["show", &format!("{commit}:{path}")]).ok()?;
        Some(shown.stdout)
    }

    /// The commit in its own folder, which is removed with the value. What an earlier run left there is
    /// removed first. Files that are what they were in the last worktree of this folder have the time they
    /// had there.
    pub fn worktree(&self, commit: &str, folder: &Path) -> Result<Worktree, SourceError> {
        self.worktree_of(Path::new(""), commit, folder)
    }

    /// The same of a workspace that has this place within the repository.
    pub fn worktree_of(&self, place: &Path, commit: &str, folder: &Path) -> Result<Worktree, SourceError> {
        // Joined with an empty place a path would end with a slash.
        let workspace = folder.join(place).components().collect();
        let tree = Worktree { root: self.root.clone(), top: folder.into(), folder: workspace };
        tree.remove();
        let path = folder.to_string_lossy();
        git(&self.root, &["worktree", "add", "--detach", "--force", &path, commit])?;
        submodules::check_out(&self.root, folder)?;
        let list = ["ls-files", "--stage", "-z", "--recurse-submodules"];
        // Before 2.36 git does not look into submodules here.
        let listed = git(folder, &list).or_else(|_| git(folder, &list[..3]))?;
        times::keep(folder, &String::from_utf8_lossy(&listed.stdout));
        Ok(tree)
    }
}

/// A commit in a folder. Dropping it removes the folder.
#[derive(Debug)]
pub struct Worktree {
    root: PathBuf,
    /// Of the whole commit.
    top: PathBuf,
    /// Where its workspace is.
    pub folder: PathBuf,
}

impl Worktree {
    fn remove(&self) {
        if !self.top.exists() {
            return;
        }
        let path = self.top.to_string_lossy();
        if git(&self.root, &["worktree", "remove", "--force", &path]).is_err() {
            // Half of one, which git does not know.
            std::fs::remove_dir_all(&self.top).ok();
            git(&self.root, &["worktree", "prune"]).ok();
        }
    }

    /// Gives the commit a lock file when it has none, so that both sides have the same dependencies.
    pub fn lend_lock_file(&self, other: &Worktree) -> Result<(), SourceError> {
        let (own, theirs) = (self.folder.join("Cargo.lock"), other.folder.join("Cargo.lock"));
        if own.exists() || !theirs.exists() || !self.folder.exists() {
            return Ok(());
        }
        std::fs::copy(&theirs, &own).map(|_| ()).map_err(|source| SourceError::Io { path: own, source })
    }

    /// Whether another commit has the same lock file.
    pub fn has_lock_file_of(&self, other: &Worktree) -> bool {
        let lock = |tree: &Worktree| std::fs::read(tree.folder.join("Cargo.lock")).ok();
        lock(self) == lock(other)
    }

    /// Builds a program as cargo does here, optimised, with the lock file as it is, into its own target folder;
    /// `arguments` say which. Gives its path.
    pub fn build(
        &self,
        name: &str,
        arguments: &[String],
        program: &str,
        target: &Path,
    ) -> Result<PathBuf, SourceError> {
        self.build_with_progress(name, arguments, program, target, &|_| {})
    }

    /// The same, with a call for each package that is built.
    pub(super) fn build_with_progress(
        &self,
        name: &str,
        arguments: &[String],
        program: &str,
        target: &Path,
        progress: &dyn Fn(&str),
    ) -> Result<PathBuf, SourceError> {
        // Cargo would look for one in the folders above, and find that of the working tree.
        let manifest = self.folder.join("Cargo.toml");
        if !manifest.is_file() {
            let place = manifest.strip_prefix(&self.top).unwrap_or(&manifest);
            let output = format!("this commit has no {}", place.display());
            return Err(SourceError::Build { name: name.into(), output });
        }
        program_of(cargo::optimised("build", &self.folder, target), name, arguments, program, progress)
    }
}

/// Runs a build of what errors call `name`, and gives the path of its program.
pub(super) fn program_of(
    mut build: Command,
    name: &str,
    arguments: &[String],
    program: &str,
    progress: &dyn Fn(&str),
) -> Result<PathBuf, SourceError> {
    build.args(["--quiet", "--message-format=json-render-diagnostics"]).args(arguments);
    let made = cargo::programs_of(build, progress)
        .map_err(|source| SourceError::Io { path: "cargo".into(), source })?;
    let programs = made.map_err(|printed| {
        let lines: Vec<&str> = printed.lines().collect();
        SourceError::Build {
            name: name.into(),
            output: lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n"),
        }
    })?;
    // It may be elsewhere than expected, as with a `build.target`.
    let found = programs.into_iter().find(|path| path.ends_with(program));
    found.ok_or_else(|| SourceError::NoProgram { name: name.into(), program: program.into() })
}

impl Drop for Worktree {
    fn drop(&mut self) {
        self.remove();
    }
}

fn git(folder: &Path, arguments: &[&str]) -> Result<Output, SourceError> {
    let output = Command::new("git")
        .current_dir(folder)
        .args(arguments)
        // In other languages its errors begin with another word.
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .output()
        .map_err(|error| SourceError::Git(error.to_string()))?;
    if output.status.success() {
        return Ok(output);
    }
    Err(SourceError::Git(reason_in(&String::from_utf8_lossy(&output.stderr))))
}

/// What git prints of a failure, with the remedy that may follow, and without the progress before it.
fn reason_in(printed: &str) -> String {
    let lines: Vec<&str> = printed.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let is_error = |line: &&str| line.starts_with("fatal:") || line.starts_with("error:");
    let begin = lines.iter().position(is_error).unwrap_or(0);
    match &lines[begin..] {
        [] => "it failed without output".into(),
        lines => lines.join("\n"),
    }
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).trim_end().to_string()
}

#[cfg(test)]
mod tests;
