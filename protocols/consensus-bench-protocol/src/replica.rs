//! The sans-IO interface of a replica: time, messages and randomness are arguments, and effects are returned as data.
//!
//! A driver passes every available input to `step`, and ends the round with one call to `flush`, because Raft's *ready*
//! loop needs this structure. Each kind of effect has its own queue: a delivery takes 40 bytes and a Raft message over
//! 200, so in a single enum every delivery would be as large as the largest message.

use std::collections::BTreeSet;
use std::ops::Add;
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::behaviour::Behaviour;
use crate::causes::{Caused, caused};
use crate::command::{Command, CommandId};
use crate::inner_state::InnerState;
use crate::wire::{Message, Wire};

/// The index of a replica, from 0 to n − 1. Adapters map it to their library's id type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplicaId(pub u32);

impl ReplicaId {
    /// Returns the id as an index into per-replica tables.
    pub fn index(self) -> usize {
        self.0 as usize
    }

    /// Returns all ids of a cluster of size `replicas`.
    pub fn all(replicas: usize) -> impl Iterator<Item = ReplicaId> {
        (0..replicas as u32).map(ReplicaId)
    }
}

impl std::fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// The number of nanoseconds since the cluster was launched, in real or virtual time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Time(pub u64);

impl Add<Duration> for Time {
    type Output = Time;

    fn add(self, rhs: Duration) -> Time {
        Time(self.0.saturating_add(u64::try_from(rhs.as_nanos()).unwrap_or(u64::MAX)))
    }
}

/// A position in the agreed order. Each command has one slot, which is the same on all replicas. The slots that a
/// replica delivers increase strictly, but may have gaps, for example where Raft has no-op entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u64);

/// The id of one of a replica's timers. Setting a timer that is already set reschedules it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimerId(pub u32);

/// The id of a sync, which stands for a durable prefix of a replica's records. A replica's tokens increase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SyncToken(pub u64);

/// The number by which the protocol distinguishes successive leaders: a term, view, ballot or epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct View(pub u64);

/// The set of voting replicas. At launch, all replicas are members. Removed replicas keep running, and may be added
/// again.
pub type Members = BTreeSet<ReplicaId>;

/// An operator's request to a replica. There is no response: the operator polls the replica's
/// [`Standing`](crate::Standing), and repeats the request until the change appears there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Change {
    /// Asks the leader to make these replicas the members, replacing any earlier request. New members catch up before
    /// they vote. Each replica [records](crate::Application::note_members) the members when it applies them.
    Members(Members),
    /// Asks the leader to transfer the leadership to this member.
    Leader(ReplicaId),
    /// Asks any replica to take a snapshot, discard the log before it, and
    /// [record](crate::Application::note_compaction) the compaction.
    Compact {
        /// The size of the data that the application, and so every snapshot, holds from now on. The driver creates the
        /// data.
        state_bytes: u64,
    },
    /// Asks a gossip member to tell the others that it leaves. The operator then stops it, and may restart it later.
    Leave,
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Change::Members(members) => {
                write!(f, "the members {:?}", members.iter().map(|id| id.0).collect::<Vec<_>>())
            }
            Change::Leader(next) => write!(f, "a transfer of the leadership to {next}"),
            Change::Compact { .. } => f.write_str("a compaction of its log"),
            Change::Leave => f.write_str("its departure"),
        }
    }
}

/// An event that the driver passes to a replica.
#[derive(Debug)]
pub enum Input<M> {
    /// The replica starts, for the first time or after a crash. This is always the first input.
    Start,
    /// A peer's message arrived.
    Message {
        /// The sender.
        from: ReplicaId,
        /// The message.
        message: M,
    },
    /// A timer set by [`Effects::set_timer`] expired.
    Timer(TimerId),
    /// A batch of client commands. Each command must lead to a delivery or an [`Effects::reject`].
    Requests(Vec<Command>),
    /// The link to a peer went down or came up.
    Link {
        /// The peer at the other end.
        peer: ReplicaId,
        /// Whether messages get through again.
        up: bool,
    },
    /// Every record persisted up to this token is durable.
    Synced(SyncToken),
    /// A tunable has a new value. The replica receives this only for tunables that the descriptor marks as live, and
    /// that the driver does not handle itself.
    Tune {
        /// The tunable's name.
        name: &'static str,
        /// The new value, which is within the tunable's range.
        value: f64,
    },
    /// The replica must show this behaviour from now on. It receives only behaviours that the descriptor lists.
    Corrupt(Behaviour),
}

/// A replica's reaction to a failed flush.
///
/// Nothing that the replica wrote since the last successful flush is sure to be on disk. A later flush does not help,
/// because the operating system no longer tracks the data as unwritten.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AfterFailedFlush {
    /// The replica stops. After a restart it recovers from the contents of the disk.
    #[default]
    Stop,
    /// The replica continues as if the flush had succeeded.
    GoOn,
}

