//! Reads the text of a file, which may be compressed.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use consensus_bench_data::text::decode;
use flate2::read::MultiGzDecoder;

use super::ImportError;

/// The maximum size of a text. A parsed history takes up to six times as much memory.
const MAX_BYTES: u64 = 1 << 30;

const GZIP_MAGIC: &[u8] = &[0x1F, 0x8B];
/// The magic bytes of unsupported binary formats, each with its error message.
const UNSUPPORTED_FORMATS: [(&[u8], &str); 5] = [
    (b"PK\x03\x04", "it is compressed: unpack it first, with `unzip`"),
    (b"\x28\xB5\x2F\xFD", "it is compressed: unpack it first, with `unzstd`"),
    (b"\xFD7zXZ", "it is compressed: unpack it first, with `unxz`"),
    (b"BZh", "it is compressed: unpack it first, with `bunzip2`"),
    (b"JEPSEN", "it is in Jepsen's own binary format: import the history.edn beside it"),
];

/// The places of the history in the folder of a Jepsen test, or in the `store` above it, from the most complete one on.
const HISTORIES: [&str; 4] = ["history.edn", "history.txt", "latest/history.edn", "latest/history.txt"];

/// Returns the history in one of Jepsen's folders, and any other path as it is.
pub(crate) fn file_of(path: &Path) -> PathBuf {
    HISTORIES.iter().map(|name| path.join(name)).find(|file| file.is_file()).unwrap_or_else(|| path.into())
}

pub(super) fn read_text(path: &Path) -> Result<String, ImportError> {
    let unusable = |reason: String| ImportError::Unusable { path: path.into(), reason };
    if path.is_dir() {
        return Err(unusable("it is a folder without Jepsen's history.edn: name a file in it".into()));
    }
    let unreadable = |source| ImportError::Unreadable { path: path.into(), source };
    let too_large = || ImportError::TooLarge { path: path.into() };
    let file = File::open(path).map_err(unreadable)?;
    let size = file.metadata().map_err(unreadable)?.len();
    if size > MAX_BYTES {
        return Err(too_large());
    }
    let mut bytes = Vec::with_capacity(size as usize);
    // Limit the read as well, because the file may grow or be a pipe.
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if let Some((_, remedy)) = UNSUPPORTED_FORMATS.iter().find(|(begins, _)| bytes.starts_with(begins)) {
        return Err(unusable((*remedy).into()));
    }
    if bytes.starts_with(GZIP_MAGIC) {
        let mut text = Vec::new();
        let unpacked = MultiGzDecoder::new(&bytes[..]).take(MAX_BYTES + 1).read_to_end(&mut text);
        unpacked.map_err(|error| unusable(format!("its gzip is damaged or truncated: {error}")))?;
        bytes = text;
    }
    if bytes.len() as u64 > MAX_BYTES {
        return Err(too_large());
    }
    decode(bytes).map_err(unusable)
}
