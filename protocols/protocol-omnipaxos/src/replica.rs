//! One node of the library, driven as a state machine.
//!
//! The library assumes synchronous storage, so it treats every write as durable. The messages of a round are therefore
//! sent only once that round's records are durable. This also makes the leader's own vote valid, because followers
//! respond only to messages that were sent.

use std::collections::VecDeque;
use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::{AcceptSync, PaxosMessage, PaxosMsg, Prepare};
use omnipaxos::util::{FlexibleQuorum, LogEntry, NodeId};
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
use protocol_core::{
    Application, Boot, Command, CommandId, Effects, InnerState, Input, LaunchError, Rejection, Replica,
    ReplicaId, Settings, Slot, StorageSpec, Syncs, Time, TimerId, Timing, View, Wire,
};

use crate::election::{Promises, Stranded, Verdict};
use crate::messages::{Change, OmniMessage, Proposal, Record, State};
use crate::storage::LogStore;
use crate::{BATCH, ELECTION_ROUNDS, FLUSH_BATCH, FORWARD_WRITES, MESSAGES_WAIT, RESEND, SNAPSHOT_INTERVAL};

const TICK: TimerId = TimerId(0);
/// The number of library ticks per heartbeat interval.
const TICKS_PER_HEARTBEAT: u32 = 5;
/// The number of heartbeat rounds without a write quorum after which a leader gives way.
const MAX_ROUNDS_WITHOUT_QUORUM: u32 = 2;
/// The initial capacity of the library's message buffer.
const BUFFERED_MESSAGES: usize = 1_024;

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The timing of failure detection.
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// Whether records survive a crash.
    pub durable: bool,
    /// The quorum sizes, or `None` for majorities.
    pub quorum: Option<FlexibleQuorum>,
}

/// One `omnipaxos` node.
pub struct OmniReplica {
    id: ReplicaId,
    replicas: usize,
    node: OmniPaxos<Proposal, LogStore>,
    store: LogStore,
    tick: Duration,
    /// The number of ticks per heartbeat round, and the number so far in the current round.
    round: (u64, u64),
    /// The number of consecutive rounds in which too few replicas responded for a commit.
    rounds_without_quorum: u32,
    write_quorum: usize,
    promises: Promises,
    stranded: Stranded,
    /// The buffer for outgoing messages. It is empty between rounds, and kept to reuse its allocation.
    outgoing: Vec<Message<Proposal>>,
    syncs: Syncs,
    known_view: (Ballot, Option<ReplicaId>),
    applied: usize,
    bytes_since_checkpoint: usize,
    compaction_bytes: usize,
    snapshot_interval: usize,
    /// Whether heartbeats wait for the log, as all other messages do.
    heartbeats_wait: bool,
    /// The timeout for commands that a follower forwards to the leader, or `None` if followers redirect clients
    /// instead.
    forward_timeout: Option<Duration>,
    /// The forwarded commands with their deadlines, the oldest first.
    forwarded: VecDeque<(Time, CommandId)>,
    application: Application,
}

/// Maps a replica to a node id. Replica ids count up from 0 while node ids count down to 1, because the library prefers
/// the larger node among ballots with equal numbers, and replica 0 should lead at the first start.
fn node_id(replica: ReplicaId, replicas: usize) -> NodeId {
    replicas as NodeId - NodeId::from(replica.0)
}

fn replica_of(node: NodeId, replicas: usize) -> Option<ReplicaId> {
    (node != 0).then(|| ReplicaId((replicas as NodeId - node) as u32))
}

