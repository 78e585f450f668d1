//! Tests of the drivers for real and virtual time, in one executable.
#![allow(clippy::unwrap_used)]

mod clients;
mod failed_flushes;
mod held_messages;
mod links;
mod lost_messages;
mod overload;
mod start;
mod timed_steps;

use bytes::Bytes;
use protocol_core::{Command, Message, Wire, WireError};

/// The message type of replicas that send no messages.
#[derive(Clone, Debug)]
struct NoMessage;

impl Wire for NoMessage {
    fn encode(&self, _: &mut Vec<u8>) {}
    fn decode(_: Bytes) -> Result<Self, WireError> {
        Ok(NoMessage)
    }
    fn encoded_len(&self) -> usize {
        0
    }
}

impl Message for NoMessage {}

/// A message that consists of a command.
#[derive(Clone, Debug)]
struct Word(Command);

impl Wire for Word {
    fn encode(&self, buffer: &mut Vec<u8>) {
        self.0.encode(buffer);
    }
    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Command::decode(bytes).map(Word)
    }
    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }
}

impl Message for Word {}
