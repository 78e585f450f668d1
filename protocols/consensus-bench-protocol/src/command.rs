//! The commands that clients ask a cluster to agree on.
//!
//! A command is one shared buffer, `id (8 bytes, little endian) ++ payload`, so that an adapter can
//! put it into the library's log entry and get it back without copying.

use bytes::{BufMut, Bytes, BytesMut};

use crate::wire::{Wire, WireError};

/// The id of a command within one run. A run assigns the ids 0, 1, 2, … in order, so sets of ids can be bit sets. A
/// retried command keeps its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId(pub u64);

/// One command: an id and an opaque payload. Cloning shares the buffer.
#[derive(Clone, PartialEq, Eq)]
pub struct Command {
    encoded: Bytes,
}

/// Omits the payload, which would otherwise dominate the description of every message.
impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "command {} of {} bytes", self.id().0, self.payload().len())
    }
}

impl Command {
    /// The size of the id that precedes the payload.
    pub const HEADER_BYTES: usize = 8;

    /// Creates a command with a copy of `payload`.
    pub fn new(id: CommandId, payload: &[u8]) -> Self {
        let mut buffer = BytesMut::with_capacity(Self::HEADER_BYTES + payload.len());
        buffer.put_u64_le(id.0);
        buffer.put_slice(payload);
        Command { encoded: buffer.freeze() }
    }

    /// Returns the command in a log entry, or an error if the entry is too short to hold an id.
    pub fn from_encoded(encoded: Bytes) -> Result<Self, WireError> {
        if encoded.len() < Self::HEADER_BYTES {
            return Err(WireError::Truncated {
                what: "command",
                need: Self::HEADER_BYTES,
                have: encoded.len(),
            });
        }
        Ok(Command { encoded })
    }

    /// Returns the id.
    #[inline]
    pub fn id(&self) -> CommandId {
        let mut id = [0; Self::HEADER_BYTES];
        id.copy_from_slice(&self.encoded[..Self::HEADER_BYTES]);
        CommandId(u64::from_le_bytes(id))
    }

    /// Returns the payload, without the id.
    pub fn payload(&self) -> &[u8] {
        &self.encoded[Self::HEADER_BYTES..]
    }

    /// Returns the id and the payload, encoded as in a log entry.
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    /// Converts the command into its encoded id and payload, without copying.
    pub fn into_encoded(self) -> Bytes {
        self.encoded
    }

    /// Returns a copy of the command with `seal` appended to its payload.
    pub fn sealed(&self, seal: &[u8]) -> Command {
        let mut buffer = BytesMut::with_capacity(self.encoded.len() + seal.len());
        buffer.put_slice(&self.encoded);
        buffer.put_slice(seal);
        Command { encoded: buffer.freeze() }
    }

    /// Splits the last `seal_bytes` off the payload without copying, and returns the remaining command and the seal.
    /// Returns an error if the payload is too short.
    pub fn unsealed(&self, seal_bytes: usize) -> Result<(Command, Bytes), WireError> {
        let need = Self::HEADER_BYTES + seal_bytes;
        let Some(end) = self.encoded.len().checked_sub(seal_bytes).filter(|&end| end >= Self::HEADER_BYTES)
        else {
            return Err(WireError::Truncated { what: "sealed command", need, have: self.encoded.len() });
        };
        Ok((Command { encoded: self.encoded.slice(..end) }, self.encoded.slice(end..)))
    }

    /// Returns a 64-bit XXH3 digest of the id and the payload, which is the same on every machine.
    pub fn digest(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.encoded)
    }
}

/// An allocator that places commands in large shared buffers. A load generator then allocates once per several hundred
/// commands rather than twice per command. A buffer is freed when its last command is dropped.
#[derive(Debug, Default)]
pub struct CommandSource {
    buffer: BytesMut,
}

impl CommandSource {
    const BUFFER_BYTES: usize = 64 << 10;

    /// Creates a command with a copy of `payload`.
    pub fn command(&mut self, id: CommandId, payload: &[u8]) -> Command {
        let bytes = Command::HEADER_BYTES + payload.len();
        if self.buffer.capacity() < bytes {
            self.buffer = BytesMut::with_capacity(bytes.max(Self::BUFFER_BYTES));
        }
        self.buffer.put_u64_le(id.0);
        self.buffer.put_slice(payload);
        Command { encoded: self.buffer.split().freeze() }
    }
}

impl Wire for Command {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.encoded);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Command::from_encoded(bytes)
    }

    fn encoded_len(&self) -> usize {
        self.encoded.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_creates_the_same_commands_as_new() {
        let mut source = CommandSource::default();
        let payload = |id: u64| vec![id as u8; (id * 37 % 200_000) as usize];
        let made: Vec<Command> = (0..2_000).map(|id| source.command(CommandId(id), &payload(id))).collect();
        for (id, command) in (0..).zip(made) {
            assert_eq!(command, Command::new(CommandId(id), &payload(id)));
            assert_eq!(command.id(), CommandId(id));
        }
    }

    #[test]
    fn sealing_and_unsealing_round_trip() {
        let command = Command::new(CommandId(7), b"payload");
        let sealed = command.sealed(b"seal");
        assert_eq!(sealed.id(), command.id());
        let (unsealed, seal) = sealed.unsealed(4).unwrap();
        assert_eq!((unsealed, &seal[..]), (command, &b"seal"[..]));
        assert!(sealed.unsealed(12).is_err());
    }

    #[test]
    fn an_entry_too_short_for_an_id_is_not_a_command() {
        assert!(Command::from_encoded(Bytes::from_static(b"seven..")).is_err());
        assert_eq!(Command::from_encoded(Bytes::from_static(&[0; 8])).unwrap().payload(), b"");
    }
}