impl OmniReplica {
    /// Creates a node that recovers from its records. Replica 0 of a new cluster runs for election at once. Later
    /// elections depend only on the timing.
    pub fn new(boot: Boot<Record>, setup: &Setup) -> Result<Self, LaunchError> {
        let Setup { timing, ref settings, durable, quorum } = *setup;
        let id = boot.id;
        let replicas = boot.replicas;
        let fresh = boot.records.is_empty();
        let tick = timing.heartbeat / TICKS_PER_HEARTBEAT;
        let ticks = |time: Duration| (time.as_nanos() / tick.as_nanos().max(1)).max(1) as u64;
        let round = ticks(timing.election_min / settings.get(&ELECTION_ROUNDS) as u32);
        let resend = settings.get(&RESEND) as u32 * TICKS_PER_HEARTBEAT;
        let store = LogStore::recover(boot.records, durable);
        let config = OmniPaxosConfig {
            cluster_config: ClusterConfig {
                configuration_id: 1,
                nodes: (1..=replicas as NodeId).collect(),
                flexible_quorum: quorum,
            },
            server_config: ServerConfig {
                pid: node_id(id, replicas),
                election_tick_timeout: round,
                resend_message_tick_timeout: u64::from(resend),
                buffer_size: BUFFERED_MESSAGES,
                batch_size: settings.get(&BATCH) as usize,
                flush_batch_tick_timeout: settings.get(&FLUSH_BATCH) as u64,
                leader_priority: 0,
            },
        };
        let mut node =
            config.build(store.clone()).map_err(|error| LaunchError::Settings(error.to_string()))?;
        if fresh && id == ReplicaId(0) {
            node.try_become_leader();
        }
        Ok(OmniReplica {
            id,
            replicas,
            node,
            store,
            tick,
            round: (round, 0),
            rounds_without_quorum: 0,
            write_quorum: crate::quorum_sizes(quorum, replicas).1,
            promises: Promises::default(),
            stranded: Stranded::default(),
            outgoing: Vec::new(),
            // Without a log the store has no records.
            syncs: Syncs::new(true),
            known_view: (Ballot::default(), None),
            applied: 0,
            bytes_since_checkpoint: 0,
            compaction_bytes: StorageSpec::compaction_bytes(settings),
            snapshot_interval: settings.get(&SNAPSHOT_INTERVAL) as usize,
            heartbeats_wait: settings.get(&MESSAGES_WAIT) != 0.0,
            forward_timeout: (settings.get(&FORWARD_WRITES) != 0.0).then_some(timing.election_max),
            forwarded: VecDeque::new(),
            application: boot.application,
        })
    }

    /// Returns the leader whose entries this replica accepts. A leader that cannot commit is not reported, although the
    /// library considers it the leader until it learns of another.
    fn leader(&self) -> Option<ReplicaId> {
        let (leader, accepting) = self.node.get_current_leader()?;
        let leader = replica_of(leader, self.replicas).filter(|_| accepting)?;
        (leader != self.id || self.rounds_without_quorum < MAX_ROUNDS_WITHOUT_QUORUM).then_some(leader)
    }

    fn tick(&mut self) {
        self.node.tick();
        self.round.1 += 1;
        if self.round.1 == self.round.0 {
            self.round.1 = 0;
            self.end_round();
        }
    }

    fn end_round(&mut self) {
        let heartbeats = self.node.get_ui_states().heartbeats;
        let deaf = 1 + heartbeats.len() < self.write_quorum;
        self.rounds_without_quorum = if deaf { self.rounds_without_quorum + 1 } else { 0 };
        if self.leader() != Some(self.id) {
            return self.stranded.clear();
        }
        let mine = self.node.get_promise();
        if let Some(ballot) = self.stranded.after_round(mine, self.write_quorum, &heartbeats) {
            // Each attempt increases the ballot number by one.
            while self.node.get_promise() <= ballot {
                self.node.try_become_leader();
            }
        }
    }

