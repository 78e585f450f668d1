//! Computes an episode's cycles and metrics from the observations of its clusters.

use std::ops::Range;

use consensus_bench_data::cycles::combine;
use consensus_bench_data::metric::{self, Key, Kind};
use consensus_bench_data::results::{FaultCycle, Metric, Safety};
use consensus_bench_data::scenario::{Clock, Episode, EventKind, FaultKind};
use consensus_bench_load::generator::Trace;
use consensus_bench_load::ledger::{RequestEnd, Tally};
use protocol_core::{Counters, Traffic};

use super::availability::{Served, served};
use super::cause::unrecovered_ns;
use super::cycle::ObservedCycle;
use super::error::EventError;
use super::requests::ClusterRequests;
use super::tolerance::Tolerance;
use crate::measure::{
    FaultMarks, disk_metrics, fault_cycle, fault_metrics, longest_gap_before, longest_outage, p99_ns,
    procedure_metrics, read_metrics, restart_metric, succession_metrics, transfer_floor,
    virtual_disk_metrics, virtual_fault_metrics,
};

/// The share of its load that a healthy cluster serves.
const MIN_SERVED_SHARE: f64 = 0.9;
/// The fewest requests of a period that can show an overload.
const MIN_DUE_REQUESTS: f64 = 30.0;
/// The number of parts of a period whose response times are compared.
const PARTS: usize = 4;
/// The least share of load above the capacity that counts as a growing queue.
const MIN_EXCESS_LOAD: f64 = 0.005;

/// One cycle, with what follows from the requests during it.
pub(super) struct EvaluatedCycle {
    pub(super) seen: ObservedCycle,
    /// The result for writes if reads are evaluated separately, and otherwise for all requests.
    pub(super) result: FaultCycle,
    /// The result for reads, if they are evaluated separately.
    of_reads: Option<FaultCycle>,
    /// The longest time without a commit before the events.
    gap_before_ns: u64,
    /// The outcome of the requests during the faults, if there are any.
    served: Option<Served>,
    /// The 99th percentile of the requests that were due after the events.
    p99_after_ns: Option<u64>,
    /// The length of a timeline's outage when its fault was lifted, if only this lifting ended the outage.
    unrecovered_ns: Option<u64>,
    /// Whether the cluster could not keep up even without the events.
    is_overloaded: bool,
}

/// The evaluated cycles of one cluster, or of all clusters of an episode.
#[derive(Default)]
pub(super) struct EvaluatedCycles {
    pub(super) all: Vec<EvaluatedCycle>,
    /// The counters of each simulated cluster from its start, with the part of its traffic to replicas that were down.
    pub(super) work: Vec<(Counters, Traffic)>,
    /// The number of lost writes of each cluster whose logs can show them.
    lost: Vec<u64>,
}

/// The results of one cluster.
pub(super) struct ClusterRun {
    pub(super) evaluated: EvaluatedCycles,
    pub(super) safety: Safety,
}

impl EvaluatedCycles {
    /// Evaluates the cycles of one cluster. A leader may still answer reads when it can no longer write, so with a
    /// leader the main metrics cover writes, and reads are evaluated separately.
    pub(super) fn new(
        tolerance: &Tolerance,
        seen: Vec<ObservedCycle>,
        requests: &ClusterRequests,
        seed: Option<u64>,
    ) -> EvaluatedCycles {
        let result_of = |ends: &[RequestEnd], seen: &ObservedCycle| {
            let found = fault_cycle(ends, &seen.marks, &seen.periods);
            FaultCycle { seed, caught_up_ns: seen.caught_up_ns, ..found }
        };
        let reads = &requests.answers.reads;
        let has_reads_apart = tolerance.writes && !tolerance.leaderless && !reads.is_empty();
        let main_ends = |trace: Trace| if has_reads_apart { trace.writes } else { trace.together() };
        let answers = main_ends(requests.answers.clone());

        let has_faults = tolerance.episode.faults().next().is_some();
        let evaluate = |seen: ObservedCycle| {
            let marks = &seen.marks;
            let ends = main_ends(requests.served_since(marks.fault_ns));
            let unrecovered =
                || unrecovered_ns(&ends, longest_outage(&ends, marks), &seen.record, seen.zero_ns);
            EvaluatedCycle {
                result: result_of(&ends, &seen),
                of_reads: if has_reads_apart { Some(result_of(reads, &seen)) } else { None },
                gap_before_ns: longest_gap_before(&ends, marks),
                served: has_faults.then(|| served(&ends, marks, &seen.periods.during)).flatten(),
                p99_after_ns: p99_after(&ends, marks),
                // For a single fault, the other metrics already show whether the cluster recovered.
                unrecovered_ns: tolerance.episode.is_timeline().then(unrecovered).flatten(),
                // A cluster that answers in time keeps up, whatever it loses later.
                is_overloaded: is_overloaded(&answers, marks),
                seen,
            }
        };
        let all = seen.into_iter().map(evaluate).collect();
        EvaluatedCycles { all, work: Vec::new(), lost: requests.lost_count().into_iter().collect() }
    }

