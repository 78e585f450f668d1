//! Finds the functions that a change edits.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use consensus_bench_compare::edits::{EditedFile, EditedFunction};
use consensus_bench_profile::implementing_type;
use proc_macro2::{Delimiter, TokenStream, TokenTree};

use crate::commits::Commits;

/// A function of a source file.
struct Function {
    /// The name, after that of its type if it is a method.
    name: String,
    lines: RangeInclusive<usize>,
    /// The signature and the body, without comments.
    code: String,
}

/// Returns the edited Rust files of packages, without their tests and examples.
pub(crate) fn edited_files(commits: &Commits) -> Arc<[EditedFile]> {
    let Some((files, (base, head))) = commits.changed_code().zip(commits.both()) else {
        return Arc::default();
    };
    let text_at = |commit: &str, file: &Path| {
        Some(String::from_utf8_lossy(&head.repository.file_at(commit, &file.to_string_lossy())?).into_owned())
    };
    let package_in = |folder: &Path| {
        let manifest: toml::Table = text_at(&head.commit, &folder.join("Cargo.toml"))?.parse().ok()?;
        Some(manifest.get("package")?.get("name")?.as_str()?.replace('_', "-"))
    };
    let edited = |path: &String| {
        let file =
            Some(Path::new(path)).filter(|file| file.extension().is_some_and(|ending| ending == "rs"))?;
        let (folder, package) =
            file.ancestors().skip(1).find_map(|folder| Some((folder, package_in(folder)?)))?;
        let in_package =
            file.strip_prefix(folder).ok().filter(|file| is_of_program(file))?.display().to_string();
        let [before, after] =
            [&base.commit, &head.commit].map(|commit| text_at(commit, file).unwrap_or_default());
        Some(EditedFile {
            path: path.clone(),
            package,
            in_package,
            functions: edited_functions(&before, &after),
            before,
        })
    };
    files.into_iter().filter_map(edited).collect()
}

/// Returns whether a file of a package is part of its program, as far as its path tells.
fn is_of_program(file: &Path) -> bool {
    let is_test = |part: &str| part.split(['_', '.']).any(|word| ["test", "tests"].contains(&word));
    file.starts_with("src") && !file.iter().filter_map(|part| part.to_str()).any(is_test)
}

fn edited_functions(before: &str, after: &str) -> Vec<EditedFunction> {
    let [before, after] = [before, after].map(|text| {
        let mut found = Vec::new();
        text.parse().into_iter().for_each(|tokens| collect_functions(tokens, None, &mut found));
        found
    });
    let edited =
        after.iter().filter(|one| before.iter().all(|old| (&old.name, &old.code) != (&one.name, &one.code)));
    let removed = before.iter().filter(|old| after.iter().all(|one| one.name != old.name));
    let with_lines = edited.map(|one| (one, Some(one.lines.clone()))).chain(removed.map(|old| (old, None)));
    with_lines.map(|(one, lines)| EditedFunction { name: one.name.clone(), lines }).collect()
}

/// Adds the functions among these items, which belong to the type `owner` if there is one.
fn collect_functions(items: TokenStream, owner: Option<&str>, found: &mut Vec<Function>) {
    let mut head: Vec<TokenTree> = Vec::new();
    for token in items {
        match token {
            TokenTree::Group(_) if is_body(&token) && head.iter().any(is_test_attribute) => head.clear(),
            TokenTree::Group(body) if body.delimiter() == Delimiter::Brace => {
                let at = |word: &str| {
                    head.iter().position(|token| matches!(token, TokenTree::Ident(ident) if ident == word))
                };
                let text_from =
                    |index: usize| head[index..].iter().cloned().collect::<TokenStream>().to_string();
                if let Some(index) =
                    at("fn").filter(|index| matches!(head.get(index + 1), Some(TokenTree::Ident(_))))
                {
                    let name = &head[index + 1];
                    found.push(Function {
                        name: owner.map_or_else(|| name.to_string(), |owner| format!("{owner}::{name}")),
                        lines: name.span().start().line..=body.span().end().line,
                        code: format!("{} {body}", text_from(index)),
                    });
                } else if let Some(index) = at("impl").or(at("trait")) {
                    let text = text_from(index).replace(" <", "<").replace(" :: ", "::").replace(" : ", ": ");
                    collect_functions(body.stream(), implementing_type(&text).as_deref(), found);
                } else if at("mod").is_some() {
                    collect_functions(body.stream(), None, found);
                }
                head.clear();
            }
            TokenTree::Punct(end) if end.as_char() == ';' => head.clear(),
            token => head.push(token),
        }
    }
}

fn is_body(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(body) if body.delimiter() == Delimiter::Brace)
}

fn is_test_attribute(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(_))
        && ["[test]", "[cfg(test)]"].contains(&&*token.to_string().replace(' ', ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &str = "impl<T: Clone> Store for Log<T> {
    fn compact(&self) { one() }
    fn untouched(&self) { /* a comment */ }
}
pub trait Store: Sized { fn append(&self) { one() } }
fn repair() -> impl Sized { one() }
fn old_name() {}
#[cfg(test)]
mod tests { fn helper() { one() } }
";

    #[test]
    fn edited_added_and_removed_functions_are_found_without_tests() {
        let after = BEFORE.replace("one()", "two()").replace("a comment", "another").replace("old_", "new_");
        let found = edited_functions(BEFORE, &after);
        let found: Vec<_> =
            found.iter().map(|one| (&*one.name, one.lines.as_ref().map(|lines| *lines.start()))).collect();
        assert_eq!(
            found,
            [
                ("Log::compact", Some(2)),
                ("Store::append", Some(5)),
                ("repair", Some(6)),
                ("new_name", Some(7)),
                ("old_name", None)
            ]
        );
        let files = ["src/latest.rs", "src/a/vote_test.rs", "src/tests/a.rs", "examples/a.rs"];
        assert_eq!(files.map(|file| is_of_program(Path::new(file))), [true, false, false, false]);
    }
}