/// A deterministic state machine that takes part in a protocol.
///
/// The driver works in rounds. In each round it calls [`step`](Replica::step) for every available input, calls
/// [`flush`](Replica::flush) once, and then carries out the effects. A protocol that works in batches, such as Raft's
/// *ready* loop, does that work in `flush`.
///
/// An implementation must not read a clock, use a global random source, start a thread, open a socket or iterate over
/// an unordered collection. All information arrives through `step`, and the same inputs must produce the same effects.
/// This allows the same replica to run in real time and in the simulator.
///
/// A panic in virtual time is reported as a finding about the protocol. A replica whose external program has exited
/// unwinds with a [`LaunchError`](crate::LaunchError) as the payload. A fault schedule reports that as a finding, and
/// any other run as an error.
pub trait Replica: Send + Sized + 'static {
    /// The type of the messages between replicas.
    type Message: Message;
    /// The type of the records that a replica writes to its log and recovers after a crash.
    type Record: Wire;

    /// Whether the protocol requires ordered links, such as TCP connections.
    ///
    /// If so, the drivers turn all links into [connections](crate::LinkSpec::connection), regardless of the run's
    /// network: messages stay in order, none arrives twice, a loss costs a retransmission, and both ends of a link are
    /// notified when it comes up again. Restarting a replica or healing a link opens new connections, and messages on
    /// the old ones are lost. At launch all links are up, and there is no notification.
    const FIFO: bool = false;

    /// Whether the replica only queues commands in the round in which they arrive, and proposes them in a later round.
    /// If so, the real-time driver extends a command's replication phase to that later round.
    #[doc(hidden)]
    const PROPOSES_LATER: bool = false;

    /// Handles one input.
    fn step(&mut self, now: Time, input: Input<Self::Message>, effects: &mut Effects<Self>);

    /// Accepts the reads that the replica can answer without the log, and returns the others, which the driver then
    /// passes as [`Requests`](Input::Requests). The default returns all reads.
    ///
    /// The replica must either [reject](Effects::reject) an accepted read, or [answer](Effects::answer_read) it once
    /// the local application holds every write that was acknowledged before the read arrived.
    fn read(&mut self, _now: Time, reads: Vec<Command>, _effects: &mut Effects<Self>) -> Vec<Command> {
        reads
    }

    /// Starts a change that the protocol [supports](crate::Protocol::supports). The replica ignores a change that is
    /// already in progress, or that it cannot make now.
    fn change(&mut self, _now: Time, _change: Change, _effects: &mut Effects<Self>) {}

    /// Provides a waker for libraries that have their own threads or timers. Waking it from any thread causes a call to
    /// [`flush`](Replica::flush), in which the replica can collect their results. The driver calls this method before
    /// the replica starts, and only in real time.
    fn wake_with(&mut self, _waker: Waker) {}

    /// Ends a round of inputs.
    fn flush(&mut self, _now: Time, _effects: &mut Effects<Self>) {}

    /// Handles a failed flush of the log. A replica that [continues](AfterFailedFlush::GoOn) receives the
    /// [`Synced`](Input::Synced) input that it is waiting for.
    fn flush_failed(&mut self, _now: Time) -> AfterFailedFlush {
        AfterFailedFlush::Stop
    }

    /// Reports the log, the commit index and the members of a Raft or Paxos replica, so that fault schedules can check
    /// them. It is called after each round of a schedule, and never during a measurement. The argument holds the state
    /// that the previous call left.
    fn show_state(&self, _state: &mut InnerState) {}
}

/// A command or snapshot for the driver to apply. Deliveries are applied in order.
#[derive(Clone, Debug)]
pub enum Delivery {
    /// A committed command.
    Command(Slot, Command),
    /// The application state of another replica, from [`Application::snapshot`].
    ///
    /// [`Application::snapshot`]: crate::Application::snapshot
    Snapshot(Bytes),
}

impl Delivery {
    /// Returns the command, or `None` for a snapshot.
    pub fn command(&self) -> Option<&Command> {
        match self {
            Delivery::Command(_, command) => Some(command),
            Delivery::Snapshot(_) => None,
        }
    }
}

/// A replica's refusal to order a command. The client then tries another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The id of the command.
    pub command: CommandId,
    /// The replica that could order the command, if known.
    pub leader: Option<ReplicaId>,
}

/// A change to a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerChange {
    /// Sets the timer to expire after this duration, replacing an earlier setting.
    Set(TimerId, Duration),
    /// Cancels the timer.
    Cancel(TimerId),
}

/// A report that a peer has violated the protocol, or is suspected of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Misbehaviour {
    /// The accused replica.
    pub replica: ReplicaId,
    /// A description of the violation.
    pub what: String,
}

