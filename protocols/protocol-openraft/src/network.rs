//! Carries the library's RPCs over the benchmark's network, which loses messages silently.
//!
//! The library expects request-response calls, whereas the network sends one-way messages. An [`Endpoint`] connects one
//! replica to the network: it numbers calls, matches responses to them, times out calls without a response, and serves
//! the calls of other replicas. A crash destroys the replica's endpoint.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::alias::{SnapshotOf, VoteOf};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{AsyncRuntime, OptionalSend, RPCTypes};
use protocol_core::{Network, ReplicaId, locked};
use tokio::sync::{mpsc, oneshot};

use crate::append_stream::{Incoming, Outgoing, Reply};
use crate::gate::{GatedRuntime, GatedTasks};
use crate::hosted::Port;
use crate::marks::EntryTimes;
use crate::types::{Answer, LogId, Question, Raft, Rpc, Snapshot, TypeConfig};

/// The lowest assumed rate at which a follower saves a snapshot. The follower responds only after saving it.
const SLOW_DISK_BYTES_PER_S: u64 = 10_000_000;

/// The time that a refusal takes to arrive.
const REFUSAL_TIME: Duration = Duration::from_millis(1);

pub(crate) type CallError = RPCError<TypeConfig>;

/// The transport settings for the library's RPCs, which all replicas share.
#[derive(Clone, Debug)]
pub(crate) struct TransportConfig {
    /// The timeout for a response in a replication stream.
    pub(crate) response_timeout: Duration,
    /// The delay before the library retries an unreachable replica.
    pub(crate) pause: Duration,
    /// The maximum number of unanswered requests in a replication stream.
    pub(crate) window: u64,
    /// The bytes per second of the slowest link, if it has a limit. It determines the timeout for a snapshot.
    pub(crate) bandwidth: Option<f64>,
    /// The counter for the numbers of calls and streams. All replicas share it across restarts, so that a late response
    /// never matches a call made after a restart.
    pub(crate) numbers: Arc<AtomicU64>,
}

/// The transport for one-way messages, which may be lost.
pub(crate) enum Carrier {
    Network(Network<Rpc>),
    Host(Port),
}

/// The network endpoint of one replica, from its start to its crash.
pub(crate) struct Endpoint {
    pub(crate) id: ReplicaId,
    carrier: Carrier,
    pub(crate) transport: TransportConfig,
    pub(crate) tasks: GatedTasks,
    /// Whether incoming messages are queued, because the replica is paused or has yet to handle its backlog.
    waits: AtomicBool,
    backlog: Mutex<VecDeque<(ReplicaId, Rpc)>>,
    raft: OnceLock<Raft>,
    /// The times at which entries were first sent to any peer.
    pub(crate) sent: Arc<EntryTimes<LogId>>,
    /// The followers whose latest stream has timed out without any response.
    pub(crate) silent: Mutex<BTreeSet<ReplicaId>>,
    /// The peers that refuse connections.
    refusing: Mutex<BTreeSet<ReplicaId>>,
    open: AtomicBool,
    asked: Mutex<BTreeMap<u64, oneshot::Sender<Answer>>>,
    outgoing: Mutex<BTreeMap<u64, mpsc::UnboundedSender<Reply>>>,
    incoming: Mutex<BTreeMap<ReplicaId, Incoming>>,
}

impl Endpoint {
    /// Creates an endpoint. The replica is attached later with `serve_with`.
    pub(crate) fn new(
        id: ReplicaId,
        carrier: Carrier,
        tasks: GatedTasks,
        transport: TransportConfig,
    ) -> Self {
        Endpoint {
            id,
            carrier,
            transport,
            tasks,
            waits: AtomicBool::new(false),
            backlog: Mutex::default(),
            raft: OnceLock::new(),
            sent: Arc::default(),
            silent: Mutex::default(),
            refusing: Mutex::default(),
            open: AtomicBool::new(true),
            asked: Mutex::default(),
            outgoing: Mutex::default(),
            incoming: Mutex::default(),
        }
    }

