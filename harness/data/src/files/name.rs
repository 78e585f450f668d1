//! Converts the name of a scenario or protocol to a file name, by the same rule for all files.

use xxhash_rust::xxh3::xxh3_64;

/// The maximum length of a file name in bytes. File systems allow 255, and some reserve a few of these.
const MAX_NAME_BYTES: usize = 240;
/// The number of characters kept from a name that has to be changed, so that the file stays recognisable.
const MAX_PREFIX_CHARACTERS: usize = 100;

/// Returns a file name for `name`, with the extension `ending`.
///
/// A name of letters, digits, `.`, `_` and `-` is unchanged. Any other name, or one that is too long, is sanitised and
/// gets a digest of the original appended. Two names thus never share a file, and no name can escape its folder.
pub fn file_name(name: &str, ending: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let fits = !name.is_empty() && name.len() + 1 + ending.len() <= MAX_NAME_BYTES;
    if fits && !name.starts_with('.') && name.chars().all(is_plain) {
        return format!("{name}.{ending}");
    }
    let shown = name.trim_start_matches('.').chars().take(MAX_PREFIX_CHARACTERS);
    let shown: String = shown.map(|c| if is_plain(c) { c } else { '-' }).collect();
    format!("{shown}-{:016x}.{ending}", xxh3_64(name.as_bytes()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn plain_names_are_unchanged_and_others_stay_distinct() {
        assert_eq!(file_name("high_load.raft-rs.0-load", "hlog"), "high_load.raft-rs.0-load.hlog");
        let long = "n".repeat(240);
        let one = file_name(&format!("{long}.a"), "hlog");
        let other = file_name(&format!("{long}.b"), "hlog");
        assert!(one != other && one.len() < MAX_NAME_BYTES, "{one}");
        assert_ne!(file_name("a/b", "json"), file_name("a-b", "json"));
        assert!(file_name("../raft", "json").starts_with("-raft-"));
    }

    proptest! {
        #[test]
        fn every_name_yields_a_safe_file_name(name in any::<String>()) {
            let file = file_name(&name, "json");
            prop_assert!(file.len() <= MAX_NAME_BYTES && !file.starts_with('.') && !file.contains(['/', '\\', ':']));
            prop_assert!(file.ends_with(".json"));
        }
    }
}
