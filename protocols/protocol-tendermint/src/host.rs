//! The host, which carries out the library's effects: sending, authentication, logging and timers.

use std::collections::BTreeSet;
use std::sync::Arc;

use malachitebft_core_consensus::{
    ConsensusMsg, Effect, Input, LivenessMsg, MisbehaviorEvidence, Resumable, Resume, SignedConsensusMsg,
};
use malachitebft_core_types::{CommitCertificate, LinearTimeouts, Round, SignedMessage, Value};
use protocol_core::{Command, Misbehaviour, Pool, ReplicaId, Syncs, Time, View, Wire};

use crate::certificates::{check_commit, check_polka, check_round};
use crate::context::{Batch, BatchId, Chain, Height, Proposal};
use crate::keys::{Authentication, Keyring, proposal_bytes, vote_bytes};
use crate::ledger::{Ledger, Queues};
use crate::messages::TendermintMessage;
use crate::records::Record;
use crate::timers::Timers;

/// The largest batch size that any setting allows. A larger proposal is refused.
pub(crate) const MAX_BATCH_COMMANDS: usize = 65_536;
/// The maximum number of pending client commands at a replica. Further commands are refused, and retried later.
const MAX_PENDING: usize = 100_000;

/// The state of a replica outside the library.
pub(crate) struct Host {
    pub(crate) me: ReplicaId,
    pub(crate) replicas: usize,
    pub(crate) durable: bool,
    /// The number of bytes appended to the log since it was last rewritten.
    pub(crate) log_bytes: usize,
    pub(crate) timers: Timers,
    pub(crate) now: Time,
    pub(crate) keys: Keyring,
    /// Commands whose seal was checked.
    pub(crate) pool: Pool,
    pub(crate) ledger: Ledger,
    /// The height and round for which the library is waiting for a batch.
    pub(crate) wanted: Option<(Height, Round)>,
    /// The library's decision that has not been executed yet.
    pub(crate) decided: Option<CommitCertificate<Chain>>,
    /// The round whose proposal was refused because of its content.
    pub(crate) refused: Option<Round>,
    /// The log's records of the height that is being replayed.
    pub(crate) replayed: Vec<Record>,
    /// The number of failed rounds at all heights decided so far.
    pub(crate) failed_rounds: u64,
    /// The last batch of this height that passed validation.
    checked: Option<BatchId>,
    accused: BTreeSet<(ReplicaId, &'static str)>,
    pub(crate) syncs: Syncs,
}

impl Host {
    pub(crate) fn new(
        me: ReplicaId,
        replicas: usize,
        durable: bool,
        timeouts: LinearTimeouts,
        keys: Keyring,
        ledger: Ledger,
    ) -> Self {
        Host {
            me,
            replicas,
            durable,
            log_bytes: 0,
            timers: Timers::new(timeouts),
            now: Time(0),
            keys,
            pool: Pool::default(),
            ledger,
            wanted: None,
            decided: None,
            refused: None,
            replayed: Vec::new(),
            failed_rounds: 0,
            checked: None,
            accused: BTreeSet::new(),
            syncs: Syncs::new(durable),
        }
    }

