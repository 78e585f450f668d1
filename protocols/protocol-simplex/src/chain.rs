//! Creates, verifies and executes the blocks whose digests the library orders, and serves them to replicas that lack
//! them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes};
use commonware_cryptography::Hasher;
use commonware_cryptography::blake3::{Blake3, Digest};
use protocol_core::{Batch, Command, Mempool, Wire};

use crate::messages::{LogRecord, Packet, SimplexEffects};

pub(crate) const GENESIS: Digest = Digest([0; 32]);
/// The size limit of a response to a fetch. The block that exceeds the limit is the last one included.
const MAX_FETCH_BYTES: usize = 1 << 20;

/// The position in the chain at which a block is proposed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChainPosition {
    pub(crate) view: u64,
    pub(crate) parent: Digest,
}

struct Block {
    position: ChainPosition,
    batch: Batch,
    encoded: Bytes,
}

impl Block {
    fn decode(encoded: Bytes) -> Option<Block> {
        let mut rest = encoded.clone();
        let mut parent = GENESIS;
        let view = rest.try_get_u64_le().ok()?;
        rest.try_copy_to_slice(&mut parent.0).ok()?;
        Some(Block { position: ChainPosition { view, parent }, batch: Batch::decode(rest).ok()?, encoded })
    }
}

pub(crate) struct Chain {
    pub(crate) mempool: Mempool,
    largest_batch: usize,
    blocks: BTreeMap<Digest, Block>,
    /// The view and digest of the last executed block, and of the last block that is known to be final.
    executed: (u64, Digest),
    finalized: (u64, Digest),
}

impl Chain {
    pub(crate) fn new(mempool: Mempool, largest_batch: usize) -> Self {
        Chain {
            mempool,
            largest_batch,
            blocks: BTreeMap::new(),
            executed: (0, GENESIS),
            finalized: (0, GENESIS),
        }
    }

    /// Stores a block. It is flushed together with the vote for it, which the library syncs to the same log.
    pub(crate) fn store_block(&mut self, encoded: Bytes, effects: &mut SimplexEffects) -> Digest {
        let digest = Blake3::hash(&[&encoded]);
        if let Some(block) = Block::decode(encoded.clone())
            && self.blocks.insert(digest, block).is_none()
        {
            effects.persist(LogRecord::Block(encoded));
        }
        digest
    }

    /// Builds a block from the pending commands that none of its ancestors contains.
    pub(crate) fn propose(
        &mut self,
        position: ChainPosition,
        may_be_empty: bool,
        effects: &mut SimplexEffects,
    ) -> Option<Digest> {
        let before = ancestry(&self.blocks, position.parent, self.executed.0);
        let in_flight: BTreeSet<_> = before.flat_map(|block| &block.batch.0).map(Command::id).collect();
        let batch = self.mempool.batch(self.largest_batch, |id| in_flight.contains(&id));
        if !batch.0.is_empty() {
            effects.proposed_batch(batch.0.len() as u64);
        } else if !may_be_empty {
            return None;
        }
        let mut encoded = Vec::new();
        encoded.put_u64_le(position.view);
        encoded.put_slice(&position.parent);
        batch.encode(&mut encoded);
        Some(self.store_block(encoded.into(), effects))
    }

    /// Returns whether a block is valid to vote for, or `None` if it has not arrived yet.
    pub(crate) fn verify_block(&self, position: ChainPosition, digest: Digest) -> Option<bool> {
        self.blocks.get(&digest).map(|block| block.position == position && self.mempool.accepts(&block.batch))
    }

    pub(crate) fn encoded(&self, digest: Digest) -> Option<Bytes> {
        self.blocks.get(&digest).map(|block| block.encoded.clone())
    }

    pub(crate) fn finalize(&mut self, view: u64, digest: Digest) {
        self.finalized = self.finalized.max((view, digest));
    }

    /// Executes the finalized blocks, or returns the request for a missing block.
    pub(crate) fn execute(&mut self, effects: &mut SimplexEffects) -> Option<Packet> {
        let blocks: Vec<_> = ancestry(&self.blocks, self.finalized.1, self.executed.0).collect();
        let before = blocks.last().map_or(self.finalized.1, |oldest| oldest.position.parent);
        if before != self.executed.1 {
            assert!(
                !self.blocks.contains_key(&before),
                "a finalized block does not follow the last executed block"
            );
            return Some(Packet::Fetch { digest: before.0, above: self.executed.0 });
        }
        blocks.iter().rev().for_each(|block| self.mempool.execute(&block.batch, effects));
        self.executed = self.finalized;
        None
    }

    /// Returns the response to a fetch, or `None` if this replica does not have the block.
    pub(crate) fn answer_fetch(&self, digest: Digest, above: u64) -> Option<Packet> {
        let mut blocks = Vec::new();
        let mut bytes = 0;
        for block in ancestry(&self.blocks, digest, above) {
            blocks.push(block.encoded.clone());
            bytes += block.encoded.len();
            if bytes > MAX_FETCH_BYTES {
                break;
            }
        }
        (!blocks.is_empty()).then_some(Packet::Fetched(blocks))
    }
}

/// Returns a block and its ancestors, for as long as they are available and their views are greater than `above`.
fn ancestry(blocks: &BTreeMap<Digest, Block>, newest: Digest, above: u64) -> impl Iterator<Item = &Block> {
    std::iter::successors(blocks.get(&newest), |block| blocks.get(&block.position.parent))
        .take_while(move |block| block.position.view > above)
}
