//! Generated mutants of raft-rs: small changes to single lines, drawn with a fixed seed.
//!
//! One build contains all mutants. Each changed line checks at run time whether a file holds the number of its mutant.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Result;
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

pub const LIBRARY: &str = "raft";
const COUNT: usize = 40;
const SEED: u64 = 1;
/// The files of the algorithm. They exclude the example storage, errors, configuration checks and status reports.
const FILES: [&str; 13] = [
    "src/confchange/changer.rs",
    "src/confchange/restore.rs",
    "src/log_unstable.rs",
    "src/quorum/joint.rs",
    "src/quorum/majority.rs",
    "src/raft.rs",
    "src/raft_log.rs",
    "src/raw_node.rs",
    "src/read_only.rs",
    "src/tracker.rs",
    "src/tracker/inflights.rs",
    "src/tracker/progress.rs",
    "src/util.rs",
];
const SWAPS: [(&str, &str); 6] =
    [(" < ", " <= "), (" <= ", " < "), (" > ", " >= "), (" >= ", " > "), (" && ", " || "), (" || ", " && ")];
/// The placeholder in a changed line for the condition that its mutant is active.
const IS_CHOSEN: &str = "IS_CHOSEN";

#[derive(Clone, Debug)]
pub struct Mutant {
    pub file: &'static str,
    /// The line number, starting at 1.
    pub line: usize,
    pub what: String,
    changed: String,
}

/// Draws the mutants deterministically, at most one per line, and returns them in source order.
pub fn draw(library: &Path) -> Result<Vec<Mutant>> {
    let mut lines = Vec::new();
    for file in FILES {
        let source = fs::read_to_string(library.join(file))?;
        let mut before = "";
        for (index, line) in
            source.lines().map(str::trim).take_while(|line| !line.starts_with("mod test")).enumerate()
        {
            let mutant = |(what, changed)| Mutant { file, line: index + 1, what, changed };
            lines.push(Vec::from_iter(mutations_of(before, line).into_iter().map(mutant)));
            before = line;
        }
    }
    lines.retain(|mutants| !mutants.is_empty());
    let mut random = ChaCha8Rng::seed_from_u64(SEED);
    let drawn = Vec::from_iter(lines.choose_multiple(&mut random, COUNT));
    let mut mutants = Vec::from_iter(drawn.iter().filter_map(|of_line| of_line.choose(&mut random)).cloned());
    mutants.sort_by_key(|mutant| (mutant.file, mutant.line));
    Ok(mutants)
}

/// Returns the possible mutations of a line, each as a description and as code.
fn mutations_of(before: &str, line: &str) -> Vec<(String, String)> {
    let mut changes = Vec::new();
    if line.starts_with("//") {
        return changes;
    }
    for start in ["if ", "} else if "] {
        let condition = line.strip_prefix(start).and_then(|rest| rest.strip_suffix(" {"));
        let Some(condition) = condition.filter(|condition| !condition.contains("let ")) else { continue };
        changes
            .push((format!("`{condition}` is negated"), format!("{start}({condition}) != {IS_CHOSEN} {{")));
        for (old, new) in SWAPS.into_iter().filter(|(old, _)| condition.contains(old)) {
            let other = condition.replacen(old, new, 1);
            let either = format!("{start}(if {IS_CHOSEN} {{ {other} }} else {{ {condition} }}) {{");
            changes.push((format!("`{condition}` becomes `{other}`"), either));
        }
    }
    let begins_statement = before.is_empty() || before.starts_with("//") || before.ends_with([';', '{', '}']);
    if begins_statement && line.ends_with(';') && ["self.", "pr."].iter().any(|start| line.starts_with(start))
    {
        changes.push((format!("`{line}` is left out"), format!("if !{IS_CHOSEN} {{ {line} }}")));
    }
    for sign in ['+', '-'] {
        let Some((left, right)) = line.split_once(&format!(" {sign} 1")) else { continue };
        if !right.starts_with(|next: char| next.is_ascii_digit()) && !left.contains(['"', '/']) {
            let either = format!("{left} {sign} (if {IS_CHOSEN} {{ 0 }} else {{ 1 }}){right}");
            changes.push((format!("`{line}` loses its `{sign} 1`"), either));
        }
    }
    changes
}

/// Returns the library's source files with the mutants inserted. At run time, the first byte of the file `chosen` is
/// the number of the active mutant, starting at 1.
pub fn sources(library: &Path, mutants: &[Mutant], chosen: &Path) -> Result<BTreeMap<&'static str, String>> {
    let mut sources = BTreeMap::new();
    for file in FILES {
        let source = fs::read_to_string(library.join(file))?;
        let mut lines = Vec::from_iter(source.lines().map(String::from));
        for (index, mutant) in mutants.iter().enumerate().filter(|(_, mutant)| mutant.file == file) {
            lines[mutant.line - 1] =
                mutant.changed.replace(IS_CHOSEN, &format!("crate::is_chosen({})", index + 1));
        }
        sources.insert(file, lines.join("\n"));
    }
    // The switch must not allocate, because the gate counts allocations.
    let switch = format!(
        "fn is_chosen(mutant: u8) -> bool {{
            static CHOSEN: std::sync::OnceLock<u8> = std::sync::OnceLock::new();
            mutant == *CHOSEN.get_or_init(|| {{
                let mut number = [0];
                std::io::Read::read_exact(&mut std::fs::File::open({chosen:?}).unwrap(), &mut number).unwrap();
                number[0]
            }})
        }}"
    );
    sources.insert("src/lib.rs", fs::read_to_string(library.join("src/lib.rs"))? + &switch);
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutates_conditions_statements_and_plus_or_minus_one() {
        let code =
            |before, line| Vec::from_iter(mutations_of(before, line).into_iter().map(|(_, code)| code));
        assert_eq!(
            code("", "} else if a < b {"),
            ["} else if (a < b) != IS_CHOSEN {", "} else if (if IS_CHOSEN { a <= b } else { a < b }) {"]
        );
        assert_eq!(
            code("f();", "self.a = b + 1;"),
            ["if !IS_CHOSEN { self.a = b + 1; }", "self.a = b + (if IS_CHOSEN { 0 } else { 1 });"]
        );
        for (before, line) in
            [("let a =", "self.b;"), ("", "if let Some(a) = b {"), ("", "// a + 1"), ("", "a + 10")]
        {
            assert_eq!(code(before, line), [""; 0], "{line}");
        }
    }
}
