//! The client of the line protocol. Every line begins with a request number, so that requests can be pipelined.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use protocol_core::{Command, Operation, ReplicaId, Slot, locked};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;

use crate::service::{Client, Failure, Status};

/// The maximum length of a line from the server.
const MAX_LINE_BYTES: u64 = 256 << 20;
/// The maximum number of characters of a line that an error quotes.
const MAX_QUOTED_CHARS: usize = 80;

/// The requests that wait for answers.
#[derive(Default)]
struct Pending {
    sent: u64,
    by_number: BTreeMap<u64, UnboundedSender<String>>,
    /// The reason why the connection ended.
    closed: Option<String>,
}

struct Connection {
    nodes: usize,
    pending: Arc<Mutex<Pending>>,
    requests: UnboundedSender<String>,
    task: JoinHandle<()>,
}

/// The lines that answer one request, without their number.
struct Answers<'a> {
    number: u64,
    lines: UnboundedReceiver<String>,
    pending: &'a Mutex<Pending>,
}

/// Returns a client for a cluster of `nodes` servers. The client's task runs on the current runtime.
pub fn client(stream: TcpStream, nodes: usize) -> Box<dyn Client> {
    let (reader, writer) = stream.into_split();
    Box::new(Connection::new(reader, writer, nodes))
}

impl Connection {
    fn new(
        reader: impl AsyncRead + Unpin + Send + 'static,
        writer: impl AsyncWrite + Unpin + Send + 'static,
        nodes: usize,
    ) -> Connection {
        let pending = Arc::<Mutex<Pending>>::default();
        let (requests, queued) = unbounded_channel();
        let shared = pending.clone();
        let task = tokio::spawn(async move {
            let why = tokio::select! {
                why = receive(reader, &shared) => why,
                why = send(writer, queued) => why,
            };
            let mut pending = locked(&shared);
            pending.closed = Some(why);
            pending.by_number.clear();
        });
        Connection { nodes, pending, requests, task }
    }

    fn send_request(&self, request: &str) -> Result<Answers<'_>, Failure> {
        let mut pending = locked(&self.pending);
        if let Some(why) = &pending.closed {
            return Err(Failure::Refused(why.clone()));
        }
        pending.sent += 1;
        let number = pending.sent;
        let (sender, lines) = unbounded_channel();
        pending.by_number.insert(number, sender);
        // If the task has just ended, it fails all pending requests.
        self.requests.send(format!("{number} {request}\n")).ok();
        Ok(Answers { number, lines, pending: &self.pending })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Answers<'_> {
    /// Returns the next line, or an error if that line reports a failure.
    async fn next(&mut self) -> Result<String, Failure> {
        let closed = || Failure::Unknown(locked(self.pending).closed.clone().unwrap_or_default());
        let line = self.lines.recv().await.ok_or_else(closed)?;
        match line.split_once(' ').unwrap_or((&line, "")) {
            ("refused", why) => Err(Failure::Refused(sanitize(why))),
            ("unknown", why) => Err(Failure::Unknown(sanitize(why))),
            _ => Ok(line),
        }
    }
}

impl Drop for Answers<'_> {
    fn drop(&mut self) {
        locked(self.pending).by_number.remove(&self.number);
    }
}

#[async_trait]
impl Client for Connection {
    fn is_open(&self) -> bool {
        locked(&self.pending).closed.is_none()
    }

    /// Appends the command whatever the operation is, because a manifest always describes a log.
    async fn call(&self, _: Operation, command: Command) -> Result<u64, Failure> {
        let line = self
            .send_request(&format!("append {}", BASE64_STANDARD.encode(command.encoded())))?
            .next()
            .await?;
        if line == "ok" { Ok(0) } else { Err(unexpected_answer(&line, "`ok`")) }
    }

    async fn status(&self) -> Result<Status, Failure> {
        let line = self.send_request("status")?.next().await?;
        let status = || {
            let ["ok", leader, term, held] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
            let leader = match leader {
                "-" => None,
                id => Some(id.parse().map(ReplicaId).ok().filter(|id| id.index() < self.nodes)?),
            };
            Some(Status { leader, term: term.parse().ok()?, held: held.parse().ok()? })
        };
        status().ok_or_else(|| unexpected_answer(&line, "`ok LEADER TERM COMMANDS`"))
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Command) + Send)) -> Result<(), Failure> {
        let mut answers = self.send_request("read_back")?;
        loop {
            let line = answers.next().await?;
            if line == "ok" {
                return Ok(());
            }
            let entry = || {
                let (slot, command) = line.strip_prefix("entry ")?.split_once(' ')?;
                Some((
                    Slot(slot.parse().ok()?),
                    Command::from_encoded(BASE64_STANDARD.decode(command).ok()?.into()).ok()?,
                ))
            };
            let (slot, command) =
                entry().ok_or_else(|| unexpected_answer(&line, "`entry SLOT BASE64` or `ok`"))?;
            take(slot, command);
        }
    }
}

