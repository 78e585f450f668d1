//! Released functions on rounds whose blocks are keyed by the names of their sides.

use std::collections::BTreeMap;

use crate::block_programs::NamedBlocks;
use crate::verdicts::has_low_run_delay;

/// Rounds, by the name of the benchmark.
pub type Blocks = BTreeMap<String, Vec<NamedBlocks>>;

/// Returns a metric's values for two sides, from the rounds in which both have it.
pub fn pairs_of(rounds: &[NamedBlocks], metric: &str, base: &str, arm: &str) -> Vec<(f64, f64)> {
    let value = |round: &NamedBlocks, arm: &str| round.get(arm)?.metric(metric);
    rounds.iter().filter_map(|round| value(round, base).zip(value(round, arm))).collect()
}

/// Returns whether the median block's threads waited for a core for less than the fraction `run_delay` of the time.
pub fn is_quiet<'a>(rounds: impl IntoIterator<Item = &'a NamedBlocks>, run_delay: f64) -> bool {
    has_low_run_delay(rounds.into_iter().flat_map(BTreeMap::values), run_delay)
}
