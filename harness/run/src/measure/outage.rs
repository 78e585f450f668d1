//! Computes a fault's effect on the clients from the end of every request.

use std::ops::Range;

use consensus_bench_data::cycles::combine;
use consensus_bench_data::metric::{self, Key, Part, Variant};
use consensus_bench_data::results::{FaultCycle, FaultResult, FaultTimeline, Metric};
use consensus_bench_data::scenario::Clock;
use consensus_bench_load::ledger::{RequestEnd, Tally, Times};

/// The share of the rate before the fault that counts as recovered.
const RECOVERED_RATE_SHARE: f64 = 0.95;
/// The length of a window. The rate must hold in two consecutive windows, so that a burst does not count as recovery.
const WINDOW_NS: u64 = 100_000_000;
/// The step by which the windows are moved.
const STEP_NS: u64 = 10_000_000;
/// The minimum number of cycles for a 90th percentile, so that a tenth of them is more than one cycle.
const MIN_CYCLES_FOR_P90: usize = 20;
/// The length of a timeline's bins. Several fit into an outage of 100 ms.
const BIN_NS: u64 = 20_000_000;
/// The maximum number of bins in a timeline. A longer observation gets longer bins, which hide short outages.
const MAX_BINS: u64 = 1_000;

/// The key times of one cycle, in nanoseconds since the load's epoch.
#[derive(Clone, Debug)]
pub(crate) struct FaultMarks {
    /// The affected replicas.
    pub replicas: Vec<u32>,
    /// The start of the undisturbed period.
    pub calm_ns: u64,
    /// The time just before the fault was injected.
    pub fault_ns: u64,
    /// The time just before the fault was lifted.
    pub end_ns: u64,
    /// The time at which the fault was completely over.
    pub ended_ns: u64,
    /// The end of the observation.
    pub watched_ns: u64,
    /// Whether the cluster should keep serving during the fault.
    pub tolerated: bool,
    /// The number of new views since the fault.
    pub views: u64,
}

/// The periods of a cycle that its metrics refer to, for any number of events.
#[derive(Clone, Debug)]
pub(crate) struct CyclePeriods {
    /// The time from which recovery is measured.
    pub(crate) since_ns: u64,
    /// The time at which the event that began then had taken effect.
    pub(crate) held_ns: u64,
    /// The periods in which any event was in progress.
    pub(crate) during: Vec<Range<u64>>,
    /// The periods in which any event was fully in force. In a cycle that exceeds the fault tolerance, these are the
    /// periods with too many faults.
    pub(crate) in_force: Vec<Range<u64>>,
}

/// Computes the numbers of a cycle with any number of events. `trace` holds the ends of requests in chronological order.
pub(crate) fn fault_cycle(trace: &[RequestEnd], marks: &FaultMarks, periods: &CyclePeriods) -> FaultCycle {
    let cycle = CycleTrace::new(trace, marks);
    let since = periods.since_ns;
    let outage = cycle.longest_gap();
    let rate_before_per_s = cycle.acks_in(marks.calm_ns, marks.fault_ns) as f64 * 1e9
        / (marks.fault_ns - marks.calm_ns).max(1) as f64;
    let first_ack = cycle.first_commit(periods);
    let recovered = first_ack.and_then(|first| cycle.recovered_at(first, rate_before_per_s));
    FaultCycle {
        replicas: marks.replicas.clone(),
        fault_ns: marks.ended_ns - marks.fault_ns,
        rate_before_per_s,
        unavailability_ns: outage.end - outage.start,
        first_commit_ns: first_ack.map(|at| at - since),
        recovered_ns: recovered.map(|at| at - since),
        backlog_drain_ns: first_ack.and_then(|first| cycle.backlog_drain_ns(first)),
        p99_before_ns: p99_ns(&before_fault(&cycle.requests, marks)).unwrap_or(0),
        p99_during_ns: p99_ns(&Tally::of(
            periods.during.iter().flat_map(|time| cycle.requests_due_in(time.start, time.end)),
        ))
        .unwrap_or(0),
        failed: Tally::of(cycle.requests_due_in(marks.fault_ns, marks.watched_ns)).counts.unanswered(),
        acknowledged_during: periods
            .in_force
            .iter()
            .map(|time| count_acknowledged(cycle.requests_due_in(time.start, time.end), time))
            .sum(),
        views: marks.views,
        seed: None,
        caught_up_ns: None,
        timeline: Some(cycle.timeline()),
    }
}

