//! Finds the changed functions that no workload has measured.
//!
//! An inlined function can run without leaving an instruction on any of its lines. So a function is named only if the
//! program has a symbol for it, neither that symbol nor any of its lines has run, and no function of its name is inlined
//! anywhere.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use consensus_bench_profile::{function_symbols, implementing_type, inlined_functions, short_name};
use proc_macro2::{Delimiter, TokenStream, TokenTree};

use super::callgrind::Executed;
use crate::gate::commits::Commits;

/// The most functions that are named.
const MAX_NAMED: usize = 8;
/// The crates of the harness and the contract, whose functions are not under test.
const OWN_CRATES: [&str; 2] = ["consensus_bench", "protocol_core"];

/// A function of a source file.
#[derive(Debug, PartialEq)]
struct Function {
    /// The name, after that of its type if it is a method.
    name: String,
    lines: RangeInclusive<usize>,
    body: String,
}

impl Function {
    /// Returns the name without that of the type.
    fn own_name(&self) -> &str {
        self.name.rsplit("::").next().unwrap_or_default()
    }
}

/// Returns the note for the report, or `None` if no function is certainly unmeasured.
pub(super) fn note(commits: &Commits, program: &Path, executed: &[Executed]) -> Option<String> {
    let (base, head) = commits.both()?;
    let files = commits.changed_code()?;
    let symbols = function_symbols(program)?;
    // Reading the debug information is slow, and most changes leave no function to look up.
    let inlined = LazyCell::new(|| inlined_functions(program));
    let may_be_inlined = |name: &str| inlined.as_ref().is_none_or(|names| names.contains(name));
    let mut named = Vec::new();
    let mut without_lines = None;
    for file in
        files.into_iter().filter(|file| Path::new(file).extension().is_some_and(|ending| ending == "rs"))
    {
        let [before, after] = [&base.commit, &head.commit].map(|commit| {
            String::from_utf8_lossy(&head.repository.file_at(commit, file).unwrap_or_default()).into_owned()
        });
        // The compiler names a file by its path in the workspace, or by its whole path.
        let path = Path::new(file).strip_prefix(&head.workspace_path).unwrap_or(Path::new(file));
        let Some(found) = unmeasured(path, [&before, &after], &symbols, executed, may_be_inlined) else {
            without_lines = Some(file);
            continue;
        };
        named.extend(found.iter().map(|one| format!("{} ({file}:{})", one.name, one.lines.start())));
    }
    if let Some(file) = without_lines.filter(|_| named.is_empty()) {
        return Some(format!(
            "whether the workloads measure the changed functions is unknown, because {file} has no line tables: set \
             `debug = \"line-tables-only\"` for its package in [profile.release.package]"
        ));
    }
    let more = named.split_off(named.len().min(MAX_NAMED)).len();
    let more = if more > 0 { format!(", and {more} more") } else { String::new() };
    (!named.is_empty())
        .then(|| format!("no workload has measured these changed functions: {}{more}", named.join(", ")))
}

/// Returns the functions that differ between two versions of the file at `path`, and certainly did not run. Returns
/// `None` if that is unknown, because their crate ran without line tables.
fn unmeasured(
    path: &Path,
    [before, after]: [&str; 2],
    symbols: &[String],
    executed: &[Executed],
    may_be_inlined: impl Fn(&str) -> bool,
) -> Option<Vec<Function>> {
    let files = || executed.iter().flat_map(|one| &one.lines).map(|(file, lines)| (Path::new(file), lines));
    let lines: BTreeSet<_> =
        files().filter(|(file, _)| file.ends_with(path)).flat_map(|(_, lines)| lines).collect();
    let before = functions_of(before);
    let mut changed = functions_of(after);
    changed.retain(|one| before.iter().all(|old| (&old.name, &old.body) != (&one.name, &one.body)));
    let ran = || executed.iter().flat_map(|workload| workload.functions.keys());
    let is_symbol_of = |one: &Function, symbol: &str| {
        symbol.contains(one.own_name()) && short_name(symbol) == one.name && is_in(path, one, symbol)
    };
    changed.retain(|one| {
        lines.iter().all(|line| !one.lines.contains(line))
            && symbols.iter().any(|symbol| is_symbol_of(one, symbol))
            && !ran().any(|symbol| is_symbol_of(one, symbol))
    });
    // Without line tables, inlined code would seem not to run.
    let sources = path.ancestors().find(|folder| folder.ends_with("src")).unwrap_or(path);
    if !files().any(|(file, _)| file.ancestors().any(|folder| folder.ends_with(sources))) {
        let mut own = symbols.iter().filter(|symbol| changed.iter().any(|one| is_symbol_of(one, symbol)));
        let has_run = own.any(|symbol| ran().any(|other| crate_of(other) == crate_of(symbol)));
        return (!has_run).then(Vec::new);
    }
    changed.retain(|one| !may_be_inlined(one.own_name()));
    Some(changed)
}

