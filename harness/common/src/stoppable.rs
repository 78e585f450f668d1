//! Simulations that can be stopped. A simulation may compute for hours, for example with many replicas that verify real
//! signatures, and no other thread can end it. Ctrl-C and a time limit therefore unwind the thread between two events,
//! so that a partial run is never mistaken for a result.

use std::any::Any;
use std::cell::Cell;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, Instant};

use protocol_core::simulation::{CardBytes, Machines, Sent, TimedStep, Trace, on_fresh_thread};
use protocol_core::{
    Action, ActionError, Answered, AppliedLog, Change, ChangeError, Command, DiskFault, DiskFaultError,
    DiskSeen, Fault, FaultError, LaunchError, LiveError, Observation, Protocol, ReplicaId, Simulation,
    SimulationSpec, Standing, Time,
};

use crate::interrupt;
use crate::resources::release_lane;

/// The approximate real time between two checks of whether to stop.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The number of events before the first check. It is small because one event may verify a thousand signatures.
const INITIAL_EVENT_BUDGET: u64 = 16;

/// A replica is stuck if twice this many events at one instant deliver nothing. The limit grows with the cluster and
/// the load.
const STANDSTILL_EVENTS: u64 = 25_000;
const EVENTS_PER_COMMAND: u64 = 4;
/// A stuck replica must also wake up this often meanwhile. A burst of messages or timeouts has many events too, but few
/// wake-ups.
const STANDSTILL_WAKE_UPS: u64 = 200;
/// The check for stuck replicas runs at multiples of this many events, so that a run ends at the same event on every
/// machine.
const STANDSTILL_CHECK_EVENTS: u64 = 5_000;

thread_local! {
    /// The deadline for this thread's simulations.
    static DEADLINE: Cell<Option<Instant>> = const { Cell::new(None) };
    /// Whether this thread's simulations continue after an interrupt.
    static IGNORES_INTERRUPT: Cell<bool> = const { Cell::new(false) };
}

/// The reason why a simulation was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A stop was requested.
    Interrupted,
    /// The time limit passed.
    OutOfTime,
}

impl StopReason {
    /// Returns the reason if a caught unwind is a stop and not a real panic.
    pub fn of(panic: &(dyn Any + Send)) -> Option<StopReason> {
        panic.downcast_ref().copied()
    }
}

/// Runs `work`, stopping its simulations at `limit`, at the limit of an enclosing call, or on an interrupt. Threads
/// that `work` starts must call this function again.
pub fn stoppable<T>(limit: Option<Instant>, work: impl FnOnce() -> T) -> Result<T, StopReason> {
    let before = DEADLINE.get();
    DEADLINE.set(before.into_iter().chain(limit).min());
    let done = catch_unwind(AssertUnwindSafe(work));
    DEADLINE.set(before);
    done.map_err(|panic| StopReason::of(&*panic).unwrap_or_else(|| resume_unwind(panic)))
}

/// Runs `work`, whose simulations continue after an interrupt. This is for short work that explains a finding. A second
/// interrupt still ends the process.
pub fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    let before = IGNORES_INTERRUPT.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    IGNORES_INTERRUPT.set(before);
    done.unwrap_or_else(|panic| resume_unwind(panic))
}

/// Returns the deadline of this thread's simulations, for passing on to threads that share its work.
pub fn time_limit() -> Option<Instant> {
    DEADLINE.get()
}

/// Runs `work` on [a fresh thread](on_fresh_thread) with this thread's time limit, so that its simulations do not
/// depend on earlier simulations. A replica program is run directly: its state is in its own process, which belongs to
/// the calling thread.
pub fn isolated<T: Send>(protocol: &dyn Protocol, work: impl FnOnce() -> T + Send) -> T {
    if protocol.is_program() {
        return work();
    }
    let limit = DEADLINE.get();
    let ignores_interrupt = IGNORES_INTERRUPT.get();
    let done = on_fresh_thread(|| {
        DEADLINE.set(limit);
        IGNORES_INTERRUPT.set(ignores_interrupt);
        let done = catch_unwind(AssertUnwindSafe(work));
        release_lane();
        done
    });
    done.unwrap_or_else(|panic| resume_unwind(panic))
}

