//! Checks out commits in temporary git worktrees, and builds them so that the programs differ only in their source.

pub(crate) mod cargo;
pub(crate) mod comments;
pub(crate) mod dependencies;
pub(crate) mod environment;
mod git;
pub(crate) mod lock_file;
pub(crate) mod metadata;
pub(crate) mod neighbours;
pub(crate) mod running;
mod submodules;
mod times;
mod toolchain;

use std::path::{Path, PathBuf};
use std::process::Command;

use consensus_bench_owned::Temporary;
use consensus_bench_store::Store;
use thiserror::Error;

use self::git::{entries, git, stdout_text};

/// The flag that aligns every function to 64 bytes. Without it, code that a change did not touch moves, and runs up to
/// a quarter faster or slower. All builds of a side use it, so that they can share artifacts.
pub(crate) const ALIGN_FUNCTIONS_FLAG: &str = "-C llvm-args=-align-all-functions=6";
/// The name that stands for the working tree where a function takes a commit.
pub(crate) const WORKING_TREE: &str = "";
/// The usual names of base branches.
const BASE_BRANCHES: [&str; 5] = ["origin/HEAD", "origin/main", "origin/master", "main", "master"];
/// The files beside a `Cargo.toml` that cargo or the gate reads if they exist.
const READ_UNASKED: [&str; 6] = [
    "build.rs",
    ".cargo/config",
    ".cargo/config.toml",
    "ci/policy.toml",
    "ci/accepted.toml",
    "baselines/exact.json",
];
/// The number of lines shown from the output of a failed build.
const MAX_ERROR_LINES: usize = 12;

/// The reason why a commit can't be checked out or built.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum SourceError {
    /// Git is missing or failed, or the folder is not in a repository.
    #[error("git: {0}")]
    Git(String),
    #[error("no commit `{name}` here; {}", git::describe_fetch(name))]
    NoCommit { name: String },
    /// The working tree has uncommitted changes.
    #[error("the working tree has changes ({file}, …): `--base` compares commits, so commit or stash them")]
    Dirty { file: String },
    /// A commit does not build.
    #[error("{name} does not build:\n{output}")]
    Build {
        name: String,
        /// The last lines of cargo's output.
        output: String,
    },
    /// The machine had no room or no memory for a build, which says nothing about the commit.
    #[error("{name} can't be built on this machine: {lack}")]
    Machine {
        name: String,
        /// The resource that the machine lacks, with the remedy.
        lack: &'static str,
    },
    /// Both sides would import a library that the change edits from one place.
    #[error("the change edits `{library}`, but both sides import it from {}; install it for each side with `build` in the \
        manifest, as docs/guides/other-languages.md shows", path.display())]
    SharedLibrary { library: String, path: PathBuf },
    /// The builds of both sides install a file in one place.
    #[error("the manifest's `build` replaces {}, so both sides would run one version; let it install into the manifest's \
        folder, and name that file in `command`", path.display())]
    SharedProgram { path: PathBuf },
    /// The build did not produce the expected program.
    #[error("{name} built no {}", program.display())]
    NoProgram {
        name: String,
        /// The expected program.
        program: PathBuf,
    },
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
}

impl SourceError {
    /// Returns the error of a cargo command that has failed with this output.
    pub(crate) fn of_cargo(name: &str, printed: &str) -> SourceError {
        match cargo::lack_of_machine(printed) {
            Some(lack) => SourceError::Machine { name: name.into(), lack },
            None => SourceError::Build { name: name.into(), output: excerpt(printed) },
        }
    }
}

/// Returns the workspace to judge: the one with the committed baselines, or else the one that cargo finds from the
/// current folder.
pub fn workspace(store: &Store) -> PathBuf {
    let keeps_baselines = store.committed.as_deref().and_then(Path::parent);
    keeps_baselines.map(Path::to_path_buf).or_else(cargo::current_workspace).unwrap_or_else(|| ".".into())
}

/// A git repository.
#[derive(Clone, Debug)]
pub(crate) struct Repository {
    /// Its top folder.
    pub root: PathBuf,
}

