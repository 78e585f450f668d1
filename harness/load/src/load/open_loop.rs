//! Runs one phase of the open loop on the calling thread.

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::{Answers, Cluster, CommandSource, Observation, Reply, Request};

use super::outlet::Outlet;
use super::tracker::RequestTracker;
use super::{ArrivalSchedule, OtherGenerators, Pacer};
use crate::interrupt;
use crate::machine::{CpuTimes, run_delay_ns};
use crate::phase::{Arrivals, Phase, PhaseKind, Ramp};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::resources::{HeapCounts, HeapSpent};

/// The number of intervals in a phase without a ramp. The statistics treat each interval as a block.
const DEFAULT_INTERVALS: f64 = 12.0;
/// The number of intervals in a phase that is defined by a request count. Such a phase exists to measure percentiles,
/// and its requests divide evenly among this many intervals.
const COUNTED_PHASE_INTERVALS: f64 = 20.0;
/// The number of intervals in a recovery phase. Short intervals give the recovery time a finer resolution.
const RECOVERY_INTERVALS: f64 = 40.0;
/// The maximum number of due requests that are sent together.
const MAX_BURST: usize = 64;
/// The interval at which the generator checks for timeouts, serves the backlog and reads its own CPU time.
const TIMEOUT_CHECK_INTERVAL_NS: u64 = 1_000_000;
/// The interval at which the generator checks whether the cluster still accepts requests, and whether too many were slow.
const STOP_CHECK_INTERVAL_NS: u64 = 500_000_000;
/// The longest wait for an interval's last requests before the next load's turn, as a share of the interval.
const MAX_DRAIN_SHARE: f64 = 0.1;
/// A steady phase is extended until the time outside machine stalls reaches this share of its planned length.
const MIN_UNSTALLED_SHARE: f64 = 0.9;
/// The maximum extension for stalls, as a share of the planned length.
const MAX_EXTENSION_SHARE: f64 = 0.5;
/// The success ratios above which the ramp raises the rate and below which it lowers the rate.
const RAMP_UP_ABOVE: f64 = 0.95;
const RAMP_DOWN_BELOW: f64 = 0.8;
/// The ramp of a stress phase ends after this many overloaded intervals in a row.
const MAX_OVERLOADED_INTERVALS: usize = 3;

/// The measurements of one interval.
pub struct IntervalRecord {
    /// The start, in nanoseconds since the run's epoch.
    pub start_ns: u64,
    /// The length in nanoseconds.
    pub duration_ns: u64,
    /// The time span of the schedule that was sent. It is less than the length if the generator fell behind.
    pub covered_ns: u64,
    /// The offered rate in requests per second.
    pub offered_per_s: f64,
    /// The outcomes and latencies of the requests.
    pub recorder: Recorder,
    /// The cluster's state at the start and at the end.
    pub observed: (Observation, Observation),
    /// The CPU time spent, or `None` if the system does not report it. The thread time is the sending thread's.
    pub cpu: Option<CpuTimes>,
    /// The heap use, or `None` without a counting allocator. The thread counts are the sending thread's.
    pub heap: Option<HeapSpent>,
}

/// The measurements of one phase.
pub struct PhaseRecord {
    /// The intervals of the phase.
    pub intervals: Vec<IntervalRecord>,
    /// The requests that ended after the phase had stopped sending.
    pub tail: Option<Recorder>,
    /// The delay from each request's due time to its send time, in nanoseconds.
    pub lateness: Histogram<u64>,
    /// The time that this process's runnable threads waited for a core, divided by the phase's duration, or `None` if
    /// the system does not report it.
    pub run_delay_ratio: Option<f64>,
}

/// The inputs of an open-loop phase.
pub struct OpenLoop<'a> {
    /// The system under test.
    pub cluster: &'a Arc<dyn Cluster>,
    /// The tracker that records the requests.
    pub book: &'a Arc<RequestTracker>,
    /// The arrival process.
    pub arrivals: Arrivals,
    /// The payload of every command.
    pub payload: &'a [u8],
    /// The request timeout.
    pub timeout: Duration,
    /// The seed of the arrivals.
    pub seed: u64,
    /// The handle to which progress is reported.
    pub progress: &'a Progress,
}

