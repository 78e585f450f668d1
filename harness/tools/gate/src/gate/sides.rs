//! Checks out and builds the two sides of a change: the base and the head.
//!
//! Each side keeps its own lock file, because a changed dependency is part of the change. A base without one uses the
//! head's.

use std::path::{Path, PathBuf};

use consensus_bench_data::caller::folder_of_caller;
use consensus_bench_data::named_manifests::NamedManifest;
use consensus_bench_data::output::as_typed;
use consensus_bench_data::store::Store;

use super::error::GateError;
use super::manifests;
use super::options::{BASE, FOLDER, GateOptions, HEAD, target_dir};
use super::reach::{self, SourceChange};
use super::source::metadata::Metadata;
use super::source::{self, Repository, Worktree, comments, dependencies};
use crate::report::{SideDescription, Tier};

/// The length of a commit hash in messages.
const SHORT_HASH_LEN: usize = 10;

/// The commit that the head is compared with.
struct BaseCommit {
    repository: Repository,
    /// The workspace's path within the repository.
    workspace_path: PathBuf,
    name: String,
    commit: String,
    head: String,
}

/// Programs of both commits.
#[derive(Clone, Debug)]
pub(super) struct BuiltPrograms {
    pub(super) base: PathBuf,
    pub(super) copy: PathBuf,
    pub(super) head: PathBuf,
}

/// Both sides, each checked out and built when a tier first needs it.
pub(super) struct Checkouts<'a> {
    store: &'a Store,
    options: &'a GateOptions,
    base: Option<BaseCommit>,
    /// The worktrees of base and head, which are removed on drop.
    trees: Option<[Worktree; 2]>,
    built: Option<BuiltPrograms>,
    /// Whether there is no earlier commit to compare with. If so, committed baselines are not required.
    pub(super) is_first_commit: bool,
    /// Notes for the report, one sentence each.
    pub(super) notes: Vec<String>,
}

impl<'a> Checkouts<'a> {
    /// Finds the base. It is the merge base, because later commits on the base branch are not part of the change.
    pub(super) fn find(store: &'a Store, options: &'a GateOptions) -> Result<Self, GateError> {
        let mut sides = Self::empty(store, options);
        let Some(name) = &options.base else { return Ok(sides) };
        if is_null_hash(name) {
            sides.is_first_commit = true;
            sides.notes.push("there is no earlier commit to compare with".into());
            return Ok(sides);
        }
        let workspace = source::workspace(store);
        let repository = Repository::of(&workspace)?;
        let workspace_path = repository.place_of(&workspace);
        let tip = repository.commit(name)?;
        let of_commits = [Tier::Instructions, Tier::Paired];
        let runs = |tier: &Tier| options.tiers.contains(tier) && options.policy.runs(*tier);
        if of_commits.iter().any(runs) || options.counts_of_base {
            repository.check_clean()?;
        }
        let head = repository.commit("HEAD")?;
        let left = repository.left_at(&tip, &head);
        match &left {
            Some(commit) if *commit != tip => {
                sides.notes.push(format!(
                    "`{name}` has new commits since this change branched off: compared with the merge base {}",
                    short_hash(commit)
                ));
            }
            Some(_) => {}
            None => sides.notes.push(format!(
                "`{name}` has no commit in common with this change in this clone: compared with its tip, which may \
                 contain newer changes (`git fetch --unshallow` fetches the history of a shallow clone)"
            )),
        }
        let commit = left.unwrap_or(tip);
        if let Some(into) = repository.merged_into(&head).filter(|into| *into != commit) {
            sides.notes.push(format!(
                "HEAD is not the change itself but its merge into {}, so earlier commits on the base branch are judged \
                 as part of the change: check out the change (with `ref: ${{{{ github.event.pull_request.head.sha \
                 }}}}` in a workflow of GitHub), or compare with `--base HEAD^1`",
                short_hash(&into)
            ));
        }
        let manifest = workspace_path.join("Cargo.toml").display().to_string();
        let is_moved = || {
            let files = repository.changed_files(&commit, &head).unwrap_or_default();
            files.iter().any(|file| file.ends_with("Cargo.toml") && repository.file_at(&head, file).is_none())
        };
        if repository.file_at(&head, &manifest).is_some()
            && repository.file_at(&commit, &manifest).is_none()
            && !is_moved()
        {
            sides.is_first_commit = true;
            sides
                .notes
                .push(format!("this change adds {manifest}, so `{name}` has no program to compare with"));
            return Ok(sides);
        }
        sides.base = Some(BaseCommit { repository, workspace_path, name: name.clone(), commit, head });
        Ok(sides)
    }