    /// Starts passing incoming calls to this replica.
    pub(crate) fn serve_with(&self, raft: Raft) {
        self.raft.set(raft).ok();
    }

    /// Makes calls to a peer fail, or succeed again.
    pub(crate) fn set_refusing(&self, peer: ReplicaId, refuses: bool) {
        let mut refusing = locked(&self.refusing);
        if refuses {
            refusing.insert(peer)
        } else {
            refusing.remove(&peer)
        };
    }

    /// Stops sending, and discards all pending calls, streams and queued messages.
    pub(crate) fn close(&self) {
        self.open.store(false, Relaxed);
        locked(&self.asked).clear();
        locked(&self.outgoing).clear();
        locked(&self.incoming).clear();
        locked(&self.backlog).clear();
    }

    /// Runs a task of this replica.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    pub(crate) fn send(&self, to: ReplicaId, message: Rpc) {
        match &self.carrier {
            _ if !self.open.load(Relaxed) => {}
            Carrier::Network(network) => network.send(self.id, to, message),
            Carrier::Host(port) => port.send(to, message),
        }
    }

    /// Records the send time of an append request. Call this before sending, so that no response precedes that time.
    pub(crate) fn note_sent(&self, request: &AppendEntriesRequest<TypeConfig>) {
        if let (Carrier::Network(_), Some(last)) = (&self.carrier, request.entries.last()) {
            self.sent.passed(last.log_id);
        }
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.transport.numbers.fetch_add(1, Relaxed)
    }

    /// Accepts an incoming message. Called on the network's tasks and threads.
    pub(crate) fn receive(self: &Arc<Self>, from: ReplicaId, message: Rpc) {
        if self.waits.load(Relaxed) {
            let mut backlog = locked(&self.backlog);
            if self.waits.load(Relaxed) {
                backlog.push_back((from, message));
                return;
            }
        }
        self.handle(from, message);
    }

    fn handle(self: &Arc<Self>, from: ReplicaId, message: Rpc) {
        // Release all locks before sending, because the channel network calls the receiver's `receive` from within this
        // call.
        match message {
            Rpc::Append { stream, sequence, request } => {
                self.handle_append(from, stream, sequence, request);
            }
            Rpc::Appended { stream, sequence, result } => {
                self.pass_to_stream(stream, Reply::Result(sequence, result.map_err(Into::into)));
            }
            Rpc::Broken { stream } => self.pass_to_stream(stream, Reply::Broken),
            Rpc::Ask { number, question } => {
                let endpoint = self.clone();
                self.spawn(async move {
                    // A replica that has stopped sends no response, as if it had already crashed.
                    if let Some(answer) = endpoint.answer(question).await {
                        endpoint.send(from, Rpc::Answer { number, answer });
                    }
                });
            }
            Rpc::Answer { number, answer } => {
                let asker = locked(&self.asked).remove(&number);
                if let Some(asker) = asker {
                    asker.send(answer).ok();
                }
            }
        }
    }

    fn handle_append(
        self: &Arc<Self>,
        from: ReplicaId,
        stream: u64,
        sequence: u64,
        request: AppendEntriesRequest<TypeConfig>,
    ) {
        let Some(raft) = self.raft.get() else { return };
        let unbroken = {
            let mut incoming = locked(&self.incoming);
            if incoming.get(&from).is_none_or(|current| current.stream < stream) {
                incoming.insert(from, Incoming::start(self, from, stream, raft));
            }
            match incoming.get_mut(&from) {
                Some(current) if current.stream == stream => current.take(sequence, request),
                // This is a late message of an abandoned stream.
                _ => true,
            }
        };
        if !unbroken {
            self.send(from, Rpc::Broken { stream });
        }
    }

    fn pass_to_stream(&self, stream: u64, reply: Reply) {
        if let Some(waiting) = locked(&self.outgoing).get(&stream) {
            waiting.send(reply).ok();
        }
    }

    async fn answer(&self, question: Question) -> Option<Answer> {
        let raft = self.raft.get()?;
        Some(match question {
            Question::Heartbeat(request) => {
                Answer::Heartbeat(raft.append_entries(request).await.ok()?.map_err(Into::into))
            }
            Question::Append(request) => {
                Answer::Append(raft.append_entries(request).await.ok()?.map_err(Into::into))
            }
            Question::Vote(request) => Answer::Vote(raft.vote(request).await.ok()?),
            Question::PreVote(request) => Answer::Vote(raft.pre_vote(request).await.ok()?),
            Question::TransferLeader(request) => {
                Answer::TransferLeader(raft.handle_transfer_leader(request).await.ok()?)
            }
            Question::Connect => Answer::Connected,
            Question::Snapshot { vote, meta, state } => {
                let snapshot = Snapshot { meta, snapshot: state };
                Answer::Snapshot(raft.install_full_snapshot(vote, snapshot).await.ok()?)
            }
        })
    }

    /// Registers a replication stream, and returns its number and the channel for its replies.
    pub(crate) fn open_stream(&self) -> (u64, mpsc::UnboundedReceiver<Reply>) {
        let (sender, replies) = mpsc::unbounded_channel();
        let stream = self.next_number();
        if self.open.load(Relaxed) {
            locked(&self.outgoing).insert(stream, sender);
        }
        (stream, replies)
    }

    pub(crate) fn close_stream(&self, stream: u64) {
        locked(&self.outgoing).remove(&stream);
    }

    /// Pauses the replica. Returns `false` if it was already paused.
    pub(crate) fn pause(&self) -> bool {
        let pauses = !self.tasks.gate.is_closed();
        self.waits.store(true, Relaxed);
        self.tasks.gate.close();
        pauses
    }

    /// Resumes the replica, and handles the messages that arrived meanwhile. Returns `false` if it was not paused.
    pub(crate) fn resume(self: &Arc<Self>) -> bool {
        if !self.tasks.gate.is_closed() {
            return false;
        }
        self.tasks.gate.open();
        loop {
            let waited = {
                let mut backlog = locked(&self.backlog);
                if backlog.is_empty() {
                    self.waits.store(false, Relaxed);
                    return true;
                }
                std::mem::take(&mut *backlog)
            };
            for (from, message) in waited {
                self.handle(from, message);
            }
        }
    }
}

