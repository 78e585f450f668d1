//! What held a result back: rules look at its facts, and each finds a bottleneck or nothing. Pure.
//!
//! The rules are in the core because every result stores its bottlenecks. Advice, which ranks and tries the changes that they
//! suggest, is a tool.

mod facts;
mod faults;
mod finding;
mod rules;
mod tunables;

use std::cmp::Reverse;

use protocol_core::Descriptor;

pub use crate::released::failure::NOT_SERVED;
pub use facts::{Background, Facts, Places};
pub use finding::{Finding, by_arithmetic};
pub use rules::{
    CODE_RULES, CONNECTIONS, DISK_RULES, GENERATOR_LIMITED, LONG_LIFE, PROXY, RULES, Rule, UNBATCHED,
    explains_disturbance, find,
};
pub use tunables::Knob;

use rules::{idle_after_failure, is_affordable_linger, long_life, quota, stalled_leader, unbatched};

use crate::results::{Bottleneck, Change, Confidence, ScenarioResult};
use crate::row::Row;

/// What held a result back, the gravest first. If the generator fell behind, only that is reported.
pub fn bottlenecks(result: &ScenarioResult, descriptor: Option<&Descriptor>) -> Vec<Bottleneck> {
    let mut found: Vec<Bottleneck> = findings(&result.clone().into(), descriptor, &Background::default())
        .iter()
        .map(Finding::bottleneck)
        .collect();
    // Stable: within a severity, in the order of the rules.
    found.sort_by_key(|found| Reverse(found.severity));
    found
}

/// What the rules find in a row: of each rule and change once, where it matters most.
pub fn findings(row: &Row, descriptor: Option<&Descriptor>, background: &Background) -> Vec<Finding> {
    let mut kept: Vec<Finding> = Vec::new();
    let facts = Facts::of_row(row, descriptor, background);
    let of_row = [quota(row), stalled_leader(row), idle_after_failure(row)].into_iter().flatten();
    let of_cost = facts.iter().filter_map(|facts| unbatched(facts, row));
    let all = facts.iter().flat_map(find).chain(of_row).chain(of_cost).chain(long_life(row));
    for found in all.filter(|found| !is_affordable_linger(found, row)) {
        match kept.iter_mut().find(|other| is_same(other, &found)) {
            Some(other) if other.impact < found.impact => *other = found,
            Some(_) => {}
            None => kept.push(found),
        }
    }
    // A guess is left out next to a certain cause of the same shortage.
    let sure: Vec<_> = kept
        .iter()
        .filter(|found| found.change.is_some() && found.confidence == Confidence::High)
        .map(|found| found.resource)
        .collect();
    kept.retain(|found| found.confidence != Confidence::Low || !sure.contains(&found.resource));
    kept
}

/// Whether two findings are of the same rule, about the same.
fn is_same(a: &Finding, b: &Finding) -> bool {
    let tunable = |found: &Finding| match &found.change {
        Some(Change::Setting { name, .. }) => Some(name.clone()),
        _ => None,
    };
    a.rule == b.rule && a.resource == b.resource && tunable(a) == tunable(b)
}
