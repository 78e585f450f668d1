//! A batch of commands encoded as one value, for libraries that order opaque blocks.

use bytes::{Buf, BufMut, Bytes};

use crate::command::Command;
use crate::wire::{Wire, WireError};

/// The commands of a block. In the encoding, each command is prefixed with its length.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch(pub Vec<Command>);

impl Wire for Batch {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.reserve(self.encoded_len());
        for command in &self.0 {
            buffer.put_u32_le(command.encoded_len() as u32);
            command.encode(buffer);
        }
    }

    fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let mut commands = Vec::new();
        while !bytes.is_empty() {
            let need = bytes.try_get_u32_le().map_or(size_of::<u32>(), |length| length as usize);
            if need > bytes.len() {
                return Err(WireError::Truncated { what: "batch", need, have: bytes.len() });
            }
            commands.push(Command::decode(bytes.split_to(need))?);
        }
        Ok(Batch(commands))
    }

    fn encoded_len(&self) -> usize {
        self.0.iter().map(|command| size_of::<u32>() + command.encoded_len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::CommandId;

    #[test]
    fn batch_round_trips_and_rejects_truncated_commands() {
        let batch = Batch(vec![Command::new(CommandId(1), b""), Command::new(CommandId(2), b"two")]);
        let mut bytes = Vec::new();
        batch.encode(&mut bytes);
        let read = |end: usize| Batch::decode(bytes[..end].to_vec().into());
        assert_eq!((0..=bytes.len()).filter(|&end| read(end).is_ok()).collect::<Vec<_>>(), [0, 12, 27]);
        assert_eq!(read(batch.encoded_len()), Ok(batch));
    }
}
