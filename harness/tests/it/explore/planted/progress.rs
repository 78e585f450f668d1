//! A leader's view of one replica's log (figure 2: nextIndex and matchIndex), and its flow control.

/// One replica's log as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The highest index that is known to be durable on the replica.
    pub matched: u64,
    /// The index of the next entry to send.
    pub next: u64,
    /// The index of the leader's own first entry. Until the replica has that entry, only one append is sent at a time.
    /// Old entries then travel slowly, so that a leader may fail after replicating them but before its own entry.
    /// Otherwise the situation of figure 8 would hardly ever occur.
    own: u64,
    /// Whether each append waits for its response before the next is sent. This also applies after a refusal: a lost
    /// append causes all later ones to be refused, and each refusal would resend them all.
    probing: bool,
    /// Whether a probe is in flight.
    waiting: bool,
}

impl Progress {
    /// Creates the state at the start of a term (§5.3). `own` is the index of the leader's first entry in that term.
    pub fn new(own: u64) -> Self {
        Progress { matched: 0, next: own, own, probing: true, waiting: false }
    }

    /// Returns whether the entry at `next`, if there is one, may be sent now.
    pub fn may_send(&self) -> bool {
        !self.probing || !self.waiting
    }

    /// Records that `count` entries were sent.
    pub fn sent(&mut self, count: usize) {
        if self.probing {
            self.waiting = true;
        } else {
            self.next += count as u64;
        }
    }

    /// Records that the replica has all entries up to `matched`.
    pub fn accepted(&mut self, matched: u64) {
        self.matched = self.matched.max(matched);
        self.next = if self.probing { self.matched + 1 } else { self.next.max(self.matched + 1) };
        self.probing = self.matched < self.own;
        self.waiting = false;
    }

    /// Records that the replica lacks the entry at `prev_index` and needs entries from `next` on. Stale refusals are
    /// ignored.
    pub fn refused(&mut self, prev_index: u64, next: u64) {
        let overtaken = if self.probing { prev_index + 1 != self.next } else { prev_index <= self.matched };
        if !overtaken {
            self.next = next.max(self.matched + 1);
            self.probing = true;
            self.waiting = false;
        }
    }
}
