//! A wrapper of standard input that detects when the assistant disconnects.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf, Stdin};
use tokio::sync::watch::{Receiver, Sender, channel};

/// Standard input, which carries the assistant's messages.
pub(crate) struct Input {
    stdin: Stdin,
    is_disconnected: Sender<bool>,
}

impl Input {
    /// Returns the input, and a receiver whose value becomes `true` at end of file.
    pub(crate) fn new() -> (Self, Receiver<bool>) {
        let (is_disconnected, disconnected) = channel(false);
        (Input { stdin: tokio::io::stdin(), is_disconnected }, disconnected)
    }
}

impl AsyncRead for Input {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.stdin).poll_read(context, buffer));
        if buffer.filled().len() == before && buffer.remaining() > 0 {
            self.is_disconnected.send_replace(true);
        }
        Poll::Ready(read)
    }
}
