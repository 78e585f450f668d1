//! The data that gives an application's state its size. It is the same everywhere, so it is made for each snapshot and
//! checked on arrival, and never kept.

use std::sync::LazyLock;

use bytes::{Buf, BufMut, Bytes};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::wire::WireError;

/// Data of one application, at most: a snapshot is one message and one record, whose lengths have 31 bits.
pub const MOST_STATE_BYTES: u64 = 2_000_000_000;
/// Begins a snapshot with data. One without begins with a slot, or with the largest number.
const MARK: [u8; 8] = (u64::MAX - 1).to_le_bytes();

/// What the data repeats: random, and longer than the records that file systems compress.
static BLOCK: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut block = vec![0; 1 << 20];
    ChaCha8Rng::seed_from_u64(0).fill_bytes(&mut block);
    block
});

/// A snapshot with this much data before it.
pub(crate) fn attach(snapshot: Bytes, data_bytes: u64) -> Bytes {
    if data_bytes == 0 {
        return snapshot;
    }
    let length = data_bytes as usize;
    let mut whole = Vec::with_capacity(16 + length + snapshot.len());
    whole.put_slice(&MARK);
    whole.put_u64_le(data_bytes);
    for start in (0..length).step_by(BLOCK.len()) {
        whole.put_slice(&BLOCK[..BLOCK.len().min(length - start)]);
    }
    whole.put_slice(&snapshot);
    whole.into()
}

/// The snapshot without its data, and how much that was.
pub(crate) fn detach(mut whole: Bytes) -> Result<(Bytes, u64), WireError> {
    if !whole.starts_with(&MARK) {
        return Ok((whole, 0));
    }
    whole.advance(MARK.len());
    let data = whole.try_get_u64_le().ok().and_then(|length| whole.get(..length as usize));
    match data.filter(|data| data.chunks(BLOCK.len()).all(|chunk| BLOCK.starts_with(chunk))) {
        Some(data) => Ok((whole.slice(data.len()..), data.len() as u64)),
        None => Err(WireError::Malformed {
            what: "snapshot of the application",
            reason: "its data is cut short or altered".into(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_arrives_whole_or_is_refused() {
        let snapshot = Bytes::from_static(b"what was applied");
        for length in [0, 1, 1 << 20, 2_500_000] {
            assert_eq!(detach(attach(snapshot.clone(), length)).unwrap(), (snapshot.clone(), length));
        }
        let whole = attach(snapshot, 2_500_000);
        assert!(detach(whole.slice(..2_000_000)).is_err());
        let mut altered = whole.to_vec();
        altered[2_400_000] ^= 1;
        assert!(detach(altered.into()).is_err());
    }
}
