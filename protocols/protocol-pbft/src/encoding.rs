//! The byte encoding of messages and records. Integers are little endian, and lists are prefixed with their length.

use bytes::{Buf, Bytes};
use protocol_core::{ReplicaId, WireError};

use crate::authenticator::{Digest, Signature};

/// Appends encoded values to a buffer.
pub(crate) trait Put {
    fn u64(&mut self, value: u64);
    fn u32(&mut self, value: u32);
    fn digest(&mut self, digest: &Digest);
    fn signature(&mut self, signature: &Signature);
    /// Appends `bytes`, prefixed with their length.
    fn block(&mut self, bytes: &[u8]);
}

impl Put for Vec<u8> {
    fn u64(&mut self, value: u64) {
        self.extend_from_slice(&value.to_le_bytes());
    }

    fn u32(&mut self, value: u32) {
        self.extend_from_slice(&value.to_le_bytes());
    }

    fn digest(&mut self, digest: &Digest) {
        self.extend_from_slice(&digest.0);
    }

    fn signature(&mut self, signature: &Signature) {
        self.extend_from_slice(&signature.to_bytes());
    }

    fn block(&mut self, bytes: &[u8]) {
        self.u32(bytes.len() as u32);
        self.extend_from_slice(bytes);
    }
}

/// A decoder that reports truncated input as an error.
pub(crate) struct Reader {
    what: &'static str,
    bytes: Bytes,
}

impl Reader {
    pub(crate) fn new(what: &'static str, bytes: Bytes) -> Self {
        Reader { what, bytes }
    }

    fn ensure_remaining(&self, need: usize) -> Result<(), WireError> {
        let have = self.bytes.len();
        if have < need {
            return Err(WireError::Truncated { what: self.what, need, have });
        }
        Ok(())
    }

    pub(crate) fn byte(&mut self) -> Result<u8, WireError> {
        self.ensure_remaining(1)?;
        Ok(self.bytes.get_u8())
    }

    pub(crate) fn u64(&mut self) -> Result<u64, WireError> {
        self.ensure_remaining(8)?;
        Ok(self.bytes.get_u64_le())
    }

    pub(crate) fn u32(&mut self) -> Result<u32, WireError> {
        self.ensure_remaining(4)?;
        Ok(self.bytes.get_u32_le())
    }

    pub(crate) fn replica(&mut self) -> Result<ReplicaId, WireError> {
        self.u32().map(ReplicaId)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        self.ensure_remaining(N)?;
        let mut array = [0; N];
        self.bytes.copy_to_slice(&mut array);
        Ok(array)
    }

    pub(crate) fn digest(&mut self) -> Result<Digest, WireError> {
        self.array().map(Digest)
    }

    pub(crate) fn signature(&mut self) -> Result<Signature, WireError> {
        self.array().map(|bytes: [u8; 64]| Signature::from_bytes(&bytes))
    }

    pub(crate) fn block(&mut self) -> Result<Bytes, WireError> {
        let length = self.u32()? as usize;
        self.ensure_remaining(length)?;
        Ok(self.bytes.split_to(length))
    }

    /// Reads a list whose items take at least `least` bytes each. The length is checked first, so that a forged length
    /// allocates no memory.
    pub(crate) fn list<T>(
        &mut self,
        least: usize,
        mut item: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        let length = self.u32()? as usize;
        self.ensure_remaining(length.saturating_mul(least))?;
        (0..length).map(|_| item(self)).collect()
    }

    pub(crate) fn malformed(&self, reason: String) -> WireError {
        WireError::Malformed { what: self.what, reason }
    }

    /// Fails if any bytes are left over.
    pub(crate) fn end(self) -> Result<(), WireError> {
        match self.bytes.len() {
            0 => Ok(()),
            left => Err(self.malformed(format!("{left} bytes too many"))),
        }
    }
}

/// The bytes that a proof authenticates: the message, or its digest if the message is long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Statement {
    bytes: [u8; Statement::MAX_BYTES],
    length: usize,
}

impl Statement {
    /// The block size of the hash function.
    const MAX_BYTES: usize = 64;
    /// The prefix of a digest. No message begins with this byte.
    pub(crate) const DIGEST_PREFIX: u8 = 255;

    pub(crate) fn new(encoded: &[u8]) -> Self {
        let mut bytes = [0; Self::MAX_BYTES];
        if encoded.len() <= Self::MAX_BYTES {
            bytes[..encoded.len()].copy_from_slice(encoded);
            return Statement { bytes, length: encoded.len() };
        }
        bytes[0] = Self::DIGEST_PREFIX;
        bytes[1..=Digest::BYTES].copy_from_slice(&Digest::of(encoded).0);
        Statement { bytes, length: 1 + Digest::BYTES }
    }

    /// Returns the statement for a view, a sequence number and a digest.
    pub(crate) fn for_vote(tag: u8, [view, seq]: [u64; 2], digest: &Digest) -> Self {
        let mut bytes = [0; Self::MAX_BYTES];
        bytes[0] = tag;
        bytes[1..9].copy_from_slice(&view.to_le_bytes());
        bytes[9..17].copy_from_slice(&seq.to_le_bytes());
        bytes[17..49].copy_from_slice(&digest.0);
        Statement { bytes, length: 49 }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}