    /// Adds the cycles of another cluster.
    pub(super) fn include(&mut self, other: EvaluatedCycles) {
        self.all.extend(other.all);
        self.work.extend(other.work);
        self.lost.extend(other.lost);
        if !self.is_tolerated() {
            // Only the periods beyond tolerance matter in this case, and some cycles may have none.
            let tolerated = self.all.iter_mut().filter(|cycle| cycle.seen.marks.tolerated);
            tolerated.for_each(|cycle| cycle.result.acknowledged_during = 0);
        }
    }

    /// Returns one part of each cycle that has it.
    pub(super) fn each<T>(&self, part: impl Fn(&EvaluatedCycle) -> Option<T>) -> Vec<T> {
        self.all.iter().filter_map(part).collect()
    }

    /// Fails if no cycle had a healthy period, because the events would be blamed for the overload.
    pub(super) fn check_health(&self) -> Result<(), EventError> {
        if self.all.is_empty() || self.all.iter().any(|cycle| !cycle.is_overloaded) {
            return Ok(());
        }
        Err(EventError::Overloaded)
    }

    /// Returns whether the cluster had to keep serving at every moment of every cycle.
    pub(super) fn is_tolerated(&self) -> bool {
        self.all.iter().all(|cycle| cycle.seen.marks.tolerated)
    }

    /// Returns the metrics of the episode, each combined over the cycles as its quantity declares.
    pub(super) fn metrics(&self, episode: &Episode, bandwidth: Option<f64>) -> Vec<Metric> {
        let clock = &episode.load.clock;
        let cycles = self.each(|cycle| Some(cycle.result.clone()));
        let mut metrics = fault_metrics(&cycles, self.is_tolerated(), clock);
        metrics.extend(read_metrics(&self.each(|cycle| cycle.of_reads.clone()), clock));
        metrics.extend(combine(metric::UNRECOVERED_NS, clock, self.each(|cycle| cycle.unrecovered_ns)));

        metrics.extend(combine(metric::COMMANDS_LOST, clock, self.lost.iter().copied()));
        let served = self.each(|cycle| cycle.served);
        metrics.extend(combine(metric::AVAILABILITY_RATIO, clock, served.iter().map(|one| one.available)));
        metrics.extend(combine(metric::ON_TIME_RATIO, clock, served.iter().map(|one| one.on_time)));

        let changes = self.each(|cycle| cycle.seen.change);
        metrics.extend(procedure_metrics(episode.state_bytes().is_some(), &changes, clock));
        metrics.extend(transfer_floor(episode.state_bytes(), bandwidth, clock));

        let rotates = self.each(|cycle| Some(cycle.seen.leader_rotates));
        if rotates.contains(&true) {
            metrics.extend(combine(metric::LEADER_ROTATES_SHARE, clock, rotates));
        }

        let disks: Vec<_> = self.all.iter().flat_map(|cycle| cycle.seen.disks.iter().copied()).collect();
        if *clock == Clock::Real {
            metrics.extend(disk_metrics(&disks));
            self.add_real_time_metrics(episode, &mut metrics);
        } else {
            metrics.extend(virtual_disk_metrics(&disks, clock));
            metrics.extend(virtual_fault_metrics(&cycles, self.is_tolerated(), clock));
            self.add_virtual_time_metrics(episode, &mut metrics);
        }
        metrics
    }

    /// Adds the metrics that only real time has.
    fn add_real_time_metrics(&self, episode: &Episode, metrics: &mut Vec<Metric>) {
        let gaps_ns = self.each(|cycle| Some(cycle.gap_before_ns));
        metrics.extend(combine(metric::GAP_BEFORE_NS, &Clock::Real, gaps_ns));
        metrics.extend(succession_metrics(&self.each(|cycle| Some(cycle.seen.succession))));

        if matches!(episode.events[..], [event] if event.kind == EventKind::Fault(FaultKind::Crash)) {
            metrics.extend(restart_metric(&self.each(|cycle| Some(cycle.seen.marks.clone()))));
        }
    }

