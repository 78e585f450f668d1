//! What passes between the coordinator and the process of a replica: frames of `u32 length ++ kind ++ content`.
//! Commands and answers are many, and have an encoding of their own; all else is JSON.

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

/// Messages written at once, at most.
const AT_ONCE: usize = 256;
const OFTEN: u8 = 0;
const JSON: u8 = 1;

/// To a replica.
#[derive(Debug)]
pub(super) enum Order {
    /// A client's command, with the time that it may take.
    Submit { command: Command, patience: Duration, watches: bool },
    /// Something that has a report of its own.
    Task(Task),
}

/// Each is answered by one report, in this order.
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

/// From a replica.
#[derive(Debug)]
pub(super) enum Answer {
    /// What became of a command.
    Command(CommandId, Result<Committed, SubmitError>),
    Report(Report),
}

/// A message of a replica that is not the answer to a command.
#[derive(Debug, Serialize, Deserialize)]
pub enum Report {
    /// Whenever it has changed.
    State(Box<State>),
    /// What became of a task.
    Done(Result<(), String>),
    /// None of a Byzantine replica.
    Audited(Option<Box<AppliedLog>>),
}

/// What a replica says of itself and its cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// The leader that it knows.
    pub leader: Option<ReplicaId>,
    /// Its term or view.
    pub view: u64,
    /// Its own status; only the coordinator gets it.
    pub status: ReplicaStatus,
    /// The faults that its disk has met.
    pub disk: DiskSeen,
    /// Its membership and compactions.
    pub standing: Standing,
    /// Whom clients are to ask.
    pub clients: ClientRule,
}

/// A message with its encoding.
pub(super) trait Framed: Sized {
    fn encode(&self, buffer: &mut Vec<u8>) -> io::Result<()>;
    fn decode(frame: Bytes) -> io::Result<Self>;
}

impl Framed for Order {
    fn encode(&self, buffer: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Order::Submit { command, patience, watches } => {
                buffer.put_u8(OFTEN);
                buffer.put_u64_le(u64::try_from(patience.as_nanos()).unwrap_or(u64::MAX));
                buffer.put_u8(u8::from(*watches));
                buffer.extend_from_slice(command.encoded());
                Ok(())
            }
            Order::Task(task) => encode_json(task, buffer),
        }
    }

    fn decode(mut frame: Bytes) -> io::Result<Self> {
        if frame.try_get_u8()? != OFTEN {
            return Ok(Order::Task(decode_json(&frame)?));
        }
        let (patience, watches) = (Duration::from_nanos(frame.try_get_u64_le()?), frame.try_get_u8()? != 0);
        let command = Command::from_encoded(frame).map_err(io::Error::other)?;
        Ok(Order::Submit { command, patience, watches })
    }
}

impl Framed for Answer {
    fn encode(&self, buffer: &mut Vec<u8>) -> io::Result<()> {
        let (id, outcome) = match self {
            Answer::Command(id, outcome) => (id, outcome),
            Answer::Report(report) => return encode_json(report, buffer),
        };
        buffer.put_u8(OFTEN);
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
        if frame.try_get_u8()? != OFTEN {
            return Ok(Answer::Report(decode_json(&frame)?));
        }
        let id = CommandId(frame.try_get_u64_le()?);
        let outcome = match frame.try_get_u8()? {
            0 => {
                let mut number = || frame.try_get_u64_le();
                let (slot, output) = (Slot(number()?), number()?);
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
    buffer.put_u8(JSON);
    Ok(serde_json::to_writer(buffer, message)?)
}

fn decode_json<T: DeserializeOwned>(text: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(text)?)
}

/// Writes messages until the connection breaks, or no more can come.
pub(super) async fn write<M: Framed>(
    mut connection: impl AsyncWrite + Unpin,
    mut messages: UnboundedReceiver<M>,
) -> io::Result<()> {
    let (mut batch, mut buffer) = (Vec::with_capacity(AT_ONCE), Vec::new());
    while messages.recv_many(&mut batch, AT_ONCE).await > 0 {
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

/// The next message.
pub(super) async fn read<M: Framed>(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<M> {
    let mut frame = vec![0; connection.read_u32().await? as usize];
    connection.read_exact(&mut frame).await?;
    M::decode(frame.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn again<M: Framed>(message: &M) -> M {
        let mut buffer = Vec::new();
        message.encode(&mut buffer).unwrap();
        M::decode(buffer.into()).unwrap()
    }

    #[test]
    fn messages_are_read_as_they_were_written() {
        let command = Command::new(CommandId(7), b"payload");
        let orders = [
            Order::Submit { command, patience: Duration::from_millis(3), watches: true },
            Order::Task(Task::Inject(Fault::Cut { from: ReplicaId(0), to: ReplicaId(2) })),
        ];
        for order in &orders {
            assert_eq!(format!("{:?}", again(order)), format!("{order:?}"));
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
            assert_eq!(format!("{:?}", again(&answer)), format!("{answer:?}"));
        }
        let mut log = AppliedLog::default();
        for id in 0..70 {
            log.apply(Slot(id), &Command::new(CommandId(id), b""));
        }
        log.violate("something".into());
        match again(&Answer::Report(Report::Audited(Some(Box::new(log.clone()))))) {
            Answer::Report(Report::Audited(Some(read))) => assert_eq!(*read, log),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn half_a_message_is_an_error() {
        let mut buffer = Vec::new();
        Answer::Command(CommandId(9), Err(SubmitError::Lost)).encode(&mut buffer).unwrap();
        for length in 0..buffer.len() {
            assert!(Answer::decode(Bytes::copy_from_slice(&buffer[..length])).is_err());
        }
    }
}
