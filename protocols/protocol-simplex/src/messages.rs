//! The messages between replicas, and the records of their logs.

use bytes::Bytes;
use postcard::ser_flavors::Size;
use protocol_core::{EffectQueues, Message, MessageKind, Wire, WireError};
use serde::{Deserialize, Serialize};

pub(crate) type SimplexEffects = EffectQueues<Packet, LogRecord>;

/// The library's network channels.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Channel {
    Votes,
    Certificates,
    Resolver,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Packet {
    /// A message of the library, which refers to blocks only by their digests.
    Library(Channel, Bytes),
    /// A leader's new block.
    Block(Bytes),
    /// A request for a block, and for its ancestors whose views are greater than `above`.
    Fetch {
        digest: [u8; 32],
        above: u64,
    },
    Fetched(Vec<Bytes>),
}

impl Message for Packet {
    fn kind(&self) -> MessageKind {
        match self {
            Packet::Library(Channel::Votes | Channel::Certificates, _) | Packet::Block(_) => {
                MessageKind::Protocol
            }
            _ => MessageKind::StateTransfer,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum LogRecord {
    Block(Bytes),
    /// A change to one of the library's files.
    File(FilePath, Edit),
}

/// The partition and the name of a file.
pub(crate) type FilePath = (String, Vec<u8>);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Edit {
    Write {
        offset: usize,
        bytes: Bytes,
    },
    /// Sets the file's length, and creates the file if necessary.
    Resize(usize),
    Remove,
}

macro_rules! wire {
    ($type:ty, $what:literal) => {
        impl Wire for $type {
            fn encode(&self, buffer: &mut Vec<u8>) {
                let written = postcard::to_io(self, buffer).map(drop);
                assert!(written.is_ok(), "writing to a `Vec` can't fail: {written:?}");
            }

            fn decode(bytes: Bytes) -> Result<Self, WireError> {
                let malformed =
                    |error: postcard::Error| WireError::Malformed { what: $what, reason: error.to_string() };
                postcard::from_bytes(&bytes).map_err(malformed)
            }

            fn encoded_len(&self) -> usize {
                postcard::serialize_with_flavor(self, Size::default()).unwrap_or_default()
            }
        }
    };
}

wire!(Packet, "message");
wire!(LogRecord, "record");
