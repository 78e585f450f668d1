//! Ideal signatures, which simulated clusters use instead of real ones.
//!
//! The model is the perfect cryptography that proofs about protocols assume (Dolev and Yao, "On the security of public
//! key protocols", 1983): only the holder of a key can create valid signatures, and anyone can verify them. Here this
//! holds by convention rather than by computational hardness. The verifying code knows the secret too, but simulated
//! Byzantine replicas sign only with their own key, replay or corrupt existing signatures, and do not search for
//! collisions.
//!
//! In virtual time only counts, bytes and rules matter. The cost of a signature comes from
//! [`Costs::sign_ns`](crate::Costs::sign_ns) and [`Costs::verify_ns`](crate::Costs::verify_ns), regardless of the time
//! that the simulating machine spends on it. Real signatures would take nearly all of that machine's time. In real
//! time, protocols that sign use Ed25519.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

/// A key that signs and verifies without cryptography. It provides no security, and is only for simulations.
///
/// ```
/// use protocol_core::IdealKey;
///
/// let (key, other) = (IdealKey::new(b"secret"), IdealKey::new(b"another"));
/// let signature = key.sign(b"yes");
/// assert!(key.holds(b"yes", &signature));
/// assert!(!key.holds(b"no", &signature) && !other.holds(b"yes", &signature));
/// ```
#[derive(Clone, Copy)]
pub struct IdealKey {
    seed: u64,
}

impl IdealKey {
    /// The size of a signature. It equals that of Ed25519, so that messages are as long as in real time.
    pub const SIGNATURE_BYTES: usize = 64;

    /// Derives a key from a secret of any length. The key is a 64-bit hash of the secret.
    pub fn new(secret: &[u8]) -> Self {
        IdealKey { seed: xxh3_64(secret) }
    }

    /// Returns the signature of a message: its XXH3-128 digest seeded with this key, repeated four times.
    pub fn sign(&self, message: &[u8]) -> [u8; Self::SIGNATURE_BYTES] {
        let digest = xxh3_128_with_seed(message, self.seed).to_le_bytes();
        let mut signature = [0; Self::SIGNATURE_BYTES];
        signature.chunks_exact_mut(digest.len()).for_each(|part| part.copy_from_slice(&digest));
        signature
    }

    /// Returns whether `signature` is this key's signature of `message`. A signature of the wrong length is invalid.
    pub fn holds(&self, message: &[u8], signature: &[u8]) -> bool {
        signature == self.sign(message)
    }
}

/// Omits the key, so that it does not appear in logs.
impl std::fmt::Debug for IdealKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IdealKey")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_is_valid_only_for_its_key_and_message() {
        // XXH3 treats short, medium and long messages differently.
        for length in [0, 1, 9, 33, 200, 241, 5_000] {
            let key = IdealKey::new(&[7; 32]);
            let message = vec![1; length];
            let signature = key.sign(&message);
            assert!(IdealKey::new(&[7; 32]).holds(&message, &signature), "{length} bytes");
            assert!(!IdealKey::new(&[8; 32]).holds(&message, &signature), "{length} bytes");
            for bit in 0..8 * signature.len() {
                let mut spoilt = signature;
                spoilt[bit / 8] ^= 1 << (bit % 8);
                assert!(!key.holds(&message, &spoilt), "{length} bytes, bit {bit}");
            }
            for bit in 0..8 * length.min(300) {
                let mut other = message.clone();
                other[bit / 8] ^= 1 << (bit % 8);
                assert!(!key.holds(&other, &signature), "{length} bytes, bit {bit} of the message");
            }
            assert!(!key.holds(&[&message[..], &[1]].concat(), &signature), "{length} bytes and one more");
            assert!(!key.holds(&message, &signature[1..]) && !key.holds(&message, &[]));
        }
    }
}
