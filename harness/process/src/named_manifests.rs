//! The manifests that the user named on the command line. Every process of a run needs them, so they are passed in the
//! environment. The gate's copies of this program read them from a file next to the copy instead.
//!
//! Only the command line can name a manifest. Stored files hold only the protocol's name, so that a result or receipt
//! can never start a program.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The environment variable that holds the list as JSON. Child processes and other hosts inherit variables that begin
/// with `CONSENSUS_BENCH_PROGRAM_`.
pub const VARIABLE: &str = "CONSENSUS_BENCH_PROGRAM_MANIFESTS";

/// The environment variable that makes a process refuse to read any manifest. The MCP server sets it for the commands of
/// assistants.
pub const FORBIDDEN: &str = "CONSENSUS_BENCH_NO_MANIFESTS";

/// Commands that need a manifest, although their hints name no protocol.
const ALL_PROTOCOL_COMMANDS: [&str; 3] = ["baseline exact", "calibrate noise", "recommend"];

/// A manifest whose program is built.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedManifest {
    /// The name of its protocol.
    pub name: String,
    /// Its path as the user would type it again.
    pub typed: String,
    /// Its absolute path.
    pub path: PathBuf,
}

/// The meaning of a command-line word in the position of a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Referent<'a> {
    /// A protocol of the suite. A bare name always means a protocol, even if a folder has that name, because naming a
    /// manifest runs its commands.
    Name,
    /// A path without a manifest's extension. A folder stands for its `protocol.toml`.
    Path,
    /// The file of a manifest.
    Manifest {
        /// Its path.
        path: &'a str,
        /// The text after the path, such as a read mode.
        variant: &'a str,
    },
}

impl Referent<'_> {
    /// Returns what a word refers to. Only its spelling decides, so the answer is the same in every folder and at every time.
    pub fn of(word: &str) -> Referent<'_> {
        const EXTENSION: &str = ".toml";
        let parts = word.to_ascii_lowercase().rfind(EXTENSION).map(|at| word.split_at(at + EXTENSION.len()));
        match parts.filter(|(_, variant)| variant.is_empty() || variant.starts_with([':', '+', '@'])) {
            Some((path, variant)) => Referent::Manifest { path, variant },
            None if word == "." || word.contains('/') => Referent::Path,
            None => Referent::Name,
        }
    }
}

/// Returns the manifests of this process.
pub fn all() -> Vec<NamedManifest> {
    let beside = std::env::current_exe().and_then(|program| std::fs::read_to_string(file_beside(&program)));
    let text = beside.ok().or_else(|| std::env::var(VARIABLE).ok());
    text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// Returns the manifest of a protocol, whose name may end in a mode of reads, a variant or a place.
pub fn of_protocol(protocol: &str) -> Option<NamedManifest> {
    let name = protocol.split([':', '+', '@']).next()?;
    all().into_iter().find(|one| one.name == name)
}

/// Returns the path of the file that replaces [`VARIABLE`] for one copy of this program.
pub fn file_beside(program: &Path) -> PathBuf {
    program.with_extension("manifests")
}

/// Replaces protocol names with the paths of their manifests in the commands of a hint, so that the commands work as
/// printed.
pub(crate) fn substitute_paths(hint: &str, program: &str, manifests: &[NamedManifest]) -> String {
    let typed = |word: &str| {
        let (name, rest) = word.split_at(word.find([' ', ',', ':', '+']).unwrap_or(word.len()));
        manifests
            .iter()
            .find(|one| one.name == name)
            .map_or(word.into(), |one| format!("{}{rest}", one.typed))
    };
    let rewritten = |text: &str| {
        let (command, after) = text.split_at(text.find(['`', '\n']).unwrap_or(text.len()));
        let lacks_them = !manifests.is_empty() && !command.contains("--protocol");
        match ALL_PROTOCOL_COMMANDS.iter().find(|start| lacks_them && command.starts_with(**start)) {
            Some(start) => {
                let flags: String = manifests.iter().flat_map(|one| [" --protocol ", &one.typed]).collect();
                format!("{start}{flags}{}", &text[start.len()..])
            }
            // The history knows protocols only by name.
            None if command.starts_with("history") => text.into(),
            None => {
                let words: Vec<_> = command.split_inclusive(' ').collect();
                // Neither the subcommand nor the value of another flag is a protocol.
                let may_be_one = |before: &str| before == "--protocol " || !before.starts_with("--");
                let word = |(index, word): (usize, &&str)| match index > 0 && may_be_one(words[index - 1]) {
                    true => word.split_inclusive(',').map(typed).collect::<String>(),
                    false => word.to_string(),
                };
                words.iter().enumerate().map(word).collect::<String>() + after
            }
        }
    };
    let mut parts = hint.split(program);
    parts.next().map(String::from).into_iter().chain(parts.map(rewritten)).collect::<Vec<_>>().join(program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spelling_tells_names_from_paths_and_manifests() {
        let manifest = |path, variant| Referent::Manifest { path, variant };
        for (word, expected) in [
            ("raft-rs", Referent::Name),
            ("raft-rs+messages_wait:lease@processes", Referent::Name),
            ("x.tomly", Referent::Name),
            (".", Referent::Path),
            ("./folder", Referent::Path),
            ("x.toml/", Referent::Path),
            ("a+b/x.toml", manifest("a+b/x.toml", "")),
            ("X.TOML", manifest("X.TOML", "")),
            ("./x.toml+fast:index", manifest("./x.toml", "+fast:index")),
        ] {
            assert_eq!(Referent::of(word), expected, "{word}");
        }
    }

    #[test]
    fn commands_of_hints_name_the_manifest_and_other_text_stays() {
        let named = [NamedManifest { name: "my".into(), typed: "./my.toml".into(), path: "/my.toml".into() }];
        for (hint, expected) in [
            (
                "my fails: `cb explore --protocol my --seeds 1` my",
                "my fails: `cb explore --protocol ./my.toml --seeds 1` my",
            ),
            ("cb run --protocol my:index,mys,my\nmy", "cb run --protocol ./my.toml:index,mys,./my.toml\nmy"),
            ("`cb baseline exact` writes them", "`cb baseline exact --protocol ./my.toml` writes them"),
            ("cb my --base my --tier a,my --protocol my", "cb my --base my --tier a,my --protocol ./my.toml"),
            ("cb history list --protocol my", "cb history list --protocol my"),
        ] {
            assert_eq!(substitute_paths(hint, "cb ", &named), expected);
            assert_eq!(substitute_paths(expected, "cb ", &named), expected);
            assert_eq!(substitute_paths(hint, "cb ", &[]), hint);
        }
        assert!(VARIABLE.starts_with(crate::child::PROGRAMS));
    }
}
