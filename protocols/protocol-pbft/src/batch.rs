//! Batches, the unit that gets a sequence number. A batch lists the ids and digests of requests, without payloads.

use bytes::Bytes;
use protocol_core::CommandId;

use crate::authenticator::Digest;

/// The ordered entries of a batch's requests, and the digest of that list.
///
/// A received batch carries the digest that its sender claims. [`is_genuine`](Batch::is_genuine) verifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    digest: Digest,
    entries: Bytes,
}

/// A reference to a request in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The request's id.
    pub id: CommandId,
    /// The digest of the request's id and payload.
    pub digest: Digest,
}

impl Entry {
    const BYTES: usize = 8 + Digest::BYTES;

    fn read(bytes: &[u8]) -> Self {
        let mut id = [0; 8];
        let mut digest = [0; Digest::BYTES];
        id.copy_from_slice(&bytes[..8]);
        digest.copy_from_slice(&bytes[8..]);
        Entry { id: CommandId(u64::from_le_bytes(id)), digest: Digest(digest) }
    }
}

impl Batch {
    /// Creates a batch from `entries`.
    pub fn of(entries: impl IntoIterator<Item = Entry>) -> Self {
        let mut bytes = Vec::new();
        for entry in entries {
            bytes.extend_from_slice(&entry.id.0.to_le_bytes());
            bytes.extend_from_slice(&entry.digest.0);
        }
        Batch { digest: Digest::of(&bytes), entries: bytes.into() }
    }

    /// Returns the empty batch, with which a new primary fills gaps (OSDI '99 §4.4).
    pub fn null() -> Self {
        Batch::of([])
    }

    /// Creates a batch from received bytes without verifying the digest. Returns `None` if the bytes are not a whole
    /// number of entries.
    pub fn claimed(digest: Digest, entries: Bytes) -> Option<Self> {
        entries.len().is_multiple_of(Entry::BYTES).then_some(Batch { digest, entries })
    }

    /// Returns whether the claimed digest matches the entries.
    pub fn is_genuine(&self) -> bool {
        Digest::of(&self.entries) == self.digest
    }

    /// Returns the claimed digest.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Returns the encoded entries.
    pub fn bytes(&self) -> &Bytes {
        &self.entries
    }

    /// Returns the number of requests.
    pub fn len(&self) -> usize {
        self.entries.len() / Entry::BYTES
    }

    /// Returns whether this is the null batch.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the entries in order.
    pub fn entries(&self) -> impl Iterator<Item = Entry> + '_ {
        self.entries.chunks_exact(Entry::BYTES).map(Entry::read)
    }

    /// Returns the entry at `index`, or `None` if it is out of range.
    pub fn entry(&self, index: usize) -> Option<Entry> {
        let from = index.checked_mul(Entry::BYTES)?;
        self.entries.get(from..from + Entry::BYTES).map(Entry::read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_digest_depends_on_entries_and_their_order() {
        let entry = |id: u64| Entry { id: CommandId(id), digest: Digest::of(&id.to_le_bytes()) };
        let batch = Batch::of([entry(1), entry(2)]);
        assert_eq!(batch.entries().collect::<Vec<_>>(), [entry(1), entry(2)]);
        assert_eq!((batch.len(), batch.entry(1)), (2, Some(entry(2))));
        assert_ne!(batch.digest(), Batch::of([entry(2), entry(1)]).digest());
        assert!(batch.is_genuine() && Batch::null().is_genuine());
        let forged = Batch::claimed(Batch::null().digest(), batch.bytes().clone()).unwrap();
        assert!(!forged.is_genuine());
        assert_eq!(Batch::claimed(batch.digest(), batch.bytes().slice(1..)), None);
    }
}
