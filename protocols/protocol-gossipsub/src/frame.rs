//! The writes of libp2p's streams, as messages between replicas.

use bytes::{Buf, BufMut, Bytes};
use protocol_core::{Message, MessageKind, Wire, WireError};

const HEADER_BYTES: usize = 5;
/// The first byte of an RPC with an update: the tag of its field `publish`.
const PUBLISH_TAG: u8 = 0x12;

/// One write to a stream, which after protocol negotiation is one RPC. An empty frame opens its connection.
#[derive(Clone, Debug)]
pub(crate) struct Frame {
    /// The number of the connection, which the dialling end assigns.
    pub(crate) connection: u32,
    /// Whether the sender opened the stream.
    pub(crate) outbound: bool,
    pub(crate) bytes: Bytes,
}

impl Wire for Frame {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.put_u32_le(self.connection);
        buffer.put_u8(self.outbound.into());
        buffer.put_slice(&self.bytes);
    }

    fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        if bytes.len() < HEADER_BYTES {
            return Err(WireError::Truncated { what: "frame", need: HEADER_BYTES, have: bytes.len() });
        }
        Ok(Frame { connection: bytes.get_u32_le(), outbound: bytes.get_u8() != 0, bytes })
    }

    fn encoded_len(&self) -> usize {
        HEADER_BYTES + self.bytes.len()
    }
}

impl Message for Frame {
    fn kind(&self) -> MessageKind {
        let after_length = self.bytes.iter().skip_while(|&&byte| byte >= 0x80).nth(1);
        if after_length == Some(&PUBLISH_TAG) { MessageKind::Protocol } else { MessageKind::Control }
    }
}
