//! The log and the view that all replicas of a planted cluster share, in place of a protocol.

use std::sync::{Arc, Mutex};

use protocol_core::{Command, locked};

/// One replica's access to the shared log. Only the leader writes, and only after it has read all entries.
///
/// An entry is `None` if its command was acknowledged but not kept.
pub(super) trait SharedLog {
    /// Returns the view, which is at least as recent as the entries that were read.
    fn view(&self) -> u64;

    /// Begins the next view.
    fn advance_view(&mut self);

    fn append(&mut self, entry: Option<&Command>);

    /// Passes on the entries that this replica has neither read nor written yet.
    fn read_new(&mut self, take: impl FnMut(Option<Command>));
}

/// The content of a log in memory.
#[derive(Default)]
pub(super) struct LogContent {
    view: u64,
    entries: Vec<Option<Command>>,
}

/// The log of replicas that share a process.
pub(super) struct MemoryLog {
    content: Arc<Mutex<LogContent>>,
    /// The number of entries that this replica knows.
    known: usize,
    /// Whether there is another replica. A single one keeps no entries, so that it uses only the planted memory.
    is_shared: bool,
}

impl MemoryLog {
    pub(super) fn new(content: Arc<Mutex<LogContent>>, replicas: usize) -> MemoryLog {
        MemoryLog { content, known: 0, is_shared: replicas > 1 }
    }
}

impl SharedLog for MemoryLog {
    fn view(&self) -> u64 {
        if self.is_shared { locked(&self.content).view } else { 0 }
    }

    fn advance_view(&mut self) {
        locked(&self.content).view += 1;
    }

    fn append(&mut self, entry: Option<&Command>) {
        if self.is_shared {
            locked(&self.content).entries.push(entry.cloned());
            self.known += 1;
        }
    }

    fn read_new(&mut self, take: impl FnMut(Option<Command>)) {
        let content = locked(&self.content);
        content.entries.iter().skip(self.known).cloned().for_each(take);
        self.known = content.entries.len();
    }
}