impl OpenLoop<'_> {
    fn outlet(&self) -> Outlet {
        let answers: Arc<dyn Answers> = self.book.clone();
        Outlet {
            cluster: Arc::downgrade(self.cluster),
            answers: Arc::downgrade(&answers),
            commands: CommandSource::default(),
            payload: self.payload.to_vec(),
            sizes: self.book.sizes(),
            timeout: self.timeout,
        }
    }
}

/// Lets several loads take turns: each sends in one interval and then waits for the others.
pub trait Turns {
    /// Blocks until it is this load's turn. All of the load's earlier requests have ended when this is called.
    fn wait(&mut self);
}

/// Runs one phase on this thread. If the run is interrupted, returns early with the measurements so far.
pub fn run_phase(pacer: &Pacer, load: &OpenLoop<'_>, phase: &Phase) -> PhaseRecord {
    run_phase_in_turns(pacer, load, phase, None)
}

/// Runs one phase, alternating with other loads if `turns` is given.
pub fn run_phase_in_turns(
    pacer: &Pacer,
    load: &OpenLoop<'_>,
    phase: &Phase,
    turns: Option<&mut dyn Turns>,
) -> PhaseRecord {
    run(pacer, load, phase, turns, None, None)
}

/// The most requests of an interval that may take longer than a response time.
#[derive(Clone, Copy, Debug)]
pub struct SlowLimit {
    /// The response time in nanoseconds.
    pub response_ns: u64,
    /// The number of requests.
    pub requests: u64,
}

/// Runs one phase on this thread, and ends it once more requests were slow than `limit` allows.
pub fn run_phase_within(pacer: &Pacer, load: &OpenLoop<'_>, phase: &Phase, limit: SlowLimit) -> PhaseRecord {
    run(pacer, load, phase, None, None, Some(limit))
}

/// Runs one phase as one of several generators. The tracker determines which requests this generator sends.
pub fn run_phase_with_others(
    pacer: &Pacer,
    load: &OpenLoop<'_>,
    phase: &Phase,
    others: &mut dyn OtherGenerators,
) -> PhaseRecord {
    run(pacer, load, phase, None, Some(others), None)
}

