//! Adapts a tunable to a latency target while the cluster runs, and compares the result with fixed values.
//!
//! Only one tunable moves at a time, and only some of its values run, so a target that is barely missed may
//! still be reachable.

mod controller;
mod course;
mod text;
mod verdict;

use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_data::scenario::{Phase, PhaseKind, Scenario, StorageConfig, Work};
use consensus_bench_load::interrupt;
use consensus_bench_run::duration::Estimator;
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::{LivePlan, LiveStep, live_real, live_virtual};
use protocol_core::Tunable;
use serde::Serialize;

use self::controller::{Controller, ladder};
use self::course::{Cost, Course, least_saving};
use self::verdict::{Pace, Unreachable, verdict_on};
use super::live_run::{LiveOptions, LiveRun};
use super::space::NO_TUNABLE;
use super::{SpaceError, TargetVerdict, TuneError};
use crate::trial::{LoadKind, SettingValues, Trial, TrialError, simulation_of};

/// The usual number of runs beside the adapted ones: the defaults and two fixed values.
const USUAL_FIXED_RUNS: usize = 3;
/// The most runs with a fixed value.
const MAX_FIXED_RUNS: usize = 4;
/// In real time the controller aims at this share of the target, because the p99 of one value varies between intervals.
const AIM_IN_REAL_TIME: f64 = 0.8;

/// An adapted run, with the runs that it is compared with. An interrupt leaves those out.
#[derive(Debug, Serialize)]
pub(crate) struct Adaptation {
    #[serde(flatten)]
    run: LiveRun,
    /// The verdict on the adapted run if adapting matters, and otherwise on the defaults.
    #[serde(rename = "target_verdict")]
    verdict: TargetVerdict,
    /// The tunables that were tried.
    tried: Vec<&'static str>,
    /// Whether adapting meets the target in more phases than the defaults, comes closer to it, or saves enough of their cost.
    matters: bool,
    cost: Cost,
    #[serde(skip)]
    target_ns: f64,
    /// The number of requests in an interval of the lightest phase.
    #[serde(skip)]
    least_requests: f64,
    adapted: Course,
    defaults: Option<Course>,
    best_fixed: Option<Course>,
    /// The best result of each phase in which no run met the target.
    unreachable: Vec<Unreachable>,
}

impl Adaptation {
    pub(crate) fn verdict(&self) -> TargetVerdict {
        self.verdict
    }
}

/// Returns a job with the load of one run, from which its time and memory are estimated.
pub(crate) fn job_of_adaptation(trial: &Trial, options: &LiveOptions, rates_per_s: &[f64]) -> Job {
    let seconds = options.intervals as f64 * options.interval_s;
    match (rates_per_s, trial.load) {
        ([], LoadKind::Open { rate_per_s }) => trial.job_through(&[rate_per_s], seconds),
        _ => trial.job_through(rates_per_s, seconds),
    }
}

/// Returns the seconds that an adaptation usually takes, if each of its runs is like `job`.
pub(crate) fn adaptation_s(job: &Job, options: &LiveOptions) -> f64 {
    let live = job.protocol.descriptor().tunables.iter().filter(|tunable| tunable.live).count();
    let runs = USUAL_FIXED_RUNS + if options.tunable.is_some() { 1 } else { live };
    runs as f64 * Estimator::default().job_s(job)
}

/// Returns the rates that a scenario goes through: those of its open loops in virtual time, or the mean rate of each phase
/// after the warm-up.
pub(crate) fn rates_of_phases(scenario: &Scenario) -> Vec<f64> {
    let mean_rate = |phase: &Phase| phase.rate_per_s.midpoint(phase.last_rate_per_s());
    let mut rates: Vec<f64> = match &scenario.work {
        Work::Exact(exact) => exact.rates_per_s.clone(),
        _ => scenario.phases.iter().filter(|phase| phase.kind != PhaseKind::WarmUp).map(mean_rate).collect(),
    };
    rates.retain(|rate| *rate > 0.0);
    rates.dedup();
    rates
}

/// Runs the scenario's load at its rate, and adapts a tunable after every interval, to the cheapest value that meets the
/// latency target.
pub fn live(trial: &Trial, options: &LiveOptions) -> Result<LiveRun, TuneError> {
    let runner = Runner::new(trial, options, &[], &|_| ())?;
    let runs = runner.each_adapted()?;
    let defaults = if runs.len() > 1 { runner.defaults(&runs[0].0)? } else { None };
    let (tunable, adapted) = best_of(&runs, |run| runner.gains(run, defaults.as_ref()));
    Ok(runner.describe(tunable, adapted))
}

/// Returns the best of the adapted runs that gain something, or of all if none does. There is at least one run.
fn best_of(runs: &[(Tunable, Course)], gains: impl Fn(&Course) -> bool) -> &(Tunable, Course) {
    let best = runs.iter().min_by(|(_, a), (_, b)| gains(b).cmp(&gains(a)).then(a.ranked(b)));
    best.unwrap_or(&runs[0])
}

