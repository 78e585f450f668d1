//! The end of every single request. It is recorded around faults, where histograms are not detailed enough.

use protocol_core::simulation::Route;

use crate::ledger::RequestEnd;

/// A request with its acknowledgement, which is binding even after the timeout. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentRequest {
    /// The time before which no replica had the request.
    pub sent_ns: u64,
    /// Whether the request is a read.
    pub is_read: bool,
    /// The time at which the client got the acknowledgement, or `None` if there has been none.
    pub acknowledged_ns: Option<u64>,
    /// The way that the request took.
    pub route: Route,
}

impl SentRequest {
    /// Creates a request that has not been answered.
    pub fn new(sent_ns: u64, is_read: bool) -> SentRequest {
        SentRequest { sent_ns, is_read, acknowledged_ns: None, route: Route::default() }
    }
}

/// The ends of requests, in chronological order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// The ends of writes. Without registers, all commands count as writes.
    pub writes: Vec<RequestEnd>,
    /// The ends of reads.
    pub reads: Vec<RequestEnd>,
}

impl Trace {
    /// Adds the next request that ended.
    pub fn record(&mut self, end: RequestEnd, is_read: bool) {
        if is_read { &mut self.reads } else { &mut self.writes }.push(end);
    }

    /// Merges reads and writes into one chronological list.
    pub fn together(mut self) -> Vec<RequestEnd> {
        if !self.reads.is_empty() {
            self.writes.append(&mut self.reads);
            self.writes.sort_by_key(|one| one.ended_ns);
        }
        self.writes
    }
}
