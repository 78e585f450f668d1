//! Finds the family of a child: the child itself and all processes that descend from it.
//!
//! While the child lives, its family is the tree below it, because it adopts the orphans. After its exit they are
//! recognised by its process group, by its mark, or because they were seen in the tree before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use protocol_core::locked;

use super::guard::{GUARD_MARK, entrust, mark_for, mark_of};
use super::process_table::Process;

/// The id and the start time of each descendant that was seen without its mark, by child.
static UNMARKED: Mutex<BTreeMap<u32, BTreeSet<(u32, u64)>>> = Mutex::new(BTreeMap::new());

/// Returns the ids of a child and all its living descendants, or only the child if the system does not list them.
pub(crate) fn family_of(child: u32) -> Vec<u32> {
    let members: Vec<_> = members(child).iter().map(|process| process.id).collect();
    if members.is_empty() { vec![child] } else { members }
}

/// Returns a child and its living descendants, the oldest first. This reads every process of the machine.
pub(crate) fn members(child: u32) -> Vec<Process> {
    let marked = Process::younger().map(|process| (mark_of(&process), process));
    let all: Vec<_> = marked.filter(|(mark, _)| *mark != Some(GUARD_MARK)).collect();
    let is_reused = is_reused(child);
    let seen = locked(&UNMARKED).get(&child).cloned().unwrap_or_default();
    let (mut found, mut others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(mark, process)| {
        *mark == Some(mark_for(child))
            || seen.contains(&(process.id, process.started))
            || !is_reused && (process.id == child || process.group == child)
    });
    let mut next = 0;
    while let Some(parent) = found.get(next).map(|(_, process)| process.id) {
        found.extend(others.extract_if(.., |(_, process)| process.parent == parent));
        next += 1;
    }
    found.iter().for_each(|(mark, process)| remember(child, process, *mark));
    let mut members: Vec<_> = found.into_iter().map(|(_, process)| process).collect();
    members.sort_by_key(|process| (process.started, process.id));
    members
}

/// Returns the ids of a running child and its descendants, and records them as [`remember_descendants`] does. This
/// reads only their own entries, so it is cheap.
pub(crate) fn descendants(child: u32) -> Vec<u32> {
    let mut found = Vec::new();
    let mut due = Vec::from_iter(Some(child).filter(|_| !is_reused(child)));
    while let Some(id) = due.pop() {
        let Some(process) = Process::read(id) else { continue };
        let mark = mark_of(&process);
        if mark != Some(GUARD_MARK) {
            let Some(children) = process.children() else { return family_of(child) };
            remember(child, &process, mark);
            found.push(id);
            due.extend(children);
        }
    }
    found
}

/// Records the descendants of a running child, so that they are ended even if the child exits or this process is
/// killed. Call this from time to time while a child starts.
pub(crate) fn remember_descendants(child: u32) {
    descendants(child);
}

fn remember(child: u32, process: &Process, mark: Option<u64>) {
    if mark != Some(mark_for(child))
        && locked(&UNMARKED).entry(child).or_default().insert((process.id, process.started))
    {
        entrust(process);
    }
}

/// Discards the record of a family that has ended.
pub(super) fn forget(child: u32) {
    locked(&UNMARKED).remove(&child);
}

/// Returns whether the id of a child that has exited now belongs to somebody else's process.
pub(super) fn is_reused(child: u32) -> bool {
    Process::read(child).is_some_and(|process| process.parent != std::process::id())
}

/// Returns whether a process exists and has not exited. Returns `false` if the system does not report this.
pub(crate) fn is_alive(process: u32) -> bool {
    Process::read(process).is_some_and(|process| process.has_main_thread())
}
