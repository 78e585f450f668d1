//! Finds the author's functions in which a period of time was spent, including their callees.

use std::collections::{BTreeMap, BTreeSet};

use super::names::short_name;
use super::places::is_harness;
use super::{EditablePackages, Origin, Stack};

/// The culprit of a pause must be on at least this share of its stacks.
const MIN_CULPRIT_SHARE: f64 = 0.5;

/// Returns the samples of each of the author's functions, including those of its callees.
pub(crate) fn inclusive_samples(stacks: &[Stack]) -> BTreeMap<String, u64> {
    let authors = EditablePackages::of(stacks);
    let mut samples = BTreeMap::new();
    for stack in stacks {
        for function in author_functions(stack, &authors).collect::<BTreeSet<_>>() {
            *samples.entry(function).or_default() += stack.samples;
        }
    }
    samples
}

/// Returns the innermost of the author's functions in which most samples lie, or `None` if the time was not the author's.
pub(crate) fn culprit(stacks: &[Stack]) -> Option<String> {
    let authors = EditablePackages::of(stacks);
    let within = inclusive_samples(stacks);
    let all: u64 = stacks.iter().map(|stack| stack.samples).sum();
    let has_most = |function: &String| within[function] as f64 >= MIN_CULPRIT_SHARE * all as f64;
    let mut votes: BTreeMap<String, u64> = BTreeMap::new();
    for stack in stacks {
        if let Some(innermost) = author_functions(stack, &authors).find(has_most) {
            *votes.entry(innermost).or_default() += stack.samples;
        }
    }
    Some(votes.into_iter().max_by_key(|(_, samples)| *samples)?.0)
}

/// Returns the author's functions on a stack with their packages, the innermost first. A closure counts as its caller.
fn author_functions<'a>(
    stack: &'a Stack,
    authors: &'a EditablePackages,
) -> impl Iterator<Item = String> + 'a {
    // Frames beyond the harness belong to the code that started the load.
    stack.frames.iter().take_while(|frame| !is_harness(frame, Origin::of(frame))).filter_map(|frame| {
        let origin = Origin::of(frame);
        let name = short_name(&frame.function);
        // Include an adapter's codec explicitly, because the attribution by kind treats it as a helper.
        let is_codec = frame.function.contains("wire::Wire>::") && origin.krate != "protocol_core";
        ((is_codec || authors.owns(frame, origin)) && !name.starts_with(['{', '(']))
            .then(|| format!("{name} ({})", authors.manifest_name(origin)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Frame;

    fn stack(functions: &[&str], samples: u64) -> Stack {
        let frame = |name: &&str| Frame { function: name.to_string(), file: String::new() };
        Stack { thread: "main".into(), frames: functions.iter().map(frame).collect(), samples }
    }

    #[test]
    fn the_culprit_is_the_innermost_function_of_the_author_that_has_most_samples() {
        let stacks = [
            stack(&["std::thread::sleep", "mine::Log::compact", "mine::step"], 30),
            stack(&["mine::checksum", "mine::Log::compact", "mine::step"], 35),
            stack(&["mine::send", "mine::step"], 35),
        ];
        assert_eq!(culprit(&stacks).unwrap(), "Log::compact (mine)");
        assert_eq!(inclusive_samples(&stacks)["step (mine)"], 100);
        assert_eq!(culprit(&[stack(&["consensus_bench_load::work"], 9), stack(&["mine::step"], 1)]), None);
    }
}
