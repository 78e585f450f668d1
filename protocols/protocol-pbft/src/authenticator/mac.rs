//! Message authentication codes (MACs): keyed BLAKE3, truncated to 128 bits.

use blake3::Hash;

/// A message authentication code.
pub type Tag = [u8; 16];

/// A secret key that two parties share.
#[derive(Clone)]
pub(crate) struct MacKey([u8; 32]);

impl MacKey {
    pub(crate) fn new(key: [u8; 32]) -> Self {
        MacKey(key)
    }

    pub(crate) fn tag(&self, statement: &[u8]) -> Tag {
        truncate_to_tag(blake3::keyed_hash(&self.0, statement))
    }

    pub(crate) fn check(&self, statement: &[u8], tag: &Tag) -> bool {
        // Compares in constant time, so that peers cannot learn how many bytes were correct.
        let difference = self.tag(statement).iter().zip(tag).fold(0, |all, (a, b)| all | (a ^ b));
        std::hint::black_box(difference) == 0
    }
}

/// Omits the key, so that it never appears in logs.
impl std::fmt::Debug for MacKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MacKey")
    }
}

fn truncate_to_tag(hash: Hash) -> Tag {
    let mut tag = Tag::default();
    tag.copy_from_slice(&hash.as_bytes()[..16]);
    tag
}
