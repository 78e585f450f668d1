//! Signatures: Ed25519, verified singly or in batches, and ideal signatures for virtual time.
//!
//! The library's batch verification derives its random factors from a hash of the whole batch, so it is deterministic.
//! It is also more lenient than single verification: a signer can craft a signature that passes in one batch and fails
//! in another. That is acceptable for a replica's local decisions. A signature that is relayed to other replicas is
//! either verified strictly, or verified in exactly the same batch by every replica.

use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey, verify_batch};
use protocol_core::{IdealKey, ReplicaId};

/// The signature scheme of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureScheme {
    /// Ed25519, which is always used in real time.
    Ed25519,
    /// [`IdealKey`], for virtual time, where the cost of signatures is simulated and they need not be computed. They
    /// also take 64 bytes on the wire.
    Ideal,
}

/// A signing key.
#[derive(Clone)]
pub(crate) enum Signer {
    Ed25519(Box<SigningKey>),
    Ideal(IdealKey),
}

impl Signer {
    pub(super) fn new(scheme: SignatureScheme, secret: [u8; 32]) -> Self {
        match scheme {
            SignatureScheme::Ed25519 => Signer::Ed25519(Box::new(SigningKey::from_bytes(&secret))),
            SignatureScheme::Ideal => Signer::Ideal(IdealKey::new(&secret)),
        }
    }

    pub(super) fn verifier(&self) -> Verifier {
        match self {
            Signer::Ed25519(key) => Verifier::Ed25519(key.verifying_key()),
            Signer::Ideal(key) => Verifier::Ideal(*key),
        }
    }

    pub(crate) fn sign(&self, statement: &[u8]) -> Signature {
        match self {
            Signer::Ed25519(key) => key.sign(statement),
            Signer::Ideal(key) => Signature::from_bytes(&key.sign(statement)),
        }
    }
}

/// Omits the key, so that it never appears in logs.
impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Signer")
    }
}

/// A key that verifies signatures.
#[derive(Clone, Debug)]
pub(crate) enum Verifier {
    Ed25519(VerifyingKey),
    Ideal(IdealKey),
}

impl Verifier {
    /// Verifies strictly, so that every replica gets the same result.
    pub(super) fn verify(&self, statement: &[u8], signature: &Signature) -> bool {
        match self {
            Verifier::Ed25519(key) => key.verify_strict(statement, signature).is_ok(),
            Verifier::Ideal(key) => key.holds(statement, &signature.to_bytes()),
        }
    }

    fn ed25519(&self) -> Option<VerifyingKey> {
        match self {
            Verifier::Ed25519(key) => Some(*key),
            Verifier::Ideal(_) => None,
        }
    }
}

/// An unverified claim that a replica signed a statement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim<'a> {
    pub(crate) by: ReplicaId,
    pub(crate) statement: &'a [u8],
    pub(crate) signature: &'a Signature,
}

pub(super) fn verify_all(keys: &[Verifier], claims: &[Claim<'_>]) -> bool {
    let known: Option<Vec<&Verifier>> = claims.iter().map(|claim| keys.get(claim.by.index())).collect();
    let Some(known) = known else { return false };
    let ed25519: Option<Vec<VerifyingKey>> = known.iter().map(|key| key.ed25519()).collect();
    match ed25519 {
        Some(keys) => claims.is_empty() || is_valid_batch(&keys, claims),
        // Ideal signatures are no cheaper to verify in a batch.
        None => known.iter().zip(claims).all(|(key, claim)| key.verify(claim.statement, claim.signature)),
    }
}

fn is_valid_batch(keys: &[VerifyingKey], claims: &[Claim<'_>]) -> bool {
    let statements: Vec<&[u8]> = claims.iter().map(|claim| claim.statement).collect();
    let signatures: Vec<Signature> = claims.iter().map(|claim| *claim.signature).collect();
    verify_batch(&statements, &signatures, keys).is_ok()
}
