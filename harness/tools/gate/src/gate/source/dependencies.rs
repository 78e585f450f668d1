//! Reuses the dependencies that the other side compiled. With the same flags they are identical, and they take most of
//! the time of a first build.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::environment::checkout_root;
use super::metadata::Metadata;

/// The folder of optimised builds, within a target directory or one of its platform folders.
const RELEASE_FOLDER: &str = "release";
/// The folder of cargo's fingerprints, by package.
const FINGERPRINT_FOLDER: &str = ".fingerprint";
/// The folder of compiled libraries and programs.
const DEPS_FOLDER: &str = "deps";
/// The folder of build scripts and their output.
const BUILD_SCRIPT_FOLDER: &str = "build";
/// The extensions of files that the compiler replaces but never modifies, so two folders can share them as hard links.
const LIBRARY_EXTENSIONS: [&str; 3] = ["rlib", "rmeta", "so"];

/// Initialises a new target directory with the compiled dependencies of `other`. The own packages of `tree`, the
/// sources to be built, are left out, because cargo would judge the other side's artifacts only by file times. If this
/// step fails, everything is built, which only takes longer.
pub(in crate::gate) fn reuse(other: &Path, target: &Path, tree: &Path) {
    if target.exists() || !other.exists() {
        return;
    }
    let Some(own) = own_packages(tree) else { return };
    // Copy under a temporary name, because an incomplete target directory would look damaged.
    let begun = target.with_extension("begun");
    fs::remove_dir_all(&begun).ok();
    let is_lent = |entry: &str| entry.rsplit_once('-').is_none_or(|(package, _)| !own.contains(package));
    let lend_folder = |folder: PathBuf| {
        let from = other.join(&folder);
        let to = begun.join(&folder);
        copy_folder(&from.join(FINGERPRINT_FOLDER), &to.join(FINGERPRINT_FOLDER), &is_lent)?;
        // Skip programs, which have no extension and are never dependencies.
        copy_folder(&from.join(DEPS_FOLDER), &to.join(DEPS_FOLDER), &|entry| entry.contains('.'))?;
        copy_folder(&from.join(BUILD_SCRIPT_FOLDER), &to.join(BUILD_SCRIPT_FOLDER), &|_| true)
    };
    let copied = release_folders(other)
        .and_then(|folders| folders.into_iter().try_for_each(lend_folder))
        .and_then(|()| fs::rename(&begun, target));
    if copied.is_err() {
        fs::remove_dir_all(&begun).ok();
    }
}

/// Returns the folders of optimised builds: the default one, and one for each explicitly requested platform.
fn release_folders(target: &Path) -> io::Result<Vec<PathBuf>> {
    let mut folders = vec![PathBuf::from(RELEASE_FOLDER)];
    for entry in fs::read_dir(target)? {
        let folder = Path::new(&entry?.file_name()).join(RELEASE_FOLDER);
        if target.join(&folder).join(FINGERPRINT_FOLDER).is_dir() {
            folders.push(folder);
        }
    }
    Ok(folders)
}

/// Returns the names of the packages whose sources are part of the commit, or `None` if cargo fails.
fn own_packages(tree: &Path) -> Option<BTreeSet<String>> {
    let metadata = Metadata::read(tree, &["--locked"]).ok()?;
    let top = checkout_root(tree).unwrap_or(tree).canonicalize().ok()?;
    let is_outside = |folder: &Path| folder.canonicalize().is_ok_and(|folder| !folder.starts_with(&top));
    let own = metadata
        .packages
        .into_iter()
        .filter(|package| package.source.is_none() && !is_outside(package.folder()));
    Some(own.map(|package| package.name).collect())
}

/// Copies the wanted entries of a folder with their modification times, which cargo uses to detect outdated files.
fn copy_folder(from: &Path, to: &Path, is_wanted: &dyn Fn(&str) -> bool) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let path = entry.path();
        let copied = to.join(entry.file_name());
        let kind = entry.file_type()?;
        if !is_wanted(&entry.file_name().to_string_lossy()) {
            continue;
        }
        let is_library = from.ends_with(DEPS_FOLDER)
            && LIBRARY_EXTENSIONS.iter().any(|one| path.extension() == Some(one.as_ref()));
        if kind.is_dir() {
            copy_folder(&path, &copied, &|_| true)?;
        } else if kind.is_file() && !(is_library && fs::hard_link(&path, &copied).is_ok()) {
            fs::copy(&path, &copied)?;
            File::open(&copied)?.set_modified(entry.metadata()?.modified()?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::{Duration, SystemTime};

    use super::super::Worktree;
    use super::*;

    fn write(path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Creates a package called `own` that prints a word.
    fn package(tree: &Path, word: &str) {
        write(&tree.join("Cargo.toml"), "[package]\nname = \"own\"\nedition = \"2024\"\n[workspace]\n");
        write(&tree.join("Cargo.lock"), "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.0\"\n");
        write(&tree.join("src/main.rs"), &format!("fn main() {{ print!(\"{word}\") }}"));
    }

    #[test]
    fn only_a_new_target_directory_reuses_the_other_sides_dependencies() {
        let folder = tempfile::tempdir().unwrap();
        let [other, target, tree] =
            ["base-target", "head-target", "head"].map(|name| folder.path().join(name));
        package(&tree, "1");
        reuse(&other, &target, &tree);
        assert!(!target.exists(), "there is nothing to lend");
        write(&other.join("release/deps/libx.rlib"), "x");
        reuse(&other, &target, &tree);
        assert!(!target.exists() && fs::read_dir(folder.path()).unwrap().count() == 2, "half of one is none");

        let made = other.join("release/build/x-1/out/made");
        write(&made, "made");
        write(&other.join("release/.fingerprint/x-1/lib"), "1");
        write(&other.join("release/.fingerprint/own-1/lib"), "1");
        write(&other.join("gungraun/old"), "counts");
        let past = SystemTime::now() - Duration::from_secs(3_600);
        File::open(&made).unwrap().set_modified(past).unwrap();
        reuse(&other, &target, &tree);
        let copied = target.join("release/build/x-1/out/made");
        assert_eq!(fs::read_to_string(&copied).unwrap(), "made");
        assert_eq!(copied.metadata().unwrap().modified().unwrap(), past);
        assert!(target.join("release/.fingerprint/x-1/lib").exists() && !target.join("gungraun").exists());
        assert!(
            !target.join("release/.fingerprint/own-1").exists(),
            "its own package is built from its sources"
        );

        write(&other.join("release/deps/liby.rlib"), "y");
        reuse(&other, &target, &tree);
        assert!(!target.join("release/deps/liby.rlib").exists());
    }

    #[test]
    fn each_side_is_built_from_its_own_sources() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        // Create both before building either, so that file times cannot distinguish them.
        package(&path("base"), "base");
        package(&path("head"), "head");
        let printed = |side: &str, other: &str| {
            let tree = path(side);
            let target = path(&format!("{side}-target"));
            reuse(&path(&format!("{other}-target")), &target, &tree);
            let worktree = Worktree { root: folder.path().into(), top: tree.clone(), folder: tree };
            let program = worktree.build(side, &[], "own", &target).unwrap();
            String::from_utf8(Command::new(program).output().unwrap().stdout).unwrap()
        };
        assert_eq!([printed("base", "head"), printed("head", "base")], ["base", "head"]);
    }
}
