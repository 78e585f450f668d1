//! One phase of the open loop, on the thread that calls it.

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use protocol_core::{Answers, Cluster, CommandSource, Observation, Reply, Request};

use super::book::Book;
use super::{Others, Pacer, Schedule};
use crate::interrupt;
use crate::machine::{CpuTimes, run_delay_ns};
use crate::phase::{Arrivals, Phase, PhaseKind, Ramp};
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::resources::{HeapCounts, HeapSpent};

/// A phase without a ramp is cut into this many intervals, the blocks of its statistics.
const BLOCKS: f64 = 12.0;
/// One in this many requests is cut finer: they divide evenly, and its percentiles are what it is for.
const BLOCKS_OF_REQUESTS: f64 = 20.0;
/// Recovery is looked for in time, so its intervals are short.
const BLOCKS_OF_RECOVERY: f64 = 40.0;
/// Requests that are due together are sent together, this many at most.
const BURST: usize = 64;
/// Time-outs are looked for this often, and the generator's own CPU time.
const LOOK_EVERY_NS: u64 = 1_000_000;
/// The cluster is asked this often whether it takes more.
const ASK_EVERY_NS: u64 = 500_000_000;
/// Share of an interval for which its last requests are waited for before the turn is passed on.
const PATIENCE: f64 = 0.1;
/// A steady phase goes on until this much of its length was outside the machine's stalls …
const ENOUGH_OUTSIDE_STALLS: f64 = 0.9;
/// … but by no more than this share of its length.
const MORE_FOR_STALLS: f64 = 0.5;
/// The ramp rises above this share of success, and falls below that one.
const RAMP_UP_ABOVE: f64 = 0.95;
const RAMP_DOWN_BELOW: f64 = 0.8;
/// The ramp of a stress phase ends after this many overloaded intervals in a row.
const OVERLOADED_FOR: usize = 3;

/// What was recorded in one interval.
pub struct IntervalRecord {
    /// Start, in nanoseconds since the run's epoch.
    pub start_ns: u64,
    /// Length in nanoseconds.
    pub duration_ns: u64,
    /// How much of the schedule was sent, as time; less than the length when the generator fell behind.
    pub covered_ns: u64,
    /// Requests per second that were to be sent.
    pub offered_per_s: f64,
    /// What happened to requests.
    pub recorder: Recorder,
    /// The cluster at the start and at the end.
    pub observed: (Observation, Observation),
    /// CPU time spent, with the sending thread as the thread; none where the system does not report it.
    pub cpu: Option<CpuTimes>,
    /// What was taken from the heap, with the sending thread as the thread; none where nothing counts.
    pub heap: Option<HeapSpent>,
}

/// What was recorded in one phase.
pub struct PhaseRecord {
    /// Its intervals.
    pub intervals: Vec<IntervalRecord>,
    /// What ended after the phase's end, when nothing was sent any more.
    pub tail: Option<Recorder>,
    /// Sent against intended, in nanoseconds.
    pub lateness: Histogram<u64>,
    /// Time that threads of this process were ready and waited for a core, over the phase's time;
    /// none where the system does not report it.
    pub run_delay_ratio: Option<f64>,
}

/// What a phase needs.
pub struct OpenLoop<'a> {
    /// The system under test.
    pub cluster: &'a Arc<dyn Cluster>,
    /// Where requests are entered.
    pub book: &'a Arc<Book>,
    /// Arrival process.
    pub arrivals: Arrivals,
    /// Payload of every command.
    pub payload: &'a [u8],
    /// When clients stop waiting.
    pub timeout: Duration,
    /// Seed of the arrivals.
    pub seed: u64,
    /// Who wants to know how it goes.
    pub progress: &'a Progress,
}

/// Lets several loads take turns: each sends in one interval and then waits for the others.
pub trait Turns {
    /// Returns when it is this load's turn. What it sent before has ended.
    fn wait(&mut self);
}

/// Runs one phase on this thread. Ends early, with what it has, when the run is interrupted.
pub fn run_phase(pacer: &Pacer, load: &OpenLoop<'_>, phase: &Phase) -> PhaseRecord {
    run_phase_in_turns(pacer, load, phase, None)
}