/// Passes lines to their requests until the connection ends, and returns why it ended.
async fn receive(reader: impl AsyncRead + Unpin, pending: &Mutex<Pending>) -> String {
    let mut reader = BufReader::new(reader);
    let mut line = String::new();
    loop {
        line.clear();
        match (&mut reader).take(MAX_LINE_BYTES).read_line(&mut line).await {
            Ok(_) if line.ends_with('\n') => {}
            Ok(count) if count as u64 == MAX_LINE_BYTES => {
                return "the server sent a line above 256 MiB".into();
            }
            Ok(_) => return "the server closed the connection".into(),
            Err(error) => return error.to_string(),
        }
        let parts = line.trim_end().split_once(' ');
        let Some((Ok(number), answer)) = parts.map(|(number, answer)| (number.parse(), answer)) else {
            return unexpected_answer(&line, "a line that begins with the number of its request")
                .why()
                .into();
        };
        // A request that has timed out is no longer in the map.
        if let Some(request) = locked(pending).by_number.get(&number) {
            request.send(answer.into()).ok();
        }
    }
}

/// Writes requests until the connection ends, and returns why it ended. Queued requests are batched into one write.
async fn send(mut writer: impl AsyncWrite + Unpin, mut queued: UnboundedReceiver<String>) -> String {
    let mut requests = Vec::new();
    while queued.recv_many(&mut requests, 1_024).await > 0 {
        if let Err(error) = writer.write_all(requests.drain(..).collect::<String>().as_bytes()).await {
            return error.to_string();
        }
    }
    "the connection was dropped".into()
}

fn unexpected_answer(line: &str, expected: &str) -> Failure {
    Failure::Unknown(format!("the server answered \"{}\" instead of {expected}", sanitize(line.trim_end())))
}

fn sanitize(text: &str) -> String {
    text.chars().take(MAX_QUOTED_CHARS).map(|letter| if letter.is_control() { '?' } else { letter }).collect()
}

#[cfg(test)]
mod tests {
    use protocol_core::CommandId;

    use super::*;

    /// Returns a connection to a server that reads `requests` requests, writes `answers` and closes.
    fn connect_to_mock(requests: usize, answers: &'static str) -> Connection {
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        tokio::spawn(async move {
            let mut theirs = BufReader::new(theirs);
            for _ in 0..requests {
                theirs.read_line(&mut String::new()).await.unwrap();
            }
            theirs.write_all(answers.as_bytes()).await.unwrap();
        });
        let (reader, writer) = tokio::io::split(ours);
        Connection::new(reader, writer, 3)
    }

    #[tokio::test]
    async fn answers_match_out_of_order_and_lost_ones_are_unknown() {
        let connection =
            connect_to_mock(4, "3 unknown leadership lost\r\n9 ok\n2 refused not the leader\n1 ok\n");
        let append = || connection.call(Operation::Append, Command::new(CommandId(0), b"x"));
        let (first, second, third, lost) = tokio::join!(biased; append(), append(), append(), append());
        assert_eq!(first, Ok(0));
        assert_eq!(second, Err(Failure::Refused("not the leader".into())));
        assert_eq!(third, Err(Failure::Unknown("leadership lost".into())));
        assert_eq!(lost, Err(Failure::Unknown("the server closed the connection".into())));
        assert!(!connection.is_open() && matches!(append().await, Err(Failure::Refused(_))));
    }

    #[tokio::test]
    async fn status_is_parsed_and_malformed_status_is_reported() {
        let status = |answer| async move { connect_to_mock(1, answer).status().await };
        assert_eq!(status("1 ok 2 7 9\n").await, Ok(Status { leader: Some(ReplicaId(2)), term: 7, held: 9 }));
        assert_eq!(status("1 ok - 0 0\n").await, Ok(Status::default()));
        for answer in ["1 ok 3 7 9\n", "1 ok\n", "HTTP/1.1 400\n"] {
            let failure = status(answer).await.unwrap_err();
            assert!(failure.why().starts_with("the server answered \""), "{failure:?}");
        }
    }

    #[tokio::test]
    async fn entries_are_read_back_until_ok() {
        let mut found = Vec::new();
        let mut take = |slot: Slot, command: Command| found.push((slot.0, command.id().0));
        connect_to_mock(1, "1 entry 4 BwAAAAAAAAA=\n1 ok\n").read_back(&mut take).await.unwrap();
        assert!(connect_to_mock(1, "1 entry 5 Bw==\n1 ok\n").read_back(&mut take).await.is_err());
        assert_eq!(found, [(4, 7)]);
    }
}
