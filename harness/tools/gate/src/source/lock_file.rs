//! Gives both sides the same versions of all packages that a change does not touch.
//!
//! Many libraries commit no `Cargo.lock`, and a committed one goes stale with the library's version. So a side without
//! that file borrows one, and cargo completes it in the checkout, which changes as few versions as it can.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;

use super::SourceError;

pub(crate) const FILE: &str = "Cargo.lock";

/// The parts of a lock file that the sides are compared by.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct LockFile {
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
    pub(crate) fn of(workspace: &Path) -> LockFile {
        let text = std::fs::read_to_string(workspace.join(FILE)).unwrap_or_default();
        toml::from_str(&text).unwrap_or_default()
    }

    /// Returns a note on the packages from registries and git that only one of the sides has in its version.
    pub(crate) fn note_on_versions(&self, other: &LockFile) -> Option<String> {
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
    pub(crate) fn unused_patches(&self) -> impl Iterator<Item = &str> {
        let is_published =
            |name: &&str| self.package.iter().any(|one| one.name == *name && one.source.is_some());
        self.patch.unused.iter().map(|one| one.name.as_str()).filter(is_published)
    }
}

/// The content of a lock file, or `None` if there is none.
type Content = Option<Vec<u8>>;

/// Returns the content of a workspace's lock file.
pub(crate) fn read(workspace: &Path) -> Content {
    std::fs::read(workspace.join(FILE)).ok()
}

/// Returns a note on each side that is not built with the lock file of its commit, and on a working tree's that is not used.
/// `committed` and `used` are those of base and head.
pub(crate) fn notes_on_origins(
    committed: &[Content; 2],
    used: &[Content; 2],
    working: Option<&Vec<u8>>,
) -> Vec<String> {
    let of_head = if working.is_some() { "the working tree's" } else { "the newest versions" };
    let mut notes = Vec::new();
    for (index, (side, lent)) in [("base", "the head's"), ("head", of_head)].into_iter().enumerate() {
        notes.extend((committed[index] != used[index]).then(|| match committed[index] {
            Some(_) => format!("the {side}'s {FILE} is out of date, so the {side} is built with the one that cargo has completed"),
            None => format!("the {side} has no {FILE}, so it is built with {lent}"),
        }));
    }
    let is_ignored = committed[1].is_some()
        && working.is_some()
        && ![&committed[1], &used[1]].map(Option::as_ref).contains(&working);
    notes
        .extend(is_ignored.then(|| {
            format!("the head is built with its committed {FILE}, and not with the working tree's")
        }));
    notes
}

/// Copies the lock file of the workspace `from` to the workspace `to`, unless that has its own.
pub(crate) fn lend(from: &Path, to: &Path) -> Result<(), SourceError> {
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

    #[test]
    fn a_lock_file_that_is_not_the_committed_one_is_named() {
        let notes = |committed: [Option<u8>; 2], used: [u8; 2], working: u8| {
            let content = |version: Option<u8>| version.map(|version| vec![version]);
            notes_on_origins(&committed.map(content), &used.map(Some).map(content), Some(&vec![working]))
                .join(". ")
        };
        assert_eq!(notes([Some(1), Some(2)], [1, 2], 2), "");
        assert!(notes([Some(1), Some(1)], [1, 2], 2).starts_with("the head's Cargo.lock is out of date"));
        assert!(
            notes([None, None], [2, 2], 2)
                .ends_with("the head has no Cargo.lock, so it is built with the working tree's")
        );
        assert!(notes([Some(1), Some(1)], [1, 1], 2).ends_with("and not with the working tree's"));
    }
}