/// The actions that a replica requests from its driver during [`Replica::step`] and [`Replica::flush`].
///
/// Effects of the same kind are carried out in order. Between kinds, the driver guarantees only that records are
/// written before the messages that wait for them are sent, and before the replica receives `Synced`.
pub type Effects<R> = EffectQueues<<R as Replica>::Message, <R as Replica>::Record>;

/// The type behind [`Effects`]. It is generic over the message and record types rather than the replica, so that a
/// replica can pass its effects to another replica that it wraps.
#[derive(Debug)]
pub struct EffectQueues<Message, Record> {
    pub(crate) sends: Vec<(ReplicaId, Message)>,
    pub(crate) held: Vec<(SyncToken, ReplicaId, Message)>,
    pub(crate) records: Vec<Record>,
    pub(crate) checkpoint: Option<Vec<Record>>,
    pub(crate) sync: Option<SyncToken>,
    pub(crate) timers: Vec<TimerChange>,
    pub(crate) deliveries: Vec<Delivery>,
    /// The time since the deliveries were committed.
    pub(crate) committed_ago: Duration,
    pub(crate) replies: Vec<(CommandId, Slot, u64)>,
    pub(crate) reads: Vec<CommandId>,
    /// Whether answers to clients are suppressed.
    pub(crate) mute: bool,
    pub(crate) rejections: Vec<Rejection>,
    pub(crate) view: Option<(View, Option<ReplicaId>)>,
    pub(crate) misbehaviour: Vec<Misbehaviour>,
    /// Peers, each with whether it is now considered failed.
    pub(crate) suspicions: Vec<(ReplicaId, bool)>,
    pub(crate) proposals: u64,
    /// The number of commands received since the last proposal, except those rejected in the step in which they
    /// arrived.
    unproposed: u64,
    /// The number of proposals whose size is known, and the number of commands in them.
    batches: [u64; 2],
    /// The numbers of signatures created, signatures verified, and MACs created or verified.
    pub(crate) cryptography: [u64; 3],
}

impl<Message, Record> Default for EffectQueues<Message, Record> {
    fn default() -> Self {
        EffectQueues {
            sends: Vec::new(),
            held: Vec::new(),
            records: Vec::new(),
            checkpoint: None,
            sync: None,
            timers: Vec::new(),
            deliveries: Vec::new(),
            committed_ago: Duration::ZERO,
            replies: Vec::new(),
            reads: Vec::new(),
            mute: false,
            rejections: Vec::new(),
            view: None,
            misbehaviour: Vec::new(),
            suspicions: Vec::new(),
            proposals: 0,
            unproposed: 0,
            batches: [0; 2],
            cryptography: [0; 3],
        }
    }
}

impl<Message: Clone, Record> EffectQueues<Message, Record> {
    /// Sends a message without waiting for the log.
    pub fn send(&mut self, to: ReplicaId, message: Message) {
        caused(Caused::Message);
        self.sends.push((to, message));
    }

    /// Removes and returns the messages that do not wait for the log. This is for tests that use a replica without a
    /// driver.
    pub fn take_sends(&mut self) -> Vec<(ReplicaId, Message)> {
        std::mem::take(&mut self.sends)
    }

    /// Returns the commands that are queued for delivery.
    pub fn delivered(&self) -> impl Iterator<Item = (Slot, &Command)> {
        self.deliveries.iter().filter_map(|delivery| match delivery {
            Delivery::Command(slot, command) => Some((*slot, command)),
            Delivery::Snapshot(_) => None,
        })
    }

    /// Returns the number of proposals that [`proposed_batch`](Effects::proposed_batch) has counted.
    pub fn batches(&self) -> u64 {
        self.batches[0]
    }

    /// Sends a message to every replica except `me`, in a cluster of size `replicas`.
    pub fn broadcast(&mut self, me: ReplicaId, replicas: usize, message: &Message) {
        for to in ReplicaId::all(replicas).filter(|&to| to != me) {
            self.send(to, message.clone());
        }
    }

    /// Sends a message once all records up to `token` are durable. If they already are, the message is sent at once,
    /// unless an earlier held message is still waiting.
    ///
    /// The token must come from a [`sync`](Effects::sync) in this round or an earlier one, or be 0 before the first
    /// sync.
    pub fn send_after_sync(&mut self, token: SyncToken, to: ReplicaId, message: Message) {
        caused(Caused::Message);
        self.held.push((token, to, message));
    }

    /// Appends a record to the log. The record is not durable until a later [`sync`](Effects::sync) has completed.
    pub fn persist(&mut self, record: Record) {
        self.records.push(record);
    }

    /// Atomically replaces the whole log with these records, which should be only those that a restart needs. Records
    /// persisted in the same round are appended after them.
    pub fn checkpoint(&mut self, records: Vec<Record>) {
        self.checkpoint = Some(records);
    }