/// The same, with other loads in between when there are turns to take.
pub fn run_phase_in_turns(
    pacer: &Pacer,
    load: &OpenLoop<'_>,
    phase: &Phase,
    turns: Option<&mut dyn Turns>,
) -> PhaseRecord {
    run(pacer, load, phase, turns, None)
}

/// The same as one of several generators, of which the book says which requests it sends.
pub fn run_phase_with_others(
    pacer: &Pacer,
    load: &OpenLoop<'_>,
    phase: &Phase,
    others: &mut dyn Others,
) -> PhaseRecord {
    run(pacer, load, phase, None, Some(others))
}

fn run(
    pacer: &Pacer,
    load: &OpenLoop<'_>,
    phase: &Phase,
    mut turns: Option<&mut dyn Turns>,
    mut others: Option<&mut dyn Others>,
) -> PhaseRecord {
    let mut intervals = Intervals::of(phase);
    if load.book.is_shared() {
        // All have to end together, whatever their machines do.
        intervals.most = intervals.planned;
    }
    load.progress.phase(phase.kind.name(), Duration::from_secs_f64(phase.duration_s));
    // Allocated ahead: an interval must not begin with a page fault.
    let mut spare: Vec<Recorder> = (0..=intervals.planned).map(|_| Recorder::new(load.timeout)).collect();
    let mut fresh = || spare.pop().unwrap_or_else(|| Recorder::new(load.timeout));
    load.book.reserve_windows(intervals.planned + 1);
    let mut sending = Sending {
        pacer,
        load,
        commands: CommandSource::default(),
        schedule: Schedule::new(load.arrivals, phase.rate_per_s, 0.0, load.seed),
        origin_ns: 0,
        due: 0,
        // Loads that take turns, or send one load together, end together.
        ask_at_ns: if turns.is_none() && others.is_none() { Some(0) } else { None },
        is_refused: false,
        lateness: Recorder::new(load.timeout).queue_delay,
    };
    let mut records: Vec<IntervalRecord> = Vec::with_capacity(intervals.planned);
    let (mut rate, mut overloaded) = (phase.rate_per_s, 0);
    let run_delay = run_delay_ns();
    let mut start = Moment::now(pacer, load);
    let mut waited_for_turns_ns = 0;
    sending.origin_ns = start.at_ns;
    let phase_start_ns = start.at_ns;
    load.book.turn(fresh());
    while records.len() < intervals.planned || intervals.goes_on(&records, load.book) {
        // A warm-up is one block: nothing of it counts.
        if let Some(turns) = turns.as_mut().filter(|_| phase.kind != PhaseKind::WarmUp || records.is_empty())
        {
            if intervals.is_idle(pacer, load.book) {
                load.book.rest(true);
                turns.wait();
                load.book.rest(false);
            }
            let now = Moment::now(pacer, load);
            // The schedule stands still meanwhile.
            sending.origin_ns += now.at_ns - start.at_ns;
            waited_for_turns_ns += now.at_ns - start.at_ns;
            start = now;
        }
        let (from_ns, to_ns) = intervals.bounds(records.len());
        sending.schedule.go_on(rate, to_ns);
        let covered_ns = sending.send(from_ns, to_ns);
        if !sending.is_over() {
            pacer.sleep_until(sending.origin_ns + to_ns);
        }
        load.book.give_up_overdue();
        let recorder = load.book.turn(fresh());
        let end = Moment::now(pacer, load);
        sending.forgive(end.at_ns, (from_ns, to_ns));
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
        if sending.is_over() {
            break;
        }
        let adapts = phase.ramp.filter(|ramp| ramp.increment_per_s != 0.0 && records.len() < intervals.most);
        let mut succeeded = success(asked);
        if let (Some(others), Some(_)) = (&mut others, adapts) {
            succeeded = success(others.sum(asked));
            let now = Moment::now(pacer, load);
            // The schedule stands still meanwhile.
            sending.origin_ns += now.at_ns - start.at_ns;
            start = now;
        }
        // A stress phase that backed off would hover at the capacity, and leave nothing to recover from.
        let rises_until_broken = phase.kind == PhaseKind::Stress && adapts.is_some();
        overloaded = if rises_until_broken && succeeded <= RAMP_UP_ABOVE { overloaded + 1 } else { 0 };
        if overloaded == OVERLOADED_FOR {
            break;
        }
        rate = next_rate(rate, phase.ramp, if rises_until_broken { 1.0 } else { succeeded });
    }
    let waited = run_delay_ns().zip(run_delay).map(|(after, before)| after.saturating_sub(before));
    let elapsed = (pacer.now_ns() - phase_start_ns).saturating_sub(waited_for_turns_ns).max(1);
    PhaseRecord {
        intervals: records,
        tail: None,
        lateness: sending.lateness,
        run_delay_ratio: waited.map(|waited| waited as f64 / elapsed as f64),
    }
}

