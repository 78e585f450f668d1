//! Tracking of the snapshots that a leader has sent.
//!
//! After a snapshot, the library sends a follower nothing more until it is told whether the snapshot arrived
//! (`ProgressState::Snapshot`), but the network loses messages silently. A snapshot counts as received when the
//! follower reports that its log reaches the snapshot's index. It counts as lost if the link goes down first, or if the
//! answer times out.

use std::collections::BTreeMap;

use raft::eraftpb::{Message, MessageType};

/// The latest unacknowledged snapshot for each follower.
#[derive(Debug)]
pub(crate) struct SnapshotTransfers {
    /// The initial timeout for an answer, in ticks.
    timeout: usize,
    in_flight: BTreeMap<u64, SnapshotTransfer>,
}

#[derive(Debug)]
struct SnapshotTransfer {
    /// The index of the snapshot's last entry.
    index: u64,
    timeout: usize,
    waited: usize,
}

impl SnapshotTransfers {
    pub(crate) fn new(timeout: usize) -> Self {
        SnapshotTransfers { timeout, in_flight: BTreeMap::new() }
    }

    /// Records an outgoing message if it is a snapshot.
    pub(crate) fn sent(&mut self, message: &Message) {
        if message.get_msg_type() != MessageType::MsgSnapshot {
            return;
        }
        // Double the timeout if the previous snapshot was late, because this one may be just as large.
        let timeout = self.in_flight.get(&message.to).map_or(self.timeout, |late| 2 * late.timeout);
        let index = message.get_snapshot().get_metadata().index;
        self.in_flight.insert(message.to, SnapshotTransfer { index, timeout, waited: 0 });
    }

    /// Returns whether a message of the current term acknowledges the snapshot that its sender was sent.
    pub(crate) fn received(&mut self, message: &Message) -> bool {
        let answers = message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject;
        let reaches = |transfer: &SnapshotTransfer| answers && message.index >= transfer.index;
        let received = self.in_flight.get(&message.from).is_some_and(reaches);
        received && self.in_flight.remove(&message.from).is_some()
    }

    /// Forgets the snapshot in flight to a follower whose link went down.
    pub(crate) fn forget(&mut self, follower: u64) {
        self.in_flight.remove(&follower);
    }

    /// Counts a tick, and returns the followers whose answer has just timed out.
    pub(crate) fn tick(&mut self) -> Vec<u64> {
        self.in_flight.values_mut().for_each(|transfer| transfer.waited += 1);
        let late = self.in_flight.iter().filter(|(_, transfer)| transfer.waited == transfer.timeout);
        late.map(|(&follower, _)| follower).collect()
    }

    /// Forgets all transfers, after a change of leader or term.
    pub(crate) fn clear(&mut self) {
        self.in_flight.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(to: u64, index: u64) -> Message {
        let mut message = Message { to, ..Message::default() };
        message.set_msg_type(MessageType::MsgSnapshot);
        message.mut_snapshot().mut_metadata().index = index;
        message
    }

    fn answer(from: u64, index: u64) -> Message {
        let mut message = Message { from, index, ..Message::default() };
        message.set_msg_type(MessageType::MsgAppendResponse);
        message
    }

    /// Returns the number of ticks until a snapshot counts as lost.
    fn until_lost(transfers: &mut SnapshotTransfers) -> usize {
        1 + (0..100).take_while(|_| transfers.tick().is_empty()).count()
    }

    #[test]
    fn snapshot_is_received_once_the_follower_reaches_its_index() {
        let mut transfers = SnapshotTransfers::new(3);
        transfers.sent(&snapshot(2, 50));
        transfers.sent(&answer(1, 50));
        assert!(!transfers.received(&answer(2, 49)), "an answer to an earlier append");
        assert!(!transfers.received(&answer(3, 50)), "it was sent none");
        assert!(!transfers.received(&Message { reject: true, ..answer(2, 50) }));
        assert!(transfers.received(&answer(2, 50)));
        assert!(!transfers.received(&answer(2, 51)), "this was said");
        assert_eq!(until_lost(&mut transfers), 101);
    }

    #[test]
    fn unanswered_snapshot_times_out_once_and_doubles_the_timeout() {
        let mut transfers = SnapshotTransfers::new(3);
        transfers.sent(&snapshot(2, 50));
        assert_eq!(until_lost(&mut transfers), 3);
        assert_eq!(until_lost(&mut transfers), 101);
        transfers.sent(&snapshot(2, 70));
        assert_eq!(until_lost(&mut transfers), 6);
        assert!(transfers.received(&answer(2, 70)), "it was only late");
        transfers.sent(&snapshot(2, 90));
        transfers.forget(2);
        transfers.sent(&snapshot(2, 90));
        assert_eq!(until_lost(&mut transfers), 3);
    }
}
