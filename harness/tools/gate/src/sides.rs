//! Checks out and builds the two sides of a change: the base and the head.
//!
//! Each side keeps its own lock file, because a changed dependency is part of the change. A head without one borrows the
//! working tree's, and a base the head's.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus_bench_load::interrupt;
use consensus_bench_owned::{Temporary, remove_leftovers};
use consensus_bench_process::caller::folder_of_caller;
use consensus_bench_process::child::own_program;
use consensus_bench_process::exit::EXIT_BASELINE;
use consensus_bench_process::named_manifests::{self, NamedManifest};
use consensus_bench_process::output::note;
use consensus_bench_store::{Store, are_stripped_identical, write_stripped};

use crate::commits::Commits;
use crate::error::GateError;
use crate::options::{BASE, FOLDER, GateOptions, HEAD, target_dir};
use crate::reach;
use crate::reach::SourceChange;
use crate::source;
use crate::source::lock_file;
use crate::source::lock_file::LockFile;
use crate::source::metadata::Metadata;
use crate::source::neighbours::NeighbourLinks;
use crate::source::running::WorkingBuild;
use crate::source::{SourceError, Worktree, dependencies};
use crate::{manifests, python_library};
use consensus_bench_compare::policy::{BuildPolicy, Policy};

const LOCK_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Programs of both commits.
#[derive(Clone, Debug)]
pub(crate) struct BuiltPrograms {
    pub(crate) base: PathBuf,
    pub(crate) head: PathBuf,
}

/// The program of one commit.
#[derive(Clone)]
struct BuiltSide {
    /// The file that cargo made.
    made: PathBuf,
    /// The copy of it that is run.
    program: PathBuf,
    manifests: Vec<NamedManifest>,
}

/// Both sides, each checked out and built when a tier first needs it.
pub(crate) struct Checkouts<'a> {
    store: &'a Store,
    options: &'a GateOptions,
    pub(crate) commits: Commits,
    /// The worktrees of base and head, which are removed on drop.
    trees: Option<[Worktree; 2]>,
    /// What the worktrees need around them, which is released after them.
    surroundings: Option<(NeighbourLinks, File)>,
    built: Option<BuiltPrograms>,
    base: Option<BuiltSide>,
    /// The build of the working tree, if it is a workspace.
    working: Option<WorkingBuild>,
    /// The build that replaces the default one, which knows only the package of this repository.
    own_build: Option<BuildPolicy>,
    /// Whether the build of the working tree may serve as the head's.
    uses_working_build: bool,
    /// Notes for the report, one sentence each.
    pub(crate) notes: Vec<String>,
}

impl<'a> Checkouts<'a> {
    /// Resolves the commits of both sides.
    pub(crate) fn find(store: &'a Store, options: &'a GateOptions) -> Result<Self, GateError> {
        let mut notes = Vec::new();
        let commits = Commits::resolve(store, options, &mut notes)?;
        let working = WorkingBuild::find(&source::workspace(store), &store.home.join(FOLDER)).ok();
        let own_build = working.as_ref().and_then(build_of_started_program);
        Ok(Checkouts { notes, working, own_build, ..Checkouts::of(store, options, commits) })
    }

    fn of(store: &'a Store, options: &'a GateOptions, commits: Commits) -> Self {
        Checkouts {
            store,
            options,
            commits,
            trees: None,
            surroundings: None,
            built: None,
            base: None,
            working: None,
            own_build: None,
            uses_working_build: false,
            notes: Vec::new(),
        }
    }

    /// Saves the build of the head if that of the working tree is shown to be the same.
    pub(crate) fn with_working_build(self) -> Self {
        Checkouts { uses_working_build: true, ..self }
    }

    /// Creates the sides from programs that are already built.
    pub(crate) fn from_programs(store: &'a Store, options: &'a GateOptions, built: BuiltPrograms) -> Self {
        Checkouts { built: Some(built), ..Checkouts::of(store, options, Commits::default()) }
    }

    /// Returns the changed files as paths from the top of the repository, and the top folder of the head's worktree.
    pub(crate) fn changed_files(&self) -> Result<(Vec<String>, PathBuf), GateError> {
        let top = self.store.home.join(FOLDER).join(HEAD);
        let Some(base) = &self.commits.base else { return Ok((Vec::new(), top)) };
        Ok((base.changed_files.clone(), top.canonicalize().map_err(|source| io_error(&top, source))?))
    }

