//! A library's message with the header that matches answers to calls.

use bytes::{Buf, Bytes};
use protocol_core::{Message, MessageKind, Wire, WireError};

const ONE_WAY: u8 = 0;
const CALL: u8 = 1;
const ANSWER: u8 = 2;

/// The role of a message in a call, with the number of that call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Header {
    OneWay,
    Call(u64),
    Answer(u64),
}

/// A message between hosts. Without `HAS_CALLS` every message is one-way, and its header is not encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Packet<M, const HAS_CALLS: bool> {
    pub(crate) header: Header,
    pub(crate) message: M,
}

impl<M: Wire, const HAS_CALLS: bool> Wire for Packet<M, HAS_CALLS> {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self.header {
            Header::OneWay => buffer.extend(HAS_CALLS.then_some(ONE_WAY)),
            Header::Call(number) => buffer.extend([CALL].into_iter().chain(number.to_le_bytes())),
            Header::Answer(number) => buffer.extend([ANSWER].into_iter().chain(number.to_le_bytes())),
        }
        self.message.encode(buffer);
    }

    fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let header = if HAS_CALLS { decode_header(&mut bytes)? } else { Header::OneWay };
        Ok(Packet { header, message: M::decode(bytes)? })
    }

    fn encoded_len(&self) -> usize {
        let header = match self.header {
            Header::OneWay => usize::from(HAS_CALLS),
            Header::Call(_) | Header::Answer(_) => 1 + size_of::<u64>(),
        };
        header + self.message.encoded_len()
    }
}

fn decode_header(bytes: &mut Bytes) -> Result<Header, WireError> {
    const WHAT: &str = "header of a call";
    let truncated = |short: bytes::TryGetError| WireError::Truncated {
        what: WHAT,
        need: short.requested,
        have: short.available,
    };
    match bytes.try_get_u8().map_err(truncated)? {
        ONE_WAY => Ok(Header::OneWay),
        CALL => bytes.try_get_u64_le().map(Header::Call).map_err(truncated),
        ANSWER => bytes.try_get_u64_le().map(Header::Answer).map_err(truncated),
        tag => Err(WireError::Malformed { what: WHAT, reason: format!("unknown tag {tag}") }),
    }
}

impl<M: Message, const HAS_CALLS: bool> Message for Packet<M, HAS_CALLS> {
    fn kind(&self) -> MessageKind {
        self.message.kind()
    }

    fn variant(&self) -> Option<&'static str> {
        self.message.variant()
    }

    fn describe(&self) -> Option<String> {
        self.message.describe()
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::{Command, CommandId};

    use super::*;

    fn added_bytes<const HAS_CALLS: bool>(header: Header) -> usize {
        let packet = Packet::<_, HAS_CALLS> { header, message: Command::new(CommandId(7), b"text") };
        let mut buffer = Vec::new();
        packet.encode(&mut buffer);
        assert_eq!(buffer.len(), packet.encoded_len());
        assert_eq!(Packet::decode(buffer.into()).as_ref(), Ok(&packet));
        packet.encoded_len() - packet.message.encoded_len()
    }

    #[test]
    fn headers_are_encoded_only_for_libraries_with_calls() {
        let headers = [Header::OneWay, Header::Call(u64::MAX), Header::Answer(3)];
        assert_eq!(headers.map(added_bytes::<true>), [1, 9, 9]);
        assert_eq!(added_bytes::<false>(Header::OneWay), 0);
        for bad in [&[][..], &[CALL, 1], &[9; 20]] {
            assert!(Packet::<Command, true>::decode(Bytes::copy_from_slice(bad)).is_err());
        }
    }
}
