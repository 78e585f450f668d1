//! Verification of certificates, which need valid votes from enough distinct replicas.
//!
//! Every proof in a certificate is verified, even if the vote was already verified on arrival, because the library's
//! own engine does the same.

use std::collections::BTreeSet;

use bytes::Bytes;
use malachitebft_core_types::{
    CertificateError, CommitCertificate, CommitSignature, Context, NilOrVal, PolkaCertificate,
    RoundCertificate, RoundCertificateType, ThresholdParam, Value, VoteType, VotingPower,
};
use protocol_core::ReplicaId;

use crate::context::{Address, Chain, Vote};
use crate::keys::{Keyring, vote_bytes};
use crate::messages::Decision;

type Verdict = Result<(), CertificateError<Chain>>;

/// The distinct voters of a certificate.
struct Tally<'a> {
    keys: &'a mut Keyring,
    replicas: usize,
    voters: BTreeSet<ReplicaId>,
}

impl<'a> Tally<'a> {
    fn new(keys: &'a mut Keyring, replicas: usize) -> Self {
        Tally { keys, replicas, voters: BTreeSet::new() }
    }

    /// Counts a vote, and returns whether its proof is valid. Fails for a duplicate vote or an unknown voter.
    fn holds(&mut self, vote: &Vote, proof: &[u8]) -> Result<bool, CertificateError<Chain>> {
        let Address(voter) = vote.voter;
        if voter.index() >= self.replicas {
            return Err(CertificateError::UnknownValidator(vote.voter));
        }
        if !self.voters.insert(voter) {
            return Err(CertificateError::DuplicateVote(vote.voter));
        }
        Ok(self.keys.verify(voter, &vote_bytes(vote), proof))
    }

    fn check_threshold(&self, threshold: ThresholdParam) -> Verdict {
        let signed = self.voters.len() as VotingPower;
        let total = self.replicas as VotingPower;
        if threshold.is_met(signed, total) {
            return Ok(());
        }
        let expected = threshold.min_expected(total);
        Err(CertificateError::NotEnoughVotingPower { signed, total, expected })
    }
}

/// Verifies that more than 2/3 of the replicas prevoted for the batch.
pub(crate) fn check_polka(
    keys: &mut Keyring,
    replicas: usize,
    certificate: &PolkaCertificate<Chain>,
) -> Verdict {
    let mut tally = Tally::new(keys, replicas);
    for signature in &certificate.polka_signatures {
        let batch = NilOrVal::Val(certificate.value_id);
        let vote = Chain.new_prevote(certificate.height, certificate.round, batch, signature.address);
        if !tally.holds(&vote, &signature.signature)? {
            return Err(CertificateError::InvalidPolkaSignature(signature.clone()));
        }
    }
    tally.check_threshold(ThresholdParam::TWO_F_PLUS_ONE)
}

/// Verifies that more than 2/3 of the replicas precommitted any value in a round, or that more than 1/3 voted in a
/// later round.
pub(crate) fn check_round(
    keys: &mut Keyring,
    replicas: usize,
    certificate: &RoundCertificate<Chain>,
) -> Verdict {
    let precommits = certificate.cert_type == RoundCertificateType::Precommit;
    let mut tally = Tally::new(keys, replicas);
    for (signature, vote) in certificate.round_signatures.iter().zip(certificate.votes(&Chain)) {
        if precommits && signature.vote_type != VoteType::Precommit {
            return Err(CertificateError::InvalidVoteType(signature.address));
        }
        if !tally.holds(&vote.message, &vote.signature)? {
            return Err(CertificateError::InvalidRoundSignature(signature.clone()));
        }
    }
    let threshold = if precommits { ThresholdParam::TWO_F_PLUS_ONE } else { ThresholdParam::F_PLUS_ONE };
    tally.check_threshold(threshold)
}

/// Verifies that more than 2/3 of the replicas precommitted the batch.
pub(crate) fn check_commit(
    keys: &mut Keyring,
    replicas: usize,
    certificate: &CommitCertificate<Chain>,
) -> Verdict {
    let mut tally = Tally::new(keys, replicas);
    for signature in &certificate.commit_signatures {
        let batch = NilOrVal::Val(certificate.value_id);
        let vote = Chain.new_precommit(certificate.height, certificate.round, batch, signature.address);
        if !tally.holds(&vote, &signature.signature)? {
            return Err(CertificateError::InvalidCommitSignature(signature.clone()));
        }
    }
    tally.check_threshold(ThresholdParam::TWO_F_PLUS_ONE)
}

/// Returns whether more than 2/3 of the replicas precommitted the batch's id, and the id matches its commands.
pub(crate) fn is_decided(keys: &mut Keyring, replicas: usize, decision: &Decision) -> bool {
    let signature =
        |(signer, proof): &(ReplicaId, Bytes)| CommitSignature::new(Address(*signer), proof.clone());
    let certificate = CommitCertificate {
        height: decision.height,
        round: decision.round,
        value_id: decision.batch.id(),
        commit_signatures: decision.certificate.iter().map(signature).collect(),
    };
    check_commit(keys, replicas, &certificate).is_ok() && decision.batch.is_genuine()
}

#[cfg(test)]
mod tests {
    use malachitebft_core_types::Round;

    use super::*;
    use crate::context::{BatchId, Height};
    use crate::keys::Authentication;

    const REPLICAS: usize = 4;

    /// Returns the keys of replica 0, and the certificate of a batch that `voters` precommitted.
    fn certificate(kind: Authentication, voters: &[u32]) -> (Keyring, CommitCertificate<Chain>) {
        let height = Height(3);
        let round = Round::new(1);
        let value_id = BatchId([7; 32]);
        let mut own = Keyring::new(kind, ReplicaId(0), REPLICAS, 1);
        let signature = |&voter: &u32| {
            let address = Address(ReplicaId(voter));
            let vote = Chain.new_precommit(height, round, NilOrVal::Val(value_id), address);
            let mut keys = Keyring::new(kind, ReplicaId(voter), REPLICAS, 1);
            let keys = if voter == 0 { &mut own } else { &mut keys };
            CommitSignature::new(address, keys.prove(vote_bytes(&vote)))
        };
        let commit_signatures = voters.iter().map(signature).collect();
        own.take_counts();
        (own, CommitCertificate { height, round, value_id, commit_signatures })
    }

    #[test]
    fn commit_certificate_needs_a_quorum_of_valid_proofs() {
        for kind in [Authentication::Signatures, Authentication::IdealSignatures, Authentication::Codes] {
            let (mut keys, good) = certificate(kind, &[0, 1, 3]);
            assert_eq!(check_commit(&mut keys, REPLICAS, &good), Ok(()));
            assert_eq!(keys.take_counts(), (0, 3), "its own is among them");
            let mut forged = good.clone();
            forged.commit_signatures[2].address = Address(ReplicaId(2));
            let refused = check_commit(&mut keys, REPLICAS, &forged);
            assert!(matches!(refused, Err(CertificateError::InvalidCommitSignature(_))), "{refused:?}");
            let (mut keys, few) = certificate(kind, &[0, 1]);
            let refused = check_commit(&mut keys, REPLICAS, &few);
            assert!(matches!(refused, Err(CertificateError::NotEnoughVotingPower { .. })), "{refused:?}");
        }
    }
}
