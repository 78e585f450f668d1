//! Whether a change touches nothing but comments and documents, so that nothing has to be built to judge it.

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// Whether two versions of a file make the same program. `None` is a file that does not exist.
pub(in crate::gate) fn is_same_code(file: &str, versions: impl FnOnce() -> [Option<Vec<u8>>; 2]) -> bool {
    if !file.ends_with(".rs") {
        return file.ends_with(".md");
    }
    let code = |text: Option<Vec<u8>>| Some(tokens(String::from_utf8(text?).ok()?.parse().ok()?));
    let [before, after] = versions().map(code);
    before.is_some() && before == after
}

/// The tokens as text, without the attributes that doc comments are read as.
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
    fn comments_and_layout_are_not_code_and_text_in_quotes_is() {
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
