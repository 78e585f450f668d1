//! Finds the instructions that a library has caused, in the counts of another program. A counting tool knows no stacks. The
//! debug information gives the inlined functions at each address, and the work of a helper is divided among its callers in
//! proportion to the cost of their calls, as gprof does.

use std::collections::BTreeMap;

use addr2line::Context;
use backtrace::SymbolName;

use crate::inlined::{Section, debug_information};
use crate::lines::SourceCache;
use crate::owners::OwnedStacks;
use crate::{Frame, Owner, Stack, short_name};

/// The longest chain of helpers through which work reaches its caller.
const MAX_HELPER_DEPTH: usize = 24;

/// The instructions that were counted at one address.
#[derive(Clone, Debug, PartialEq)]
pub struct CountedAddress<'a> {
    /// The symbol that contains the address.
    pub function: &'a str,
    /// The address in the program's file, or `None` in a shared library.
    pub address: Option<u64>,
    /// The function that is called there. The count is then that of the calls, with all their callees.
    pub callee: Option<&'a str>,
    /// The instructions.
    pub count: u64,
}

/// The debug information of a program.
pub struct ProgramLines<'a> {
    context: Context<Section<'a>>,
    sources: SourceCache,
}

impl<'a> ProgramLines<'a> {
    /// Reads the bytes of a program. Returns `None` unless it is in the format ELF.
    pub fn of(program: &'a [u8]) -> Option<Self> {
        Some(ProgramLines {
            context: Context::from_dwarf(debug_information(program)?).ok()?,
            sources: SourceCache::default(),
        })
    }

    /// Returns the instructions of each function of the library, with those of the helpers that it calls.
    pub fn of_library(&self, counted: &[CountedAddress<'_>]) -> BTreeMap<String, f64> {
        let stack = |one: &CountedAddress<'_>| Stack {
            thread: String::new(),
            frames: one.address.and_then(|address| self.frames_at(address)).unwrap_or_default(),
            samples: if one.callee.is_some() { 0 } else { one.count },
        };
        let stacks: Vec<Stack> = counted.iter().map(stack).collect();
        divide(counted, &stacks)
    }

    /// Returns the functions at an address, the innermost first, without those of the standard library.
    fn frames_at(&self, address: u64) -> Option<Vec<Frame>> {
        let mut inlined = self.context.find_frames(address).skip_all_loads().ok()?;
        let mut frames = Vec::new();
        while let Some(found) = inlined.next().ok()? {
            let Some((function, location)) = found.function.zip(found.location) else { continue };
            if let Some(file) = location.file.filter(|file| !file.starts_with("/rustc/")) {
                let frame =
                    Frame { function: format!("{:#}", SymbolName::new(&function.name)), file: file.into() };
                frames.push(self.sources.name_frame(frame, location.line.unwrap_or(0)));
            }
        }
        Some(frames)
    }
}

/// Sums up the counts by the library's functions. `stacks` has the inlined functions of each count.
fn divide(counted: &[CountedAddress<'_>], stacks: &[Stack]) -> BTreeMap<String, f64> {
    let owned = OwnedStacks::of(stacks);
    let responsible: Vec<Option<&Frame>> =
        stacks.iter().map(|stack| owned.responsible(&stack.frames)).collect();
    let mut calls = BTreeMap::<&str, Vec<usize>>::new();
    let mut due = Vec::new();
    for (index, one) in counted.iter().enumerate().filter(|(_, one)| one.count > 0) {
        match one.callee {
            Some(callee) => calls.entry(callee).or_default().push(index),
            None => due.push((index, one.count as f64)),
        }
    }
    let mut by_frame = BTreeMap::<&Frame, f64>::new();
    for _ in 0..MAX_HELPER_DEPTH {
        let mut of_helpers = BTreeMap::<&str, f64>::new();
        for (index, count) in due.drain(..) {
            match responsible[index] {
                Some(frame) => *by_frame.entry(frame).or_default() += count,
                None => *of_helpers.entry(counted[index].function).or_default() += count,
            }
        }
        for (helper, count) in of_helpers {
            let sites = calls.get(helper).into_iter().flatten();
            let all: u64 = sites.clone().map(|&site| counted[site].count).sum();
            due.extend(sites.map(|&site| (site, count * counted[site].count as f64 / all as f64)));
        }
    }
    let mut functions = BTreeMap::new();
    for (frame, count) in by_frame.into_iter().filter(|(frame, _)| owned.owner(frame) == Some(Owner::Library))
    {
        *functions.entry(short_name(&frame.function)).or_default() += count;
    }
    functions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::owners::tests::stack;

    #[test]
    fn inlined_code_and_its_share_of_a_helper_count_for_the_library() {
        let at = |function, callee, count, inlined: &[&str]| {
            (CountedAddress { function, address: None, callee, count }, stack(inlined, count))
        };
        let (counted, stacks): (Vec<_>, Vec<_>) = [
            at("flush", None, 500, &["flush"]),
            at("flush", None, 7, &["raft::RawNode::ready", "flush"]),
            at("flush", Some("malloc"), 30, &["raft::RawNode::ready", "flush"]),
            at("flush", Some("malloc"), 70, &["flush"]),
            at("malloc", None, 60, &[]),
            at("malloc", Some("sbrk"), 40, &[]),
            at("sbrk", None, 40, &[]),
        ]
        .into_iter()
        .unzip();
        assert_eq!(divide(&counted, &stacks), [("RawNode::ready".into(), 37.0)].into());
    }
}
