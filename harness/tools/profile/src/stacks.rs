//! Sampled stacks, and their collapsed form: a line per stack, `thread;outermost;…;innermost 12`, which every
//! tool for flame graphs reads.

use std::collections::BTreeMap;
use std::fmt::Write;

use thiserror::Error;

/// One function on a stack, as the debug information describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Frame {
    /// The function's demangled name; empty if it is unknown.
    pub function: String,
    /// The source file as the compiler recorded it; empty for code without debug information.
    pub file: String,
}

/// A sampled stack with its number of samples.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stack {
    /// Name of the thread.
    pub thread: String,
    /// The functions from the innermost to the outermost. An inlined function has its own frame.
    pub frames: Vec<Frame>,
    /// The number of samples.
    pub samples: u64,
}

/// Distinct stacks in collapsed form, with their sample counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoldedStacks(BTreeMap<String, u64>);

/// An error while parsing collapsed stacks.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum FoldedError {
    /// A line that does not end in a number.
    #[error("line {line}: expected a stack followed by a count")]
    NoCount {
        /// The line number, starting at 1.
        line: usize,
    },
    /// There are no stacks.
    #[error("no stacks")]
    Empty,
}

impl FoldedStacks {
    /// Collapses stacks.
    pub fn of(stacks: &[Stack]) -> FoldedStacks {
        let mut folded = BTreeMap::new();
        for stack in stacks {
            let frames = stack.frames.iter().rev().map(frame_name);
            let names = std::iter::once(sanitize_name(&stack.thread)).chain(frames);
            *folded.entry(names.collect::<Vec<_>>().join(";")).or_default() += stack.samples;
        }
        FoldedStacks(folded)
    }

    /// Parses the output of [`text`](FoldedStacks::text) or of another tool.
    pub fn parse(text: &str) -> Result<FoldedStacks, FoldedError> {
        let mut folded = BTreeMap::new();
        for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
            let parts = line.trim_end().rsplit_once(' ');
            let stack = parts.and_then(|(stack, count)| Some((stack, count.parse::<u64>().ok()?)));
            let (stack, samples) = stack.ok_or(FoldedError::NoCount { line: index + 1 })?;
            let sum = folded.entry(stack.to_string()).or_insert(0_u64);
            *sum = sum.saturating_add(samples);
        }
        if folded.is_empty() { Err(FoldedError::Empty) } else { Ok(FoldedStacks(folded)) }
    }

    /// Returns a line for each stack, sorted.
    pub fn text(&self) -> String {
        self.0.iter().fold(String::new(), |mut text, (stack, samples)| {
            // Writing to a string can't fail.
            writeln!(text, "{stack} {samples}").ok();
            text
        })
    }

    /// Returns the total number of samples.
    pub fn samples(&self) -> u64 {
        self.0.values().sum()
    }

    /// Returns the stacks with their weights multiplied by `factor` and rounded. Stacks whose weight becomes 0 are
    /// dropped.
    pub(crate) fn scaled(&self, factor: f64) -> FoldedStacks {
        let scale = |(stack, &samples): (&String, &u64)| {
            let weight = (samples as f64 * factor).round() as u64;
            (weight > 0).then(|| (stack.clone(), weight))
        };
        FoldedStacks(self.0.iter().filter_map(scale).collect())
    }
}

/// Returns the name of a frame in a graph. An inlined async body whose function could not be found in the source has
/// only a number, such as `{async_fn#0}`, so it is named after its file.
fn frame_name(frame: &Frame) -> String {
    let Some((kind, _)) = frame.function.strip_prefix("{async_").and_then(|rest| rest.split_once('#')) else {
        return sanitize_name(&frame.function);
    };
    // The folder tells one `mod.rs` from another.
    let start = frame.file.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
    match &frame.file[start..] {
        "" => format!("async {kind}"),
        file => sanitize_name(&format!("async {kind} in {file}")),
    }
}

/// Makes a name safe for use as a frame. A type such as `[u8; 32]` contains the `;` that separates frames.
fn sanitize_name(name: &str) -> String {
    if name.is_empty() {
        return "[unknown]".into();
    }
    name.chars()
        .map(|c| {
            if c == ';' {
                ','
            } else if c.is_control() {
                ' '
            } else {
                c
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stack(thread: &str, functions: &[&str], samples: u64) -> Stack {
        let frame = |name: &&str| Frame { function: name.to_string(), file: String::new() };
        Stack { thread: thread.into(), frames: functions.iter().map(frame).collect(), samples }
    }

    #[test]
    fn stacks_collapse_from_the_thread_inwards_and_equal_ones_add_up() {
        let stacks = [
            stack("cluster", &["leaf", "caller"], 2),
            stack("cluster", &["leaf", "caller"], 3),
            stack("load", &["<[u8; 32] as Hash>::hash", ""], 1),
        ];
        let folded = FoldedStacks::of(&stacks);
        assert_eq!(folded.text(), "cluster;caller;leaf 5\nload;[unknown];<[u8, 32] as Hash>::hash 1\n");
        assert_eq!(folded.samples(), 6);
        assert_eq!(folded.scaled(0.4).text(), "cluster;caller;leaf 2\n");
    }

    #[test]
    fn async_body_without_a_name_is_named_after_its_file() {
        let mut unnamed = stack("cluster", &["{async_fn#0}<a::B>", "{async_block#1}"], 1);
        unnamed.frames[0].file = "/registry/openraft/src/core/raft_core.rs".into();
        assert_eq!(
            FoldedStacks::of(&[unnamed]).text(),
            "cluster;async block;async fn in core/raft_core.rs 1\n"
        );
    }

    #[test]
    fn parse_errors_give_the_line_number() {
        assert_eq!(FoldedStacks::parse("a;b 3\n\nc;d x\n"), Err(FoldedError::NoCount { line: 3 }));
        assert_eq!(FoldedStacks::parse("a;b"), Err(FoldedError::NoCount { line: 1 }));
        assert_eq!(FoldedStacks::parse("\n"), Err(FoldedError::Empty));
        assert_eq!(FoldedStacks::parse("a b;c 3").unwrap().samples(), 3);
    }

    proptest! {
        #[test]
        fn stacks_read_back_as_they_were_written(
            stacks in proptest::collection::vec((any::<String>(), proptest::collection::vec(any::<String>(), 0..4), 1u64..1_000), 1..10),
        ) {
            let stacks: Vec<Stack> = stacks
                .iter()
                .map(|(thread, names, samples)| {
                    stack(thread, &names.iter().map(String::as_str).collect::<Vec<_>>(), *samples)
                })
                .collect();
            let folded = FoldedStacks::of(&stacks);
            prop_assert_eq!(FoldedStacks::parse(&folded.text()).unwrap(), folded);
        }

        #[test]
        fn no_text_makes_the_reader_panic(text in any::<String>()) {
            FoldedStacks::parse(&text).ok();
        }
    }
}