impl Repository {
    /// Returns the repository that a folder belongs to.
    pub fn of(folder: &Path) -> Result<Repository, SourceError> {
        let root = stdout_text(&git(folder, &["rev-parse", "--show-toplevel"])?);
        Ok(Repository { root: root.into() })
    }

    /// Returns a folder's path within the repository. It is empty for the top folder and for folders outside the
    /// repository.
    pub(crate) fn place_of(&self, folder: &Path) -> PathBuf {
        let (Ok(root), Ok(folder)) = (self.root.canonicalize(), folder.canonicalize()) else {
            return PathBuf::new();
        };
        folder.strip_prefix(root).map(Path::to_path_buf).unwrap_or_default()
    }

    /// Returns the full hash of a commit.
    pub(crate) fn commit(&self, name: &str) -> Result<String, SourceError> {
        let commit = format!("{name}^{{commit}}");
        // `--end-of-options` keeps a name that begins with a dash from being read as a flag.
        let found = git(&self.root, &["rev-parse", "--verify", "--quiet", "--end-of-options", &commit]);
        found.map(|output| stdout_text(&output)).map_err(|error| match error {
            SourceError::Git(_) => SourceError::NoCommit { name: name.into() },
            other => other,
        })
    }

    /// Returns the merge base of two commits, or `other` itself if `commit` is its ancestor. Returns `None` if they
    /// have no common ancestor here, as in a shallow clone.
    pub(crate) fn left_at(&self, other: &str, commit: &str) -> Option<String> {
        let ancestor = stdout_text(&git(&self.root, &["merge-base", other, commit]).ok()?);
        Some(if ancestor == commit { other.into() } else { ancestor })
    }

    /// Returns the base branch of the checked-out commit: the first of the usual branches that does not already contain
    /// HEAD.
    pub(crate) fn base_branch(&self) -> Option<String> {
        let head = self.commit("HEAD").ok()?;
        let is_left = |branch: &&str| {
            let ancestor = git(&self.root, &["merge-base", branch, "HEAD"]);
            ancestor.is_ok_and(|ancestor| stdout_text(&ancestor) != head)
        };
        BASE_BRANCHES.iter().copied().find(is_left).map(str::to_string)
    }

    /// Returns the files that differ between two commits.
    pub(crate) fn changed_files(&self, base: &str, head: &str) -> Result<Vec<String>, SourceError> {
        let options = ["-z", "--name-only", "--no-renames", "--ignore-submodules=none"];
        match head {
            WORKING_TREE => {
                entries(&self.root, &[&["diff", "--no-ext-diff"], &options[..], &[base, "--"]].concat())
            }
            _ => entries(&self.root, &[&["diff-tree", "-r"], &options[..], &[base, head]].concat()),
        }
    }

    /// Returns the folders that hold a `Cargo.toml` in a commit.
    pub(crate) fn package_folders(&self, commit: &str) -> Vec<PathBuf> {
        let of_commit = ["ls-tree", "-r", "-z", "--name-only", commit];
        let arguments: &[&str] = if commit == WORKING_TREE { &["ls-files", "-z"] } else { &of_commit };
        let files = entries(&self.root, arguments).unwrap_or_default();
        let manifests = files.iter().map(Path::new).filter(|file| file.ends_with("Cargo.toml"));
        manifests.filter_map(Path::parent).map(PathBuf::from).collect()
    }

    /// Returns the working tree's edits of Rust files and manifests since a commit, as a diff without context.
    pub(crate) fn edits_since(&self, commit: &str) -> String {
        let options = "-c core.quotePath=false diff-index --patch --unified=0 --no-prefix --no-renames";
        let mut arguments: Vec<&str> = options.split(' ').collect();
        arguments.extend([commit, "--", "*.rs", "*Cargo.toml", "*Cargo.lock"]);
        git(&self.root, &arguments).map(|output| stdout_text(&output)).unwrap_or_default()
    }

