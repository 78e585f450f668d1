//! Runs many seeds of one plan on all cores, and reports the findings in order of seed.

use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use consensus_bench_common::stoppable::{stoppable, time_limit};
use protocol_core::{Protocol, Settings, check_size, locked};
use serde::{Deserialize, Serialize};

use super::case::Case;
use super::outcome::{ExploreError, Outcome, Promise, Violation};
use super::repeat::first_difference;
use super::run::{MAX_EVENTS, ScheduleResult, run_watched};
use super::schedule::{Schedule, ScheduleParameters};
use super::shrink::{are_alike, minimize};
use super::watch::Watch;

/// A crash that took this long counts as a hang. Each hanging program costs seconds, so a sweep stops after a few.
const HANG_THRESHOLD: Duration = Duration::from_secs(7);
const MAX_HANGS: usize = 6;
/// An event of a replica program takes about this many times as long as one of a library.
const PIPE_SLOWDOWN: u64 = 30;
/// The least number of events charged for a run during shrinking, because a run that crashes reports none.
const MIN_EVENTS_PER_RUN: u64 = 2_000;

/// Drawn settings sometimes overload a healthy protocol. One in this many varied schedules may therefore be cut off.
const SCHEDULES_PER_CUT_OFF: u64 = 20;

/// A seed that violated a guarantee.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FailingSeed {
    /// The seed.
    pub seed: u64,
    /// The violations under the seed's schedule.
    pub violations: Vec<Violation>,
    /// A smaller schedule that also violates the first of these guarantees, with its violations. Only the first finding
    /// for each guarantee has one. It is `None` if the runs are not deterministic, which a violation then reports.
    #[serde(skip_deserializing, serialize_with = "super::json::serialize_plain")]
    pub shrunk: Option<(Schedule, Vec<Violation>)>,
}

/// The results of a sweep.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SweepReport {
    /// The parameters from which schedules were drawn, including the first seed.
    pub plan: ScheduleParameters,
    /// The number of seeds that were run. It is lower than requested after Ctrl-C, a timeout, or repeated hangs of a
    /// program.
    pub seeds: u64,
    /// The wall-clock time, excluding shrinking.
    pub elapsed_s: f64,
    /// Events of all runs.
    pub events: u64,
    /// Events per second of wall-clock time.
    pub events_per_s: f64,
    /// Commands acknowledged in all runs: a sweep that acknowledged nothing has tested nothing.
    pub acknowledged: u64,
    /// The seeds that violated a guarantee, ascending.
    pub findings: Vec<FailingSeed>,
}

/// The results of a sweep, including the seeds without a verdict.
#[derive(Clone, Debug, PartialEq)]
pub struct Survey {
    /// The totals of all seeds, and the findings.
    pub report: SweepReport,
    /// The seeds that were cut off at the event limit before any violation, ascending. They neither passed nor failed.
    pub undecided: Vec<u64>,
    /// The error of a seed that could not be run, if another seed has violated a guarantee.
    pub error: Option<String>,
}

impl Survey {
    /// Returns the reason why a seed is [undecided](Survey::undecided).
    pub fn why_undecided() -> String {
        format!("cut off after at most {MAX_EVENTS} events, by a message storm or too much work")
    }

    /// Returns the index of the first finding of each kind. The kind is the first guarantee that a finding violates.
    pub fn first_of_each_kind(&self) -> Vec<usize> {
        const MAX_CRASHES: usize = 4;
        let mut firsts: Vec<(usize, &Violation)> = Vec::new();
        for (index, finding) in self.report.findings.iter().enumerate() {
            let Some(new) = finding.violations.first() else { continue };
            let known: Vec<_> = firsts.iter().filter(|(_, known)| known.promise == new.promise).collect();
            // Crashes with different messages are different bugs.
            let is_another_crash = new.promise == Promise::Health
                && known.len() < MAX_CRASHES
                && !known.iter().any(|(_, known)| are_alike(known, new));
            if known.is_empty() || is_another_crash {
                firsts.push((index, new));
            }
        }
        firsts.into_iter().map(|(index, _)| index).collect()
    }
}

/// The totals of all threads.
#[derive(Default)]
struct Totals {
    seeds: u64,
    events: u64,
    acknowledged: u64,
    findings: Vec<FailingSeed>,
    undecided: Vec<u64>,
    /// The number of seeds that crashed only after a long time.
    hangs: usize,
    /// The lowest seed that could not be run.
    error: Option<(u64, ExploreError)>,
}

/// A search through the seeded schedules of one protocol.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    /// The protocol's name in the suite.
    pub name: &'a str,
    /// The protocol.
    pub protocol: &'a dyn Protocol,
    /// The settings that are given.
    pub settings: &'a Settings,
    /// The parameters from which schedules are drawn, including the first seed.
    pub plan: ScheduleParameters,
    /// The kind of schedules that the seeds produce.
    pub series: ScheduleSeries,
}

