//! Decodes text files written by users. Editors and shells silently add byte order marks, or use UTF-16 or other line
//! endings. Files that look the same on screen must decode to the same text.

use std::borrow::Cow;
use std::fs::File;
use std::io::{Error, ErrorKind, Read};
use std::path::Path;

/// The size limit of a file that users write, enough for a million lines.
const MAX_FILE_BYTES: u64 = 32 << 20;

/// Reads a text file written by a user, and normalises its line endings to `\n`. A file of more than 32 MiB is refused.
pub fn read(path: &Path) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES {
        let reason = format!("it is larger than the limit of {} MiB", MAX_FILE_BYTES >> 20);
        return Err(Error::new(ErrorKind::FileTooLarge, reason));
    }
    decode(bytes).map_err(|reason| Error::new(ErrorKind::InvalidData, reason))
}

/// Decodes the content of such a file. Some files are large, so the text is copied only if it has to change.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let text = match to_utf_8(&bytes)? {
        Cow::Borrowed(text) if text.len() == bytes.len() => String::from_utf8(bytes).unwrap_or_default(),
        changed => changed.into_owned(),
    };
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text })
}

/// Decodes UTF-8, or the encoding that a byte order mark names. No text contains a zero, but UTF-16 without a mark
/// would otherwise pass for UTF-8.
pub fn to_utf_8(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    // The file may be a whole program, so decoding ends at the first invalid byte.
    let bytes = match std::str::from_utf8(bytes) {
        Err(error) if encoding_rs::Encoding::for_bom(bytes).is_none() => &bytes[..=error.valid_up_to()],
        _ => bytes,
    };
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if !is_malformed && !text.contains('\0') {
        return Ok(text);
    }
    let line = text.split([char::REPLACEMENT_CHARACTER, '\0']).next().unwrap_or_default().split('\n').count();
    Err(format!("line {line} is not text in {}: save the file as UTF-8", encoding.name()))
}

/// Returns `text` in each encoding and line-ending style that users save, with a name for each.
pub fn as_saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let utf_16 =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    vec![
        ("UTF-8 with a mark", format!("\u{feff}{text}").into_bytes()),
        ("little-endian UTF-16 with a mark", utf_16(&format!("\u{feff}{text}"), u16::to_le_bytes)),
        ("big-endian UTF-16 with a mark", utf_16(&format!("\u{feff}{text}"), u16::to_be_bytes)),
        ("line ends of Windows", text.replace('\n', "\r\n").into_bytes()),
        ("line ends of old Macs", text.replace('\n', "\r").into_bytes()),
        ("a mark and line ends of Windows", format!("\u{feff}{text}").replace('\n', "\r\n").into_bytes()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_encodings_and_line_endings_decode_equally() {
        let text = "# Zürich → 🦀\na = 1\n\nb = 2\n";
        assert_eq!(decode(text.into()).unwrap(), text);
        for (how, bytes) in as_saved(text) {
            assert_eq!(decode(bytes).unwrap(), text, "{how}");
        }
        assert_eq!(decode(Vec::new()).unwrap(), "");
    }

    #[test]
    fn other_encodings_and_damage_are_refused_with_the_remedy() {
        let error = |bytes: &[u8]| decode(bytes.to_vec()).unwrap_err();
        let refusal =
            |line, encoding| format!("line {line} is not text in {encoding}: save the file as UTF-8");
        assert_eq!(error(b"a = 1\nb = \"Z\xFCrich\"\n"), refusal(2, "UTF-8"));
        assert_eq!(error(b"\xFF\xFEa\0b"), refusal(1, "UTF-16LE"));
        assert_eq!(error(b"\xFE\xFF\0\n\xD8\x00\0b"), refusal(2, "UTF-16BE"));
        for without_mark in [b"a\0b\0", b"\0a\0b"] {
            assert_eq!(error(without_mark), refusal(1, "UTF-8"));
        }
    }

    proptest::proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..50)) {
            decode(bytes).ok();
        }
    }
}