    /// Returns the lines of a commit's Rust files that match an extended regular expression, each after its file.
    pub(crate) fn rust_lines(&self, commit: &str, pattern: &str) -> Vec<(String, String)> {
        let options =
            ["grep", "-z", "-I", "-E", "--no-line-number", "--no-column", "--no-color", "-e", pattern];
        // Git fails if nothing matches.
        let place = if commit == WORKING_TREE { "--untracked" } else { commit };
        let found = git(&self.root, &[&options[..], &[place, "--", "*.rs"]].concat());
        let found = found.map(|output| stdout_text(&output)).unwrap_or_default();
        let prefix = format!("{commit}:");
        let lines =
            found.lines().filter_map(|line| line.strip_prefix(&prefix).unwrap_or(line).split_once('\0'));
        lines.map(|(file, line)| (file.into(), line.into())).collect()
    }

    /// Returns the first parent of `commit` if it is GitHub's merge of a pull request into its latest base, which
    /// GitHub checks out by default.
    pub(crate) fn merged_into(&self, commit: &str) -> Option<String> {
        let object = stdout_text(&git(&self.root, &["cat-file", "commit", commit]).ok()?);
        let (header, message) = object.split_once("\n\n")?;
        let mut parents = header.lines().filter_map(|line| line.strip_prefix("parent "));
        let into = parents.next()?;
        let change = parents.next()?;
        let subject = message.lines().next()?;
        (subject == format!("Merge {change} into {into}")).then(|| into.into())
    }

    /// Refuses a working tree with changes. An untracked file counts only if cargo or the gate would read it without
    /// being told to. A lock file does not count, because cargo rewrites a stale one before the gate starts.
    pub(crate) fn check_clean(&self) -> Result<(), SourceError> {
        let status = ["status", "--porcelain", "-z", "--untracked-files=no", "--ignore-submodules=untracked"];
        // Each entry begins with two letters and a space.
        let changed = entries(&self.root, &status)?
            .iter()
            .filter_map(|entry| entry.get(3..))
            .find(|file| !Path::new(file).ends_with(lock_file::FILE))
            .map(String::from);
        let untracked = entries(&self.root, &["ls-files", "--others", "--exclude-standard", "-z"])?;
        let is_read = |file: &&String| {
            let mut names = READ_UNASKED.iter().chain(&toolchain::FILES);
            let Some(folder) = names.find_map(|name| file.strip_suffix(name)) else { return false };
            let manifest = format!("{folder}Cargo.toml");
            folder.is_empty()
                || folder.ends_with('/')
                    && self.root.join(&manifest).is_file()
                    && !untracked.contains(&manifest)
        };
        // The status omits files that are marked as `skip-worktree` or `assume-unchanged`.
        let tagged = entries(&self.root, &["ls-files", "-v", "-z"])?;
        let mut hidden =
            tagged.iter().filter(|entry| !entry.starts_with('H')).filter_map(|entry| entry.get(2..));
        let differs = |file: &&str| {
            std::fs::read(self.root.join(file)).is_ok_and(|now| Some(now) != self.file_at("HEAD", file))
        };
        let changed = changed.or_else(|| hidden.find(differs).map(String::from));
        match changed.or_else(|| untracked.iter().find(is_read).cloned()) {
            None => Ok(()),
            Some(file) => Err(SourceError::Dirty { file }),
        }
    }

    /// Returns a file's content at a commit, or `None` if the commit has no such file.
    pub(crate) fn file_at(&self, commit: &str, path: &str) -> Option<Vec<u8>> {
        if commit == WORKING_TREE {
            return std::fs::read(self.root.join(path)).ok();
        }
        let shown = git(&self.root, &["cat-file", "blob", &format!("{commit}:{path}")]).ok()?;
        Some(shown.stdout)
    }