    fn receive(&mut self, message: Message<Proposal>) {
        if self.is_outdated(&message) {
            return;
        }
        let me = node_id(self.id, self.replicas);
        let ballot = self.node.get_promise();
        let gathering = self.node.get_current_leader() == Some((me, false));
        match if gathering { self.promises.judge(ballot, &message) } else { Verdict::Pass } {
            Verdict::Pass => self.node.handle_incoming(message),
            Verdict::Keep => {}
            Verdict::AskAgain(to) => {
                let prepare = Prepare {
                    n: ballot,
                    decided_idx: self.node.get_decided_idx(),
                    n_accepted: self.store.accepted_round().unwrap_or_default(),
                    accepted_idx: self.node.get_accepted_idx(),
                };
                let msg = PaxosMsg::Prepare(prepare);
                self.outgoing.push(Message::SequencePaxos(PaxosMessage { from: me, to, msg }));
            }
        }
    }

    /// Returns whether a message carries a leader's log that is older than the entries accepted from that leader since.
    ///
    /// A promise that is sent twice is answered twice, and the library treats either response as the response to its
    /// latest promise. The older response would remove entries that the leader counts as accepted. A leader's log only
    /// grows within a ballot, so a log that is shorter than this replica's is outdated. The response to the latest
    /// promise is then still to come, and that promise is repeated until it arrives.
    fn is_outdated(&self, message: &Message<Proposal>) -> bool {
        let Message::SequencePaxos(PaxosMessage { msg: PaxosMsg::AcceptSync(accept), .. }) = message else {
            return false;
        };
        let AcceptSync { n, log_sync, .. } = accept;
        let end = log_sync.sync_idx + log_sync.suffix.len();
        self.store.accepted_round() == Some(*n) && end < self.node.get_accepted_idx()
    }

    fn propose(&mut self, now: Time, commands: Vec<Command>, effects: &mut Effects<Self>) {
        let leader = self.leader();
        let ids = commands.iter().map(Command::id);
        match leader.zip(self.forward_timeout) {
            _ if leader == Some(self.id) => effects.proposed(),
            Some((_, forward_timeout)) => self.forwarded.extend(ids.map(|id| (now + forward_timeout, id))),
            None => return ids.for_each(|command| effects.reject(Rejection { command, leader })),
        }
        // The library's API appends one entry at a time, whereas a forwarded proposal holds many and is appended as one
        // batch.
        let me = node_id(self.id, self.replicas);
        let proposals = commands.into_iter().map(Proposal::new).collect();
        let msg = PaxosMsg::ProposalForward(proposals);
        self.node.handle_incoming(Message::SequencePaxos(PaxosMessage { from: me, to: me, msg }));
    }

    /// Rejects forwarded commands whose deadline has passed, because the library neither retries nor rejects them.
    /// Rejecting a command that was already answered has no effect.
    fn redirect_overdue(&mut self, now: Time, effects: &mut Effects<Self>) {
        while let Some(&(_, command)) = self.forwarded.front().filter(|(due, _)| *due <= now) {
            self.forwarded.pop_front();
            effects.reject(Rejection { command, leader: self.leader() });
        }
    }

    fn persist(&mut self, effects: &mut Effects<Self>) {
        let only_decided = |change: &Change| matches!(change, Change::Decided(_));

        for record in self.store.take_records() {
            if !record.0.iter().all(only_decided) {
                self.syncs.require();
            }
            self.bytes_since_checkpoint += record.encoded_len();
            effects.persist(record);
        }
        self.syncs.end_round(effects);
    }

    fn send(&mut self, effects: &mut Effects<Self>) {
        let hold = self.syncs.pending();
        self.node.take_outgoing_messages(&mut self.outgoing);
        for message in self.outgoing.drain(..) {
            let Some(to) = replica_of(message.get_receiver(), self.replicas) else { continue };
            self.promises.sent(&message);
            match (hold, &message) {
                // Heartbeats do not depend on durable state.
                (_, Message::BLE(_)) if !self.heartbeats_wait => effects.send(to, OmniMessage(message)),
                (None, _) => effects.send(to, OmniMessage(message)),
                (Some(token), _) => effects.send_after_sync(token, to, OmniMessage(message)),
            }
        }
    }

