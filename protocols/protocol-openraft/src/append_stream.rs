//! Replication streams, which have many requests in flight and answer them in order.
//!
//! The network may lose, duplicate and reorder messages. Requests are numbered and put back in order before the library
//! sees them. A success also acknowledges all earlier requests, so the next response makes up for a lost one. If a
//! request is lost, the stream is abandoned, and the library starts another from the follower's last known entry.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::alias::{InstantOf, SleepOf};
use openraft::async_runtime::AsyncRuntime;
use openraft::base::BoxStream;
use openraft::errors::NetworkError;
use openraft::impls::TokioRuntime;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::TypeConfigExt;
use openraft::{Instant, OptionalSend, RPCTypes};
use protocol_core::{ReplicaId, locked};
use tokio::sync::mpsc;

use crate::network::{CallError, Endpoint, timed_out};
use crate::types::{Raft, Rpc, TypeConfig, entries_len};

type Request = AppendEntriesRequest<TypeConfig>;
type AppendResult = openraft::raft::AppendResult<TypeConfig>;
type Moment = InstantOf<TypeConfig>;
type Sleep = SleepOf<TypeConfig>;

/// The number of later requests that may overtake a missing one before it counts as lost.
const MAX_OUT_OF_ORDER: usize = 16;
/// The rate of a slow link. A request gets the time that it takes at this rate, in addition to the response timeout.
/// Otherwise a request that takes longer to transmit than the timeout would be sent again forever.
const SLOW_LINK_BYTES_PER_S: f64 = 1e6;

/// A reply to the sender of a stream.
pub(crate) enum Reply {
    /// The result of one request.
    Result(u64, AppendResult),
    /// The receiver has detected a lost request.
    Broken,
}

/// The sender's end of a stream.
pub(crate) struct Outgoing<S> {
    endpoint: Arc<Endpoint>,
    to: ReplicaId,
    stream: u64,
    input: S,
    input_ended: bool,
    replies: mpsc::UnboundedReceiver<Reply>,
    /// The numbers of sent and of answered requests.
    sent: u64,
    answered: u64,
    /// Whether only one request may be in flight, because the previous stream got no response. Otherwise each new stream would
    /// send a silent follower all that it lacks.
    is_probing: bool,
    /// The time when the oldest unanswered request was sent, or when the latest response arrived.
    progress: Moment,
    /// The size of the entries in the largest request since the stream last had no unanswered requests.
    largest_bytes: usize,
    alarm: Pin<Box<Sleep>>,
}

impl<S> Outgoing<S>
where
    S: Stream<Item = Request> + OptionalSend + Unpin + 'static,
{
    /// Sends the requests as they arrive, and yields their results.
    pub(crate) fn start(
        endpoint: Arc<Endpoint>,
        to: ReplicaId,
        input: S,
    ) -> BoxStream<'static, Result<AppendResult, CallError>> {
        let (stream, replies) = endpoint.open_stream();
        let is_probing = locked(&endpoint.silent).remove(&to);
        let outgoing = Outgoing {
            is_probing,
            endpoint,
            to,
            stream,
            input,
            input_ended: false,
            replies,
            sent: 0,
            answered: 0,
            progress: <TypeConfig>::now(),
            largest_bytes: 0,
            alarm: Box::pin(<TypeConfig>::sleep(Duration::ZERO)),
        };
        Box::pin(stream::unfold(Some(outgoing), async |outgoing| {
            let mut outgoing = outgoing?;
            let result = outgoing.next_result().await?;
            // The library starts another stream after any result other than a success.
            let rest = matches!(result, Ok(Ok(_))).then_some(outgoing);
            Some((result, rest))
        }))
    }

    async fn next_result(&mut self) -> Option<Result<AppendResult, CallError>> {
        loop {
            let waiting = self.sent - self.answered;
            let window =
                if self.is_probing && self.answered == 0 { 1 } else { self.endpoint.transport.window };
            if waiting == 0 && self.input_ended {
                return None;
            }
            // Take requests before returning any error. The library waits out its backoff inside `input`, so a stream
            // that failed without taking a request would fail again at once.
            tokio::select! {
                biased;
                Some(reply) = self.replies.recv() => match reply {
                    Reply::Result(sequence, _) if sequence < self.answered => {}
                    Reply::Result(sequence, result) => {
                        self.answered = sequence + 1;
                        self.progress = <TypeConfig>::now();
                        return Some(Ok(result));
                    }
                    Reply::Broken => {
                        let error = NetworkError::from_string("an append request to the follower was lost");
                        return Some(Err(error.into()));
                    }
                },
                request = self.input.next(), if !self.input_ended && waiting < window => {
                    match request {
                        Some(request) => self.send(request),
                        None => self.input_ended = true,
                    }
                }
                () = &mut self.alarm, if waiting > 0 => {
                    let response_timeout = self.response_timeout();
                    if self.progress.elapsed() >= response_timeout {
                        locked(&self.endpoint.silent).extend((self.answered == 0).then_some(self.to));
                        let timeout = timed_out(self.endpoint.id, self.to, RPCTypes::AppendEntries, response_timeout);
                        return Some(Err(timeout.into()));
                    }
                    // The timer is reset only when it fires, because resetting tokio's timers is costly. `GatedRuntime`
                    // is not used, because it would skip a very short sleep in virtual time and this loop would never
                    // end.
                    self.alarm.set(TokioRuntime::sleep_until(self.progress + response_timeout));
                }
            }
        }
    }

    /// Returns the time to wait for the next response, in whole milliseconds like tokio's timers.
    fn response_timeout(&self) -> Duration {
        let transport = &self.endpoint.transport;
        // Allow twice the transfer time on a known link, as for snapshots.
        let rate = transport.bandwidth.map_or(f64::MAX, |rate| rate / 2.0).min(SLOW_LINK_BYTES_PER_S);
        transport.response_timeout + Duration::from_millis((1e3 * self.largest_bytes as f64 / rate) as u64)
    }

    fn send(&mut self, request: Request) {
        if self.sent == self.answered {
            self.progress = <TypeConfig>::now();
            self.largest_bytes = 0;
        }
        self.largest_bytes = self.largest_bytes.max(entries_len(request.entries.len(), &request.entries));
        let sequence = self.sent;
        self.sent += 1;
        self.endpoint.note_sent(&request);
        self.endpoint.send(self.to, Rpc::Append { stream: self.stream, sequence, request });
    }
}

