//! Path dependencies that lie outside the repository. A commit names them relative to its own folder, so its checkout
//! needs links to them.
//!
//! Both sides get the present files of such a dependency. One with an absolute path into the working tree is
//! refused, because the base would then be built from the head's sources.

use std::path::Path;

use consensus_bench_owned::Temporary;

use super::Worktree;
use super::metadata::{Metadata, Package};

/// The package of the harness, whose folder is at the top of its repository.
const HARNESS_PACKAGE: &str = "consensus-bench";

/// Links beside the checkouts. They are removed on drop.
#[derive(Default)]
pub(crate) struct NeighbourLinks {
    links: Vec<Temporary>,
    /// The names of the packages outside the repository.
    packages: Vec<String>,
}

impl NeighbourLinks {
    /// Links the outside packages of the working tree at `root`, for checkouts in `folder`. Links are made only in
    /// `folder` and its parent, which belong to the harness. A package that is further away is named in `packages` too,
    /// because its path may be absolute.
    pub(crate) fn create(working: &Metadata, root: &Path, folder: &Path) -> NeighbourLinks {
        let mut made = NeighbourLinks::default();
        let is_outside = |package: &&Package| package.source.is_none() && !package.folder().starts_with(root);
        // Users know that they have a clone of consensus-bench, so its packages are not named.
        let harness =
            working.packages.iter().filter(is_outside).find(|package| package.name == HARNESS_PACKAGE);
        let harness = harness.and_then(|package| package.folder().parent());
        for package in working.packages.iter().filter(is_outside) {
            if harness.is_none_or(|harness| !package.folder().starts_with(harness)) {
                made.packages.push(package.name.clone());
            }
            let mut levels = root.ancestors().skip(1).zip(folder.ancestors().take(2));
            let place = levels.find_map(|(real, own)| {
                let name = package.folder().strip_prefix(real).ok()?.components().next()?;
                Some((real.join(name), own.join(name)))
            });
            let Some((real, link)) = place else { continue };
            // A link that an earlier package has made can't be reserved again. Without a link, the build fails and names
            // the package.
            if let Ok(link) = Temporary::at(&link)
                && std::os::unix::fs::symlink(real, link.path()).is_ok()
            {
                made.links.push(link);
            }
        }
        made
    }

    /// Returns a note on the packages that belong to neither commit, if there are any.
    pub(crate) fn note(&self) -> Option<String> {
        let names = Some(self.packages.join(", ")).filter(|names| !names.is_empty())?;
        Some(format!(
            "both sides are built with the present files of these packages outside the repository: {names}"
        ))
    }

    /// Returns the reason why a checkout can't be built as its commit says. The build reports all other errors.
    pub(crate) fn check(&self, tree: &Worktree, arguments: &[String]) -> Result<(), String> {
        let (Ok(root), Ok(top)) = (tree.root.canonicalize(), tree.top.canonicalize()) else { return Ok(()) };
        let is_in_working_tree = |package: &&Package| {
            let folder = package.folder().canonicalize();
            package.source.is_none()
                && folder.is_ok_and(|folder| folder.starts_with(&root) && !folder.starts_with(&top))
        };
        match Metadata::of_build(&tree.folder, arguments) {
            Ok(metadata) => metadata.packages.iter().find(is_in_working_tree).map_or(Ok(()), |package| {
                Err(format!(
                    "it takes the package {} from the working tree, not from its commit; give that dependency a relative \
                     path within the repository",
                    package.name
                ))
            }),
            Err(error) => self.packages.iter().find(|name| error.contains(&format!("`{name}`"))).map_or(Ok(()), |name| {
                Err(format!(
                    "its dependency {name} lies outside the repository, where a checkout can't reach it; use an absolute \
                     path, a submodule or a git dependency"
                ))
            }),
        }
    }
}
