//! The library's type parameters, and the messages between replicas.
//!
//! Messages are the library's own serde types in postcard's encoding. The size of every message is needed, even on the
//! channel network, so the size of log entries is computed directly instead of through serde.

use std::fmt;
use std::time::Instant;

use bytes::Bytes;
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft::raft::{
    AppendEntriesRequest, AppendError, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, OptionalSend, RaftTypeConfig};
use protocol_core::{Command, Message, MessageKind, Wire, WireError};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::gate::GatedRuntime;
use crate::responder::Responder;
use crate::state_machine::StateMachine;

/// The library's type parameters: standard Raft (one leader per term) with the benchmark's commands as data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = AppliedAt;
    type NodeId = u64;
    type Node = ();
    type Term = u64;
    type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = openraft::impls::Membership<u64, ()>;
    type MembershipEdit = openraft::impls::ChangeMembers<u64, ()>;
    type Payload = EntryPayload<Proposal, Self::Membership>;
    type Entry = openraft::impls::Entry<openraft::alias::CommittedLeaderIdOf<Self>, Self::Payload>;
    type AsyncRuntime = GatedRuntime;
    type Responder<T>
        = Responder<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// A replica of the library.
pub type Raft = openraft::Raft<TypeConfig, StateMachine>;
/// An entry of the log.
pub type Entry = EntryOf<TypeConfig>;
/// The position of an entry, with the term of its leader.
pub type LogId = LogIdOf<TypeConfig>;
/// A replica's vote: the candidate that it voted for, or the leader that it follows.
pub type Vote = VoteOf<TypeConfig>;
/// The last entry and the membership that a snapshot covers.
pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
/// A snapshot as the library passes it around.
pub type Snapshot = SnapshotOf<TypeConfig, Bytes>;
/// The membership, with the entry that established it.
pub type StoredMembership = StoredMembershipOf<TypeConfig>;

/// Returns the reason why the library has stopped. It stops by itself when its log or the application fails.
pub(crate) fn stop_reason(raft: &Raft) -> String {
    match &raft.metrics().borrow_watched().running_state {
        Err(Fatal::Stopped) | Ok(()) => "the library stopped".to_string(),
        Err(fatal) => fatal.to_string(),
    }
}

/// A command inside a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal(pub Command);

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command {}", self.0.id().0)
    }
}

impl Serialize for Proposal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0.encoded())
    }
}

impl<'de> Deserialize<'de> for Proposal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let encoded = Bytes::deserialize(deserializer)?;
        Command::from_encoded(encoded).map(Proposal).map_err(D::Error::custom)
    }
}

/// The state machine's response: the time at which it applied the command. It never leaves the process.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct AppliedAt {
    /// The time, or `None` after deserialization.
    #[serde(skip)]
    pub time: Option<Instant>,
}

/// A message between replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Rpc {
    /// The next request of a replication stream.
    Append {
        /// The number of the sender's stream. Later streams have larger numbers.
        stream: u64,
        /// The position in the stream, counted from 0.
        sequence: u64,
        /// The entries.
        request: AppendEntriesRequest<TypeConfig>,
    },
    /// The answer to one request of a stream.
    Appended {
        /// The number of the stream.
        stream: u64,
        /// The position of the request. A success also acknowledges all earlier requests.
        sequence: u64,
        /// The result of the request.
        result: Appended,
    },
    /// The receiver of a stream has detected a lost request, so the sender must start another stream.
    Broken {
        /// The number of the stream.
        stream: u64,
    },
    /// A request outside any stream.
    Ask {
        /// The number that matches the answer to this request.
        number: u64,
        /// The request.
        question: Question,
    },
    /// The answer to [`Rpc::Ask`].
    Answer {
        /// The number of the request.
        number: u64,
        /// The answer.
        answer: Answer,
    },
}

