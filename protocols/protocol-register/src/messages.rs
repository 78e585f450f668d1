//! The messages and log records of replicas, and their encoding. Integers are little endian, and lists and values are
//! prefixed with their length.

use bytes::{Buf, Bytes};
use protocol_core::{Command, Message, Wire, WireError};

use crate::tag::Tag;

/// A request for the tag of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Query {
    /// The register.
    pub key: u64,
    /// Whether the value is requested too. A read needs it, but a write does not.
    pub value: bool,
}

/// The state of a register at one replica, in reply to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The register's tag.
    pub tag: Tag,
    /// The register's value, or `None` if it was not requested or the register was never written.
    pub value: Option<Command>,
}

/// A value for a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The register.
    pub key: u64,
    /// The tag that orders this value among the values of the register.
    pub tag: Tag,
    /// The command that wrote it.
    pub value: Command,
}

/// A message for a whole batch of commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterMessage {
    /// A coordinator's request to all replicas.
    Ask {
        /// The id of the round trip, unique for this coordinator.
        trip: u64,
        /// The registers to read.
        queries: Vec<Query>,
        /// The values to store, unless the receiver has newer ones.
        stores: Vec<Stored>,
    },
    /// The reply to `Ask`, sent once the queried and stored registers are durable.
    Answer {
        /// The id of the round trip.
        trip: u64,
        /// One result per query, in the same order.
        found: Vec<Found>,
    },
    /// A read repair, for a replica that answered with stale values. It gets no reply.
    Repair {
        /// The newer values.
        stores: Vec<Stored>,
    },
}

impl Message for RegisterMessage {
    fn variant(&self) -> Option<&'static str> {
        Some(match self {
            RegisterMessage::Ask { .. } => "Ask",
            RegisterMessage::Answer { .. } => "Answer",
            RegisterMessage::Repair { .. } => "Repair",
        })
    }

    fn describe(&self) -> Option<String> {
        Some(format!("{self:?}"))
    }
}

impl Wire for RegisterMessage {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self {
            RegisterMessage::Ask { trip, queries, stores } => {
                buffer.push(0);
                buffer.extend_from_slice(&trip.to_le_bytes());
                encode_length(queries.len(), buffer);
                for query in queries {
                    buffer.extend_from_slice(&query.key.to_le_bytes());
                    buffer.push(u8::from(query.value));
                }
                encode_stores(stores, buffer);
            }
            RegisterMessage::Answer { trip, found } => {
                buffer.push(1);
                buffer.extend_from_slice(&trip.to_le_bytes());
                encode_length(found.len(), buffer);
                for Found { tag, value } in found {
                    encode_tag(*tag, buffer);
                    buffer.push(u8::from(value.is_some()));
                    value.iter().for_each(|value| encode_value(value, buffer));
                }
            }
            RegisterMessage::Repair { stores } => {
                buffer.push(2);
                encode_stores(stores, buffer);
            }
        }
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader { what: "register message", bytes };
        let message = match reader.u8()? {
            0 => {
                let trip = reader.u64()?;
                let query = |reader: &mut Reader| Ok(Query { key: reader.u64()?, value: reader.flag()? });
                let queries = reader.list(QUERY_BYTES, query)?;
                RegisterMessage::Ask { trip, queries, stores: reader.stores()? }
            }
            1 => {
                let trip = reader.u64()?;
                let found = |reader: &mut Reader| {
                    let tag = reader.tag()?;
                    let value = if reader.flag()? { Some(reader.value()?) } else { None };
                    Ok(Found { tag, value })
                };
                RegisterMessage::Answer { trip, found: reader.list(TAG_BYTES + 1, found)? }
            }
            2 => RegisterMessage::Repair { stores: reader.stores()? },
            other => return Err(reader.malformed(format!("unknown kind {other}"))),
        };
        reader.end(message)
    }

    fn encoded_len(&self) -> usize {
        match self {
            RegisterMessage::Ask { queries, stores, .. } => {
                1 + 8 + LENGTH_BYTES + QUERY_BYTES * queries.len() + stores_len(stores)
            }
            RegisterMessage::Answer { found, .. } => {
                let value = |value: &Command| LENGTH_BYTES + value.encoded_len();
                let one = |found: &Found| TAG_BYTES + 1 + found.value.as_ref().map_or(0, value);
                1 + 8 + LENGTH_BYTES + found.iter().map(one).sum::<usize>()
            }
            RegisterMessage::Repair { stores } => 1 + stores_len(stores),
        }
    }
}

