//! A replica, which connects the library's state machine to clients, peers and the log.
//!
//! A height starts only when there is work, so an idle cluster proposes nothing and runs no timeouts. There is work if
//! a command is pending locally, or if f + 1 replicas have sent messages for that height, because one of them is honest
//! and has work.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use malachitebft_core_consensus::{Error, Input as CoreInput, LocallyProposedValue, Params, State, process};
use malachitebft_core_types::{
    CommitCertificate, Round, ThresholdParam, ThresholdParams, Timeout, TimeoutKind, ValuePayload,
    VoteExtensionPolicy, VotingPower,
};
use protocol_core::{
    Boot, Byzantine, Command, Effects, Input, LaunchError, Rejection, Replica, ReplicaId, StorageSpec, Time,
    TimerId, View,
};

use crate::LARGEST_BATCH;
use crate::context::{Address, Chain, Height, Validators, proposer};
use crate::host::Host;
use crate::keys::{Authentication, Keyring, proposal_bytes};
use crate::ledger::{Ledger, Queues};
use crate::messages::{Decision, Snapshot, TendermintMessage};
use crate::records::Record;
use crate::recovery::Recovery;
use crate::setup::TendermintSetup;
use crate::sync::Sync;

/// The heartbeat timer. Lower timer ids belong to the library's timeouts.
const TICK: TimerId = TimerId(4);
const CHECKPOINT: TimerId = TimerId(5);
/// The number of future heights for which messages are buffered.
const HEIGHTS_AHEAD: u64 = 16;
/// The maximum number of commands relayed at once when a round makes no progress.
const MAX_RELAYED: usize = 256;

/// One validator.
pub struct TendermintReplica {
    pub(crate) host: Host,
    core: State<Chain>,
    sync: Sync,
    validators: Validators,
    /// Whether the library has started the next height. Otherwise the replica is waiting for work.
    running: bool,
    /// The latest height for which each replica has sent a message.
    active: Vec<Height>,
    heartbeat: Duration,
    largest_batch: usize,
    compaction_bytes: usize,
    recovery: Option<Recovery>,
    /// Whether a timer is set to retry the checkpoint that is due.
    awaits_checkpoint: bool,
}

impl TendermintSetup {
    /// Creates a replica that can be made Byzantine.
    pub fn replica(&self, boot: Boot<Record>) -> Result<Byzantine<TendermintReplica>, LaunchError> {
        self.replica_for(self.clients(), boot)
    }

    /// Creates a replica that can be made Byzantine, for clients that authenticate with `clients`.
    pub(crate) fn replica_for(
        &self,
        clients: Authentication,
        boot: Boot<Record>,
    ) -> Result<Byzantine<TendermintReplica>, LaunchError> {
        let me = boot.id;
        let replicas = boot.replicas;
        // A slow replica uses most of the proposal timeout, and leaves the rest for the network delay.
        let slow_by = self.timing.election_min * 4 / 5;
        Ok(Byzantine::new(TendermintReplica::with_clients(boot, self, clients)?, me, replicas, slow_by))
    }
}

impl TendermintReplica {
    /// Creates a replica that recovers its state from the records in `boot`.
    pub fn new(boot: Boot<Record>, setup: &TendermintSetup) -> Result<Self, LaunchError> {
        TendermintReplica::with_clients(boot, setup, setup.clients())
    }

    fn with_clients(
        boot: Boot<Record>,
        setup: &TendermintSetup,
        clients: Authentication,
    ) -> Result<Self, LaunchError> {
        let Boot { id, replicas, application, records } = boot;
        let keys = Keyring::with_clients(setup.authentication, clients, id, replicas, setup.seed);
        let quorum = ThresholdParam::TWO_F_PLUS_ONE.min_expected(replicas as VotingPower) as usize;
        let compaction_bytes = StorageSpec::compaction_bytes(&setup.settings);
        let ledger = Ledger::new(application, keys.seal_bytes(), quorum * keys.proof_bytes())
            .with_checkpoint_limit(compaction_bytes);
        let recovery = Recovery::from_records(records)?;
        let validators = Validators::new(replicas);
        let params = Params {
            address: Address(id),
            threshold_params: ThresholdParams::default(),
            value_payload: ValuePayload::ProposalOnly,
            enabled: true,
        };
        let heights = HEIGHTS_AHEAD as usize;
        let inputs = 8 * replicas + 16;
        Ok(TendermintReplica {
            host: Host::new(id, replicas, setup.durable, setup.timeouts(), keys, ledger),
            core: State::new(Chain, Height(1), validators.clone(), params, heights, inputs),
            sync: Sync::new(id, replicas),
            validators,
            running: false,
            active: vec![Height(0); replicas],
            heartbeat: setup.timing.heartbeat,
            largest_batch: setup.settings.get(&LARGEST_BATCH) as usize,
            compaction_bytes,
            recovery,
            awaits_checkpoint: false,
        })
    }

