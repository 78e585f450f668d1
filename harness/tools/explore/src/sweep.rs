//! Many seeds of one plan, on all cores; what they found, in order of seed.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use consensus_bench_run::place::is_program;
use consensus_bench_run::run::{stoppable, time_limit};
use protocol_core::{Protocol, Settings, check_size, locked};
use serde::{Deserialize, Serialize};

use super::legacy::Schedule;
use super::outcome::{ExploreError, Promise, Violation};
use super::repeat::{VARIES, first_difference};
use super::run::{MOST_EVENTS, Ran, failed_in, no_end, run_timeline};
use super::shrink::smallest;
use super::timeline::{Plan, Timeline};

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

/// What a sweep found, and where it could not tell.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Survey {
    /// The seeds that were run, and those that broke a promise.
    pub report: SweepReport,
    /// Seeds among them that were cut off at the limit of events before they broke any, ascending. They neither passed nor
    /// failed.
    pub undecided: Vec<u64>,
    /// By seed, what [`Finding::shrunk`] is for plain schedules: a smaller varied schedule as text, and what it breaks.
    pub shrunk_varied: BTreeMap<u64, (String, Vec<Violation>)>,
}

impl Survey {
    /// Why a seed is [undecided](Survey::undecided).
    pub fn why_undecided() -> String {
        format!("cut off after {MOST_EVENTS} events, by a message storm or too much work")
    }
}

/// What threads add up.
#[derive(Default)]
struct Tally {
    seeds: u64,
    events: u64,
    acknowledged: u64,
    findings: Vec<Finding>,
    undecided: Vec<u64>,
    /// The lowest seed that could not be run.
    error: Option<(u64, ExploreError)>,
}

/// A [`survey`] for those who take a report without findings for a pass: undecided seeds are reported as not live.
pub fn sweep(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    progress: impl Fn() + Sync,
) -> Result<SweepReport, ExploreError> {
    let Survey { mut report, undecided, .. } = survey(protocol, settings, sweep, progress)?;
    let not_live = |seed| Finding { seed, violations: vec![no_end()], shrunk: None };
    report.findings.extend(undecided.into_iter().map(not_live));
    report.findings.sort_by_key(|finding| finding.seed);
    Ok(report)
}

/// Runs all seeds, and shrinks what they found. `progress` is called with each finished seed. After Ctrl-C it returns what
/// was found until then.
pub fn survey(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    progress: impl Fn() + Sync,
) -> Result<Survey, ExploreError> {
    check_size(&protocol.descriptor(), sweep.plan.replicas)?;
    survey_of(
        protocol,
        settings,
        sweep,
        &|seed| Timeline::of(protocol, settings, &sweep.plan, seed),
        &progress,
    )
}

/// A [`survey`] of varied schedules: each seed also draws the size of the cluster unless `replicas` gives it, tunables that the
/// settings leave open, Byzantine replicas, the load, and faults that strike at decisive moments. Of the plan only `seed` and
/// `fifo` are used.
pub fn survey_varied(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    replicas: Option<usize>,
    progress: impl Fn() + Sync,
) -> Result<Survey, ExploreError> {
    replicas.map_or(Ok(()), |replicas| check_size(&protocol.descriptor(), replicas))?;
    let draw = |seed| Timeline::varied(protocol, settings, (replicas, sweep.plan.fifo), seed);
    survey_of(protocol, settings, sweep, &draw, &progress)
}

/// The schedule of a seed.
type Draw<'a> = &'a (dyn Fn(u64) -> Timeline + Sync);

fn survey_of(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    draw: Draw<'_>,
    progress: &(dyn Fn() + Sync),
) -> Result<Survey, ExploreError> {
    let begin = Instant::now();
    let (next, tally, limit) = (AtomicU64::new(0), Mutex::new(Tally::default()), time_limit());
    let work = || {
        loop {
            let index = next.fetch_add(1, Relaxed);
            if index >= sweep.seeds {
                return;
            }
            let seed = sweep.plan.seed.wrapping_add(index);
            let schedule = draw(seed);
            let Ok(ran) = stoppable(limit, || run_timeline(protocol, settings, &schedule, None)) else {
                next.store(sweep.seeds, Relaxed);
                return;
            };
            let mut tally = locked(&tally);
            match ran {
                Ok(Ran { outcome, is_cut_off }) => {
                    tally.seeds += 1;
                    tally.events += outcome.events;
                    tally.acknowledged += outcome.acknowledged;
                    if !outcome.violations.is_empty() {
                        let violations = outcome.violations;
                        tally.findings.push(Finding { seed, violations, shrunk: None });
                    } else if is_cut_off {
                        tally.undecided.push(seed);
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
    let Tally { seeds, events, acknowledged, mut findings, mut undecided, error } =
        tally.into_inner().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, error)) = error {
        return Err(error);
    }
    let elapsed_s = begin.elapsed().as_secs_f64();
    findings.sort_by_key(|finding| finding.seed);
    undecided.sort_unstable();
    let events_per_s = if elapsed_s > 0.0 { events as f64 / elapsed_s } else { 0.0 };
    let plan = sweep.plan;
    let report = SweepReport { plan, seeds, elapsed_s, events, events_per_s, acknowledged, findings };
    let mut survey = Survey { report, undecided, shrunk_varied: BTreeMap::new() };
    // What there was no time to make smaller is a finding all the same.
    stoppable(None, || shrink_first_of_each(protocol, settings, sweep, draw, &mut survey))
        .unwrap_or(Ok(()))?;
    Ok(survey)
}

fn shrink_first_of_each(
    protocol: &dyn Protocol,
    settings: &Settings,
    sweep: &Sweep,
    draw: Draw<'_>,
    survey: &mut Survey,
) -> Result<(), ExploreError> {
    let mut shrunk = Vec::new();
    for finding in &mut survey.report.findings {
        let Some(promise) = finding.violations.first().map(|violation| violation.promise) else { continue };
        if shrunk.contains(&promise) {
            continue;
        }
        shrunk.push(promise);
        let schedule = draw(finding.seed);
        // What goes differently each time can't be made smaller: each attempt would fail or pass by chance.
        if let Some(what) = first_difference(protocol, settings, &schedule)? {
            // Such a program may read state that an earlier schedule left in its process.
            if is_program(protocol) {
                return Err(failed_in(&schedule, what));
            }
            finding.violations.push(Violation { promise: Promise::Health, what });
            continue;
        }
        let run = |timeline: &Timeline| run_timeline(protocol, settings, timeline, None);
        let fails = |candidate: &Timeline| run(candidate).is_ok_and(|ran| ran.outcome.breaks(promise));
        let (timeline, _) = smallest(schedule, sweep.shrink_budget, fails);
        let violations = run(&timeline)?.outcome.violations;
        match timeline.variation {
            None => finding.shrunk = Some((Schedule::from(&timeline), violations)),
            Some(_) => drop(survey.shrunk_varied.insert(finding.seed, (timeline.to_string(), violations))),
        }
    }
    Ok(())
}
