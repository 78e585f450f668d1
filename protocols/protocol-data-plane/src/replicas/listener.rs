//! Accepts the clients of a replica that know its password.

use std::io;
use std::time::Duration;

use protocol_core::patient;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The time within which a new connection must send the password.
const PASSWORD_TIMEOUT: Duration = Duration::from_secs(10);

/// A listener that reads passwords concurrently, so that a silent connection delays no other.
pub(super) struct ClientListener {
    listener: TcpListener,
    password: u64,
    checks: JoinSet<Option<TcpStream>>,
}

impl ClientListener {
    pub(super) fn new(listener: std::net::TcpListener, password: u64) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        Ok(ClientListener { listener: TcpListener::from_std(listener)?, password, checks: JoinSet::new() })
    }

    /// Returns the next connection that has sent the correct password.
    pub(super) async fn accept(&mut self) -> io::Result<TcpStream> {
        loop {
            tokio::select! {
                accepted = self.listener.accept() => {
                    self.checks.spawn(check_password(accepted?.0, self.password));
                }
                Some(checked) = self.checks.join_next() => {
                    if let Ok(Some(stream)) = checked {
                        return Ok(stream);
                    }
                }
            }
        }
    }
}

async fn check_password(mut stream: TcpStream, password: u64) -> Option<TcpStream> {
    stream.set_nodelay(true).ok()?;
    let said = tokio::time::timeout(patient(PASSWORD_TIMEOUT), stream.read_u64()).await.ok()?.ok()?;
    (said == password).then_some(stream)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn silent_and_wrong_connections_do_not_keep_a_client_out() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let mut listener = ClientListener::new(listener, 7).unwrap();
        let connect = || async { TcpStream::connect(address).await.unwrap() };
        let silent = connect().await;
        let mut wrong = connect().await;
        let mut right = connect().await;
        wrong.write_u64(8).await.unwrap();
        right.write_u64(7).await.unwrap();
        let accepted = tokio::time::timeout(patient(PASSWORD_TIMEOUT), listener.accept()).await;
        assert_eq!(accepted.unwrap().unwrap().peer_addr().unwrap(), right.local_addr().unwrap());
        drop(silent);
    }
}
