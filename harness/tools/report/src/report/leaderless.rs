//! Faults that are aimed at the leader of a protocol that has none. Replica 0 is struck in its place.

use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::FaultTarget;
use consensus_bench_table::distinct;

/// Returns whether the record has faults that were aimed at the leader, and none of them met one.
pub(super) fn had_no_leader(row: &Row) -> bool {
    let strikes =
        row.record.episodes.iter().flat_map(|episode| &episode.cycles).flat_map(|cycle| &cycle.strikes);
    let mut aimed = strikes.filter(|strike| strike.event.target == Some(FaultTarget::Leader)).peekable();
    aimed.peek().is_some() && aimed.all(|strike| !strike.hit_leader)
}

/// Returns a sentence that names the protocols without a leader, or `None` if there are none.
pub(super) fn note<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<String> {
    let names = distinct(rows.filter(|row| had_no_leader(row)).map(|row| row.protocol.as_str()));
    let have = if names.len() == 1 { "has" } else { "have" };
    (!names.is_empty())
        .then(|| format!("{} {have} no leader, so replica 0 was struck instead.", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::row::{CycleRecord, EpisodeRecord, Strike};

    use crate::report::page::page;
    use crate::report::samples;

    #[test]
    fn a_protocol_without_a_leader_has_no_outage_after_a_leader_crash() {
        let page_with = |hit_leader: bool| {
            let mut run = samples::run();
            let row = run.rows.iter_mut().find(|row| !row.faults.is_empty()).unwrap();
            let event = *row.plan.work.events().next().unwrap();
            let [began_ns, held_ns, lifted_ns, ended_ns] = [0, 0, 1, 1];
            let strike = Strike {
                event,
                replicas: vec![0],
                hit_leader,
                began_ns,
                held_ns,
                lifted_ns,
                ended_ns,
                met_no_flush: false,
            };
            let cycles = vec![CycleRecord { strikes: vec![strike], ..CycleRecord::default() }];
            row.record.episodes = vec![EpisodeRecord { name: "crash_leader".into(), cycles }];
            page(&samples::material_from_results("a", run))
        };
        let marks = [
            "after a leader crash",
            "after the leader's crash",
            "raft-rs has no leader, so replica 0 was struck",
        ];
        let [with, without] = [true, false].map(page_with);
        assert_eq!(marks.map(|mark| with.contains(mark)), [true, true, false]);
        assert_eq!(marks.map(|mark| without.contains(mark)), [false, false, true]);
    }
}
