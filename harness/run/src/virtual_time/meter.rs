//! Adds up what the simulations of one thread cost. Only the cluster's own work counts, and not that of the clients or
//! the checks around it.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::LazyLock;
use std::time::Instant;

use consensus_bench_common::stoppable::{Metering, isolated, simulate_with};
use consensus_bench_load::machine::{process_cpu_ns, thread_cpu_ns};
use consensus_bench_load::resources::{ThreadHeapCounts, thread_live_bytes};
use protocol_core::{Counters, LaunchError, Protocol, Simulation, SimulationSpec};

use crate::measured_part::measured_part;

/// The name of the only function in which a metered cluster works, for tools that need it.
pub const METERED_FUNCTION: &str = "metered_work_of_a_cluster";

thread_local! {
    static METER: Cell<Option<Meter>> = const { Cell::new(None) };
}

/// The costs so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spent {
    pub(crate) cpu_ns: u64,
    pub(crate) commits: u64,
    pub(crate) allocations: u64,
    /// The most heap that was held at the end of a metered period.
    pub(crate) held_bytes: u64,
    pub(crate) counters: Counters,
    pub(crate) log_writes: u64,
}

#[derive(Clone, Copy, Default)]
struct Meter {
    is_on: bool,
    /// The thread's heap before any cluster existed.
    heap_before: i64,
    /// The counters and log writes of the cluster when the meter was switched on.
    counted_before: (Counters, u64),
    spent: Spent,
    /// The reading of the thread's CPU clock at which the work is stopped, and its largest heap.
    budget: Option<Budget>,
}

/// Starts a stoppable simulation of a protocol's cluster, whose work this thread's meter measures.
pub fn simulate(protocol: &dyn Protocol, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
    simulate_with::<Meter>(protocol, spec)
}

/// Checks that a simulation can be launched, without affecting the random numbers of later simulations.
pub(crate) fn try_launch(protocol: &dyn Protocol, spec: &SimulationSpec) -> Result<(), LaunchError> {
    isolated(protocol, || protocol.simulate(spec).map(drop))
}

impl Metering for Meter {
    fn is_installed() -> bool {
        is_installed()
    }

    fn metered<T>(work: impl FnOnce() -> T) -> T {
        metered(work)
    }

    fn check_budget() {
        check_budget();
    }

    fn add_counts(simulation: &dyn Simulation) {
        add_counts(simulation, 0);
    }
}

/// The most that a run may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    pub(crate) cpu_ns: u64,
    pub(crate) heap_bytes: u64,
}

/// The part of its budget that a run has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exceeded {
    Time,
    Heap,
}

/// Runs `work` under the installed meter, and stops it between two events if it exceeds a budget.
pub(crate) fn within_budget<T>(budget: Option<Budget>, work: impl FnOnce() -> T) -> Result<T, Exceeded> {
    let budget = budget.map(|budget| Budget { cpu_ns: thread_clock_ns() + budget.cpu_ns, ..budget });
    METER.set(METER.get().map(|meter| Meter { budget, ..meter }));
    catch_unwind(AssertUnwindSafe(work))
        .map_err(|panic| panic.downcast_ref().copied().unwrap_or_else(|| resume_unwind(panic)))
}

/// Unwinds to [`within_budget`] if the budget is exceeded.
pub(super) fn check_budget() {
    let Some(Meter { budget: Some(budget), heap_before, .. }) = METER.get() else { return };
    if thread_live_bytes().is_some_and(|live| live - heap_before > budget.heap_bytes as i64) {
        resume_unwind(Box::new(Exceeded::Heap));
    }
    if thread_clock_ns() > budget.cpu_ns {
        resume_unwind(Box::new(Exceeded::Time));
    }
}

fn thread_clock_ns() -> u64 {
    thread_cpu_ns().unwrap_or_else(clock_ns)
}

/// Runs `work` with a meter on this thread, which is on from the start if `is_on` is set. Simulations that `work`
/// starts encode their messages and records.
pub(crate) fn with_meter<T>(is_on: bool, work: impl FnOnce() -> T) -> (T, Spent) {
    /// Removes the meter, also if `work` panics.
    struct Installed;
    impl Drop for Installed {
        fn drop(&mut self) {
            METER.set(None);
        }
    }
    let _installed = Installed;
    METER.set(Some(Meter { is_on, heap_before: thread_live_bytes().unwrap_or(0), ..Meter::default() }));
    (work(), METER.get().unwrap_or_default().spent)
}

pub(super) fn is_installed() -> bool {
    METER.get().is_some()
}

/// Switches the meter on for a cluster that is already running.
pub(crate) fn switch_on(simulation: &dyn Simulation) {
    let counted_before = (simulation.observe().total(), simulation.encoded_records());
    METER.set(METER.get().map(|meter| Meter { is_on: true, counted_before, ..meter }));
}

/// Adds the counts of the cluster, and switches the meter off. `checker_bytes` of the heap are not the cluster's.
pub(crate) fn switch_off(simulation: &dyn Simulation, checker_bytes: i64) {
    add_counts(simulation, checker_bytes);
    METER.set(METER.get().map(|meter| Meter { is_on: false, ..meter }));
}

/// Adds the counts of a cluster whose metered period ends, if the meter is on.
pub(super) fn add_counts(simulation: &dyn Simulation, checker_bytes: i64) {
    let Some(mut meter) = METER.get().filter(|meter| meter.is_on) else { return };
    let held = thread_live_bytes().map_or(0, |live| (live - meter.heap_before - checker_bytes).max(0) as u64);
    meter.spent.held_bytes = meter.spent.held_bytes.max(held);
    meter.spent.counters += simulation.observe().total() - meter.counted_before.0;
    meter.spent.log_writes += simulation.encoded_records() - meter.counted_before.1;
    METER.set(Some(meter));
}

/// Adds acknowledged requests, if the meter is on.
pub(super) fn add_commits(count: impl FnOnce() -> usize) {
    let Some(mut meter) = METER.get().filter(|meter| meter.is_on) else { return };
    meter.spent.commits += count() as u64;
    METER.set(Some(meter));
}

/// Runs a piece of a cluster's work, and adds its time and allocations if the meter is on.
pub(super) fn metered<T>(work: impl FnOnce() -> T) -> T {
    let Some(mut meter) = METER.get().filter(|meter| meter.is_on) else { return work() };
    let heap_before = ThreadHeapCounts::now().unwrap_or_default();
    let started_ns = clock_ns();
    let done = measured_part(|| metered_work_of_a_cluster(work));
    meter.spent.cpu_ns += clock_ns().saturating_sub(started_ns);
    meter.spent.allocations += (ThreadHeapCounts::now().unwrap_or_default() - heap_before).allocations;
    METER.set(Some(meter));
    done
}

/// Returns the CPU time, or the wall time on a system that reports none.
pub(crate) fn clock_ns() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    process_cpu_ns().unwrap_or_else(|| START.elapsed().as_nanos() as u64)
}

/// Runs `work`. The function is never inlined, so that tools can find it by name.
#[inline(never)]
fn metered_work_of_a_cluster<T>(work: impl FnOnce() -> T) -> T {
    std::hint::black_box(work())
}