    /// Creates the sides from programs that are already built.
    pub(super) fn from_programs(store: &'a Store, options: &'a GateOptions, built: BuiltPrograms) -> Self {
        Checkouts { built: Some(built), ..Self::empty(store, options) }
    }

    fn empty(store: &'a Store, options: &'a GateOptions) -> Self {
        Checkouts {
            store,
            options,
            base: None,
            trees: None,
            built: None,
            is_first_commit: false,
            notes: Vec::new(),
        }
    }

    /// Returns the base as reports name it.
    pub(super) fn base(&self) -> Option<SideDescription> {
        self.base
            .as_ref()
            .map(|base| SideDescription { name: base.name.clone(), commit: Some(base.commit.clone()) })
    }

    /// Returns the head as reports name it.
    pub(super) fn head(&self) -> Option<SideDescription> {
        self.base.as_ref().map(|base| SideDescription { name: HEAD.into(), commit: Some(base.head.clone()) })
    }

    /// Returns the changed files as paths from the top of the repository, and the top folder of the head's worktree.
    pub(super) fn changed_files(&self) -> Result<(Vec<String>, PathBuf), GateError> {
        let top = self.store.home.join(FOLDER).join(HEAD);
        let Some(base) = &self.base else { return Ok((Vec::new(), top)) };
        let top = top.canonicalize().map_err(|source| io_error(&top, source))?;
        Ok((base.repository.changed_files(&base.commit, &base.head)?, top))
    }

    /// Adds a note on the folder in which to run the report's commands, unless that is the top of the repository.
    pub(super) fn note_folder(&mut self) {
        let folder = self.base.as_ref().map(|base| base.repository.place_of(&folder_of_caller()));
        let folder = folder.filter(|folder| !folder.as_os_str().is_empty());
        let note = |folder: PathBuf| {
            format!(
                "run `cd {}` before the commands in this report",
                as_typed(&format!("./{}", folder.display()))
            )
        };
        self.notes.extend(folder.map(note));
    }

    /// Returns whether the change touches files, but only their comments or files that no program is built from.
    pub(super) fn differ_only_in_comments(&self) -> bool {
        let Some(BaseCommit { repository, commit, head, .. }) = &self.base else { return false };
        let files = repository.changed_files(commit, head).unwrap_or_default();
        let is_same = |file: &String| {
            comments::is_same_code(file, || [commit, head].map(|side| repository.file_at(side, file)))
        };
        !files.is_empty() && repository.check_clean().is_ok() && files.iter().all(is_same)
    }

    /// Returns the changes to the code, or `None` if there is no base or there are uncommitted changes.
    pub(super) fn change(&mut self) -> Option<SourceChange> {
        let BaseCommit { repository, commit, head, workspace_path, .. } = self.base.as_ref()?;
        repository.check_clean().ok()?;
        let versions = |file: &str| [commit, head].map(|side| repository.file_at(side, file));
        let all = repository.changed_files(commit, head).ok().filter(|files| !files.is_empty())?;
        let of_code = all.iter().filter(|file| !comments::is_same_code(file, || versions(file)));
        let files = Vec::from_iter(of_code.map(PathBuf::from));
        let manifests = versions(&workspace_path.join("Cargo.toml").display().to_string());
        let (workspace_path, has_code) = (workspace_path.clone(), !files.is_empty());
        let mut change = SourceChange { files, workspace_path, manifests, graphs: None };
        if has_code && let Ok(Some(folders)) = self.check_out() {
            let graph = |(folder, side): (&PathBuf, &str)| {
                let top = self.store.home.join(FOLDER).join(side).canonicalize().ok()?;
                let mut graph = Metadata::read_for_host(folder).ok()?.graph();
                for unit in graph.values_mut() {
                    let within =
                        |folder: PathBuf| Some(folder.canonicalize().ok()?.strip_prefix(&top).ok()?.into());
                    unit.folder = unit.folder.take().and_then(within);
                }
                Some(graph)
            };
            change.graphs = graph((&folders[0], BASE)).zip(graph((&folders[1], HEAD)));
        }
        Some(change)
    }

