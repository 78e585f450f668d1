//! Records the build that a profile is of. A build is identified by its programs, because many working trees share a commit.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use consensus_bench_data::files::{Document, FileError, digest_of_file};
use consensus_bench_process::caller::is_unit_of_cargo;
use serde::{Deserialize, Serialize};

use crate::Owners;

const FILE: &str = "build.json";
const DOCUMENT: Document = Document { what: "build of a profile", version: 1 };
/// The most folders by which cargo puts a bench target below the programs of its profile.
const MAX_DEPTH: usize = 4;

static OWN_DIGEST: LazyLock<Option<String>> =
    LazyLock::new(|| digest_of_file(&std::env::current_exe().ok()?).ok());
static DIGESTS_BESIDE: LazyLock<Vec<String>> = LazyLock::new(|| {
    std::env::current_exe()
        .iter()
        .flat_map(|own| programs_above(own))
        .filter_map(|path| digest_of_file(&path).ok())
        .collect()
});

/// The digests of a program, and of those that cargo has built with it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Programs(Vec<String>);

impl Programs {
    pub(crate) fn of_this_build() -> Programs {
        Programs(OWN_DIGEST.iter().chain(&*DIGESTS_BESIDE).cloned().collect())
    }

    /// Returns whether the running program is one of these.
    pub(crate) fn include_this(&self) -> bool {
        OWN_DIGEST.as_ref().is_some_and(|own| self.0.contains(own))
    }
}

/// The build of a profile: `build.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ProfiledBuild {
    programs: Programs,
    /// The owners of the CPU time.
    pub owners: Owners,
    /// The id of the run that took the profile, with the program and the load of one of its rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_by: Option<String>,
}

impl ProfiledBuild {
    /// Writes the build of this program into a profile's folder.
    pub(crate) fn write(folder: &Path, owners: Owners) -> Result<(), FileError> {
        let programs = Programs::of_this_build();
        DOCUMENT.write(&folder.join(FILE), &ProfiledBuild { programs, owners, ..ProfiledBuild::default() })
    }

    /// Records that a run has taken the profile in this folder.
    pub fn add_run(folder: &Path, run_id: &str) -> Result<(), FileError> {
        DOCUMENT.write(
            &folder.join(FILE),
            &ProfiledBuild { taken_by: Some(run_id.into()), ..ProfiledBuild::read(folder) },
        )
    }

    /// Reads the build in a profile's folder. Without a readable file, it has neither programs nor owners.
    pub fn read(folder: &Path) -> ProfiledBuild {
        DOCUMENT.read(&folder.join(FILE)).unwrap_or_default()
    }

    /// Returns whether the running program belongs to this build.
    pub fn is_running(&self) -> bool {
        self.programs.include_this()
    }
}

/// Returns the nearest programs above the folder of a bench target. Cargo brings those of its package up to date before it runs
/// the target, so the command line among them has the same protocols.
fn programs_above(target: &Path) -> Vec<PathBuf> {
    let is_program = |path: &PathBuf| {
        path.extension().is_none()
            && path
                .metadata()
                .is_ok_and(|file| file.is_file() && file.len() > 0 && file.permissions().mode() & 0o111 != 0)
    };
    let programs_in = |folder: &Path| -> Vec<PathBuf> {
        folder
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .filter(is_program)
            .collect()
    };
    let folders = target.ancestors().skip(2).take(MAX_DEPTH).filter(|_| is_unit_of_cargo(target));
    folders.map(programs_in).find(|programs| !programs.is_empty()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_bench_target_finds_the_command_line_in_either_layout_of_cargo() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("consensus-bench");
        fs::write(&program, "code").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        for target in ["deps/overview-0123456789abcdef", "build/suite/0123456789abcdef/out/overview"] {
            assert_eq!(programs_above(&folder.path().join(target)), std::slice::from_ref(&program));
        }
        assert!(programs_above(&folder.path().join("release/consensus-bench")).is_empty());
    }
}