fn run(
    pacer: &Pacer,
    load: &OpenLoop<'_>,
    phase: &Phase,
    mut turns: Option<&mut dyn Turns>,
    mut others: Option<&mut dyn OtherGenerators>,
    slow_limit: Option<SlowLimit>,
) -> PhaseRecord {
    let mut intervals = Intervals::for_phase(phase);
    if load.book.is_shared() {
        // All generators must end together, so the phase is not extended for stalls.
        intervals.max_count = intervals.planned;
    }
    load.progress.phase(phase.kind.name(), Duration::from_secs_f64(phase.duration_s));
    // Preallocate the recorders, so that no interval begins with a page fault.
    let mut spare: Vec<Recorder> = (0..=intervals.planned).map(|_| Recorder::new(load.timeout)).collect();
    let mut fresh = || spare.pop().unwrap_or_else(|| Recorder::new(load.timeout));
    load.book.reserve_windows(intervals.planned + 1);
    load.book.connect(load.outlet());
    let mut sender = Sender {
        pacer,
        load,
        commands: CommandSource::default(),
        schedule: ArrivalSchedule::new(load.arrivals, phase.rate_per_s, 0.0, load.seed),
        origin_ns: 0,
        due: 0,
        // Loads that take turns, and generators that share a load, must end together.
        stop_check_ns: if turns.is_none() && others.is_none() { Some(0) } else { None },
        slow_limit,
        is_stopped: false,
        lateness: Recorder::new(load.timeout).queue_delay,
    };
    let mut records: Vec<IntervalRecord> = Vec::with_capacity(intervals.planned);
    let mut rate = phase.rate_per_s;
    let mut overloaded = 0;
    let run_delay = run_delay_ns();
    let mut start = Snapshot::now(pacer, load);
    let mut waited_for_turns_ns = 0;
    sender.origin_ns = start.at_ns;
    let phase_start_ns = start.at_ns;
    load.book.turn(fresh());
    while records.len() < intervals.planned || intervals.needs_extension(&records, load.book) {
        // A warm-up takes a single turn, because its results are not used.
        if let Some(turns) = turns.as_mut().filter(|_| phase.kind != PhaseKind::WarmUp || records.is_empty())
        {
            if intervals.wait_until_idle(pacer, load.book) {
                load.book.rest(true);
                turns.wait();
                load.book.rest(false);
            }
            let now = Snapshot::now(pacer, load);
            // The schedule is paused during the wait.
            sender.origin_ns += now.at_ns - start.at_ns;
            waited_for_turns_ns += now.at_ns - start.at_ns;
            start = now;
        }
        let (from_ns, to_ns) = intervals.bounds(records.len());
        sender.schedule.go_on(rate, to_ns);
        let covered_ns = sender.send(from_ns, to_ns);
        if !sender.should_stop() {
            serve_backlog(pacer, load.book, sender.origin_ns + to_ns);
            pacer.sleep_until(sender.origin_ns + to_ns);
        }
        load.book.give_up_overdue();
        let recorder = load.book.turn(fresh());
        let end = Snapshot::now(pacer, load);
        sender.shift_if_late(end.at_ns, from_ns, to_ns);
        let asked = (recorder.succeeded, recorder.sent + recorder.shed);
        load.progress.interval(rate, &recorder, end.at_ns - start.at_ns);
        load.progress.led_by(end.observed.leader);
        records.push(IntervalRecord {
            start_ns: start.at_ns,
            duration_ns: end.at_ns - start.at_ns,
            covered_ns,
            offered_per_s: rate,
            recorder,
            observed: (start.observed, end.observed.clone()),
            cpu: end.cpu.zip(start.cpu).map(|(now, before)| now - before),
            heap: end.heap.zip(start.heap).map(|(now, before)| now - before),
        });
        start = end;
        if sender.should_stop() {
            break;
        }
        let adapts =
            phase.ramp.filter(|ramp| ramp.increment_per_s != 0.0 && records.len() < intervals.max_count);
        let mut succeeded = success_ratio(asked);
        if let (Some(others), Some(_)) = (&mut others, adapts) {
            succeeded = success_ratio(others.sum(asked));
            let now = Snapshot::now(pacer, load);
            // The schedule is paused during the wait.
            sender.origin_ns += now.at_ns - start.at_ns;
            start = now;
        }
        // A stress phase that backed off would stay near the capacity and leave no backlog to recover from.
        let rises_until_broken = phase.kind == PhaseKind::Stress && adapts.is_some();
        overloaded = if rises_until_broken && succeeded <= RAMP_UP_ABOVE { overloaded + 1 } else { 0 };
        if overloaded == MAX_OVERLOADED_INTERVALS {
            break;
        }
        rate = next_rate(rate, phase.ramp, if rises_until_broken { 1.0 } else { succeeded });
    }
    if phase.kind == PhaseKind::WarmUp {
        load.book.end_warm_up();
    }
    let waited = run_delay_ns().zip(run_delay).map(|(after, before)| after.saturating_sub(before));
    let elapsed = (pacer.now_ns() - phase_start_ns).saturating_sub(waited_for_turns_ns).max(1);
    PhaseRecord {
        intervals: records,
        tail: None,
        lateness: sender.lateness,
        run_delay_ratio: waited.map(|waited| waited as f64 / elapsed as f64),
    }
}

/// Waits until every request has been answered or has timed out. After Ctrl-C it waits only briefly.
pub fn drain(pacer: &Pacer, tracker: &RequestTracker) {
    const GRACE: Duration = Duration::from_millis(300);
    while tracker.open() > 0 && !interrupt::is_overdue(GRACE) {
        pacer.sleep_until(pacer.now_ns() + 1_000_000);
        tracker.give_up_overdue();
    }
}

/// Submits requests from the backlog until it is empty, or until shortly before `until_ns`.
fn serve_backlog(pacer: &Pacer, tracker: &RequestTracker, until_ns: u64) {
    loop {
        let next_ns = pacer.now_ns() + TIMEOUT_CHECK_INTERVAL_NS;
        if next_ns >= until_ns || !tracker.has_backlog() {
            return;
        }
        pacer.sleep_until(next_ns);
        tracker.give_up_overdue();
    }
}

