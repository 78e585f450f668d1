//! The handling of sealed commands for replicas whose library orders blocks.

use crate::batch::Batch;
use crate::command::{Command, CommandId};
use crate::id_set::IdSet;
use crate::pool::{Places, Pool};
use crate::replica::{EffectQueues, Slot};
use crate::role::Role;
use crate::tunable::Tunable;

/// The size limit of a batch. The command that crosses the limit is still included.
const MAX_BATCH_BYTES: usize = 4 << 20;

type VerifySeal = dyn Fn(&[u8], &[u8]) -> bool + Send;

/// The pending commands of a replica that uses [`ClientRule::Everyone`](crate::ClientRule::Everyone). The mempool
/// verifies clients' [seals](crate::Seal), builds and validates batches, delivers each command once, and answers
/// requests that arrive late.
pub struct Mempool {
    waiting: Pool,
    executed: IdSet,
    places: Places,
    seal_bytes: usize,
    holds: Box<VerifySeal>,
}

impl Mempool {
    /// The tunable for the size limit of [`batch`](Mempool::batch).
    pub const LARGEST_BATCH: Tunable =
        Tunable::logarithmic("largest_batch_commands", (1.0, 65_536.0), 1_024.0)
            .about("commands in one block")
            .role(Role::BatchSize);

    /// Creates an empty mempool. `holds` receives an encoded command and its seal, and returns whether the seal is
    /// valid.
    pub fn new(seal_bytes: usize, holds: impl Fn(&[u8], &[u8]) -> bool + Send + 'static) -> Self {
        let (waiting, executed, places) = Default::default();
        Mempool { waiting, executed, places, seal_bytes, holds: Box::new(holds) }
    }

    /// Adds clients' commands that have a valid seal, and answers those that were executed recently.
    pub fn take_in<M: Clone, R>(&mut self, commands: Vec<Command>, effects: &mut EffectQueues<M, R>) {
        for command in commands {
            let id = command.id();
            if let Some(slot) = self.places.of(id) {
                effects.reply(id, slot, 0);
            } else if !self.executed.contains(id) && self.has_valid_seal(&command) {
                self.waiting.insert(id, command);
            }
        }
    }

    /// Returns a batch of at most `most` of the oldest pending commands, skipping those that are `under_way` in earlier
    /// blocks.
    pub fn batch(&self, most: usize, under_way: impl Fn(CommandId) -> bool) -> Batch {
        let mut bytes = 0;
        let fits = |command: &&Command| {
            let before = bytes;
            bytes += command.encoded().len();
            before < MAX_BATCH_BYTES
        };
        let fresh = self.waiting.iter().filter(|&(id, _)| !under_way(id)).map(|(_, command)| command);
        Batch(fresh.take(most).take_while(fits).cloned().collect())
    }

    /// Returns whether every command of a batch has a valid seal. Commands that are already pending are not verified
    /// again.
    pub fn accepts(&self, batch: &Batch) -> bool {
        batch.0.iter().all(|command| self.has_valid_seal(command))
    }

    /// Delivers the next committed batch. Seals are removed, and commands that were in an earlier batch are skipped.
    pub fn execute<M: Clone, R>(&mut self, batch: &Batch, effects: &mut EffectQueues<M, R>) {
        for (command, _) in batch.0.iter().flat_map(|command| command.unsealed(self.seal_bytes)) {
            self.waiting.remove(command.id());
            if self.executed.insert(command.id()) {
                let slot = Slot(self.executed.len());
                self.places.remember(command.id(), slot);
                effects.deliver(slot, command);
            }
        }
    }

    /// Returns whether no command is waiting to be committed.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    fn has_valid_seal(&self, command: &Command) -> bool {
        self.waiting.get(command.id()) == Some(command)
            || command.unsealed(self.seal_bytes).is_ok_and(|(bare, seal)| (self.holds)(bare.encoded(), &seal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(id: u64, seal: &[u8]) -> Command {
        Command::new(CommandId(id), b"payload").sealed(seal)
    }

    #[test]
    fn sealed_commands_are_proposed_and_delivered_once() {
        let mut mempool = Mempool::new(1, |_, seal| seal == b"y");
        let mut effects = EffectQueues::<(), ()>::default();
        mempool.take_in(
            vec![command(0, b"y"), command(1, b"n"), command(2, b"y"), command(3, b"y")],
            &mut effects,
        );
        let batch = mempool.batch(1, |id| id.0 == 0);
        assert_eq!(batch.0, [command(2, b"y")]);
        assert!(mempool.accepts(&batch));
        assert!(!mempool.accepts(&Batch(vec![command(2, b"n")])), "the id of one that waits proves nothing");

        mempool.execute(&batch, &mut effects);
        mempool.execute(&batch, &mut effects);
        assert_eq!(
            effects.delivered().collect::<Vec<_>>(),
            [(Slot(1), &Command::new(CommandId(2), b"payload"))]
        );
        mempool.take_in(batch.0, &mut effects);
        assert_eq!(effects.replies, [(CommandId(2), Slot(1), 0)]);
        assert_eq!(mempool.batch(9, |_| false).0, [command(0, b"y"), command(3, b"y")]);
    }
}
