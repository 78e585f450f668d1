//! Names the place of a panic so that base and head agree on it, although a change moves lines and has its own folder.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use consensus_bench_compare::sides::{BASE, HEAD};
use consensus_bench_schedules::Violation;

use crate::commits::Commits;

/// The text that precedes the place in Rust's message of a panic.
const BEFORE_PLACE: &str = "panicked at ";

/// The place of a panic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// A line that both sides have, with its number in the base.
    Line(PathBuf, usize),
    /// A line that the change edits, with its number on its own side. Only the number of such places is compared, so that
    /// code can move.
    Edited(PathBuf, usize),
}

/// The lines of base and head that one edit replaces.
type Hunk = [Range<usize>; 2];

/// The places of both sides.
#[derive(Default)]
pub(crate) struct Places {
    /// The top folders of the sides.
    roots: [PathBuf; 2],
    /// The workspace's path within the repository.
    workspace: PathBuf,
    hunks: BTreeMap<PathBuf, Vec<Hunk>>,
    /// Whether the sides may have different versions of packages outside the repository.
    changes_dependencies: bool,
}

impl Places {
    /// Reads the edits between the base, which is built in `base_root`, and the working tree.
    pub(crate) fn of(commits: &Commits, base_root: &Path) -> Places {
        let Some((base, head)) = commits.both() else { return Places::default() };
        let hunks = parse_hunks(&head.repository.edits_since(&base.commit));
        let real = |folder: &Path| folder.canonicalize().unwrap_or_else(|_| folder.into());
        Places {
            roots: [real(base_root), real(&head.repository.root)],
            workspace: head.workspace_path.clone(),
            changes_dependencies: hunks
                .keys()
                .any(|file| file.ends_with("Cargo.toml") || file.ends_with("Cargo.lock")),
            hunks,
        }
    }

    /// Returns the place of a violation on one side, or `None` if the violation is no panic.
    pub(crate) fn place_of(&self, violation: &Violation, side: usize) -> Option<Place> {
        let mut parts = violation.what.split_once(BEFORE_PLACE)?.1.split(':');
        let path = Path::new(parts.next()?);
        let line: usize = parts.next()?.parse().ok()?;
        let file = match path.strip_prefix(&self.roots[side]) {
            Ok(file) => file.to_path_buf(),
            Err(_) if !is_outside(path) => self.workspace.join(path),
            Err(_) if self.changes_dependencies => return Some(Place::Edited(path.into(), line)),
            Err(_) => return Some(Place::Line(path.into(), line)),
        };
        let hunks = self.hunks.get(&file).map_or(&[][..], Vec::as_slice);
        if hunks.iter().any(|hunk| hunk[side].contains(&line)) {
            return Some(Place::Edited(file, line));
        }
        let above = hunks.iter().rfind(|hunk| hunk[side].end <= line);
        Some(Place::Line(file, above.map_or(line, |hunk| line - hunk[side].end + hunk[BASE].end)))
    }
}

/// Returns the kind of a violation as an acceptance names it: its guarantee, and the name of the file in which a replica panics.
pub(crate) fn kind_of(violation: &Violation) -> String {
    let file = violation
        .what
        .split_once(BEFORE_PLACE)
        .and_then(|(_, place)| Path::new(place.split(':').next()?).file_name());
    let guarantee = violation.promise.name();
    file.map_or(guarantee.into(), |file| format!("{guarantee} in {}", file.display()))
}

/// Returns whether a path is absolute, or begins with a registry's package such as `raft-0.7.0`.
fn is_outside(path: &Path) -> bool {
    path.is_absolute()
        || path.parent().and_then(|folder| folder.iter().next()?.to_str()).is_some_and(has_version)
}

fn has_version(folder: &str) -> bool {
    folder.match_indices('-').any(|(at, _)| semver::Version::parse(&folder[at + 1..]).is_ok())
}

/// Parses a unified diff without context, whose paths have no prefixes.
fn parse_hunks(diff: &str) -> BTreeMap<PathBuf, Vec<Hunk>> {
    let lines_of = |text: &str| {
        let (first, count) = text.get(1..)?.split_once(',').unwrap_or((&text[1..], "1"));
        let count: usize = count.parse().ok()?;
        // An empty range has the number of the line before it.
        let start = first.parse::<usize>().ok()? + usize::from(count == 0);
        Some(start..start + count)
    };
    let mut hunks = BTreeMap::<PathBuf, Vec<Hunk>>::new();
    for part in diff.split("\ndiff --git ") {
        let mut names =
            part.lines().filter_map(|line| line.strip_prefix("--- ").or(line.strip_prefix("+++ ")));
        let Some(file) = names.find(|name| *name != "/dev/null") else { continue };
        let of_file = part.lines().filter_map(|line| {
            let ranges: Vec<&str> = line.strip_prefix("@@ ")?.split(' ').collect();
            Some([lines_of(ranges.get(BASE)?)?, lines_of(ranges.get(HEAD)?)?])
        });
        hunks.insert(file.trim_end().into(), of_file.collect());
    }
    hunks
}

#[cfg(test)]
mod tests {
    use consensus_bench_schedules::Promise;

    use super::*;

    const DIFF: &str = "diff --git src/log.rs src/log.rs\n--- src/log.rs\n+++ src/log.rs\n@@ -2,0 +3,2 @@\n+a\n+b\n\
                        @@ -20 +21,0 @@\n-c\ndiff --git bench/src/new.rs bench/src/new.rs\n--- /dev/null\n\
                        +++ bench/src/new.rs\n@@ -0,0 +1,9 @@\n+c\n";

    #[test]
    fn both_sides_agree_on_a_line_that_has_moved() {
        let mut places = Places {
            roots: ["/library/bench/target/base".into(), "/library".into()],
            workspace: "bench".into(),
            hunks: parse_hunks(DIFF),
            changes_dependencies: false,
        };
        let at = |places: &Places, side, place: &str| {
            let what =
                format!("replica 1 panicked at {place}:5: called `Option::unwrap()` on a `None` value");
            places.place_of(&Violation { promise: Promise::Health, what }, side).unwrap()
        };
        let in_base = |line| at(&places, BASE, &format!("/library/bench/target/base/src/log.rs:{line}"));
        let in_head = |line| at(&places, HEAD, &format!("/library/src/log.rs:{line}"));
        assert_eq!([2, 3, 19, 21].map(in_base), [2, 5, 21, 22].map(in_head));
        assert_ne!(in_base(7), in_head(7));
        let is_edited = |place: Place| matches!(place, Place::Edited(..));
        assert_eq!([in_base(20), in_head(4), at(&places, HEAD, "src/new.rs:9")].map(is_edited), [true; 3]);

        assert!(!is_edited(at(&places, HEAD, "raft-0.7.0/src/raft.rs:7")));
        places.changes_dependencies = true;
        assert!(is_edited(at(&places, HEAD, "raft-0.7.1/src/raft.rs:8")));
    }
}