/// A request outside any stream.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Question {
    /// A heartbeat of a leader that has no new entries.
    Heartbeat(AppendEntriesRequest<TypeConfig>),
    /// Entries outside a stream.
    Append(AppendEntriesRequest<TypeConfig>),
    /// A candidate asks for a vote.
    Vote(VoteRequest<TypeConfig>),
    /// A replica asks whether it would get a vote.
    PreVote(VoteRequest<TypeConfig>),
    /// The state of the leader's application, for a follower that lags too far behind the log.
    Snapshot {
        /// The leader's vote.
        vote: Vote,
        /// The last entry and the membership that the snapshot covers.
        meta: SnapshotMeta,
        /// The result of [`Application::snapshot`](protocol_core::Application::snapshot).
        state: Bytes,
    },
    /// A leader names its successor.
    TransferLeader(TransferLeaderRequest<TypeConfig>),
    /// A probe that checks whether the follower is reachable before it is sent a snapshot.
    Connect,
}

/// Answers to [`Question`]s.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Answer {
    /// The answer to [`Question::Heartbeat`].
    Heartbeat(Appended),
    /// The answer to [`Question::Append`].
    Append(Appended),
    /// The answer to [`Question::Vote`] and [`Question::PreVote`].
    Vote(VoteResponse<TypeConfig>),
    /// The answer to [`Question::Snapshot`].
    Snapshot(SnapshotResponse<TypeConfig>),
    /// The answer to [`Question::TransferLeader`].
    TransferLeader(TransferLeaderResponse<TypeConfig>),
    /// The answer to [`Question::Connect`].
    Connected,
}

/// The answer to an append: the last entry that the follower accepted, or the reason why it rejected the request.
pub type Appended = Result<Option<LogId>, Rejection>;

/// The library's [`AppendError`] in a form that can be sent. The library leaves its encoding to the transport.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Rejection {
    /// The follower lacks the entry that precedes the request's entries.
    Conflict {
        /// That entry.
        log_id: LogId,
        /// Entries that the follower has, which shorten the leader's search for a common one.
        hint: Option<Vec<LogId>>,
    },
    /// The follower has voted in a later term.
    HigherVote(Vote),
}

impl From<AppendError<TypeConfig>> for Rejection {
    fn from(error: AppendError<TypeConfig>) -> Self {
        match error {
            AppendError::Conflict { log_id, hint } => {
                Rejection::Conflict { log_id, hint: hint.map(|hint| hint.log_ids) }
            }
            AppendError::HigherVote(vote) => Rejection::HigherVote(vote),
        }
    }
}

impl From<Rejection> for AppendError<TypeConfig> {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Conflict { log_id, hint } => {
                AppendError::Conflict { log_id, hint: hint.map(ConflictHint::new) }
            }
            Rejection::HigherVote(vote) => AppendError::HigherVote(vote),
        }
    }
}

impl Message for Rpc {
    fn kind(&self) -> MessageKind {
        match self {
            Rpc::Ask { question: Question::Heartbeat(_), .. }
            | Rpc::Answer { answer: Answer::Heartbeat(_), .. } => MessageKind::Heartbeat,
            Rpc::Ask { question: Question::Snapshot { .. } | Question::Connect, .. }
            | Rpc::Answer { answer: Answer::Snapshot(_) | Answer::Connected, .. } => {
                MessageKind::StateTransfer
            }
            _ => MessageKind::Protocol,
        }
    }