    /// Checks out a commit in `folder`, after removing what a killed run left there. Fails if anything else is there. The
    /// folder is removed on drop. Files that are unchanged since the last worktree in this folder keep their modification times.
    /// The workspace is at the path `place` within the repository.
    pub(crate) fn worktree(
        &self,
        place: &Path,
        commit: &str,
        folder: &Path,
    ) -> Result<Worktree, SourceError> {
        // Normalise the path, because joining an empty `place` adds a trailing slash.
        let workspace = folder.join(place).components().collect();
        let reserved = std::fs::create_dir_all(folder.parent().unwrap_or(folder))
            .and_then(|()| Temporary::at(folder))
            .map_err(|source| SourceError::Io { path: folder.into(), source })?;
        let root = self.root.clone();
        let tree = Worktree { root, top: folder.into(), folder: workspace, _reserved: Some(reserved) };
        let path = folder.to_string_lossy();
        // A checkout that was killed is still locked, and needs the flag twice.
        git::check_out(&self.root, &["worktree", "add", "--detach", "--force", "--force", &path, commit])?;
        submodules::check_out(&self.root, folder)?;
        let list = ["ls-files", "--stage", "-z", "--recurse-submodules"];
        // Before 2.36 git does not look into submodules here.
        let listed = git(folder, &list).or_else(|_| git(folder, &list[..3]))?;
        times::restore(folder, &String::from_utf8_lossy(&listed.stdout));
        Ok(tree)
    }
}

/// A commit in a folder. Dropping it removes the folder.
#[derive(Debug)]
pub(crate) struct Worktree {
    root: PathBuf,
    /// The top folder of the checkout.
    pub(crate) top: PathBuf,
    /// The folder of the workspace.
    pub folder: PathBuf,
    /// The guard that removes the checkout, together with its entry in the repository.
    _reserved: Option<Temporary>,
}

impl Worktree {
    /// Returns the name of the toolchain that builds this commit, or `None` without rustup, and the text of the file in
    /// which the commit chooses one. `name` identifies the side in errors.
    pub(crate) fn toolchain(&self, name: &str) -> Result<(Option<String>, Option<Vec<u8>>), SourceError> {
        let folder = std::path::absolute(&self.folder).unwrap_or_else(|_| self.folder.clone());
        let toolchain = toolchain::of_commit(&folder, cargo::folder_outside(&folder))
            .map_err(|output| SourceError::Build { name: name.into(), output })?;
        Ok((toolchain, toolchain::file_of_commit(&folder).and_then(|file| std::fs::read(file).ok())))
    }

    /// Builds a program in the target directory `target`, optimised and with the lock file unchanged, and returns its
    /// path. `arguments` tell cargo what to build.
    /// `progress` is called for each package that is built.
    pub(crate) fn build(
        &self,
        name: &str,
        arguments: &[String],
        program: &str,
        target: &Path,
        progress: &dyn Fn(&str),
    ) -> Result<PathBuf, SourceError> {
        // Without a manifest here, cargo would search the parent folders and find that of the working tree.
        let manifest = self.folder.join("Cargo.toml");
        if !manifest.is_file() {
            let place = manifest.strip_prefix(&self.top).unwrap_or(&manifest);
            let output = format!("this commit has no {}", place.display());
            return Err(SourceError::Build { name: name.into(), output });
        }
        run_build(cargo::optimised_command("build", &self.folder, target), name, arguments, program, progress)
    }
}

/// Runs a build and returns the path of its program. `name` identifies the build in errors.
pub(crate) fn run_build(
    mut build: Command,
    name: &str,
    arguments: &[String],
    program: &str,
    progress: &dyn Fn(&str),
) -> Result<PathBuf, SourceError> {
    build.args(["--quiet", "--message-format=json-render-diagnostics"]).args(arguments);
    let made = cargo::built_programs(build, progress)
        .map_err(|source| SourceError::Io { path: "cargo".into(), source })?;
    let programs = made.map_err(|printed| SourceError::of_cargo(name, &printed))?;
    // Use the path that cargo reports, which depends on settings such as `build.target`.
    let found = programs.into_iter().find(|path| path.ends_with(program));
    found.ok_or_else(|| SourceError::NoProgram { name: name.into(), program: program.into() })
}

/// Returns the last lines of a failed build, after its first error and that error's location if they came earlier.
fn excerpt(printed: &str) -> String {
    let lines: Vec<_> = printed.lines().collect();
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(MAX_ERROR_LINES));
    let first_error = earlier.iter().skip_while(|line| !line.starts_with("error")).take(2);
    first_error.chain(last).copied().collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests;
