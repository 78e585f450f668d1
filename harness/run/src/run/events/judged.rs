//! Computes an episode's cycles and metrics from the observations of its clusters.

use consensus_bench_data::metric::{self, Kind};
use consensus_bench_data::plan::{Clock, EventKind};
use consensus_bench_data::results::{FaultCycle, Metric, Safety};
use consensus_bench_data::scenario::FaultKind;
use consensus_bench_load::load::{RequestEnd, Trace};
use protocol_core::{Counters, Traffic};

use super::availability::{Served, availability_metrics, served, virtual_availability_metrics};
use super::cause::unrecovered_ns;
use super::cycle::ObservedCycle;
use super::error::{EventError, failed};
use super::tolerance::Tolerance;
use crate::measure::{
    FaultMarks, disk_metrics, fault_cycle_with_periods, fault_metrics, longest_gap_before, longest_outage,
    procedure_metrics, read_metrics, response_ns_p99, restart_metric, succession_metrics, transfer_floor,
    virtual_disk_metrics, virtual_fault_metrics,
};

/// The share of its load that a healthy cluster serves.
const MIN_SERVED_SHARE: f64 = 0.9;
/// The fewest requests of a period that can show an overload.
const MIN_DUE_REQUESTS: f64 = 30.0;

/// The evaluated cycles of one cluster, or of all clusters of an episode.
#[derive(Default)]
pub(super) struct EvaluatedCycles {
    pub(super) seen: Vec<ObservedCycle>,
    /// The cycles of writes if reads are evaluated separately, and otherwise of all requests.
    pub(super) cycles: Vec<FaultCycle>,
    /// The same cycles for reads only. It is empty unless reads are evaluated separately.
    of_reads: Vec<FaultCycle>,
    /// The longest time without a commit before each cycle's events.
    gaps_before_ns: Vec<f64>,
    /// The outcome of the requests during each cycle's faults. It is empty without faults.
    availability: Vec<Served>,
    /// The 99th percentile of the requests that were due after each cycle's events.
    p99_after_ns: Vec<u64>,
    /// The length of each timeline outage when its fault was lifted, for outages that only this lifting ended.
    unrecovered_ns: Vec<u64>,
    /// The number of cycles in which the cluster could not keep up even without the events.
    overloaded: usize,
    /// The counters of each simulated cluster, from its start to the end of its cycle.
    pub(super) work: Vec<Counters>,
    /// The part of each cluster's traffic that went to replicas that were down.
    pub(super) to_down: Vec<Traffic>,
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
        trace: Trace,
        seed: Option<u64>,
    ) -> EvaluatedCycles {
        let cycles_of = |ends: &[RequestEnd]| {
            let cycle = |one: &ObservedCycle| {
                let found = fault_cycle_with_periods(ends, &one.marks, &one.periods);
                let p99_before_ns = p99_undisturbed(ends, &one.marks).unwrap_or(found.p99_before_ns);
                FaultCycle { seed, caught_up_ns: one.caught_up_ns, p99_before_ns, ..found }
            };
            seen.iter().map(cycle).collect()
        };
        let (evaluated, of_reads) = if tolerance.writes && !tolerance.leaderless && !trace.reads.is_empty() {
            (trace.writes, cycles_of(&trace.reads))
        } else {
            (trace.together(), Vec::new())
        };
        let gaps_before_ns = seen.iter().map(|one| longest_gap_before(&evaluated, &one.marks)).collect();
        let p99_after_ns = seen.iter().filter_map(|one| p99_after(&evaluated, &one.marks)).collect();
        let with_faults = seen.iter().filter(|_| tolerance.episode.faults().next().is_some());
        let availability =
            with_faults.filter_map(|one| served(&evaluated, &one.marks, &one.periods.during)).collect();
        let unrecovered = |one: &ObservedCycle| {
            unrecovered_ns(&evaluated, longest_outage(&evaluated, &one.marks), &one.record, one.zero_ns)
        };
        // For a single fault, the other metrics already show whether the cluster recovered.
        let unrecovered_ns =
            seen.iter().filter(|_| tolerance.episode.is_timeline()).filter_map(unrecovered).collect();
        EvaluatedCycles {
            cycles: cycles_of(&evaluated),
            overloaded: seen.iter().filter(|one| is_overloaded(&evaluated, &one.marks)).count(),
            seen,
            of_reads,
            gaps_before_ns,
            availability,
            p99_after_ns,
            unrecovered_ns,
            work: Vec::new(),
            to_down: Vec::new(),
        }
    }

    /// Adds the cycles of another cluster.
    pub(super) fn include(&mut self, other: EvaluatedCycles) {
        self.seen.extend(other.seen);
        self.cycles.extend(other.cycles);
        self.of_reads.extend(other.of_reads);
        self.gaps_before_ns.extend(other.gaps_before_ns);
        self.availability.extend(other.availability);
        self.p99_after_ns.extend(other.p99_after_ns);
        self.unrecovered_ns.extend(other.unrecovered_ns);
        self.overloaded += other.overloaded;
        self.work.extend(other.work);
        self.to_down.extend(other.to_down);
        if !self.is_tolerated() {
            // Only the periods beyond tolerance matter in this case, and some cycles may have none.
            let tolerated = self.cycles.iter_mut().zip(&self.seen).filter(|(_, seen)| seen.marks.tolerated);
            tolerated.for_each(|(cycle, _)| cycle.acknowledged_during = 0);
        }
    }

    /// Fails if no cycle had a healthy period, because the events would be blamed for the overload.
    pub(super) fn check_health(&self) -> Result<(), EventError> {
        if self.overloaded == 0 || self.overloaded < self.seen.len() {
            return Ok(());
        }
        Err(failed(
            "the cluster fell behind its load even before the events, so no outage can be measured: lower `rate_per_s`",
        ))
    }

    /// Returns whether the cluster had to keep serving at every moment of every cycle.
    pub(super) fn is_tolerated(&self) -> bool {
        self.seen.iter().all(|seen| seen.marks.tolerated)
    }

    /// Returns the medians over the cycles. They have confidence intervals in real time, and are exact in virtual time.
    pub(super) fn metrics(&self, tolerance: &Tolerance, seed: u64, bandwidth: Option<f64>) -> Vec<Metric> {
        let (episode, seen) = (tolerance.episode, &self.seen);
        let changes: Vec<_> = seen.iter().filter_map(|one| one.change).collect();
        let disks: Vec<_> = seen.iter().flat_map(|one| one.disks.iter().copied()).collect();
        let mut others = procedure_metrics(episode.state_bytes().is_some(), &changes);
        others.extend(transfer_floor(episode.state_bytes(), bandwidth));
        let unrecovered = self.unrecovered_ns.iter().min();
        others.extend(unrecovered.map(|&ns| {
            Metric::measured(metric::UNRECOVERED_NS, ns as f64, None, self.unrecovered_ns.len() as u64)
        }));
        let rotating = seen.iter().filter(|one| one.leader_rotates).count();
        others.extend((rotating > 0).then(|| {
            Metric::measured(
                metric::LEADER_ROTATES_SHARE,
                rotating as f64 / seen.len() as f64,
                None,
                seen.len() as u64,
            )
        }));
        if !self.of_reads.is_empty() {
            others.extend(read_metrics(&self.of_reads, seed));
        }
        if episode.load.clock == Clock::Real {
            let mut metrics = fault_metrics(&self.cycles, self.is_tolerated(), seed);
            metrics.extend(availability_metrics(&self.availability));
            metrics.extend(others);
            let gap = consensus_bench_stats::median(&mut self.gaps_before_ns.clone());
            metrics
                .extend(gap.map(|ns| Metric::measured(metric::GAP_BEFORE_NS, ns, None, seen.len() as u64)));
            metrics.extend(succession_metrics(&Vec::from_iter(seen.iter().map(|one| one.succession)), seed));
            if matches!(episode.events[..], [event] if event.kind == EventKind::Fault(FaultKind::Crash)) {
                metrics.extend(restart_metric(&Vec::from_iter(seen.iter().map(|one| one.marks.clone()))));
            }
            metrics.extend(disk_metrics(&disks, seed));
            return metrics;
        }
        let mut metrics = virtual_fault_metrics(&self.cycles, self.is_tolerated());
        if episode.faults().next().is_none() {
            // A procedure has no end that the cluster waits for, so recovery metrics do not apply.
            metrics.retain(|metric| {
                metric.key.quantity().kind != Kind::Recovery
                    && !metric.key.has_quantity_of(metric::RECOVERED_BEFORE_ITS_END)
            });
        }
        metrics.extend(
            others.iter().map(|metric| Metric { n: metric.n, ..Metric::exact(&metric.key, metric.value) }),
        );
        let calm = self.cycles.iter().map(|cycle| cycle.p99_before_ns).max().filter(|_| !changes.is_empty());
        metrics.extend(calm.map(|ns| Metric::exact(metric::RESPONSE_NS_P99_BEFORE, ns as f64)));
        metrics.extend(virtual_availability_metrics(&self.availability));
        metrics.extend(virtual_disk_metrics(&disks));
        metrics.extend(self.recovery_costs());
        metrics
    }

    /// Returns the costs of recovery, each as its maximum over the cycles.
    fn recovery_costs(&self) -> impl Iterator<Item = Metric> {
        let traffic = || self.work.iter().map(|work| work.traffic);
        let worst = [
            (metric::RESPONSE_NS_P99_AFTER, self.p99_after_ns.iter().copied().max()),
            (
                metric::MESSAGES_PER_CYCLE,
                traffic().map(|kinds| kinds.iter().map(|one| one.messages).sum()).max(),
            ),
            (metric::BYTES_PER_CYCLE, traffic().map(|kinds| kinds.iter().map(|one| one.bytes).sum()).max()),
            (metric::MESSAGES_TO_DOWN, self.to_down.iter().map(|one| one.messages).max()),
            (metric::BYTES_TO_DOWN, self.to_down.iter().map(|one| one.bytes).max()),
        ];
        worst.into_iter().filter_map(|(key, value)| Some(Metric::exact(key, value? as f64)))
    }
}

