//! Released functions over rounds whose blocks are found by the names of their arms.

use std::collections::BTreeMap;

use super::arms::Round;
use super::verdicts::have_their_cores;

/// Rounds by what was measured in them.
pub type Blocks = BTreeMap<String, Vec<Round>>;

/// A metric of two arms, of the rounds in which both have it.
pub fn pairs_of(rounds: &[Round], metric: &str, base: &str, arm: &str) -> Vec<(f64, f64)> {
    let value = |round: &Round, arm: &str| round.get(arm)?.metric(metric);
    rounds.iter().filter_map(|round| value(round, base).zip(value(round, arm))).collect()
}

/// Whether threads had their cores: they waited for less than this share of the median block.
pub fn is_quiet<'a>(rounds: impl IntoIterator<Item = &'a Round>, run_delay: f64) -> bool {
    have_their_cores(rounds.into_iter().flat_map(BTreeMap::values), run_delay)
}
