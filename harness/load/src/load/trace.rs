//! The end of every single request. It is recorded around faults, where histograms are not detailed enough.

/// The end of one request, in nanoseconds since the book's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The time at which the request was due.
    pub intended_ns: u64,
    /// The time at which the request was answered or timed out.
    pub ended_ns: u64,
    /// Whether the request was acknowledged.
    pub acknowledged: bool,
}

/// The ends of requests, in chronological order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// The ends of writes. Without registers, all commands count as writes.
    pub writes: Vec<Ended>,
    /// The ends of reads.
    pub reads: Vec<Ended>,
}

impl Trace {
    pub(super) fn record(&mut self, end: Ended, is_read: bool) {
        if is_read { &mut self.reads } else { &mut self.writes }.push(end);
    }

    /// Merges reads and writes into one chronological list.
    pub fn together(mut self) -> Vec<Ended> {
        if !self.reads.is_empty() {
            self.writes.append(&mut self.reads);
            self.writes.sort_by_key(|one| one.ended_ns);
        }
        self.writes
    }
}