/// The factory for the links from one replica to its peers.
#[derive(Clone)]
pub(crate) struct Links(pub(crate) Arc<Endpoint>);

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &()) -> Link {
        Link { endpoint: self.0.clone(), to: ReplicaId(target as u32) }
    }
}

/// The link from one replica to another.
pub(crate) struct Link {
    endpoint: Arc<Endpoint>,
    to: ReplicaId,
}

impl Link {
    /// Sends a request, and waits at most `response_timeout` for the response.
    async fn ask<T>(
        &self,
        question: Question,
        action: RPCTypes,
        response_timeout: Duration,
        expected: impl FnOnce(Answer) -> Option<T>,
    ) -> Result<T, CallError> {
        let endpoint = &self.endpoint;
        if locked(&endpoint.refusing).contains(&self.to) {
            GatedRuntime::sleep(REFUSAL_TIME).await;
            return Err(NetworkError::from_string("the connection is refused").into());
        }
        let number = endpoint.next_number();
        let (asker, answer) = oneshot::channel();
        locked(&endpoint.asked).insert(number, asker);
        // The library may drop this future, so a guard removes the pending call.
        let _forget = PendingCallGuard { endpoint, number };
        endpoint.send(self.to, Rpc::Ask { number, question });
        match GatedRuntime::timeout(response_timeout, answer).await {
            Ok(Ok(answer)) => expected(answer)
                .ok_or_else(|| NetworkError::from_string("the response does not match the request").into()),
            Ok(Err(_)) => Err(NetworkError::from_string("the replica crashed").into()),
            Err(_) => Err(timed_out(endpoint.id, self.to, action, response_timeout).into()),
        }
    }

