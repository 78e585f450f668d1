//! Creates, verifies and counts the signatures of replicas and clients: the library's Ed25519 in real time, and ideal
//! signatures in virtual time. Keys are derived from the seed, so they are not secret.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use commonware_codec::types::lazy::Lazy;
use commonware_codec::{DecodeExt, Encode};
use commonware_consensus::simplex::scheme::Namespace;
use commonware_consensus::simplex::types::Subject;
use commonware_cryptography::certificate::{
    AssemblyError, Attestation, Membership, Scheme, Subject as _, Verification, Verifier,
    verify_then_assemble,
};
use commonware_cryptography::ed25519::certificate::{Certificate, Generic};
use commonware_cryptography::ed25519::{PrivateKey, PublicKey, Signature};
use commonware_cryptography::{Digest, Signer as _, Verifier as _};
use commonware_parallel::Strategy;
use commonware_utils::iter::NonEmpty;
use commonware_utils::ordered::{Quorum, Set};
use commonware_utils::{N3f1, Participant};
use protocol_core::{ClusterSpec, IdealKey, Mempool, ReplicaId, Seal};
use rand_gossip::CryptoRng;

use crate::messages::SimplexEffects;

const NAMESPACE: &[u8] = b"consensus-bench";

/// The keys of a cluster.
pub(crate) struct Keys {
    /// The replicas' keys, sorted in the library's order so that a replica's id is its index there.
    replicas: Vec<PrivateKey>,
    clients: PrivateKey,
    is_ideal: bool,
}

impl Keys {
    pub(crate) fn new(spec: &ClusterSpec) -> Self {
        let key = |index: usize| PrivateKey::from_seed(spec.seed.wrapping_add(index as u64));
        let mut replicas: Vec<_> = (0..spec.replicas).map(key).collect();
        replicas.sort_by_cached_key(PrivateKey::public_key);
        Keys { replicas, clients: key(spec.replicas), is_ideal: spec.virtual_time }
    }

    pub(crate) fn seal(&self) -> Seal {
        let key = self.clients.clone();
        let ideal = IdealKey::new(&self.clients.public_key());
        match self.is_ideal {
            true => Seal::new(move |command| Bytes::copy_from_slice(&ideal.sign(command.encoded()))),
            false => Seal::new(move |command| key.sign(NAMESPACE, command.encoded()).encode()),
        }
    }

    pub(crate) fn keyring_for(&self, id: ReplicaId) -> Keyring {
        let ed25519 = Generic {
            participants: Set::from_iter_dedup(self.replicas.iter().map(PrivateKey::public_key)),
            signer: Some((Participant::new(id.0), self.replicas[id.index()].clone())),
            namespace: Namespace::new(NAMESPACE),
        };
        let (made, checked) = Default::default();
        Keyring(Arc::new(KeyringState {
            ed25519,
            clients: self.clients.public_key(),
            is_ideal: self.is_ideal,
            made,
            checked,
        }))
    }
}

/// The keys with which one replica signs and verifies.
#[derive(Clone, Debug)]
pub(crate) struct Keyring(Arc<KeyringState>);

#[derive(Debug)]
struct KeyringState {
    ed25519: Generic<Namespace>,
    clients: PublicKey,
    is_ideal: bool,
    made: AtomicU64,
    checked: AtomicU64,
}

impl Keyring {
    /// Returns a mempool that accepts only commands with the clients' signature.
    pub(crate) fn mempool(&self) -> Mempool {
        let ring = self.0.clone();
        Mempool::new(IdealKey::SIGNATURE_BYTES, move |command, seal| {
            ring.checked.fetch_add(1, Relaxed);
            match ring.is_ideal {
                true => IdealKey::new(&ring.clients).holds(command, seal),
                false => {
                    decode_signature(seal).is_some_and(|seal| ring.clients.verify(NAMESPACE, command, &seal))
                }
            }
        })
    }

    pub(crate) fn id_of(&self, key: &PublicKey) -> Option<ReplicaId> {
        self.participants().position(key).map(|index| ReplicaId(index as u32))
    }

    /// Reports the signatures that were created and verified since the last call.
    pub(crate) fn report_counts(&self, effects: &mut SimplexEffects) {
        let made = self.0.made.swap(0, Relaxed);
        let checked = self.0.checked.swap(0, Relaxed);
        if made + checked > 0 {
            effects.signed(made);
            effects.verified(checked);
        }
    }

    fn ideal_signature<D: Digest>(&self, signer: Participant, subject: &Subject<'_, D>) -> Option<Signature> {
        let message = [subject.namespace(&self.0.ed25519.namespace), &subject.message()].concat();
        decode_signature(&IdealKey::new(self.participants().key(signer)?).sign(&message))
    }