/// A record in a replica's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The incarnation number, written each time the replica starts.
    Incarnation(u32),
    /// A value that replaced an older one.
    Stored(Stored),
}

impl Wire for Record {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self {
            Record::Incarnation(number) => {
                buffer.push(0);
                buffer.extend_from_slice(&number.to_le_bytes());
            }
            Record::Stored(stored) => {
                buffer.push(1);
                encode_stored(stored, buffer);
            }
        }
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader { what: "register log record", bytes };
        let record = match reader.u8()? {
            0 => Record::Incarnation(reader.u32()?),
            1 => Record::Stored(reader.stored()?),
            other => return Err(reader.malformed(format!("unknown kind {other}"))),
        };
        reader.end(record)
    }

    fn encoded_len(&self) -> usize {
        match self {
            Record::Incarnation(_) => 1 + 4,
            Record::Stored(stored) => 1 + stored_len(stored),
        }
    }
}

const LENGTH_BYTES: usize = 4;
const TAG_BYTES: usize = 16;
const QUERY_BYTES: usize = 9;

fn stored_len(stored: &Stored) -> usize {
    8 + TAG_BYTES + LENGTH_BYTES + stored.value.encoded_len()
}

fn stores_len(stores: &[Stored]) -> usize {
    LENGTH_BYTES + stores.iter().map(stored_len).sum::<usize>()
}

/// Encodes a length as `u32`. Lists and values are far shorter than 2^32, because a batch has 1,024 commands.
fn encode_length(length: usize, buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(&(length as u32).to_le_bytes());
}

fn encode_tag(tag: Tag, buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(&tag.counter.to_le_bytes());
    buffer.extend_from_slice(&tag.writer.to_le_bytes());
    buffer.extend_from_slice(&tag.incarnation.to_le_bytes());
}

fn encode_value(value: &Command, buffer: &mut Vec<u8>) {
    encode_length(value.encoded_len(), buffer);
    value.encode(buffer);
}

fn encode_stored(stored: &Stored, buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(&stored.key.to_le_bytes());
    encode_tag(stored.tag, buffer);
    encode_value(&stored.value, buffer);
}

fn encode_stores(stores: &[Stored], buffer: &mut Vec<u8>) {
    encode_length(stores.len(), buffer);
    stores.iter().for_each(|stored| encode_stored(stored, buffer));
}

struct Reader {
    what: &'static str,
    bytes: Bytes,
}

impl Reader {
    fn truncated(&self, need: usize) -> WireError {
        WireError::Truncated { what: self.what, need, have: self.bytes.len() }
    }

    fn malformed(&self, reason: String) -> WireError {
        WireError::Malformed { what: self.what, reason }
    }

    fn u8(&mut self) -> Result<u8, WireError> {
        self.bytes.try_get_u8().map_err(|_| self.truncated(1))
    }

    fn u32(&mut self) -> Result<u32, WireError> {
        self.bytes.try_get_u32_le().map_err(|_| self.truncated(4))
    }

    fn u64(&mut self) -> Result<u64, WireError> {
        self.bytes.try_get_u64_le().map_err(|_| self.truncated(8))
    }

