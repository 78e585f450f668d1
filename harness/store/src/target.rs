//! Finds cargo's target folder, which must be the same for a bench target and for the command line.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde::Deserialize;

use consensus_bench_process::caller::{calling_cargo, folder_of_caller, variable};
use consensus_bench_process::child::{QUICK, output_of};

/// The folders of a workspace, as `cargo metadata` names them.
#[derive(Deserialize)]
struct CargoFolders {
    target_directory: PathBuf,
    /// The folder of intermediate files, such as the programs of bench targets. Older versions of cargo have none.
    build_directory: Option<PathBuf>,
}

/// Returns cargo's target folder.
pub fn target_folder() -> PathBuf {
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| {
        let executable = std::env::current_exe().unwrap_or_default();
        let here = folder_of_caller();
        let from_variable = variable("CARGO_TARGET_DIR").map(PathBuf::from);
        let package = calling_cargo().and_then(|_| variable("CARGO_MANIFEST_DIR")).map(PathBuf::from);
        locate(from_variable, &executable, package.is_some(), &here, || {
            ask_cargo(package.as_ref().unwrap_or(&here), &here)
        })
    });
    FOLDER.clone()
}

/// Returns the folder that holds the executable, which also follows `--target-dir`. Cargo is asked only if that can be
/// wrong: for a bench target, which may lie in a separate build folder, and for an installed program.
fn locate(
    from_variable: Option<PathBuf>,
    executable: &Path,
    is_bench: bool,
    here: &Path,
    ask_cargo: impl FnOnce() -> Option<CargoFolders>,
) -> PathBuf {
    // Only cargo knows which folder a relative path is relative to.
    if let Some(folder) = from_variable.as_ref().filter(|folder| folder.is_absolute()) {
        return folder.clone();
    }
    let is_tagged = |folder: &&Path| folder.join("CACHEDIR.TAG").is_file();
    let around =
        executable.ancestors().skip(1).find(|folder| is_tagged(folder) || folder.ends_with("target"));
    // With `--target`, the platform's folder has a tag too.
    let is_platform = |folder: &&Path| {
        folder.file_name().is_some_and(|name| name.to_string_lossy().matches('-').count() >= 2)
    };
    let around = around.filter(is_platform).and_then(Path::parent).filter(is_tagged).or(around);
    let of_cargo = (is_bench || around.is_none()).then(ask_cargo).flatten().filter(|folders| {
        let build = folders.build_directory.as_ref().filter(|build| **build != folders.target_directory);
        around.is_none()
            || build
                .is_some_and(|build| executable.starts_with(build.canonicalize().as_ref().unwrap_or(build)))
    });
    let found = of_cargo.map(|folders| folders.target_directory).or(around.map(PathBuf::from));
    found.unwrap_or_else(|| here.join(from_variable.unwrap_or_else(|| "target".into())))
}

/// Returns the folders of the workspace that `package` belongs to, with the configuration that applies in `here`.
fn ask_cargo(package: &Path, here: &Path) -> Option<CargoFolders> {
    let manifest = package.ancestors().map(|above| above.join("Cargo.toml")).find(|file| file.is_file())?;
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(here).args([
        "metadata",
        "--no-deps",
        "--offline",
        "--format-version",
        "1",
        "--manifest-path",
    ]);
    serde_json::from_slice(&output_of(cargo.arg(manifest), QUICK).ok()?.stdout).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn benches_and_the_command_line_find_the_same_folder() {
        let folder = tempfile::Builder::new().prefix("scratch").tempdir().unwrap();
        let at = |path: &str| folder.path().canonicalize().unwrap().join(path);
        for tagged in ["odd", "odd/aarch64-apple-darwin", "build"] {
            std::fs::create_dir_all(at(tagged)).unwrap();
            std::fs::write(at(tagged).join("CACHEDIR.TAG"), "").unwrap();
        }
        let found = |from_variable: Option<PathBuf>, executable: &str, has_cargo: bool| {
            let folders = || {
                has_cargo
                    .then(|| CargoFolders { target_directory: at("own"), build_directory: Some(at("build")) })
            };
            locate(from_variable, &at(executable), executable.contains("deps"), &at("here"), folders)
        };
        for (executable, expected) in [
            ("target/release/program", "target"),
            ("odd/release/deps/bench", "odd"),
            ("odd/aarch64-apple-darwin/release/program", "odd"),
            ("build/release/deps/bench", "own"),
            ("bin/installed", "own"),
        ] {
            assert_eq!(found(None, executable, true), at(expected), "{executable}");
        }
        assert_eq!(found(Some(at("elsewhere")), "target/release/program", true), at("elsewhere"));
        assert_eq!(found(Some("odd".into()), "odd/debug/program", true), at("odd"));
        assert_eq!(
            [None, Some("odd".into())].map(|one| found(one, "bin/installed", false)),
            ["here/target", "here/odd"].map(at)
        );
    }
}
