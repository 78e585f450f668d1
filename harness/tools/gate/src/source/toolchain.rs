//! Finds the toolchain of a commit: the one that its own file names, unless the user has chosen one for all builds.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use consensus_bench_process::caller::variable;
use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};

use super::environment::{checkout_root, command};
use super::git::stdout_text;

/// The names of the files that choose a toolchain.
pub(super) const FILES: [&str; 2] = ["rust-toolchain", "rust-toolchain.toml"];

/// The toolchain that the user chose, with `cargo +NAME`, the variable or a directory override. Rustup also exports the
/// variable itself, but then with the toolchain of the working tree.
static CHOSEN: LazyLock<Option<String>> = LazyLock::new(|| {
    let (usual, reason) = active_in(Path::new(".")).ok().flatten().unzip();
    let passed = variable("RUSTUP_TOOLCHAIN").filter(|passed| usual.as_ref() != Some(passed));
    passed.or(usual.filter(|_| reason.is_some_and(|reason| reason.contains("directory override"))))
});

/// Returns the toolchain for a commit's folder, or `None` without rustup. `outside` is a folder to which no file of the
/// working tree applies. The error is rustup's message.
pub(super) fn of_commit(folder: &Path, outside: &Path) -> Result<Option<String>, String> {
    let found = match (&*CHOSEN, file_of_commit(folder)) {
        (Some(chosen), _) => return Ok(Some(chosen.clone())),
        (None, Some(_)) => active_in(folder)?,
        // Rustup may have no default, while cargo comes from elsewhere.
        (None, None) => active_in(outside).ok().flatten(),
    };
    Ok(found.map(|(name, _)| name))
}

/// Returns the file with which a commit chooses the toolchain for its folder.
pub(super) fn file_of_commit(folder: &Path) -> Option<PathBuf> {
    let top = checkout_root(folder).unwrap_or(folder);
    let folders = folder.ancestors().take_while(|above| above.starts_with(top));
    folders.flat_map(|above| FILES.map(|name| above.join(name))).find(|file| file.is_file())
}

/// Returns the toolchain that rustup chooses in a folder and its reason, or `None` without rustup.
fn active_in(folder: &Path) -> Result<Option<(String, String)>, String> {
    let mut rustup = command("rustup");
    let Ok(output) = output_of(rustup.current_dir(folder).args(["show", "active-toolchain"]), TOOL_TIMEOUT)
    else {
        return Ok(None);
    };
    if !output.status.success() {
        return Err(output.stderr.text());
    }
    let printed = stdout_text(&output);
    let (name, reason) =
        printed.split_once(" (").or_else(|| printed.split_once('\n')).unwrap_or((&printed, ""));
    Ok(Some((name.into(), reason.into())))
}
