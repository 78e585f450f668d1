//! Machine stalls: periods in which another program held a core, or the host took it away. A request's delay in such a
//! period is caused by the machine and not by the system under test.
//!
//! There are two signs of a stall: a control thread wakes up far later than usual, or a runnable thread of the run gets
//! no core. Schedulers favour a thread that rarely runs over a busy thread, so the first sign alone would miss most
//! stalls on a busy machine.
//!
//! A busy system under test gives the same signs, as a garbage collector does that runs on all cores. They therefore count
//! only while that system did not run.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use hdrhistogram::Histogram;
use protocol_core::locked;

/// A wake-up delay above this multiple of the usual delay is a stall. The distribution of delays has two well-separated
/// peaks: tens of microseconds, and the milliseconds of a scheduler's time slice.
const STALL_FACTOR: u64 = 10;
/// A run counts as idle during a delay that is this many times as long as its CPU time.
const IDLE_DIVISOR: u64 = 4;
/// The number of wake-ups needed to estimate the usual delay.
const MIN_WAKE_UPS: u64 = 50;
/// Longer delays are clamped to this value.
const MAX_DELAY_NS: u64 = 60_000_000_000;

/// A period in which a core was unavailable to this process, in nanoseconds since the run's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// The start of the period.
    pub from_ns: u64,
    /// The end of the period.
    pub to_ns: u64,
    /// The stalled time within the period. It can be shorter than the period, because only the length of a run delay is
    /// known and not its position.
    pub duration_ns: u64,
}

/// A control thread's readings at one wake-up, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WakeUp {
    /// The time of the previous wake-up.
    pub before_ns: u64,
    /// The time at which the wake-up was due.
    pub due_ns: u64,
    /// The actual time of the wake-up.
    pub now_ns: u64,
    /// The CPU time that the system under test and the harness used since the previous wake-up.
    pub own_cpu_ns: u64,
    /// The watched thread's run delay since the previous wake-up, without the part that they may have caused.
    pub waited_ns: u64,
}

impl WakeUp {
    /// Returns the wake-up as if the system under test had run all the time.
    pub(super) fn in_doubt(self) -> WakeUp {
        WakeUp { own_cpu_ns: self.now_ns.saturating_sub(self.before_ns), waited_ns: 0, ..self }
    }

    /// Returns whether the run was idle while the wake-up was overdue, apart from finishing what it had begun.
    fn was_idle(&self) -> bool {
        let asleep_ns = self.due_ns.saturating_sub(self.before_ns);
        let late_ns = self.now_ns.saturating_sub(self.due_ns);
        self.own_cpu_ns.saturating_sub(asleep_ns) <= late_ns / IDLE_DIVISOR
    }
}

/// The stalls that the control threads have found so far, shared with the threads that record requests.
#[derive(Debug)]
pub struct Stalls {
    found: Mutex<StallLog>,
    /// The time of each control thread's last wake-up.
    woke_ns: Vec<AtomicU64>,
    generator_cpu_ns: AtomicU64,
    /// Whether the control threads are paused. While this load waits for its turn, they would only disturb other loads.
    paused: Mutex<bool>,
    resumed: Condvar,
}

#[derive(Debug)]
struct StallLog {
    /// The stalls, ordered by end time.
    stalls: Vec<Stall>,
    /// The delays of wake-ups.
    delays: Histogram<u64>,
    usual_ns: Option<u64>,
}

impl Stalls {
    /// Creates an empty record for `watchers` control threads.
    pub fn new(watchers: usize) -> Self {
        let found = StallLog { stalls: Vec::new(), delays: new_delay_histogram(), usual_ns: None };
        Stalls {
            found: Mutex::new(found),
            woke_ns: (0..watchers).map(|_| AtomicU64::new(0)).collect(),
            generator_cpu_ns: AtomicU64::new(0),
            paused: Mutex::new(false),
            resumed: Condvar::new(),
        }
    }

    /// Records a control thread's wake-up.
    pub(crate) fn record_wake_up(&self, watcher: usize, wake_up: WakeUp) {
        let WakeUp { before_ns, due_ns, now_ns, own_cpu_ns, waited_ns } = wake_up;
        let late_ns = now_ns.saturating_sub(due_ns);
        {
            let mut found = self.found();
            found.delays.saturating_record(late_ns);
            if found.delays.len().is_multiple_of(MIN_WAKE_UPS) {
                found.usual_ns = Some(found.delays.value_at_quantile(0.5));
            }
            let limit_ns = found.usual_ns.map_or(u64::MAX, |usual| usual.saturating_mul(STALL_FACTOR));
            // The load itself may have delayed the control thread, so its CPU time is subtracted.
            let was_late = late_ns.saturating_sub(own_cpu_ns) > limit_ns && wake_up.was_idle();
            // The wait lies between the two wake-ups, or began earlier and ended between them.
            let waited = (waited_ns > limit_ns).then(|| before_ns.min(now_ns.saturating_sub(waited_ns)));
            let from_ns = waited.into_iter().chain(was_late.then_some(due_ns)).min();
            if let Some(from_ns) = from_ns {
                let duration_ns = waited_ns.max(if was_late { late_ns } else { 0 });
                let place = found.stalls.partition_point(|stall| stall.to_ns <= now_ns);
                found.stalls.insert(place, Stall { from_ns, to_ns: now_ns, duration_ns });
            }
        }
        self.woke_ns[watcher].store(now_ns, Relaxed);
    }