/// What measures the work of a cluster in a stoppable simulation. The defaults measure nothing.
pub trait Metering: Send + 'static {
    /// Returns whether this thread's simulations are measured.
    fn is_installed() -> bool {
        false
    }

    /// Runs a piece of the cluster's work.
    fn metered<T>(work: impl FnOnce() -> T) -> T {
        work()
    }

    /// Unwinds if the run has cost too much.
    fn check_budget() {}

    /// Adds the counts of a cluster that ends.
    fn add_counts(_simulation: &dyn Simulation) {}
}

impl Metering for () {}

/// Starts a stoppable simulation of a protocol's cluster, which is not measured.
pub fn simulate(protocol: &dyn Protocol, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
    simulate_with::<()>(protocol, spec)
}

/// Starts a stoppable simulation of a protocol's cluster.
pub fn simulate_with<M: Metering>(
    protocol: &dyn Protocol,
    spec: &SimulationSpec,
) -> Result<Box<dyn Simulation>, LaunchError> {
    let mut simulation = M::metered(|| protocol.simulate(spec))?;
    if M::is_installed() {
        simulation.encode_all();
    }
    let standstill = StandstillDetector {
        allowed: STANDSTILL_EVENTS + 10 * (spec.replicas as u64).pow(2),
        ..StandstillDetector::default()
    };
    Ok(Box::new(StoppableSimulation::<M> {
        simulation,
        max_events: u64::MAX,
        events: INITIAL_EVENT_BUDGET,
        standstill,
        metering: PhantomData,
    }))
}

struct StoppableSimulation<M: Metering> {
    simulation: Box<dyn Simulation>,
    max_events: u64,
    /// The number of events between two checks.
    events: u64,
    standstill: StandstillDetector,
    metering: PhantomData<M>,
}

/// A detector for virtual time that does not advance, as happens while a timer is always due.
#[derive(Default)]
struct StandstillDetector {
    /// The number of events at one instant after which the cluster is inspected.
    allowed: u64,
    at: Time,
    since_events: u64,
    seen: Option<Observation>,
}

impl StandstillDetector {
    /// Returns an error that names the replica, once the cluster is stuck.
    fn check(&mut self, simulation: &dyn Simulation) -> Result<(), String> {
        let now = simulation.now();
        let events = simulation.events();
        if now != self.at {
            self.at = now;
            self.since_events = events;
            self.seen = None;
        } else if events - self.since_events >= self.allowed {
            let delivered = |seen: &Observation| seen.replicas.iter().map(|one| one.delivered).sum::<u64>();
            let after = simulation.observe();
            if let Some(before) = self.seen.take().filter(|before| delivered(before) == delivered(&after)) {
                let both = before.replicas.iter().zip(&after.replicas);
                let wake_ups = both.map(|(before, after)| after.counters.wake_ups - before.counters.wake_ups);
                let busiest = wake_ups.enumerate().max_by_key(|(_, count)| *count);
                if let Some((replica, _)) = busiest.filter(|(_, count)| *count >= STANDSTILL_WAKE_UPS) {
                    return Err(format!(
                        "replica {replica} hangs at {:.3} ms: it wakes up again and again while no time passes, as with a \
                         timer that is always due",
                        now.0 as f64 / 1e6
                    ));
                }
            }
            self.since_events = events;
            self.seen = Some(after);
        }
        Ok(())
    }
}

impl<M: Metering> StoppableSimulation<M> {
    /// Calls `run` with limited budgets of events until it is done, checking in between whether to stop.
    fn run_in_chunks(&mut self, run: impl Fn(&mut dyn Simulation) -> bool) -> bool {
        loop {
            if interrupt::requested() && !IGNORES_INTERRUPT.get() {
                resume_unwind(Box::new(StopReason::Interrupted));
            }
            let started = Instant::now();
            if DEADLINE.get().is_some_and(|limit| started >= limit) {
                resume_unwind(Box::new(StopReason::OutOfTime));
            }
            M::check_budget();
            let piece =
                self.events.min(STANDSTILL_CHECK_EVENTS - self.simulation.events() % STANDSTILL_CHECK_EVENTS);
            let until = self.simulation.events().saturating_add(piece).min(self.max_events);
            self.simulation.limit_events(until);
            let done = M::metered(|| run(&mut *self.simulation));
            if done {
                // If links have no delay, answers are the only sign of progress.
                self.standstill.at = Time(u64::MAX);
            }
            if done || until == self.max_events || self.simulation.events() < until {
                return done;
            }
            if until.is_multiple_of(STANDSTILL_CHECK_EVENTS)
                && let Err(stuck) = self.standstill.check(&*self.simulation)
            {
                resume_unwind(Box::new(LaunchError::Library(stuck)));
            }
            // Each piece costs instructions, so those of a measured run must not follow the clock.
            let took = if M::is_installed() { Duration::ZERO } else { started.elapsed() };
            if took < STOP_CHECK_INTERVAL / 2 {
                self.events = self.events.max(2 * piece);
            } else if took > STOP_CHECK_INTERVAL * 2 {
                self.events = (piece / 2).max(1);
            }
        }
    }
}

