//! Messages and log records whose bytes only the program understands.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use protocol_core::{Message, MessageKind, Wire, WireError};

use crate::frame::{Item, output};

/// The maximum number of message types. A type's number takes one byte on the network.
const MAX_TYPES: usize = 256;
const MAX_NAME_BYTES: usize = 40;

/// A type of message, as the program declared it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MessageType {
    pub(crate) name: String,
    pub(crate) kind: MessageKind,
}

impl MessageType {
    /// Parses the answer to HELLO.
    pub(crate) fn parse_all(mut answer: Bytes) -> Result<Vec<MessageType>, String> {
        let mut types = Vec::new();
        while !answer.is_empty() {
            let Item { tag, a: kind, data: name, .. } = Item::take(&mut answer)?;
            if tag != output::MESSAGE_TYPE {
                return Err(format!("answered HELLO with an item of tag {tag} instead of MESSAGE_TYPE"));
            }
            if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.iter().all(u8::is_ascii_alphanumeric) {
                return Err(format!(
                    "declared a message type whose name is not 1 to {MAX_NAME_BYTES} letters and digits"
                ));
            }
            let name = name.escape_ascii().to_string();
            let Some(&kind) = usize::try_from(kind).ok().and_then(|kind| MessageKind::ALL.get(kind)) else {
                return Err(format!("declared {name} with kind {kind}; kinds are 0 to 3"));
            };
            if types.len() == MAX_TYPES {
                return Err(format!("declared more than {MAX_TYPES} message types"));
            }
            types.push(MessageType { name, kind });
        }
        Ok(types)
    }
}

/// A message between replicas.
#[derive(Clone)]
pub(crate) struct Packet {
    pub(crate) number: u8,
    /// The declared type, or `None` after decoding. Only the sender counts messages by type.
    pub(crate) declared: Option<&'static MessageType>,
    pub(crate) data: Bytes,
    /// The program's description of the message, in a traced run. It is not sent over the network.
    pub(crate) description: Option<Arc<str>>,
}

impl Wire for Packet {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.push(self.number);
        buffer.extend_from_slice(&self.data);
    }

    fn decode(mut data: Bytes) -> Result<Self, WireError> {
        let number =
            data.try_get_u8().map_err(|_| WireError::Truncated { what: "message", need: 1, have: 0 })?;
        Ok(Packet { number, declared: None, data, description: None })
    }

    fn encoded_len(&self) -> usize {
        1 + self.data.len()
    }
}

impl Message for Packet {
    fn kind(&self) -> MessageKind {
        self.declared.map_or(MessageKind::Protocol, |declared| declared.kind)
    }

    fn variant(&self) -> Option<&'static str> {
        self.declared.map(|declared| declared.name.as_str())
    }

    fn describe(&self) -> Option<String> {
        Some(format!("{} {}", self.variant()?, self.description.as_ref()?))
    }
}

/// A record of a replica's log.
pub(crate) struct LogRecord(pub(crate) Bytes);

impl Wire for LogRecord {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.0);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Ok(LogRecord(bytes))
    }

    fn encoded_len(&self) -> usize {
        self.0.len()
    }
}