    fn flag(&mut self) -> Result<bool, WireError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(self.malformed(format!("{other} is not a valid boolean"))),
        }
    }

    fn tag(&mut self) -> Result<Tag, WireError> {
        Ok(Tag { counter: self.u64()?, writer: self.u32()?, incarnation: self.u32()? })
    }

    fn value(&mut self) -> Result<Command, WireError> {
        let length = self.u32()? as usize;
        if length > self.bytes.len() {
            return Err(self.truncated(length));
        }
        Command::from_encoded(self.bytes.split_to(length))
    }

    fn stored(&mut self) -> Result<Stored, WireError> {
        Ok(Stored { key: self.u64()?, tag: self.tag()?, value: self.value()? })
    }

    fn stores(&mut self) -> Result<Vec<Stored>, WireError> {
        self.list(8 + TAG_BYTES + LENGTH_BYTES + Command::HEADER_BYTES, Reader::stored)
    }

    /// Reads a list whose items take at least `least` bytes each. The length is checked first, so that a corrupt length
    /// allocates no memory.
    fn list<T>(
        &mut self,
        least: usize,
        item: impl Fn(&mut Reader) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        let length = self.u32()? as usize;
        if length.saturating_mul(least) > self.bytes.len() {
            return Err(self.truncated(length.saturating_mul(least)));
        }
        (0..length).map(|_| item(self)).collect()
    }

    fn end<T>(&self, value: T) -> Result<T, WireError> {
        match self.bytes.len() {
            0 => Ok(value),
            left => Err(self.malformed(format!("{left} bytes too many"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use protocol_core::CommandId;

    fn command() -> impl Strategy<Value = Command> {
        (any::<u64>(), vec(any::<u8>(), 0..40))
            .prop_map(|(id, payload)| Command::new(CommandId(id), &payload))
    }

    fn tag() -> impl Strategy<Value = Tag> {
        (any::<u64>(), any::<u32>(), any::<u32>()).prop_map(|(counter, writer, incarnation)| Tag {
            counter,
            writer,
            incarnation,
        })
    }

    fn stored() -> impl Strategy<Value = Stored> {
        (any::<u64>(), tag(), command()).prop_map(|(key, tag, value)| Stored { key, tag, value })
    }

    fn message() -> impl Strategy<Value = RegisterMessage> {
        let query = (any::<u64>(), any::<bool>()).prop_map(|(key, value)| Query { key, value });
        let found = (tag(), proptest::option::of(command())).prop_map(|(tag, value)| Found { tag, value });
        prop_oneof![
            (any::<u64>(), vec(query, 0..5), vec(stored(), 0..5))
                .prop_map(|(trip, queries, stores)| RegisterMessage::Ask { trip, queries, stores }),
            (any::<u64>(), vec(found, 0..5))
                .prop_map(|(trip, found)| RegisterMessage::Answer { trip, found }),
            vec(stored(), 0..5).prop_map(|stores| RegisterMessage::Repair { stores }),
        ]
    }

    fn encoded(value: &impl Wire) -> Vec<u8> {
        let mut buffer = Vec::new();
        value.encode(&mut buffer);
        assert_eq!(buffer.len(), value.encoded_len());
        buffer
    }

    proptest! {
        #[test]
        fn messages_round_trip_and_reject_truncation(message in message(), cut in any::<u16>()) {
            let bytes = encoded(&message);
            prop_assert_eq!(RegisterMessage::decode(bytes.clone().into()).unwrap(), message);
            let part = Bytes::copy_from_slice(&bytes[..usize::from(cut) % bytes.len()]);
            prop_assert!(RegisterMessage::decode(part).is_err());
        }

        #[test]
        fn records_decode_to_themselves(stored in stored(), number in any::<u32>()) {
            for record in [Record::Stored(stored.clone()), Record::Incarnation(number)] {
                prop_assert_eq!(Record::decode(encoded(&record).into()).unwrap(), record);
            }
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes in vec(any::<u8>(), 0..100)) {
            if let Ok(message) = RegisterMessage::decode(bytes.clone().into()) {
                prop_assert_eq!(encoded(&message), bytes);
            }
        }
    }
}