/// A kind of schedules, with its own series of seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleSeries {
    /// Schedules that follow their parameters.
    Plain,
    /// Schedules whose seed also draws open settings, Byzantine replicas, the load, faults at decisive moments, and the
    /// cluster size unless it is given. Of the parameters, only `seed` and `fifo` are used.
    Varied(Option<usize>),
    /// Varied schedules with rare settings and harder endings, with an optional cluster size.
    Wide(Option<usize>),
}

impl ScheduleSeries {
    /// Returns whether so few of the tried seeds were cut off at the event limit that the others can pass.
    pub fn tolerates_cut_offs(self, cut_off: u64, tried: u64) -> bool {
        self != ScheduleSeries::Plain && cut_off <= tried.div_ceil(SCHEDULES_PER_CUT_OFF)
    }
}

/// The limits for shrinking one schedule. There is no time limit, so the result is the same on every machine.
#[derive(Clone, Copy, Debug)]
pub struct ShrinkLimits {
    /// The most runs.
    pub runs: usize,
    /// The total number of events after which no further run begins.
    pub events: u64,
}

impl ShrinkLimits {
    /// The limits of `explore` and of an adapter's tests, which therefore tell the same story.
    pub const USUAL: ShrinkLimits = ShrinkLimits { runs: 1_500, events: 20_000_000 };
}

impl Search<'_> {
    /// Runs `seeds` seeds without shrinking. After Ctrl-C, returns the results so far.
    pub fn run(&self, seeds: u64) -> Result<Survey, ExploreError> {
        self.run_observed(seeds, &|_, _| ())
    }

    /// Runs seeds like [`Search::run`], and calls `observe` with each seed and its violations.
    pub fn run_observed(
        &self,
        seeds: u64,
        observe: &(dyn Fn(u64, &[Violation]) + Sync),
    ) -> Result<Survey, ExploreError> {
        let size = match self.series {
            ScheduleSeries::Plain => Some(self.plan.replicas),
            ScheduleSeries::Varied(size) | ScheduleSeries::Wide(size) => size,
        };
        size.map_or(Ok(()), |size| check_size(&self.protocol.descriptor(), size))?;
        let begin = Instant::now();
        let next = AtomicU64::new(0);
        let totals = Mutex::new(Totals::default());
        let limit = time_limit();
        let work = || {
            for index in
                std::iter::repeat_with(|| next.fetch_add(1, Relaxed)).take_while(|&index| index < seeds)
            {
                let seed = self.plan.seed.wrapping_add(index);
                let started = Instant::now();
                let Ok(ran) = stoppable(limit, || self.run_one(&self.draw(seed))) else {
                    return next.store(seeds, Relaxed);
                };
                observe(seed, ran.as_ref().map_or(&[], |ran| &ran.outcome.violations));
                if !locked(&totals).add(index, seed, ran, started.elapsed()) {
                    next.store(seeds, Relaxed);
                }
            }
        };
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
        std::thread::scope(|scope| {
            for number in 1..threads {
                // The thread needs a name, by which the stack of a hanging replica is found. If spawning fails, the
                // current thread does the remaining work.
                std::thread::Builder::new()
                    .name(format!("schedules-{number}"))
                    .spawn_scoped(scope, work)
                    .ok();
            }
            work();
        });
        totals.into_inner().unwrap_or_else(PoisonError::into_inner).into_survey(self.plan, begin.elapsed())
    }

    /// Returns the case of a seed, before shrinking.
    pub fn case(&self, seed: u64) -> Case {
        self.make_case(self.draw(seed))
    }

    /// Shrinks the schedule of a finding while preserving its first violation, and stores the result in the survey.
    /// `progress` is called with the current size. Returns `None` if the runs are not deterministic, and records that
    /// in the finding.
    pub fn shrink(
        &self,
        survey: &mut Survey,
        index: usize,
        effort: ShrinkLimits,
        progress: impl Fn(usize),
    ) -> Result<Option<Case>, ExploreError> {
        let finding = &mut survey.report.findings[index];
        let schedule = self.draw(finding.seed);
        // Each attempt would fail or pass by chance.
        if let Some(what) = first_difference(self.protocol, self.settings, &schedule)? {
            finding.violations.push(Violation { promise: Promise::Health, what });
            return Ok(None);
        }
        let is_kept = |ran: &ScheduleResult| {
            let firsts = ran.outcome.violations.first().zip(finding.violations.first());
            firsts.is_some_and(|(now, found)| are_alike(now, found))
        };
        let mut events_left = effort.events / if self.protocol.is_program() { PIPE_SLOWDOWN } else { 1 };
        let fails = |candidate: &Schedule| {
            let started = Instant::now();
            let Some(Ok(ran)) = (events_left > 0).then(|| self.run_one(candidate)) else { return false };
            let spent = if has_hung(&ran.outcome, started.elapsed()) { u64::MAX } else { ran.outcome.events };
            events_left = events_left.saturating_sub(spent.max(MIN_EVENTS_PER_RUN));
            is_kept(&ran).then(|| progress(candidate.size())).is_some()
        };
        let (shrunk, _) = minimize(schedule, effort.runs, fails);
        let violations = self.run_one(&shrunk)?.outcome.violations;
        finding.shrunk = Some((shrunk.clone(), violations));
        Ok(Some(self.make_case(shrunk)))
    }

    /// Runs `seeds` seeds, and shrinks the first finding of each kind in at most `runs` runs.
    pub fn survey(&self, seeds: u64, runs: usize) -> Result<Survey, ExploreError> {
        let mut survey = self.run(seeds)?;
        let effort = ShrinkLimits { runs, events: u64::MAX };
        let shrink_all = || {
            let firsts = survey.first_of_each_kind();
            firsts.into_iter().try_for_each(|index| self.shrink(&mut survey, index, effort, |_| ()).map(drop))
        };
        // A finding remains valid if its shrinking is interrupted.
        stoppable(None, shrink_all).unwrap_or(Ok(()))?;
        Ok(survey)
    }

    fn draw(&self, seed: u64) -> Schedule {
        let protocol = self.protocol;
        let settings = self.settings;
        let fifo = self.plan.fifo;
        match self.series {
            ScheduleSeries::Plain => Schedule::for_protocol(protocol, settings, &self.plan, seed),
            ScheduleSeries::Varied(size) => Schedule::varied(protocol, settings, size, fifo, seed),
            ScheduleSeries::Wide(size) => Schedule::wide(protocol, settings, size, fifo, seed),
        }
    }

    fn run_one(&self, schedule: &Schedule) -> Result<ScheduleResult, ExploreError> {
        let mut watch =
            Watch::for_violations().with_hang_detection(|| self.make_case(schedule.clone()).into_parts());
        run_watched(self.protocol, self.settings, schedule, None, &mut watch)
    }

    fn make_case(&self, schedule: Schedule) -> Case {
        Case::new(self.name, &self.protocol.descriptor(), self.settings, schedule)
    }
}

