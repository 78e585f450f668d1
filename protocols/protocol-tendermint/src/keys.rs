//! Authentication of messages, with signatures or with vectors of BLAKE3 message authentication codes (MACs).
//!
//! A vector holds one MAC per replica, computed with the key that the author shares with that replica (Castro and
//! Liskov, "Practical Byzantine Fault Tolerance", OSDI 1999, section 5.2). A replica can verify its own entry, even in
//! a relayed message, but cannot know whether the other entries are valid. All keys are derived from the run's seed,
//! and each replica gets only its own.

use bytes::Bytes;
use malachitebft_core_types::{NilOrVal, Round, VoteType};
use protocol_core::{Command, ReplicaId, Seal};

use crate::context::{Proposal, Vote};
use crate::signature::{SIGNATURE_BYTES, Signer, Verifier};

/// The authentication method for messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authentication {
    /// Ed25519 signatures, which any replica can verify and relay as proof. Signatures in real time are always these.
    Signatures,
    /// Signatures without cryptography ([`IdealKey`](protocol_core::IdealKey)), of the same size and number. They are
    /// for virtual time, where their cost is simulated and they need not be computed.
    IdealSignatures,
    /// A BLAKE3 MAC for each receiver. It is a hundred times cheaper, but only that receiver can verify it.
    Codes,
}

impl Authentication {
    /// Replaces real signatures with ideal ones, which give the same counts and message sizes.
    pub(crate) fn ideal(self) -> Self {
        match self {
            Authentication::Signatures | Authentication::IdealSignatures => Authentication::IdealSignatures,
            Authentication::Codes => Authentication::Codes,
        }
    }
}

/// Bytes of one authentication code.
pub(crate) const MAC_BYTES: usize = 16;

type Key = [u8; 32];

/// An owner of keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Replica(ReplicaId),
    /// All clients, which share one identity.
    Clients,
}

impl Party {
    fn number(self) -> u64 {
        match self {
            Party::Replica(id) => id.0.into(),
            Party::Clients => u64::MAX,
        }
    }
}

fn derive_key(purpose: &str, seed: u64, parties: &[Party]) -> Key {
    let mut material = seed.to_le_bytes().to_vec();
    parties.iter().for_each(|party| material.extend_from_slice(&party.number().to_le_bytes()));
    blake3::derive_key(purpose, &material)
}

fn signing_key(seed: u64, of: Party) -> Key {
    derive_key("consensus-bench tendermint signing key", seed, &[of])
}

fn shared_key(seed: u64, a: Party, b: Party) -> Key {
    derive_key("consensus-bench tendermint shared key", seed, &[a.min(b), a.max(b)])
}

fn mac(key: &Key, message: &[u8]) -> [u8; MAC_BYTES] {
    let mut code = [0; MAC_BYTES];
    code.copy_from_slice(&blake3::keyed_hash(key, message).as_bytes()[..MAC_BYTES]);
    code
}

/// Compares in constant time.
fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |differ, (a, b)| differ | (a ^ b)) == 0
}

enum Keys {
    Signatures { own: Signer, replicas: Vec<Verifier> },
    Codes { replicas: Vec<Key> },
}

/// The key with which a replica verifies client seals.
enum ClientKey {
    Signature(Box<Verifier>),
    Code { key: Key, replicas: usize },
}

impl ClientKey {
    fn new(authentication: Authentication, me: ReplicaId, replicas: usize, seed: u64) -> Self {
        let signature = |signer: fn(&Key) -> Signer| {
            ClientKey::Signature(Box::new(signer(&signing_key(seed, Party::Clients)).verifier()))
        };
        match authentication {
            Authentication::Signatures => signature(Signer::ed25519),
            Authentication::IdealSignatures => signature(Signer::ideal),
            Authentication::Codes => {
                ClientKey::Code { key: shared_key(seed, Party::Replica(me), Party::Clients), replicas }
            }
        }
    }
}

/// The keys of one replica, with counters of the proofs that it has created and verified.
pub struct Keyring {
    me: ReplicaId,
    authentication: Authentication,
    keys: Keys,
    clients: ClientKey,
    /// This replica's latest message and its proof, cached because the library also verifies its own messages.
    latest: (Vec<u8>, Bytes),
    made: u64,
    checked: u64,
    seals_checked: u64,
}

impl Keyring {
    /// Derives the keys of replica `me` in a cluster of `replicas` replicas from the run's `seed`.
    pub fn new(authentication: Authentication, me: ReplicaId, replicas: usize, seed: u64) -> Self {
        Keyring::with_clients(authentication, authentication, me, replicas, seed)
    }