impl<S> Drop for Outgoing<S> {
    fn drop(&mut self) {
        self.endpoint.close_stream(self.stream);
    }
}

/// The receiver's end of a stream. A later stream from the same sender replaces it.
pub(crate) struct Incoming {
    pub(crate) stream: u64,
    next: u64,
    ahead: BTreeMap<u64, Request>,
    requests: mpsc::UnboundedSender<Request>,
}

impl Incoming {
    /// Feeds requests to the library, and sends its results back.
    pub(crate) fn start(endpoint: &Arc<Endpoint>, from: ReplicaId, stream: u64, raft: &Raft) -> Self {
        let (sender, requests) = mpsc::unbounded_channel();
        let requests = stream::unfold(requests, async |mut requests| {
            let request = requests.recv().await?;
            Some((request, requests))
        });
        let sender_of_results = endpoint.clone();
        let raft = raft.clone();
        endpoint.spawn(async move {
            let mut results = std::pin::pin!(raft.stream_append(requests).enumerate());
            // An error means that the replica has stopped, so it sends no more responses.
            while let Some((sequence, Ok(result))) = results.next().await {
                let result = result.map_err(Into::into);
                sender_of_results.send(from, Rpc::Appended { stream, sequence: sequence as u64, result });
            }
        });
        Incoming { stream, next: 0, ahead: BTreeMap::new(), requests: sender }
    }

    /// Accepts a request. Returns `false` if an earlier request must have been lost.
    pub(crate) fn take(&mut self, sequence: u64, request: Request) -> bool {
        if sequence != self.next {
            if sequence > self.next {
                self.ahead.insert(sequence, request);
            }
            return self.ahead.len() <= MAX_OUT_OF_ORDER;
        }
        self.feed(request);
        while let Some(request) = self.ahead.remove(&self.next) {
            self.feed(request);
        }
        true
    }