    /// Returns the time up to which all stalls are known.
    pub(crate) fn known_until_ns(&self) -> u64 {
        self.woke_ns.iter().map(|woke| woke.load(Relaxed)).min().unwrap_or(u64::MAX)
    }

    /// Records that the control threads have ended, so that requests no longer wait for them.
    pub(super) fn mark_ended(&self) {
        self.woke_ns.iter().for_each(|woke| woke.store(u64::MAX, Relaxed));
    }

    /// Returns the stalls that end after `from_ns`.
    pub(crate) fn ending_after(&self, from_ns: u64) -> Vec<Stall> {
        let found = self.found();
        found.stalls[found.stalls.partition_point(|stall| stall.to_ns <= from_ns)..].to_vec()
    }

    /// Takes the wake-up delays since the last call.
    pub fn take_delays(&self) -> Histogram<u64> {
        std::mem::replace(&mut self.found().delays, new_delay_histogram())
    }

    /// Pauses or resumes the control threads.
    pub(crate) fn set_paused(&self, paused: bool) {
        *locked(&self.paused) = paused;
        self.resumed.notify_all();
    }

    /// Blocks while the control threads are paused, and returns whether they were paused.
    pub(crate) fn wait_while_paused(&self) -> bool {
        let paused = locked(&self.paused);
        let was_paused = *paused;
        drop(self.resumed.wait_while(paused, |paused| *paused).unwrap_or_else(PoisonError::into_inner));
        was_paused
    }

    /// Records the CPU time of the generator thread, which has its own core.
    pub(crate) fn set_generator_cpu_ns(&self, cpu_ns: u64) {
        self.generator_cpu_ns.store(cpu_ns, Relaxed);
    }

    /// Returns the CPU time that the generator thread last reported.
    pub(crate) fn generator_cpu_ns(&self) -> u64 {
        self.generator_cpu_ns.load(Relaxed)
    }

    fn found(&self) -> MutexGuard<'_, StallLog> {
        locked(&self.found)
    }
}

/// Returns whether stalls may have covered more than half of a period. A lower threshold would blame the machine for
/// requests that are slow anyway, because a longer request overlaps more stalls.
pub(crate) fn is_mostly_stalled(stalls: &[Stall], from_ns: u64, to_ns: u64) -> bool {
    let within = stalls.iter().filter(|stall| stall.from_ns < to_ns && from_ns < stall.to_ns);
    let most = |stall: &Stall| {
        stall.duration_ns.min(stall.to_ns.min(to_ns).saturating_sub(stall.from_ns.max(from_ns)))
    };
    2 * within.map(most).sum::<u64>() > to_ns.saturating_sub(from_ns)
}

/// Returns how much of a period was stalled on at least one core.
pub(crate) fn stalled_ns(stalls: &[Stall], from_ns: u64, to_ns: u64) -> u64 {
    let mut within: Vec<(u64, u64)> = stalls
        .iter()
        .map(|stall| (stall.from_ns.max(stall.to_ns.saturating_sub(stall.duration_ns)), stall.to_ns))
        .map(|(from, to)| (from.max(from_ns), to.min(to_ns)))
        .filter(|(from, to)| from < to)
        .collect();
    within.sort_unstable();
    let mut reached = from_ns;
    within.into_iter().fold(0, |sum, (from, to)| {
        let fresh = to.saturating_sub(from.max(reached));
        reached = reached.max(to);
        sum + fresh
    })
}

