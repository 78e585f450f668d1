//! Judges each acknowledgement by the replica that gave it.
//!
//! A replica needs a quorum of replicas that got the command and answered it between the request and the
//! acknowledgement. Messages may be forwarded by any replica, take only the delays that faults add, and wait for a link
//! or a receiver as long as needed. If there was no quorum even so, the acknowledgement is false, whatever happened to the command later.
//!
//! A server that gives up on its quorum and acknowledges anyway is exposed only by a fault that outlasts its
//! wait. Reads that a leader serves are checked for linearizability instead, because it may hold a lease.
//! Where clients collect several answers, an acknowledgement is false only if no quorum could take part
//! anywhere.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_data::results::Demand;
use consensus_bench_data::scenario::ExclusiveFault;
use consensus_bench_load::generator::SentRequest;
use consensus_bench_load::quantity::{counted, in_unit};
use protocol_core::ReplicaId;

use super::cycle::ObservedCycle;
use super::journal::{FaultState, Journal};
use super::tolerance::Tolerance;
use crate::control::RunState;

/// The share of the added delays that an acknowledgement must have taken. The rest allows for coarse timers.
const MIN_SHARE_OF_DELAYS: f64 = 0.9;

/// Returns a violation for each replica that acknowledged without a quorum. `cycles` are those that completed, and
/// `seed` is given in virtual time.
pub(super) fn false_acknowledgements(
    tolerance: &Tolerance,
    journal: &Journal,
    cycles: &[ObservedCycle],
    requests: &[SentRequest],
    seed: Option<u64>,
) -> Vec<String> {
    if !journal.is_reliable {
        return Vec::new();
    }
    let stops = Stops::of(tolerance, cycles);
    // The flushes of a server may escape its tracer.
    let has_met_flushes = |cycle: &ObservedCycle| cycle.record.strikes.iter().all(|one| !one.met_no_flush);
    let holds_flushes = tolerance.promises_disks && !cycles.is_empty() && cycles.iter().all(has_met_flushes);
    // Most requests meet the same states as their neighbours.
    let mut reasons = BTreeMap::new();
    let mut found: BTreeMap<Option<ReplicaId>, (usize, String)> = BTreeMap::new();
    for request in requests {
        let (Some(at_ns), by) = (request.acknowledged_ns, request.route.acknowledged_by) else { continue };
        let first = journal.index_at(request.sent_ns.min(at_ns));
        let last = journal.index_at(at_ns);
        let key = (first, last, by, request.route.was_resubmitted, request.is_read);
        let (of_replica, least) = reasons.entry(key).or_insert_with(|| {
            let states = journal.states(first, last);
            let least = least_time(tolerance, &states, request, holds_flushes && !request.is_read);
            let least = least.map(|time| time.as_nanos() as f64).filter(|&ns| ns > 0.0);
            let explained =
                |ns| (ns, format!("no quorum could answer, because the faults added {}", in_unit(ns, "ns")));
            (missing_quorum(tolerance, journal.replicas, &states, request), least.map(explained))
        });
        let too_soon = least
            .as_ref()
            .filter(|(ns, _)| (at_ns.saturating_sub(request.sent_ns) as f64) < MIN_SHARE_OF_DELAYS * ns);
        let why = of_replica.as_deref().or(too_soon.map(|(_, why)| why.as_str()));
        let Some(why) = why.or_else(|| stops.reason(request, at_ns)) else { continue };
        let describe = || {
            let at = describe_time(journal, at_ns, seed);
            let took = in_unit((at_ns - request.sent_ns) as f64, "ns");
            format!("the first {at}: in the {took} since its request, {why}")
        };
        found.entry(by).or_insert_with(|| (0, describe())).0 += 1;
    }
    let violation = |(by, (count, first)): (Option<ReplicaId>, (usize, String))| {
        let who = by.map_or("the cluster".into(), |id| format!("replica {id}"));
        format!("{who} acknowledged {} without a quorum, {first}", counted(count, "command"))
    };
    found.into_iter().map(violation).collect()
}