/// The readings taken between two intervals.
struct Snapshot {
    at_ns: u64,
    observed: Observation,
    cpu: Option<CpuTimes>,
    heap: Option<HeapCounts>,
}

impl Snapshot {
    fn now(pacer: &Pacer, load: &OpenLoop<'_>) -> Self {
        let spun = load.book.spin().map(|spin| spin.spent()).unwrap_or_default();
        Snapshot {
            at_ns: pacer.now_ns(),
            observed: load.cluster.observe(),
            cpu: CpuTimes::now().map(|cpu| (cpu - spun).with_processes(&load.cluster.processes())),
            heap: HeapCounts::now(),
        }
    }
}

/// The division of a phase into intervals.
struct Intervals {
    length_ns: f64,
    planned: usize,
    /// The maximum number of intervals, including the extension for machine stalls.
    max_count: usize,
}

impl Intervals {
    fn for_phase(phase: &Phase) -> Self {
        let blocks = match phase {
            Phase { ramp: Some(_), .. } => phase.ramp_intervals(),
            Phase { requests: Some(_), .. } => COUNTED_PHASE_INTERVALS,
            Phase { kind: PhaseKind::Recovery, .. } => RECOVERY_INTERVALS,
            _ => DEFAULT_INTERVALS,
        };
        let length_s = phase.ramp.map_or(phase.duration_s / blocks, |ramp| ramp.interval_s);
        let can_go_on = phase.kind == PhaseKind::Steady && phase.ramp.is_none() && phase.requests.is_none();
        let planned = blocks as usize;
        let max_count = if can_go_on { planned + (MAX_EXTENSION_SHARE * blocks) as usize } else { planned };
        Intervals { length_ns: length_s * 1e9, planned, max_count }
    }

    /// Returns whether all requests ended soon after an interval. A cluster with a backlog keeps its turn, because a
    /// pause would let it catch up and appear to sustain the load.
    fn wait_until_idle(&self, pacer: &Pacer, tracker: &RequestTracker) -> bool {
        let deadline_ns = pacer.now_ns() + (MAX_DRAIN_SHARE * self.length_ns) as u64;
        serve_backlog(pacer, tracker, deadline_ns);
        while tracker.open() > 0 && pacer.now_ns() < deadline_ns {
            pacer.sleep_until(pacer.now_ns() + 500_000);
        }
        tracker.open() == 0
    }

    /// Returns the start and the end of an interval within the schedule.
    fn bounds(&self, index: usize) -> (u64, u64) {
        let at = |index: usize| (self.length_ns * index as f64).round() as u64;
        (at(index), at(index + 1))
    }

    /// Returns whether the phase should be extended: too much of it was stalled, and the limit is not yet reached.
    fn needs_extension(&self, records: &[IntervalRecord], tracker: &RequestTracker) -> bool {
        let wanted_ns = MIN_UNSTALLED_SHARE * self.length_ns * self.planned as f64;
        let calm = |record: &IntervalRecord| {
            record.duration_ns - tracker.stalled_ns(record.start_ns, record.start_ns + record.duration_ns)
        };
        !interrupt::requested()
            && records.len() < self.max_count
            && (records.iter().map(calm).sum::<u64>() as f64) < wanted_ns
    }
}

/// The sender's state in a phase. One schedule spans all of the phase's intervals.
struct Sender<'a> {
    pacer: &'a Pacer,
    load: &'a OpenLoop<'a>,
    commands: CommandSource,
    schedule: ArrivalSchedule,
    /// The start of the schedule, on the pacer's clock.
    origin_ns: u64,
    /// The number of requests due so far, including those of other generators.
    due: u64,
    /// The next time to check whether the phase must end early, or `None` if other loads or generators also send.
    stop_check_ns: Option<u64>,
    slow_limit: Option<SlowLimit>,
    is_stopped: bool,
    lateness: Histogram<u64>,
}

