//! The wire format between the coordinator and a replica's process: frames of `u32 length ++ kind ++ content`. Commands
//! and their answers are frequent, so they have a binary encoding. All other messages are JSON.

use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use protocol_core::{
    AppliedLog, Change, ClientRule, Command, CommandId, Committed, DiskFault, DiskSeen, Fault, Phases,
    ReplicaId, ReplicaStatus, Slot, Standing, SubmitError,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc::UnboundedReceiver;

/// The maximum number of messages per write.
const MAX_MESSAGES_PER_WRITE: usize = 256;
const KIND_BINARY: u8 = 0;
const KIND_JSON: u8 = 1;

/// A message to a replica.
#[derive(Debug)]
pub(super) enum Order {
    /// A client's command, with its timeout.
    Submit { command: Command, timeout: Duration, watches: bool },
    /// A task, which the replica answers with a report.
    Task(Task),
}

/// A control request to a replica. The replica answers each task with one report, in the order of the tasks.
#[derive(Debug, Serialize, Deserialize)]
pub enum Task {
    /// See `Cluster::inject`.
    Inject(Fault),
    /// See `Cluster::break_disk`.
    BreakDisk(ReplicaId, DiskFault),
    /// See `Cluster::set_live`.
    SetLive {
        /// The tunable.
        name: String,
        /// Its new value.
        value: f64,
    },
    /// See `Cluster::change`.
    Change(ReplicaId, Change),
    /// See `Cluster::audit`.
    Audit,
}

/// A message from a replica.
#[derive(Debug)]
pub(super) enum Answer {
    /// The outcome of a command.
    Command(CommandId, Result<Committed, SubmitError>),
    Report(Report),
}

/// A message from a replica that is not the answer to a command.
#[derive(Debug, Serialize, Deserialize)]
pub enum Report {
    /// The replica's state, sent whenever it has changed.
    State(Box<State>),
    /// The outcome of a task.
    Done(Result<(), String>),
    /// The replica's applied log, or `None` for a Byzantine replica.
    Audited(Option<Box<AppliedLog>>),
}

/// The state that a replica reports about itself and its cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// The leader that the replica knows of.
    pub leader: Option<ReplicaId>,
    /// The replica's term or view.
    pub view: u64,
    /// The replica's own status, which only the coordinator receives.
    pub status: ReplicaStatus,
    /// The faults that the replica's disk has encountered.
    pub disk: DiskSeen,
    /// The replica's membership and compactions.
    pub standing: Standing,
    /// The rule by which clients choose a replica.
    pub clients: ClientRule,
}

/// A message that can be encoded as a frame.
pub(super) trait Framed: Sized {
    fn encode(&self, buffer: &mut Vec<u8>) -> io::Result<()>;
    fn decode(frame: Bytes) -> io::Result<Self>;
}

impl Framed for Order {
    fn encode(&self, buffer: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Order::Submit { command, timeout, watches } => {
                buffer.put_u8(KIND_BINARY);
                buffer.put_u64_le(u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX));
                buffer.put_u8(u8::from(*watches));
                buffer.extend_from_slice(command.encoded());
                Ok(())
            }
            Order::Task(task) => encode_json(task, buffer),
        }
    }

    fn decode(mut frame: Bytes) -> io::Result<Self> {
        if frame.try_get_u8()? != KIND_BINARY {
            return Ok(Order::Task(decode_json(&frame)?));
        }
        let timeout = Duration::from_nanos(frame.try_get_u64_le()?);
        let watches = frame.try_get_u8()? != 0;
        let command = Command::from_encoded(frame).map_err(io::Error::other)?;
        Ok(Order::Submit { command, timeout, watches })
    }
}

impl Framed for Answer {
    fn encode(&self, buffer: &mut Vec<u8>) -> io::Result<()> {
        let (id, outcome) = match self {
            Answer::Command(id, outcome) => (id, outcome),
            Answer::Report(report) => return encode_json(report, buffer),
        };
        buffer.put_u8(KIND_BINARY);
        buffer.put_u64_le(id.0);
        match *outcome {
            Ok(Committed { slot, output, phases }) => {
                buffer.put_u8(0);
                let Phases { submission_ns, replication_ns, quorum_wait_ns, application_ns, fsync_ns } =
                    phases;
                let times = [submission_ns, replication_ns, quorum_wait_ns, application_ns, fsync_ns];
                [slot.0, output].iter().chain(&times).for_each(|&number| buffer.put_u64_le(number));
            }
            Err(SubmitError::Redirected { leader }) => {
                buffer.put_u8(1);
                buffer.put_u32_le(leader.map_or(u32::MAX, |leader| leader.0));
            }
            Err(SubmitError::Unavailable) => buffer.put_u8(2),
            Err(SubmitError::Lost) => buffer.put_u8(3),
            Err(SubmitError::TimedOut) => buffer.put_u8(4),
            Err(SubmitError::Unsupported(_)) => buffer.put_u8(5),
        }
        Ok(())
    }

