//! The byte encoding of messages and log records, which also determines their size.

use bytes::Bytes;
use thiserror::Error;

/// A value with a byte encoding.
///
/// `decode(encode(x)) == x` must hold, and `encoded_len` must be exact, because the channel network only counts bytes
/// and never encodes. If a message's size is known only after encoding, wrap it in [`Encoded`](crate::Encoded).
pub trait Wire: Sized + Send + 'static {
    /// Appends the encoding to `buffer`.
    fn encode(&self, buffer: &mut Vec<u8>);

    /// Decodes one value from all of `bytes`. The value may keep slices of `bytes` to avoid copying.
    fn decode(bytes: Bytes) -> Result<Self, WireError>;

    /// Returns the number of bytes that [`encode`](Wire::encode) appends.
    fn encoded_len(&self) -> usize;
}

/// A message between replicas. It is cloned for broadcasts, and by links that duplicate messages.
pub trait Message: Wire + Clone {
    /// Returns the kind under which the message is counted.
    fn kind(&self) -> MessageKind {
        MessageKind::Protocol
    }

    /// Returns the library's name for this type of message, such as `AppendEntriesReply`. Virtual time counts each
    /// variant, so that the gate can name the message that a change sends more often.
    fn variant(&self) -> Option<&'static str> {
        None
    }

    /// Returns a one-line description, with the most important information first. It is used only to explain a
    /// violation, and `Some(format!("{self:?}"))` is good enough. By default, a message is described by its variant and
    /// its size.
    fn describe(&self) -> Option<String> {
        None
    }
}

/// The purpose of a message. Heartbeats are counted separately, because their cost depends on time rather than on
/// commits. So are control messages, which only prepare or avoid the sending of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageKind {
    /// A message for agreement on commands, including elections.
    Protocol,
    /// A message that only shows liveness, and is sent whether or not there are commands.
    Heartbeat,
    /// A snapshot or catch-up message for a replica that has fallen behind.
    StateTransfer,
    /// A gossip message other than an update: an announcement of updates, a request for missed updates, or maintenance
    /// of the overlay.
    Control,
}

impl MessageKind {
    /// All kinds, in the order of their index.
    pub const ALL: [MessageKind; 4] =
        [MessageKind::Protocol, MessageKind::Heartbeat, MessageKind::StateTransfer, MessageKind::Control];

    /// Returns the kind's position in [`MessageKind::ALL`].
    pub fn index(self) -> usize {
        self as usize
    }
}

/// The error for bytes that are not a valid encoding of the expected type.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs)]
pub enum WireError {
    /// The input is too short.
    #[error("{what}: {have} bytes where at least {need} are needed")]
    Truncated {
        /// The name of the value that was being decoded.
        what: &'static str,
        need: usize,
        have: usize,
    },
    /// The input is long enough, but invalid.
    #[error("{what}: {reason}")]
    Malformed {
        /// The name of the value that was being decoded.
        what: &'static str,
        /// The reason why the input is invalid.
        reason: String,
    },
}