/// Creates an empty histogram of delays.
fn new_delay_histogram() -> Histogram<u64> {
    match Histogram::new_with_bounds(1, MAX_DELAY_NS, 3) {
        Ok(histogram) => histogram,
        Err(error) => unreachable!("histogram bounds 1 to {MAX_DELAY_NS} should be valid: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Returns a wake-up before which no thread of this process used the core.
    fn late(due_ns: u64, now_ns: u64) -> WakeUp {
        WakeUp { before_ns: due_ns.saturating_sub(MS), due_ns, now_ns, own_cpu_ns: 0, waited_ns: 0 }
    }

    /// Returns the record of two control threads that wake up every millisecond, 20 µs late.
    fn warmed_up_stalls() -> Stalls {
        let stalls = Stalls::new(2);
        for wake in 1..=MIN_WAKE_UPS {
            (0..2).for_each(|watcher| stalls.record_wake_up(watcher, late(wake * MS, wake * MS + 20_000)));
        }
        stalls
    }

    #[test]
    fn late_wake_up_is_a_stall_unless_caused_by_load() {
        let stalls = warmed_up_stalls();
        assert_eq!(stalls.ending_after(0), []);
        stalls.record_wake_up(1, late(51 * MS, 54 * MS));
        assert_eq!(stalls.known_until_ns(), 50 * MS + 20_000, "the other has not woken yet");
        stalls.record_wake_up(0, WakeUp { own_cpu_ns: 2 * MS, ..late(51 * MS, 53 * MS) });
        stalls.record_wake_up(0, late(52 * MS, 53 * MS));
        let found = stalls.ending_after(0);
        assert_eq!(
            found,
            [
                Stall { from_ns: 52 * MS, to_ns: 53 * MS, duration_ns: MS },
                Stall { from_ns: 51 * MS, to_ns: 54 * MS, duration_ns: 3 * MS }
            ]
        );
        assert_eq!((stalls.ending_after(53 * MS).len(), stalls.ending_after(54 * MS).len()), (1, 0));
        assert_eq!(stalls.take_delays().len(), 103);
        assert!(stalls.take_delays().is_empty());
    }

    #[test]
    fn a_pause_in_which_the_system_may_have_run_is_no_stall() {
        let stalls = warmed_up_stalls();
        stalls.record_wake_up(0, WakeUp { own_cpu_ns: 40 * MS, ..late(51 * MS, 131 * MS) });
        stalls.record_wake_up(0, WakeUp { waited_ns: 80 * MS, ..late(151 * MS, 231 * MS) }.in_doubt());
        assert_eq!(stalls.ending_after(0), []);

        stalls.record_wake_up(0, WakeUp { own_cpu_ns: 2 * MS, ..late(251 * MS, 331 * MS) });
        assert_eq!(stalls.ending_after(0).len(), 1);
    }

    #[test]
    fn run_delay_is_a_stall_despite_punctual_wake_up() {
        let stalls = warmed_up_stalls();
        stalls.record_wake_up(0, WakeUp { waited_ns: 150_000, ..late(51 * MS, 51 * MS + 20_000) });
        assert_eq!(stalls.ending_after(0), [], "less than ten times the usual delay");
        stalls.record_wake_up(0, WakeUp { waited_ns: 900_000, ..late(52 * MS, 52 * MS + 20_000) });
        let found = Stall { from_ns: 51 * MS, to_ns: 52 * MS + 20_000, duration_ns: 900_000 };
        assert_eq!(stalls.ending_after(0), [found]);
        stalls.record_wake_up(0, WakeUp { waited_ns: 3 * MS, ..late(60 * MS, 60 * MS) });
        assert_eq!(
            stalls.ending_after(53 * MS),
            [Stall { from_ns: 57 * MS, to_ns: 60 * MS, duration_ns: 3 * MS }]
        );
    }

    #[test]
    fn stall_threshold_follows_the_measured_median_delay() {
        let stalls = Stalls::new(1);
        for wake in 1..=2 * MIN_WAKE_UPS {
            stalls.record_wake_up(0, late(wake * 10 * MS, wake * 10 * MS + 2 * MS));
        }
        stalls.record_wake_up(0, late(2_000 * MS, 2_019 * MS));
        assert_eq!(stalls.ending_after(0), [], "nineteen milliseconds are no stall where two are usual");
        stalls.record_wake_up(0, late(2_100 * MS, 2_121 * MS));
        assert_eq!(stalls.ending_after(0).len(), 1);
    }

    #[test]
    fn overlapping_stalls_count_once() {
        let stall = |from_ns, to_ns| Stall { from_ns, to_ns, duration_ns: to_ns - from_ns };
        let stalls = [stall(10, 20), stall(15, 30), stall(40, 50), stall(12, 18)];
        assert_eq!(stalled_ns(&stalls, 0, 100), 30);
        assert_eq!(stalled_ns(&stalls, 25, 45), 10);
        assert_eq!(stalled_ns(&stalls, 60, 70), 0);
    }

    #[test]
    fn stall_matters_if_it_may_cover_half_a_request() {
        let stalls = [Stall { from_ns: 1_000, to_ns: 2_000, duration_ns: 300 }];
        assert!(is_mostly_stalled(&stalls, 1_500, 1_600), "it may have been just then");
        assert!(is_mostly_stalled(&stalls, 1_500, 2_050) && !is_mostly_stalled(&stalls, 1_500, 2_150));
        assert!(!is_mostly_stalled(&stalls, 2_000, 2_100) && !is_mostly_stalled(&stalls, 900, 1_000));
        assert!(
            is_mostly_stalled(&stalls, 900, 1_200) && !is_mostly_stalled(&stalls, 900, 1_050),
            "what it can have been of it"
        );
    }

    #[test]
    fn control_threads_rest_while_others_have_their_turn() {
        let stalls = std::sync::Arc::new(Stalls::new(1));
        assert!(!stalls.wait_while_paused());
        stalls.set_paused(true);
        let resting = stalls.clone();
        let thread = std::thread::spawn(move || resting.wait_while_paused());
        stalls.set_paused(false);
        thread.join().unwrap();
    }
}