    fn is_valid_ideal<D: Digest>(
        &self,
        signer: Participant,
        subject: &Subject<'_, D>,
        given: &Lazy<Signature>,
    ) -> bool {
        self.ideal_signature(signer, subject).is_some_and(|right| given.get() == Some(&right))
    }
}

fn decode_signature(bytes: &[u8]) -> Option<Signature> {
    Signature::decode(Bytes::copy_from_slice(bytes)).ok()
}

impl Verifier for Keyring {
    type Subject<'a, D: Digest> = Subject<'a, D>;
    type Faults = N3f1;
    type PublicKey = PublicKey;
    type Certificate = Certificate;

    fn verify_certificate<R: CryptoRng, D: Digest>(
        &self,
        rng: &mut R,
        subject: Subject<'_, D>,
        certificate: &Certificate,
        strategy: &impl Strategy,
    ) -> bool {
        let Certificate { signers, signatures } = certificate;
        self.0.checked.fetch_add(signatures.len() as u64, Relaxed);
        if !self.0.is_ideal {
            return self.0.ed25519.verify_certificate::<Self, _>(rng, subject, certificate, strategy);
        }
        signatures.len() >= self.participants().quorum::<N3f1>() as usize
            && signers
                .iter()
                .zip(signatures)
                .all(|(signer, given)| self.is_valid_ideal(signer, &subject, given))
    }

    fn is_batchable() -> bool {
        true
    }

    fn max_certificate_size(participants: u32) -> usize {
        Generic::<Namespace>::max_certificate_size(participants)
    }

    fn certificate_codec_config(&self) -> usize {
        self.0.ed25519.certificate_codec_config()
    }

    fn certificate_codec_config_unbounded() -> usize {
        Generic::<Namespace>::certificate_codec_config_unbounded()
    }
}

impl Scheme for Keyring {
    type Signature = Signature;

    fn me(&self) -> Option<Membership> {
        self.0.ed25519.signer_index().map(Membership::Signer)
    }

    fn participants(&self) -> &Set<PublicKey> {
        &self.0.ed25519.participants
    }

    fn sign<D: Digest>(&self, subject: Subject<'_, D>) -> Option<Attestation<Self>> {
        self.0.made.fetch_add(1, Relaxed);
        if !self.0.is_ideal {
            return self.0.ed25519.sign(subject);
        }
        let signer = self.0.ed25519.signer_index()?;
        Some(Attestation { signer, signature: self.ideal_signature(signer, &subject)?.into() })
    }

    fn verify_attestation<R: CryptoRng, D: Digest>(
        &self,
        _: &mut R,
        subject: Subject<'_, D>,
        vote: &Attestation<Self>,
        _: &impl Strategy,
    ) -> bool {
        self.0.checked.fetch_add(1, Relaxed);
        match self.0.is_ideal {
            true => self.is_valid_ideal(vote.signer, &subject, &vote.signature),
            false => self.0.ed25519.verify_attestation(subject, vote),
        }
    }

    fn verify_attestations<R: CryptoRng, D: Digest, I: IntoIterator<Item = Attestation<Self>>>(
        &self,
        rng: &mut R,
        subject: Subject<'_, D>,
        votes: I,
        strategy: &impl Strategy,
    ) -> Verification<Self> {
        let mut votes = Vec::from_iter(votes);
        self.0.checked.fetch_add(votes.len() as u64, Relaxed);
        if !self.0.is_ideal {
            return self.0.ed25519.verify_attestations(rng, subject, votes, strategy);
        }
        let invalid =
            votes.extract_if(.., |vote| !self.is_valid_ideal(vote.signer, &subject, &vote.signature));
        let invalid = invalid.map(|vote| vote.signer).collect();
        Verification::new(votes, invalid)
    }

    fn optimistic_assemble<'a, R, D, I, J>(
        &self,
        rng: &mut R,
        subject: Subject<'_, D>,
        pending: I,
        verified: J,
        strategy: &impl Strategy,
    ) -> Result<Certificate, Verification<Self>>
    where
        R: CryptoRng,
        D: Digest,
        I: IntoIterator<Item = Attestation<Self>, IntoIter: ExactSizeIterator + Send>,
        J: IntoIterator<Item = &'a Attestation<Self>, IntoIter: Send>,
    {
        verify_then_assemble::<Self, _, D, _, _>(self, rng, subject, pending, verified, strategy)
    }

    fn assemble<I>(&self, votes: NonEmpty<I>, _: &impl Strategy) -> Result<Certificate, AssemblyError>
    where
        I: Iterator<Item = Attestation<Self>> + Send,
    {
        self.0.ed25519.assemble::<Self, _>(votes)
    }

    fn is_attributable() -> bool {
        true
    }
}