impl Sender<'_> {
    /// Sends the requests that are due in an interval, on time or as soon as possible. Stops after twice the interval's
    /// length, so that a rate beyond the generator's capacity cannot make the run endless. Returns the time span of the
    /// schedule that was sent, in nanoseconds.
    fn send(&mut self, from_ns: u64, to_ns: u64) -> u64 {
        let Sender {
            pacer,
            load,
            commands,
            schedule,
            origin_ns,
            due,
            stop_check_ns,
            slow_limit,
            is_stopped,
            lateness,
        } = self;
        let answers: Arc<dyn Answers> = load.book.clone();
        // Read these once, not for every command, because the tracker is in the cache of the answering core.
        let spin = load.book.spin();
        let sizes = load.book.sizes();
        let give_up_ns = *origin_ns + from_ns + 2 * (to_ns - from_ns);
        let mut burst = Vec::with_capacity(MAX_BURST);
        let mut ids = Vec::with_capacity(MAX_BURST);
        let mut requests = Vec::with_capacity(MAX_BURST);
        let mut timeout_check_ns = pacer.now_ns() + TIMEOUT_CHECK_INTERVAL_NS;
        while let Some(offset) = schedule.next() {
            *due += 1;
            if !load.book.owns_request(*due - 1) {
                continue;
            }
            let intended = *origin_ns + offset;
            let mut now = pacer.now_ns();
            if now >= timeout_check_ns {
                load.book.generator_ran();
                load.book.give_up_overdue();
                timeout_check_ns = now + TIMEOUT_CHECK_INTERVAL_NS;
            }
            if let Some(stop_check_ns) = stop_check_ns.as_mut().filter(|at| now >= **at) {
                *stop_check_ns = now + STOP_CHECK_INTERVAL_NS;
                *is_stopped = load.cluster.refuses().is_some()
                    || slow_limit
                        .is_some_and(|limit| load.book.slower_than(limit.response_ns) > limit.requests);
                if *is_stopped {
                    return offset.saturating_sub(from_ns);
                }
            }
            if now < intended {
                if interrupt::requested() {
                    return offset.saturating_sub(from_ns);
                }
                if intended - now > TIMEOUT_CHECK_INTERVAL_NS {
                    serve_backlog(pacer, load.book, intended);
                }
                match &spin {
                    Some(spin) => spin.wait_until(pacer, intended, || load.book.open() == 0),
                    None => pacer.sleep_until(intended),
                }
                now = pacer.now_ns();
            }
            if now > give_up_ns {
                schedule.leave_out_rest();
                return offset.saturating_sub(from_ns);
            }
            burst.push(intended);
            while burst.len() < MAX_BURST
                && let Some(offset) = schedule.next_due_by(now.saturating_sub(*origin_ns))
            {
                *due += 1;
                burst.extend(load.book.owns_request(*due - 1).then_some(*origin_ns + offset));
            }
            load.book.send_all(&burst, now, &mut ids);
            let sent = pacer.epoch() + Duration::from_nanos(now);
            let deadline = sent + load.timeout;
            // Each step handles all requests before the next step begins, so that the counters shared with the
            // cluster's thread stay in this core's cache.
            requests.extend(ids.drain(..).map(|id| {
                Request::new(
                    commands.command(id, sizes.payload_of(id, load.payload)),
                    sent,
                    deadline,
                    Reply::new(id, answers.clone()),
                )
            }));
            requests.drain(..).for_each(|request| load.cluster.submit(request));
            burst.drain(..).for_each(|intended| lateness.saturating_record(now.saturating_sub(intended)));
            spin.iter().for_each(|spin| spin.mark_handed_over());
            load.book.check_operations();
        }
        to_ns - from_ns
    }

    /// Returns whether sending must stop.
    fn should_stop(&self) -> bool {
        interrupt::requested() || self.is_stopped
    }

    /// Shifts the schedule so that the next interval begins now, if this interval ended far too late. Otherwise a slow
    /// generator would fall further and further behind. A small delay is made up instead.
    fn shift_if_late(&mut self, now_ns: u64, from_ns: u64, to_ns: u64) {
        let late_ns = now_ns.saturating_sub(self.origin_ns + to_ns);
        if late_ns > (to_ns - from_ns) / 2 {
            self.origin_ns += late_ns;
        }
    }
}