    /// Returns the top folder of the base's worktree.
    pub(crate) fn top_of_base(&self) -> PathBuf {
        self.store.home.join(FOLDER).join(BASE)
    }

    /// Returns the folder in which the report's commands run, unless that is the top of the repository.
    pub(crate) fn folder_of_commands(&self) -> Option<String> {
        let folder = self.commits.both()?.1.repository.place_of(&folder_of_caller());
        (!folder.as_os_str().is_empty()).then(|| format!("./{}", folder.display()))
    }

    /// Returns how a side is built, which its own policy says.
    pub(crate) fn build_of(&self, side: &str) -> &BuildPolicy {
        let of_base =
            self.commits.base.as_ref().and_then(|base| base.policy.as_ref()).filter(|_| side == BASE);
        let stated = &of_base.unwrap_or(&self.options.policy).build;
        self.own_build.as_ref().filter(|_| is_default(stated)).unwrap_or(stated)
    }

    /// Returns whether the policy or the workspace says which program is the head's.
    pub(crate) fn knows_build(&self) -> bool {
        let build = self.build_of(HEAD);
        self.own_build.is_some()
            || !is_default(build)
            || self.working.as_ref().is_some_and(|working| working.package_of(&build.program).is_some())
    }

    /// Builds the program that runs the tiers. It is that of the head's commit if there is a base, and that of the working
    /// tree if there is none or the tree has changes.
    pub(crate) fn build_head_to_judge(&mut self, progress: &impl Fn(&str)) -> Result<PathBuf, GateError> {
        let built_one = |package: &str| progress(&format!("building {HEAD}: {package}"));
        if self.commits.both_if_clean().is_some() {
            match self.check_out() {
                // The tiers that need the base report it.
                Err(error) if error.exit_code() == EXIT_BASELINE => {}
                checked_out => _ = checked_out?,
            }
        }
        let build = self.build_of(HEAD);
        if let Some([_, tree]) = &self.trees {
            let build_commit =
                || tree.build(HEAD, &build.arguments, &build.program, &self.target(HEAD), &built_one);
            return Ok(self.working_as_head(&built_one).map_or_else(build_commit, Ok)?);
        }
        let working = WorkingBuild::find(&source::workspace(self.store), &self.store.home.join(FOLDER))
            .map_err(|output| SourceError::of_cargo(HEAD, &output))?;
        Ok(working.build(HEAD, build, self.commits.base.is_none(), &built_one)?)
    }

    /// Returns the program of the working tree, if it is shown to be built from the head's commit.
    fn working_as_head(&self, progress: &dyn Fn(&str)) -> Option<PathBuf> {
        let [_, tree] = self.trees.as_ref()?;
        let root = &self.commits.head.as_ref()?.repository.root;
        self.working.as_ref()?.as_build_of(tree, root, self.build_of(HEAD), progress)
    }

    /// Adds a note if the working tree is judged, and has another lock file than its commit.
    pub(crate) fn note_edited_lock_file(&mut self) {
        let head = self.commits.head.as_ref().filter(|_| self.commits.both_if_clean().is_none());
        let is_edited = head.is_some_and(|head| {
            let place = head.path_of(lock_file::FILE);
            let committed = head.repository.file_at(&head.commit, &place);
            committed.is_some() && committed != std::fs::read(head.repository.root.join(place)).ok()
        });
        self.notes.extend(is_edited.then(|| {
            "the head is built with the working tree's Cargo.lock, which differs from the committed one"
                .into()
        }));
    }

    /// Returns whether the change edits sources, and both sides were built and are the same program even so.
    pub(crate) fn has_unbuilt_change(&self) -> bool {
        let is_source =
            |file: &&String| [".rs", "Cargo.toml", lock_file::FILE].iter().any(|end| file.ends_with(end));
        let head = self.built.as_ref().map(|built| built.head.clone()).or_else(own_program);
        named_manifests::all().is_empty()
            && self.base.as_ref().zip(head).is_some_and(|(base, head)| {
                self.commits.changed_code().is_some_and(|files| files.iter().any(is_source))
                    && is_same_program(&base.program, &head)
            })
    }

