//! The two commits of a change. They are resolved once, and everything else about the change is read from them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use consensus_bench_data::text;
use consensus_bench_store::Store;

use crate::error::GateError;
use crate::options::{GateOptions, HEAD};
use crate::source;
use crate::source::{Repository, SourceError, comments};
use consensus_bench_compare::policy::{POLICY_PATH, Policy};
use consensus_bench_compare::verdict::{SideDescription, Tier};

/// The length of a commit hash in messages.
const SHORT_HASH_LEN: usize = 10;
/// The lines with which Rust builds another file into a program, even a picture or a document.
const INCLUDE_LINES: &str = r"#\[path|include(_str|_bytes)?!";

/// The head, and the base if there is one.
#[derive(Default)]
pub(crate) struct Commits {
    /// The checked-out commit, or `None` outside git.
    pub(crate) head: Option<CheckedOut>,
    pub(crate) base: Option<BaseCommit>,
    /// Whether there is no earlier commit to compare with. If so, committed baselines are not required.
    pub(crate) is_first: bool,
    /// Whether that is so because the change adds the workspace.
    pub(crate) adds_workspace: bool,
}

/// The working tree as it was when the gate started.
pub(crate) struct CheckedOut {
    pub(crate) repository: Repository,
    /// The workspace's path within the repository.
    pub(crate) workspace_path: PathBuf,
    pub(crate) commit: String,
    /// A file that differs from the commit, if there is any.
    pub(crate) changed_file: Option<String>,
}

/// The commit that the head is compared with.
pub(crate) struct BaseCommit {
    /// The name as it was given.
    pub(crate) name: String,
    pub(crate) commit: String,
    /// The files that differ from the head's, as paths from the top of the repository.
    pub(crate) changed_files: Vec<String>,
    /// The base's policy, if the change edits it.
    pub(crate) policy: Option<Policy>,
}

impl CheckedOut {
    pub(crate) fn find(store: &Store) -> Result<CheckedOut, SourceError> {
        let workspace = source::workspace(store);
        let repository = Repository::of(&workspace)?;
        let commit = repository.commit("HEAD")?;
        let changed_file = match repository.check_clean() {
            Err(SourceError::Dirty { file }) => Some(file),
            checked => checked.map(|()| None)?,
        };
        Ok(CheckedOut { workspace_path: repository.place_of(&workspace), repository, commit, changed_file })
    }

    /// Returns the commit, followed by `+` if the working tree has changes.
    fn describe(&self) -> String {
        format!("{}{}", self.commit, if self.changed_file.is_some() { "+" } else { "" })
    }

    /// Returns the path of a workspace's file from the top of the repository.
    pub(crate) fn path_of(&self, file: &str) -> String {
        self.workspace_path.join(file).display().to_string()
    }

    /// Returns the policy at `path` as a commit has it, or `None` if it is the same as now or not part of the repository.
    fn policy_in(&self, commit: &str, path: &Path, now: &Policy) -> Result<Option<Policy>, String> {
        let usual = self.path_of(POLICY_PATH);
        let place =
            if path.is_file() { self.repository.place_of(path).display().to_string() } else { usual.clone() };
        let before = self.repository.file_at(commit, &place);
        if before == std::fs::read(path).ok() || before.is_none() && place != usual {
            return Ok(None);
        }
        let text = text::decode(before.clone().unwrap_or_default()).map_err(|error| error.to_string())?;
        let mut policy = Policy::parse(path, &text).map_err(|error| error.to_string())?;
        // The shipped policy does not know how another project is built.
        if before.is_none() {
            policy.build = now.build.clone();
        }
        Ok(Some(policy))
    }
}

