//! Finds absolute paths in text, and shortens each to its last part.
//!
//! Nothing in a sentence tells where a path ends, because the name of a folder may hold spaces and punctuation. In doubt
//! the path is taken to go on: a few words that are lost do less harm than a client's name that is passed on.

use std::path::Path;

/// The folders that are the same on every machine. Advice names the settings in them.
const SYSTEM_FOLDERS: [&str; 2] = ["/proc/", "/sys/"];
/// The characters besides white space after which a path can begin. The semicolon ends an entity of HTML.
const BEFORE_PATH: &str = "`'\"(=[{,:;>|@“‘«";
/// The characters besides white space that end the last part of a path.
const AFTER_PATH: &str = "`'\"<>,:;&)]”»";
/// The characters that end every path: the end of a line, of a quotation or of an element.
const HARD_ENDS: [&str; 7] = ["\n", "`", "\"", "<", "”", "»", "&quot;"];
/// The punctuation that ends a clause, and so is in a path only if the folder is found on this machine.
const CLAUSE_ENDS: [&str; 5] = [": ", "; ", ", ", "' ", " | "];
/// The longest name of a folder that file systems allow.
const MAX_NAME_BYTES: usize = 255;
/// The most further words in the name of a folder that is not found on this machine.
const MAX_FURTHER_WORDS: usize = 5;

/// Shortens each absolute path in plain text, Markdown, JSON or markup.
pub(super) fn shorten_in_text(text: &str) -> String {
    let mut shortened = String::with_capacity(text.len());
    let mut copied = 0;
    for (start, _) in text.match_indices('/') {
        if start >= copied
            && let Some(path) = private_path(&text[..start], &text[start..])
        {
            shortened.push_str(&text[copied..start]);
            shortened.push_str(last_part(path));
            copied = start + path.len();
        }
    }
    shortened + &text[copied..]
}

/// Shortens the paths in one argument, such as `--protocol=/a/one.toml,/b/other.toml`. Each ends where the next begins.
pub(super) fn shorten_in_argument(argument: &str) -> String {
    let begins_path = |at: &usize| ["/", "./", "../"].iter().any(|start| argument[*at..].starts_with(start));
    let ends = argument.match_indices([',', '=']).map(|(at, _)| at + 1).filter(begins_path);

    let mut shortened = String::new();
    let mut start = 0;
    for end in ends.chain([argument.len()]) {
        let part = &argument[start..end];
        if part.starts_with('/') {
            shortened += last_part(part);
        } else {
            shortened += &shorten_in_text(part);
        }
        start = end;
    }
    shortened
}

pub(super) fn last_part(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}

/// Returns the private path with which `rest` begins, if the text `before` lets one begin there.
fn private_path<'a>(before: &str, rest: &'a str) -> Option<&'a str> {
    let is_address = rest.starts_with("//") && !rest.starts_with("///");
    let is_of_system = SYSTEM_FOLDERS.iter().any(|folder| rest.starts_with(folder));
    if !can_begin_path(before) || is_address || is_of_system || word_end(rest, 0) == 1 || is_per_second(rest)
    {
        return None;
    }

    let mut end = word_end(rest, 0);
    while let Some(slash) = next_slash(rest, end) {
        end = word_end(rest, slash);
    }

    let path = &rest[..end];
    if path.trim_matches('/').contains('/') { Some(path) } else { None }
}

/// Returns the position of the next slash of the path with which `text` begins, if it goes on beyond `end`.
fn next_slash(text: &str, end: usize) -> Option<usize> {
    let slash = end + text[end..].bytes().take(MAX_NAME_BYTES).position(|byte| byte == b'/')?;
    let between = text[end..slash].replace("&amp;", "&");
    if HARD_ENDS.iter().any(|hard_end| between.contains(hard_end)) {
        return None;
    }
    if Path::new(&text[..slash].replace("&amp;", "&")).is_dir() {
        return Some(slash);
    }

    // The folder may have been removed, or be on another machine.
    let is_name = !CLAUSE_ENDS.iter().any(|clause_end| between.contains(clause_end))
        && between.matches(' ').count() <= MAX_FURTHER_WORDS;
    let is_other_slash = can_begin_path(&text[..slash]) || is_per_second(&text[slash..]);
    if is_name && !is_other_slash && !names_file(&text[..end]) { Some(slash) } else { None }
}