    async fn heartbeat(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
        response_timeout: Duration,
    ) -> Result<AppendResult<TypeConfig>, CallError> {
        let expected = |answer| match answer {
            Answer::Heartbeat(response) => Some(response.map_err(Into::into)),
            _ => None,
        };
        self.ask(Question::Heartbeat(request), RPCTypes::AppendEntries, response_timeout, expected).await
    }
}

pub(crate) fn timed_out(
    from: ReplicaId,
    to: ReplicaId,
    action: RPCTypes,
    timeout: Duration,
) -> Timeout<TypeConfig> {
    Timeout { action, id: u64::from(from.0), target: u64::from(to.0), timeout }
}

struct PendingCallGuard<'a> {
    endpoint: &'a Endpoint,
    number: u64,
}

impl Drop for PendingCallGuard<'_> {
    fn drop(&mut self) {
        locked(&self.endpoint.asked).remove(&self.number);
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, CallError> {
        let expected = |answer| match answer {
            Answer::Append(response) => Some(response.map_err(Into::into)),
            _ => None,
        };
        self.endpoint.note_sent(&request);
        self.ask(Question::Append(request), RPCTypes::AppendEntries, option.soft_ttl(), expected).await
    }

    /// Pipelines append requests. Otherwise the library sends one request at a time, and a commit takes two round
    /// trips.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, CallError>>, CallError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let link: &'s Link = self;
        // The library's heartbeats are streams whose size hint is exactly one. Replication streams have no known size.
        let results: BoxStream<'s, _> = if input.size_hint() == (1, Some(1)) {
            // The library's hard timeout is one heartbeat interval, which is short enough.
            Box::pin(input.then(move |request| link.heartbeat(request, option.hard_ttl())))
        } else {
            Outgoing::start(link.endpoint.clone(), link.to, input)
        };
        Box::pin(async move { Ok(results) })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        // The library's hard timeout is the shortest election timeout, within which the voter must also flush its vote.
        self.ask(Question::Vote(request), RPCTypes::Vote, option.hard_ttl(), vote_response).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        self.ask(Question::PreVote(request), RPCTypes::Vote, option.hard_ttl(), vote_response).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let Snapshot { meta, snapshot: state } = snapshot;
        // Allow twice the transfer time, because replication uses the same link.
        let transfer = match self.endpoint.transport.bandwidth {
            Some(rate) => Duration::from_secs_f64(2.0 * state.len() as f64 / rate),
            None => Duration::ZERO,
        };
        let expected = |answer| match answer {
            Answer::Snapshot(response) => Some(response),
            _ => None,
        };
        let saving = Duration::from_secs(state.len() as u64 / SLOW_DISK_BYTES_PER_S);
        let question = Question::Snapshot { vote, meta, state };
        let response_timeout = option.soft_ttl() + transfer + saving;
        let sending = async {
            // Probe first, because the library sends snapshots even to a follower that is down, and expects the
            // transport to fail quickly.
            self.ask(
                Question::Connect,
                RPCTypes::InstallSnapshot,
                self.endpoint.transport.response_timeout,
                Some,
            )
            .await?;
            self.ask(question, RPCTypes::InstallSnapshot, response_timeout, expected).await
        };
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = sending => Ok(answer?),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, CallError> {
        let expected = |answer| match answer {
            Answer::TransferLeader(response) => Some(response),
            _ => None,
        };
        self.ask(Question::TransferLeader(request), RPCTypes::TransferLeader, option.hard_ttl(), expected)
            .await
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(self.endpoint.transport.pause)))
    }
}

fn vote_response(answer: Answer) -> Option<VoteResponse<TypeConfig>> {
    match answer {
        Answer::Vote(response) => Some(response),
        _ => None,
    }
}