    /// Returns a workspace file as it was before the change: in the base or, without a base, in the latest commit.
    pub(super) fn file_before_change(&self, path: &str) -> Option<Vec<u8>> {
        if self.base.is_some() {
            return self.file_of_base(path).map(|(_, text)| text);
        }
        let workspace = source::workspace(self.store);
        let repository = Repository::of(&workspace).ok()?;
        repository.file_at("HEAD", &repository.place_of(&workspace).join(path).display().to_string())
    }

    /// Returns a workspace file as committed in the base, with a name for errors. Returns `None` if there is no base or
    /// it lacks the file.
    pub(super) fn file_of_base(&self, path: &str) -> Option<(PathBuf, Vec<u8>)> {
        let base = self.base.as_ref()?;
        let path = base.workspace_path.join(path).display().to_string();
        let text = base.repository.file_at(&base.commit, &path)?;
        Some((PathBuf::from(format!("{}:{path}", base.name)), text))
    }

    /// Checks out base and head in separate folders, and returns their workspaces, or `None` without a base. The folder
    /// names are equally long, because even the length of a path can change the code layout.
    pub(super) fn check_out(&mut self) -> Result<Option<[PathBuf; 2]>, GateError> {
        let Some(base) = &self.base else { return Ok(None) };
        if self.trees.is_none() {
            let folder = self.store.home.join(FOLDER);
            std::fs::create_dir_all(&folder).map_err(|source| io_error(&folder, source))?;
            let tree = |side: &str, commit: &str| {
                base.repository.worktree_of(&base.workspace_path, commit, &folder.join(side))
            };
            let trees = [tree(BASE, &base.commit)?, tree(HEAD, &base.head)?];
            trees[0].lend_lock_file(&trees[1])?;
            if !trees[0].has_lock_file_of(&trees[1]) {
                self.notes.push(
                    "Cargo.lock differs: a difference in the results may come from a dependency, not from this code".into(),
                );
            }
            self.trees = Some(trees);
        }
        Ok(self.trees.as_ref().map(|trees| trees.each_ref().map(|tree| tree.folder.clone())))
    }

    /// Returns a side's target directory, which is kept for the next run. A new one reuses the dependencies that the
    /// other side compiled, or those of a normal build with the same flags.
    pub(super) fn target(&self, side: &str) -> PathBuf {
        let target = target_dir(self.store, side);
        if let Some([base, head]) = &self.trees {
            let (tree, other) = if side == BASE { (base, HEAD) } else { (head, BASE) };
            dependencies::reuse(&target_dir(self.store, other), &target, &tree.folder);
            if !target.exists()
                && source::cargo::has_gate_flags(&tree.folder)
                && let Ok(usual) = Metadata::read(&source::workspace(self.store), &["--no-deps"])
            {
                dependencies::reuse(usual.build_folder(), &target, &tree.folder);
            }
        }
        target
    }

    /// Builds the program of a side with the debug assertions of an adapter and its library. Returns `None` without a
    /// base, or if the adapter has no package of its own.
    pub(super) fn build_with_assertions(
        &self,
        side: &str,
        adapter_type: &str,
        progress: &impl Fn(&str),
    ) -> Result<Option<PathBuf>, GateError> {
        let Some([base, head]) = &self.trees else { return Ok(None) };
        let (tree, name) = (if side == BASE { base } else { head }, format!("{side} with debug assertions"));
        let metadata = Metadata::read_for_host(&tree.folder)
            .map_err(|output| source::SourceError::Build { name: name.clone(), output })?;
        let packages = reach::own_packages(&metadata.graph(), adapter_type);
        if packages.is_empty() {
            return Ok(None);
        }
        let build = &self.options.policy.build;
        let with_assertions =
            |package| format!("--config=profile.release.package.{package}.debug-assertions=true");
        let arguments =
            Vec::from_iter(build.arguments.iter().cloned().chain(packages.iter().map(with_assertions)));
        let built_one = |package: &str| progress(&format!("building {name}: {package}"));
        Ok(Some(tree.build_with_progress(
            &name,
            &arguments,
            &build.program,
            &self.target(side),
            &built_one,
        )?))
    }