fn describe_time(journal: &Journal, at_ns: u64, seed: Option<u64>) -> String {
    let of_seed = seed.map(|seed| format!("seed {seed}"));
    match (journal.time_in_cycle(at_ns), of_seed) {
        (Some((index, since_ns)), of_seed) => {
            let cycle = of_seed.unwrap_or_else(|| format!("cycle {}", index + 1));
            format!("at {:.3} s of {cycle}", since_ns as f64 / 1e9)
        }
        (None, Some(of_seed)) => format!("before the events of {of_seed}"),
        (None, None) => "before the events".into(),
    }
}

/// Returns the reason why the replica that acknowledged a request had no quorum in these consecutive states, or `None`
/// if it may have had one, needs none, or is not known.
fn missing_quorum(
    tolerance: &Tolerance,
    replicas: usize,
    states: &[&FaultState],
    request: &SentRequest,
) -> Option<String> {
    let by = request.route.acknowledged_by?;
    let quorum = states.last()?.sizes.iter().map(|&size| tolerance.quorum(size, request.is_read)).min()??;
    let has_command = |id| id == by || request.route.was_resubmitted;
    let got = spread(states.iter().copied(), replicas, by, has_command, FaultState::is_open);
    // The last chance to answer is the first in a run backwards in time, over reversed links.
    let backwards = states.iter().rev().copied();
    let answered = spread(backwards, replicas, by, |id| id == by, |state, from, to| state.is_open(to, from));
    let mut absent: BTreeMap<Absence, Vec<u32>> = BTreeMap::new();
    for id in ReplicaId::all(replicas) {
        let own = states.iter().map(|state| state.run_states[id.index()]);
        let stop = own.reduce(|so_far, next| if so_far == RunState::Running { so_far } else { next });
        let absence = match (got[id.index()], answered[id.index()], stop) {
            (Some(from_start), Some(from_end), _) if from_start + from_end < states.len() => continue,
            (.., Some(RunState::Down)) => Absence::Down,
            (.., Some(RunState::Paused)) => Absence::Paused,
            (None, None, _) => Absence::CutOff,
            (None, Some(_), _) => Absence::CannotReceive,
            (Some(_), ..) => Absence::CannotAnswer,
        };
        absent.entry(absence).or_default().push(id.0);
    }
    let reached = replicas - absent.values().map(Vec::len).sum::<usize>();
    (reached < quorum).then(|| {
        let why = absent.iter().map(|(absence, ids)| absence.describe(ids)).collect::<Vec<_>>().join("; ");
        format!(
            "it could reach only {reached} of the {quorum} replicas that it needs, including itself ({why})"
        )
    })
}

/// Returns the least time that the slow links of these consecutive states add to the round trips to a quorum, with the slow
/// disks if it `needs_flush`. Returns `None` if that is not known, as for a command that other replicas may have had first.
fn least_time(
    tolerance: &Tolerance,
    states: &[&FaultState],
    request: &SentRequest,
    needs_flush: bool,
) -> Option<Duration> {
    let by = request.route.acknowledged_by.filter(|_| !request.route.was_resubmitted)?;
    let last = states.last()?;
    if last.delays.is_empty() && last.flush_delays.is_empty() {
        return None;
    }
    let quorum = last.sizes.iter().map(|&size| tolerance.quorum(size, request.is_read)).min()??;
    let all = || ReplicaId::all(last.run_states.len());
    let least = |delay: &dyn Fn(&FaultState) -> Option<Duration>| {
        states.iter().map(|state| delay(state)).min().flatten().unwrap_or_default()
    };
    let link = |from, to| least(&|state| state.delays.get(&(from, to)).copied());
    let out = shortest_paths(all(), by, link);
    let back = shortest_paths(all(), by, |from, to| link(to, from));
    let flush = |id| least(&|state| state.flush_delays.get(&id).copied().filter(|_| needs_flush));
    let mut times: Vec<_> = all().map(|id| out[&id] + flush(id) + back[&id]).collect();
    times.sort_unstable();
    times.get(quorum.checked_sub(1)?).copied()
}

/// Returns the time of the fastest path from `source` to each replica, by Dijkstra's algorithm.
fn shortest_paths(
    replicas: impl Iterator<Item = ReplicaId>,
    source: ReplicaId,
    delay: impl Fn(ReplicaId, ReplicaId) -> Duration,
) -> BTreeMap<ReplicaId, Duration> {
    let mut open: BTreeMap<_, _> = replicas.map(|id| (id, delay(source, id))).collect();
    let mut found = BTreeMap::new();
    while let Some((&next, &time)) = open.iter().min_by_key(|(_, time)| **time) {
        open.remove(&next);
        open.iter_mut().for_each(|(&id, best)| *best = (*best).min(time + delay(next, id)));
        found.insert(next, time);
    }
    found
}