/// Returns the number of requests that were both due and acknowledged within `time`.
fn count_acknowledged<'a>(requests: impl IntoIterator<Item = &'a RequestEnd>, time: &Range<u64>) -> u64 {
    let counts = |one: &&RequestEnd| one.is_answered() && one.due_ns >= time.start && one.ended_ns < time.end;
    requests.into_iter().filter(counts).count() as u64
}

/// Returns the longest period without an acknowledgement.
pub(crate) fn longest_outage(trace: &[RequestEnd], marks: &FaultMarks) -> Range<u64> {
    CycleTrace::new(trace, marks).longest_gap()
}

/// Removes the timelines of all cycles except the cycle with the median outage. There may be a thousand cycles, and
/// their charts would look alike.
pub(crate) fn keep_one_timeline(cycles: &mut [FaultCycle]) {
    let mut by_outage: Vec<usize> = (0..cycles.len()).collect();
    by_outage.sort_by_key(|&index| cycles[index].unavailability_ns);
    let middle = by_outage.get(by_outage.len().saturating_sub(1) / 2).copied();
    for (index, cycle) in cycles.iter_mut().enumerate() {
        if Some(index) != middle {
            cycle.timeline = None;
        }
    }
}

struct CycleTrace<'a> {
    marks: &'a FaultMarks,
    /// The requests that were due between the start of the undisturbed period and the end of the observation.
    requests: Vec<RequestEnd>,
    /// The times of all acknowledgements in that period, ascending, regardless of when the requests were due.
    acks: Vec<u64>,
}

impl<'a> CycleTrace<'a> {
    fn new(trace: &[RequestEnd], marks: &'a FaultMarks) -> Self {
        let span = marks.calm_ns..marks.watched_ns;
        let mut requests: Vec<RequestEnd> =
            trace.iter().filter(|one| span.contains(&one.due_ns)).copied().collect();
        requests.sort_by_key(|one| one.due_ns);
        let in_time = trace.iter().filter(|one| one.is_answered() && span.contains(&one.ended_ns));
        let mut acks: Vec<u64> = in_time.map(|one| one.ended_ns).collect();
        acks.sort_unstable();
        CycleTrace { marks, requests, acks }
    }

    fn requests_due_in(&self, from: u64, to: u64) -> impl Iterator<Item = &RequestEnd> {
        let later = &self.requests[self.requests.partition_point(|one| one.due_ns < from)..];
        later.iter().take_while(move |one| one.due_ns < to)
    }

    fn acks_in(&self, from: u64, to: u64) -> usize {
        self.acks.partition_point(|&at| at < to) - self.acks.partition_point(|&at| at < from)
    }

    /// Bins the acknowledgements from the undisturbed period to the end of the observation. A bin starts at the fault,
    /// so that no bin mixes the times before and after it. An incomplete last bin is dropped.
    fn timeline(&self) -> FaultTimeline {
        let FaultMarks { calm_ns, fault_ns, watched_ns, .. } = *self.marks;
        let longer = (watched_ns - calm_ns).div_ceil(BIN_NS * MAX_BINS).max(1);
        let bin = BIN_NS * longer;
        let before = (fault_ns - calm_ns) / bin;
        let after = watched_ns.saturating_sub(fault_ns) / bin;
        let start = fault_ns - before * bin;
        let commits = (0..before + after)
            .map(|index| self.acks_in(start + index * bin, start + (index + 1) * bin) as u64)
            .collect();
        FaultTimeline { from_s: -((before * bin) as f64 / 1e9), bin_s: bin as f64 / 1e9, commits }
    }

    /// Returns the time of the first acknowledgement after `since`. With `due_after`, which is for tolerated faults,
    /// only commands due after `since` count, because a failed replica's answers may still be in flight.
    fn first_ack(&self, since: u64, due_after: bool) -> Option<u64> {
        if !due_after {
            return self.acks.get(self.acks.partition_point(|&at| at < since)).copied();
        }
        let ended = self.requests_due_in(since, self.marks.watched_ns).filter(|one| one.is_answered());
        ended.map(|one| one.ended_ns).filter(|&at| at < self.marks.watched_ns).min()
    }

