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

    /// Sends a request, and returns the body of the response if it has one. An error of the kind `NotConnected` means
    /// that nothing was sent.
    pub(crate) async fn request(&self, what: &str, body: Option<Value>) -> io::Result<Value> {
        let mut rpc = self.rpc.lock().await;
        if !self.is_open() {
            return Err(io::Error::new(io::ErrorKind::NotConnected, "the connection to the agent is closed"));
        }
        let mut exchange = Exchange { agent: self, is_complete: false };
        let answer = rpc.request(what, body, what == "members").await;
        exchange.is_complete = answer.is_ok();
        answer
    }
}

/// A request in progress. If it fails or is cancelled, it closes the connection, because the next request would get its
/// response.
struct Exchange<'a> {
    agent: &'a Agent,
    is_complete: bool,
}

impl Drop for Exchange<'_> {
    fn drop(&mut self) {
        self.agent.is_open.store(self.is_complete, Relaxed);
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

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_busy_connection_is_open_until_its_request_is_cancelled() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        let rpc = Mutex::new(RpcStream { stream, buffer: Vec::new(), sequence: 0 });
        let agent = Agent { rpc, is_open: AtomicBool::new(true) };
        let mut request = Box::pin(agent.request("event", None));
        tokio::select! {
            _ = &mut request => panic!("nothing was answered"),
            _ = server.read_u8() => assert!(agent.is_open()),
        }
        drop(request);
        assert!(!agent.is_open());
        assert_eq!(agent.request("event", None).await.unwrap_err().kind(), io::ErrorKind::NotConnected);
    }
}
