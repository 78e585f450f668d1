//! Finds the lines at which functions begin. A stack has only the line that was executing. Searching the source upwards
//! from there gives the function's declaration, and for a closure the enclosing function. Without the source, the
//! lowest sampled line is used.

use std::cell::RefCell;
use std::collections::BTreeMap;

use consensus_bench_data::text;

use super::names::implementing_type;
use super::{Frame, Origin};

/// A sampled source line for each frame of each stack, in the same order. Frames without debug information have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SampledLines(Vec<Vec<u32>>);

/// A cache of source files.
#[derive(Default)]
pub(super) struct SourceCache(RefCell<BTreeMap<String, Vec<String>>>);

impl SampledLines {
    /// Wraps lines that are indexed by stack and then by frame. An unknown line is 0.
    pub fn of(lines: Vec<Vec<u32>>) -> SampledLines {
        SampledLines(lines)
    }

    /// Returns the line of the frame at `depth` in the stack with index `stack`, if it is known.
    pub(super) fn at(&self, stack: usize, depth: usize) -> Option<u32> {
        self.0.get(stack)?.get(depth).copied().filter(|line| *line > 0)
    }
}

impl SourceCache {
    /// Makes the cache take this text for a file, which has been edited since the program was built.
    pub(super) fn assume(&self, file: &str, text: &str) {
        self.0.borrow_mut().entry(file.into()).or_insert_with(|| text.lines().map(String::from).collect());
    }

    /// Completes a function's name from its source, because line tables give a method neither its type nor its module.
    /// The body of an `async fn` or an async block, which the compiler calls `{async_fn#0}` or `{async_block#0}`, gets
    /// the name of its function.
    pub(super) fn name_frame(&self, frame: Frame, line: u32) -> Frame {
        let (name, generics) =
            frame.function.split_at(frame.function.find('<').unwrap_or(frame.function.len()));
        let is_async = name.starts_with("{async_");
        let is_bare = !name.is_empty() && !name.starts_with('{') && !name.contains("::");
        // Without a known file, the first part of a name is taken for its crate.
        let is_located = !Origin::of(&frame).file.is_empty();
        let function =
            match (is_async || (is_bare && is_located)).then(|| self.function_at(&frame.file, line, name)) {
                Some(Some((function, _))) if is_async => function,
                Some(Some((function, _))) => function + generics,
                _ => return frame,
            };
        Frame { function, ..frame }
    }

    /// Returns the name and line of the last function called `name` that begins at or before `line`. For a closure,
    /// which has no name, it returns the enclosing function. A method's name begins with its type. Returns `None` if
    /// the source has no such function.
    pub(super) fn function_at(&self, file: &str, line: u32, name: &str) -> Option<(String, u32)> {
        let mut files = self.0.borrow_mut();
        let source = files.entry(file.into()).or_insert_with(|| {
            text::read(file.as_ref())
                .map_or_else(|_| Vec::new(), |text| text.lines().map(String::from).collect())
        });
        let is_closure = name.starts_with('{');
        let name = name.rsplit("::").next().unwrap_or(name);
        let mut end = line as usize;
        // The body of a function with a macro such as `#[instrument]` has the line of that attribute.
        if is_closure && source.get(end.checked_sub(1)?)?.trim_start().starts_with("#[") {
            end += source[end..].iter().position(|text| declared_function(text).is_some())? + 1;
        }
        let before = source.get(..end)?.iter().enumerate().rev();
        let mut functions =
            before.filter_map(|(index, text)| Some((declared_function(text)?, index as u32 + 1)));
        let (found, at) = functions.find(|(found, _)| is_closure || *found == name)?;
        let owner = enclosing_type(&source[..at as usize]);
        Some((owner.map_or_else(|| found.into(), |owner| format!("{owner}::{found}")), at))
    }
}

/// Returns the type or trait in whose block the last line lies, judging by the indentation.
fn enclosing_type(source: &[String]) -> Option<String> {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let depth = indent(source.last()?);
    // These lines are comments, or continue the head of a block.
    let is_skipped =
        |line: &str| line.is_empty() || ["/", "{", ">", "where"].iter().any(|start| line.starts_with(start));
    let start = source.iter().rposition(|line| indent(line) < depth && !is_skipped(line.trim_start()))?;
    let length = source[start..].iter().position(|line| line.contains('{'))? + 1;
    implementing_type(
        &source[start..start + length].iter().map(|line| line.trim()).collect::<Vec<_>>().join(" "),
    )
}

