//! Divides a cost among its three owners: the library under test, its adapter and the harness. A sample belongs to the
//! innermost function of the library or the adapter, unless that has called a client or the application. The standard library,
//! the allocator, derived methods and the contract's helpers count for their callers, as they do in the costs of functions.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::attribution::package_name;
use crate::authors::is_benchmark_package;
use crate::places::is_harness;
use crate::rules::kind_of;
use crate::sampling::is_lost;
use crate::work::{is_derived_method, is_encoder};
use crate::{EditablePackages, Frame, Origin, Stack, WorkCategory};

/// An unknown dependency of an adapter is its library if it is on this share of the stacks.
const MIN_LIBRARY_SHARE: f64 = 0.05;

/// The owner of a cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Owner {
    /// The library under test. A protocol that wraps no library is its own.
    Library,
    /// The package that connects the library with the contract.
    Adapter,
    /// The contract, the simulator, the load and the application.
    Harness,
}

impl Owner {
    pub(crate) const ALL: [Owner; 3] = [Owner::Library, Owner::Adapter, Owner::Harness];

    /// Returns the name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Owner::Library => "library",
            Owner::Adapter => "adapter",
            Owner::Harness => "harness",
        }
    }
}

/// The owners of a profile's CPU time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Owners {
    /// The samples of each owner.
    pub samples: BTreeMap<Owner, u64>,
    /// The packages of the adapter.
    pub adapters: BTreeSet<String>,
}

impl Owners {
    /// Returns an owner's share of the samples, or `None` if there are none.
    pub fn share(&self, owner: Owner) -> Option<f64> {
        let all: u64 = self.samples.values().sum();
        (all > 0).then(|| self.samples.get(&owner).copied().unwrap_or(0) as f64 / all as f64)
    }

    /// Returns a text such as `library 15 %`.
    pub(crate) fn describe(&self, owner: Owner) -> String {
        format!("{} {:.0} %", owner.name(), 100.0 * self.share(owner).unwrap_or(0.0))
    }
}

/// Stacks with the owners of their functions.
pub(crate) struct OwnedStacks<'a> {
    pub(crate) stacks: &'a [Stack],
    by_frame: BTreeMap<&'a Frame, Owner>,
}

impl<'a> OwnedStacks<'a> {
    pub(crate) fn of(stacks: &'a [Stack]) -> Self {
        let authors = EditablePackages::of(stacks);
        let mut frames = BTreeSet::new();
        frames.extend(stacks.iter().flat_map(|stack| &stack.frames));
        let by_frame =
            frames.into_iter().filter_map(|frame| Some((frame, owner_of(frame, &authors)?))).collect();
        let mut owned = OwnedStacks { stacks, by_frame };
        if !owned.has_library() {
            owned
                .by_frame
                .values_mut()
                .filter(|owner| **owner == Owner::Adapter)
                .for_each(|owner| *owner = Owner::Library);
        }
        owned
    }

    /// Returns the owner of a function, or `None` if the function counts for its caller.
    pub(crate) fn owner(&self, frame: &Frame) -> Option<Owner> {
        self.by_frame.get(frame).copied()
    }

    /// Returns whether a function is of the library or the adapter.
    pub(crate) fn is_authors(&self, frame: &Frame) -> bool {
        self.owner(frame).is_some_and(|owner| owner != Owner::Harness)
    }

    pub(crate) fn owner_of_stack(&self, stack: &Stack) -> Owner {
        self.responsible(&stack.frames).and_then(|frame| self.owner(frame)).unwrap_or(Owner::Harness)
    }

    /// Returns the function of the library or the adapter for which these frames work, or `None` if they work for the harness.
    pub(crate) fn responsible<'f>(&self, frames: &'f [Frame]) -> Option<&'f Frame> {
        let inner = frames.iter().take_while(|frame| {
            self.owner(frame) != Some(Owner::Harness) || !is_harness(frame, Origin::of(frame))
        });
        let mut authors = inner.filter(|frame| self.is_authors(frame) && !is_derived_method(frame));
        authors.clone().find(|frame| !is_encoder(frame)).or_else(|| authors.next())
    }

    pub(crate) fn owners(&self) -> Owners {
        let adapters = self.frames_of(Owner::Adapter).map(|frame| package_name(Origin::of(frame))).collect();
        let mut samples = BTreeMap::new();
        for stack in self.stacks.iter().filter(|stack| !is_lost(stack)) {
            *samples.entry(self.owner_of_stack(stack)).or_default() += stack.samples;
        }
        Owners { samples, adapters }
    }

    fn frames_of(&self, wanted: Owner) -> impl Iterator<Item = &Frame> {
        self.by_frame.iter().filter(move |(_, owner)| **owner == wanted).map(|(frame, _)| *frame)
    }

    fn has_library(&self) -> bool {
        let is_protocol = |frame| kind_of(frame, Origin::of(frame)) == Some(WorkCategory::ProtocolLogic);
        let is_within =
            |stack: &&Stack| stack.frames.iter().any(|frame| self.owner(frame) == Some(Owner::Library));
        let weight = |stack: &Stack| stack.samples as f64;
        self.frames_of(Owner::Library).any(is_protocol)
            || self.stacks.iter().filter(is_within).map(weight).sum::<f64>()
                >= MIN_LIBRARY_SHARE * self.stacks.iter().map(weight).sum::<f64>()
    }
}

fn owner_of(frame: &Frame, authors: &EditablePackages) -> Option<Owner> {
    let origin = Origin::of(frame);
    if authors.owns(frame, origin) {
        return Some(if authors.is_of_adapter(origin) { Owner::Adapter } else { Owner::Library });
    }
    let is_harness = is_benchmark_package(&package_name(origin))
        && kind_of(frame, origin) != Some(WorkCategory::Allocation);
    is_harness.then_some(Owner::Harness)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns a stack with these functions, the innermost first. Those without a path are in the adapter of raft-rs.
    pub(crate) fn stack(functions: &[&str], samples: u64) -> Stack {
        const ADAPTER: &str =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../../protocols/protocol-raft-rs/src/replica.rs");
        let frame = |name: &&str| Frame {
            function: name.to_string(),
            file: if name.contains("::") { "" } else { ADAPTER }.into(),
        };
        Stack { thread: "cluster".into(), frames: functions.iter().map(frame).collect(), samples }
    }

    #[test]
    fn helpers_count_for_their_callers_and_a_protocol_without_a_library_is_its_own() {
        let stacks = [
            stack(&["bytes::Bytes::clone", "raft::Raft::step", "step", "protocol_core::run"], 10),
            stack(&["raft::Entry::clone", "entries", "raft::Raft::step", "step"], 20),
            stack(&["protocol_core::Command::id", "step", "protocol_core::run"], 5),
            stack(&["consensus_bench_load::answer", "step"], 30),
            stack(&["tokio::park"], 35),
        ];
        let owners = OwnedStacks::of(&stacks).owners();
        assert_eq!(Owner::ALL.map(|owner| owners.samples[&owner]), [10, 25, 65]);
        assert_eq!(owners.adapters, ["protocol-raft-rs".into()].into());
        assert_eq!(
            OwnedStacks::of(&stacks[2..]).owners().samples,
            [(Owner::Library, 5), (Owner::Harness, 65)].into()
        );
    }
}