/// Waits until every request ended, by an answer or its time-out; after Ctrl-C not for long.
pub fn drain(pacer: &Pacer, book: &Book) {
    const GRACE: Duration = Duration::from_millis(300);
    while book.open() > 0 && !interrupt::is_overdue(GRACE) {
        pacer.sleep_until(pacer.now_ns() + 1_000_000);
        book.give_up_overdue();
    }
}

/// What is read between two intervals.
struct Moment {
    at_ns: u64,
    observed: Observation,
    cpu: Option<CpuTimes>,
    heap: Option<HeapCounts>,
}

impl Moment {
    fn now(pacer: &Pacer, load: &OpenLoop<'_>) -> Self {
        let spun = load.book.spin().map(|spin| spin.spent()).unwrap_or_default();
        Moment {
            at_ns: pacer.now_ns(),
            observed: load.cluster.observe(),
            cpu: CpuTimes::now().map(|cpu| (cpu - spun).with_processes(&load.cluster.processes())),
            heap: HeapCounts::now(),
        }
    }
}

/// How a phase is cut into intervals.
struct Intervals {
    length_ns: f64,
    planned: usize,
    /// With what the machine's stalls may add.
    most: usize,
}

impl Intervals {
    fn of(phase: &Phase) -> Self {
        let blocks = match phase {
            Phase { ramp: Some(ramp), .. } => (phase.duration_s / ramp.interval_s).round().max(1.0),
            Phase { requests: Some(_), .. } => BLOCKS_OF_REQUESTS,
            Phase { kind: PhaseKind::Recovery, .. } => BLOCKS_OF_RECOVERY,
            _ => BLOCKS,
        };
        let length_s = phase.ramp.map_or(phase.duration_s / blocks, |ramp| ramp.interval_s);
        let can_go_on = phase.kind == PhaseKind::Steady && phase.ramp.is_none() && phase.requests.is_none();
        let planned = blocks as usize;
        let most = if can_go_on { planned + (MORE_FOR_STALLS * blocks) as usize } else { planned };
        Intervals { length_ns: length_s * 1e9, planned, most }
    }

    /// Whether all requests ended soon after an interval. A cluster that has a backlog keeps its turn: a rest would let
    /// it catch up, and look as if it could hold the load.
    fn is_idle(&self, pacer: &Pacer, book: &Book) -> bool {
        let patience_ns = pacer.now_ns() + (PATIENCE * self.length_ns) as u64;
        while book.open() > 0 && pacer.now_ns() < patience_ns {
            pacer.sleep_until(pacer.now_ns() + 500_000);
        }
        book.open() == 0
    }

    /// Start and end within the schedule.
    fn bounds(&self, index: usize) -> (u64, u64) {
        let at = |index: usize| (self.length_ns * index as f64).round() as u64;
        (at(index), at(index + 1))
    }

    /// Whether too much of the time so far was stalled, and the budget allows for more.
    fn goes_on(&self, records: &[IntervalRecord], book: &Book) -> bool {
        let wanted_ns = ENOUGH_OUTSIDE_STALLS * self.length_ns * self.planned as f64;
        let calm = |record: &IntervalRecord| {
            record.duration_ns - book.stalled_ns(record.start_ns, record.start_ns + record.duration_ns)
        };
        !interrupt::requested()
            && records.len() < self.most
            && (records.iter().map(calm).sum::<u64>() as f64) < wanted_ns
    }
}

