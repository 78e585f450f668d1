//! The processes of this machine, as Linux lists them in `/proc`. On other systems the table is empty.

use std::fmt;
use std::fs::{read_dir, read_to_string};

use procfs_core::FromRead;
use procfs_core::process::Stat;

/// A process, at the time at which it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) id: u32,
    /// The start time in clock ticks since boot. It tells apart processes that had the same id.
    pub(super) started: u64,
    pub(super) parent: u32,
    pub(super) group: u32,
    name: String,
    /// The state of the main thread, as a letter of proc(5).
    state: char,
}

impl Process {
    pub(crate) fn read(id: u32) -> Option<Process> {
        Stat::from_file(format!("/proc/{id}/stat")).ok().map(Process::of)
    }

    /// Returns all processes that have not exited, except for the kernel's threads.
    pub(crate) fn all() -> impl Iterator<Item = Process> {
        let all = numbered_entries("/proc").filter_map(Process::read);
        all.filter(|process| process.group != 0 && (process.has_main_thread() || !process.is_gone()))
    }

    /// Returns those of [`Process::all`] that are not older than this process. No other can descend from it.
    pub(crate) fn younger() -> impl Iterator<Item = Process> {
        let since = Process::read(std::process::id()).map_or(0, |own| own.started);
        Process::all().filter(move |process| process.started >= since && process.id != std::process::id())
    }

    fn of(stat: Stat) -> Process {
        Process {
            id: stat.pid.cast_unsigned(),
            started: stat.starttime,
            parent: stat.ppid.cast_unsigned(),
            // A process that is being reaped has the group -1.
            group: stat.pgrp.try_into().unwrap_or(0),
            name: stat.comm,
            state: stat.state,
        }
    }

    /// Returns whether a signal had stopped the main thread.
    pub(crate) fn was_stopped(&self) -> bool {
        self.state == 'T'
    }

    pub(super) fn has_main_thread(&self) -> bool {
        !matches!(self.state, 'Z' | 'X')
    }

    /// Returns the current states of the threads that have not exited.
    fn thread_states(&self) -> Vec<char> {
        if Process::read(self.id).is_none_or(|now| now.started != self.started) {
            return Vec::new();
        }
        let folder = format!("/proc/{}/task", self.id);
        let threads = numbered_entries(&folder)
            .filter_map(|thread| Stat::from_file(format!("{folder}/{thread}/stat")).ok().map(Process::of));
        threads.filter(Process::has_main_thread).map(|thread| thread.state).collect()
    }

    /// Returns whether all threads have exited by now. Until then the process keeps its files and ports.
    pub(crate) fn is_gone(&self) -> bool {
        self.thread_states().is_empty()
    }

    /// Returns whether no thread runs or can be woken by now. A thread that waits for a disk stops when that wait ends.
    pub(super) fn is_stopped(&self) -> bool {
        self.thread_states().iter().all(|state| !matches!(state, 'R' | 'S'))
    }

    /// Returns the current children of all threads, or `None` if the kernel does not list children.
    pub(super) fn children(&self) -> Option<Vec<u32>> {
        std::fs::metadata("/proc/thread-self/children").ok()?;
        let folder = format!("/proc/{}/task", self.id);
        let lists = numbered_entries(&folder)
            .filter_map(|thread| read_to_string(format!("{folder}/{thread}/children")).ok());
        Some(lists.collect::<String>().split_ascii_whitespace().filter_map(|id| id.parse().ok()).collect())
    }

    /// Returns the number after a label in one of the process's files, such as `status` or `limits`.
    pub(super) fn number(&self, file: &str, label: &str) -> Option<u64> {
        // The kernel may have cut off the process's name within a character, which procfs refuses in `status`.
        let bytes = std::fs::read(format!("/proc/{}/{file}", self.id)).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        text.split_once(&format!("\n{label}"))?.1.split_ascii_whitespace().next()?.parse().ok()
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} ({}", self.id, self.name.escape_debug())?;
        if let Some(user) = self.number("status", "Uid:") {
            write!(f, ", user {user}")?;
        }
        f.write_str(")")
    }
}

fn numbered_entries(folder: &str) -> impl Iterator<Item = u32> + use<> {
    read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_contain_anything_and_is_shown_as_plain_text() {
        let stat = "4194999 (a) \x1b (c) S 7 8 584 34816 -1 4194304 100 0 0 0 7 5 0 0 20 0 7 0 1233927 \
                    3133440 414 1 1 2 0 0 0 0 0 0 0 0 0 0";
        let process = Process::of(Stat::from_read(stat.as_bytes()).unwrap());
        assert_eq!((process.parent, process.group, process.started), (7, 8, 1_233_927));
        assert!(process.is_gone());
        assert_eq!(process.to_string(), r"process 4194999 (a) \u{1b} (c)");
    }
}