impl<M: Metering> Drop for StoppableSimulation<M> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            M::add_counts(&*self.simulation);
        }
    }
}

impl<M: Metering> Simulation for StoppableSimulation<M> {
    fn now(&self) -> Time {
        self.simulation.now()
    }

    fn submit(&mut self, at: Time, command: Command, deadline: Time) {
        self.standstill.allowed += EVENTS_PER_COMMAND;
        self.simulation.submit(at, command, deadline);
    }

    fn inject(&mut self, fault: Fault) -> Result<(), FaultError> {
        M::metered(|| self.simulation.inject(fault))
    }

    fn submit_to(&mut self, to: ReplicaId, at: Time, command: Command, deadline: Time) -> bool {
        self.standstill.allowed += EVENTS_PER_COMMAND;
        self.simulation.submit_to(to, at, command, deadline)
    }

    fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        self.simulation.break_disk(id, fault)
    }

    fn act(&mut self, action: Action) -> Result<(), ActionError> {
        M::metered(|| self.simulation.act(action))
    }

    fn disk_seen(&self, id: ReplicaId) -> DiskSeen {
        self.simulation.disk_seen(id)
    }

    fn has_flushed(&self, id: ReplicaId, bytes: &[u8]) -> Option<bool> {
        self.simulation.has_flushed(id, bytes)
    }

    fn deploy(&mut self, machines: Machines) -> bool {
        self.simulation.deploy(machines)
    }

    fn card_bytes(&self) -> Vec<CardBytes> {
        self.simulation.card_bytes()
    }

    fn core_busy_ns(&self) -> Vec<u64> {
        self.simulation.core_busy_ns()
    }

    fn disk_busy_ns(&self) -> Vec<u64> {
        self.simulation.disk_busy_ns()
    }

    fn time_steps(&mut self, clock: fn() -> u64) -> bool {
        self.simulation.time_steps(clock)
    }

    fn take_timed_steps(&mut self) -> Vec<TimedStep> {
        self.simulation.take_timed_steps()
    }

    fn encoded_records(&self) -> u64 {
        self.simulation.encoded_records()
    }

    fn sent(&self) -> Sent {
        self.simulation.sent()
    }

    fn change(&mut self, at: ReplicaId, change: Change) -> Result<(), ChangeError> {
        self.simulation.change(at, change)
    }

    fn standing(&self, id: ReplicaId) -> Standing {
        self.simulation.standing(id)
    }

    fn set_live(&mut self, name: &str, value: f64) -> Result<(), LiveError> {
        self.simulation.set_live(name, value)
    }

    fn run_until(&mut self, until: Time) {
        self.run_in_chunks(|simulation| {
            simulation.run_until(until);
            false
        });
    }

    fn run_until_answer(&mut self, until: Time) -> bool {
        self.run_in_chunks(|simulation| simulation.run_until_answer(until))
    }

    fn limit_events(&mut self, most: u64) {
        self.max_events = most;
    }

    fn take_answers(&mut self) -> Vec<Answered> {
        self.simulation.take_answers()
    }

    fn record_routes(&mut self) {
        self.simulation.record_routes();
    }

    fn take_route(&mut self, id: protocol_core::CommandId) -> protocol_core::simulation::Route {
        self.simulation.take_route(id)
    }

    fn events(&self) -> u64 {
        self.simulation.events()
    }

    fn observe(&self) -> Observation {
        self.simulation.observe()
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        self.simulation.audit()
    }

    fn trace(&mut self, trace: &Trace) -> bool {
        self.simulation.trace(trace)
    }
}
