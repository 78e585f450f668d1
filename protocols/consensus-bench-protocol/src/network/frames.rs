//! The wire format of a connection: the sender's id, followed by length-prefixed frames.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;

use futures::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

use super::codec::{Inboxes, Outbox};
use crate::replica::ReplicaId;

/// The maximum frame size, which fits the largest snapshot.
const MAX_FRAME_BYTES: usize = i32::MAX as usize;

/// Connects to a peer, and sends the id of the connecting replica.
pub(super) async fn connect(from: ReplicaId, to: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(to).await?;
    stream.set_nodelay(true)?;
    stream.write_u32(from.0).await?;
    Ok(stream)
}

/// Reads the id of the replica that has connected.
pub(super) async fn read_peer_id(stream: &mut TcpStream, replicas: usize) -> io::Result<ReplicaId> {
    stream.set_nodelay(true)?;
    let from = ReplicaId(stream.read_u32().await?);
    if from.index() >= replicas {
        return Err(io::Error::other(format!("an unknown process connected as replica {from}")));
    }
    Ok(from)
}

pub(super) async fn read_frames(
    stream: TcpStream,
    from: ReplicaId,
    to: ReplicaId,
    inboxes: &dyn Inboxes,
) -> io::Result<()> {
    let codec = LengthDelimitedCodec::builder().max_frame_length(MAX_FRAME_BYTES).new_codec();
    let mut frames = FramedRead::new(stream, codec);
    while let Some(frame) = frames.next().await {
        inboxes.deliver(from, to, frame?.freeze()).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Writes messages until the connection breaks or the outbox is closed.
pub(super) async fn write_frames(mut stream: impl AsyncWrite + Unpin, outbox: &mut dyn Outbox) {
    let mut buffer = Vec::new();
    while poll_fn(|context| outbox.poll_frames(context, &mut buffer)).await {
        // The peer is gone. It catches up on the missed messages when it returns.
        if stream.write_all(&buffer).await.is_err() {
            return;
        }
        buffer.clear();
    }
}
