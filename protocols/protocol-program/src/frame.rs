//! The frames between the harness and a replica program. `docs/reference/frames.md` specifies them.
//!
//! Frames are binary, because lines of JSON take about five times the CPU time at 64 clients.

use std::io::{ErrorKind, Read};

use bytes::{Buf, BufMut, Bytes};

use crate::room::OUT_OF_MEMORY;

/// The start of every frame. Its last byte is the version.
pub const MAGIC: [u8; 4] = *b"CBF1";
/// The size limit for the items of a frame.
pub const LARGEST_FRAME_BYTES: usize = 1 << 30;
const HEADER_BYTES: usize = 8;
/// The maximum number of bytes that are allocated for a frame before its content has arrived.
const MAX_INITIAL_CAPACITY: usize = 4 << 20;

/// Tags of the items that the program receives.
pub(crate) mod input {
    pub const HELLO: u8 = 1;
    pub const DROP: u8 = 2;
    pub const ROUND: u8 = 3;
    pub const BOOT: u8 = 4;
    pub const RECORD: u8 = 5;
    pub const START: u8 = 6;
    pub const MESSAGE: u8 = 7;
    pub const TIMER: u8 = 8;
    pub const REQUEST: u8 = 9;
    pub const READ: u8 = 10;
    pub const LINK: u8 = 11;
    pub const SYNCED: u8 = 12;
    pub const SNAPSHOT: u8 = 13;
    pub const TRANSFER: u8 = 14;
}

/// Tags of the items that the program sends.
pub(crate) mod output {
    pub const MESSAGE_TYPE: u8 = 64;
    pub const SEND: u8 = 65;
    pub const PERSIST: u8 = 66;
    pub const CHECKPOINT: u8 = 67;
    pub const SYNC: u8 = 68;
    pub const SET_TIMER: u8 = 69;
    pub const CANCEL_TIMER: u8 = 70;
    pub const DELIVER: u8 = 71;
    pub const REJECT: u8 = 72;
    pub const VIEW: u8 = 73;
    pub const PROPOSED: u8 = 74;
    pub const WANT_SNAPSHOT: u8 = 75;
    pub const RESTORE: u8 = 76;
    pub const ANSWER_READ: u8 = 77;
    pub const DESCRIBE: u8 = 78;
    pub const LOG: u8 = 79;
}

/// One input or effect. Its tag defines what the other fields mean.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    pub(crate) tag: u8,
    pub(crate) a: u64,
    pub(crate) b: u64,
    pub(crate) data: Bytes,
}

impl Item {
    /// Removes the first item from the rest of a frame.
    pub(crate) fn take(rest: &mut Bytes) -> Result<Item, String> {
        let cut = |_| "sent a frame that ends within the header of an item".to_string();
        let tag = rest.try_get_u8().map_err(cut)?;
        let a = rest.try_get_u64_le().map_err(cut)?;
        let b = rest.try_get_u64_le().map_err(cut)?;
        let length = rest.try_get_u32_le().map_err(cut)? as usize;
        if length > rest.len() {
            return Err(format!("sent an item of {length} bytes in a frame with {} bytes left", rest.len()));
        }
        Ok(Item { tag, a, b, data: if length == 0 { Bytes::new() } else { rest.split_to(length) } })
    }
}

/// Appends an item.
pub(crate) fn put(items: &mut Vec<u8>, tag: u8, a: u64, b: u64, data: &[u8]) {
    items.put_u8(tag);
    items.put_u64_le(a);
    items.put_u64_le(b);
    items.put_u32_le(data.len() as u32);
    items.put_slice(data);
}

/// Replaces the content of `frame` by a frame with the items that `fill` appends.
pub(crate) fn build(frame: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) -> Result<(), String> {
    frame.clear();
    frame.put_slice(&MAGIC);
    frame.put_u32_le(0);
    fill(frame);
    let length = frame.len() - HEADER_BYTES;
    if length > LARGEST_FRAME_BYTES {
        return Err(format!(
            "would receive a frame of {length} bytes, above the limit of 1 GiB: use smaller payloads, or CHECKPOINT"
        ));
    }
    frame[MAGIC.len()..HEADER_BYTES].copy_from_slice(&(length as u32).to_le_bytes());
    Ok(())
}