    /// Carries out an effect of the library, and returns the value with which the library resumes.
    pub(crate) fn handle_effect(&mut self, effect: Effect<Chain>, effects: &mut Queues) -> Resume<Chain> {
        match effect {
            Effect::CancelAllTimeouts(r) => {
                self.timers.cancel_all(effects);
                r.resume_with(())
            }
            Effect::CancelTimeout(timeout, r) => {
                self.timers.cancel(timeout, effects);
                r.resume_with(())
            }
            Effect::ScheduleTimeout(timeout, r) => {
                self.timers.set(timeout, effects);
                r.resume_with(())
            }
            Effect::StartRound(_, round, proposer, _, r) => {
                let view = self.failed_rounds + u64::from(round.as_u32().unwrap_or(0));
                effects.new_view(View(view), Some(proposer.0));
                r.resume_with(())
            }
            Effect::PublishConsensusMsg(message, r) => {
                self.publish(
                    match message {
                        SignedConsensusMsg::Vote(vote) => TendermintMessage::Vote(vote),
                        SignedConsensusMsg::Proposal(proposal) => TendermintMessage::Proposal(proposal),
                    },
                    effects,
                );
                r.resume_with(())
            }
            Effect::PublishLivenessMsg(message, r) => {
                self.publish(
                    match message {
                        LivenessMsg::Vote(vote) => TendermintMessage::Vote(vote),
                        LivenessMsg::PolkaCertificate(polka) => TendermintMessage::Polka(Arc::new(polka)),
                        LivenessMsg::SkipRoundCertificate(round) => TendermintMessage::Round(Arc::new(round)),
                    },
                    effects,
                );
                r.resume_with(())
            }
            Effect::RepublishVote(vote, r) => {
                self.publish(TendermintMessage::Vote(vote), effects);
                r.resume_with(())
            }
            Effect::RepublishRoundCertificate(certificate, r) => {
                self.publish(TendermintMessage::Round(Arc::new(certificate)), effects);
                r.resume_with(())
            }
            Effect::GetValue(height, round, _, r) => {
                self.wanted = Some((height, round));
                r.resume_with(())
            }
            Effect::Decide(certificate, _, r) => {
                self.decided = Some(certificate);
                r.resume_with(())
            }
            Effect::Finalize(_, _, evidence, r) => {
                self.report(evidence, effects);
                r.resume_with(())
            }
            Effect::WalAppend(height, input, r) => {
                self.log(height, &input, effects);
                r.resume_with(())
            }
            Effect::SignVote(vote, r) => {
                let proof = self.keys.prove(vote_bytes(&vote));
                r.resume_with(SignedMessage::new(vote, proof))
            }
            Effect::SignProposal(proposal, r) => {
                let proof = self.keys.prove(proposal_bytes(&proposal));
                r.resume_with(SignedMessage::new(proposal, proof))
            }
            Effect::VerifySignature(message, _, r) => r.resume_with(self.accepts(&message, effects)),
            Effect::VerifyPolkaCertificate(certificate, _, _, r) => {
                r.resume_with(check_polka(&mut self.keys, self.replicas, &certificate))
            }
            Effect::VerifyRoundCertificate(certificate, _, _, r) => {
                r.resume_with(check_round(&mut self.keys, self.replicas, &certificate))
            }
            Effect::VerifyCommitCertificate(certificate, _, _, r) => {
                r.resume_with(check_commit(&mut self.keys, self.replicas, &certificate))
            }
            // Proposals are sent whole, and the library republishes them with a separate effect.
            Effect::RestreamProposal(.., r) => r.resume_with(()),
            // These effects never occur, because the library's sync and vote extensions are not used.
            Effect::CertVerifiedSyncValue(_, _, r) | Effect::CertRejectedSyncValue(_, _, _, r) => {
                r.resume_with(())
            }
            Effect::VerifyExtendedCommitCertificate(.., r) => r.resume_with(Ok(())),
            Effect::ExtendVote(.., r) => r.resume_with(None),
            Effect::VerifyVoteExtension(.., r) => r.resume_with(Ok(())),
        }
    }

    /// Broadcasts a message once the records that it depends on are durable.
    fn publish(&mut self, message: TendermintMessage, effects: &mut Queues) {
        self.syncs.require();
        for to in ReplicaId::all(self.replicas).filter(|&to| to != self.me) {
            self.syncs.send(effects, to, message.clone());
        }
    }

    /// Requests the sync that this round's messages are waiting for, and reports the cryptographic operations.
    pub(crate) fn end_round(&mut self, effects: &mut Queues) {
        self.syncs.end_round(effects);
        let (made, checked) = self.keys.take_counts();
        let (signatures, codes) = self.keys.take_seal_counts();
        match self.keys.authentication() {
            Authentication::Signatures | Authentication::IdealSignatures => {
                effects.signed(made);
                effects.verified(checked + signatures);
                if codes > 0 {
                    effects.maced(codes);
                }
            }
            Authentication::Codes => {
                effects.maced(made + checked + codes);
                if signatures > 0 {
                    effects.verified(signatures);
                }
            }
        }
    }

    /// Returns whether the records behind all published messages are durable.
    pub(crate) fn is_synced(&self) -> bool {
        self.syncs.pending().is_none()
    }

    /// Logs an input that the library must replay after a restart.
    fn log(&mut self, height: Height, input: &Input<Chain>, effects: &mut Queues) {
        if !self.durable {
            return;
        }
        if let Some(record) =
            Record::from_input(height, input).filter(|record| !self.replayed.contains(record))
        {
            self.persist(record, effects);
        }
    }

