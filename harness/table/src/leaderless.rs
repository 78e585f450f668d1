//! Faults that are aimed at the leader of a protocol that has none. Replica 0 is struck in its place.

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::FaultTarget;

use crate::distinct;

/// Returns whether the record has faults that were aimed at the leader, and none of them met one.
pub fn had_no_leader(row: &ScenarioResult) -> bool {
    let strikes =
        row.record.episodes.iter().flat_map(|episode| &episode.cycles).flat_map(|cycle| &cycle.strikes);
    let mut aimed = strikes.filter(|strike| strike.event.target == Some(FaultTarget::Leader)).peekable();
    aimed.peek().is_some() && aimed.all(|strike| !strike.hit_leader)
}

/// Returns a sentence that names the protocols without a leader, or `None` if there are none.
pub fn leaderless_note<'a>(rows: impl Iterator<Item = &'a ScenarioResult>) -> Option<String> {
    let names = distinct(rows.filter(|row| had_no_leader(row)).map(|row| row.protocol.as_str()));
    let have = if names.len() == 1 { "has" } else { "have" };
    (!names.is_empty())
        .then(|| format!("{} {have} no leader, so replica 0 was struck instead.", names.join(", ")))
}
