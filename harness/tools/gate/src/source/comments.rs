//! Detects changes that touch only comments and documents, and so need no build.

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// Returns whether two versions of a file build the same program. A version is `None` if the file does not exist.
pub(crate) fn is_same_code(file: &str, versions: impl FnOnce() -> [Option<Vec<u8>>; 2]) -> bool {
    const NEVER_BUILT: [&str; 5] = [".git", ".editorconfig", ".mailmap", "LICENSE", "COPYING"];
    let name = file.rsplit('/').next().unwrap_or(file);
    let is_never_built = NEVER_BUILT.iter().any(|start| name.starts_with(start)) && name != ".gitmodules";
    if is_never_built || file.starts_with(".github/") {
        return true;
    }
    let code: fn(&str) -> Option<Vec<String>> = match file.rsplit_once('.').map(|(_, extension)| extension) {
        Some("md" | "png" | "jpg" | "svg" | "schedule") => return true,
        Some("rs") => |text| Some(tokens(text.parse().ok()?)),
        Some("c" | "h") => |text| Some(lines_of_code(text, "//", &[])),
        // In Go, the comment before this import is C code.
        Some("go") => |text| (!text.contains("import \"C\"")).then(|| lines_of_code(text, "//", &["`"])),
        Some("py" | "toml") => |text| Some(lines_of_code(text, "#", &["\"\"\"", "'''"])),
        _ => return false,
    };
    let [before, after] = versions().map(|text| code(&String::from_utf8(text?).ok()?));
    before.is_some() && before == after
}

/// Returns the lines that contain more than a comment. `quotes` are the delimiters of multi-line strings. Trailing
/// comments and multi-line block comments count as code, which may cost a measurement but never hides a change.
fn lines_of_code(text: &str, start: &str, quotes: &[&str]) -> Vec<String> {
    const DIRECTIVES: [&str; 4] = ["//go:", "// +build", "#!", "# -*-"];
    let mut open = vec![false; quotes.len()];
    let mut is_continued = false;
    let mut is_in_comment = false;
    let is_code = |line: &&str| {
        let words = line.trim();
        // Inside a multi-line comment, a line `/* … */` ends that comment, and so counts as code.
        let is_enclosed = start == "//"
            && !is_in_comment
            && words.starts_with("/*")
            && words.find("*/").is_some_and(|end| end + 2 == words.len());
        let is_comment = words.is_empty() || is_enclosed || words.starts_with(start) && !words.contains("*/");
        let matters =
            words.ends_with('\\') || DIRECTIVES.iter().any(|directive| words.starts_with(directive));
        let is_code = !is_comment || matters || is_continued || open.contains(&true);
        is_continued = words.ends_with('\\');
        if is_code && (words.contains("/*") || words.contains("*/")) {
            is_in_comment = words.rfind("/*") > words.rfind("*/");
        }
        for (open, quote) in open.iter_mut().zip(quotes).filter(|_| is_code) {
            *open ^= line.matches(quote).count() % 2 == 1;
        }
        is_code
    };
    text.lines().filter(is_code).map(String::from).collect()
}

/// Returns the tokens as text, without the `doc` attributes that doc comments are parsed into.
fn tokens(stream: TokenStream) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for token in stream {
        match token {
            TokenTree::Group(group) => {
                let inner = tokens(group.stream());
                let is_doc = group.delimiter() == Delimiter::Bracket
                    && matches!(&inner[..], [doc, _, _] if doc == "doc");
                let start = all
                    .len()
                    .saturating_sub(if all.last().is_some_and(|last| last.starts_with('!')) { 2 } else { 1 });
                if is_doc && all.get(start).is_some_and(|sign| sign.starts_with('#')) {
                    all.truncate(start);
                } else {
                    all.extend(
                        [format!("{:?}", group.delimiter())].into_iter().chain(inner).chain([String::new()]),
                    );
                }
            }
            // `&&` and `& &` differ.
            TokenTree::Punct(sign) => all.push(format!("{sign}{:?}", sign.spacing())),
            other => all.push(other.to_string()),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unbuilt_files_are_ignored_but_comment_terminators_are_code() {
        let same = |file| is_same_code(file, || [None, Some(Vec::new())]);
        assert!(
            [".gitignore", "a/LICENSE-MIT", ".github/workflows/a.yml", "ci/schedules/a.schedule"].map(same)
                == [true; 4]
        );
        assert!([".gitmodules", "Makefile", ".cargo/config.toml"].map(same) == [false; 3]);
        let versions =
            || ["/* off:\nslow();\n// */", "/* off:\n/* on */\nslow();\n// */"].map(|text| Some(text.into()));
        assert!(!is_same_code("a.c", versions));
    }

    #[test]
    fn comment_lines_are_ignored_unless_they_affect_the_build() {
        for (file, before, after, is_same) in [
            ("a.c", "int a;", "// Why.\n\n/* And how. */\nint a;", true),
            ("a.c", "int a;", "/* Why. */ int b;\nint a;", false),
            ("a.c", "int a;", "// Why. \\\nint a;", false),
            ("a.go", "func f() {}", "// A `quote.\nfunc f() {}\n// More.", true),
            ("a.go", "func f() {}", "//go:noinline\nfunc f() {}", false),
            ("a.go", "s := `\n// x\n`", "s := `\n// y\n`", false),
            ("a.py", "if a:\n  b()", "if a:\n  # Why.\n  b()", true),
            ("a.py", "if a:\n  b()\nc()", "if a:\n  b()\n  c()", false),
            ("a.py", "s = '''\n# x\n'''", "s = '''\n# y\n'''", false),
            ("protocol.toml", "a = 1", "# Why.\na = 1", true),
            ("a.js", "f()", "// Why.\nf()", false),
        ] {
            assert_eq!(is_same_code(file, || [Some(before.into()), Some(after.into())]), is_same, "{after}");
        }
    }

    #[test]
    fn rust_comments_and_whitespace_are_ignored_but_strings_count() {
        let before = "fn f(a: bool) -> &'static str { if a && a { \"// x\" } else { \"\" } }";
        let same = |after: &str| is_same_code("a.rs", || [Some(before.into()), Some(after.into())]);
        assert!(same(&format!(
            "//! A module.\n/// A function.\n{}",
            before.replace("if ", "/* why */\n if ")
        )));
        for (from, to) in [("// x", "// y"), ("&&", "& &"), ("fn", "#[inline] fn"), ("else {", "else (")] {
            assert!(!same(&before.replace(from, to)), "{to}");
        }
        assert!(!is_same_code("a.rs", || [None, None]) && !is_same_code("Cargo.toml", || [None, None]));
        assert!(is_same_code("README.md", || [None, Some(Vec::new())]));
    }
}