    /// Appends to the log, if there is one.
    pub(crate) fn persist(&mut self, record: Record, effects: &mut Queues) {
        if self.durable {
            self.log_bytes += record.encoded_len();
            effects.persist(record);
        }
    }

    /// Returns whether a message has a valid proof from its author and, if it is a proposal, a valid batch.
    fn accepts(&mut self, message: &SignedMessage<Chain, ConsensusMsg<Chain>>, effects: &mut Queues) -> bool {
        let (author, bytes) = match &message.message {
            ConsensusMsg::Vote(vote) => (vote.voter.0, vote_bytes(vote)),
            ConsensusMsg::Proposal(proposal) => (proposal.proposer.0, proposal_bytes(proposal)),
        };
        if !self.keys.holds(author, &bytes, &message.signature) {
            self.accuse(author, "a message with an invalid proof", effects);
            return false;
        }
        match &message.message {
            ConsensusMsg::Proposal(proposal) if author != self.me => {
                self.validate_proposal(proposal, effects)
            }
            _ => true,
        }
    }

    /// Returns whether a proposal's batch is valid: its id matches, and its commands are sealed by clients, not yet
    /// executed, and free of duplicates.
    fn validate_proposal(&mut self, proposal: &Proposal, effects: &mut Queues) -> bool {
        let batch = &proposal.batch;
        if self.checked == Some(batch.id()) {
            return true;
        }
        let commands = batch.commands();
        let in_order = batch.is_genuine()
            && (1..=MAX_BATCH_COMMANDS).contains(&commands.len())
            && commands.is_sorted_by(|a, b| a.id() < b.id())
            && commands.iter().all(|command| self.is_admissible(command));
        if in_order {
            self.checked = Some(batch.id());
        } else {
            self.refused = Some(proposal.round);
            self.accuse(proposal.proposer.0, "a proposal with an invalid batch", effects);
        }
        in_order
    }

    /// Returns whether a command has a valid seal and has not been executed.
    fn is_admissible(&mut self, command: &Command) -> bool {
        !self.ledger.has_executed(command.id()) && (self.holds(command) || self.keys.is_sealed(command))
    }

    /// Adds a command to the pool if there is room and it may be decided. Returns whether it was accepted.
    pub(crate) fn admit(&mut self, command: &Command) -> bool {
        let fit = self.pool.len() < MAX_PENDING && self.is_admissible(command);
        if fit {
            self.pool.insert(command.id(), command.clone());
        }
        fit
    }

    /// Returns whether the pool contains exactly this command, including its seal.
    pub(crate) fn holds(&self, command: &Command) -> bool {
        self.pool.get(command.id()) == Some(command)
    }

    /// Returns the oldest commands. They stay in the pool until they are decided.
    pub(crate) fn oldest(&self, most: usize) -> Vec<Command> {
        self.pool.iter().map(|(_, command)| command).take(most).cloned().collect()
    }

    /// Returns a batch for the library to propose.
    pub(crate) fn batch(&self, most: usize) -> Batch {
        Batch::new(self.oldest(most))
    }

    fn report(&mut self, evidence: MisbehaviorEvidence<Chain>, effects: &mut Queues) {
        for (voter, _) in &evidence.votes {
            self.accuse(voter.0, "two votes in one step of a round", effects);
        }
        for (proposer, _) in evidence.proposals.iter() {
            self.accuse(proposer.0, "two proposals in one round", effects);
        }
    }

    /// Reports a replica's misbehaviour, once for each kind.
    pub(crate) fn accuse(&mut self, replica: ReplicaId, what: &'static str, effects: &mut Queues) {
        if replica != self.me && self.accused.insert((replica, what)) {
            effects.misbehaviour(Misbehaviour { replica, what: what.into() });
        }
    }

    /// Clears the state of the height that ended.
    pub(crate) fn end_height(&mut self, effects: &mut Queues) {
        self.wanted = None;
        self.decided = None;
        self.refused = None;
        self.checked = None;
        self.timers.cancel_all(effects);
    }
}

#[cfg(test)]
mod tests {
    use malachitebft_core_types::Round;
    use protocol_core::{Application, CommandId, Seal};

    use super::*;
    use crate::context::Address;
    use crate::keys::client_seal;

