//! A connection to an agent. Both sides send a header and usually a body, as unframed MessagePack.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use protocol_core::Command;
use rmpv::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Mutex;

/// A connection that handles one request at a time.
pub(crate) struct Agent {
    rpc: Mutex<RpcStream>,
    is_open: AtomicBool,
}

struct RpcStream {
    stream: TcpStream,
    /// The bytes that have been read but not yet decoded.
    buffer: Vec<u8>,
    sequence: u64,
}

impl Agent {
    pub(crate) async fn connect(address: &str) -> io::Result<Agent> {
        Ok(Agent { rpc: Mutex::new(RpcStream::open(address).await?), is_open: AtomicBool::new(true) })
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Relaxed)
    }

    /// Sends a request, and returns the body of the response if it has one.
    pub(crate) async fn request(&self, what: &str, body: Option<Value>) -> io::Result<Value> {
        let mut rpc = self.rpc.lock().await;
        let has_answer = what == "members";
        // Mark the connection as closed meanwhile, because a cancelled request would leave its response to the next
        // one.
        self.is_open.store(false, Relaxed);
        let answer = rpc.request(what, body, has_answer).await?;
        self.is_open.store(true, Relaxed);
        Ok(answer)
    }
}

/// Calls `take` with every user event until the agent exits.
pub(crate) async fn watch(address: &str, mut take: impl FnMut(Command)) -> io::Result<()> {
    let mut rpc = RpcStream::open(address).await?;
    rpc.request("stream", Some(Value::Map(vec![("Type".into(), "user".into())])), false).await?;
    loop {
        rpc.read_value().await?;
        let event = rpc.read_value().await?;
        let payload = field(&event, "Payload").and_then(Value::as_slice).unwrap_or_default();
        take(Command::from_encoded(payload.to_vec().into()).map_err(io::Error::other)?);
    }
}

/// Returns a field of a map.
pub(crate) fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    map.as_map()?.iter().find(|(key, _)| key.as_str() == Some(name)).map(|(_, value)| value)
}

impl RpcStream {
    async fn open(address: &str) -> io::Result<RpcStream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut rpc = RpcStream { stream, buffer: Vec::new(), sequence: 0 };
        rpc.request("handshake", Some(Value::Map(vec![("Version".into(), 1.into())])), false).await?;
        Ok(rpc)
    }

    async fn request(&mut self, what: &str, body: Option<Value>, has_answer: bool) -> io::Result<Value> {
        self.sequence += 1;
        let head = Value::Map(vec![("Command".into(), what.into()), ("Seq".into(), self.sequence.into())]);
        let mut message = Vec::new();
        for value in [Some(head), body].iter().flatten() {
            rmpv::encode::write_value(&mut message, value).map_err(io::Error::other)?;
        }
        self.stream.write_all(&message).await?;
        let head = self.read_value().await?;
        match field(&head, "Error").and_then(Value::as_str) {
            None | Some("") if has_answer => self.read_value().await,
            None | Some("") => Ok(Value::Nil),
            Some(error) => Err(io::Error::other(error.to_string())),
        }
    }

    /// Reads the next value, which may arrive in several pieces.
    async fn read_value(&mut self) -> io::Result<Value> {
        loop {
            let mut rest = &self.buffer[..];
            match rmpv::decode::read_value(&mut rest) {
                Ok(value) => {
                    let read = self.buffer.len() - rest.len();
                    self.buffer.drain(..read);
                    return Ok(value);
                }
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                Err(error) => return Err(io::Error::other(error)),
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}
