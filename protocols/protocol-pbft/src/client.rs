//! The seals with which clients authenticate their requests, and their verification by replicas.
//!
//! A request's digest covers its id and payload. The seal authenticates that digest, either with one MAC for each
//! replica (the paper's authenticator, OSDI '99 §5.2) or with one signature. The seal stays on the request while
//! replicas forward it, so that each replica can verify it. It is removed before delivery.

use std::sync::Arc;

use bytes::Bytes;
use protocol_core::{Command, Seal};

use crate::authenticator::{Authentication, Digest, KeySource, Keyring, Signature, Tag};

/// The prefix of a request's statement, which distinguishes it from all other statements.
const REQUEST: u8 = 250;
const STATEMENT_BYTES: usize = 1 + Digest::BYTES;
const SIGNATURE_BYTES: usize = 64;

fn statement(digest: &Digest) -> [u8; STATEMENT_BYTES] {
    let mut statement = [REQUEST; STATEMENT_BYTES];
    statement[1..].copy_from_slice(&digest.0);
    statement
}

/// Returns the seal with which this cluster's client authenticates its requests.
pub(crate) fn seal(source: &KeySource, authentication: Authentication) -> Seal {
    match authentication {
        Authentication::Mac => {
            let keys = Arc::new(source.client_keys());
            Seal::new(move |command| {
                let statement = statement(&Digest::of(command.encoded()));
                keys.iter().map(|key| key.tag(&statement)).collect::<Vec<Tag>>().into_flattened().into()
            })
        }
        Authentication::Signature => {
            let key = source.client_signer();
            Seal::new(move |command| {
                let statement = statement(&Digest::of(command.encoded()));
                Bytes::copy_from_slice(&key.sign(&statement).to_bytes())
            })
        }
    }
}

/// The result of verifying a request's seal.
pub(crate) struct SealCheck {
    pub(crate) digest: Digest,
    pub(crate) authentic: bool,
}

/// The format of the seals on requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SealKind {
    pub(crate) authentication: Authentication,
    pub(crate) replicas: usize,
}

impl SealKind {
    fn bytes(&self) -> usize {
        match self.authentication {
            Authentication::Mac => self.replicas * size_of::<Tag>(),
            Authentication::Signature => SIGNATURE_BYTES,
        }
    }

    /// Returns the command without its seal, or `None` if it is too short to have one.
    pub(crate) fn strip(&self, sealed: &Command) -> Option<Command> {
        sealed.unsealed(self.bytes()).ok().map(|(command, _)| command)
    }

    /// Computes the command's digest and verifies its seal. Returns `None` if it is too short to have a seal.
    pub(crate) fn open(&self, sealed: &Command, keys: &Keyring) -> Option<SealCheck> {
        self.open_with(sealed, keys, Digest::of)
    }

    /// Verifies a command's seal like `open`, with the digest that `digest_of` returns for its bytes.
    pub(crate) fn open_with(
        &self,
        sealed: &Command,
        keys: &Keyring,
        digest_of: impl FnOnce(&[u8]) -> Digest,
    ) -> Option<SealCheck> {
        let encoded = sealed.encoded();
        let end = encoded.len().checked_sub(self.bytes()).filter(|&end| end >= Command::HEADER_BYTES)?;
        let (command, seal) = encoded.split_at(end);
        let digest = digest_of(command);
        let statement = statement(&digest);
        let authentic = match self.authentication {
            Authentication::Mac => {
                let own = keys.id().index() * size_of::<Tag>();
                let tag = seal.get(own..own + size_of::<Tag>()).and_then(|tag| tag.try_into().ok());
                tag.is_some_and(|tag: &Tag| keys.check_client_tag(&statement, tag))
            }
            Authentication::Signature => {
                Signature::from_slice(seal).is_ok_and(|seal| keys.verify_client(&statement, &seal))
            }
        };
        Some(SealCheck { digest, authentic })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authenticator::SignatureScheme;
    use protocol_core::{CommandId, ReplicaId};

    #[test]
    fn replicas_accept_only_the_clients_seal() {
        let kinds = [
            (Authentication::Mac, SignatureScheme::Ed25519),
            (Authentication::Signature, SignatureScheme::Ed25519),
            (Authentication::Signature, SignatureScheme::Ideal),
        ];
        for (authentication, scheme) in kinds {
            let source = |seed| KeySource::new(scheme, seed, 4);
            let kind = SealKind { authentication, replicas: 4 };
            let command = Command::new(CommandId(5), b"payload");
            let sealed = seal(&source(1), authentication).apply(&command);
            let forged = seal(&source(2), authentication).apply(&command);
            for id in ReplicaId::all(4) {
                let keys = source(1).keyring(id);
                let opened = kind.open(&sealed, &keys).unwrap();
                assert!(opened.authentic && opened.digest == Digest::of(command.encoded()));
                assert!(!kind.open(&forged, &keys).unwrap().authentic);
                assert!(kind.open(&command, &keys).is_none());
            }
            assert_eq!(kind.strip(&sealed), Some(command));
        }
    }
}
