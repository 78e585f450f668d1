//! The keys of replicas and clients. They are derived from the seed, so they are not secret.

use bytes::Bytes;
use ed25519_dalek::{SIGNATURE_LENGTH, Signature, Signer, SigningKey, Verifier, VerifyingKey};
use hotstuff_rs::types::crypto_primitives::{CryptoHasher, Digest};
use protocol_core::{Mempool, Seal};

pub(crate) struct Keys {
    /// The replicas' keys, in the order in which the library chooses leaders.
    pub(crate) replicas: Vec<SigningKey>,
    clients: SigningKey,
}

impl Keys {
    pub(crate) fn new(replicas: usize, seed: u64) -> Self {
        let key =
            |index: usize| SigningKey::from_bytes(&CryptoHasher::digest(format!("{seed} {index}")).into());
        let mut keys = Keys { replicas: (0..replicas).map(key).collect(), clients: key(replicas) };
        keys.replicas.sort_by_key(|key| key.verifying_key().to_bytes());
        keys
    }

    pub(crate) fn public_keys(&self) -> Vec<VerifyingKey> {
        self.replicas.iter().map(SigningKey::verifying_key).collect()
    }

    pub(crate) fn seal(&self) -> Seal {
        let key = self.clients.clone();
        Seal::new(move |command| Bytes::copy_from_slice(&key.sign(command.encoded()).to_bytes()))
    }

    /// Returns a mempool that accepts only commands with the clients' signature.
    pub(crate) fn mempool(&self) -> Mempool {
        let key = self.clients.verifying_key();
        Mempool::new(SIGNATURE_LENGTH, move |command, seal| {
            Signature::from_slice(seal).is_ok_and(|seal| key.verify(command, &seal).is_ok())
        })
    }
}