    fn decode(mut frame: Bytes) -> io::Result<Self> {
        if frame.try_get_u8()? != KIND_BINARY {
            return Ok(Answer::Report(decode_json(&frame)?));
        }
        let id = CommandId(frame.try_get_u64_le()?);
        let outcome = match frame.try_get_u8()? {
            0 => {
                let mut number = || frame.try_get_u64_le();
                let slot = Slot(number()?);
                let output = number()?;
                let phases = Phases {
                    submission_ns: number()?,
                    replication_ns: number()?,
                    quorum_wait_ns: number()?,
                    application_ns: number()?,
                    fsync_ns: number()?,
                };
                Ok(Committed { slot, output, phases })
            }
            1 => {
                let leader = frame.try_get_u32_le()?;
                Err(SubmitError::Redirected { leader: (leader != u32::MAX).then_some(ReplicaId(leader)) })
            }
            2 => Err(SubmitError::Unavailable),
            3 => Err(SubmitError::Lost),
            4 => Err(SubmitError::TimedOut),
            _ => Err(SubmitError::Unsupported("the protocol has no such operation")),
        };
        Ok(Answer::Command(id, outcome))
    }
}

fn encode_json(message: &impl Serialize, buffer: &mut Vec<u8>) -> io::Result<()> {
    buffer.put_u8(KIND_JSON);
    Ok(serde_json::to_writer(buffer, message)?)
}

fn decode_json<T: DeserializeOwned>(text: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(text)?)
}

/// Writes messages until the connection fails or the channel is closed.
pub(super) async fn write<M: Framed>(
    mut connection: impl AsyncWrite + Unpin,
    mut messages: UnboundedReceiver<M>,
) -> io::Result<()> {
    let mut batch = Vec::with_capacity(MAX_MESSAGES_PER_WRITE);
    let mut buffer = Vec::new();
    while messages.recv_many(&mut batch, MAX_MESSAGES_PER_WRITE).await > 0 {
        for message in batch.drain(..) {
            let start = buffer.len();
            buffer.put_u32(0);
            message.encode(&mut buffer)?;
            let length = u32::try_from(buffer.len() - start - 4).map_err(io::Error::other)?;
            buffer[start..start + 4].copy_from_slice(&length.to_be_bytes());
        }
        connection.write_all(&buffer).await?;
        buffer.clear();
    }
    Ok(())
}

/// Reads the next message.
pub(super) async fn read<M: Framed>(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<M> {
    let mut frame = vec![0; connection.read_u32().await? as usize];
    connection.read_exact(&mut frame).await?;
    M::decode(frame.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip<M: Framed>(message: &M) -> M {
        let mut buffer = Vec::new();
        message.encode(&mut buffer).unwrap();
        M::decode(buffer.into()).unwrap()
    }

    #[test]
    fn messages_round_trip() {
        let command = Command::new(CommandId(7), b"payload");
        let orders = [
            Order::Submit { command, timeout: Duration::from_millis(3), watches: true },
            Order::Task(Task::Inject(Fault::Cut { from: ReplicaId(0), to: ReplicaId(2) })),
        ];
        for order in &orders {
            assert_eq!(format!("{:?}", round_trip(order)), format!("{order:?}"));
        }
        let phases =
            Phases { submission_ns: 1, replication_ns: 2, quorum_wait_ns: 3, application_ns: 4, fsync_ns: 5 };
        let outcomes = [
            Ok(Committed { slot: Slot(1), output: 2, phases }),
            Err(SubmitError::Redirected { leader: None }),
            Err(SubmitError::Redirected { leader: Some(ReplicaId(1)) }),
            Err(SubmitError::Unavailable),
            Err(SubmitError::Lost),
            Err(SubmitError::TimedOut),
        ];
        for outcome in outcomes {
            let answer = Answer::Command(CommandId(9), outcome);
            assert_eq!(format!("{:?}", round_trip(&answer)), format!("{answer:?}"));
        }
        let mut log = AppliedLog::default();
        for id in 0..70 {
            log.apply(Slot(id), &Command::new(CommandId(id), b""));
        }
        log.violate("something".into());
        match round_trip(&Answer::Report(Report::Audited(Some(Box::new(log.clone()))))) {
            Answer::Report(Report::Audited(Some(read))) => assert_eq!(*read, log),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn truncated_message_is_an_error() {
        let mut buffer = Vec::new();
        Answer::Command(CommandId(9), Err(SubmitError::Lost)).encode(&mut buffer).unwrap();
        for length in 0..buffer.len() {
            assert!(Answer::decode(Bytes::copy_from_slice(&buffer[..length])).is_err());
        }
    }
}