    fn variant(&self) -> Option<&'static str> {
        Some(match self {
            Rpc::Append { .. } | Rpc::Ask { question: Question::Append(_), .. } => "AppendEntriesRequest",
            Rpc::Appended { .. } | Rpc::Answer { answer: Answer::Append(_), .. } => "AppendEntriesResponse",
            Rpc::Ask { question: Question::Vote(_) | Question::PreVote(_), .. } => "VoteRequest",
            Rpc::Answer { answer: Answer::Vote(_), .. } => "VoteResponse",
            _ => return None,
        })
    }

    fn describe(&self) -> Option<String> {
        Some(match self {
            Rpc::Append { request, .. } | Rpc::Ask { question: Question::Append(request), .. } => {
                format!("AppendEntriesRequest {request}")
            }
            Rpc::Ask { question: Question::Heartbeat(request), .. } => format!("Heartbeat {request}"),
            Rpc::Ask { question: Question::Vote(request), .. } => format!("VoteRequest {request}"),
            Rpc::Ask { question: Question::PreVote(request), .. } => format!("PreVoteRequest {request}"),
            Rpc::Ask { question: Question::Snapshot { vote, meta, .. }, .. } => {
                format!("Snapshot {vote} {meta}")
            }
            Rpc::Ask { question, .. } => format!("{question:?}"),
            Rpc::Appended { result: Ok(Some(matched)), .. } => {
                format!("AppendEntriesResponse up to {matched}")
            }
            Rpc::Appended { result, .. } => format!("AppendEntriesResponse {result:?}"),
            Rpc::Answer { answer: Answer::Vote(response), .. } => {
                let said = if response.vote_granted { "granted" } else { "refused" };
                format!("VoteResponse {said} {response}")
            }
            Rpc::Answer { answer, .. } => format!("{answer:?}"),
            Rpc::Broken { .. } => format!("{self:?}"),
        })
    }
}

impl Wire for Rpc {
    fn encode(&self, buffer: &mut Vec<u8>) {
        encode(self, buffer);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        decode("message of openraft", &bytes)
    }

    fn encoded_len(&self) -> usize {
        match self {
            Rpc::Append { stream, sequence, request } => {
                let AppendEntriesRequest { vote, prev_log_id, entries, leader_commit } = request;
                TAG_BYTES
                    + varint_len(*stream)
                    + varint_len(*sequence)
                    + vote_len(vote)
                    + option_len(prev_log_id.as_ref())
                    + entries_len(entries.len(), entries)
                    + option_len(leader_commit.as_ref())
            }
            other => serde_len(other),
        }
    }
}

/// The encoded size of an enum's tag, of a flag, and of an `Option`'s tag.
const TAG_BYTES: usize = 1;

/// Writes a value in postcard's encoding.
pub(crate) fn encode<T: Serialize>(value: &T, buffer: &mut Vec<u8>) {
    let written = postcard::to_io(value, buffer);
    assert!(written.is_ok(), "encoding a message into memory can't fail");
}

/// Decodes a value that must occupy all of `bytes`.
pub(crate) fn decode<'de, T: Deserialize<'de>>(what: &'static str, bytes: &'de [u8]) -> Result<T, WireError> {
    let malformed = |reason| WireError::Malformed { what, reason };
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(|error| malformed(error.to_string()))?;
    if rest.is_empty() { Ok(value) } else { Err(malformed(format!("{} bytes too many", rest.len()))) }
}

/// Returns the encoded size of a value, computed through serde.
pub(crate) fn serde_len<T: Serialize>(value: &T) -> usize {
    let counted = postcard::experimental::serialized_size(value);
    assert!(counted.is_ok(), "computing the encoded size can't fail");
    counted.unwrap_or(0)
}

/// Returns the encoded size of a list of entries.
pub(crate) fn entries_len<'a>(count: usize, entries: impl IntoIterator<Item = &'a Entry>) -> usize {
    varint_len(count as u64) + entries.into_iter().map(entry_len).sum::<usize>()
}

fn entry_len(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(proposal) => {
            let command = proposal.0.encoded().len();
            varint_len(command as u64) + command
        }
        EntryPayload::Membership(membership) => serde_len(membership),
    };
    log_id_len(&entry.log_id) + TAG_BYTES + payload
}

fn log_id_len(id: &LogId) -> usize {
    varint_len(id.leader_id.term) + varint_len(id.index)
}

fn option_len(id: Option<&LogId>) -> usize {
    TAG_BYTES + id.map_or(0, log_id_len)
}

