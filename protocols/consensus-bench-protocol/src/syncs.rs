//! The bookkeeping of a replica whose messages must wait for its log.

use crate::replica::{EffectQueues, ReplicaId, SyncToken};

/// Numbers a replica's syncs, and holds its messages back until the records before them are durable.
///
/// Write with [`persist`](Syncs::persist), send with [`send`](Syncs::send), call [`end_round`](Syncs::end_round) at the end of
/// [`flush`](crate::Replica::flush), and pass [`Input::Synced`](crate::Input::Synced) to [`synced`](Syncs::synced).
#[derive(Debug)]
pub struct Syncs {
    is_durable: bool,
    /// Whether records were written after the last sync was requested.
    has_written: bool,
    requested: u64,
    completed: u64,
}

impl Syncs {
    /// Creates the syncs of a new replica. Unless the cluster is [durable](crate::ClusterSpec::durable), nothing is written and
    /// nothing waits.
    pub fn new(is_durable: bool) -> Syncs {
        Syncs { is_durable, has_written: false, requested: 0, completed: 0 }
    }

    /// Appends a record, which all later messages wait for.
    #[inline]
    pub fn persist<M: Clone, R>(&mut self, effects: &mut EffectQueues<M, R>, record: impl FnOnce() -> R) {
        if self.is_durable {
            effects.persist(record());
            self.has_written = true;
        }
    }

    /// Makes all later messages wait for the records that were passed to the effects directly.
    #[inline]
    pub fn require(&mut self) {
        self.has_written = self.is_durable;
    }

    /// Returns the sync that makes all these records durable, or `None` if they are.
    #[inline]
    pub fn pending(&self) -> Option<SyncToken> {
        let last = self.requested + u64::from(self.has_written);
        (last > self.completed).then_some(SyncToken(last))
    }

    /// Sends a message once all these records are durable. It may overtake none that waits.
    #[inline]
    pub fn send<M: Clone, R>(&self, effects: &mut EffectQueues<M, R>, to: ReplicaId, message: M) {
        match self.is_durable {
            true => {
                effects.send_after_sync(SyncToken(self.requested + u64::from(self.has_written)), to, message)
            }
            false => effects.send(to, message),
        }
    }

    /// Requests one sync for the records of this round, if there are any.
    #[inline]
    pub fn end_round<M: Clone, R>(&mut self, effects: &mut EffectQueues<M, R>) {
        if std::mem::take(&mut self.has_written) {
            self.requested += 1;
            effects.sync(SyncToken(self.requested));
        }
    }

    /// Notes that a sync has completed.
    #[inline]
    pub fn synced(&mut self, token: SyncToken) {
        self.completed = self.completed.max(token.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(syncs: &mut Syncs, records: u8) -> EffectQueues<(), u8> {
        let mut effects = EffectQueues::default();
        (0..records).for_each(|record| syncs.persist(&mut effects, || record));
        syncs.send(&mut effects, ReplicaId(1), ());
        syncs.end_round(&mut effects);
        effects
    }

    #[test]
    fn a_message_waits_for_the_latest_records_also_of_an_earlier_round() {
        let mut syncs = Syncs::new(true);
        let [writing, idle] = [2, 0].map(|records| round(&mut syncs, records));
        assert_eq!((writing.records, writing.sync, idle.sync), (vec![0, 1], Some(SyncToken(1)), None));
        assert_eq!([writing.held[0].0, idle.held[0].0], [SyncToken(1); 2]);
        assert_eq!(syncs.pending(), Some(SyncToken(1)));
        syncs.synced(SyncToken(1));
        assert_eq!(syncs.pending(), None);
    }

    #[test]
    fn without_a_log_nothing_is_written_and_nothing_waits() {
        let effects = round(&mut Syncs::new(false), 2);
        assert_eq!((effects.records.len(), effects.sync, effects.sends.len()), (0, None, 1));
    }
}
