//! Messages and records, in the library's encoding.

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use hotstuff_rs::block_tree::pluggables::WriteBatch;
use hotstuff_rs::hotstuff::messages::HotStuffMessage;
use hotstuff_rs::networking::messages::{Message, ProgressMessage};
use hotstuff_rs::pacemaker::messages::{AdvanceView, PacemakerMessage, ProgressCertificate};
use protocol_core::{Content, MessageKind, WireError};

/// A message of the library.
#[derive(Clone)]
pub(crate) struct Packet(pub(crate) Message);

impl Packet {
    /// Returns the message that tells a replica that the view of this certificate is over.
    pub(crate) fn advance_view(progress_certificate: ProgressCertificate) -> Self {
        Packet(PacemakerMessage::AdvanceView(AdvanceView { progress_certificate }).into())
    }

    pub(crate) fn is_advance_view(&self) -> bool {
        use {PacemakerMessage::AdvanceView, ProgressMessage::PacemakerMessage as Pacemaker};
        matches!(self.0, Message::ProgressMessage(Pacemaker(AdvanceView(_))))
    }

    pub(crate) fn is_vote(&self) -> bool {
        matches!(
            self.0,
            Message::ProgressMessage(
                ProgressMessage::HotStuffMessage(HotStuffMessage::PhaseVote(_))
                    | ProgressMessage::PacemakerMessage(PacemakerMessage::TimeoutVote(_))
            )
        )
    }

    /// Removes the certificate from a timeout vote, and returns it as a separate message. Inside the vote, the library
    /// panics on a certificate that is new to it but belongs to a view that it has left.
    pub(crate) fn take_certificate(&mut self) -> Option<Packet> {
        use {PacemakerMessage::TimeoutVote, ProgressMessage::PacemakerMessage as Pacemaker};
        let Message::ProgressMessage(Pacemaker(TimeoutVote(vote))) = &mut self.0 else { return None };
        vote.highest_tc.take().map(ProgressCertificate::TimeoutCertificate).map(Packet::advance_view)
    }
}

impl Content for Packet {
    fn encode(&self, buffer: &mut Vec<u8>) {
        write(&self.0, buffer);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        read("message", &bytes).map(Packet)
    }

    fn kind(&self) -> MessageKind {
        match self.0 {
            Message::ProgressMessage(ProgressMessage::BlockSyncAdvertiseMessage(_)) => MessageKind::Heartbeat,
            Message::ProgressMessage(_) => MessageKind::Protocol,
            Message::BlockSyncMessage(_) => MessageKind::StateTransfer,
        }
    }
}

/// A batch of keys that are set or deleted together, which forms one log record.
#[derive(Clone)]
pub(crate) struct Writes(pub(crate) Vec<(Vec<u8>, Option<Vec<u8>>)>);

impl WriteBatch for Writes {
    fn new() -> Self {
        Writes(Vec::new())
    }

    fn set(&mut self, key: &[u8], value: &[u8]) {
        self.0.push((key.into(), Some(value.into())));
    }

    fn delete(&mut self, key: &[u8]) {
        self.0.push((key.into(), None));
    }
}

impl Content for Writes {
    fn encode(&self, buffer: &mut Vec<u8>) {
        write(&self.0, buffer);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        read("record", &bytes).map(Writes)
    }
}

fn write(value: &impl BorshSerialize, buffer: &mut Vec<u8>) {
    let written = value.serialize(buffer);
    assert!(written.is_ok(), "writing to a `Vec` can't fail: {written:?}");
}

fn read<T: BorshDeserialize>(what: &'static str, bytes: &[u8]) -> Result<T, WireError> {
    T::try_from_slice(bytes).map_err(|error| WireError::Malformed { what, reason: error.to_string() })
}