    /// Derives the keys of replica `me`, with a separate authentication method for clients.
    pub(crate) fn with_clients(
        authentication: Authentication,
        clients: Authentication,
        me: ReplicaId,
        replicas: usize,
        seed: u64,
    ) -> Self {
        let clients = ClientKey::new(clients, me, replicas, seed);
        let all = || ReplicaId::all(replicas).map(Party::Replica);
        let signatures = |signer: fn(&Key) -> Signer| Keys::Signatures {
            own: signer(&signing_key(seed, Party::Replica(me))),
            replicas: all().map(|party| signer(&signing_key(seed, party)).verifier()).collect(),
        };
        let keys = match authentication {
            Authentication::Signatures => signatures(Signer::ed25519),
            Authentication::IdealSignatures => signatures(Signer::ideal),
            Authentication::Codes => Keys::Codes {
                replicas: all().map(|party| shared_key(seed, Party::Replica(me), party)).collect(),
            },
        };
        Keyring {
            me,
            authentication,
            keys,
            clients,
            latest: (Vec::new(), Bytes::new()),
            made: 0,
            checked: 0,
            seals_checked: 0,
        }
    }

    /// Returns the kind of proof that these keys create.
    pub fn authentication(&self) -> Authentication {
        self.authentication
    }

    /// Returns this replica's proof for `message`.
    pub fn prove(&mut self, message: Vec<u8>) -> Bytes {
        let (proof, made) = self.proof(&message);
        self.made += made;
        self.latest = (message, proof.clone());
        proof
    }

    /// Returns a proof for `message`, and the number of signatures or MACs that it took.
    pub(crate) fn proof(&self, message: &[u8]) -> (Bytes, u64) {
        match &self.keys {
            Keys::Signatures { own, .. } => (Bytes::copy_from_slice(&own.sign(message)), 1),
            Keys::Codes { replicas, .. } => {
                let codes: Vec<u8> = replicas.iter().flat_map(|key| mac(key, message)).collect();
                (codes.into(), replicas.len() as u64)
            }
        }
    }

    /// Returns whether `proof` shows that `by` wrote `message`. This replica's own latest proof is accepted without
    /// verification.
    pub fn holds(&mut self, by: ReplicaId, message: &[u8], proof: &[u8]) -> bool {
        let just_made = by == self.me && self.latest.0 == message && self.latest.1 == proof;
        just_made || self.verify(by, message, proof)
    }

    /// Verifies that `proof` shows that `by` wrote `message`.
    pub(crate) fn verify(&mut self, by: ReplicaId, message: &[u8], proof: &[u8]) -> bool {
        self.checked += 1;
        match &self.keys {
            Keys::Signatures { replicas, .. } => {
                replicas.get(by.index()).is_some_and(|key| key.verify(message, proof))
            }
            Keys::Codes { replicas, .. } => {
                let size = proof.len() == MAC_BYTES * replicas.len();
                let own = proof.chunks_exact(MAC_BYTES).nth(self.me.index());
                let key = replicas.get(by.index());
                size && own.zip(key).is_some_and(|(own, key)| constant_time_eq(own, &mac(key, message)))
            }
        }
    }

    /// Returns the size of a client's seal in bytes.
    pub fn seal_bytes(&self) -> usize {
        match self.clients {
            ClientKey::Signature(_) => SIGNATURE_BYTES,
            ClientKey::Code { replicas, .. } => MAC_BYTES * replicas,
        }
    }

    /// Returns the size of a proof in bytes: one signature, or one MAC for each replica.
    pub fn proof_bytes(&self) -> usize {
        match &self.keys {
            Keys::Signatures { .. } => SIGNATURE_BYTES,
            Keys::Codes { replicas, .. } => MAC_BYTES * replicas.len(),
        }
    }

    /// Returns whether the command has a valid client seal.
    pub fn is_sealed(&mut self, command: &Command) -> bool {
        let Ok((bare, seal)) = command.unsealed(self.seal_bytes()) else { return false };
        self.seals_checked += 1;
        match &self.clients {
            ClientKey::Signature(key) => key.verify(bare.encoded(), &seal),
            ClientKey::Code { key, .. } => {
                let own = seal.chunks_exact(MAC_BYTES).nth(self.me.index());
                own.is_some_and(|own| constant_time_eq(own, &mac(key, bare.encoded())))
            }
        }
    }

    /// Returns the numbers of client signatures and client MACs verified since the last call.
    pub(crate) fn take_seal_counts(&mut self) -> (u64, u64) {
        let checked = std::mem::take(&mut self.seals_checked);
        if matches!(self.clients, ClientKey::Signature(_)) { (checked, 0) } else { (0, checked) }
    }

    /// Returns the numbers of replica proofs created and verified since the last call.
    pub(crate) fn take_counts(&mut self) -> (u64, u64) {
        (std::mem::take(&mut self.made), std::mem::take(&mut self.checked))
    }
}

