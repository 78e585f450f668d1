//! The filler data that gives an application's state its size. The data is the same on every replica and never changes,
//! so successive snapshots are written after the same bytes, and the receiver can verify them.

use std::sync::{LazyLock, Mutex};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::lock::locked;
use crate::wire::WireError;

/// The maximum size of an application's data. A snapshot is a single message and a single record, whose lengths have 31
/// bits.
pub const MOST_STATE_BYTES: u64 = 2_000_000_000;
/// The prefix of a snapshot with data. A snapshot without data begins with a slot or with `u64::MAX`.
const MAGIC: [u8; 8] = (u64::MAX - 1).to_le_bytes();
/// The size of the mark and of the data's length.
const HEADER_BYTES: usize = 16;
/// The spare capacity after the data, so that a snapshot can grow without a reallocation.
const SPARE_BYTES: usize = 1 << 20;

/// The block that the data repeats. It is random, and longer than the units that file systems compress.
static FILLER_BLOCK: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut block = vec![0; 1 << 20];
    ChaCha8Rng::seed_from_u64(0).fill_bytes(&mut block);
    block
});

/// An application's latest snapshot with data.
#[derive(Default)]
pub(crate) struct StateData(Mutex<Bytes>);

impl StateData {
    /// Returns `snapshot` prefixed with `data_bytes` of data. The previous snapshot's data is reused, unless that
    /// snapshot is still in use and differs from this one.
    pub(crate) fn attach(&self, snapshot: Bytes, data_bytes: u64) -> Bytes {
        let mut kept = locked(&self.0);
        let last = std::mem::take(&mut *kept);
        if data_bytes == 0 {
            return snapshot;
        }
        let end = HEADER_BYTES + data_bytes as usize;
        let has_data = last.get(MAGIC.len()..HEADER_BYTES) == Some(&data_bytes.to_le_bytes());
        *kept = if has_data && last[end..] == snapshot {
            last
        } else {
            let free = last.try_into_mut().ok().filter(|_| has_data);
            let mut whole = free.unwrap_or_else(|| new_data_buffer(data_bytes as usize));
            whole.truncate(end);
            whole.put_slice(&snapshot);
            whole.freeze()
        };
        kept.clone()
    }

    /// Keeps the data of a snapshot that [`detach`] has verified, for reuse.
    pub(crate) fn keep(&self, whole: Bytes) {
        *locked(&self.0) = if whole.starts_with(&MAGIC) { whole } else { Bytes::new() };
    }
}

impl std::fmt::Debug for StateData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateData").finish_non_exhaustive()
    }
}

fn new_data_buffer(length: usize) -> BytesMut {
    let mut whole = BytesMut::with_capacity(HEADER_BYTES + length + SPARE_BYTES);
    whole.put_slice(&MAGIC);
    whole.put_u64_le(length as u64);
    for start in (0..length).step_by(FILLER_BLOCK.len()) {
        whole.put_slice(&FILLER_BLOCK[..FILLER_BLOCK.len().min(length - start)]);
    }
    whole
}

/// Verifies and removes a snapshot's data, and returns the rest of the snapshot and the size of the data.
pub(crate) fn detach(mut whole: Bytes) -> Result<(Bytes, u64), WireError> {
    if !whole.starts_with(&MAGIC) {
        return Ok((whole, 0));
    }
    whole.advance(MAGIC.len());
    let data = whole.try_get_u64_le().ok().and_then(|length| whole.get(..length as usize));
    match data.filter(|data| data.chunks(FILLER_BLOCK.len()).all(|chunk| FILLER_BLOCK.starts_with(chunk))) {
        Some(data) => Ok((whole.slice(data.len()..), data.len() as u64)),
        None => Err(WireError::Malformed {
            what: "snapshot of the application",
            reason: "its data is truncated or corrupted".into(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshots_reuse_data_without_modifying_live_snapshots() {
        let state = StateData::default();
        let attach = |text: &'static str| state.attach(text.into(), 2_500_000);
        let first = attach("first");
        let place = first.as_ptr();
        assert_eq!(attach("first").as_ptr(), place);
        drop(first);
        let second = attach("the second");
        assert_eq!(second.as_ptr(), place);
        let third = attach("third");
        assert_eq!(detach(second).unwrap(), ("the second".into(), 2_500_000));
        assert_eq!(detach(third).unwrap(), ("third".into(), 2_500_000));
    }

    #[test]
    fn truncated_or_corrupted_data_is_rejected() {
        let snapshot = Bytes::from_static(b"what was applied");
        let state = StateData::default();
        let attach = |snapshot, length| state.attach(snapshot, length);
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