    /// Adds the metrics that only virtual time has, which are mostly the costs of recovery.
    fn add_virtual_time_metrics(&self, episode: &Episode, metrics: &mut Vec<Metric>) {
        if episode.faults().next().is_none() {
            // A procedure has no end that the cluster waits for, so recovery metrics do not apply.
            metrics.retain(|metric| {
                metric.key.quantity().kind != Kind::Recovery
                    && !metric.key.has_quantity_of(metric::RECOVERED_BEFORE_ITS_END)
            });
        }

        let mut add = |key: &Key, values: Vec<u64>| metrics.extend(combine(key, &episode.load.clock, values));
        if episode.procedures().next().is_some() {
            add(metric::RESPONSE_NS_P99_BEFORE, self.each(|cycle| Some(cycle.result.p99_before_ns)));
        }
        add(metric::RESPONSE_NS_P99_AFTER, self.each(|cycle| cycle.p99_after_ns));

        let sent = |amount: fn(&Traffic) -> u64| -> Vec<u64> {
            self.work.iter().map(|(all, _)| all.traffic.iter().map(amount).sum()).collect()
        };
        add(metric::MESSAGES_PER_CYCLE, sent(|traffic| traffic.messages));
        add(metric::BYTES_PER_CYCLE, sent(|traffic| traffic.bytes));
        add(metric::MESSAGES_TO_DOWN, self.work.iter().map(|(_, to_down)| to_down.messages).collect());
        add(metric::BYTES_TO_DOWN, self.work.iter().map(|(_, to_down)| to_down.bytes).collect());
    }
}

/// Returns whether the cluster fell behind its load both before and after the events.
fn is_overloaded(ends: &[RequestEnd], marks: &FaultMarks) -> bool {
    let before = marks.calm_ns..marks.fault_ns;
    let after = marks.ended_ns..marks.watched_ns;
    (serves_too_few(ends, &before) || has_growing_queue(ends, &before)) && serves_too_few(ends, &after)
}

/// Returns whether many requests failed in a period, or far fewer were served than were due. The longest gap between two answers
/// is excused, because a short period may end in a stall of the machine, or between two commits on slow links.
fn serves_too_few(ends: &[RequestEnd], period: &Range<u64>) -> bool {
    let ended: Vec<&RequestEnd> = ends.iter().filter(|one| period.contains(&one.ended_ns)).collect();
    let answers = ended.iter().filter(|one| one.is_answered()).map(|one| one.ended_ns);
    let times: Vec<u64> = [period.start].into_iter().chain(answers).chain([period.end]).collect();
    let served = (times.len() - 2) as f64;
    let gap_ns = times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or(0);
    let excused = gap_ns as f64 / period.end.saturating_sub(period.start).max(1) as f64;
    let due = ends.iter().filter(|one| period.contains(&one.due_ns)).count() as f64;
    let many_failed = ended.len() >= PARTS && served < MIN_SERVED_SHARE * ended.len() as f64;
    many_failed || due >= MIN_DUE_REQUESTS && served < (MIN_SERVED_SHARE - excused) * due
}

/// Returns whether response times rose through all parts of a period. That shows a load slightly above the capacity long
/// before any request fails.
fn has_growing_queue(ends: &[RequestEnd], period: &Range<u64>) -> bool {
    let ended: Vec<&RequestEnd> = ends.iter().filter(|one| period.contains(&one.ended_ns)).collect();
    if ended.len() < PARTS {
        return false;
    }
    let shortest_ns =
        |part: &[&RequestEnd]| part.iter().map(|one| one.ended_ns.saturating_sub(one.due_ns)).min();
    let waits_ns: Vec<u64> = ended.chunks(ended.len() / PARTS).take(PARTS).filter_map(shortest_ns).collect();
    let least_rise_ns = MIN_EXCESS_LOAD * (period.end - period.start) as f64 / PARTS as f64;
    waits_ns.windows(2).all(|pair| pair[1] as f64 > pair[0] as f64 + least_rise_ns)
}

fn p99_after(ends: &[RequestEnd], marks: &FaultMarks) -> Option<u64> {
    p99_ns(&Tally::of(ends.iter().filter(|one| (marks.ended_ns..marks.watched_ns).contains(&one.due_ns))))
}