/// The reason why no frame was read.
#[derive(Debug, PartialEq, Eq)]
pub enum NoFrame {
    /// The stream ended.
    Closed,
    /// The stream contains something other than a frame. The text continues a sentence that begins with "the program".
    Invalid(String),
}

/// Reads a frame and returns its items.
pub fn read(stream: &mut impl Read) -> Result<Bytes, NoFrame> {
    let mut header = [0; HEADER_BYTES];
    let mut filled = 0;
    // Checked after every read, so that a short line of text is reported without waiting for more.
    while filled < HEADER_BYTES {
        match stream.read(&mut header[filled..]) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return Err(NoFrame::Closed),
            Ok(count) => filled += count,
        }
        if !MAGIC.starts_with(&header[..filled.min(MAGIC.len())]) {
            return Err(NoFrame::Invalid(describe_bad_magic(&header[..filled])));
        }
    }
    let length = (&header[MAGIC.len()..]).get_u32_le() as usize;
    if length > LARGEST_FRAME_BYTES {
        return Err(NoFrame::Invalid(format!(
            "announced a frame of {length} bytes, above the limit of 1 GiB"
        )));
    }
    let mut items = Vec::with_capacity(length.min(MAX_INITIAL_CAPACITY));
    match stream.take(length as u64).read_to_end(&mut items) {
        Ok(count) if count == length => Ok(items.into()),
        Err(error) if error.kind() == ErrorKind::OutOfMemory => Err(NoFrame::Invalid(OUT_OF_MEMORY.into())),
        _ => Err(NoFrame::Closed),
    }
}

fn describe_bad_magic(start: &[u8]) -> String {
    match start.strip_prefix(&MAGIC[..3]) {
        Some([version, ..]) => format!(
            "uses version {} of the frames, but this harness supports version 1: copy the library that `new --language` writes",
            version.escape_ascii()
        ),
        _ => format!(
            "wrote \"{}…\" to standard output, where only frames belong: print to standard error",
            start.escape_ascii()
        ),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn invalid(mut bytes: &[u8]) -> String {
        match read(&mut bytes) {
            Err(NoFrame::Invalid(why)) => why,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn out_of_memory_is_not_blamed_on_the_program() {
        struct Full;
        impl Read for Full {
            fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
                Err(ErrorKind::OutOfMemory.into())
            }
        }
        let header = [&MAGIC[..], &8u32.to_le_bytes()].concat();
        assert!(
            matches!(read(&mut Read::chain(&header[..], Full)), Err(NoFrame::Invalid(why)) if why == OUT_OF_MEMORY)
        );
    }

    #[test]
    fn a_frame_has_the_documented_bytes() {
        let mut frame = Vec::new();
        build(&mut frame, |items| put(items, input::MESSAGE, 2, 1, b"hi")).unwrap();
        assert_eq!(frame, b"CBF1\x17\0\0\0\x07\x02\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0hi");
    }

    #[test]
    fn text_wrong_versions_and_huge_frames_are_reported() {
        assert!(invalid(b"a\n").starts_with("wrote \"a\\n…\""));
        assert!(invalid(b"CBF2\0\0\0\0").starts_with("uses version 2 "));
        assert!(invalid(b"CBF1\xff\xff\xff\xff").starts_with("announced a frame of 4294967295 bytes"));
        assert_eq!(read(&mut &b"CBF1\x05\0\0\0abc"[..]), Err(NoFrame::Closed));
    }

    proptest! {
        #[test]
        fn items_are_read_as_they_were_written(all in vec((any::<(u8, u64, u64)>(), vec(any::<u8>(), 0..40)), 0..8)) {
            let mut frame = Vec::new();
            build(&mut frame, |items| all.iter().for_each(|((tag, a, b), data)| put(items, *tag, *a, *b, data))).unwrap();
            let mut rest = read(&mut &frame[..]).unwrap();
            for ((tag, a, b), data) in all {
                prop_assert_eq!(Item::take(&mut rest), Ok(Item { tag, a, b, data: data.into() }));
            }
            prop_assert!(rest.is_empty());
        }
    }
}