    /// Returns the time of the first commit after an event. A leader may still answer while its fault is being injected, and such
    /// an answer does not count if a silence follows that outlasts the injection.
    fn first_commit(&self, periods: &CyclePeriods) -> Option<u64> {
        let tolerated = self.marks.tolerated;
        let first = self.first_ack(periods.since_ns, tolerated)?;
        let Some(after_injection) = self.first_ack(periods.held_ns, tolerated) else {
            return Some(first).filter(|&at| at >= periods.held_ns);
        };

        let silence = self.longest_gap_in(periods.since_ns..after_injection);
        Some(if first <= silence.start && silence.end > periods.held_ns { silence.end } else { first })
    }

    /// Returns the longest period without an acknowledgement between the fault and the end of the observation.
    fn longest_gap(&self) -> Range<u64> {
        self.longest_gap_in(self.marks.fault_ns..self.marks.watched_ns)
    }

    fn longest_gap_in(&self, time: Range<u64>) -> Range<u64> {
        let [from, to] = [time.start, time.end].map(|edge| self.acks.partition_point(|&at| at < edge));
        let mut last = time.start;
        let mut longest = last..last;
        for &at in self.acks[from..to].iter().chain([&time.end]) {
            if at - last > longest.end - longest.start {
                longest = last..at;
            }
            last = at;
        }
        longest
    }

    fn recovered_at(&self, first: u64, rate_before_per_s: f64) -> Option<u64> {
        let wanted = RECOVERED_RATE_SHARE * rate_before_per_s * WINDOW_NS as f64 / 1e9;
        let last = self.marks.watched_ns.checked_sub(2 * WINDOW_NS)?;
        (first..=last).step_by(STEP_NS as usize).find(|&at| {
            let middle = at + WINDOW_NS;
            let end = at + 2 * WINDOW_NS;
            self.acks_in(at, middle) as f64 >= wanted && self.acks_in(middle, end) as f64 >= wanted
        })
    }

    /// Returns the time from `first` until the backlog is no larger than its maximum before the fault.
    fn backlog_drain_ns(&self, first: u64) -> Option<u64> {
        let mut ends: Vec<u64> = self.requests.iter().map(|one| one.ended_ns).collect();
        ends.sort_unstable();
        let mut steps: Vec<(u64, i64)> = self.requests.iter().map(|one| (one.due_ns, 1)).collect();
        steps.extend(ends.into_iter().map(|at| (at, -1)));
        // At equal times, an end sorts before a start.
        steps.sort_unstable();
        let mut open = 0;
        let mut most_before = 1;
        for (at, change) in steps {
            open += change;
            if at < self.marks.fault_ns {
                most_before = most_before.max(open);
            } else if at >= first && open <= most_before {
                return Some(at - first);
            }
        }
        None
    }
}

/// Returns the 99th percentile of the response times, or `None` if no request was due.
pub(crate) fn p99_ns(requests: &Tally) -> Option<u64> {
    Some(requests.response.quantile(0.99)).filter(|ns| !ns.is_nan()).map(|ns| ns as u64)
}

/// Returns the requests of the undisturbed period. Their window ends early by the period's slowest answer, because the
/// fault affects the requests in flight. Leaving out only those would remove slow requests more often than fast ones.
pub(crate) fn before_fault(trace: &[RequestEnd], marks: &FaultMarks) -> Tally {
    let due_before =
        |end_ns: u64| trace.iter().filter(move |one| (marks.calm_ns..end_ns).contains(&one.due_ns));
    let answered =
        due_before(marks.fault_ns).filter(|one| one.is_answered() && one.ended_ns < marks.fault_ns);
    let slowest_ns = answered.map(|one| one.response_ns).max().unwrap_or(0);
    Tally::of(due_before(marks.fault_ns - slowest_ns))
}