    /// Returns the changes to the code, or `None` if there is no base or there are uncommitted changes.
    pub(crate) fn change(&mut self) -> Option<SourceChange> {
        let mut change = SourceChange::between(&self.commits)?;
        if !change.files.is_empty() && self.check_out().is_ok() {
            let graph = |(tree, side): (&Worktree, &str)| {
                let top = tree.top.canonicalize().ok()?;
                let mut graph =
                    Metadata::of_build(&tree.folder, &self.build_of(side).arguments).ok()?.graph();
                for unit in graph.values_mut() {
                    let within =
                        |folder: PathBuf| Some(folder.canonicalize().ok()?.strip_prefix(&top).ok()?.into());
                    unit.folder = unit.folder.take().and_then(within);
                }
                Some(graph)
            };
            change.graphs =
                self.trees.as_ref().and_then(|[base, head]| graph((base, BASE)).zip(graph((head, HEAD))));
        }
        Some(change)
    }

    /// Checks out base and head in separate folders, and returns their workspaces, or `None` without a base. The folder
    /// names are equally long, because even the length of a path can change the code layout.
    pub(crate) fn check_out(&mut self) -> Result<Option<[PathBuf; 2]>, GateError> {
        if let Some((base, head)) = self.commits.both().filter(|_| self.trees.is_none()) {
            let folder = self.store.home.join(FOLDER);
            let root = &head.repository.root;
            let lock = lock(&folder)?;
            remove_leftovers(&folder);
            let working =
                Metadata::of_build(&root.join(&head.workspace_path), &self.build_of(HEAD).arguments);
            let links =
                working.map(|working| NeighbourLinks::create(&working, root, &folder)).unwrap_or_default();
            let tree = |side: &str, commit: &str| {
                head.repository.worktree(&head.workspace_path, commit, &folder.join(side))
            };
            let trees = [tree(BASE, &base.commit)?, tree(HEAD, &head.commit)?];
            let toolchains = compare_toolchains(&trees)?;
            let lenders = [&root.join(&head.workspace_path), &trees[1].folder];
            let committed = trees.each_ref().map(|tree| lock_file::read(&tree.folder));
            for ((tree, side), lender) in trees.iter().zip([BASE, HEAD]).rev().zip(lenders) {
                lock_file::lend(lender, &tree.folder)?;
                // This check also completes the lock file.
                links
                    .check(tree, &self.build_of(side).arguments)
                    .map_err(|output| SourceError::Build { name: side.into(), output })?;
            }
            self.notes.extend(toolchains.into_iter().chain(links.note()));
            self.notes.extend(compare_lock_files(&trees)?);
            let used = trees.each_ref().map(|tree| lock_file::read(&tree.folder));
            self.notes.extend(lock_file::notes_on_origins(
                &committed,
                &used,
                lock_file::read(lenders[0]).as_ref(),
            ));
            self.trees = Some(trees);
            self.surroundings = Some((links, lock));
        }
        Ok(self.trees.as_ref().map(|trees| trees.each_ref().map(|tree| tree.folder.clone())))
    }

    /// Returns a side's target directory, which is kept for the next run. A new one reuses the dependencies that the
    /// other side compiled, or those of a normal build with the same flags.
    pub(crate) fn target(&self, side: &str) -> PathBuf {
        let target = target_dir(self.store, side);
        if let Some([base, head]) = &self.trees {
            let (tree, other) = if side == BASE { (base, HEAD) } else { (head, BASE) };
            dependencies::reuse(&target_dir(self.store, other), &target, tree);
            if !target.exists()
                && let Some(folder) = self.working.as_ref().and_then(WorkingBuild::folder_with_gate_flags)
            {
                dependencies::reuse(folder, &target, tree);
            }
        }
        target
    }

