//! Messages on a connection: who connects, and frames with their length before them.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;

use futures::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

use super::codec::{Inboxes, Outbox};
use crate::replica::ReplicaId;

/// Room for the largest snapshot.
const LARGEST_FRAME: usize = i32::MAX as usize;

/// Connects, and says who does.
pub(super) async fn connect(from: ReplicaId, to: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(to).await?;
    stream.set_nodelay(true)?;
    stream.write_u32(from.0).await?;
    Ok(stream)
}

/// Who connected.
pub(super) async fn greeted(stream: &mut TcpStream, replicas: usize) -> io::Result<ReplicaId> {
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
    let codec = LengthDelimitedCodec::builder().max_frame_length(LARGEST_FRAME).new_codec();
    let mut frames = FramedRead::new(stream, codec);
    while let Some(frame) = frames.next().await {
        inboxes.deliver(from, to, frame?.freeze()).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Writes messages until the connection breaks, or no more can come.
pub(super) async fn write(mut stream: impl AsyncWrite + Unpin, outbox: &mut dyn Outbox) {
    let mut buffer = Vec::new();
    while poll_fn(|context| outbox.poll_frames(context, &mut buffer)).await {
        // The peer is gone: what it misses, it learns again when it comes back.
        if stream.write_all(&buffer).await.is_err() {
            return;
        }
        buffer.clear();
    }
}
