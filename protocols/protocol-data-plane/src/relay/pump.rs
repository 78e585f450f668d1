//! Copies the bytes of one connection in one direction.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::link::Link;

/// The maximum number of bytes per read.
const MAX_READ_BYTES: usize = 64 << 10;
/// The maximum number of chunks in flight. A real sender also stops when its window is full.
const MAX_CHUNKS_IN_FLIGHT: usize = 4_096;

/// A text replacement in the first bytes of a connection.
pub(super) struct GreetingRewrite {
    old: String,
    new: String,
}

impl GreetingRewrite {
    pub(super) fn new((old, new): (String, String)) -> Self {
        GreetingRewrite { old, new }
    }

    fn apply(self, bytes: &mut [u8]) {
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
    mut greeting: Option<GreetingRewrite>,
) {
    let mut buffer = vec![0; MAX_READ_BYTES];
    let mut in_flight: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut open = true;
    while open || !in_flight.is_empty() {
        let due = in_flight.front().map(|(due, _)| *due);
        tokio::select! {
            biased;
            () = wait_for_arrival(&link, due) => {
                let Some((_, bytes)) = in_flight.pop_front() else { continue };
                if bytes.is_empty() || to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
            read = from.read(&mut buffer), if open && in_flight.len() < MAX_CHUNKS_IN_FLIGHT => {
                let length = read.unwrap_or(0);
                let bytes = &mut buffer[..length];
                open = length > 0;
                link.count_bytes(length);
                if let Some(greeting) = greeting.take() {
                    greeting.apply(bytes);
                }
                if !in_flight.is_empty() || !link.is_passthrough() {
                    in_flight.push_back((link.arrival_time(length), bytes.to_vec()));
                } else if !open || to.write_all(bytes).await.is_err() {
                    return;
                }
            }
        }
    }
}

async fn wait_for_arrival(link: &Link, due: Option<Instant>) {
    let Some(due) = due else { return std::future::pending().await };
    tokio::time::sleep_until(due.into()).await;
    link.until_whole().await;
}
