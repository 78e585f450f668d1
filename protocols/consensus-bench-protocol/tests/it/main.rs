//! Tests of the drivers for real and virtual time, in one executable.
#![allow(clippy::unwrap_used)]

mod clients;
mod failed_flushes;
mod held_messages;
mod links;
mod overload;
mod start;
mod timed_steps;

use bytes::Bytes;
use protocol_core::{Message, Wire, WireError};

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
