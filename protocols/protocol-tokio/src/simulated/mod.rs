//! The tokio runtime of one simulated replica. It runs only when it is asked to, and only until all of its tasks wait.
//!
//! The runtime is an ordinary one whose system calls are intercepted. Tokio's paused clock is not enough: it reveals
//! the next timer only by jumping to it, and cannot go back for a message that arrives earlier.

mod intercepted;
mod machine;
mod select_seed;

use std::cell::Cell;
use std::future::poll_fn;
use std::sync::{OnceLock, mpsc};
use std::task::{Poll, Waker};
use std::time::Duration;

use protocol_core::{LaunchError, Time, panics, patient};
use tokio::runtime::{Builder, Handle};

use machine::Machine;
pub use machine::is_virtual_time;
use select_seed::SelectSeed;

/// The resolution of tokio's timers.
const TICK_NS: u64 = 1_000_000;
/// The distance beyond which a timer is ignored.
const YEAR: Duration = Duration::from_secs(365 * 86_400);

const NOT_INTERCEPTED: &str =
    "the host can't see the timers of this version of tokio: add `tokio = \"~1.54\"` to [dependencies]";

thread_local! {
    /// The waker that ends the `block_on` on this thread.
    static BLOCK_ON_WAKER: Cell<Option<Waker>> = const { Cell::new(None) };
}

pub(crate) struct Runtime {
    protocol: &'static str,
    tokio: tokio::runtime::Runtime,
    machine: Machine,
    /// The time from which tokio counts its ticks.
    started: Time,
    next_timer: Option<Time>,
    /// Whether a task may have been woken since the last run.
    has_input: bool,
}

impl Runtime {
    /// Creates a runtime whose random numbers are derived from `seeds` and `now`.
    pub(crate) fn new(protocol: &'static str, seeds: [u64; 2], now: Time) -> Result<Runtime, LaunchError> {
        static SELF_TEST_RESULT: OnceLock<Result<SelectSeed, &'static str>> = OnceLock::new();
        let select_seed =
            SELF_TEST_RESULT.get_or_init(self_test).map_err(|why| cannot_simulate(protocol, why))?;
        Runtime::build(protocol, Machine::new(seeds, now), now, select_seed)
    }

    fn build(
        protocol: &'static str,
        mut machine: Machine,
        now: Time,
        select_seed: SelectSeed,
    ) -> Result<Runtime, LaunchError> {
        let seed = machine.seed();
        let built = machine.enter(now, || {
            let mut builder = Builder::new_current_thread();
            select_seed.set(&mut builder, seed);
            // Tasks that inputs have woken run in order and before all other tasks, as they do in real time.
            builder.enable_time().global_queue_interval(1);
            let tokio =
                builder.on_thread_park(machine::begin_parking).on_thread_unpark(end_parking).build()?;
            // Without a timer, an idle runtime would wait without a timeout, and nothing could end that wait.
            tokio.spawn(async {
                loop {
                    tokio::time::sleep(2 * YEAR).await;
                }
            });
            Ok::<_, std::io::Error>(tokio)
        });
        let tokio = built.map_err(|why| cannot_simulate(protocol, why))?;
        let tokio = tokio.map_err(|error| {
            LaunchError::Library(format!("a replica's runtime can't be started: {error}"))
        })?;
        Ok(Runtime { protocol, tokio, machine, started: now, next_timer: None, has_input: true })
    }

    /// Runs `work` as if in one of the replica's tasks. Tasks that it wakes or spawns wait for the next run.
    pub(crate) fn enter<T>(&mut self, now: Time, work: impl FnOnce() -> T) -> Result<T, LaunchError> {
        self.has_input = true;
        let _entered = self.tokio.enter();
        self.machine.enter(now, work).map_err(|why| cannot_simulate(self.protocol, why))
    }