/// Returns the seal that clients append to their commands: a signature, or one MAC for each replica.
pub fn client_seal(authentication: Authentication, replicas: usize, seed: u64) -> Seal {
    let signed = |signer: fn(&Key) -> Signer| {
        let key = signer(&signing_key(seed, Party::Clients));
        Seal::new(move |command| Bytes::copy_from_slice(&key.sign(command.encoded())))
    };
    match authentication {
        Authentication::Signatures => signed(Signer::ed25519),
        Authentication::IdealSignatures => signed(Signer::ideal),
        Authentication::Codes => {
            let key = |id| shared_key(seed, Party::Replica(id), Party::Clients);
            let keys: Vec<Key> = ReplicaId::all(replicas).map(key).collect();
            Seal::new(move |command| {
                keys.iter().flat_map(|key| mac(key, command.encoded())).collect::<Vec<u8>>().into()
            })
        }
    }
}

fn round_bytes(round: Round) -> [u8; 8] {
    round.as_i64().to_le_bytes()
}

/// Returns the bytes that a vote's proof authenticates.
pub(crate) fn vote_bytes(vote: &Vote) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    bytes.push(match vote.kind {
        VoteType::Prevote => 1,
        VoteType::Precommit => 2,
    });
    bytes.extend_from_slice(&vote.voter.0.0.to_le_bytes());
    bytes.extend_from_slice(&vote.height.0.to_le_bytes());
    bytes.extend_from_slice(&round_bytes(vote.round));
    if let NilOrVal::Val(id) = vote.batch {
        bytes.extend_from_slice(&id.0);
    }
    bytes
}

/// Returns the bytes that a proposal's proof authenticates.
pub(crate) fn proposal_bytes(proposal: &Proposal) -> Vec<u8> {
    use malachitebft_core_types::Value;
    let mut bytes = Vec::with_capacity(64);
    bytes.push(3);
    bytes.extend_from_slice(&proposal.proposer.0.0.to_le_bytes());
    bytes.extend_from_slice(&proposal.height.0.to_le_bytes());
    bytes.extend_from_slice(&round_bytes(proposal.round));
    bytes.extend_from_slice(&round_bytes(proposal.pol_round));
    bytes.extend_from_slice(&proposal.batch.id().0);
    bytes
}

#[cfg(test)]
mod tests {
    use protocol_core::CommandId;

    use super::*;

    const KINDS: [Authentication; 3] =
        [Authentication::Signatures, Authentication::IdealSignatures, Authentication::Codes];

    fn keyring(kind: Authentication, id: u32, seed: u64) -> Keyring {
        Keyring::new(kind, ReplicaId(id), 4, seed)
    }

    #[test]
    fn proof_is_valid_only_for_its_author_and_message() {
        for kind in KINDS {
            let proof = keyring(kind, 1, 7).prove(b"said".to_vec());
            assert_eq!(proof.len(), keyring(kind, 1, 7).proof_bytes());
            for id in 0..4 {
                let mut keys = keyring(kind, id, 7);
                assert!(keys.holds(ReplicaId(1), b"said", &proof), "{kind:?} at {id}");
                assert!(!keys.holds(ReplicaId(2), b"said", &proof), "{kind:?} at {id}");
                assert!(!keys.holds(ReplicaId(1), b"sait", &proof), "{kind:?} at {id}");
                assert!(!keys.holds(ReplicaId(1), b"said", &proof[1..]), "{kind:?} at {id}");
                assert!(!keys.holds(ReplicaId(9), b"said", &proof), "{kind:?} at {id}");
                assert_eq!(keys.take_counts(), (0, 5));
            }
            assert!(!keyring(kind, 0, 8).holds(ReplicaId(1), b"said", &proof), "keys of another run");
        }
    }

    #[test]
    fn own_latest_proof_skips_verification_unless_altered() {
        for kind in KINDS {
            let mut keys = keyring(kind, 1, 7);
            let proof = keys.prove(b"said".to_vec());
            assert!(keys.holds(ReplicaId(1), b"said", &proof));
            let made = if kind == Authentication::Codes { 4 } else { 1 };
            assert_eq!(keys.take_counts(), (made, 0));
            assert!(!keys.holds(ReplicaId(1), b"unsaid", &proof));
            assert_eq!(keys.take_counts(), (0, 1));
        }
    }

    #[test]
    fn seal_is_valid_everywhere_but_only_for_its_command() {
        for kind in KINDS {
            let seal = client_seal(kind, 4, 7);
            let command = seal.apply(&Command::new(CommandId(3), b"payload"));
            let moved = Command::new(CommandId(4), command.payload());
            for id in 0..4 {
                let mut keys = keyring(kind, id, 7);
                assert!(keys.is_sealed(&command) && !keys.is_sealed(&moved));
                assert!(!keys.is_sealed(&Command::new(CommandId(3), b"")));
            }
        }
    }
}
