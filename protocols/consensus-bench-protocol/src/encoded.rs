//! Messages that cache their encoding.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;

use crate::wire::{Message, MessageKind, Wire, WireError};

/// The content of an [`Encoded`] message. Unlike [`Wire`], this trait does not need the size before encoding, so it
/// works with any library's serialization.
pub trait Content: Sized + Send + Sync + 'static {
    /// Appends the encoding to `buffer`.
    fn encode(&self, buffer: &mut Vec<u8>);

    /// Decodes one value from all of `bytes`. The value may keep slices of `bytes` to avoid copying.
    fn decode(bytes: Bytes) -> Result<Self, WireError>;

    /// Returns the kind under which the message is counted.
    fn kind(&self) -> MessageKind {
        MessageKind::Protocol
    }

    /// Returns the library's name for this type of message; see [`Message::variant`].
    fn variant(&self) -> Option<&'static str> {
        None
    }

    /// Returns a one-line description of the message; see [`Message::describe`].
    fn describe(&self) -> Option<String> {
        None
    }
}

/// A [`Message`] that caches its encoding. The content is encoded once, and the bytes are reused for its size, for all
/// receivers, and when receivers forward it. Clones share the content and the bytes.
///
/// ```
/// use protocol_core::{Content, Encoded, Wire, WireError};
///
/// struct Greeting(String);
///
/// impl Content for Greeting {
///     fn encode(&self, buffer: &mut Vec<u8>) {
///         buffer.extend_from_slice(self.0.as_bytes());
///     }
///     fn decode(bytes: bytes::Bytes) -> Result<Self, WireError> {
///         let text = String::from_utf8(bytes.into());
///         text.map(Greeting).map_err(|error| WireError::Malformed { what: "greeting", reason: error.to_string() })
///     }
/// }
///
/// let message = Encoded::new(Greeting("hello".into()));
/// assert_eq!((message.encoded_len(), message.0.as_str()), (5, "hello"));
/// ```
pub struct Encoded<T> {
    content: Arc<T>,
    bytes: Bytes,
}

impl<T: Content> Encoded<T> {
    /// Encodes `content` for sending.
    pub fn new(content: T) -> Self {
        let mut buffer = Vec::new();
        content.encode(&mut buffer);
        Encoded { content: Arc::new(content), bytes: buffer.into() }
    }

    /// Returns the encoding.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the content, cloning it if the message is still shared.
    pub fn into_content(self) -> T
    where
        T: Clone,
    {
        Arc::unwrap_or_clone(self.content)
    }
}

impl<T> Clone for Encoded<T> {
    fn clone(&self) -> Self {
        Encoded { content: self.content.clone(), bytes: self.bytes.clone() }
    }
}

impl<T> Deref for Encoded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

impl<T: fmt::Debug> fmt::Debug for Encoded<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.content.fmt(f)
    }
}

impl<T: Content> Wire for Encoded<T> {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.bytes);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Ok(Encoded { content: Arc::new(T::decode(bytes.clone())?), bytes })
    }

    fn encoded_len(&self) -> usize {
        self.bytes.len()
    }
}

impl<T: Content> Message for Encoded<T> {
    fn kind(&self) -> MessageKind {
        self.content.kind()
    }

    fn variant(&self) -> Option<&'static str> {
        self.content.variant()
    }

    fn describe(&self) -> Option<String> {
        self.content.describe()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use super::*;

    static ENCODED: AtomicU64 = AtomicU64::new(0);

    #[derive(Clone, Debug, PartialEq)]
    struct Word(Vec<u8>);

    impl Content for Word {
        fn encode(&self, buffer: &mut Vec<u8>) {
            ENCODED.fetch_add(1, Relaxed);
            buffer.extend_from_slice(&self.0);
        }

        fn decode(bytes: Bytes) -> Result<Self, WireError> {
            match bytes.len() {
                0 => Err(WireError::Truncated { what: "word", need: 1, have: 0 }),
                _ => Ok(Word(bytes.into())),
            }
        }

        fn kind(&self) -> MessageKind {
            MessageKind::Control
        }
    }

    #[test]
    fn content_is_encoded_only_once() {
        let message = Encoded::new(Word(vec![1, 2, 3]));
        let mut buffer = vec![9];
        message.encode(&mut buffer);
        assert_eq!((&buffer[1..], message.encoded_len()), (&[1, 2, 3][..], 3));
        let received = Encoded::<Word>::decode(Bytes::from(buffer).slice(1..)).unwrap();
        assert_eq!((received.bytes(), received.kind()), (message.bytes(), MessageKind::Control));
        let passed_on = received.clone();
        assert_eq!(received.into_content(), passed_on.into_content());
        assert_eq!(ENCODED.load(Relaxed), 1);
        assert!(Encoded::<Word>::decode(Bytes::new()).is_err());
    }
}
