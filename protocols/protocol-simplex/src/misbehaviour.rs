//! The messages that a Byzantine replica sends instead of its votes.

use commonware_codec::{DecodeExt, Encode};
use commonware_consensus::simplex::types::{Finalize, Notarize, Proposal, Vote};
use commonware_cryptography::blake3::Digest;
use protocol_core::{Behaviour, Corruptible};

use crate::keys::Keyring;
use crate::messages::{Channel, Packet};
use crate::replica::Node;

/// All behaviours except false claims about earlier views, which a vote to skip a view does not mention.
pub(crate) const BEHAVIOURS: &[Behaviour] = &[
    Behaviour::Silent,
    Behaviour::Slow,
    Behaviour::Equivocate,
    Behaviour::CorruptSignatures,
    Behaviour::Replay,
    Behaviour::SelectiveSending,
];

impl Corruptible for Node {
    /// Returns the same kind of vote for a block that does not exist.
    fn contradict(&self, packet: &Packet) -> Option<Packet> {
        let Packet::Library(Channel::Votes, bytes) = packet else { return None };
        let other = |proposal: Proposal<Digest>| Proposal { payload: Digest([1; 32]), ..proposal };
        let vote = match Vote::<Keyring, Digest>::decode(bytes.clone()).ok()? {
            Vote::Notarize(vote) => Vote::Notarize(Notarize::sign(&self.keys, other(vote.proposal))?),
            Vote::Finalize(vote) => Vote::Finalize(Finalize::sign(&self.keys, other(vote.proposal))?),
            Vote::Nullify(_) => return None,
        };
        Some(Packet::Library(Channel::Votes, vote.encode()))
    }

    /// Corrupts the last byte, because votes and certificates end with a signature.
    fn spoil(&self, packet: &Packet) -> Option<Packet> {
        let Packet::Library(channel, bytes) = packet else { return None };
        let mut bytes = bytes.to_vec();
        *bytes.last_mut()? ^= 1;
        Some(Packet::Library(*channel, bytes.into()))
    }

    fn rewrite_history(&self, _: &Packet) -> Option<Packet> {
        None
    }
}
