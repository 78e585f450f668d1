//! The released functions, which receive results without their plans.

use super::{analysis_of, are_peer_rows, rankings_of};
use crate::results::{Analysis, Ranking, ScenarioResult};
use crate::row::Row;
use crate::scenario::Scenario;

/// Compares the protocols of a run, scenario by scenario. Scenarios with only one row are skipped.
pub fn compare_protocols(results: &[ScenarioResult]) -> Analysis {
    analysis_of(&Vec::from_iter(results.iter().cloned().map(Row::from)))
}

/// Returns only the rankings. The results may come from one or several runs.
pub fn rankings<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Ranking> {
    rankings_of(&Vec::from_iter(results.into_iter().cloned().map(Row::from)))
}

/// Returns whether two results are comparable: they have the same scenario (as it ran), guarantee, client
/// authentication and log compaction.
pub fn are_peers(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    are_peer_rows(&a.clone().into(), &b.clone().into())
}

/// Returns whether two scenarios measure the same thing, ignoring their descriptions.
pub fn is_same_scenario(a: &Scenario, b: &Scenario) -> bool {
    a.as_measured() == b.as_measured()
}