/// Returns the end of the word that begins at `start`.
fn word_end(text: &str, start: usize) -> usize {
    let length = text[start..].find(|c: char| c.is_whitespace() || AFTER_PATH.contains(c));
    length.map_or(text.len(), |length| start + length)
}

fn can_begin_path(before: &str) -> bool {
    // A compiler's flags are joined to their paths.
    if before.ends_with("-L") || before.ends_with("-I") {
        return true;
    }
    // After a tag such as `</b>`, a slash continues a word.
    if before.ends_with('>') && before.rfind('<').is_some_and(|start| before[start..].starts_with("</")) {
        return false;
    }
    before.chars().next_back().is_none_or(|c| c.is_whitespace() || BEFORE_PATH.contains(c))
}

/// Returns whether a text begins with the end of a rate, such as `5 MB/s`.
fn is_per_second(text: &str) -> bool {
    text[..word_end(text, 0)].trim_end_matches('.') == "/s"
}

/// Returns whether a path ends with an extension, such as `.wal`.
fn names_file(path: &str) -> bool {
    let extension = Path::new(path).extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|extension| {
        (1..=4).contains(&extension.len()) && extension.bytes().all(|byte| byte.is_ascii_lowercase())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_paths_are_shortened_in_any_text() {
        for (text, expected) in [
            ("`/home/ann/run/replica-0.wal`: 5 MB/s", "`replica-0.wal`: 5 MB/s"),
            ("'/home/ann/my bin/suite' run --file=/home/ann/s.toml", "'suite' run --file=s.toml"),
            (
                "<td>/home/ann/a.rs:12</td><td>&quot;/srv/b/&quot;</td>",
                "<td>a.rs:12</td><td>&quot;b&quot;</td>",
            ),
            ("PATH=/home/ann/bin:/opt/ann/tools, file:///home/ann/x", "PATH=bin:tools, file:x"),
            ("-L/home/ann/lib {/home/ann/x", "-Llib {x"),
        ] {
            assert_eq!(shorten_in_text(text), expected);
        }
    }

    #[test]
    fn a_path_goes_on_beyond_spaces_and_punctuation() {
        for (text, expected) in [
            ("in /home/ann/Tax Returns/bank/node.py, line 3", "in node.py, line 3"),
            ("File &quot;/Shared Drive/St. Ann's (old)/R &amp; D/a b.py&quot;", "File &quot;a b.py&quot;"),
            ("/srv/v1.2 final/bank/wal: full; see low_load/etcd", "wal: full; see low_load/etcd"),
            ("/home/ann/logs takes 5 MB/s", "logs takes 5 MB/s"),
            ("/home/ann/s.toml has low_load/etcd", "s.toml has low_load/etcd"),
            ("from /home/ann/a to /home/ann/b", "from a to b"),
        ] {
            assert_eq!(shorten_in_text(text), expected);
        }
    }

    #[test]
    fn a_folder_of_this_machine_is_found_whatever_its_name() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("Smith, Ann/bank.com audit: 2");
        std::fs::create_dir_all(&folder).unwrap();

        let text = format!("can't read {}/s.toml: gone", folder.display());
        assert_eq!(shorten_in_text(&text), "can't read s.toml: gone");
    }

    #[test]
    fn a_path_in_an_argument_ends_only_where_the_next_begins() {
        let argument = "--protocol=/home/Smith, Ann/a=b/one.toml,raft-rs,./c/d.toml,/e/f.toml";
        assert_eq!(shorten_in_argument(argument), "--protocol=one.toml,raft-rs,./c/d.toml,f.toml");
    }

    #[test]
    fn what_only_looks_like_a_private_path_stays() {
        let text = "cost/raft-rs/a, 5 /s in a/b, 1 / 2 of a/b, <b>1</b>/2/3<br/> https://example.org/a/b ../a/b \
                    /proc/sys/vm <a href='#'/>";
        assert_eq!(shorten_in_text(text), text);
    }
}