    /// Builds the program of a side with the debug assertions of an adapter and its library. Returns `None` without a
    /// base, or if the adapter has no package of its own.
    pub(crate) fn build_with_assertions(
        &self,
        side: &str,
        adapter_type: &str,
        progress: &impl Fn(&str),
    ) -> Result<Option<PathBuf>, GateError> {
        let Some([base, head]) = &self.trees else { return Ok(None) };
        let tree = if side == BASE { base } else { head };
        let name = format!("{side} with debug assertions");
        let build = self.build_of(side);
        let metadata = Metadata::of_build(&tree.folder, &build.arguments)
            .map_err(|output| SourceError::of_cargo(&name, &output))?;
        let packages = reach::own_packages(&metadata.graph(), adapter_type);
        if packages.is_empty() {
            return Ok(None);
        }
        let with_assertions =
            |package| format!("--config=profile.release.package.{package}.debug-assertions=true");
        let arguments: Vec<_> =
            build.arguments.iter().cloned().chain(packages.iter().map(with_assertions)).collect();
        let built_one = |package: &str| progress(&format!("building {name}: {package}"));
        Ok(Some(tree.build(&name, &arguments, &build.program, &self.target(side), &built_one)?))
    }

    /// Builds the program of a side in its own target directory. Returns `None` without a base.
    fn build_side(&mut self, side: &str, progress: &impl Fn(&str)) -> Result<Option<BuiltSide>, GateError> {
        self.check_out()?;
        let (Some((base, head)), Some(trees)) = (self.commits.both(), &self.trees) else { return Ok(None) };
        let (tree, name) = if side == BASE {
            (&trees[0], format!("{BASE} {}", base.name))
        } else {
            (&trees[1], HEAD.into())
        };
        progress(&format!("building {name}"));
        let (build, manifests) = (self.build_of(side), manifests::build(&head.repository, &tree.top, &name)?);
        let built_one = |package: &str| progress(&format!("building {name}: {package}"));
        // Timings need the gate's flags.
        let may_serve = side == HEAD
            && self.uses_working_build
            && self.working.as_ref().and_then(WorkingBuild::folder_with_gate_flags).is_some();
        let made = if manifests::cover_all(&self.options.protocols) {
            std::env::current_exe().map_err(|source| io_error("this program", source))?
        } else if let Some(working) = may_serve.then(|| self.working_as_head(&built_one)).flatten() {
            working
        } else {
            tree.build(&name, &build.arguments, &build.program, &self.target(side), &built_one)?
        };
        let programs = self.store.home.join(FOLDER).join("programs");
        let program = programs.join(side);
        std::fs::create_dir_all(&programs)
            .and_then(|()| std::fs::copy(&made, &program))
            .map_err(|source| io_error(&program, source))?;
        manifests::write_beside(&program, &manifests)?;

        if side == BASE && !manifests.is_empty() {
            let files = &self.commits.changed_code().unwrap_or_default();
            let change =
                python_library::Change { repository: &head.repository.root, checkout: &tree.top, files };
            python_library::refuse_shared(&program, &manifests, &change)?;
        }
        Ok(Some(BuiltSide { made, program, manifests }))
    }

    /// Returns whether the programs of both sides exist already.
    pub(crate) fn is_built(&self) -> bool {
        self.built.is_some()
    }

    /// Builds the base's program. Returns `None` without a base.
    pub(crate) fn build_base(&mut self, progress: &impl Fn(&str)) -> Result<Option<PathBuf>, GateError> {
        if let Some(built) = &self.built {
            return Ok(Some(built.base.clone()));
        }
        if self.base.is_none() {
            self.base = self.build_side(BASE, progress)?;
        }
        Ok(self.base.as_ref().map(|base| base.program.clone()))
    }

    /// Builds the programs of both commits. Returns `None` without a base.
    pub(crate) fn build(&mut self, progress: &impl Fn(&str)) -> Result<Option<BuiltPrograms>, GateError> {
        if self.built.is_some() {
            return Ok(self.built.clone());
        }
        self.build_base(progress)?;
        let Some((base, head)) = self.base.clone().zip(self.build_side(HEAD, progress)?) else {
            return Ok(None);
        };
        if !manifests::cover_all(&self.options.protocols)
            && identity_of(&base.made) == identity_of(&head.made)
        {
            let output = format!(
                "its program is the same file as the base's, {}, so the two were built in a shared folder; remove the links \
                 to that folder from {}",
                base.made.display(),
                self.store.home.join(FOLDER).display()
            );
            return Err(SourceError::Build { name: HEAD.into(), output }.into());
        }
        let is_new = |head: &&NamedManifest| base.manifests.iter().all(|base| base.name != head.name);
        self.notes.extend(head.manifests.iter().filter(is_new).map(|new| {
            format!(
                "the base has no {}, so its times are not compared: rename manifests in a separate change",
                new.typed
            )
        }));
        self.built = Some(BuiltPrograms { base: base.program, head: head.program });
        Ok(self.built.clone())
    }
}