    /// Passes an input to the library. A refused proposal is treated as a proposal timeout.
    fn feed(&mut self, input: CoreInput<Chain>, effects: &mut Queues) {
        let core = &mut self.core;
        let host = &mut self.host;
        let done: Result<(), Error<Chain>> = process!(
            input: input, state: core, metrics: &(),
            with: effect => Ok::<_, Infallible>(host.handle_effect(effect, effects))
        );
        if let Err(error) = done {
            self.host.ledger.violate(format!("malachite: {error}"));
        }
        if let Some(round) = self.host.refused.take()
            && self.core.round() == round
            && self.core.driver.step_is_propose()
        {
            self.feed(CoreInput::TimeoutElapsed(Timeout::propose(round)), effects);
        }
    }

    /// Starts the next height.
    fn start_height(&mut self, replays: bool, effects: &mut Queues) {
        self.running = true;
        let height = self.host.ledger.next();
        let validators = self.validators.clone();
        let extensions = VoteExtensionPolicy::Disabled;
        self.feed(CoreInput::StartHeight(height, validators, replays, None, extensions), effects);
    }

    /// Recovers after a restart: delivers the decided commands again, and replays the inputs of the current height to
    /// the library.
    fn recover(&mut self, recovery: Recovery, effects: &mut Queues) {
        if let Some(snapshot) = recovery.snapshot {
            match self.host.ledger.install(snapshot) {
                Ok(state) => effects.restore(state),
                Err(error) => self.host.ledger.violate(format!("log: {error}")),
            }
        }
        for decision in recovery.decisions {
            self.host.failed_rounds += u64::from(decision.round.as_u32().unwrap_or(0));
            if self.host.ledger.is_checkpoint_due() {
                self.host.ledger.skip_checkpoint();
            }
            self.host.ledger.execute(decision, effects);
        }
        let next = self.host.ledger.next();
        self.host.replayed = recovery.records.into_iter().filter(|record| record.height() == next).collect();
        if !self.host.replayed.is_empty() {
            let known = self.host.replayed.clone();
            let inputs: Vec<_> = known.into_iter().filter_map(Record::into_input).collect();
            self.core.index_wal_entries(&inputs);
            self.start_height(true, effects);
            inputs.into_iter().for_each(|input| self.feed(input, effects));
            self.core.reset_entries_index();
            self.host.replayed.clear();
            // The replay may have supplied the proposal that the library asked for when the height started.
            if !self.core.driver.step_is_propose() {
                self.host.wanted = None;
            }
        }
        self.sync.request_catch_up(next, effects);
    }

    fn on_requests(&mut self, commands: Vec<Command>, effects: &mut Queues) {
        for command in commands {
            let id = command.id();
            match self.host.ledger.slot_of(id) {
                Some(slot) => effects.reply(id, slot, 0),
                None if self.host.holds(&command) || self.host.admit(&command) => {}
                None => effects.reject(Rejection { command: id, leader: None }),
            }
        }
    }

    fn on_message(&mut self, from: ReplicaId, message: TendermintMessage, effects: &mut Queues) {
        match message {
            TendermintMessage::Vote(vote) => {
                let height = vote.message.height;
                let voter = vote.message.voter;
                if voter == Address(from) && self.note_and_check_height(from, height) {
                    self.feed(CoreInput::Vote(vote), effects);
                }
            }
            TendermintMessage::Proposal(proposal) => {
                if !self.note_and_check_height(from, proposal.message.height) {
                    return;
                }
                let author = proposal.message.proposer.0;
                if author != from {
                    // The proposal was relayed, so a forgery is blamed on the sender and not on the claimed author.
                    let bytes = proposal_bytes(&proposal.message);
                    if !self.host.keys.holds(author, &bytes, &proposal.signature) {
                        return self.host.accuse(from, "a message with an invalid proof", effects);
                    }
                }
                self.admit_early_proposal(&proposal.message);
                self.feed(CoreInput::Proposal(proposal), effects);
            }
            TendermintMessage::Polka(certificate) => {
                if self.note_and_check_height(from, certificate.height) && self.is_at(certificate.height) {
                    self.feed(CoreInput::PolkaCertificate(Arc::unwrap_or_clone(certificate)), effects);
                }
            }
            TendermintMessage::Round(certificate) => {
                if self.note_and_check_height(from, certificate.height) && self.is_at(certificate.height) {
                    self.feed(CoreInput::RoundCertificate(Arc::unwrap_or_clone(certificate)), effects);
                }
            }
            TendermintMessage::Relay(commands) => {
                for command in commands.iter().take(MAX_RELAYED) {
                    self.host.admit(command);
                }
            }
            TendermintMessage::Status(height) => {
                self.sync.note_height(from, height);
                let pause = (self.host.now, self.heartbeat);
                self.sync.send_catch_up(from, height, &self.host.ledger, pause, effects);
            }
            TendermintMessage::Decisions(decisions) => self.on_decisions(from, &decisions, effects),
            TendermintMessage::Snapshot(snapshot) => self.on_snapshot(from, snapshot, effects),
        }
    }