    /// Builds the programs of both commits, each in its own target directory. Returns `None` without a base.
    pub(super) fn build(&mut self, progress: &impl Fn(&str)) -> Result<Option<BuiltPrograms>, GateError> {
        if self.built.is_some() {
            return Ok(self.built.clone());
        }
        self.check_out()?;
        let (Some(base), Some(trees)) = (&self.base, &self.trees) else { return Ok(None) };
        let programs = self.store.home.join(FOLDER).join("programs");
        std::fs::create_dir_all(&programs).map_err(|source| io_error(&programs, source))?;
        let names = [format!("{BASE} {}", base.name), HEAD.to_string()];
        let build = &self.options.policy.build;
        let (mut built, mut manifests, mut made) = (Vec::new(), Vec::new(), Vec::new());
        for ((tree, name), side) in trees.iter().zip(&names).zip([BASE, HEAD]) {
            progress(&format!("building {name}"));
            let top = self.store.home.join(FOLDER).join(side);
            manifests.push(manifests::build(&base.repository, &top, name)?);
            let built_one = |package: &str| progress(&format!("building {name}: {package}"));
            let program = match manifests::cover_all(&self.options.protocols) {
                true => std::env::current_exe().map_err(|source| io_error("this program", source))?,
                false => tree.build_with_progress(
                    name,
                    &build.arguments,
                    &build.program,
                    &self.target(side),
                    &built_one,
                )?,
            };
            made.push(program.clone());
            let copy = programs.join(side);
            std::fs::copy(&program, &copy).map_err(|source| io_error(&copy, source))?;
            built.push(copy);
        }
        if !manifests::cover_all(&self.options.protocols) && is_same_file(&made[0], &made[1]) {
            let output = format!(
                "its program is the same file as the base's, {}, so the two were built in a shared folder; remove the links \
                 to that folder from {}",
                made[0].display(),
                self.store.home.join(FOLDER).display()
            );
            return Err(source::SourceError::Build { name: HEAD.into(), output }.into());
        }
        let is_new = |head: &&NamedManifest| manifests[0].iter().all(|base| base.name != head.name);
        self.notes.extend(manifests[1].iter().filter(is_new).map(|new| {
            format!(
                "the base has no {}, so its times are not compared: rename manifests in a separate change",
                new.typed
            )
        }));
        let copy = programs.join("copy");
        std::fs::copy(&built[0], &copy).map_err(|source| io_error(&copy, source))?;
        let [base, head] = [built[0].clone(), built[1].clone()];
        for (program, side) in [(&base, 0), (&copy, 0), (&head, 1)] {
            manifests::write_beside(program, &manifests[side])?;
        }
        self.built = Some(BuiltPrograms { base, copy, head });
        Ok(self.built.clone())
    }
}

/// Returns whether two paths lead to one file. Cargo links a program to its file in the build folder.
fn is_same_file(one: &Path, other: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let identity = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    identity(one).is_some() && identity(one) == identity(other)
}

/// Returns whether `name` is the all-zero hash, which git and GitHub use for the commit before the first.
fn is_null_hash(name: &str) -> bool {
    matches!(name.len(), 40 | 64) && name.bytes().all(|digit| digit == b'0')
}

fn short_hash(commit: &str) -> &str {
    &commit[..SHORT_HASH_LEN.min(commit.len())]
}

pub(super) fn io_error(path: impl AsRef<Path>, source: std::io::Error) -> GateError {
    GateError::Io { path: path.as_ref().into(), source }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::policy::Policy;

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
        let options = options("main");
        let sides = Checkouts::find(&store, &options).unwrap();
        let (path, text) = sides.file_of_base("baselines/exact.json").unwrap();
        assert_eq!(
            (path.to_str(), text.as_slice()),
            (Some("main:rust/baselines/exact.json"), &b"counts"[..])
        );
        assert_eq!(sides.notes, Vec::<String>::new());
    }

    #[test]
    fn all_zero_commit_gives_no_base_and_a_note() {
        // This folder is in no repository, so the test also shows that none is accessed.
        let folder = tempfile::tempdir().unwrap();
        let store = Store { home: folder.path().into(), committed: None, fingerprint: "x".into() };
        let options = options(&"0".repeat(40));
        let sides = Checkouts::find(&store, &options).unwrap();
        assert!(
            sides.is_first_commit && sides.base().is_none() && sides.notes.len() == 1,
            "{:?}",
            sides.notes
        );
        assert!(!is_null_hash("0") && !is_null_hash(&"1".repeat(40)));
    }
}