/// Returns whether a replica's program was ended because it did not answer.
fn has_hung(outcome: &Outcome, took: Duration) -> bool {
    outcome.breaks(Promise::Health) && outcome.events == 0 && took > HANG_THRESHOLD
}

impl Totals {
    /// Adds the result of a seed, and returns whether to run more seeds.
    fn add(
        &mut self,
        index: u64,
        seed: u64,
        ran: Result<ScheduleResult, ExploreError>,
        took: Duration,
    ) -> bool {
        let ScheduleResult { outcome, is_cut_off } = match ran {
            Ok(ran) => ran,
            Err(error) => {
                // A lower seed may still be running on another thread, and its error takes precedence.
                if self.error.as_ref().is_none_or(|(lowest, _)| index < *lowest) {
                    self.error = Some((index, error));
                }
                return false;
            }
        };
        self.seeds += 1;
        self.events += outcome.events;
        self.acknowledged += outcome.acknowledged;
        self.hangs += usize::from(has_hung(&outcome, took));
        if !outcome.violations.is_empty() {
            self.findings.push(FailingSeed { seed, violations: outcome.violations, shrunk: None });
        } else if is_cut_off {
            self.undecided.push(seed);
        }
        self.hangs < MAX_HANGS
    }

    fn into_survey(self, plan: ScheduleParameters, elapsed: Duration) -> Result<Survey, ExploreError> {
        let Totals { seeds, events, acknowledged, mut findings, mut undecided, error, .. } = self;
        // A seed that can't be run must not hide the violation of another seed.
        let has_violation =
            findings.iter().flat_map(|found| &found.violations).any(|one| one.promise.is_guarantee());
        let error = match error {
            Some((_, error)) if !has_violation => return Err(error),
            error => error.map(|(index, error)| format!("seed {}: {error}", plan.seed.wrapping_add(index))),
        };
        findings.sort_by_key(|finding| finding.seed);
        undecided.sort_unstable();
        let elapsed_s = elapsed.as_secs_f64();
        let events_per_s = if elapsed_s > 0.0 { events as f64 / elapsed_s } else { 0.0 };
        let report = SweepReport { plan, seeds, elapsed_s, events, events_per_s, acknowledged, findings };
        Ok(Survey { report, undecided, error })
    }
}
