//! Gives both sides the same versions of all packages that a change does not touch.
//!
//! Many libraries commit no `Cargo.lock`, and a committed one goes stale with the library's version. So a side without
//! that file borrows one, and cargo completes it in the checkout, which changes as few versions as it can.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;

use super::SourceError;

pub(super) const FILE: &str = "Cargo.lock";

/// The parts of a lock file that the sides are compared by.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(in crate::gate) struct LockFile {
    package: BTreeSet<LockedPackage>,
    patch: Patches,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Patches {
    unused: Vec<LockedPackage>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct LockedPackage {
    name: String,
    version: String,
    /// The registry or git source, or `None` for a path dependency.
    source: Option<String>,
}

impl LockFile {
    /// Reads the lock file of a workspace. One that is missing or damaged is empty here, and its build reports it.
    pub(in crate::gate) fn of(workspace: &Path) -> LockFile {
        let text = std::fs::read_to_string(workspace.join(FILE)).unwrap_or_default();
        toml::from_str(&text).unwrap_or_default()
    }

    /// Returns a note on the packages from registries and git that only one of the sides has in its version.
    pub(in crate::gate) fn note_on_versions(&self, other: &LockFile) -> Option<String> {
        let differing = self.package.symmetric_difference(&other.package).filter(|one| one.source.is_some());
        let names: BTreeSet<&str> = differing.map(|one| one.name.as_str()).collect();
        let shown: Vec<&str> = names.iter().copied().take(5).collect();
        let more = if names.len() > shown.len() { ", …" } else { "" };
        (!names.is_empty()).then(|| {
            format!(
                "{FILE} differs ({}{more}): a difference in the results may come from a dependency",
                shown.join(", ")
            )
        })
    }

    /// Returns the packages for which cargo ignores a `[patch]`, and builds the published version instead.
    pub(in crate::gate) fn unused_patches(&self) -> impl Iterator<Item = &str> {
        let is_published =
            |name: &&str| self.package.iter().any(|one| one.name == *name && one.source.is_some());
        self.patch.unused.iter().map(|one| one.name.as_str()).filter(is_published)
    }
}

/// Copies the lock file of the workspace `from` to the workspace `to`, unless that has its own.
pub(in crate::gate) fn lend(from: &Path, to: &Path) -> Result<(), SourceError> {
    let own = to.join(FILE);
    let theirs = from.join(FILE);
    if own.exists() || !theirs.exists() || !to.exists() {
        return Ok(());
    }
    std::fs::copy(&theirs, &own).map(drop).map_err(|source| SourceError::Io { path: own, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_published_packages_count_as_dependencies() {
        let lock = |own: &str, rand: &str| -> LockFile {
            let text = format!(
                "package = [{{ name = 'own', version = '{own}' }}, {{ name = 'rand', version = '{rand}', source = 'a' }}]\n\
                 patch.unused = [{{ name = 'rand', version = '3' }}, {{ name = 'other', version = '3' }}]"
            );
            toml::from_str(&text).unwrap()
        };
        assert_eq!(lock("1", "1").note_on_versions(&lock("2", "1")), None);
        assert!(
            lock("1", "1")
                .note_on_versions(&lock("2", "2"))
                .unwrap()
                .starts_with("Cargo.lock differs (rand): ")
        );
        assert!(lock("1", "1").unused_patches().eq(["rand"]));
    }
}