    fn deliver(&mut self, effects: &mut Effects<Self>) {
        for entry in self.node.read_decided_suffix(self.applied).unwrap_or_default() {
            match entry {
                LogEntry::Decided(proposal) => self.apply(proposal, effects),
                LogEntry::Snapshotted(snapshot) => self.restore(snapshot.snapshot, effects),
                other => self.application.log().violate(format!("a decided entry can't be read: {other:?}")),
            }
        }
    }

    fn apply(&mut self, Proposal { command, .. }: Proposal, effects: &mut Effects<Self>) {
        self.applied += 1;
        effects.deliver(Slot(self.applied as u64), command);
    }

    fn restore(&mut self, state: State, effects: &mut Effects<Self>) {
        let State { from, application, after } = state;
        if from > self.applied {
            self.applied = from;
            effects.restore(application);
        }
        let known = self.applied - from;
        for proposal in after.into_iter().skip(known) {
            self.apply(proposal, effects);
        }
    }

    /// Maps a ballot to a view, preserving the order of ballots: by number, then by node.
    fn view_of(&self, ballot: Ballot) -> View {
        View(u64::from(ballot.n) * self.replicas as u64 + ballot.pid.saturating_sub(1))
    }

    fn report_view(&mut self, effects: &mut Effects<Self>) {
        let ballot = self.node.get_promise();
        let leader = self.leader();
        if (ballot, leader) != self.known_view {
            self.known_view = (ballot, leader);
            effects.new_view(self.view_of(ballot), leader);
        }
    }

    /// Replaces the applied entries with the application's state, and rewrites the on-disk log if it has grown too
    /// long.
    fn compact(&mut self, effects: &mut Effects<Self>) {
        let compacted = self.node.get_compacted_idx();
        let checkpoint = self.bytes_since_checkpoint >= self.compaction_bytes;
        if self.applied < compacted + self.snapshot_interval && !checkpoint {
            return;
        }
        let (Some(slot), application) = self.application.snapshot() else { return };
        let covers = slot.0 as usize;
        if covers > compacted {
            let OmniReplica { store, node, .. } = self;
            store.compact_to(covers, application, || {
                // The library refuses only undecided indices, and every applied entry is decided.
                let compacted = node.snapshot(Some(covers), true);
                debug_assert!(compacted.is_ok(), "{compacted:?}");
            });
        }
        if checkpoint {
            self.bytes_since_checkpoint = 0;
            effects.checkpoint(self.store.checkpoint());
        }
    }
}

impl Replica for OmniReplica {
    type Message = OmniMessage;
    type Record = Record;

    /// The library numbers its messages per session, as over TCP, and treats a gap as a broken session.
    const FIFO: bool = true;

    fn step(&mut self, now: Time, input: Input<OmniMessage>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => effects.set_timer(TICK, self.tick),
            Input::Timer(_) => {
                self.tick();
                self.redirect_overdue(now, effects);
                effects.set_timer(TICK, self.tick);
            }
            Input::Message { message, .. } => self.receive(message.0),
            Input::Requests(commands) => self.propose(now, commands, effects),
            Input::Link { peer, up: true } => self.node.reconnected(node_id(peer, self.replicas)),
            // The end of a heartbeat round detects unreachable peers, and only the driver's tunables can change during
            // a run.
            Input::Tune { .. } | Input::Link { up: false, .. } | Input::Corrupt(_) => {}
            Input::Synced(token) => self.syncs.synced(token),
        }
    }

    fn flush(&mut self, _now: Time, effects: &mut Effects<Self>) {
        self.persist(effects);
        self.send(effects);
        self.report_view(effects);
        self.deliver(effects);
        self.compact(effects);
    }

    /// Fills in the inner state. Entries have no ballots of their own, and the membership is fixed.
    fn show_state(&self, state: &mut InnerState) {
        state.term = self.view_of(self.node.get_promise()).0;
        state.is_leader = self.node.get_current_leader() == Some((node_id(self.id, self.replicas), true));
        state.last_index = self.node.get_accepted_idx() as u64;
        state.commit_index = self.node.get_decided_idx() as u64;
    }
}
