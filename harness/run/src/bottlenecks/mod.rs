//! Finds the bottlenecks of a result. Each rule is a pure function that examines the result's facts and finds a
//! bottleneck or nothing.
//!
//! The rules are in this crate because every result stores its bottlenecks. The tool `advise` ranks and tries the changes
//! that the rules suggest.

mod facts;
mod faults;
mod finding;
mod rules;
mod tunables;
mod unserved;

use std::cmp::Reverse;

use protocol_core::Descriptor;

pub use consensus_bench_data::stored::NOT_SERVED;
pub use facts::{Background, Facts, TopFunctions, background_key};
pub use finding::{Finding, by_arithmetic};
pub use rules::{
    CODE_RULES, CONNECTIONS, DEPLOYMENT_RULES, DISK_RULES, GENERATOR_LIMITED, LOAD_NOT_SERVED, LONG_LIFE,
    PROXY, RULES, Rule, UNBATCHED, explains_disturbance, find,
};
pub use tunables::TunableValue;
pub use unserved::UnservedLoad;

use rules::{
    full_machine, idle_after_failure, is_affordable_linger, long_life, quota_exhausted, stalled_leader,
    unbatched,
};

use consensus_bench_data::results::{Bottleneck, Change, Confidence, ScenarioResult};

/// Returns the bottlenecks of a result, the most severe first. If the generator fell behind, only that is reported.
pub(crate) fn bottlenecks(row: &ScenarioResult, descriptor: Option<&Descriptor>) -> Vec<Bottleneck> {
    let mut found: Vec<Bottleneck> =
        findings(row, descriptor, &Background::default()).iter().map(Finding::bottleneck).collect();
    // The sort is stable, so findings of equal severity stay in the order of the rules.
    found.sort_by_key(|found| Reverse(found.severity));
    found
}

/// Returns the findings for a row. Of several findings with the same rule and change, only the one with the highest
/// impact is kept.
pub fn findings(
    row: &ScenarioResult,
    descriptor: Option<&Descriptor>,
    background: &Background,
) -> Vec<Finding> {
    let mut kept: Vec<Finding> = Vec::new();
    let facts = Facts::from_row(row, descriptor, background);
    let of_row = [quota_exhausted(row), stalled_leader(row), idle_after_failure(row)].into_iter().flatten();
    let of_cells = facts.iter().flat_map(|facts| [unbatched(facts, row), full_machine(facts, row)]).flatten();
    let all = facts.iter().flat_map(find).chain(of_row).chain(of_cells).chain(long_life(row));
    for found in all.filter(|found| !is_affordable_linger(found, row)) {
        match kept.iter_mut().find(|other| is_duplicate(other, &found)) {
            Some(other) if other.impact < found.impact => *other = found,
            Some(_) => {}
            None => kept.push(found),
        }
    }
    // Drop low-confidence findings for a resource that already has a high-confidence cause.
    let sure: Vec<_> = kept
        .iter()
        .filter(|found| found.change.is_some() && found.confidence == Confidence::High)
        .filter(|found| found.rule != LOAD_NOT_SERVED)
        .map(|found| found.resource)
        .collect();
    kept.retain(|found| found.confidence != Confidence::Low || !sure.contains(&found.resource));
    kept
}

/// Returns whether two findings have the same rule, resource and tunable.
fn is_duplicate(a: &Finding, b: &Finding) -> bool {
    let tunable = |found: &Finding| match &found.change {
        Some(Change::Setting { name, .. }) => Some(name.clone()),
        _ => None,
    };
    a.rule == b.rule && a.resource == b.resource && tunable(a) == tunable(b)
}
