//! The decided batches. They are executed in order of height, kept for lagging replicas, and pruned at checkpoints.
//!
//! A checkpoint is due after a fixed number of heights or bytes. This depends only on the decisions, so all replicas
//! take the same checkpoints, and their snapshots can be compared.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use protocol_core::{Application, CommandId, EffectQueues, IdSet, Places, Slot, WireError};

use crate::context::Height;
use crate::messages::{Decision, Snapshot, TendermintMessage};
use crate::records::Record;

/// The number of decided bytes after which a checkpoint is due.
const CHECKPOINT_BYTES: usize = 4 << 20;
const CHECKPOINT_HEIGHTS: usize = 512;

/// The effect queues for this protocol's message and record types.
pub(crate) type Queues = EffectQueues<TendermintMessage, Record>;

/// One replica's decided batches and the state of their execution.
pub(crate) struct Ledger {
    application: Application,
    seal_bytes: usize,
    /// The size in bytes of a minimal certificate. Actual sizes differ between replicas.
    certificate_bytes: usize,
    next: Height,
    executed: IdSet,
    last_slot: u64,
    places: Places,
    history: VecDeque<Arc<Decision>>,
    snapshot: Option<Snapshot>,
    since_checkpoint: (usize, usize),
    checkpoint_bytes: usize,
}

impl Ledger {
    pub(crate) fn new(application: Application, seal_bytes: usize, certificate_bytes: usize) -> Self {
        Ledger {
            application,
            seal_bytes,
            certificate_bytes,
            next: Height(1),
            executed: IdSet::default(),
            last_slot: 0,
            places: Places::default(),
            history: VecDeque::new(),
            snapshot: None,
            since_checkpoint: (0, 0),
            checkpoint_bytes: CHECKPOINT_BYTES,
        }
    }

    /// Makes a checkpoint due at least every `bytes` bytes. The value must be the same for all replicas.
    pub(crate) fn with_checkpoint_limit(self, bytes: usize) -> Self {
        Ledger { checkpoint_bytes: bytes.min(CHECKPOINT_BYTES), ..self }
    }

    /// Returns the next height to decide.
    pub(crate) fn next(&self) -> Height {
        self.next
    }

    pub(crate) fn has_executed(&self, id: CommandId) -> bool {
        self.executed.contains(id)
    }

    /// Returns the slot of a recently executed command.
    pub(crate) fn slot_of(&self, id: CommandId) -> Option<Slot> {
        self.places.of(id)
    }

    /// Delivers the commands of the next height, without their seals.
    pub(crate) fn execute(&mut self, decision: Arc<Decision>, effects: &mut Queues) {
        assert_eq!(decision.height, self.next, "heights are decided in order");
        for command in decision.batch.commands() {
            let Ok((bare, _)) = command.unsealed(self.seal_bytes) else { continue };
            if self.executed.insert(bare.id()) {
                self.last_slot += 1;
                self.places.remember(bare.id(), Slot(self.last_slot));
                effects.deliver(Slot(self.last_slot), bare);
            }
        }
        self.next = Height(self.next.0 + 1);
        self.since_checkpoint.0 += 1;
        self.since_checkpoint.1 += decision.batch.command_bytes() + self.certificate_bytes;
        self.history.push_back(decision);
    }

    /// Returns whether a checkpoint must be taken before anything more is executed.
    pub(crate) fn is_checkpoint_due(&self) -> bool {
        self.since_checkpoint.0 >= CHECKPOINT_HEIGHTS || self.since_checkpoint.1 >= self.checkpoint_bytes
    }

    /// Takes the checkpoint that is due. Returns `None` until the driver has applied all deliveries.
    pub(crate) fn take_checkpoint(&mut self) -> Option<Snapshot> {
        let (slot, state) = self.application.snapshot();
        if slot.map_or(0, |slot| slot.0) != self.last_slot {
            return None;
        }
        let snapshot = Snapshot { height: Height(self.next.0 - 1), state };
        let before = self.snapshot.replace(snapshot.clone()).map_or(0, |before| before.height.0);
        // Keep the previous interval too, so that a replica can usually offer decisions and not only a snapshot.
        while self.history.front().is_some_and(|decision| decision.height.0 <= before) {
            self.history.pop_front();
        }
        self.since_checkpoint = (0, 0);
        Some(snapshot)
    }

    /// Skips a checkpoint that was taken before a restart but is not in the log, so that later checkpoints still match
    /// those of the other replicas.
    pub(crate) fn skip_checkpoint(&mut self) {
        self.since_checkpoint = (0, 0);
    }

    /// Continues from a snapshot, and returns the application's state.
    pub(crate) fn install(&mut self, snapshot: Snapshot) -> Result<Bytes, WireError> {
        let restored = Application::default();
        restored.restore(snapshot.state.clone())?;
        let log = restored.log();
        self.executed = log.ids().clone();
        self.last_slot = log.last_slot().map_or(0, |slot| slot.0);
        self.next = Height(snapshot.height.0 + 1);
        self.history.clear();
        self.since_checkpoint = (0, 0);
        let state = snapshot.state.clone();
        self.snapshot = Some(snapshot);
        Ok(state)
    }

    /// Returns about `bytes` bytes of decisions starting at `height`, or `None` if that height is not kept. The
    /// decision that crosses the limit is included.
    pub(crate) fn decisions_from(&self, height: Height, bytes: usize) -> Option<Arc<[Arc<Decision>]>> {
        let first = self.history.front()?.height.0;
        let skipped = usize::try_from(height.0.checked_sub(first)?).ok()?;
        let mut room = bytes;
        let fits = |decision: &&Arc<Decision>| {
            let fits = room > 0;
            room = room.saturating_sub(decision.encoded_len());
            fits
        };
        let decisions: Vec<_> = self.history.iter().skip(skipped).take_while(fits).cloned().collect();
        (!decisions.is_empty()).then(|| decisions.into())
    }

    /// Records a violated invariant for the safety check to report.
    pub(crate) fn violate(&self, what: String) {
        self.application.log().violate(what);
    }

    /// Returns the latest snapshot.
    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }
}
