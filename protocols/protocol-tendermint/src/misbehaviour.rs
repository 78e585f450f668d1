//! The forged messages that a Byzantine validator can create with its own keys.

use std::sync::Arc;

use bytes::Bytes;
use malachitebft_core_types::{
    NilOrVal, PolkaCertificate, Round, RoundCertificate, SignedMessage, SignedProposal, SignedVote,
};
use protocol_core::Corruptible;

use crate::context::{Address, Batch, BatchId, Chain, Proposal, Vote};
use crate::keys::{proposal_bytes, vote_bytes};
use crate::messages::{Decision, Snapshot, TendermintMessage};
use crate::replica::TendermintReplica;

/// An id that belongs to no batch.
const FAKE_BATCH_ID: BatchId = BatchId([0xEE; BatchId::BYTES]);

impl TendermintReplica {
    fn is_own(&self, author: Address) -> bool {
        author == Address(self.host.me)
    }

    fn signed_vote(&self, vote: Vote) -> TendermintMessage {
        let (proof, _) = self.host.keys.proof(&vote_bytes(&vote));
        TendermintMessage::Vote(SignedMessage::new(vote, proof))
    }

    fn signed_proposal(&self, proposal: Proposal) -> TendermintMessage {
        let (proof, _) = self.host.keys.proof(&proposal_bytes(&proposal));
        TendermintMessage::Proposal(SignedMessage::new(proposal, proof))
    }

    /// Forges a proposal that omits the round in which the batch had more than 2/3 of the prevotes, or invents such a
    /// round.
    fn forge_pol_round(&self, proposal: &SignedProposal<Chain>) -> Option<TendermintMessage> {
        let Proposal { round, pol_round, proposer, .. } = proposal.message;
        let earlier = round.as_u32()?.checked_sub(1)?;
        let pol_round = if pol_round.is_defined() { Round::Nil } else { Round::new(earlier) };
        let proposal = Proposal { pol_round, ..proposal.message.clone() };
        self.is_own(proposer).then(|| self.signed_proposal(proposal))
    }
}

/// Returns the batch without its last command.
fn without_last_command(batch: &Batch) -> Batch {
    let kept = batch.commands().len().saturating_sub(1);
    Batch::new(batch.commands()[..kept].to_vec())
}

fn forge_decisions(decisions: &[Arc<Decision>]) -> TendermintMessage {
    let other = |decision: &Arc<Decision>| {
        Arc::new(Decision { batch: without_last_command(&decision.batch), ..(**decision).clone() })
    };
    TendermintMessage::Decisions(decisions.iter().map(other).collect())
}

fn corrupt_bytes(proof: &Bytes) -> Bytes {
    proof.iter().map(|byte| !byte).collect::<Vec<u8>>().into()
}

fn with_corrupt_proof<M: Clone>(message: &SignedMessage<Chain, M>) -> SignedMessage<Chain, M> {
    SignedMessage::new(message.message.clone(), corrupt_bytes(&message.signature))
}

fn corrupt_polka(polka: &PolkaCertificate<Chain>) -> PolkaCertificate<Chain> {
    let mut polka = polka.clone();
    polka.polka_signatures.iter_mut().for_each(|signed| signed.signature = corrupt_bytes(&signed.signature));
    polka
}

fn corrupt_round(round: &RoundCertificate<Chain>) -> RoundCertificate<Chain> {
    let mut round = round.clone();
    round.round_signatures.iter_mut().for_each(|signed| signed.signature = corrupt_bytes(&signed.signature));
    round
}

fn corrupt_decision(decision: &Decision) -> Arc<Decision> {
    let certificate = decision.certificate.iter().map(|(signer, proof)| (*signer, corrupt_bytes(proof)));
    Arc::new(Decision { certificate: certificate.collect(), ..decision.clone() })
}

impl Corruptible for TendermintReplica {
    fn contradict(&self, message: &TendermintMessage) -> Option<TendermintMessage> {
        match message {
            TendermintMessage::Vote(SignedVote { message: vote, .. }) if self.is_own(vote.voter) => {
                let batch = match vote.batch {
                    NilOrVal::Nil => NilOrVal::Val(FAKE_BATCH_ID),
                    NilOrVal::Val(_) => NilOrVal::Nil,
                };
                Some(self.signed_vote(Vote { batch, ..*vote }))
            }
            TendermintMessage::Proposal(SignedProposal { message: proposal, .. })
                if self.is_own(proposal.proposer) =>
            {
                let batch = without_last_command(&proposal.batch);
                Some(self.signed_proposal(Proposal { batch, ..proposal.clone() }))
            }
            TendermintMessage::Decisions(decisions) => Some(forge_decisions(decisions)),
            TendermintMessage::Snapshot(Snapshot { height, state }) => {
                Some(TendermintMessage::Snapshot(Snapshot { height: *height, state: corrupt_bytes(state) }))
            }
            _ => None,
        }
    }

    fn forge(&self, message: &TendermintMessage, choice: u64) -> Option<TendermintMessage> {
        match (message, choice % 3) {
            (TendermintMessage::Vote(SignedVote { message: vote, .. }), 0) if self.is_own(vote.voter) => {
                Some(self.signed_vote(Vote { round: vote.round.increment(), ..*vote }))
            }
            (TendermintMessage::Vote(SignedVote { message: vote, .. }), 1) if self.is_own(vote.voter) => {
                let batch = NilOrVal::Val(BatchId([choice as u8; BatchId::BYTES]));
                Some(self.signed_vote(Vote { batch, ..*vote }))
            }
            // It claims a quorum of prevotes from its own round.
            (TendermintMessage::Proposal(SignedProposal { message: proposal, .. }), 0 | 1)
                if self.is_own(proposal.proposer) =>
            {
                Some(self.signed_proposal(Proposal { pol_round: proposal.round, ..proposal.clone() }))
            }
            _ => self.contradict(message),
        }
    }

    fn spoil(&self, message: &TendermintMessage) -> Option<TendermintMessage> {
        Some(match message {
            TendermintMessage::Vote(vote) => TendermintMessage::Vote(with_corrupt_proof(vote)),
            TendermintMessage::Proposal(proposal) => {
                TendermintMessage::Proposal(with_corrupt_proof(proposal))
            }
            TendermintMessage::Polka(polka) => TendermintMessage::Polka(Arc::new(corrupt_polka(polka))),
            TendermintMessage::Round(round) => TendermintMessage::Round(Arc::new(corrupt_round(round))),
            TendermintMessage::Decisions(decisions) => {
                let spoilt = decisions.iter().map(|decision| corrupt_decision(decision));
                TendermintMessage::Decisions(spoilt.collect())
            }
            _ => return None,
        })
    }

    /// Forges the claims about earlier rounds and heights.
    fn rewrite_history(&self, message: &TendermintMessage) -> Option<TendermintMessage> {
        match message {
            TendermintMessage::Proposal(proposal) => self.forge_pol_round(proposal),
            TendermintMessage::Polka(polka) => {
                let polka = PolkaCertificate { value_id: FAKE_BATCH_ID, ..(**polka).clone() };
                Some(TendermintMessage::Polka(Arc::new(polka)))
            }
            TendermintMessage::Round(round) => {
                let mut round = (**round).clone();
                round.round_signatures.retain(|signed| self.is_own(signed.address));
                Some(TendermintMessage::Round(Arc::new(round)))
            }
            TendermintMessage::Decisions(decisions) => Some(forge_decisions(decisions)),
            _ => None,
        }
    }
}