    fn feed(&mut self, request: Request) {
        self.next += 1;
        // Sending fails if the library has abandoned the stream after an error. The sender then abandons it too.
        self.requests.send(request).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;

    use openraft::errors::RPCError;
    use protocol_core::{CounterCell, Inbox, Network, NetworkSpec};

    use super::*;
    use crate::gate::GatedTasks;
    use crate::network::{Carrier, TransportConfig};
    use crate::types::{LogId, Vote};

    fn log_id(index: u64) -> LogId {
        LogId { leader_id: openraft::vote::leader_id_std::CommittedLeaderId::new(1), index }
    }

    fn request(index: u64) -> Request {
        let vote = Vote::new_committed(1, 0);
        Request { vote, prev_log_id: Some(log_id(index)), entries: Vec::new(), leader_commit: None }
    }

    fn indices(requests: &mut mpsc::UnboundedReceiver<Request>) -> Vec<u64> {
        std::iter::from_fn(|| requests.try_recv().ok()?.prev_log_id).map(|id| id.index).collect()
    }

    #[test]
    fn requests_are_put_in_order_and_a_gap_is_noticed() {
        let (sender, mut fed) = mpsc::unbounded_channel();
        let mut incoming = Incoming { stream: 1, next: 0, ahead: BTreeMap::new(), requests: sender };
        for sequence in [1, 2, 0, 0, 4, 2, 3] {
            assert!(incoming.take(sequence, request(sequence)));
        }
        assert_eq!(indices(&mut fed), [0, 1, 2, 3, 4]);
        let unbroken: Vec<bool> = (6..30).map(|next| incoming.take(next, request(next))).collect();
        assert_eq!(unbroken.iter().filter(|&&unbroken| unbroken).count(), MAX_OUT_OF_ORDER);
        assert_eq!(indices(&mut fed), []);
    }

    const PEER: ReplicaId = ReplicaId(1);

    type Sent = mpsc::UnboundedReceiver<Rpc>;

    /// Returns a leader's endpoint, and the messages that it sends to a peer. The test supplies the peer's responses.
    async fn endpoint(response_timeout: Duration) -> (Arc<Endpoint>, Sent) {
        let (sender, sent) = mpsc::unbounded_channel();
        let nobody: Inbox<Rpc> = Box::new(|_, _| {});
        let peer: Inbox<Rpc> = Box::new(move |_, message| drop(sender.send(message)));
        let counters = (0..2).map(|_| Arc::new(CounterCell::default())).collect();
        let network = Network::open(&NetworkSpec::channel(), vec![nobody, peer], counters, 1).await.unwrap();
        let transport = TransportConfig {
            response_timeout,
            pause: response_timeout,
            window: 4,
            bandwidth: None,
            numbers: Arc::new(AtomicU64::new(1)),
        };
        (
            Arc::new(Endpoint::new(
                ReplicaId(0),
                Carrier::Network(network),
                GatedTasks::on_current_runtime(),
                transport,
            )),
            sent,
        )
    }

    async fn next_sent(sent: &mut Sent) -> (u64, u64) {
        match sent.recv().await {
            Some(Rpc::Append { stream, sequence, .. }) => (stream, sequence),
            other => panic!("{other:?} was sent"),
        }
    }

    fn endless() -> impl Stream<Item = Request> + Send + Unpin {
        stream::iter((0..).map(request))
    }

    #[tokio::test]
    async fn window_limits_unanswered_requests_and_answers_advance_it() {
        let (endpoint, mut sent) = endpoint(Duration::from_secs(60)).await;
        let mut results = Outgoing::start(endpoint.clone(), PEER, endless());
        let answer = |stream, sequence: u64| {
            let result = Ok(Some(log_id(sequence)));
            endpoint.receive(PEER, Rpc::Appended { stream, sequence, result });
        };
        let peer = async {
            for expected in 0..4 {
                assert_eq!(next_sent(&mut sent).await.1, expected);
            }
            assert!(sent.try_recv().is_err(), "the window is full");
            // The responses to 0 and 1 are lost. The response to 2 covers them, and arrives twice.
            let stream = 1;
            answer(stream, 2);
            answer(stream, 2);
            for expected in 4..7 {
                assert_eq!(next_sent(&mut sent).await, (stream, expected));
            }
            answer(stream, 3);
            endpoint.receive(PEER, Rpc::Broken { stream });
        };
        let leader = async {
            assert_eq!(results.next().await, Some(Ok(Ok(Some(log_id(2))))));
            assert_eq!(results.next().await, Some(Ok(Ok(Some(log_id(3))))));
            assert!(matches!(results.next().await, Some(Err(RPCError::Network(_)))));
            assert_eq!(results.next().await, None);
        };
        tokio::join!(leader, peer);
    }

    #[tokio::test]
    async fn stream_times_out_only_with_unanswered_requests() {
        let (endpoint, mut sent) = endpoint(Duration::from_millis(10)).await;
        let mut results = Outgoing::start(endpoint.clone(), PEER, endless());
        assert!(matches!(results.next().await, Some(Err(RPCError::Timeout(_)))));
        assert_eq!(results.next().await, None);
        assert_eq!(next_sent(&mut sent).await.1, 0);
        // Without requests there is nothing to wait for.
        assert_eq!(Outgoing::start(endpoint, PEER, stream::empty()).next().await, None);
    }
}
