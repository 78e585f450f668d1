//! Copies the bytes of one connection in one direction.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::link::Link;

/// The maximum number of bytes per read.
const CHUNK: usize = 64 << 10;
/// The maximum number of chunks in flight. A real sender also stops when its window is full.
const UNDER_WAY: usize = 4_096;

/// A text replacement in the first bytes of a connection.
pub(super) struct Greeting {
    old: String,
    new: String,
}

impl Greeting {
    pub(super) fn new((old, new): (String, String)) -> Self {
        Greeting { old, new }
    }

    fn change(self, bytes: &mut [u8]) {
        let length = self.old.len();
        if length == 0 || length != self.new.len() {
            return;
        }
        if let Some(at) = bytes.windows(length).position(|found| found == self.old.as_bytes()) {
            bytes[at..at + length].copy_from_slice(self.new.as_bytes());
        }
    }
}

/// Copies until one side closes. Bytes that the link delays wait in a queue, and so does the end of the stream.
pub(super) async fn pump(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    link: Arc<Link>,
    mut greeting: Option<Greeting>,
) {
    let mut buffer = vec![0; CHUNK];
    let mut under_way: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut open = true;
    while open || !under_way.is_empty() {
        let due = under_way.front().map(|(due, _)| *due);
        tokio::select! {
            biased;
            () = arrived(&link, due) => {
                let Some((_, bytes)) = under_way.pop_front() else { continue };
                if bytes.is_empty() || to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
            read = from.read(&mut buffer), if open && under_way.len() < UNDER_WAY => {
                let length = read.unwrap_or(0);
                let bytes = &mut buffer[..length];
                open = length > 0;
                link.count(length);
                if let Some(greeting) = greeting.take() {
                    greeting.change(bytes);
                }
                if !under_way.is_empty() || !link.passes_at_once() {
                    under_way.push_back((link.arrival(length), bytes.to_vec()));
                } else if !open || to.write_all(bytes).await.is_err() {
                    return;
                }
            }
        }
    }
}

async fn arrived(link: &Link, due: Option<Instant>) {
    let Some(due) = due else { return std::future::pending().await };
    tokio::time::sleep_until(due.into()).await;
    link.until_whole().await;
}
