//! Finds growing costs, by comparing each function with a profile that has more clients or more replicas.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CodePlace, FunctionCosts, ValueWithInterval};

/// The dimension in which a second profile is larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Size {
    /// Clients.
    Clients,
    /// Replicas.
    Replicas,
}

impl Size {
    /// Returns the name for use in a sentence.
    pub fn in_words(self) -> &'static str {
        match self {
            Size::Clients => "clients",
            Size::Replicas => "replicas",
        }
    }
}

impl FunctionCosts {
    /// Records the ratio of each function's cost per commit in `larger`, a profile with more of `size`, to its cost
    /// here. The ratio is divided by the `expected` factor, because each extra replica has to do its part of every
    /// commit.
    pub fn compare_with(&mut self, size: Size, larger: &FunctionCosts, expected: f64) {
        for place in &mut self.functions {
            let same = |other: &&CodePlace| {
                (&other.krate, &other.file, &other.name) == (&place.krate, &place.file, &place.name)
            };
            let costs = larger.functions.iter().find(same).and_then(|other| other.alone.ns_per_commit);
            let (Some(after), Some(before)) = (costs, place.alone.ns_per_commit) else { continue };
            if before.lower > 0.0 && after.lower > 0.0 {
                let ratio = |after: f64, before: f64| after / before / expected;
                let growth = ValueWithInterval {
                    value: ratio(after.value, before.value),
                    lower: ratio(after.lower, before.upper),
                    upper: ratio(after.upper, before.lower),
                };
                place.growth_with.insert(size, growth);
            }
        }
    }
}
