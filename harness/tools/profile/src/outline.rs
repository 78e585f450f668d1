//! Reduces stacks to what an author wants to read in a flame graph. They begin at the replica, and have short names. Of the
//! helpers that a function calls, only the outermost remains, and the function of the C library in which they end.

use std::collections::BTreeMap;

use crate::owners::{OwnedStacks, Owner};
use crate::{FoldedStacks, Frame, Origin, Stack, short_name};

/// The most functions that are kept of a stack outside the replicas.
const MAX_HARNESS_FRAMES: usize = 2;

/// Reduced stacks, with the owner of each name. A helper has none.
#[derive(Default)]
pub(crate) struct Outline {
    pub(crate) folded: FoldedStacks,
    pub(crate) owners: BTreeMap<String, Option<Owner>>,
}

impl Outline {
    /// Reduces all stacks.
    pub(crate) fn of(owned: &OwnedStacks<'_>) -> Outline {
        Outline::of_some(owned.stacks.iter(), owned, &[Owner::Library, Owner::Adapter])
    }

    /// Reduces the library's own stacks, so that they begin at the library.
    pub(crate) fn of_library(owned: &OwnedStacks<'_>) -> Outline {
        let own = owned.stacks.iter().filter(|stack| owned.owner_of_stack(stack) == Owner::Library);
        Outline::of_some(own, owned, &[Owner::Library])
    }

    fn of_some<'a>(
        stacks: impl Iterator<Item = &'a Stack>,
        owned: &OwnedStacks<'_>,
        roots: &[Owner],
    ) -> Outline {
        let mut outline = Outline::default();
        let stacks: Vec<Stack> = stacks.map(|stack| outline.reduce(stack, owned, roots)).collect();
        outline.folded = FoldedStacks::of(&stacks);
        outline
    }

    /// Returns a stack that begins at its outermost function of one of the `roots`.
    fn reduce(&mut self, stack: &Stack, owned: &OwnedStacks<'_>, roots: &[Owner]) -> Stack {
        let innermost = stack.frames.iter().position(|frame| owned.owner(frame).is_some());
        let (helpers, callers) = stack.frames.split_at(innermost.unwrap_or(stack.frames.len()));
        let mut shown: Vec<_> =
            callers.iter().filter_map(|frame| Some((owned.owner(frame)?, name_of(frame)?))).collect();
        shown.dedup();
        let replica = shown.iter().rposition(|(owner, _)| roots.contains(owner));
        shown.truncate(replica.map_or(MAX_HARNESS_FRAMES, |outermost| outermost + 1));

        let in_libc =
            helpers.iter().take_while(|frame| Origin::of(frame).krate.is_empty()).filter_map(name_of).last();
        let mut helpers: Vec<String> =
            in_libc.into_iter().chain(helpers.iter().rev().find_map(name_of)).collect();
        helpers.dedup();
        let named = helpers
            .into_iter()
            .map(|name| (None, name))
            .chain(shown.into_iter().map(|(owner, name)| (Some(owner), name)));
        let frames = named
            .map(|(owner, name)| Frame { function: self.label(name, owner), file: String::new() })
            .collect();
        let thread = match replica {
            Some(_) => self.label("replicas".into(), None),
            None => self.label("harness".into(), Some(Owner::Harness)),
        };
        Stack { thread, frames, samples: stack.samples }
    }

    /// Returns a name that no other owner has, because a flame graph has one colour for each name.
    fn label(&mut self, name: String, owner: Option<Owner>) -> String {
        if *self.owners.entry(name.clone()).or_insert(owner) == owner {
            return name;
        }
        self.label(format!("{name} ({})", owner.map_or("helper", Owner::name)), owner)
    }
}

/// Returns the short name of a function, or `None` if it has none, like an inlined closure.
fn name_of(frame: &Frame) -> Option<String> {
    Some(short_name(&frame.function)).filter(|name| !name.starts_with(['{', '(']))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::owners::tests::stack;

    #[test]
    fn stacks_begin_at_the_replica_and_end_at_the_first_helper() {
        let stacks = [
            stack(
                &[
                    "core::ptr::write",
                    "alloc::Vec<T>::push",
                    "raft::step<a::B>",
                    "core::map",
                    "step",
                    "protocol_core::run",
                ],
                3,
            ),
            stack(&["protocol_core::pop", "protocol_core::next", "protocol_core::run", "std::start"], 2),
        ];
        let outline = Outline::of(&OwnedStacks::of(&stacks));
        assert_eq!(outline.folded.text(), "harness;next;pop 2\nreplicas;step (adapter);step;Vec::push 3\n");
        assert_eq!(
            Outline::of_library(&OwnedStacks::of(&stacks)).folded.text(),
            "replicas;step;Vec::push 3\n"
        );
        assert_eq!(outline.owners["step"], Some(Owner::Library));
    }
}
