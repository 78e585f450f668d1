//! Records the build that a profile is of. A build is identified by its programs, because many working trees share a commit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use consensus_bench_data::files::{Document, FileError, digest};
use serde::{Deserialize, Serialize};

use crate::Owners;

const FILE: &str = "build.json";
const DOCUMENT: Document = Document { what: "build of a profile", version: 1 };

static OWN_DIGEST: LazyLock<Option<String>> = LazyLock::new(|| digest_of(&std::env::current_exe().ok()?));
static DIGESTS_BESIDE: LazyLock<Vec<String>> =
    LazyLock::new(|| programs_beside().iter().flatten().filter_map(|path| digest_of(path)).collect());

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
    /// The blocks per commit that a function allocates and the library soon frees, by its place. Only workloads have any.
    #[serde(default)]
    pub temporary: BTreeMap<String, f64>,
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

    pub(crate) fn add_temporary(folder: &Path, temporary: &BTreeMap<String, f64>) -> Result<(), FileError> {
        DOCUMENT.write(
            &folder.join(FILE),
            &ProfiledBuild { temporary: temporary.clone(), ..ProfiledBuild::read(folder) },
        )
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

fn digest_of(program: &Path) -> Option<String> {
    Some(digest(&std::fs::read(program).ok()?))
}

/// Returns the programs above the folder of a bench target. Cargo brings those of its package up to date before it runs the
/// target, so the command line among them has the same protocols.
fn programs_beside() -> Option<Vec<PathBuf>> {
    let own = std::env::current_exe().ok()?;
    let folder = own.parent().filter(|folder| folder.ends_with("deps"))?.parent()?;
    let paths = folder.read_dir().ok()?.flatten().map(|entry| entry.path());
    let is_program = |path: &PathBuf| {
        path.extension().is_none() && path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0)
    };
    Some(paths.filter(is_program).collect())
}