fn vote_len(vote: &Vote) -> usize {
    // The library writes the node that was voted for as an optional value.
    varint_len(vote.leader_id.term) + TAG_BYTES + varint_len(vote.leader_id.voted_for) + TAG_BYTES
}

/// Returns the encoded size of an integer: seven bits per byte, and at least one byte.
fn varint_len(value: u64) -> usize {
    (u64::BITS - (value | 1).leading_zeros()).div_ceil(7) as usize
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use openraft::Membership;
    use protocol_core::CommandId;

    use super::*;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId { leader_id: openraft::vote::leader_id_std::CommittedLeaderId::new(term), index }
    }

    fn entries(from: u64, payload_bytes: &[usize]) -> Vec<Entry> {
        let members = Membership::from(BTreeMap::from([(0, ()), (1, ()), (300, ())]));
        let fixed = [EntryPayload::Blank, EntryPayload::Membership(members)];
        let commands = payload_bytes
            .iter()
            .map(|&bytes| EntryPayload::Normal(Proposal(Command::new(CommandId(from), &vec![7; bytes]))));
        let payloads = fixed.into_iter().chain(commands);
        payloads.zip(from..).map(|(payload, index)| Entry { log_id: log_id(from, index), payload }).collect()
    }

    /// Asserts that a message survives a round trip, and that `encoded_len` is correct.
    fn assert_round_trip(message: Rpc) {
        let mut buffer = Vec::new();
        message.encode(&mut buffer);
        assert_eq!(buffer.len(), message.encoded_len(), "{message:?}");
        let decoded = <Rpc>::decode(buffer.clone().into()).unwrap();
        assert_eq!(format!("{decoded:?}"), format!("{message:?}"));
        buffer.push(0);
        assert!(<Rpc>::decode(buffer.into()).is_err(), "a byte too many is an error");
    }

    #[test]
    fn messages_have_the_length_they_promise() {
        for shift in 0..=63 {
            let number = 1 << shift;
            let request = AppendEntriesRequest {
                vote: Vote::new_committed(number, number),
                prev_log_id: (shift % 2 == 0).then(|| log_id(number, number - 1)),
                entries: entries(number, &[0, 112, 119, 120, 20_000]),
                leader_commit: (shift % 3 == 0).then(|| log_id(number, number)),
            };
            assert_round_trip(Rpc::Append { stream: number, sequence: number - 1, request: request.clone() });
            assert_round_trip(Rpc::Ask { number, question: Question::Heartbeat(request) });
            assert_round_trip(Rpc::Appended {
                stream: number,
                sequence: 0,
                result: Ok(Some(log_id(3, number))),
            });
        }
        let hint = Some(ConflictHint::new(vec![log_id(1, 2), log_id(2, 4)]));
        for error in
            [AppendError::HigherVote(Vote::new(4, 2)), AppendError::Conflict { log_id: log_id(3, 7), hint }]
        {
            let rejection = Rejection::from(error.clone());
            assert_eq!(AppendError::from(rejection.clone()), error);
            assert_round_trip(Rpc::Appended { stream: 1, sequence: 9, result: Err(rejection) });
        }
        let snapshot = Question::Snapshot {
            vote: Vote::new_committed(1, 0),
            meta: SnapshotMeta { last_log_id: Some(log_id(1, 5)), ..SnapshotMeta::default() },
            state: Bytes::from(vec![1; 3000]),
        };
        assert_round_trip(Rpc::Ask { number: 1, question: snapshot });
    }

    #[test]
    fn messages_are_counted_as_what_they_are_for() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, 0),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let ask = |question| Rpc::Ask { number: 1, question }.kind();
        assert_eq!(ask(Question::Heartbeat(request.clone())), MessageKind::Heartbeat);
        assert_eq!(ask(Question::Append(request)), MessageKind::Protocol);
        let answer = Answer::Snapshot(SnapshotResponse::new(Vote::new(1, 0)));
        assert_eq!(Rpc::Answer { number: 1, answer }.kind(), MessageKind::StateTransfer);
    }
}