impl Commits {
    /// Resolves both commits, and adds to `notes` what a reader should know about them. The base is the merge base,
    /// because later commits on the base branch are not part of the change.
    pub(crate) fn resolve(
        store: &Store,
        options: &GateOptions,
        notes: &mut Vec<String>,
    ) -> Result<Commits, GateError> {
        let head = CheckedOut::find(store);
        let Some(name) = options.base.as_ref().filter(|name| !is_null_hash(name)) else {
            notes.extend(options.base.is_some().then(|| "there is no earlier commit to compare with".into()));
            return Ok(Commits {
                head: head.ok(),
                base: None,
                is_first: options.base.is_some(),
                adds_workspace: false,
            });
        };
        let head = head?;
        let repository = &head.repository;
        let tip = head.repository.commit(name)?;
        let runs = |tier: &Tier| options.tiers.contains(tier) && options.policy.runs(*tier);
        let builds = [Tier::Instructions, Tier::Paired].iter().any(runs);
        if let Some(file) = head.changed_file.clone().filter(|_| builds) {
            return Err(SourceError::Dirty { file }.into());
        }
        let left = repository.left_at(&tip, &head.commit);
        match &left {
            Some(commit) if *commit != tip => notes.push(format!(
                "`{name}` has new commits since this change branched off: compared with the merge base {}",
                short_hash(commit)
            )),
            Some(_) => {}
            None => notes.push(format!(
                "`{name}` has no commit in common with this change in this clone: compared with its tip, which may \
                 contain newer changes (`git fetch --unshallow` fetches the history of a shallow clone)"
            )),
        }
        let commit = left.unwrap_or(tip);
        if let Some(into) = repository.merged_into(&head.commit).filter(|into| *into != commit) {
            notes.push(format!(
                "HEAD is not the change itself but its merge into {}, so earlier commits on the base branch are judged \
                 as part of the change: check out the change (with `ref: ${{{{ github.event.pull_request.head.sha \
                 }}}}` in a workflow of GitHub), or compare with `--base HEAD^1`",
                short_hash(&into)
            ));
        }
        let changed_files = repository.changed_files(&commit, &head.commit)?;
        let manifest = head.path_of("Cargo.toml");
        let has = |commit: &str, file: &str| repository.file_at(commit, file).is_some();
        let is_moved =
            || changed_files.iter().any(|file| file.ends_with("Cargo.toml") && !has(&head.commit, file));
        if has(&head.commit, &manifest) && !has(&commit, &manifest) && !is_moved() {
            notes.push(format!("this change adds {manifest}, so `{name}` has no program to compare with"));
            return Ok(Commits { head: Some(head), base: None, is_first: true, adds_workspace: true });
        }
        let policy = head.policy_in(&commit, &options.policy_path, &options.policy).unwrap_or_else(|error| {
            notes.push(format!(
                "the change edits the policy, but the base's can't be read, so nothing is declared: {error}"
            ));
            None
        });
        let base = BaseCommit { name: name.clone(), commit, changed_files, policy };
        Ok(Commits { head: Some(head), base: Some(base), is_first: false, adds_workspace: false })
    }

    /// Returns the base and the head, or `None` without a base.
    pub(crate) fn both(&self) -> Option<(&BaseCommit, &CheckedOut)> {
        self.base.as_ref().zip(self.head.as_ref())
    }

    /// Returns both commits like `both`, unless the working tree has changes.
    pub(crate) fn both_if_clean(&self) -> Option<(&BaseCommit, &CheckedOut)> {
        self.both().filter(|(_, head)| head.changed_file.is_none())
    }

    /// Returns the base as reports name it.
    pub(crate) fn describe_base(&self) -> Option<SideDescription> {
        self.base
            .as_ref()
            .map(|base| SideDescription { name: base.name.clone(), commit: Some(base.commit.clone()) })
    }

    /// Returns the head as reports name it.
    pub(crate) fn describe_head(&self) -> SideDescription {
        SideDescription { name: HEAD.into(), commit: self.head.as_ref().map(CheckedOut::describe) }
    }

    /// Returns whether the working tree has left the head since the start.
    pub(crate) fn has_head_moved(&self, store: &Store) -> bool {
        self.head
            .as_ref()
            .is_some_and(|head| CheckedOut::find(store).is_ok_and(|now| now.describe() != head.describe()))
    }

    /// Returns the files that differ in more than comments. Returns `None` without a base, with uncommitted changes, and
    /// if no file differs at all.
    pub(crate) fn changed_code(&self) -> Option<Vec<&String>> {
        let (base, head) = self.both_if_clean().filter(|(base, _)| !base.changed_files.is_empty())?;
        let versions =
            |file: &str| [&base.commit, &head.commit].map(|side| head.repository.file_at(side, file));
        let included = included_files(head.repository.rust_lines(&head.commit, INCLUDE_LINES));
        let is_code = |file: &&String| {
            let is_built_in =
                included.contains(Path::new(file)) && comments::is_same_code(file, || [None, None]);
            is_built_in || !comments::is_same_code(file, || versions(file))
        };
        Some(base.changed_files.iter().filter(is_code).collect())
    }

