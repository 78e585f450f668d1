//! Messages on a connection: who connects, and frames with their length before them.

use std::io;

use futures::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

use super::{FRAME_HEADER_BYTES, Inbox};
use crate::replica::ReplicaId;
use crate::wire::Message;

/// Room for the largest snapshot.
const LARGEST_FRAME: usize = i32::MAX as usize;
/// Messages encoded into one write, at most.
const WRITE_BATCH: usize = 256;

/// Says who connects.
pub(super) async fn greet(stream: &mut TcpStream, from: ReplicaId) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.write_u32(from.0).await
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

pub(super) async fn read_frames<M: Message>(
    stream: TcpStream,
    from: ReplicaId,
    inbox: &Inbox<M>,
) -> io::Result<()> {
    let codec = LengthDelimitedCodec::builder().max_frame_length(LARGEST_FRAME).new_codec();
    let mut frames = FramedRead::new(stream, codec);
    while let Some(frame) = frames.next().await {
        inbox(from, M::decode(frame?.freeze()).map_err(io::Error::other)?);
    }
    Ok(())
}

/// Writes messages until the connection breaks, or no more can come.
pub(super) async fn write<M: Message>(
    mut stream: impl AsyncWrite + Unpin,
    messages: &mut mpsc::UnboundedReceiver<M>,
) {
    let (mut batch, mut buffer) = (Vec::with_capacity(WRITE_BATCH), Vec::new());
    while messages.recv_many(&mut batch, WRITE_BATCH).await > 0 {
        for message in batch.drain(..) {
            let start = buffer.len();
            buffer.extend_from_slice(&[0; FRAME_HEADER_BYTES]);
            message.encode(&mut buffer);
            let length = (buffer.len() - start - FRAME_HEADER_BYTES) as u32;
            buffer[start..start + FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        }
        // The peer is gone: what it misses, it learns again when it comes back.
        if stream.write_all(&buffer).await.is_err() {
            return;
        }
        buffer.clear();
    }
}