/// The sending side of a phase: one schedule from its start to its end, whatever it is cut into.
struct Sending<'a> {
    pacer: &'a Pacer,
    load: &'a OpenLoop<'a>,
    commands: CommandSource,
    schedule: Schedule,
    /// When the schedule began, on the pacer's clock.
    origin_ns: u64,
    /// How many requests were due so far, those of other generators included.
    due: u64,
    /// When the cluster is asked next whether it takes more; never where others send too.
    ask_at_ns: Option<u64>,
    is_refused: bool,
    lateness: Histogram<u64>,
}

impl Sending<'_> {
    /// Sends what is due in an interval, on time or as soon after as possible, but for no longer than twice the
    /// interval: a rate beyond the generator must not make the run endless. Returns how much of the schedule it
    /// sent, in nanoseconds of the schedule.
    fn send(&mut self, from_ns: u64, to_ns: u64) -> u64 {
        let Sending { pacer, load, commands, schedule, origin_ns, due, ask_at_ns, is_refused, lateness } =
            self;
        let answers: Arc<dyn Answers> = load.book.clone();
        // The book is in the cache of the core that answers, so it is not read for every command.
        let (spin, sizes) = (load.book.spin(), load.book.sizes());
        let give_up_ns = *origin_ns + from_ns + 2 * (to_ns - from_ns);
        let (mut burst, mut ids) = (Vec::with_capacity(BURST), Vec::with_capacity(BURST));
        let mut requests = Vec::with_capacity(BURST);
        let mut look_at_ns = pacer.now_ns() + LOOK_EVERY_NS;
        while let Some(offset) = schedule.next() {
            *due += 1;
            if !load.book.sends(*due - 1) {
                continue;
            }
            let intended = *origin_ns + offset;
            let mut now = pacer.now_ns();
            if now >= look_at_ns {
                load.book.generator_ran();
                load.book.give_up_overdue();
                look_at_ns = now + LOOK_EVERY_NS;
            }
            if let Some(ask_at_ns) = ask_at_ns.as_mut().filter(|at| now >= **at) {
                *is_refused = load.cluster.refuses().is_some();
                *ask_at_ns = now + ASK_EVERY_NS;
            }
            if now < intended {
                if interrupt::requested() || *is_refused {
                    return offset.saturating_sub(from_ns);
                }
                match &spin {
                    Some(spin) => spin.until(pacer, intended, || load.book.open() == 0),
                    None => pacer.sleep_until(intended),
                }
                now = pacer.now_ns();
            }
            if now > give_up_ns {
                schedule.leave_out_rest();
                return offset.saturating_sub(from_ns);
            }
            burst.push(intended);
            while burst.len() < BURST
                && let Some(offset) = schedule.next_by(now.saturating_sub(*origin_ns))
            {
                *due += 1;
                burst.extend(load.book.sends(*due - 1).then_some(*origin_ns + offset));
            }
            load.book.send_all(&burst, now, &mut ids);
            let sent = pacer.epoch() + Duration::from_nanos(now);
            let deadline = sent + load.timeout;
            // Each step is done for all requests before the next, so that the counts which the cluster's thread shares
            // stay in this core's cache meanwhile.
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
            spin.iter().for_each(|spin| spin.handed_over());
        }
        to_ns - from_ns
    }

    /// Whether nothing more is to be sent.
    fn is_over(&self) -> bool {
        interrupt::requested() || self.is_refused
    }

    /// Begins the next interval now when this one ended far too late: a generator that can't keep up would else owe
    /// ever more. A little lateness is made up for.
    fn forgive(&mut self, now_ns: u64, (from_ns, to_ns): (u64, u64)) {
        let late_ns = now_ns.saturating_sub(self.origin_ns + to_ns);
        if late_ns > (to_ns - from_ns) / 2 {
            self.origin_ns += late_ns;
        }
    }
}

/// Share of what was due that succeeded within the interval: a backlog that grows shows at once,
/// long before the first time-out.
fn success((succeeded, due): (u64, u64)) -> f64 {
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
    use super::*;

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
