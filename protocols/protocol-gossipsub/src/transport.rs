//! A libp2p transport over the links between replicas. A connection has the two streams that gossipsub uses: one opened
//! by each end.

use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::sync::mpsc::{Receiver, Sender};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::stream::IntoAsyncRead;
use futures::{AsyncRead, AsyncWrite, TryStreamExt};
use libp2p_core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent};
use libp2p_core::transport::{DialOpts, ListenerId, Transport, TransportError, TransportEvent};
use libp2p_core::{Multiaddr, PeerId};
use protocol_core::ReplicaId;

use crate::frame::Frame;

/// The channel to which streams send their writes.
pub(crate) type Outbox = Sender<(ReplicaId, Frame)>;
/// The swarm's side of a connection.
pub(crate) type Established = (PeerId, StreamMuxerBox);

/// The replica's side of a connection.
pub(crate) struct Connection {
    number: u32,
    /// The senders that feed the stream that this end opened, and the stream that the peer opened.
    feeds: [UnboundedSender<io::Result<Bytes>>; 2],
}

impl Connection {
    pub(crate) fn new(peer: ReplicaId, number: u32, outbox: &Outbox) -> (Connection, StreamMuxerBox) {
        let [(to_own, outbound), (to_other, inbound)] = [true, false].map(|outbound| {
            let (feed, arrived) = unbounded();
            let arrived = arrived.into_async_read();
            let outbox = outbox.clone();
            (feed, Some(Stream { peer, connection: number, outbound, arrived, outbox }))
        });
        (
            Connection { number, feeds: [to_own, to_other] },
            StreamMuxerBox::new(TwoStreamMuxer { outbound, inbound }),
        )
    }

    /// Passes a frame on to its stream, unless it belongs to an earlier connection.
    pub(crate) fn feed(&self, frame: Frame) {
        if frame.connection == self.number {
            self.feeds[usize::from(frame.outbound)].unbounded_send(Ok(frame.bytes)).ok();
        }
    }
}

/// The transport that gives the swarm a connection prepared by the replica: as outbound if the swarm dials, and
/// otherwise as inbound.
pub(crate) struct LinkTransport(pub(crate) Receiver<Established>);

impl Transport for LinkTransport {
    type Output = Established;
    type Error = io::Error;
    type ListenerUpgrade = Ready<io::Result<Established>>;
    type Dial = Self::ListenerUpgrade;

    fn listen_on(&mut self, _: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn remove_listener(&mut self, _: ListenerId) -> bool {
        false
    }

    fn dial(&mut self, _: Multiaddr, _: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        Ok(ready(self.0.try_recv().map_err(io::Error::other)))
    }

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<TransportEvent<Self::Dial, io::Error>> {
        let Ok(accepted) = self.0.try_recv() else { return Poll::Pending };
        Poll::Ready(TransportEvent::Incoming {
            listener_id: ListenerId::next(),
            upgrade: ready(Ok(accepted)),
            local_addr: Multiaddr::empty(),
            send_back_addr: Multiaddr::empty(),
        })
    }
}

struct TwoStreamMuxer {
    outbound: Option<Stream>,
    inbound: Option<Stream>,
}

impl StreamMuxer for TwoStreamMuxer {
    type Substream = Stream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        self.inbound.take().map_or(Poll::Pending, |stream| Poll::Ready(Ok(stream)))
    }

    /// Returns the only outbound stream. The library asks again only if that stream failed, and the error then ends the
    /// connection.
    fn poll_outbound(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        Poll::Ready(self.outbound.take().ok_or_else(|| io::ErrorKind::BrokenPipe.into()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        Poll::Pending
    }
}

struct Stream {
    peer: ReplicaId,
    connection: u32,
    outbound: bool,
    arrived: IntoAsyncRead<UnboundedReceiver<io::Result<Bytes>>>,
    outbox: Outbox,
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.arrived).poll_read(context, into)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, written: &[u8]) -> Poll<io::Result<usize>> {
        let Stream { peer, connection, outbound, .. } = *self;
        if !written.is_empty() {
            self.outbox
                .send((peer, Frame { connection, outbound, bytes: Bytes::copy_from_slice(written) }))
                .ok();
        }
        Poll::Ready(Ok(written.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