fn crate_of(symbol: &str) -> Option<&str> {
    symbol.trim_start_matches('<').split("::").next()
}

/// Returns whether a symbol with the function's name can belong to the code under test in this file. A method is
/// identified by its type, and any other function by its module.
fn is_in(path: &Path, function: &Function, symbol: &str) -> bool {
    let module = match path.file_stem().and_then(|stem| stem.to_str()) {
        Some("mod") => path.parent().and_then(Path::file_name).and_then(|folder| folder.to_str()),
        Some("lib") => symbol.split("::").next(),
        stem => stem,
    };
    let is_own = OWN_CRATES.iter().any(|name| symbol.trim_start_matches('<').starts_with(name));
    !is_own
        && (function.name.contains("::")
            || module.is_some_and(|module| symbol.contains(&format!("{module}::{}", function.name))))
}

fn functions_of(text: &str) -> Vec<Function> {
    let mut found = Vec::new();
    text.parse().into_iter().for_each(|tokens| collect_functions(tokens, None, &mut found));
    found
}

/// Adds the functions among these items, which belong to the type `owner` if there is one.
fn collect_functions(items: TokenStream, owner: Option<&str>, found: &mut Vec<Function>) {
    let mut head: Vec<TokenTree> = Vec::new();
    for token in items {
        match token {
            TokenTree::Group(body) if body.delimiter() == Delimiter::Brace => {
                let at = |word: &str| {
                    head.iter().position(|token| matches!(token, TokenTree::Ident(ident) if ident == word))
                };
                if let Some(name) = at("fn")
                    .and_then(|index| head.get(index + 1))
                    .filter(|name| matches!(name, TokenTree::Ident(_)))
                {
                    found.push(Function {
                        name: owner.map_or_else(|| name.to_string(), |owner| format!("{owner}::{name}")),
                        lines: name.span().start().line..=body.span().end().line,
                        body: body.to_string(),
                    });
                } else if let Some(index) = at("impl") {
                    let text = head.drain(index..).collect::<TokenStream>().to_string();
                    let owner = implementing_type(&text.replace(" <", "<").replace(" :: ", "::"));
                    collect_functions(body.stream(), owner.as_deref(), found);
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

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &str = "struct Log<T>(T);
impl<T: Clone> Store for Log<T> {
    fn compact(&self) { one() }
    fn append(&self) { one() }
    fn inlined(&self) { one() }
    fn also_inlined(&self) { one() }
}
fn repair() -> impl Sized { one() }
fn untouched() { /* a comment */ }
fn inlined_without_a_line() { one() }
";

    #[test]
    fn only_a_changed_function_with_a_symbol_that_never_ran_is_named() {
        let after = BEFORE.replace("one()", "two()").replace("a comment", "another");
        let method = |name: &str| format!("<mine::log::Log<T> as mine::Store>::{name}");
        let mut symbols = Vec::from(["compact", "append", "also_inlined"].map(method));
        symbols.extend(["mine::log::repair", "mine::log::untouched", "other::inlined"].map(String::from));
        symbols.push("mine::log::inlined_without_a_line".into());
        let is_inlined = |name: &str| name == "inlined_without_a_line";
        let named = |file: &str| {
            let ran = Executed {
                total: 9,
                functions: [(method("append"), 9)].into(),
                lines: [(file.into(), [6].into())].into(),
            };
            let found =
                unmeasured("mine/src/log.rs".as_ref(), [BEFORE, &after], &symbols, &[ran], is_inlined);
            Some(found?.into_iter().map(|one| (one.name, *one.lines.start())).collect::<Vec<_>>())
        };
        assert_eq!(
            named("/gate/head/mine/src/log.rs").unwrap(),
            [("Log::compact".into(), 3), ("repair".into(), 8)]
        );
        assert_eq!(named("???"), None, "there are no line tables");
    }
}
