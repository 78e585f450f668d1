//! The data that gives an application's state its size. It is the same everywhere and never changes, so one snapshot after
//! another is written behind the same bytes, and they are checked on arrival.

use std::sync::{LazyLock, Mutex};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::lock::locked;
use crate::wire::WireError;

/// Data of one application, at most: a snapshot is one message and one record, whose lengths have 31 bits.
pub const MOST_STATE_BYTES: u64 = 2_000_000_000;
/// Begins a snapshot with data. One without begins with a slot, or with the largest number.
const MARK: [u8; 8] = (u64::MAX - 1).to_le_bytes();
/// The mark and the length of the data.
const HEADER_BYTES: usize = 16;
/// Left behind the data, so that a snapshot can grow without moving it.
const ROOM_BYTES: usize = 1 << 20;

/// What the data repeats: random, and longer than the records that file systems compress.
static BLOCK: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut block = vec![0; 1 << 20];
    ChaCha8Rng::seed_from_u64(0).fill_bytes(&mut block);
    block
});

/// The latest snapshot with data of one application.
#[derive(Default)]
pub(crate) struct StateData(Mutex<Bytes>);

impl StateData {
    /// A snapshot with this much data before it. The data is not copied, unless the last snapshot is still in use and
    /// this one differs from it.
    pub(crate) fn attach(&self, snapshot: Bytes, data_bytes: u64) -> Bytes {
        let mut kept = locked(&self.0);
        let last = std::mem::take(&mut *kept);
        if data_bytes == 0 {
            return snapshot;
        }
        let end = HEADER_BYTES + data_bytes as usize;
        let has_data = last.get(MARK.len()..HEADER_BYTES) == Some(&data_bytes.to_le_bytes());
        *kept = if has_data && last[end..] == snapshot {
            last
        } else {
            let free = last.try_into_mut().ok().filter(|_| has_data);
            let mut whole = free.unwrap_or_else(|| data(data_bytes as usize));
            whole.truncate(end);
            whole.put_slice(&snapshot);
            whole.freeze()
        };
        kept.clone()
    }

    /// Takes the data from a snapshot that [`detach`] has found to be whole.
    pub(crate) fn keep(&self, whole: Bytes) {
        *locked(&self.0) = if whole.starts_with(&MARK) { whole } else { Bytes::new() };
    }
}

impl std::fmt::Debug for StateData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateData").finish_non_exhaustive()
    }
}

fn data(length: usize) -> BytesMut {
    let mut whole = BytesMut::with_capacity(HEADER_BYTES + length + ROOM_BYTES);
    whole.put_slice(&MARK);
    whole.put_u64_le(length as u64);
    for start in (0..length).step_by(BLOCK.len()) {
        whole.put_slice(&BLOCK[..BLOCK.len().min(length - start)]);
    }
    whole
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
            reason: "its data is truncated or corrupted".into(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_shares_the_data_of_the_last_one_and_never_alters_it() {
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
    fn data_arrives_whole_or_is_refused() {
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