/// Returns the metrics of one fault. Cycles that lack a value are skipped, and a metric's `n` counts the others.
pub fn fault_metrics(cycles: &[FaultCycle], tolerated: bool, clock: &Clock) -> Vec<Metric> {
    let mut metrics = Vec::new();
    let mut add = |key: &Key, value: fn(&FaultCycle) -> Option<u64>| {
        metrics.extend(combine(key, clock, cycles.iter().filter_map(value)));
    };

    add(metric::UNAVAILABILITY_NS, |cycle| Some(cycle.unavailability_ns));
    add(metric::FIRST_COMMIT_NS, |cycle| cycle.first_commit_ns);
    add(metric::RECOVERED_NS, |cycle| cycle.recovered_ns);
    add(metric::CAUGHT_UP_NS, |cycle| cycle.caught_up_ns);
    add(metric::FAILED_REQUESTS, |cycle| Some(cycle.failed));
    add(metric::NEW_VIEWS, |cycle| Some(cycle.views));
    if tolerated {
        // If the fault is not tolerated, this p99 would only reflect the fault's duration.
        add(metric::RESPONSE_NS_P99_DURING, |cycle| Some(cycle.p99_during_ns));
    }

    if *clock == Clock::Real {
        add(metric::BACKLOG_DRAIN_NS, |cycle| cycle.backlog_drain_ns);
        add(metric::RESPONSE_NS_P99_BEFORE, |cycle| Some(cycle.p99_before_ns));
        if cycles.len() >= MIN_CYCLES_FOR_P90 {
            add(metric::UNAVAILABILITY_NS_P90, |cycle| Some(cycle.unavailability_ns));
            add(&metric::UNAVAILABILITY_NS.with(Variant::Highest), |cycle| Some(cycle.unavailability_ns));
        }
    }
    metrics
}

/// Returns the outage metrics of reads, for runs whose other metrics describe writes.
pub(crate) fn read_metrics(cycles: &[FaultCycle], clock: &Clock) -> Vec<Metric> {
    let outages = cycles.iter().map(|cycle| cycle.unavailability_ns);
    let failed = cycles.iter().map(|cycle| cycle.failed);
    [
        combine(metric::READS_UNAVAILABILITY_NS, clock, outages),
        combine(metric::READS_FAILED_REQUESTS, clock, failed),
    ]
    .concat()
}

/// The times at which other replicas took over from an affected leader. They count from the fault, and are `None`
/// unless observed while the fault lasted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Succession {
    /// The time until replicas entered a new term, which shows that they had detected the fault.
    pub new_term_ns: Option<u64>,
    /// The time until another replica was the leader.
    pub new_leader_ns: Option<u64>,
}

/// Returns the metrics of the succession times that were observed in real time.
pub(crate) fn succession_metrics(seen: &[Succession]) -> Vec<Metric> {
    [
        combine(metric::NEW_TERM_NS, &Clock::Real, seen.iter().filter_map(|one| one.new_term_ns)),
        combine(metric::NEW_LEADER_NS, &Clock::Real, seen.iter().filter_map(|one| one.new_leader_ns)),
    ]
    .concat()
}

/// Returns the time to restart crashed replicas in real time. For a library, that is the time to open and read their logs.
pub(crate) fn restart_metric(crashes: &[FaultMarks]) -> Option<Metric> {
    combine(metric::RESTART_NS, &Clock::Real, crashes.iter().map(|marks| marks.ended_ns - marks.end_ns)).pop()
}

/// Returns the longest time without an acknowledgement before a fault, in nanoseconds.
pub(crate) fn longest_gap_before(trace: &[RequestEnd], marks: &FaultMarks) -> u64 {
    let acks = CycleTrace::new(trace, marks).acks;
    let calm = &acks[..acks.partition_point(|&at| at < marks.fault_ns)];
    calm.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
}

