//! Reads from the sources what a change between two stored runs, or from one to the working tree, can reach.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use consensus_bench_compare::edits::KnownChange;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;

use crate::commits::{BaseCommit, CheckedOut, Commits};
use crate::edits::edited_files;
use crate::reach::SourceChange;
use crate::source;
use crate::source::metadata::Metadata;
use crate::source::{Repository, WORKING_TREE};
use consensus_bench_compare::policy::Policy;

/// Returns what the sources show of the change from the commit `base` to `head`, or without one to the working tree. Nothing is
/// known if this clone lacks a commit.
pub fn change_between(
    suite: &Suite,
    store: &Store,
    policy: &Policy,
    base: &str,
    head: Option<&str>,
) -> KnownChange {
    let workspace = source::workspace(store);
    let Some(commits) = commits_of(&workspace, base, head) else { return KnownChange::default() };
    KnownChange {
        unreached: unreached(suite, &workspace, policy, &commits).unwrap_or_default(),
        edits: edited_files(&commits),
    }
}

fn commits_of(workspace: &Path, base: &str, head: Option<&str>) -> Option<Commits> {
    let repository = Repository::of(workspace).ok()?;
    let name = base.into();
    let base = repository.commit(base).ok()?;
    let commit = head.map_or(Ok(WORKING_TREE.into()), |head| repository.commit(head)).ok()?;
    let changed_files = repository.changed_files(&base, &commit).ok()?;
    Some(Commits {
        head: Some(CheckedOut {
            workspace_path: repository.place_of(workspace),
            repository,
            commit,
            changed_file: None,
        }),
        base: Some(BaseCommit { name, commit: base, changed_files, policy: None }),
        ..Commits::default()
    })
}

/// Returns the protocols that the change cannot reach. The working tree's packages stand for those of both sides, so this needs
/// the same manifests and the same committed lock file in all three.
fn unreached(suite: &Suite, workspace: &Path, policy: &Policy, commits: &Commits) -> Option<Vec<String>> {
    let (base, head) = commits.both()?;
    let repository = &head.repository;
    repository.file_at(&base.commit, &head.path_of("Cargo.lock"))?;
    let since_base = repository.changed_files(&base.commit, WORKING_TREE).ok()?;
    let is_manifest =
        |file: &String| ["Cargo.toml", "Cargo.lock"].iter().any(|name| Path::new(file).ends_with(name));
    if since_base.iter().chain(&base.changed_files).any(is_manifest) {
        return None;
    }
    let mut change = SourceChange::between(commits)?;
    let mut now = Metadata::of_locked_build(workspace, &policy.build.arguments).ok()?.graph();
    let top = repository.root.canonicalize().ok()?;
    let committed: BTreeSet<PathBuf> = repository.package_folders(&base.commit).into_iter().collect();
    // Git knows nothing about a package outside the repository, which may therefore have changed.
    let mut unknown = BTreeSet::new();
    for (key, unit) in &mut now {
        let Some(folder) = unit.folder.take() else { continue };
        let within =
            folder.canonicalize().ok().and_then(|folder| Some(folder.strip_prefix(&top).ok()?.to_path_buf()));
        unit.folder = within.filter(|folder| committed.contains(folder));
        unknown.extend(unit.folder.is_none().then(|| key.clone()));
    }
    let mut before = now.clone();
    before.retain(|key, _| !unknown.contains(key));
    change.graphs = Some((before, now));
    let (reached, _) = change.reached(suite, &policy.build.program);
    // Programs that differ although the change reaches nothing differ in something that the sources do not show.
    reached.first()?;
    Some(suite.all().iter().map(|one| one.name.clone()).filter(|name| !reached.contains(name)).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;
    use std::sync::Arc;

    use consensus_bench_load::reference::Reference;
    use protocol_core::{Descriptor, Protocol};

    use super::*;

    /// An adapter that claims to be the type with this path.
    struct Adapter(&'static str);

    impl Protocol for Adapter {
        fn descriptor(&self) -> Descriptor {
            Descriptor { implementation: self.0, ..Reference.descriptor() }
        }

        fn adapter_type(&self) -> &'static str {
            self.0
        }
    }

    #[test]
    fn a_protocol_is_unreached_only_if_the_sources_show_it() {
        let folder = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let file = folder.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, text)).unwrap();
        };
        let run = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            assert!(
                Command::new(words[0]).args(&words[1..]).current_dir(&folder).status().unwrap().success()
            );
        };
        write("Cargo.toml", "workspace = { members = ['a', 'b'], resolver = '3' }");
        let mut suite = Suite::default();
        for (name, adapter) in [("a", "a::A"), ("b", "b::B")] {
            write(
                &format!("{name}/Cargo.toml"),
                &format!("package = {{ name = '{name}', edition = '2024' }}"),
            );
            write(&format!("{name}/src/lib.rs"), "fn step() {}");
            suite.register(name, Arc::new(Adapter(adapter)), Default::default()).unwrap();
        }
        run("cargo generate-lockfile --quiet --offline");
        run("git init --quiet");
        run("git add --all");
        run("git -c user.name=a -c user.email=a@example.org commit --quiet --message x");
        let policy = Policy::parse(Path::new("policy.toml"), "build.arguments = []").unwrap();
        let unreached =
            || unreached(&suite, folder.path(), &policy, &commits_of(folder.path(), "HEAD", None)?);
        assert_eq!(unreached(), None);
        write("a/src/lib.rs", "fn step() { step() }");
        assert_eq!(unreached().unwrap(), ["b"]);
        write("a/Cargo.toml", "package = { name = 'a', edition = '2021' }");
        assert_eq!(unreached(), None);
    }
}