    const KINDS_OF_PROOF: [Authentication; 3] =
        [Authentication::Signatures, Authentication::IdealSignatures, Authentication::Codes];

    fn host(authentication: Authentication) -> Host {
        let keys = Keyring::new(authentication, ReplicaId(2), 4, 1);
        let ledger = Ledger::new(Application::default(), keys.seal_bytes(), keys.proof_bytes());
        Host::new(ReplicaId(2), 4, false, LinearTimeouts::default(), keys, ledger)
    }

    fn sealed(seal: &Seal, ids: &[u64]) -> Vec<Command> {
        ids.iter().map(|&id| seal.apply(&Command::new(CommandId(id), b"payload"))).collect()
    }

    /// Has `host` validate `batch` as a proposal of replica 1. Returns whether it was accepted, and whether it was
    /// refused for its content.
    fn judge(host: &mut Host, batch: Batch) -> (bool, bool) {
        let proposer = Address(ReplicaId(1));
        let proposal =
            Proposal { height: Height(1), round: Round::new(0), batch, pol_round: Round::Nil, proposer };
        let mut keys = Keyring::new(host.keys.authentication(), ReplicaId(1), 4, 1);
        let proof = keys.prove(proposal_bytes(&proposal));
        let message = SignedMessage::new(ConsensusMsg::Proposal(proposal), proof);
        let mut effects = Queues::default();
        (host.accepts(&message, &mut effects), host.refused.take().is_some())
    }

    #[test]
    fn proposal_is_valid_only_with_a_well_formed_sealed_batch() {
        for kind in KINDS_OF_PROOF {
            let client = client_seal(kind, 4, 1);
            let forger = client_seal(kind, 4, 2);
            let genuine = sealed(&client, &[1, 2, 3]);
            let forged: Vec<_> = sealed(&client, &[1]).into_iter().chain(sealed(&forger, &[2])).collect();
            assert_eq!(judge(&mut host(kind), Batch::new(genuine.clone())), (true, false));
            let refused = [
                Batch::new(forged),
                Batch::new(Vec::new()),
                Batch::new(sealed(&client, &[2, 1])),
                Batch::new(sealed(&client, &[1, 1])),
                Batch::new(vec![Command::new(CommandId(1), b"without a seal")]),
                Batch::claimed(BatchId([1; 32]), genuine),
            ];
            for batch in refused {
                assert_eq!(judge(&mut host(kind), batch.clone()), (false, true), "{kind:?}: {batch:?}");
            }
        }
    }

    #[test]
    fn proposal_with_an_executed_command_is_refused() {
        for kind in KINDS_OF_PROOF {
            let mut host = host(kind);
            let batch = Batch::new(sealed(&client_seal(kind, 4, 1), &[1]));
            let height = Height(1);
            let round = Round::new(0);
            let decision =
                crate::messages::Decision { height, round, batch: batch.clone(), certificate: vec![] };
            host.ledger.execute(Arc::new(decision), &mut Queues::default());
            assert_eq!(judge(&mut host, batch), (false, true));
        }
    }

    #[test]
    fn forged_command_is_not_added_to_the_pool() {
        for kind in KINDS_OF_PROOF {
            let mut host = host(kind);
            assert!(!host.admit(&sealed(&client_seal(kind, 4, 2), &[1])[0]));
            assert!(host.pool.is_empty());
            assert!(host.admit(&sealed(&client_seal(kind, 4, 1), &[1])[0]));
        }
    }

    #[test]
    fn a_vote_in_the_name_of_another_is_refused() {
        for kind in KINDS_OF_PROOF {
            let mut host = host(kind);
            let mut forger = Keyring::new(kind, ReplicaId(3), 4, 1);
            let vote = |voter| crate::context::Vote {
                kind: malachitebft_core_types::VoteType::Prevote,
                height: Height(1),
                round: Round::new(0),
                batch: malachitebft_core_types::NilOrVal::Nil,
                voter: Address(ReplicaId(voter)),
            };
            let said = |voter, keys: &mut Keyring| {
                let proof = keys.prove(vote_bytes(&vote(voter)));
                SignedMessage::new(ConsensusMsg::Vote(vote(voter)), proof)
            };
            assert!(host.accepts(&said(3, &mut forger), &mut Queues::default()));
            assert!(!host.accepts(&said(1, &mut forger), &mut Queues::default()));
        }
    }
}