    /// Returns a workspace file as it was before the change: in the base or, without a base, in the latest commit.
    pub(crate) fn file_before_change(&self, path: &str) -> Option<Vec<u8>> {
        let head = self.head.as_ref()?;
        let repository = &head.repository;
        let path = head.path_of(path);
        let commit = self.base.as_ref().map_or(&head.commit, |base| &base.commit);
        // Git follows no symbolic link in a path.
        let real = repository.place_of(&repository.root.join(&path));
        repository.file_at(commit, &path).or_else(|| repository.file_at(commit, &real.to_string_lossy()))
    }
}

/// Returns the files that these lines of Rust files include in a program, as paths from the top of the repository.
fn included_files(lines: Vec<(String, String)>) -> BTreeSet<PathBuf> {
    let resolve = |file: &str, literal: &str| {
        let mut path = PathBuf::from(file).with_file_name("");
        for part in literal.split('/').filter(|part| *part != ".") {
            if part == ".." {
                path.pop();
            } else {
                path.push(part);
            }
        }
        path
    };
    let of_code = lines.iter().filter(|(_, line)| !line.contains("doc = "));
    of_code
        .flat_map(|(file, line)| line.split('"').skip(1).step_by(2).map(|literal| resolve(file, literal)))
        .collect()
}

/// Returns whether `name` is the all-zero hash, which git and GitHub use for the commit before the first.
fn is_null_hash(name: &str) -> bool {
    matches!(name.len(), 40 | 64) && name.bytes().all(|digit| digit == b'0')
}

fn short_hash(commit: &str) -> &str {
    &commit[..SHORT_HASH_LEN.min(commit.len())]
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn git(folder: &Path, arguments: &[&str]) {
        let identity = ["-c", "user.name=a", "-c", "user.email=a@example.org"];
        let status = Command::new("git").current_dir(folder).args(identity).args(arguments).status().unwrap();
        assert!(status.success(), "{arguments:?}");
    }

    fn options(base: &str) -> GateOptions {
        GateOptions {
            tiers: vec![Tier::Exact],
            tiers_named: false,
            protocols: Vec::new(),
            base: Some(base.into()),
            counts_of_base: false,
            policy: Policy::shipped().unwrap(),
            policy_path: "policy.toml".into(),
            reproduce: String::new(),
        }
    }

    #[test]
    fn committed_counts_are_found_in_a_nested_workspace() {
        let folder = tempfile::tempdir().unwrap();
        let baselines = folder.path().join("rust/baselines");
        std::fs::create_dir_all(&baselines).unwrap();
        std::fs::write(baselines.join("exact.json"), "counts").unwrap();
        git(folder.path(), &["init", "--quiet", "--initial-branch", "main"]);
        git(folder.path(), &["add", "--all"]);
        git(folder.path(), &["commit", "--quiet", "--message", "x"]);
        let store =
            Store { home: folder.path().join("home"), committed: Some(baselines), fingerprint: "x".into() };
        let mut notes = Vec::new();
        let commits = Commits::resolve(&store, &options("main"), &mut notes).unwrap();
        assert_eq!(
            (commits.file_before_change("baselines/exact.json").unwrap(), notes),
            (b"counts".into(), vec![])
        );
        let described = commits.describe_head();
        assert!(!commits.has_head_moved(&store));
        git(folder.path(), &["commit", "--quiet", "--allow-empty", "--message", "y"]);
        assert!(commits.has_head_moved(&store) && commits.describe_head() == described);
    }

    #[test]
    fn a_picture_in_a_program_is_included_and_its_documentation_is_not() {
        let lines =
            [r#"const A: &str = include_str!("../art/a.svg");"#, r#"#![doc = include_str!("../README.md")]"#];
        let included = included_files(lines.map(|line| ("own/src/lib.rs".into(), line.into())).into());
        assert_eq!(included, [PathBuf::from("own/art/a.svg")].into());
    }

    #[test]
    fn all_zero_commit_gives_no_base_and_a_note() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store { home: folder.path().into(), committed: None, fingerprint: "x".into() };
        let mut notes = Vec::new();
        let commits = Commits::resolve(&store, &options(&"0".repeat(40)), &mut notes).unwrap();
        assert!(commits.is_first && commits.base.is_none() && notes.len() == 1, "{notes:?}");
        assert!(!is_null_hash("0") && !is_null_hash(&"1".repeat(40)));
    }
}
