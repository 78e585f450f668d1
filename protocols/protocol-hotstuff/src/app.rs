//! The library's application, which builds blocks from pending commands and validates the blocks of other leaders.

use std::collections::BTreeSet;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hotstuff_rs::app::{
    App, ProduceBlockRequest, ProduceBlockResponse, ValidateBlockRequest, ValidateBlockResponse,
};
use hotstuff_rs::block_tree::pluggables::KVGet;
use hotstuff_rs::types::crypto_primitives::{CryptoHasher, Digest};
use hotstuff_rs::types::data_types::{BlockHeight, CryptoHash, Data, Datum};
use protocol_core::{Batch, Command, CommandId, EffectQueues, Mempool, Wire, locked};

use crate::outbox::{Outbox, Output};
use crate::store::Store;

/// The number of blocks that must follow a block before all replicas know that it is committed.
const COMMIT_DEPTH: usize = 3;

/// The pending commands, which the replica and the library's thread share.
pub(crate) struct PendingCommands {
    store: Store,
    ledger: Mutex<Ledger>,
    arrived: Condvar,
}

struct Ledger {
    mempool: Mempool,
    /// The height of the next block to execute.
    height: BlockHeight,
}

impl PendingCommands {
    pub(crate) fn new(store: Store, mempool: Mempool) -> Self {
        let ledger = Mutex::new(Ledger { mempool, height: BlockHeight::new(0) });
        PendingCommands { store, ledger, arrived: Condvar::new() }
    }

    pub(crate) fn take_in<M: Clone, R>(&self, commands: Vec<Command>, effects: &mut EffectQueues<M, R>) {
        self.ledger().mempool.take_in(commands, effects);
        self.arrived.notify_one();
    }

    /// Executes the blocks that the store lists as committed. The library's events would also report them, but on a
    /// thread that busy-waits.
    pub(crate) fn execute<M: Clone, R>(&self, effects: &mut EffectQueues<M, R>) {
        let mut ledger = self.ledger();
        while let Some(batch) =
            self.store.block_at_height(ledger.height).ok().flatten().and_then(|block| self.load_batch(&block))
        {
            ledger.mempool.execute(&batch, effects);
            ledger.height += 1;
        }
    }

    /// Returns the commands of this block and its ancestors that some replica may not have executed yet.
    fn in_flight(&self, block: Option<CryptoHash>) -> BTreeSet<CommandId> {
        let next = self.ledger().height;
        let is_pending =
            |block: &CryptoHash| self.store.block_height(block).is_ok_and(|height| height >= Some(next));
        std::iter::successors(block, |block| Some(self.store.block_justify(block).ok()?.block))
            .enumerate()
            .take_while(|(depth, block)| *depth < COMMIT_DEPTH || is_pending(block))
            .flat_map(|(_, block)| self.load_batch(&block).unwrap_or_default().0)
            .map(|command| command.id())
            .collect()
    }

    fn load_batch(&self, block: &CryptoHash) -> Option<Batch> {
        decode_batch(&self.store.block_datum(block, 0)?)
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        locked(&self.ledger)
    }
}

fn decode_batch(datum: &Datum) -> Option<Batch> {
    Batch::decode(datum.bytes().clone().into()).ok()
}

fn hash_of(datum: &Datum) -> CryptoHash {
    CryptoHash::new(CryptoHasher::digest(datum.bytes()).into())
}

pub(crate) struct BlockApp {
    pub(crate) commands: Arc<PendingCommands>,
    pub(crate) outbox: Outbox,
    pub(crate) largest_batch: usize,
    /// The time for which a leader with nothing to commit waits for a command.
    pub(crate) idle: Duration,
}

impl App<Store> for BlockApp {
    fn produce_block(&mut self, request: ProduceBlockRequest<Store>) -> ProduceBlockResponse {
        let in_flight = self.commands.in_flight(request.parent_block());
        let is_idle = |ledger: &mut Ledger| in_flight.is_empty() && ledger.mempool.is_empty();
        let waited = self.commands.arrived.wait_timeout_while(self.commands.ledger(), self.idle, is_idle);
        let (ledger, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let batch = ledger.mempool.batch(self.largest_batch, |id| in_flight.contains(&id));
        drop(ledger);
        if !batch.0.is_empty() {
            self.outbox.put(Output::Proposed(batch.0.len() as u64));
        }
        let mut bytes = Vec::new();
        batch.encode(&mut bytes);
        let datum = Datum::new(bytes);
        ProduceBlockResponse {
            data_hash: hash_of(&datum),
            data: Data::new(vec![datum]),
            app_state_updates: None,
            validator_set_updates: None,
        }
    }

    fn validate_block(&mut self, request: ValidateBlockRequest<Store>) -> ValidateBlockResponse {
        let block = request.proposed_block();
        if let [datum] = &block.data.vec()[..]
            && hash_of(datum) == block.data_hash
            && decode_batch(datum).is_some_and(|batch| self.commands.ledger().mempool.accepts(&batch))
        {
            return ValidateBlockResponse::Valid { app_state_updates: None, validator_set_updates: None };
        }
        ValidateBlockResponse::Invalid
    }

    fn validate_block_for_sync(&mut self, request: ValidateBlockRequest<Store>) -> ValidateBlockResponse {
        self.validate_block(request)
    }
}

/// Reports a panic of the library's protocol thread, which owns this value. Nothing else would reveal that panic.
impl Drop for BlockApp {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.outbox.put(Output::Panicked);
        }
    }
}
