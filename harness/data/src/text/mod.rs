//! Decodes text files written by users. Editors and shells silently add byte order marks, or use UTF-16 or other line
//! endings. Files that look the same on screen must decode to the same text.

use std::borrow::Cow;
use std::fs::File;
use std::io::{Error, ErrorKind, Read};
use std::path::Path;
use std::time::Duration;

mod lines;
mod nearest;
mod toml_file;

pub use lines::Lines;
pub use nearest::{did_you_mean, offer};
pub(crate) use toml_file::explain_error;
pub use toml_file::{at_key, parse, parse_over};

/// The size limit of a file that users write, enough for a million lines.
const MAX_FILE_BYTES: u64 = 32 << 20;

/// The byte order mark that some editors write first.
pub const UTF_8_BOM: &[u8] = &[0xEF, 0xBB, 0xBF];
const UTF_16_LE_BOM: &[u8] = &[0xFF, 0xFE];
const UTF_16_BE_BOM: &[u8] = &[0xFE, 0xFF];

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
    let changed = match to_utf_8(&bytes)? {
        Cow::Borrowed(text) if text.len() == bytes.len() => None,
        changed => Some(changed.into_owned()),
    };
    let text = String::from_utf8(changed.unwrap_or(bytes)).map_err(|error| {
        let (before, rest) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        format!("line {line} is not in UTF-8 (byte {:#04x}): save the file as UTF-8", rest[0])
    })?;
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text })
}

/// Converts text to UTF-8 without a byte order mark. UTF-16 is recognised by its mark, or by a zero byte in the first
/// character, because all supported formats begin with an ASCII character. Other input is returned unchanged.
pub(crate) fn to_utf_8(bytes: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    if let Some(text) = bytes.strip_prefix(UTF_8_BOM) {
        return Ok(text.into());
    }
    let (text, unit): (_, fn([u8; 2]) -> u16) = if let Some(text) = bytes.strip_prefix(UTF_16_LE_BOM) {
        (text, u16::from_le_bytes)
    } else if let Some(text) = bytes.strip_prefix(UTF_16_BE_BOM) {
        (text, u16::from_be_bytes)
    } else {
        match bytes {
            [first, 0, ..] if *first != 0 => (bytes, u16::from_le_bytes),
            [0, second, ..] if *second != 0 => (bytes, u16::from_be_bytes),
            _ => return Ok(bytes.into()),
        }
    };
    let (pairs, odd) = text.as_chunks::<2>();
    let decoded = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<String, _>>();
    match decoded {
        Ok(text) if odd.is_empty() => Ok(text.into_bytes().into()),
        _ => Err("its UTF-16 is damaged or truncated: save the file as UTF-8".into()),
    }
}

/// Parses an age such as `7d`. A bare `m` is rejected, because a user who meant months would lose everything older than
/// that many minutes.
pub fn parse_age(text: &str) -> Option<Duration> {
    let has_bare_m = text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "m");
    humantime::parse_duration(text).ok().filter(|_| !has_bare_m)
}

/// Returns `text` in each encoding and line-ending style that users save, with a name for each.
#[doc(hidden)]
pub fn as_saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let utf_16 =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    vec![
        ("UTF-8 with a mark", [UTF_8_BOM, text.as_bytes()].concat()),
        ("little-endian UTF-16 with a mark", utf_16(&format!("\u{feff}{text}"), u16::to_le_bytes)),
        ("big-endian UTF-16 with a mark", utf_16(&format!("\u{feff}{text}"), u16::to_be_bytes)),
        ("little-endian UTF-16", utf_16(text, u16::to_le_bytes)),
        ("big-endian UTF-16", utf_16(text, u16::to_be_bytes)),
        ("line ends of Windows", text.replace('\n', "\r\n").into_bytes()),
        ("line ends of old Macs", text.replace('\n', "\r").into_bytes()),
        ("a mark and line ends of Windows", [UTF_8_BOM, text.replace('\n', "\r\n").as_bytes()].concat()),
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
        assert_eq!(
            error(b"a = 1\nb = \"Z\xFCrich\"\n"),
            "line 2 is not in UTF-8 (byte 0xfc): save the file as UTF-8"
        );
        let damaged = "its UTF-16 is damaged or truncated: save the file as UTF-8";
        assert_eq!(error(b"\xFF\xFEa\0b"), damaged);
        assert_eq!(error(b"a\0\x00\xD8b\0"), damaged);
    }

    proptest::proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..50)) {
            decode(bytes).ok();
        }
    }
}