/// Returns whether the cluster fell behind its load both before and after the events. The longest gap between two answers is
/// excused, because a short period may end in a stall of the machine, or between two commits on slow links.
fn is_overloaded(ends: &[RequestEnd], marks: &FaultMarks) -> bool {
    [marks.calm_ns..marks.fault_ns, marks.ended_ns..marks.watched_ns].iter().all(|period| {
        let served = ends
            .iter()
            .filter(|one| one.acknowledged)
            .map(|one| one.ended_ns)
            .filter(|at| period.contains(at));
        let times = Vec::from_iter([period.start].into_iter().chain(served).chain([period.end]));
        let gap_ns = times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or(0);
        let due = ends.iter().filter(|one| period.contains(&one.intended_ns)).count() as f64;
        let excused = gap_ns as f64 / period.end.saturating_sub(period.start).max(1) as f64;
        due >= MIN_DUE_REQUESTS && ((times.len() - 2) as f64) < (MIN_SERVED_SHARE - excused) * due
    })
}

/// Returns the 99th percentile of the requests that began and ended before the first event. Requests still in flight
/// are excluded, because the event affects them and on slow links they exceed 1 % of the requests.
fn p99_undisturbed(ends: &[RequestEnd], marks: &FaultMarks) -> Option<u64> {
    response_ns_p99(
        ends.iter().filter(|one| one.intended_ns >= marks.calm_ns && one.ended_ns < marks.fault_ns),
    )
}

fn p99_after(ends: &[RequestEnd], marks: &FaultMarks) -> Option<u64> {
    response_ns_p99(ends.iter().filter(|one| (marks.ended_ns..marks.watched_ns).contains(&one.intended_ns)))
}