/// Returns what tells a file from all others, whichever path leads to it. Cargo links a program to its file in the build folder.
pub(crate) fn identity_of(path: &Path) -> Option<(u64, u64)> {
    use std::os::unix::fs::MetadataExt;
    path.metadata().ok().map(|file| (file.dev(), file.ino()))
}

/// Returns whether two programs are identical in everything that runs, as after a change to comments.
pub(crate) fn is_same_program(one: &Path, other: &Path) -> bool {
    let Ok(folder) = Temporary::folder() else { return false };
    let stripped = |program: &Path, name: &str| {
        let path = folder.path().join(name);
        write_stripped(program, &path).ok().map(|_| path)
    };
    stripped(one, BASE)
        .zip(stripped(other, HEAD))
        .is_some_and(|(one, other)| are_stripped_identical(&one, &other))
}

fn is_default(build: &BuildPolicy) -> bool {
    Policy::shipped().is_ok_and(|shipped| shipped.build == *build)
}

/// Returns the build of the workspace's program that has the name of the running one.
fn build_of_started_program(working: &WorkingBuild) -> Option<BuildPolicy> {
    let started = std::env::current_exe().ok()?;
    let program = started.file_name()?.to_str()?;
    let arguments = ["-p", working.package_of(program)?, "--bin", program].map(String::from).into();
    Some(BuildPolicy { arguments, program: program.into() })
}

/// Locks the gate's folder, and waits if another gate uses it.
fn lock(folder: &Path) -> Result<File, GateError> {
    let path = folder.join("lock");
    let file = std::fs::create_dir_all(folder)
        .and_then(|()| File::create(&path))
        .map_err(|source| io_error(&path, source))?;
    // A file system without locks is no reason to fail.
    let is_taken = || matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    if is_taken() {
        note!("waiting for another gate that uses {}", folder.display());
        while is_taken() {
            if interrupt::requested() {
                return Err(GateError::Interrupted);
            }
            std::thread::sleep(LOCK_RETRY_DELAY);
        }
    }
    Ok(file)
}

/// Returns a note if the sides have different compilers, or should have. Fails if they can't.
fn compare_toolchains([base, head]: &[Worktree; 2]) -> Result<Option<String>, SourceError> {
    let (before, file_before) = base.toolchain(BASE)?;
    let (now, file_now) = head.toolchain(HEAD)?;
    match before.zip(now) {
        Some((before, now)) if before != now => Ok(Some(format!("the base is built with {before}, and the head with {now}"))),
        _ if file_before == file_now => Ok(None),
        Some((_, now)) => Ok(Some(format!("the toolchain's file differs, but both sides are built with {now}"))),
        None => Err(SourceError::Build {
            name: HEAD.into(),
            output: "it names another toolchain than the base, and only rustup can switch between them; install rustup".into(),
        }),
    }
}

/// Returns the notes on the versions that the sides are built with. Fails if the head no longer uses a patch, because it would
/// be judged by the published library.
fn compare_lock_files(trees: &[Worktree; 2]) -> Result<Vec<String>, SourceError> {
    let [base, head] = trees.each_ref().map(|tree| LockFile::of(&tree.folder));
    let describe = |name: &str| {
        format!(
            "cargo ignores the [patch] of `{name}` and builds the published version, because a requirement excludes the \
             patch's version; let the adapter depend on the library by its path"
        )
    };
    if let Some(name) = head.unused_patches().find(|name| base.unused_patches().all(|before| before != *name))
    {
        return Err(SourceError::Build { name: HEAD.into(), output: describe(name) });
    }
    Ok(head.unused_patches().map(describe).chain(base.note_on_versions(&head)).collect())
}

pub(crate) fn io_error(path: impl AsRef<Path>, source: std::io::Error) -> GateError {
    GateError::Io { path: path.as_ref().into(), source }
}
