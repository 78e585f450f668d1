//! Finds out whether the running program can serve as the head's, which saves one compilation of the library.
//!
//! It can if cargo has built it with the gate's flags and finds it up to date, and every file of the repository that the
//! build has read is as the commit has it.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::cargo::{configured_command, has_gate_flags, optimised_command};
use super::environment::configuration_files;
use super::metadata::Metadata;
use super::{Worktree, run_build, toolchain};
use crate::policy::BuildPolicy;

/// Returns the running program if it is built from the commit of `head`. `root` is the top of the working tree, and
/// `gate_target` the gate's own target directory for the head.
pub(in crate::gate) fn if_built_from(
    head: &Worktree,
    root: &Path,
    build: &BuildPolicy,
    gate_target: &Path,
) -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?.canonicalize().ok()?;
    let root = root.canonicalize().ok()?;
    let workspace = root.join(head.folder.strip_prefix(&head.top).ok()?);
    let usual = Metadata::read(&workspace, &["--no-deps"]).ok()?;
    let is_in =
        |folder: &Path, file: &Path| folder.canonicalize().is_ok_and(|folder| file.starts_with(folder));
    let command = match program.parent().filter(|folder| folder.ends_with("release"))? {
        folder if is_in(gate_target, folder) => optimised_command("build", &workspace, gate_target),
        folder if is_in(&usual.target_directory, folder) && has_gate_flags(&workspace) => {
            let mut command = configured_command(&workspace);
            command
                .args(["build", "--release", "--locked", "--manifest-path"])
                .arg(workspace.join("Cargo.toml"));
            command
        }
        _ => return None,
    };
    let made = run_build(command, "", &build.arguments, &build.program, &|_| {}).ok()?;
    let built = made.metadata().ok().filter(|_| made.canonicalize().is_ok_and(|made| made == program))?;
    let sources = sources_in(&std::fs::read_to_string(made.with_extension("d")).ok()?)?;
    let settings = configuration_files(&workspace).into_iter().chain(toolchain::file_of_commit(&workspace));
    let is_committed = |(file, is_source): (PathBuf, bool)| {
        let file = file.canonicalize().ok()?;
        let generated = [gate_target, usual.build_folder(), &usual.target_directory];
        let Some(place) =
            file.strip_prefix(&root).ok().filter(|_| !generated.iter().any(|folder| is_in(folder, &file)))
        else {
            return Some(true);
        };
        // Cargo misses a file that was replaced by an older one. The time of its last change of status shows that.
        let changed = file.metadata().ok()?;
        let is_older = (changed.ctime(), changed.ctime_nsec()) <= (built.mtime(), built.mtime_nsec());
        Some(
            (is_older || !is_source)
                && std::fs::read(&file).ok()? == std::fs::read(head.top.join(place)).ok()?,
        )
    };
    // Cargo's list has no manifests.
    let folders: BTreeSet<_> =
        sources.iter().flat_map(|file| file.ancestors()).chain([&*workspace]).collect();
    let manifests = folders.into_iter().map(|folder| folder.join("Cargo.toml")).filter(|file| file.is_file());
    let settings = settings.chain(manifests).collect::<Vec<_>>().into_iter();
    let mut files = sources
        .into_iter()
        .map(|file| (file, true))
        .chain(settings.chain([workspace.join("Cargo.lock")]).map(|file| (file, false)));
    files.all(|file| is_committed(file) == Some(true)).then_some(made)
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
}
