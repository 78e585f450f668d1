//! The library's key-value store: a map in memory whose writes go to the replica's log.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use ed25519_dalek::VerifyingKey;
use hotstuff_rs::block_tree::pluggables::{KVGet, KVGetError, KVStore, WriteBatch};
use hotstuff_rs::block_tree::variables::{HIGHEST_VIEW_ENTERED, HIGHEST_VIEW_PHASE_VOTED};
use hotstuff_rs::replica::Replica;
use hotstuff_rs::types::data_types::{CryptoHash, Data, Power};
use hotstuff_rs::types::update_sets::AppStateUpdates;
use hotstuff_rs::types::validator_set::{ValidatorSet, ValidatorSetState};
use protocol_core::Encoded;

use crate::messages::Writes;
use crate::outbox::{Outbox, Output};

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Clone)]
pub(crate) struct Store {
    map: Arc<RwLock<Map>>,
    /// The validators, which never change. They are cached because the library would decode their keys several times
    /// per message.
    validators: ValidatorSet,
    outbox: Outbox,
}

impl Store {
    /// Recovers the store from its records, or initialises a new chain if there are none.
    pub(crate) fn open(records: Vec<Encoded<Writes>>, keys: &[VerifyingKey], outbox: Outbox) -> Self {
        let mut validators = ValidatorSet::new();
        keys.iter().for_each(|key| validators.put(key, Power::new(1)));
        let store = Store { map: Arc::default(), validators: validators.clone(), outbox };
        if records.is_empty() {
            let state = ValidatorSetState::new(validators.clone(), validators, None, true);
            Replica::initialize(store.clone(), AppStateUpdates::new(), state);
        }
        records.into_iter().for_each(|record| store.apply(record.into_content()));
        store.stay_in_view();
        store
    }

    pub(crate) fn view(&self) -> u64 {
        self.highest_view_entered().map_or(0, |view| view.int())
    }

    /// Makes the library restart in its last view, without voting for another block in that view. By default it
    /// restarts in the next view, which the other replicas cannot enter without this replica's timeout vote.
    fn stay_in_view(&self) {
        let view = self.view();
        let mut writes = Writes::new();
        writes.set(&HIGHEST_VIEW_ENTERED, &view.saturating_sub(1).to_le_bytes());
        writes.set(&HIGHEST_VIEW_PHASE_VOTED, &view.to_le_bytes());
        self.apply(writes);
    }

    fn apply(&self, writes: Writes) {
        let mut map = self.map.write().unwrap_or_else(PoisonError::into_inner);
        for (key, value) in writes.0 {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
    }
}

impl KVStore for Store {
    type WriteBatch = Writes;
    type Snapshot<'a> = Snapshot<'a>;

    fn write(&mut self, writes: Writes) {
        if !writes.0.is_empty() {
            self.apply(writes.clone());
            self.outbox.put(Output::Persist(Encoded::new(writes)));
        }
    }

    fn clear(&mut self) {
        let all = self.snapshot().0.keys().map(|key| (key.clone(), None)).collect();
        self.write(Writes(all));
    }

    fn snapshot(&self) -> Snapshot<'_> {
        Snapshot(self.map.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl KVGet for Store {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.snapshot().get(key)
    }

    fn block_data(&self, block: &CryptoHash) -> Result<Option<Data>, KVGetError> {
        self.snapshot().block_data(block)
    }

    fn committed_validator_set(&self) -> Result<ValidatorSet, KVGetError> {
        Ok(self.validators.clone())
    }

    fn previous_validator_set(&self) -> Result<ValidatorSet, KVGetError> {
        Ok(self.validators.clone())
    }
}

/// A read view of the store. Writes block until it is dropped.
pub(crate) struct Snapshot<'a>(RwLockReadGuard<'a, Map>);

impl KVGet for Snapshot<'_> {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key).cloned()
    }

    /// Returns a block's data. The library's default returns every block without its data, so no replica could catch
    /// up.
    fn block_data(&self, block: &CryptoHash) -> Result<Option<Data>, KVGetError> {
        Ok(self.block_datum(block, 0).map(|batch| Data::new(vec![batch])))
    }
}
