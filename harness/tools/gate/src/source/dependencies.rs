//! Reuses the dependencies that the other side compiled. With the same flags they are identical, and they take most of
//! the time of a first build.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use consensus_bench_owned::Temporary;

use super::{Worktree, times};

/// The folder of optimised builds, within a target directory or one of its platform folders. What cargo keeps below it
/// differs between its versions, so all of it is copied.
const RELEASE_FOLDER: &str = "release";
/// The extensions of files that the compiler replaces but never modifies, so two folders can share them as hard links.
const LIBRARY_EXTENSIONS: [&str; 2] = ["rlib", "rmeta"];
/// A larger program is no build script, and so no dependency.
const MAX_PROGRAM_BYTES: u64 = 16 << 20;

/// Initialises a new target directory with what was compiled in `other`. All files of `tree`, the sources to be built,
/// become newer than that, so cargo compiles its packages again. If this step fails, everything is built, which only
/// takes longer.
pub(crate) fn reuse(other: &Path, target: &Path, tree: &Worktree) {
    if target.exists() || !other.exists() {
        return;
    }
    // Copy under a temporary name, because an incomplete target directory would look damaged.
    let Some(Ok(begun)) = target.parent().map(Temporary::name_in) else { return };
    let lend_folder = |folder: PathBuf| copy_folder(&other.join(&folder), &begun.path().join(&folder));
    release_folders(other)
        .and_then(|folders| folders.into_iter().try_for_each(lend_folder))
        .and_then(|()| times::renew(&tree.top))
        .and_then(|()| fs::rename(begun.path(), target))
        .ok();
}

/// Returns the folders of optimised builds: the default one, and one for each explicitly requested platform.
fn release_folders(target: &Path) -> io::Result<Vec<PathBuf>> {
    let mut folders = vec![PathBuf::from(RELEASE_FOLDER)];
    for entry in fs::read_dir(target)? {
        let name = entry?.file_name();
        let is_platform = name.to_string_lossy().matches('-').count() >= 2;
        let folder = Path::new(&name).join(RELEASE_FOLDER);
        if is_platform && target.join(&folder).is_dir() {
            folders.push(folder);
        }
    }
    Ok(folders)
}

/// Copies a folder with the modification times of its files, which cargo uses to detect outdated ones.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let path = entry.path();
        let copied = to.join(entry.file_name());
        let status = entry.metadata()?;
        let is_library = LIBRARY_EXTENSIONS.iter().any(|one| path.extension() == Some(one.as_ref()));
        let is_program = path.extension().is_none() && status.permissions().mode() & 0o111 != 0;
        if status.is_dir() {
            copy_folder(&path, &copied)?;
        } else if status.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(&path)?, &copied)?;
        } else if !(is_program && status.len() > MAX_PROGRAM_BYTES
            || is_library && fs::hard_link(&path, &copied).is_ok())
        {
            fs::copy(&path, &copied)?;
            File::open(&copied)?.set_modified(status.modified()?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::{Duration, SystemTime};

    use super::*;

    fn write(path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Creates a package called `own` that prints a word, and depends on the package `library` beside it.
    fn package(tree: &Path, word: &str) -> Worktree {
        let dependency = tree.with_file_name("library");
        let manifest = format!(
            "package = {{ name = 'own', edition = '2024' }}\ndependencies.library.path = {dependency:?}\n[workspace]"
        );
        write(&tree.join("Cargo.toml"), &manifest);
        write(&tree.join("src/main.rs"), &format!("fn main() {{ print!(\"{word}\") }}"));
        Worktree { root: tree.into(), top: tree.into(), folder: tree.into(), _reserved: None }
    }

    #[test]
    fn only_a_new_target_directory_reuses_the_other_sides_files() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let tree = package(&path("head"), "1");
        let lend = || reuse(&path("other"), &path("target"), &tree);
        lend();
        assert!(!path("target").exists(), "there is nothing to lend");
        write(&path("other/release/a/made"), "made");
        write(&path("other/gungraun/old"), "counts");
        let past = SystemTime::now() - Duration::from_secs(3_600);
        File::open(path("other/release/a/made")).unwrap().set_modified(past).unwrap();
        lend();
        assert_eq!(path("target/release/a/made").metadata().unwrap().modified().unwrap(), past);
        write(&path("other/release/later"), "");
        lend();
        assert!(!path("target/gungraun").exists() && !path("target/release/later").exists());
    }

    #[test]
    fn each_side_is_built_from_its_own_sources_and_a_dependency_once_in_either_layout_of_cargo() {
        for has_new_layout in ["false", "true"] {
            let folder = tempfile::tempdir().unwrap();
            let path = |name: &str| folder.path().join(name);
            write(&path("library/Cargo.toml"), "package = { name = 'library', edition = '2024' }");
            write(&path("library/src/lib.rs"), "");
            // Create both before building either, so that file times cannot distinguish them.
            let trees = ["base", "head"].map(|side| (side, package(&path(side), side)));
            for (side, tree) in &trees {
                let target = path(&format!("{side}-target"));
                reuse(&path("base-target"), &target, tree);
                let mut cargo = Command::new(env!("CARGO"));
                cargo
                    .args(["run", "--release", "--offline", "--target-dir"])
                    .arg(target)
                    .current_dir(&tree.top);
                cargo.env("RUSTC_BOOTSTRAP", "1").env("CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT", has_new_layout);
                let output = cargo.env_remove("CARGO_BUILD_BUILD_DIR").output().unwrap();
                let compiled = String::from_utf8(output.stderr).unwrap();
                assert_eq!(output.stdout, side.as_bytes(), "{compiled}");
                assert_eq!(compiled.contains("library v"), *side == "base", "{compiled}");
            }
        }
    }
}
