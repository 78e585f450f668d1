//! Many seeds of one plan, on all cores; what they found, in order of seed.

use std::num::NonZero;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use consensus_bench_run::run::{stoppable, time_limit};
use protocol_core::{Protocol, Settings, check_size, locked};
use serde::{Deserialize, Serialize};

use super::repeat::{VARIES, differs_again};
use super::run::{ExploreError, Promise, Violation, run};
use super::schedule::{Plan, Schedule};
use super::shrink::shrink;

/// Which seeds to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// What schedules are drawn from; its seed is the first one.
    pub plan: Plan,
    /// How many seeds, from the plan's on.
    pub seeds: u64,
    /// Runs that shrinking a schedule may take.
    pub shrink_budget: usize,
}

/// A seed that broke a promise.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The seed.
    pub seed: u64,
    /// What its schedule broke.
    pub violations: Vec<Violation>,
    /// A smaller schedule that breaks the first of these promises too, and how. Only the first
    /// finding of each promise has one, and none where the same schedule goes differently each time: a
    /// violation then says so.
    pub shrunk: Option<(Schedule, Vec<Violation>)>,
}

impl Finding {
    /// Whether it is the first that breaks its first promise: it was made smaller, or says why it could not be.
    pub fn is_first_of_its_kind(&self) -> bool {
        self.shrunk.is_some() || self.violations.iter().any(|found| found.what.starts_with(VARIES))
    }
}

/// What a sweep found.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SweepReport {
    /// What schedules were drawn from; its seed is the first one.
    pub plan: Plan,
    /// Seeds that were run: fewer than were asked for after Ctrl-C, or when time was up.
    pub seeds: u64,
    /// Wall-clock time, without that of shrinking.
    pub elapsed_s: f64,
    /// Events of all runs.
    pub events: u64,
    /// Events per second of wall-clock time.
    pub events_per_s: f64,
    /// Commands acknowledged in all runs: a sweep that acknowledged nothing has tested nothing.
    pub acknowledged: u64,
    /// Seeds that broke a promise, ascending.
    pub findings: Vec<Finding>,
}

/// What threads add up.
#[derive(Default)]
struct Tally {
    seeds: u64,
    events: u64,
    acknowledged: u64,
    findings: Vec<Finding>,
    /// The lowest seed that could not be run.
    error: Option<(u64, ExploreError)>,
}

/// Runs all seeds, and shrinks what they found. `progress` is called with each finished seed.
pub fn sweep(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    progress: impl Fn() + Sync,
) -> Result<SweepReport, ExploreError> {
    let descriptor = protocol.descriptor();
    check_size(&descriptor, sweep.plan.replicas)?;
    let begin = Instant::now();
    let (next, tally, limit) = (AtomicU64::new(0), Mutex::new(Tally::default()), time_limit());
    let work = || {
        loop {
            let index = next.fetch_add(1, Relaxed);
            if index >= sweep.seeds {
                return;
            }
            let seed = sweep.plan.seed.wrapping_add(index);
            let schedule = Schedule::of(protocol, settings, &sweep.plan, seed);
            let Ok(ran) = stoppable(limit, || run(protocol, settings, &schedule)) else {
                next.store(sweep.seeds, Relaxed);
                return;
            };
            let mut tally = locked(&tally);
            match ran {
                Ok(outcome) => {
                    tally.seeds += 1;
                    tally.events += outcome.events;
                    tally.acknowledged += outcome.acknowledged;
                    if !outcome.violations.is_empty() {
                        let violations = outcome.violations;
                        tally.findings.push(Finding { seed, violations, shrunk: None });
                    }
                }
                Err(error) => {
                    // A lower seed may still be under way elsewhere, and its error is the one to report.
                    next.store(sweep.seeds, Relaxed);
                    if tally.error.as_ref().is_none_or(|(lowest, _)| index < *lowest) {
                        tally.error = Some((index, error));
                    }
                }
            }
            drop(tally);
            progress();
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    std::thread::scope(|scope| {
        (1..threads).for_each(|_| drop(scope.spawn(work)));
        work();
    });
    let Tally { seeds, events, acknowledged, mut findings, error } =
        tally.into_inner().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, error)) = error {
        return Err(error);
    }
    let elapsed_s = begin.elapsed().as_secs_f64();
    findings.sort_by_key(|finding| finding.seed);
    // What there was no time to make smaller is a finding all the same.
    stoppable(None, || shrink_first_of_each(protocol, settings, sweep, &mut findings)).unwrap_or(Ok(()))?;
    let events_per_s = if elapsed_s > 0.0 { events as f64 / elapsed_s } else { 0.0 };
    let plan = sweep.plan;
    Ok(SweepReport { plan, seeds, elapsed_s, events, events_per_s, acknowledged, findings })
}

fn shrink_first_of_each(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    findings: &mut [Finding],
) -> Result<(), ExploreError> {
    let mut shrunk = Vec::new();
    for finding in findings {
        let Some(promise) = finding.violations.first().map(|violation| violation.promise) else { continue };
        if shrunk.contains(&promise) {
            continue;
        }
        shrunk.push(promise);
        let schedule = Schedule::of(protocol, settings, &sweep.plan, finding.seed);
        // What goes differently each time can't be made smaller: each attempt would fail or pass by chance.
        if let Some(what) = differs_again(protocol, settings, &schedule)? {
            finding.violations.push(Violation { promise: Promise::Health, what });
            continue;
        }
        let fails = |candidate: &Schedule| {
            run(protocol, settings, candidate).is_ok_and(|outcome| outcome.breaks(promise))
        };
        let smallest = shrink(&schedule, sweep.shrink_budget, fails).schedule;
        let violations = run(protocol, settings, &smallest)?.violations;
        finding.shrunk = Some((smallest, violations));
    }
    Ok(())
}
