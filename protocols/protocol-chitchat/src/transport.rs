//! The library's UDP socket, replaced by the host's port.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Mutex;

use anyhow::Context;
use async_trait::async_trait;
use bytes::Bytes;
use chitchat::transport::{Socket, Transport};
use chitchat::{ChitchatMessage, Deserializable, Serializable};
use protocol_core::{Message, MessageKind, ReplicaId, Wire, WireError, locked};
use protocol_tokio::{Library, Port};
use tokio::sync::mpsc::UnboundedReceiver;

/// The size of a delta without any updates.
const EMPTY_DELTA_BYTES: usize = 1;

/// Returns the address by which the library knows a replica. Nothing listens there.
pub(crate) fn address_of(replica: ReplicaId) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, replica.0 as u16).into()
}

pub(crate) fn replica_at(address: SocketAddr) -> ReplicaId {
    ReplicaId(address.port().into())
}

/// A message in the library's own encoding. Its kind and variant are known only to the sender, which is where they are
/// counted.
#[derive(Clone)]
pub(crate) struct Datagram {
    bytes: Bytes,
    variant: Option<&'static str>,
    kind: MessageKind,
}

impl Datagram {
    fn from_message(message: &ChitchatMessage) -> Datagram {
        let (variant, delta_bytes) = match message {
            ChitchatMessage::Syn { .. } => ("Syn", 0),
            ChitchatMessage::SynAck { delta, .. } => ("SynAck", delta.serialized_len()),
            ChitchatMessage::Ack { delta } => ("Ack", delta.serialized_len()),
            ChitchatMessage::BadCluster => ("BadCluster", 0),
        };
        let kind =
            if delta_bytes > EMPTY_DELTA_BYTES { MessageKind::Protocol } else { MessageKind::Heartbeat };
        Datagram { bytes: message.serialize_to_vec().into(), variant: Some(variant), kind }
    }
}

impl Wire for Datagram {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.bytes);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Ok(Datagram { bytes, variant: None, kind: MessageKind::Protocol })
    }

    fn encoded_len(&self) -> usize {
        self.bytes.len()
    }
}

impl Message for Datagram {
    fn kind(&self) -> MessageKind {
        self.kind
    }

    fn variant(&self) -> Option<&'static str> {
        self.variant
    }
}

pub(crate) struct PortSocket<L: Library> {
    pub(crate) port: Port<L>,
    pub(crate) inbox: UnboundedReceiver<(ReplicaId, Datagram)>,
}

#[async_trait]
impl<L: Library<Message = Datagram>> Socket for PortSocket<L> {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        self.port.send(replica_at(to), Datagram::from_message(&message));
        Ok(())
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        loop {
            let (from, datagram) = self.inbox.recv().await.context("the replica has crashed")?;
            // The library's own socket also skips what it can't decode.
            if let Ok(message) = ChitchatMessage::deserialize(&mut &datagram.bytes[..]) {
                return Ok((address_of(from), message));
            }
        }
    }
}

/// A transport that can open only one socket.
pub(crate) struct SingleSocketTransport<L: Library>(pub(crate) Mutex<Option<PortSocket<L>>>);

#[async_trait]
impl<L: Library<Message = Datagram>> Transport for SingleSocketTransport<L> {
    async fn open(&self, _: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(locked(&self.0).take().context("the library tried to open a second socket")?))
    }
}