/// Adapts each tunable to a load that goes through `rates_per_s`, or else has the trial's rate. `progress` gets
/// a description of each run.
pub(crate) fn adapt(
    trial: &Trial,
    options: &LiveOptions,
    rates_per_s: &[f64],
    progress: &dyn Fn(String),
) -> Result<Adaptation, TuneError> {
    let runner = Runner::new(trial, options, rates_per_s, progress)?;
    let runs = runner.each_adapted()?;
    let defaults = runner.defaults(&runs[0].0)?;
    let (tunable, adapted) = best_of(&runs, |run| runner.gains(run, defaults.as_ref()));
    let defaults = defaults.map(|defaults| defaults.with_value(runner.start(tunable)));
    let matters = runner.gains(adapted, defaults.as_ref());
    let is_worth_more_runs = matters || defaults.as_ref().is_some_and(|defaults| !defaults.meets_target());
    let fixed = if is_worth_more_runs { runner.fixed_runs(tunable, adapted)? } else { Vec::new() };
    let all: Vec<_> = (defaults.iter().map(|run| (None, run)))
        .chain(fixed.iter().map(|run| (Some(tunable.name), run)))
        .chain(runs.iter().map(|(tunable, run)| (Some(tunable.name), run)))
        .collect();
    let is_whole = !interrupt::requested();
    let best_fixed = fixed.iter().chain(&defaults).filter(|_| matters && is_whole).min_by(|a, b| a.ranked(b));
    let phases = (0..adapted.phases.len()).filter(|_| is_whole);
    let pace = Pace { interval_s: options.interval_s, is_virtual: trial.is_virtual() };
    let unreachable: Vec<_> = phases.filter_map(|phase| Unreachable::of(phase, &all, pace)).collect();
    let result = if matters { Some(adapted) } else { defaults.as_ref() };
    Ok(Adaptation {
        run: runner.describe(tunable, adapted),
        verdict: verdict_on(result, &unreachable, pace),
        tried: runs.iter().map(|(tunable, _)| tunable.name).collect(),
        matters,
        cost: runner.cost(),
        target_ns: options.target.below_ns,
        least_requests: runner.rates_per_s.iter().copied().fold(f64::INFINITY, f64::min) * options.interval_s,
        unreachable,
        best_fixed: best_fixed.cloned(),
        adapted: adapted.clone(),
        defaults,
    })
}

impl From<RunError> for TuneError {
    fn from(error: RunError) -> Self {
        TuneError::Trial(error.into())
    }
}

/// The runner of one load. Each run has a fresh cluster.
struct Runner<'a> {
    trial: &'a Trial,
    options: &'a LiveOptions,
    /// The rate of each phase.
    rates_per_s: Vec<f64>,
    progress: &'a dyn Fn(String),
}

impl<'a> Runner<'a> {
    fn new(
        trial: &'a Trial,
        options: &'a LiveOptions,
        rates_per_s: &[f64],
        progress: &'a dyn Fn(String),
    ) -> Result<Self, TuneError> {
        let LoadKind::Open { rate_per_s } = trial.load else {
            let reason = "`--adapt` needs an offered rate: name one with `--rate`".to_string();
            return Err(TrialError::Unsuitable(reason).into());
        };
        trial.check()?;
        trial.check_settings(&SettingValues::new()).map_err(TrialError::Base)?;
        let rates_per_s = if rates_per_s.is_empty() { vec![rate_per_s] } else { rates_per_s.to_vec() };
        Ok(Runner { trial, options, rates_per_s, progress })
    }

    /// Returns the named tunable, or else all that can change while the cluster runs. There is at least one.
    fn candidates(&self) -> Result<Vec<Tunable>, TuneError> {
        let name = self.options.tunable.as_deref();
        let tunables = self.trial.job.protocol.descriptor().tunables;
        let live = || tunables.iter().filter(|tunable| tunable.live);
        let found: Vec<Tunable> =
            live().filter(|tunable| name.is_none_or(|name| tunable.name == name)).copied().collect();
        if !found.is_empty() {
            return Ok(found);
        }
        let known = live().map(|tunable| tunable.name).collect::<Vec<_>>().join(", ");
        let (protocol, name) = (self.trial.job.name.clone(), name.unwrap_or("any").to_string());
        Err(TuneError::Space(if known.is_empty() {
            SpaceError::NotLive { protocol, name, known: NO_TUNABLE.into() }
        } else if tunables.iter().any(|tunable| tunable.name == name) {
            SpaceError::NotLive { protocol, name, known }
        } else {
            SpaceError::Unknown { protocol, name, known }
        }))
    }

    /// Runs the load once for each candidate. An interrupt leaves out the runs that are not whole, except for the first.
    fn each_adapted(&self) -> Result<Vec<(Tunable, Course)>, TuneError> {
        let mut runs = Vec::new();
        for tunable in self.candidates()? {
            let course = self.adapted(&tunable);
            let is_cut = matches!(course, Ok(_) | Err(TuneError::Trial(TrialError::Interrupted)));
            if is_cut && interrupt::requested() && !runs.is_empty() {
                break;
            }
            runs.push((tunable, course?));
        }
        Ok(runs)
    }

