//! Many seeds of one plan, on all cores; what they found, in order of seed.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use consensus_bench_run::place::is_program;
use consensus_bench_run::run::{stoppable, time_limit};
use protocol_core::{Protocol, Settings, check_size, locked};
use serde::{Deserialize, Serialize};

use super::case::Case;
use super::legacy::Schedule;
use super::outcome::{ExploreError, Outcome, Promise, Violation};
use super::repeat::{VARIES, first_difference};
use super::run::{MOST_EVENTS, Ran, no_end, run_watched};
use super::shrink::{are_alike, smallest};
use super::timeline::{Plan, Timeline};
use super::watch::Watch;

/// A program that hangs is ended only after seconds, so a sweep stops after a few seeds that took this long to crash.
const HANG: Duration = Duration::from_secs(7);
const MOST_HANGS: usize = 6;
/// An event of a replica program takes about this many times as long as one of a library.
const SLOWER_THROUGH_PIPE: u64 = 30;
/// A run of shrinking counts as at least this many events, because one that crashes reports none.
const FEWEST_EVENTS: u64 = 2_000;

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
    /// Seeds that were run: fewer than were asked for after Ctrl-C, when time was up, or when a program hangs again and again.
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
        format!("cut off after at most {MOST_EVENTS} events, by a message storm or too much work")
    }

    /// The indices of the findings that are the first to begin with their promise.
    pub(crate) fn first_of_each_kind(&self) -> Vec<usize> {
        const MOST_CRASHES: usize = 4;
        let mut firsts: Vec<(usize, &Violation)> = Vec::new();
        for (index, finding) in self.report.findings.iter().enumerate() {
            let Some(new) = finding.violations.first() else { continue };
            let known = Vec::from_iter(firsts.iter().filter(|(_, known)| known.promise == new.promise));
            // Crashes with different messages are different bugs.
            let is_another_crash = new.promise == Promise::Health
                && known.len() < MOST_CRASHES
                && !known.iter().any(|(_, known)| are_alike(known, new));
            if known.is_empty() || is_another_crash {
                firsts.push((index, new));
            }
        }
        firsts.into_iter().map(|(index, _)| index).collect()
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
    /// Seeds that crashed only after a long time.
    hangs: usize,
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
    let name = protocol.descriptor().name;
    Search { name, protocol, settings, plan: sweep.plan, series: Series::Plain }.survey(sweep, &progress)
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
    let (name, series) = (protocol.descriptor().name, Series::Varied(replicas));
    Search { name, protocol, settings, plan: sweep.plan, series }.survey(sweep, &progress)
}

/// The schedules of one protocol, by their seeds.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    /// The name by which the suite knows the protocol.
    pub name: &'a str,
    /// The protocol.
    pub protocol: &'a dyn Protocol,
    /// The settings that are given.
    pub settings: &'a Settings,
    /// What schedules are drawn from; its seed is the first one.
    pub plan: Plan,
    /// Which schedules the seeds stand for.
    pub series: Series,
}

/// A series of seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Series {
    /// Those of [`survey`].
    Plain,
    /// Those of [`survey_varied`], with the size of the cluster if it is given.
    Varied(Option<usize>),
    /// Varied schedules with rare settings and harder endings, likewise.
    Wide(Option<usize>),
}

/// The limits for shrinking one schedule. Time is not among them, so the result is the same on every machine.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    /// Runs.
    pub runs: usize,
    /// Events of all runs, after which no run begins.
    pub events: u64,
}