/// Returns the share of due requests that succeeded within the interval. This reveals a growing backlog long before the
/// first timeout.
fn success_ratio((succeeded, due): (u64, u64)) -> f64 {
    if due == 0 {
        return 1.0;
    }
    (succeeded as f64 / due as f64).min(1.0)
}

fn next_rate(rate: f64, ramp: Option<Ramp>, success: f64) -> f64 {
    match ramp {
        Some(ramp) if success > RAMP_UP_ABOVE => rate + ramp.increment_per_s,
        Some(ramp) if success < RAMP_DOWN_BELOW => (rate - ramp.increment_per_s).max(1.0),
        _ => rate,
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::{Committed, Phases, Slot, locked};

    use super::super::holding::Holding;
    use super::*;

    #[test]
    fn a_phase_ends_once_too_many_requests_were_slow() {
        let pacer = Pacer::start();
        let timeout = Duration::from_millis(5);
        let cluster: Arc<dyn Cluster> = Arc::new(Holding::default());
        let book = Arc::new(RequestTracker::new(pacer.epoch(), timeout, usize::MAX));
        let arrivals = Arrivals::Constant;
        let progress = &Progress::default();
        let load =
            OpenLoop { cluster: &cluster, book: &book, arrivals, payload: b"x", timeout, seed: 1, progress };
        let ramp = Some(Ramp { increment_per_s: 0.0, interval_s: 60.0 });
        let phase =
            Phase { kind: PhaseKind::Stress, duration_s: 60.0, rate_per_s: 1e3, ramp, requests: None };
        let record =
            run_phase_within(&pacer, &load, &phase, SlowLimit { response_ns: 1_000_000, requests: 10 });
        assert!((11..60_000).contains(&record.intervals[0].recorder.sent));
    }

    #[test]
    fn an_overload_waits_in_front_of_the_cluster_even_after_its_phase() {
        const MAX_REQUESTS: u64 = 2_000_000;
        let pacer = Pacer::start();
        let stuck = Arc::new(Holding::default());
        let timeout = Duration::from_secs(3600);
        let cluster: Arc<dyn Cluster> = stuck.clone();
        let book = Arc::new(RequestTracker::new(pacer.epoch(), timeout, usize::MAX));
        let arrivals = Arrivals::Constant;
        let progress = &Progress::default();
        let load =
            OpenLoop { cluster: &cluster, book: &book, arrivals, payload: b"x", timeout, seed: 1, progress };
        let phase =
            Phase { kind: PhaseKind::Stress, duration_s: 0.1, rate_per_s: 1e6, ramp: None, requests: None };
        let committed = Committed { slot: Slot(0), output: 0, phases: Phases::default() };
        // A silent cluster is not overloaded, so this one answers a single request after each phase.
        while !book.has_backlog() && book.submitted() < MAX_REQUESTS {
            run_phase(&pacer, &load, &phase);
            let oldest = locked(&stuck.0).remove(0);
            oldest.reply.answer(Ok(committed));
        }
        assert!(locked(&stuck.0).len() < book.open());

        while book.open() > 0 {
            let requests = std::mem::take(&mut *locked(&stuck.0));
            assert!(!requests.is_empty(), "answers make room for more requests");
            requests.into_iter().for_each(|request| request.reply.answer(Ok(committed)));
            book.give_up_overdue();
        }
        assert_eq!(book.acknowledged().len(), book.submitted());
    }

    #[test]
    fn the_ramp_rises_holds_and_falls_but_not_below_one() {
        let ramp = Some(Ramp { increment_per_s: 5.0, interval_s: 1.0 });
        assert_eq!(next_rate(10.0, ramp, 1.0), 15.0);
        assert_eq!(next_rate(10.0, ramp, 0.9), 10.0);
        assert_eq!(next_rate(10.0, ramp, 0.5), 5.0);
        assert_eq!(next_rate(3.0, ramp, 0.5), 1.0);
        assert_eq!(next_rate(10.0, None, 0.0), 10.0);
    }
}
