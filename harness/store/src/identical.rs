//! Tells whether two builds are the same program.

use std::path::Path;

/// The bytes that precede the linker's build id, and the length of that id.
const BUILD_ID_PREFIX: &[u8] = b"\x03\0\0\0GNU\0";
const BUILD_ID_BYTES: usize = 20;
/// The build folders of the two sides, as they appear in the programs.
const BUILD_FOLDERS: [&[u8]; 2] = [b"/gate/base/", b"/gate/head/"];
/// Equal blocks of this size are skipped at once.
const BLOCK_BYTES: usize = 4096;

/// Returns whether two programs without debug sections are identical in everything that runs.
pub fn are_stripped_identical(one: &Path, other: &Path) -> bool {
    let contents = std::fs::read(one).ok().zip(std::fs::read(other).ok());
    contents.is_some_and(|(one, other)| differ_only_in_build_ids(&one, &other))
}

/// Returns whether two programs differ only in the linker's build id and the build folder, whose path is equally long
/// on both sides.
fn differ_only_in_build_ids(one: &[u8], other: &[u8]) -> bool {
    let around = |bytes: &[u8], index: usize, before: usize, after: usize, wanted: &[u8]| {
        let part = &bytes[index.saturating_sub(before)..(index + after).min(bytes.len())];
        part.windows(wanted.len()).any(|window| window == wanted)
    };
    let is_name = |index: usize| {
        around(one, index, BUILD_ID_PREFIX.len() + BUILD_ID_BYTES - 1, 0, BUILD_ID_PREFIX)
            || (around(one, index, BUILD_FOLDERS[0].len(), BUILD_FOLDERS[0].len(), BUILD_FOLDERS[0])
                && around(other, index, BUILD_FOLDERS[1].len(), BUILD_FOLDERS[1].len(), BUILD_FOLDERS[1]))
    };
    let blocks = (0..one.len()).step_by(BLOCK_BYTES).map(|start| start..one.len().min(start + BLOCK_BYTES));
    let unequal = blocks.filter(|block| one[block.clone()] != other[block.clone()]);
    one.len() == other.len() && unequal.flatten().filter(|&index| one[index] != other[index]).all(is_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_build_id_and_folder_may_differ() {
        let program = |folder: &str, id: u8, code: u8| {
            let text = format!("/x/gate/{folder}/harness");
            [
                &[0; BLOCK_BYTES - 9][..],
                BUILD_ID_PREFIX,
                &[id; BUILD_ID_BYTES],
                &[code],
                b"0123456789abcdef",
                text.as_bytes(),
            ]
            .concat()
        };
        let base = program("base", 1, 7);
        assert!(differ_only_in_build_ids(&base, &program("head", 2, 7)));
        assert!(!differ_only_in_build_ids(&base, &program("head", 2, 8)));
        assert!(!differ_only_in_build_ids(&base, &base[1..]));
    }
}