    /// Notes the sender's height, and returns whether a message for `height` is still useful. Late messages for decided
    /// heights are common.
    fn note_and_check_height(&mut self, from: ReplicaId, height: Height) -> bool {
        let next = self.host.ledger.next();
        self.sync.note_height(from, height);
        let active = &mut self.active[from.index()];
        *active = height.max(*active);
        let open = height > next || (height == next && self.host.decided.is_none());
        open && height.0 <= next.0 + HEIGHTS_AHEAD
    }

    fn is_at(&self, height: Height) -> bool {
        self.running && height == self.host.ledger.next()
    }

    /// Adds the valid commands of a proposal to the pool if its height has not started yet, so that the height starts.
    fn admit_early_proposal(&mut self, proposal: &crate::context::Proposal) {
        let due = proposer(proposal.height, proposal.round, self.host.replicas);
        if !self.running && proposal.height == self.host.ledger.next() && proposal.proposer.0 == due {
            let commands = proposal.batch.commands();
            commands.iter().take(self.largest_batch).all(|command| self.host.admit(command));
        }
    }

    fn on_decisions(&mut self, from: ReplicaId, decisions: &[Arc<Decision>], effects: &mut Queues) {
        let next = self.host.ledger.next();
        if !self.sync.learn(from, decisions, next, &mut self.host.keys) {
            self.host.accuse(from, "an invalid decision", effects);
        }
    }

    fn on_snapshot(&mut self, from: ReplicaId, snapshot: Snapshot, effects: &mut Queues) {
        let next = self.host.ledger.next();
        let Some(snapshot) = self.sync.learn_snapshot(from, snapshot, next) else { return };
        match self.host.ledger.install(snapshot.clone()) {
            Ok(state) => effects.restore(state),
            Err(_) => return self.host.accuse(from, "an invalid snapshot", effects),
        }
        self.save_snapshot(snapshot, effects);
        let ledger = &self.host.ledger;
        self.host.pool.retain(|id| !ledger.has_executed(id));
        self.leave_height(effects);
        self.sync.request_catch_up(self.host.ledger.next(), effects);
    }

    fn on_timer(&mut self, timer: TimerId, effects: &mut Queues) {
        match timer {
            TICK => {
                self.sync.tick(self.host.ledger.next(), effects);
                effects.set_timer(TICK, self.heartbeat);
            }
            CHECKPOINT => self.awaits_checkpoint = false,
            timer => {
                let Some(timeout) = self.host.timers.take_expired(timer) else { return };
                if timeout.kind == TimeoutKind::Rebroadcast && !self.host.pool.is_empty() {
                    let waiting = TendermintMessage::Relay(self.host.oldest(MAX_RELAYED).into());
                    effects.broadcast(self.host.me, self.host.replicas, &waiting);
                }
                self.feed(CoreInput::TimeoutElapsed(timeout), effects);
            }
        }
    }

    /// Executes, commits and proposes until no more progress is possible.
    fn make_progress(&mut self, effects: &mut Queues) {
        let mut learned = false;
        while self.host.ledger.is_checkpoint_due() && self.take_checkpoint(effects)
            || !self.host.ledger.is_checkpoint_due()
        {
            let next = self.host.ledger.next();
            if let Some(decision) = self.sync.take(next) {
                learned = true;
                self.host.persist(Record::Learned((*decision).clone()), effects);
                self.execute(decision, effects);
            } else if self.host.decided.is_some() {
                // Clients get no reply until the votes behind the decision are durable.
                if !self.host.is_synced() {
                    break;
                }
                self.commit(effects);
            } else if !self.running && self.should_start_height() {
                self.start_height(false, effects);
            } else if !self.propose(effects) {
                break;
            }
        }
        if learned && self.sync.is_behind(self.host.ledger.next()) {
            self.sync.request_catch_up(self.host.ledger.next(), effects);
        }
    }

