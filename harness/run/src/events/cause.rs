//! Determines whether a cluster ended the longest outage of a timeline by itself, or the benchmark ended it by lifting
//! a fault. In the second case the outage is only a lower bound.

use std::ops::Range;

use consensus_bench_data::results::{CycleRecord, Demand, Strike};
use consensus_bench_data::scenario::{DiskTrouble, EventKind};
use consensus_bench_load::ledger::RequestEnd;

/// The share of a fault that an outage must cover for the cluster to count as stopped throughout. It is below 1 because
/// requests in flight are still answered.
const MIN_COVERED_SHARE: f64 = 0.9;
/// An outage began before a fault if this many requests were already waiting in it.
const MIN_WAITING_REQUESTS: usize = 10;

/// Returns how long the outage had lasted when the fault that caused it was lifted, or `None` if the cluster recovered
/// while the fault was in force. The record's times count from `zero_ns`, and the other times from the load's start.
pub(super) fn unrecovered_ns(
    trace: &[RequestEnd],
    outage: Range<u64>,
    record: &CycleRecord,
    zero_ns: u64,
) -> Option<u64> {
    let outage = outage.start.saturating_sub(zero_ns)..outage.end.saturating_sub(zero_ns);
    let due_in = |time: Range<u64>| {
        trace.iter().filter(move |one| (zero_ns + time.start..zero_ns + time.end).contains(&one.due_ns))
    };
    let stood_still = |fault: &Range<u64>| {
        let covered = || {
            (fault.end - fault.start.max(outage.start)) as f64
                >= MIN_COVERED_SHARE * (fault.end - fault.start) as f64
        };
        let served =
            || due_in(fault.clone()).any(|one| one.is_answered() && one.ended_ns < zero_ns + fault.end);
        outage.start < fault.end && fault.end <= outage.end && (covered() || !served())
    };
    let beyond_tolerance =
        record.stretches(Demand::MayStop).into_iter().filter(stood_still).map(|time| time.end).max();
    let may_be_cause = |strike: &&Strike| {
        // Procedures, clock jumps and controls have nothing to lift at their end.
        let has_end = strike.event.procedure().is_none()
            && !matches!(strike.event.kind, EventKind::ClockJump | EventKind::Disk(DiskTrouble::Control));
        has_end
            && !strike.met_no_flush
            && stood_still(&(strike.began_ns..strike.lifted_ns))
            && (strike.silenced()
                || strike.event.severs()
                || due_in(outage.start..strike.began_ns).count() < MIN_WAITING_REQUESTS)
            && !record.strikes.iter().any(|other| is_likelier_cause(other, strike, &outage))
    };
    let gravest =
        || record.strikes.iter().filter(may_be_cause).map(|one| (severity(one), one.lifted_ns)).max();
    let lifted_ns = beyond_tolerance.or_else(|| gravest().map(|(_, lifted_ns)| lifted_ns))?;
    Some(lifted_ns - outage.start)
}

/// Returns whether `other` coincided with the outage and is a likelier cause than `strike`, although the cluster
/// recovered without waiting for its end.
fn is_likelier_cause(other: &Strike, strike: &Strike, outage: &Range<u64>) -> bool {
    let came_with_it =
        other.began_ns < outage.end && other.began_ns + (outage.end - outage.start) >= outage.start;
    if other.event.procedure().is_some() {
        return came_with_it && !strike.silenced();
    }
    let silences_the_same = other.silenced() && strike.replicas.iter().all(|id| other.replicas.contains(id));
    came_with_it && other.lifted_ns > outage.end && (severity(other) > severity(strike) || silences_the_same)
}

/// Ranks a fault by how likely it is to stop a cluster that tolerates it.
fn severity(strike: &Strike) -> u8 {
    u8::from(strike.silenced()) + u8::from(strike.hit_leader)
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Moment;
    use consensus_bench_data::scenario::Event;

    use super::*;

    const MS: u64 = 1_000_000;

    /// Builds a strike in a cluster whose leader is replica 0.
    fn strike(kind: &str, replica: u32, ms: Range<u64>) -> Strike {
        Strike {
            event: Event::new(EventKind::all().find(|known| known.name() == kind).unwrap(), None),
            replicas: vec![replica],
            hit_leader: replica == 0,
            began_ns: ms.start * MS,
            held_ns: ms.start * MS,
            lifted_ns: ms.end * MS,
            ended_ns: ms.end * MS,
            met_no_flush: false,
        }
    }

    fn bound_ms(record: &CycleRecord, outage: Range<u64>) -> Option<u64> {
        let request = |ms| {
            let ended = if outage.contains(&ms) { outage.end } else { ms };
            RequestEnd::answered(ms * MS, ended * MS)
        };
        unrecovered_ns(
            &(0..3_000).map(request).collect::<Vec<_>>(),
            outage.start * MS..outage.end * MS,
            record,
            0,
        )
        .map(|ns| ns / MS)
    }

    #[test]
    fn outage_is_a_bound_only_if_its_cause_was_lifted_during_it() {
        let harmless = [
            None,
            Some(strike("slow", 1, 0..100)),
            Some(strike("slow", 1, 0..2_500)),
            Some(strike("loss", 0, 200..280)),
            Some(strike("control", 0, 0..50)),
            Some(strike("slow", 0, 2_000..2_100)),
        ];
        for (cause, bound) in [
            (strike("crash", 0, 0..1_000), None),
            (strike("crash", 0, 0..150), Some(150)),
            (strike("disk_stall", 0, 0..300), Some(300)),
            (strike("slow", 0, 0..250), Some(250)),
            (strike("slow", 0, 0..1_000), None),
            (strike("remove_leader", 0, 0..5), None),
        ] {
            for extra in &harmless {
                let strikes = [cause.clone()].into_iter().chain(extra.clone()).collect();
                let record = CycleRecord { strikes, ..CycleRecord::default() };
                assert_eq!(bound_ms(&record, 0..310), bound, "{:?}", record.strikes);
            }
        }
    }

    #[test]
    fn overlap_beyond_tolerance_bounds_the_outage() {
        let members = vec![0, 1, 2];
        let faulty = vec![0, 1];
        let record = CycleRecord {
            strikes: vec![strike("crash", 0, 0..2_000), strike("crash", 1, 1_000..1_500)],
            moments: vec![Moment {
                from_ns: 1_000 * MS,
                until_ns: 1_500 * MS,
                members,
                faulty,
                demand: Demand::MustStop,
            }],
            missed: Vec::new(),
        };
        assert_eq!((bound_ms(&record, 1_000..1_800), bound_ms(&record, 0..600)), (Some(500), None));
    }
}
