//! Builds the working tree where the running program was built, and finds out whether that is the build of a commit. If it
//! is, the head needs no compilation of its own.
//!
//! Cargo tells changed files by their times alone. So it misses a file whose time was set back, and it takes the artifacts of
//! another checkout in the same target directory for its own.
//!
//! Without a base, the gate cannot see that another checkout has done so.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use consensus_bench_process::caller::variable;
use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};

use super::cargo::{configured_command, has_gate_flags, optimised_command};
use super::environment::configuration_files;
use super::metadata::Metadata;
use super::{SourceError, Worktree, lock_file, run_build, toolchain};
use consensus_bench_compare::policy::BuildPolicy;

/// The target directories of the script `ci/gate`, within the gate's folder: for the working tree, and for another commit.
const SCRIPT_TARGETS: [&str; 2] = ["tree-target", "commit-target"];
const RELEASE: &str = "release";
/// A file that was written in the usual way has had no change of status for this long after its last modification.
const MAX_STATUS_DELAY_S: i64 = 1;

/// The working tree of a workspace, with the target directory in which it is built.
pub(crate) struct WorkingBuild {
    workspace: PathBuf,
    usual: Metadata,
    /// The target directory of `ci/gate`, if that has built the running program.
    of_script: Option<PathBuf>,
    /// The folder of the running program's profile, if this workspace's cargo has built it.
    started_as: Option<String>,
}

impl WorkingBuild {
    /// Finds the build of a workspace. `gate_folder` holds the gate's own target directories. The error is cargo's output.
    pub(crate) fn find(workspace: &Path, gate_folder: &Path) -> Result<WorkingBuild, String> {
        let usual = Metadata::read(workspace, &["--no-deps"])?;
        let program = std::env::current_exe().and_then(|program| program.canonicalize()).unwrap_or_default();
        let of_script =
            SCRIPT_TARGETS.iter().map(|name| gate_folder.join(name)).find(|target| is_in(target, &program));
        let is_own =
            of_script.is_some() || is_in(&usual.target_directory, &program) && !is_in(gate_folder, &program);
        let profile = program.parent().and_then(Path::file_name).filter(|_| is_own);
        let started_as = profile.map(|name| name.to_string_lossy().into());
        Ok(WorkingBuild {
            workspace: workspace.canonicalize().unwrap_or(workspace.into()),
            usual,
            of_script,
            started_as,
        })
    }

    /// Returns the package of the workspace that has a program.
    pub(crate) fn package_of(&self, program: &str) -> Option<&str> {
        self.usual.members().find(|package| package.has_program(program)).map(|package| package.name.as_str())
    }

    /// Returns the folder of the compiled libraries, if they have the flags of the gate's own builds.
    pub(crate) fn folder_with_gate_flags(&self) -> Option<&Path> {
        self.of_script
            .as_deref()
            .or_else(|| has_gate_flags(&self.workspace).then(|| self.usual.build_folder()))
    }

    /// Builds the working tree as a policy says, and returns the program. With `keeps_debug`, it is a debug build if the
    /// running program is one. `name` identifies the build in errors.
    pub(crate) fn build(
        &self,
        name: &str,
        build: &BuildPolicy,
        keeps_debug: bool,
        progress: &dyn Fn(&str),
    ) -> Result<PathBuf, SourceError> {
        let is_debug = keeps_debug && self.started_as.as_deref() == Some("debug");
        let build_once =
            || run_build(self.command("build", is_debug), name, &build.arguments, &build.program, progress);
        let made = build_once()?;
        let built_s = made.metadata().map_or(0, |file| file.mtime());
        let mut missed = sources_of(&made).unwrap_or_default();
        missed.retain(|file| {
            !self.is_generated(file) && time_set_back_at(file).is_some_and(|at| at >= built_s)
        });
        if missed.is_empty() {
            return Ok(made);
        }
        let failed = |output: String| SourceError::of_cargo(name, &output);
        let mut packages = Metadata::of_build(&self.workspace, &build.arguments).map_err(failed)?.packages;
        packages.retain(|package| {
            package.source.is_none() && missed.iter().any(|file| file.starts_with(package.folder()))
        });
        if packages.is_empty() {
            return Ok(made);
        }
        let mut clean = self.command("clean", is_debug);
        clean
            .args(packages.iter().flat_map(|package| ["--package", &package.name]))
            .args(platform_in(&build.arguments));
        let cleaned =
            output_of(&mut clean, TOOL_TIMEOUT).map_err(|error| failed(format!("cargo clean: {error}")))?;
        if !cleaned.status.success() {
            return Err(failed(cleaned.stderr.text()));
        }
        build_once()
    }