    fn take_checkpoint(&mut self, effects: &mut Queues) -> bool {
        match self.host.ledger.take_checkpoint() {
            Some(snapshot) => {
                self.save_snapshot(snapshot, effects);
                true
            }
            None if !self.awaits_checkpoint => {
                // The driver applies the deliveries before it passes the next input.
                self.awaits_checkpoint = true;
                effects.set_timer(CHECKPOINT, Duration::ZERO);
                false
            }
            None => false,
        }
    }

    /// Persists a snapshot, from which a restart begins. If the log has grown long, the snapshot replaces it.
    fn save_snapshot(&mut self, snapshot: Snapshot, effects: &mut Queues) {
        if self.host.log_bytes >= self.compaction_bytes {
            self.host.log_bytes = 0;
            effects.checkpoint(vec![Record::Snapshot(snapshot)]);
        } else {
            self.host.persist(Record::Snapshot(snapshot), effects);
        }
    }

    /// Proposes pending commands if the library is waiting for a batch. Returns whether it proposed.
    fn propose(&mut self, effects: &mut Queues) -> bool {
        if self.host.pool.is_empty() {
            return false;
        }
        let Some((height, round)) = self.host.wanted.take() else { return false };
        let current = self.is_at(height) && self.core.round() == round && self.core.driver.step_is_propose();
        if current {
            let value = self.host.batch(self.largest_batch);
            effects.proposed_batch(value.commands().len() as u64);
            self.feed(CoreInput::Propose(LocallyProposedValue { height, round, value }), effects);
        }
        current
    }

    fn should_start_height(&self) -> bool {
        let next = self.host.ledger.next();
        let active = self.active.iter().filter(|&&height| height >= next).count();
        !self.host.pool.is_empty() || active > (self.host.replicas - 1) / 3
    }

    /// Logs and executes the library's decision.
    fn commit(&mut self, effects: &mut Queues) {
        let (Some(certificate), Some((_, batch))) = (self.host.decided.take(), self.core.decided_value())
        else {
            return;
        };
        let CommitCertificate { height, round, value_id, commit_signatures } = certificate;
        let proofs = commit_signatures.into_iter().map(|commit| (commit.address.0, commit.signature));
        let certificate: Vec<_> = proofs.collect();
        let record = Record::Decided { height, round, batch: value_id, certificate: certificate.clone() };
        self.host.persist(record, effects);
        self.execute(Arc::new(Decision { height, round, batch, certificate }), effects);
    }

    fn execute(&mut self, decision: Arc<Decision>, effects: &mut Queues) {
        for command in decision.batch.commands() {
            self.host.pool.remove(command.id());
        }
        self.host.failed_rounds += u64::from(decision.round.as_u32().unwrap_or(0));
        self.host.ledger.execute(decision, effects);
        self.leave_height(effects);
    }

    fn leave_height(&mut self, effects: &mut Queues) {
        self.running = false;
        // Report the next proposer as the leader, because its failure would be noticed first.
        let next = proposer(self.host.ledger.next(), Round::ZERO, self.host.replicas);
        effects.new_view(View(self.host.failed_rounds), Some(next));
        self.host.end_height(effects);
        self.sync.forget_before(self.host.ledger.next());
    }
}

impl Replica for TendermintReplica {
    type Message = TendermintMessage;
    type Record = Record;

    fn step(&mut self, now: Time, input: Input<TendermintMessage>, effects: &mut Effects<Self>) {
        self.host.now = now;
        match input {
            Input::Start => {
                effects.set_timer(TICK, self.heartbeat);
                if let Some(recovery) = self.recovery.take() {
                    self.recover(recovery, effects);
                }
            }
            Input::Message { from, message } => self.on_message(from, message, effects),
            Input::Timer(timer) => self.on_timer(timer, effects),
            Input::Requests(commands) => {
                self.on_requests(commands, effects);
                self.make_progress(effects);
            }
            Input::Link { peer, up: true } => {
                effects.send(peer, TendermintMessage::Status(self.host.ledger.next()));
            }
            Input::Tune { .. } | Input::Link { up: false, .. } | Input::Corrupt(_) => {}
            Input::Synced(token) => self.host.syncs.synced(token),
        }
    }

    fn flush(&mut self, _now: Time, effects: &mut Effects<Self>) {
        self.make_progress(effects);
        self.host.end_round(effects);
    }
}
