//! The released functions, which get results without their plans.

use super::{analysis_of, are_peer_rows, rankings_of};
use crate::results::{Analysis, Ranking, ScenarioResult};
use crate::row::Row;
use crate::scenario::Scenario;

/// Sets the protocols of a run against each other, scenario by scenario. A scenario with one row has
/// nothing to compare.
pub fn compare_protocols(results: &[ScenarioResult]) -> Analysis {
    analysis_of(&Vec::from_iter(results.iter().cloned().map(Row::from)))
}

/// The rankings alone, of results that one or several runs made.
pub fn rankings<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Ranking> {
    rankings_of(&Vec::from_iter(results.into_iter().cloned().map(Row::from)))
}

/// Whether two results may be set against each other: the same scenario, as it ran, the same promise, the same
/// authentication of clients, and the same compaction of logs.
pub fn are_peers(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    are_peer_rows(&a.clone().into(), &b.clone().into())
}

/// Whether two scenarios are one, whatever they say about themselves.
pub fn is_same_scenario(a: &Scenario, b: &Scenario) -> bool {
    a.as_measured() == b.as_measured()
}