/// Returns the name of the function that a line declares, such as `step` for `pub(crate) async fn step<T>(`.
fn declared_function(line: &str) -> Option<&str> {
    let (before, after) = line.trim_start().split_once("fn ")?;
    let is_qualifier = |word: &str| {
        word.starts_with("pub")
            || word.starts_with('"')
            || ["async", "const", "default", "extern", "unsafe"].contains(&word)
    };
    // `pub(in some::path)` contains a space.
    let is_declaration = before.starts_with("pub(in ") || before.split_whitespace().all(is_qualifier);
    let end = after.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(after.len());
    (is_declaration && end > 0).then(|| &after[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn async_body_gets_the_name_of_its_function() {
        let source = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(source.path(), "fn other() {}\npub async fn replicate() {\n    send().await\n}\n")
            .unwrap();
        let name = |function: &str, file: &str| {
            SourceCache::default()
                .name_frame(Frame { function: function.into(), file: file.into() }, 3)
                .function
        };
        let file = source.path().to_str().unwrap();
        assert_eq!([name("{async_fn#0}<a::B>", file), name("send", file)], ["replicate", "send"]);
        assert_eq!(name("{async_fn#0}", "/nowhere.rs"), "{async_fn#0}");
        std::fs::write(source.path(), "fn other() {}\n\n#[instrument]\nasync fn vote() {}\n").unwrap();
        assert_eq!(name("{async_fn#0}", file), "vote");
    }

    const SOURCE: &str = "impl Keys {\n    /// Not fn decode (this).\n    pub(crate) async fn decode<T>(&self) {\n        \
                          let all = self.0.iter().map(|key| {\n            parse(key)\n        });\n    }\n\n    \
                          fn other(with: fn (u8)) {\n        1;\n    }\n}\n";

    #[test]
    fn source_gives_function_starts_and_enclosing_functions() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("keys.rs");
        std::fs::write(&path, SOURCE).unwrap();
        let sources = SourceCache::default();
        let file = path.display().to_string();
        let at = |line, name| sources.function_at(&file, line, name);
        assert_eq!(at(4, "Keys::decode"), Some(("Keys::decode".into(), 3)));
        assert_eq!(at(5, "{closure#0}"), Some(("Keys::decode".into(), 3)));
        assert_eq!(at(10, "{async_fn#0}"), Some(("Keys::other".into(), 9)));
        assert_eq!(at(10, "decode"), Some(("Keys::decode".into(), 3)));
        assert_eq!(at(10, "made_by_a_macro"), None);
        assert_eq!(at(1_000, "decode"), None, "the file has changed");
        assert_eq!(sources.function_at("/nowhere/a.rs", 1, "f"), None);
    }

    #[test]
    fn method_gets_the_name_of_its_type() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("src")).unwrap();
        let path = folder.path().join("src/log.rs");
        let source = "impl<T> Store\n    for Log<T>\nwhere\n    T: Clone,\n{\n    fn compact() {\n        fn inner() {}\n    \
                      }\n}\n\nfn free() {}\n";
        std::fs::write(&path, source).unwrap();
        for (function, line, expected) in [
            ("compact<a::B>", 8, "Log::compact<a::B>"),
            ("a::Log<T>::compact", 8, "a::Log<T>::compact"),
            ("{closure#0}", 8, "{closure#0}"),
            ("inner", 7, "inner"),
            ("free", 11, "free"),
        ] {
            let frame = Frame { function: function.into(), file: path.display().to_string() };
            assert_eq!(SourceCache::default().name_frame(frame, line).function, expected);
        }
    }

    #[test]
    fn unknown_lines_are_none() {
        let lines = SampledLines::of(vec![vec![7, 0]]);
        assert_eq!(
            [(0, 0), (0, 1), (0, 2), (1, 0)].map(|(stack, depth)| lines.at(stack, depth)),
            [Some(7), None, None, None]
        );
    }
}