impl Search<'_> {
    /// Runs so many seeds, and shrinks nothing. After Ctrl-C it returns what was found until then.
    pub fn run(&self, seeds: u64, progress: &(dyn Fn() + Sync)) -> Result<Survey, ExploreError> {
        let size = match self.series {
            Series::Plain => Some(self.plan.replicas),
            Series::Varied(size) | Series::Wide(size) => size,
        };
        size.map_or(Ok(()), |size| check_size(&self.protocol.descriptor(), size))?;
        let begin = Instant::now();
        let (next, tally, limit) = (AtomicU64::new(0), Mutex::new(Tally::default()), time_limit());
        let work = || {
            for index in
                std::iter::repeat_with(|| next.fetch_add(1, Relaxed)).take_while(|&index| index < seeds)
            {
                let (seed, started) = (self.plan.seed.wrapping_add(index), Instant::now());
                let Ok(ran) = stoppable(limit, || self.run_one(&self.draw(seed))) else {
                    return next.store(seeds, Relaxed);
                };
                if !locked(&tally).add((index, seed), ran, started.elapsed()) {
                    next.store(seeds, Relaxed);
                }
                progress();
            }
        };
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
        std::thread::scope(|scope| {
            for number in 1..threads {
                // The stack of a replica that hangs is found by its thread's name. This thread does the work that others leave.
                std::thread::Builder::new()
                    .name(format!("schedules-{number}"))
                    .spawn_scoped(scope, work)
                    .ok();
            }
            work();
        });
        tally.into_inner().unwrap_or_else(PoisonError::into_inner).into_survey(self.plan, begin.elapsed())
    }

    /// The schedule of a seed, as it was drawn.
    pub fn case(&self, seed: u64) -> Case {
        self.case_of(self.draw(seed))
    }

    /// Makes the schedule of a finding smaller while it keeps its first violation, and enters the result into the survey.
    /// `progress` is called with the size so far. None where the schedule goes differently each time: the finding then says so.
    pub fn shrink(
        &self,
        (survey, index): (&mut Survey, usize),
        effort: Effort,
        progress: impl Fn(usize),
    ) -> Result<Option<Case>, ExploreError> {
        let finding = &mut survey.report.findings[index];
        let schedule = self.draw(finding.seed);
        // Each attempt would fail or pass by chance.
        if let Some(what) = first_difference(self.protocol, self.settings, &schedule)? {
            finding.violations.push(Violation { promise: Promise::Health, what });
            return Ok(None);
        }
        let is_kept = |ran: &Ran| {
            let firsts = ran.outcome.violations.first().zip(finding.violations.first());
            firsts.is_some_and(|(now, found)| are_alike(now, found))
        };
        let mut events_left = effort.events / if is_program(self.protocol) { SLOWER_THROUGH_PIPE } else { 1 };
        let fails = |candidate: &Timeline| {
            let started = Instant::now();
            let Some(Ok(ran)) = (events_left > 0).then(|| self.run_one(candidate)) else { return false };
            let spent = if has_hung(&ran.outcome, started.elapsed()) { u64::MAX } else { ran.outcome.events };
            events_left = events_left.saturating_sub(spent.max(FEWEST_EVENTS));
            is_kept(&ran).then(|| progress(candidate.size())).is_some()
        };
        let (timeline, _) = smallest(schedule, effort.runs, fails);
        let violations = self.run_one(&timeline)?.outcome.violations;
        match timeline.variation {
            None => finding.shrunk = Some((Schedule::from(&timeline), violations)),
            Some(_) => drop(survey.shrunk_varied.insert(finding.seed, (timeline.to_string(), violations))),
        }
        Ok(Some(self.case_of(timeline)))
    }

    /// Runs the sweep's seeds, and shrinks the first finding of each kind.
    pub fn survey(&self, sweep: &Sweep, progress: &(dyn Fn() + Sync)) -> Result<Survey, ExploreError> {
        let mut survey = self.run(sweep.seeds, progress)?;
        let effort = Effort { runs: sweep.shrink_budget, events: u64::MAX };
        let shrink_all = || {
            let firsts = survey.first_of_each_kind();
            firsts
                .into_iter()
                .try_for_each(|index| self.shrink((&mut survey, index), effort, |_| ()).map(drop))
        };
        // What there was no time to make smaller is a finding all the same.
        stoppable(None, shrink_all).unwrap_or(Ok(()))?;
        Ok(survey)
    }

    fn draw(&self, seed: u64) -> Timeline {
        match self.series {
            Series::Plain => Timeline::of(self.protocol, self.settings, &self.plan, seed),
            Series::Varied(size) => {
                Timeline::varied(self.protocol, self.settings, (size, self.plan.fifo), seed)
            }
            Series::Wide(size) => Timeline::wide(self.protocol, self.settings, (size, self.plan.fifo), seed),
        }
    }

    fn run_one(&self, schedule: &Timeline) -> Result<Ran, ExploreError> {
        let mut watch = Watch::for_violations().of_schedule(|| self.case_of(schedule.clone()).into_parts());
        run_watched(self.protocol, self.settings, schedule, None, &mut watch)
    }

    fn case_of(&self, timeline: Timeline) -> Case {
        Case::of(self.name, &self.protocol.descriptor(), self.settings, timeline)
    }
}

/// Returns whether a replica's program was ended because it did not answer.
fn has_hung(outcome: &Outcome, took: Duration) -> bool {
    outcome.breaks(Promise::Health) && outcome.events == 0 && took > HANG
}

impl Tally {
    /// Takes the seed with this index in, and returns whether more seeds are to be run.
    fn add(&mut self, (index, seed): (u64, u64), ran: Result<Ran, ExploreError>, took: Duration) -> bool {
        let Ran { outcome, is_cut_off } = match ran {
            Ok(ran) => ran,
            Err(error) => {
                // A lower seed may still be under way elsewhere, and its error is the one to report.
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
            self.findings.push(Finding { seed, violations: outcome.violations, shrunk: None });
        } else if is_cut_off {
            self.undecided.push(seed);
        }
        self.hangs < MOST_HANGS
    }

    fn into_survey(self, plan: Plan, elapsed: Duration) -> Result<Survey, ExploreError> {
        let Tally { seeds, events, acknowledged, mut findings, mut undecided, error, .. } = self;
        if let Some((_, error)) = error {
            return Err(error);
        }
        findings.sort_by_key(|finding| finding.seed);
        undecided.sort_unstable();
        let elapsed_s = elapsed.as_secs_f64();
        let events_per_s = if elapsed_s > 0.0 { events as f64 / elapsed_s } else { 0.0 };
        let report = SweepReport { plan, seeds, elapsed_s, events, events_per_s, acknowledged, findings };
        Ok(Survey { report, undecided, shrunk_varied: BTreeMap::new() })
    }
}