    /// Fires the timers that are due, and runs tasks until all of them wait. A panic of any task is passed on.
    pub(crate) fn run_until_idle(&mut self, now: Time) -> Result<(), LaunchError> {
        if !std::mem::take(&mut self.has_input) && self.next_timer.is_none_or(|due| now < due) {
            return Ok(());
        }
        if Handle::try_current().is_err() {
            return self.run_on_this_thread(now);
        }
        // Tokio refuses to run one runtime inside another.
        std::thread::scope(|scope| scope.spawn(|| self.run_on_this_thread(now)).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn run_on_this_thread(&mut self, now: Time) -> Result<(), LaunchError> {
        let until_idle = poll_fn(|context| {
            if machine::is_round_over() {
                return Poll::Ready(machine::requested_wait());
            }
            BLOCK_ON_WAKER.set(Some(context.waker().clone()));
            Poll::Pending
        });
        panics::take_latest();
        let wait = self.machine.enter(now, || self.tokio.block_on(until_idle));
        let panic = panics::take_first();
        let wait = wait.map_err(|why| cannot_simulate(self.protocol, why))?;
        if let Some(message) = panic {
            std::panic::resume_unwind(Box::new(LaunchError::Library(message)));
        }
        // Tokio waits for whole ticks from the start of the current one, and since version 1.55 from now until a tick.
        let tick = Time(now.0 - (now.0 - self.started.0) % TICK_NS);
        self.next_timer = wait
            .filter(|wait| *wait < YEAR)
            .map(|wait| Time(tick.0 + (wait.as_nanos() as u64).next_multiple_of(TICK_NS)));
        Ok(())
    }

    /// Returns the time at which the runtime next needs to run. A distant timer may need a few earlier runs, because
    /// tokio keeps such timers in coarse slots.
    pub(crate) fn next_timer(&self) -> Option<Time> {
        self.next_timer
    }

    /// Calls `drop_library` inside the runtime, and drops all tasks.
    pub(crate) fn shut_down(self, drop_library: impl FnOnce()) {
        let Runtime { tokio, mut machine, .. } = self;
        let shut_down = || {
            let entered = tokio.enter();
            drop_library();
            drop(entered);
            tokio.shutdown_background();
        };
        // Ignore errors, because the replica can no longer have any effect.
        machine.enter(machine.now(), shut_down).ok();
    }
}

/// Returns the error for an operation that cannot be simulated. It is not `NotSimulated`, because that makes the checks
/// skip the protocol, and only an adapter may opt out of them.
fn cannot_simulate(protocol: &str, why: &str) -> LaunchError {
    LaunchError::Library(format!("{protocol} {}: {why}", LaunchError::NOT_SIMULATED))
}

fn end_parking() {
    machine::end_parking();
    if machine::is_round_over() {
        BLOCK_ON_WAKER.take().into_iter().for_each(Waker::wake);
    }
}

/// Drives the runtime as the simulator does, through sleeps in several levels of tokio's wheel that begin between two ticks.
/// Returns `None` if one ends at another tick or needs many runs, for which the library would be blamed as a storm of events.
fn fires_every_timer(runtime: &mut Runtime, mut now: Time) -> Option<()> {
    const MAX_RUNS: usize = 8;
    for sleep_us in [1, 999, 1_000, 1_001, 63_500, 64_000, 700_300, 4_096_000, 300_000_250] {
        now = now + Duration::from_micros(370);
        let sleep = Duration::from_micros(sleep_us);
        let due = now + sleep;
        let task = runtime.enter(now, || tokio::spawn(tokio::time::sleep(sleep))).ok()?;
        for _ in 0..MAX_RUNS {
            runtime.run_until_idle(now).ok()?;
            if task.is_finished() {
                break;
            }
            now = runtime.next_timer.filter(|next| *next > now)?;
        }
        if !task.is_finished() || !(due.0..=due.0 + TICK_NS).contains(&now.0) {
            return None;
        }
    }
    Some(())
}

/// Checks that the host's techniques work with the versions of tokio and of the C library in this program.
///
/// The check runs on its own thread. It happens only once per process, so it must not change the state of the caller's
/// thread, and a wait that is not intercepted would never end.
fn self_test() -> Result<SelectSeed, &'static str> {
    let (sender, outcome) = mpsc::channel();
    let check = move || {
        let select_seed = SelectSeed::find()?;
        let start = Time(300_000);
        let sleep = Duration::from_millis(7);
        let runtime = Runtime::build("", Machine::new([0, 0], start), start, select_seed);
        let mut runtime = runtime.map_err(|_| NOT_INTERCEPTED)?;
        let task = runtime.enter(start, || tokio::spawn(tokio::time::sleep(sleep)));
        let task = task.map_err(|_| NOT_INTERCEPTED)?;
        let mut run =
            |now| runtime.run_until_idle(now).ok().map(|()| (task.is_finished(), runtime.next_timer));
        let seen = [run(start + Duration::from_micros(400)), run(start + sleep)];
        (seen == [Some((false, Some(start + sleep))), Some((true, None))])
            .then(|| fires_every_timer(&mut runtime, start + sleep))
            .flatten()
            .map(|()| select_seed)
            .ok_or(NOT_INTERCEPTED)
    };
    let thread = std::thread::Builder::new().spawn(move || sender.send(check()).ok());
    thread.map_err(|_| "the host can't start a thread: raise the limit of processes")?;
    outcome.recv_timeout(patient(Duration::from_secs(60))).unwrap_or(Err(NOT_INTERCEPTED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_self_test_notices_a_host_that_misjudges_the_ticks() {
        let fires = |error_ns: u64| {
            let start = Time(TICK_NS);
            let mut runtime = Runtime::new("", [0, 0], start).unwrap();
            runtime.started.0 -= error_ns;
            fires_every_timer(&mut runtime, start).is_some()
        };
        assert_eq!([fires(0), fires(TICK_NS / 2)], [true, false]);
    }
}