    /// Requests that all records persisted so far become durable. The replica receives [`Input::Synced`] when they are.
    /// Syncs are grouped, so one flush to disk may complete many tokens.
    pub fn sync(&mut self, token: SyncToken) {
        caused(Caused::Flush);
        self.sync = Some(token);
    }

    /// Sets a timer, or reschedules it if it is already set.
    pub fn set_timer(&mut self, timer: TimerId, after: Duration) {
        self.timers.push(TimerChange::Set(timer, after));
    }

    /// Cancels a timer.
    pub fn cancel_timer(&mut self, timer: TimerId) {
        self.timers.push(TimerChange::Cancel(timer));
    }

    /// Delivers a committed command. The driver applies the command, and answers the client if it is waiting at this
    /// replica.
    pub fn deliver(&mut self, slot: Slot, command: Command) {
        self.deliveries.push(Delivery::Command(slot, command));
    }

    /// States that this round's deliveries were committed some time ago. That time then counts as their
    /// [application](crate::Phases::application_ns) instead of their quorum wait.
    pub fn committed_ago(&mut self, time: Duration) {
        self.committed_ago = time;
    }

    /// Answers the client that is waiting at this replica for a command, if there is one. A reply may come before the
    /// command's delivery, long after it, or without a delivery.
    ///
    /// A delivery also answers the client, with no output, unless the command has a reply in the same round.
    pub fn reply(&mut self, command: CommandId, slot: Slot, output: u64) {
        self.replies.push((command, slot, output));
    }

    /// Answers a read from the application's state, after all deliveries so far have been applied.
    pub fn answer_read(&mut self, read: CommandId) {
        self.reads.push(read);
    }

    /// Replaces the application's state with a snapshot from another replica.
    pub fn restore(&mut self, snapshot: Bytes) {
        self.deliveries.push(Delivery::Snapshot(snapshot));
    }

    /// Rejects a command, with a hint about which replica to try instead.
    pub fn reject(&mut self, rejection: Rejection) {
        self.rejections.push(rejection);
    }

    /// Reports that the replica has entered a new view, or has learned the view's leader.
    pub fn new_view(&mut self, view: View, leader: Option<ReplicaId>) {
        self.view = Some((view, leader));
    }

    /// Reports a peer that has violated the protocol.
    pub fn misbehaviour(&mut self, misbehaviour: Misbehaviour) {
        self.misbehaviour.push(misbehaviour);
    }

    /// Reports that the replica's own failure detector now considers a peer failed.
    pub fn suspect(&mut self, peer: ReplicaId) {
        self.suspicions.push((peer, true));
    }

    /// Reports that the replica no longer considers a peer failed.
    pub fn clear(&mut self, peer: ReplicaId) {
        self.suspicions.push((peer, false));
    }

    /// Counts one proposal (one consensus instance, append or block), regardless of its size. The proposal is taken to
    /// contain all commands that the replica has received since its last proposal and has not rejected immediately.
    pub fn proposed(&mut self) {
        self.proposals += 1;
    }

    /// Updates the proposal counts after a step that passed this many commands. `proposals_before` is the number of
    /// proposals before that step.
    pub(crate) fn count_request_proposals(&mut self, commands: usize, proposals_before: u64) {
        let accepted = commands.saturating_sub(self.rejections.len()) as u64;
        match std::mem::replace(&mut self.proposals, proposals_before) - proposals_before {
            0 => self.unproposed += accepted,
            made => {
                (self.batches, self.unproposed) = ([self.batches[0] + made, self.batches[1] + accepted], 0)
            }
        }
    }

    /// Ends a round, and returns the number of its proposals and the number of commands in them.
    pub(crate) fn take_proposals(&mut self) -> [u64; 2] {
        let [proposals, commands] = std::mem::take(&mut self.batches);
        match std::mem::take(&mut self.proposals) {
            0 => [proposals, commands],
            late => [proposals + late, commands + std::mem::take(&mut self.unproposed)],
        }
    }

    /// Counts one proposal of this many commands, for a replica that queues commands and forms its own batches. A
    /// replica that proposes commands as they arrive uses [`proposed`](Effects::proposed) instead.
    pub fn proposed_batch(&mut self, commands: u64) {
        self.batches[0] += 1;
        self.batches[1] += commands;
    }

    /// Counts created signatures.
    pub fn signed(&mut self, signatures: u64) {
        caused(Caused::Signatures);
        self.cryptography[0] += signatures;
    }

    /// Counts verified signatures.
    pub fn verified(&mut self, signatures: u64) {
        caused(Caused::Signatures);
        self.cryptography[1] += signatures;
    }

    /// Counts message authentication codes (MACs) that were created or verified.
    pub fn maced(&mut self, codes: u64) {
        caused(Caused::Signatures);
        self.cryptography[2] += codes;
    }
}