    /// Builds the working tree if the running program is a release build of it, and returns the program if it is shown to be
    /// built from the commit of `head`. `root` is the top of the working tree.
    pub(crate) fn as_build_of(
        &self,
        head: &Worktree,
        root: &Path,
        build: &BuildPolicy,
        progress: &dyn Fn(&str),
    ) -> Option<PathBuf> {
        if self.started_as.as_deref() != Some(RELEASE) || self.may_be_shared() {
            return None;
        }
        let root = root.canonicalize().ok()?;
        let made =
            run_build(self.command("build", false), "", &build.arguments, &build.program, progress).ok()?;
        let mut sources = sources_of(&made)?;
        sources.retain(|file| !self.is_generated(file));
        let is_committed = |file: &PathBuf| {
            let file = file.canonicalize().ok()?;
            let Ok(place) = file.strip_prefix(&root) else { return Some(true) };
            Some(std::fs::read(&file).ok()? == std::fs::read(head.top.join(place)).ok()?)
        };
        // Cargo's list has no manifests.
        let folders: BTreeSet<_> =
            sources.iter().flat_map(|file| file.ancestors()).chain([&*self.workspace]).collect();
        let mut settings = configuration_files(&self.workspace);
        settings.extend(toolchain::file_of_commit(&self.workspace));
        settings.extend(
            folders.into_iter().map(|folder| folder.join("Cargo.toml")).filter(|file| file.is_file()),
        );
        settings.push(self.workspace.join(lock_file::FILE));
        let is_shown = sources.iter().all(|file| time_set_back_at(file).is_none())
            && sources.iter().chain(&settings).all(|file| is_committed(file) == Some(true));
        is_shown.then_some(made)
    }

    /// Returns whether other checkouts may build in the same folders.
    fn may_be_shared(&self) -> bool {
        let own = self.usual.workspace_root.join("target");
        let is_default = variable("CARGO_TARGET_DIR").is_none() && self.usual.build_folder() == own;
        self.of_script.is_none() && !is_default
    }

    fn is_generated(&self, file: &Path) -> bool {
        let mut folders = [self.usual.build_folder(), &self.usual.target_directory]
            .into_iter()
            .chain(self.of_script.as_deref());
        folders.any(|folder| file.starts_with(folder) || is_in(folder, file))
    }

    fn command(&self, subcommand: &str, is_debug: bool) -> Command {
        if let Some(target) = &self.of_script {
            return optimised_command(subcommand, &self.workspace, target);
        }
        let mut command = configured_command(&self.workspace);
        command.args([subcommand, "--profile", if is_debug { "dev" } else { RELEASE }, "--manifest-path"]);
        command.arg(self.workspace.join("Cargo.toml"));
        command
    }
}

fn is_in(folder: &Path, file: &Path) -> bool {
    folder.canonicalize().is_ok_and(|folder| file.starts_with(folder))
}

/// Returns the time at which a file may have been replaced by an older one, in seconds since 1970. Its last change of
/// status shows that.
fn time_set_back_at(file: &Path) -> Option<i64> {
    let status = file.metadata().ok()?;
    (status.ctime() > status.mtime() + MAX_STATUS_DELAY_S).then(|| status.ctime())
}

/// Returns the flag with which these arguments choose a platform, if they do.
fn platform_in(arguments: &[String]) -> Option<String> {
    let apart =
        arguments.windows(2).find(|pair| pair[0] == "--target").map(|pair| format!("--target={}", pair[1]));
    apart.or_else(|| arguments.iter().find(|argument| argument.starts_with("--target=")).cloned())
}

fn sources_of(program: &Path) -> Option<Vec<PathBuf>> {
    sources_in(&std::fs::read_to_string(program.with_extension("d")).ok()?)
}

/// Returns the files in cargo's dependency information for a program, or `None` unless all their paths are absolute.
fn sources_in(information: &str) -> Option<Vec<PathBuf>> {
    let listed = information.lines().next()?.split_once(": ")?.1.replace("\\ ", "\0");
    listed
        .split_whitespace()
        .map(|file| Some(PathBuf::from(file.replace('\0', " "))).filter(|file| file.is_absolute()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_may_have_spaces_but_must_be_absolute() {
        assert_eq!(
            sources_in("/t/a\\ b: /s/a\\ b.rs /s/c.rs\n"),
            Some(vec!["/s/a b.rs".into(), "/s/c.rs".into()])
        );
        assert_eq!(sources_in("t/a: /s/a.rs s/c.rs\n"), None);
    }

    #[test]
    fn a_file_that_was_replaced_by_an_older_one_is_built_and_shows_no_build() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let write = |file: &str, text: &str| std::fs::write(root.join(file), text).unwrap();
        write(
            "Cargo.toml",
            "package = { name = 'own', edition = '2024' }\nbin = [{ name = 'own', path = 'main.rs' }]\n[workspace]",
        );
        write("main.rs", "fn main() { print!(\"old\") }");
        let found = WorkingBuild::find(&root, &root.join("gate")).unwrap();
        let working = WorkingBuild {
            of_script: Some(root.join("gate/tree-target")),
            started_as: Some(RELEASE.into()),
            ..found
        };
        write(lock_file::FILE, "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.0\"\n");
        // The working tree stands for its own commit.
        let head = Worktree { root: root.clone(), top: root.clone(), folder: root.clone(), _reserved: None };
        let build = BuildPolicy { arguments: Vec::new(), program: "own".into() };
        assert!(working.as_build_of(&head, &root, &build, &|_| {}).is_some());

        write("main.rs", "fn main() { print!(\"new\") }");
        std::fs::File::open(root.join("main.rs")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        assert_eq!(working.as_build_of(&head, &root, &build, &|_| {}), None);
        let program = working.build("head", &build, false, &|_| {}).unwrap();
        assert_eq!(Command::new(program).output().unwrap().stdout, b"new");
    }
}