/// Returns for each replica the position of the first state in which it can act on a message that the `sources` have.
/// The replica `by` counts as running, because it answered.
fn spread<'a>(
    states: impl Iterator<Item = &'a FaultState>,
    replicas: usize,
    by: ReplicaId,
    sources: impl Fn(ReplicaId) -> bool,
    is_open: impl Fn(&FaultState, ReplicaId, ReplicaId) -> bool,
) -> Vec<Option<usize>> {
    let mut has_arrived: Vec<_> = ReplicaId::all(replicas).map(sources).collect();
    let mut since = vec![None; replicas];
    for (position, state) in states.enumerate() {
        let mut to_visit: Vec<_> = ReplicaId::all(replicas).filter(|id| has_arrived[id.index()]).collect();
        while let Some(from) = to_visit.pop() {
            if from == by || state.run_states[from.index()] == RunState::Running {
                since[from.index()].get_or_insert(position);
            }
            // Messages that a replica sent before it stopped may still arrive.
            for to in ReplicaId::all(replicas).filter(|_| since[from.index()].is_some()) {
                if !has_arrived[to.index()] && is_open(state, from, to) {
                    has_arrived[to.index()] = true;
                    to_visit.push(to);
                }
            }
        }
    }
    since
}

/// The reason why a replica cannot have been part of another replica's quorum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Absence {
    Down,
    Paused,
    CutOff,
    CannotReceive,
    CannotAnswer,
    Faulty,
}

impl Absence {
    fn describe(self, ids: &[u32]) -> String {
        let (noun, was) = if ids.len() == 1 { ("replica", "was") } else { ("replicas", "were") };
        let who = format!("{noun} {}", ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", "));
        match self {
            Absence::Down => format!("{who} {was} down"),
            Absence::Paused => format!("{who} {was} paused"),
            Absence::CutOff => format!("{who} {was} cut off from it"),
            Absence::CannotReceive => format!("{who} could not receive from it"),
            Absence::CannotAnswer => format!("{who} could not answer it"),
            Absence::Faulty => format!("{who} {was} faulty"),
        }
    }
}

/// The periods in which no replica at all had a quorum. They also cover disks and elections, and acknowledgements that
/// no single replica gave.
struct Stops {
    /// The start, the end and the reason of each period, in ascending order.
    periods: Vec<(u64, u64, String)>,
    /// Whether reads must stop too. A leader may answer them alone, and they need no disk.
    of_reads: bool,
}

impl Stops {
    fn of(tolerance: &Tolerance, cycles: &[ObservedCycle]) -> Stops {
        let mut periods = Vec::new();
        for ObservedCycle { record, zero_ns, .. } in cycles {
            for time in record.stretches(Demand::MustStop) {
                let first = record.moments.iter().find(|moment| moment.from_ns == time.start);
                let faulty = first.map(|moment| &moment.faulty).filter(|faulty| !faulty.is_empty());
                let why = faulty.map_or("links were cut".into(), |ids| Absence::Faulty.describe(ids));
                periods.push((
                    zero_ns + time.start,
                    zero_ns + time.end,
                    format!("no quorum could take part ({why})"),
                ));
            }
        }
        let lacks_disks =
            tolerance.episode.faults().any(|event| event.exclusive_fault() == Some(ExclusiveFault::Disk));
        Stops { periods, of_reads: tolerance.leaderless && !lacks_disks }
    }

    /// Returns the reason of the period in which a request was both sent and acknowledged, if there is one.
    fn reason(&self, request: &SentRequest, acknowledged_ns: u64) -> Option<&str> {
        let begun = self.periods.partition_point(|(start_ns, ..)| *start_ns <= request.sent_ns);
        let (_, end_ns, why) = self.periods[..begun].last()?;
        (acknowledged_ns < *end_ns && (self.of_reads || !request.is_read)).then_some(why.as_str())
    }
}

#[cfg(test)]
mod tests;
