//! Runs one phase of the open loop on the calling thread.

use std::sync::Arc;
use std::time::Duration;

use protocol_core::{Answers, Cluster, CommandSource, Observation, Reply, Request};

use super::outlet::Outlet;
use super::phase_record::{SentInterval, SentPhase};
use super::tracker::RequestTracker;
use super::{ArrivalSchedule, OtherGenerators, Pacer};
use crate::interrupt;
use crate::ledger::{Counts, WindowId};
use crate::machine::{CpuTimes, run_delay_ns};
use crate::phase::{Arrivals, Phase, PhaseKind, Ramp};
use crate::progress::Progress;
use crate::resources::HeapCounts;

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
/// The most records of intervals that are allocated before a phase, so that no interval begins with a page fault.
const MAX_SPARE_RECORDERS: usize = 128;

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

/// The most requests of an interval that may take longer than a response time.
#[derive(Clone, Copy, Debug)]
pub struct SlowLimit {
    /// The response time in nanoseconds.
    pub response_ns: u64,
    /// The number of requests.
    pub requests: u64,
}

/// Whatever has a say in a phase besides its scenario.
pub enum Control<'a> {
    /// Nothing.
    Alone,
    /// Other loads, with which this one takes turns.
    InTurns(&'a mut dyn Turns),
    /// Other generators of the same load. The tracker determines which requests this one sends.
    WithOthers(&'a mut dyn OtherGenerators),
    /// A limit of slow requests, which ends the phase.
    Within(SlowLimit),
    /// A function that sees each interval at its end, and returns the next one's rate, or `None` to end the phase. The
    /// schedule goes on meanwhile.
    Steered(&'a mut dyn FnMut(&SentInterval) -> Option<f64>),
}

/// Sends one phase on this thread, and returns without waiting for its last requests. If the run is interrupted, returns
/// early with the intervals so far.
pub fn run_phase(pacer: &Pacer, load: &OpenLoop<'_>, phase: &Phase, mut control: Control<'_>) -> SentPhase {
    let mut intervals = Intervals::for_phase(phase);
    if load.book.is_shared() {
        // All generators must end together, so the phase is not extended for stalls.
        intervals.max_count = intervals.planned;
    }
    load.progress.phase(phase.kind.name(), Duration::from_secs_f64(phase.duration_s));
    load.book.pack_past_windows();
    let spare_count = MAX_SPARE_RECORDERS.min(intervals.planned + 1);
    let mut spare: Vec<_> = (0..spare_count).map(|_| load.book.new_recorder()).collect();
    let mut begin_window = || load.book.begin_window(spare.pop().unwrap_or_else(|| load.book.new_recorder()));
    load.book.connect(load.outlet());
    let mut records: Vec<SentInterval> = Vec::with_capacity(intervals.planned);
    let mut ramp = RampState { rate_per_s: phase.rate_per_s, overloaded: 0 };
    let run_delay = run_delay_ns();
    let mut sender = Sender::start(pacer, load, phase, &control);
    let phase_start_ns = sender.origin_ns;
    let mut waited_for_turns_ns = 0;
    let mut window = begin_window();
    while records.len() < intervals.planned || intervals.needs_extension(&records, load.book) {
        // A warm-up takes a single turn, because its results are not used.
        if let Control::InTurns(turns) = &mut control
            && (phase.kind != PhaseKind::WarmUp || records.is_empty())
        {
            if intervals.wait_until_idle(pacer, load.book) {
                load.book.rest(true);
                turns.wait();
                load.book.rest(false);
            }
            waited_for_turns_ns += sender.resume();
        }
        let bounds = intervals.bounds(records.len());
        let covered_ns = sender.send_interval(ramp.rate_per_s, bounds);
        let ended = std::mem::replace(&mut window, begin_window());
        let (interval, meanwhile) = sender.end_interval(ended, ramp.rate_per_s, covered_ns, bounds);
        let is_last = records.len() + 1 == intervals.max_count;
        let goes_on = match &mut control {
            Control::Steered(steer) => steer(&interval).map(|rate| ramp.rate_per_s = rate).is_some(),
            _ if is_last || sender.should_stop() => false,
            Control::WithOthers(others) if is_adaptive(phase) => {
                let all = others.sum((meanwhile.arrived, meanwhile.due));
                sender.resume();
                ramp.step(phase, all)
            }
            _ => ramp.step(phase, (meanwhile.arrived, meanwhile.due)),
        };
        records.push(interval);
        if !goes_on || sender.should_stop() {
            break;
        }
    }
    load.book.discard(window);
    load.book.end_phase(records.iter().map(|record| record.window));
    let waited = run_delay_ns().zip(run_delay).map(|(after, before)| after.saturating_sub(before));
    let elapsed = (pacer.now_ns() - phase_start_ns).saturating_sub(waited_for_turns_ns).max(1);
    SentPhase { intervals: records, run_delay_ratio: waited.map(|waited| waited as f64 / elapsed as f64) }
}

impl Phase {
    /// Returns the most intervals that the phase has. Each needs a [`Recorder`](super::Recorder) until the next phase
    /// begins.
    pub fn most_intervals(&self) -> usize {
        Intervals::for_phase(self).max_count
    }
}

fn is_adaptive(phase: &Phase) -> bool {
    phase.ramp.is_some_and(|ramp| ramp.increment_per_s != 0.0)
}

/// The rate of a phase's next interval.
struct RampState {
    rate_per_s: f64,
    /// The number of overloaded intervals in a row.
    overloaded: usize,
}

impl RampState {
    /// Moves on by the answers that arrived and the requests that were due in an interval. Returns whether the phase goes on.
    fn step(&mut self, phase: &Phase, (arrived, due): (u64, u64)) -> bool {
        // The share reveals a growing backlog long before the first time-out.
        let pace = if due == 0 { 1.0 } else { arrived as f64 / due as f64 };
        // A stress phase that backed off would stay near the capacity and leave no backlog to recover from.
        let rises_until_broken = phase.kind == PhaseKind::Stress && is_adaptive(phase);
        self.overloaded = if rises_until_broken && pace <= RAMP_UP_ABOVE { self.overloaded + 1 } else { 0 };
        self.rate_per_s = next_rate(self.rate_per_s, phase.ramp, if rises_until_broken { 1.0 } else { pace });
        self.overloaded < MAX_OVERLOADED_INTERVALS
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
        let at_ns = pacer.now_ns();
        let observed = load.cluster.observe();

        let mut cpu = CpuTimes::now().map(|cpu| cpu - spun);
        let processes = load.cluster.processes();
        // One of several generators does not see the processes of the cluster that it has joined.
        if !processes.is_empty() || load.book.is_shared() {
            cpu = cpu.map(|cpu| cpu.with_clients().with_processes(&processes));
        }

        Snapshot { at_ns, observed, cpu, heap: HeapCounts::now() }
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
    fn needs_extension(&self, records: &[SentInterval], tracker: &RequestTracker) -> bool {
        let wanted_ns = MIN_UNSTALLED_SHARE * self.length_ns * self.planned as f64;
        let calm =
            |record: &SentInterval| record.duration_ns - tracker.stalled_ns(record.start_ns, record.end_ns());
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
    /// The readings at the start of the current interval.
    start: Snapshot,
    /// The ledger's total at the end of the previous interval.
    counted: Counts,
}

impl<'a> Sender<'a> {
    fn start(pacer: &'a Pacer, load: &'a OpenLoop<'a>, phase: &Phase, control: &Control<'_>) -> Self {
        let start = Snapshot::now(pacer, load);
        // Loads that take turns, and generators that share a load, must end together.
        let is_alone = !matches!(control, Control::InTurns(_) | Control::WithOthers(_));
        Sender {
            pacer,
            load,
            commands: CommandSource::default(),
            schedule: ArrivalSchedule::new(load.arrivals, phase.rate_per_s, 0.0, load.seed),
            origin_ns: start.at_ns,
            due: 0,
            stop_check_ns: is_alone.then_some(0),
            slow_limit: if let Control::Within(limit) = control { Some(*limit) } else { None },
            is_stopped: false,
            start,
            counted: load.book.total(),
        }
    }

    /// Begins the current interval anew after a wait, during which the schedule is paused. Returns the wait's length.
    fn resume(&mut self) -> u64 {
        let now = Snapshot::now(self.pacer, self.load);
        let waited_ns = now.at_ns - self.start.at_ns;
        self.origin_ns += waited_ns;
        self.start = now;
        waited_ns
    }

    /// Sends an interval, and returns at its end with the time span of the schedule that was sent.
    fn send_interval(&mut self, rate_per_s: f64, (from_ns, to_ns): (u64, u64)) -> u64 {
        self.schedule.go_on(rate_per_s, to_ns);
        let covered_ns = self.send(from_ns, to_ns);
        if !self.should_stop() {
            serve_backlog(self.pacer, self.load.book, self.origin_ns + to_ns);
            self.pacer.sleep_until(self.origin_ns + to_ns);
        }
        self.load.book.give_up_overdue();
        covered_ns
    }

    /// Returns the record of the interval that has just ended, and what the ledger has counted during it.
    fn end_interval(
        &mut self,
        window: WindowId,
        offered_per_s: f64,
        covered_ns: u64,
        (from_ns, to_ns): (u64, u64),
    ) -> (SentInterval, Counts) {
        let load = self.load;
        let total = load.book.total();
        let meanwhile = total - std::mem::replace(&mut self.counted, total);
        let start = std::mem::replace(&mut self.start, Snapshot::now(self.pacer, load));
        self.shift_if_late(self.start.at_ns, from_ns, to_ns);
        let end = &self.start;
        let duration_ns = end.at_ns - start.at_ns;
        if let Some(so_far) = load.book.summary_so_far(window, duration_ns) {
            load.progress.interval(offered_per_s, so_far, meanwhile);
        }
        load.progress.led_by(end.observed.leader);
        let interval = SentInterval {
            start_ns: start.at_ns,
            duration_ns,
            covered_ns,
            offered_per_s,
            window,
            observed: (start.observed, end.observed.clone()),
            cpu: end.cpu.zip(start.cpu).map(|(now, before)| now - before),
            heap: end.heap.zip(start.heap).map(|(now, before)| now - before),
        };
        (interval, meanwhile)
    }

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
            ..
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
            burst.clear();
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

    use super::*;
    use crate::generator::holding::Holding;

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
        let limit = SlowLimit { response_ns: 1_000_000, requests: 10 };
        let record = book.settle(&pacer, run_phase(&pacer, &load, &phase, Control::Within(limit)));
        assert!((11..60_000).contains(&record.intervals[0].counts().due));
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
            run_phase(&pacer, &load, &phase, Control::Alone);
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