    /// Returns whether a run gains something over that of the defaults, which an interrupt may have left out.
    fn gains(&self, run: &Course, defaults: Option<&Course>) -> bool {
        defaults.is_some_and(|defaults| run.gains_over(defaults, least_saving(self.trial.is_virtual())))
    }

    fn defaults(&self, any: &Tunable) -> Result<Option<Course>, TuneError> {
        self.fixed(any, self.start(any))
    }

    /// Runs the load with fixed values around the smallest one at which the adapted run has settled: upwards while they meet the
    /// target, and otherwise with the other settled values and the next smaller ones.
    fn fixed_runs(&self, tunable: &Tunable, adapted: &Course) -> Result<Vec<Course>, TuneError> {
        let ladder = self.ladder(tunable);
        let mut settled: Vec<usize> =
            adapted.phases.iter().map(|phase| ladder.partition_point(|value| *value < phase.value)).collect();
        settled.sort_unstable();
        settled.dedup();
        let Some(&first) = settled.first() else { return Ok(Vec::new()) };
        let mut runs: Vec<Course> = self.fixed(tunable, ladder[first])?.into_iter().collect();
        let goes_up = runs.iter().any(Course::meets_target);
        let rungs: Vec<usize> = if goes_up {
            (first + 1..ladder.len()).collect()
        } else {
            let larger = settled[1..].iter().copied();
            first.checked_sub(1).into_iter().chain(larger).chain((0..first.saturating_sub(1)).rev()).collect()
        };
        for rung in rungs.into_iter().take(MAX_FIXED_RUNS - 1) {
            runs.extend(self.fixed(tunable, ladder[rung])?);
            if runs.last().is_some_and(|run| run.meets_target() != goes_up) {
                break;
            }
        }
        Ok(runs)
    }

    fn adapted(&self, tunable: &Tunable) -> Result<Course, TuneError> {
        (self.progress)(format!("adapting {}", tunable.name));
        let start = self.start(tunable);
        let share = if self.trial.is_virtual() { 1.0 } else { AIM_IN_REAL_TIME };
        let aim_ns = share * self.options.target.below_ns;
        let mut controller = Controller::new(self.ladder(tunable), start, aim_ns, self.cost());
        self.run(tunable, start, move |step| controller.update(step))
    }

    /// Runs the load with one value. Returns `None` if the user interrupts.
    fn fixed(&self, tunable: &Tunable, value: f64) -> Result<Option<Course>, TuneError> {
        (self.progress)(format!("{}={value}", tunable.name));
        let course = self.run(tunable, value, move |_| value);
        match course {
            Err(TuneError::Trial(TrialError::Interrupted)) => Ok(None),
            other => Ok(Some(other?).filter(|_| !interrupt::requested())),
        }
    }

    /// Runs the load with an equal share of the intervals for each phase.
    fn run(
        &self,
        tunable: &Tunable,
        start: f64,
        adapt: impl FnMut(&LiveStep) -> f64 + Send + 'static,
    ) -> Result<Course, TuneError> {
        let Runner { trial, options, rates_per_s: rates, .. } = self;
        let intervals = options.intervals.max(rates.len());
        let rates_per_s = (0..intervals).map(|index| rates[index * rates.len() / intervals]).collect();
        let plan = LivePlan { tunable: tunable.name, start, rates_per_s, interval_s: options.interval_s };
        let record = if trial.is_virtual() {
            live_virtual(&trial.job, &simulation_of(trial, trial.job.scenario.seed)?, &plan, adapt)
        } else {
            live_real(&trial.job, &plan, log_folder().map_err(TrialError::Folder)?.path(), adapt)
        };
        // An interrupt ends the wait for a cluster's first commit with an error.
        if interrupt::requested()
            && !record.as_ref().is_ok_and(|record| !record.steps.is_empty())
            && !matches!(record, Err(RunError::Unsafe(_)))
        {
            return Err(TrialError::Interrupted.into());
        }
        Ok(Course::new(record?, options.target.below_ns, self.cost()))
    }

    fn start(&self, tunable: &Tunable) -> f64 {
        self.trial.in_force(&SettingValues::new(), tunable.name).unwrap_or(tunable.default)
    }

    fn ladder(&self, tunable: &Tunable) -> Vec<f64> {
        ladder(tunable, self.start(tunable), self.options.target.below_ns)
    }

    fn cost(&self) -> Cost {
        if self.trial.job.scenario.storage == StorageConfig::Memory {
            Cost::MessagesPerCommit
        } else {
            Cost::FlushesPerCommit
        }
    }

    fn describe(&self, tunable: &Tunable, course: &Course) -> LiveRun {
        LiveRun::new(
            self.trial,
            tunable.name,
            self.options.target,
            course.steps.iter().map(|step| step.interval).collect(),
        )
    }
}