/// Returns the metrics of all faults in one list, each prefixed with its fault's name.
pub fn fault_metrics_of_scenario(faults: &[FaultResult]) -> Vec<Metric> {
    let named = |fault: &FaultResult, metric: &Metric| Part::Episode(fault.fault.clone()).listed(metric);
    faults.iter().flat_map(|fault| fault.metrics.iter().map(move |metric| named(fault, metric))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Computes a cycle with one fault, which is fully in force after a millisecond.
    fn single_fault(trace: &[RequestEnd], marks: &FaultMarks) -> FaultCycle {
        let since_ns = if marks.tolerated { marks.fault_ns } else { marks.end_ns };
        let [during, in_force] =
            [0, MS].map(|delay| Vec::from_iter(Some(marks.fault_ns + delay..marks.end_ns)));
        fault_cycle(trace, marks, &CyclePeriods { since_ns, held_ns: since_ns, during, in_force })
    }

    fn marks(tolerated: bool) -> FaultMarks {
        FaultMarks {
            replicas: vec![0],
            calm_ns: 1_000 * MS,
            fault_ns: 2_000 * MS,
            end_ns: 3_000 * MS,
            ended_ns: 3_002 * MS,
            watched_ns: 4_000 * MS,
            tolerated,
            views: 1,
        }
    }

    /// Returns a trace with one request per millisecond, each answered after 1 ms. Requests due during the outage are
    /// answered after it, two per millisecond.
    fn trace(outage: Range<u64>) -> Vec<RequestEnd> {
        let mut ended: Vec<RequestEnd> = (500..4_500u64)
            .map(|due| {
                let at = if outage.contains(&due) {
                    outage.end * MS + (due - outage.start + 1) * MS / 2
                } else {
                    // Requests behind the backlog wait until it is drained.
                    let drained = outage.end + (outage.end - outage.start);
                    let queued = (outage.end..drained).contains(&due);
                    if queued { outage.end * MS + (due - outage.start + 1) * MS / 2 } else { (due + 1) * MS }
                };
                RequestEnd::answered(due * MS, at.max((due + 1) * MS))
            })
            .collect();
        ended.sort_by_key(|one| one.ended_ns);
        ended
    }

    #[test]
    fn an_answer_while_the_fault_is_injected_is_not_the_first_commit() {
        let periods = CyclePeriods {
            since_ns: 2_000 * MS,
            held_ns: 2_005 * MS,
            during: Vec::new(),
            in_force: Vec::new(),
        };
        let first_commit_ns = |outage| fault_cycle(&trace(outage), &marks(true), &periods).first_commit_ns;
        assert_eq!(first_commit_ns(2_003..2_300), Some(300 * MS + MS / 2));
        assert_eq!(first_commit_ns(2_500..2_800), Some(MS), "that outage came after further commits");

        let mut twice = trace(2_003..2_300);
        twice.retain(|one| !(3_000 * MS..3_500 * MS).contains(&one.ended_ns));
        let cycle = fault_cycle(&twice, &marks(true), &periods);
        assert_eq!(cycle.first_commit_ns, Some(300 * MS + MS / 2), "a longer outage follows");
    }

    #[test]
    fn an_outage_shows_in_every_number() {
        let cycle = single_fault(&trace(2_000..2_300), &marks(true));
        assert_eq!(cycle.rate_before_per_s, 1_000.0);
        // The last answer before the outage came at 2,000 ms, and the first after it at 2,300.5 ms.
        assert_eq!(cycle.unavailability_ns, 300 * MS + MS / 2);
        assert_eq!(cycle.first_commit_ns, Some(300 * MS + MS / 2));
        assert_eq!(cycle.recovered_ns, cycle.first_commit_ns);
        let drain = cycle.backlog_drain_ns.unwrap();
        assert!((295 * MS..=305 * MS).contains(&drain), "two per millisecond for 300 waiting: {drain}");
        assert_eq!((cycle.p99_before_ns, cycle.failed), (MS, 0));
        assert!(cycle.p99_during_ns > 280 * MS);
    }

    #[test]
    fn the_period_before_a_fault_keeps_its_share_of_slow_requests() {
        let request =
            |ms: u64| RequestEnd::answered(ms * MS, (ms + if ms.is_multiple_of(70) { 500 } else { 1 }) * MS);
        let trace: Vec<RequestEnd> = (500..4_500).map(request).collect();
        assert_eq!(single_fault(&trace, &marks(true)).p99_before_ns, 500 * MS);
    }

    #[test]
    fn without_an_outage_there_is_nothing_to_recover_from() {
        let cycle = single_fault(&trace(0..0), &marks(true));
        assert_eq!((cycle.unavailability_ns, cycle.first_commit_ns), (MS, Some(MS)));
        assert_eq!(cycle.recovered_ns, Some(MS));
        assert!(cycle.backlog_drain_ns.unwrap() <= MS);
    }

    #[test]
    fn a_cluster_that_never_comes_back_has_no_recovery() {
        let mut lost = trace(0..0);
        lost.retain(|one| one.ended_ns <= 2_000 * MS);
        let cycle = single_fault(&lost, &marks(true));
        assert_eq!((cycle.first_commit_ns, cycle.recovered_ns, cycle.backlog_drain_ns), (None, None, None));
        assert_eq!(cycle.unavailability_ns, 2_000 * MS);
        let metrics = fault_metrics(&[cycle], true, &Clock::Real);
        assert!(metrics.iter().all(|metric| metric.key.name() != "first_commit_ns"));
    }

    #[test]
    fn untolerated_fault_times_recovery_from_its_end_and_counts_answers() {
        let honest = single_fault(&trace(2_000..3_100), &marks(false));
        assert_eq!((honest.acknowledged_during, honest.first_commit_ns), (0, Some(100 * MS + MS / 2)));
        let violating = single_fault(&trace(0..0), &marks(false));
        // These requests were due from 2,001 ms on, and answered before 3,000 ms.
        assert_eq!(violating.acknowledged_during, 998);
    }

    #[test]
    fn outage_appears_as_empty_bins_after_the_fault() {
        let cycle = single_fault(&trace(2_000..2_300), &marks(true));
        let timeline = cycle.timeline.unwrap();
        assert_eq!((timeline.from_s, timeline.bin_s), (-1.0, 0.02));
        assert_eq!(timeline.commits.len(), 150);
        let empty: Vec<usize> =
            (0..timeline.commits.len()).filter(|&bin| timeline.commits[bin] == 0).collect();
        assert_eq!(
            empty,
            (51..65).collect::<Vec<_>>(),
            "the answer to the last request before it is in bin 50"
        );
        assert_eq!(timeline.commits[..50], [20; 50]);
    }

    #[test]
    fn only_the_median_outage_keeps_its_timeline() {
        let of = |outage: u64| single_fault(&trace(2_000..2_000 + outage), &marks(true));
        let mut cycles = vec![of(500), of(100), of(300), of(400)];
        keep_one_timeline(&mut cycles);
        let kept: Vec<bool> = cycles.iter().map(|cycle| cycle.timeline.is_some()).collect();
        assert_eq!(kept, [false, false, true, false]);
        keep_one_timeline(&mut []);
    }

    #[test]
    fn medians_skip_missing_values_and_report_the_count() {
        let whole = single_fault(&trace(2_000..2_300), &marks(true));
        let never = FaultCycle { first_commit_ns: None, ..whole.clone() };
        let metrics = fault_metrics(&[whole.clone(), never, whole], true, &Clock::Real);
        let first = metrics.iter().find(|metric| metric.key.name() == "first_commit_ns").unwrap();
        assert_eq!((first.n, first.value), (2, 300.5e6));
    }

    #[test]
    fn an_untolerated_fault_has_no_p99_meanwhile() {
        let metrics =
            fault_metrics(&[single_fault(&trace(2_000..3_100), &marks(false))], false, &Clock::Real);
        assert!(metrics.iter().all(|one| one.key != metric::RESPONSE_NS_P99_DURING));
    }

    #[test]
    fn successful_reads_do_not_hide_a_write_outage() {
        let writes = trace(2_000..2_300);
        let reads = trace(0..0);
        let of = |ends: &[RequestEnd]| single_fault(ends, &marks(true));
        let beside = read_metrics(&[of(&reads)], &Clock::Real);
        let named: Vec<(&str, f64)> = beside.iter().map(|metric| (metric.key.name(), metric.value)).collect();
        assert_eq!(named, [("reads_unavailability_ns", 1e6), ("reads_failed_requests", 0.0)]);
        assert_eq!(of(&writes).unavailability_ns, 300 * MS + MS / 2);
    }

    #[test]
    fn unobserved_successions_are_ignored() {
        let seen = |leader| Succession { new_term_ns: None, new_leader_ns: leader };
        let metrics = succession_metrics(&[seen(Some(30)), seen(None), seen(Some(10)), seen(Some(20))]);
        let [leader] = &metrics[..] else { panic!("{metrics:?}") };
        assert_eq!((leader.key.name(), leader.value, leader.n), ("new_leader_ns", 20.0, 3));
    }
}
