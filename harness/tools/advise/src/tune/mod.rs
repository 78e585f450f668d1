//! The tuner, which finds settings that meet a goal better than the current ones, and confirms the gain.
//!
//! It searches in the simulator with this machine's costs, as
//! [`by_simulation`](consensus_bench_model::fitted::by_simulation) does for predictions, because a simulated trial is
//! exact and takes milliseconds. It then drops the changes that make no difference, and runs the few best candidates
//! side by side with the current settings, on the scenario's own clock.
//!
//! A change is kept only if its confidence interval shows an effect. Each change is tested by itself, and all of them
//! together on fresh blocks that had no part in choosing them.

mod adapt;
mod conditions;
mod confirm;
mod live_run;
mod search;
mod space;
mod text;
mod verdict;

#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use consensus_bench_data::metric;
use consensus_bench_data::results::Effect;
use consensus_bench_load::load_kind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::trial::{Goal, P99Target, Sample, SettingValues, Trial, TrialError, TrialVerdict, twin};
use consensus_bench_model::calibration::Calibration;

pub use adapt::live;
pub(crate) use adapt::{adapt, adaptation_s, job_of_adaptation, rates_of_phases};
pub use conditions::conditions;
pub(crate) use conditions::this_program;
pub use live_run::{LiveOptions, LiveRun};
pub use search::{Proposal, SearchResults};
pub use space::{Dimension, Space, SpaceError};
pub(crate) use verdict::{JudgedTuning, TargetVerdict, judge};

use confirm::confirm;
use search::{Search, SearchBudget};

/// The share of the time budget that the search may use. The rest is for confirming its results.
const SEARCH_SHARE: f64 = 0.4;
/// The number of blocks per trial in real time. The median is used, and a poor first block ends the trial.
const REAL_TIME_BLOCKS: usize = 3;

/// The clock of the search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum SearchClock {
    /// Virtual time if supported, otherwise real time.
    #[default]
    Simulated,
    /// The scenario's own.
    Own,
}

/// The options of a tuning.
#[derive(Clone, Debug)]
pub struct TuneOptions {
    /// The approximate total time.
    pub budget: Duration,
    /// The maximum number of blocks in the search.
    pub most_blocks: usize,
    /// The names of the tunables to search. If it is empty, all tunables without a hidden trade-off are searched.
    pub tunables: Vec<String>,
    /// The clock of the search.
    pub clock: SearchClock,
    /// Seed of the search and of the order of blocks.
    pub seed: u64,
    /// Length of a block in real time.
    pub block: Duration,
}

impl Default for TuneOptions {
    fn default() -> Self {
        TuneOptions {
            budget: Duration::from_secs(300),
            most_blocks: 80,
            tunables: Vec::new(),
            clock: SearchClock::Simulated,
            seed: 1,
            block: Duration::from_millis(600),
        }
    }
}

/// One trial of the search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SearchTrial {
    /// The settings that were tried, on top of the earlier ones.
    pub settings: SettingValues,
    /// Whether the trial ran in virtual time.
    pub is_virtual: bool,
    /// The number of blocks that the trial ran.
    pub blocks: usize,
    /// The block with the median value of the goal's metric, if the cluster committed.
    pub sample: Option<Sample>,
    /// The reason why there is no sample.
    pub failure: Option<String>,
    /// Whether the trial was stopped early, after a block that was worse than most.
    pub pruned: bool,
}

/// A setting that is worth changing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProposedSetting {
    /// Tunable.
    pub name: String,
    /// The current value.
    pub from: f64,
    /// Value to set.
    pub to: f64,
}

/// Settings that the search found, and the result of running them side by side with the current ones.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finalist {
    /// The changed settings.
    pub changes: Vec<ProposedSetting>,
    /// The search's prediction of the goal's metric, as a multiple of its current value. It is missing if the search
    /// could not predict it or tried other settings.
    #[serde(default)]
    pub expected: Option<f64>,
    /// The verdict of the comparison.
    #[serde(flatten)]
    pub verdict: TrialVerdict,
    /// The effect on the goal's metric, if enough blocks committed.
    pub effect: Option<Effect>,
    /// The other metrics that a confirmed gain makes worse, each as in `p50 20.0 µs → 550 µs`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub price: Vec<String>,
}

/// The results of a tuning.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Tuning {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// Goal.
    pub goal: Goal,
    /// The latency target that also had to be met, if any.
    pub target: Option<String>,
    /// The load, as in `64 clients` or `5000 requests/s`.
    pub load: String,
    /// The cluster's network and size, as in `wan5, 5 replicas`.
    pub place: String,
    /// The earlier settings, which every trial kept unless it changed them.
    pub settings: SettingValues,
    /// A description of the search's clock and costs.
    pub searched_in: String,
    /// The tunables that were searched.
    pub tunables: Vec<String>,
    /// The number of trials from earlier tunings that the search started from.
    pub known: usize,
    /// Trials of the search.
    pub trials: usize,
    /// The number of blocks that the trials ran.
    pub blocks: usize,
    /// The number of trials that were pruned early.
    pub pruned: usize,
    /// The number of trials that did not commit or violated a guarantee.
    pub failed: usize,
    /// Settings that the search changed and that made no difference.
    pub dropped: Vec<String>,
    /// The best few candidates with the results of their first blocks, best first.
    pub finalists: Vec<Finalist>,
    /// The best finalist as measured on fresh blocks, unless the current settings are kept.
    pub best: Option<Finalist>,
    /// The reason why no candidate replaces the current settings, if none does.
    pub stands: Option<String>,
    /// The p99 response time of the current settings in their most recent blocks, in nanoseconds, if it misses the
    /// latency target.
    pub now_p99_ns: Option<f64>,
    /// The disturbances of the side-by-side blocks.
    pub disturbed: Vec<String>,
}

/// An error that prevents tuning.
#[derive(Debug, Error)]
pub enum TuneError {
    /// There is nothing to search.
    #[error(transparent)]
    Space(#[from] SpaceError),
    /// A trial could not run.
    #[error(transparent)]
    Trial(#[from] TrialError),
    /// The sampler returned an error.
    #[error("the sampler failed: {0}")]
    Sampler(#[from] optimizer::Error),
    /// The cluster does not commit with the current settings, so there is no base to compare with.
    #[error("the current settings do not commit: {0}")]
    NothingToCompareWith(String),
}

/// Tunes a protocol for a scenario. `known` holds the trials of earlier tunings under the same conditions as this
/// search. `tried` is called for every trial.
pub fn tune(
    trial: &Trial,
    options: &TuneOptions,
    calibration: Option<&Calibration>,
    known: &[(SettingValues, Sample)],
    mut tried: impl FnMut(&SearchTrial),
) -> Result<Tuning, TuneError> {
    let started = Instant::now();
    let simulated = prepare_search(trial, options, calibration)?;
    let (space, searched) = run_search(trial, simulated.as_ref(), options, known, &mut tried)?;
    let mut tuning = Tuning {
        protocol: trial.job.name.clone(),
        scenario: trial.job.scenario.name.clone(),
        goal: trial.goal,
        target: trial.target.as_ref().map(P99Target::to_string),
        load: load_kind::in_words(trial.load),
        place: trial.place(),
        settings: trial.job.settings.clone(),
        searched_in: describe_clock(trial, simulated.as_ref()),
        tunables: space.dimensions().iter().map(|one| one.tunable.name.to_string()).collect(),
        known: searched.known,
        trials: searched.trials,
        blocks: searched.blocks,
        pruned: searched.pruned,
        failed: searched.failed,
        dropped: searched.dropped.clone(),
        finalists: Vec::new(),
        best: None,
        stands: None,
        now_p99_ns: searched.base.as_ref().and_then(|base| missed_p99_ns(trial, base)),
        disturbed: Vec::new(),
    };
    if searched.finalists.is_empty() {
        tuning.stands = Some(nothing_better_message(simulated.is_some()));
    } else {
        let left = options.budget.saturating_sub(started.elapsed());
        confirm(trial, &space, &searched.finalists, options, left, &mut tuning)?;
    }
    Ok(tuning)
}

/// Returns the longest time of a tuning. The blocks that a verdict needs run even if they exceed the budget.
pub(crate) fn longest_time(trial: &Trial, options: &TuneOptions, lower_rates: &[f64]) -> Duration {
    let block_s = trial.block_s(options.block);
    let confirming_s = confirm::MIN_BLOCKS as f64 * block_s;
    let judged_loads = if trial.target.is_some() { 1 + lower_rates.len() } else { 0 };
    let judging_s = judged_loads as f64 * f64::from(verdict::LONG_BLOCKS) * block_s;
    let budget_s = options.budget.as_secs_f64();
    let seconds = budget_s.max(SEARCH_SHARE * budget_s + confirming_s) + judging_s;
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// Runs only the search stage of [`tune`], so the results are unconfirmed. The returned settings are changes to the
/// current ones.
pub fn search(
    trial: &Trial,
    options: &TuneOptions,
    calibration: Option<&Calibration>,
    known: &[(SettingValues, Sample)],
    mut tried: impl FnMut(&SearchTrial),
) -> Result<SearchResults, TuneError> {
    let simulated = prepare_search(trial, options, calibration)?;
    Ok(run_search(trial, simulated.as_ref(), options, known, &mut tried)?.1)
}

fn prepare_search(
    trial: &Trial,
    options: &TuneOptions,
    calibration: Option<&Calibration>,
) -> Result<Option<Trial>, TuneError> {
    trial.check()?;
    trial.check_settings(&SettingValues::new()).map_err(TrialError::Base)?;
    Ok(simulated(trial, options, calibration))
}

fn run_search(
    trial: &Trial,
    simulated: Option<&Trial>,
    options: &TuneOptions,
    known: &[(SettingValues, Sample)],
    tried: &mut dyn FnMut(&SearchTrial),
) -> Result<(Space, SearchResults), TuneError> {
    let space = Space::of(trial, &options.tunables)?;
    let arena = simulated.unwrap_or(trial);
    let budget = SearchBudget {
        blocks: options.most_blocks,
        until: Instant::now() + options.budget.mul_f64(SEARCH_SHARE),
        per_trial: if arena.is_virtual() { 1 } else { REAL_TIME_BLOCKS },
    };
    let searched = Search::new(arena, trial, &space, options, budget)?.run(known, tried)?;
    Ok((space, searched))
}

/// Returns the virtual-time twin that the search runs instead of the trial. Returns `None` if the scenario's own clock
/// was requested or is virtual already, or if the twin does not run.
pub(crate) fn simulated(
    trial: &Trial,
    options: &TuneOptions,
    calibration: Option<&Calibration>,
) -> Option<Trial> {
    if options.clock == SearchClock::Own {
        return None;
    }
    let twin = twin(trial, calibration)?;
    // One block shows whether the protocol can run and commit in virtual time.
    twin.block(&SettingValues::new(), options.block, options.seed).is_ok().then_some(twin)
}

fn nothing_better_message(simulated: bool) -> String {
    let found = "the search found nothing better than the current settings";
    if simulated {
        format!("{found}, in virtual time; `--search own` searches with the scenario's own clock")
    } else {
        found.into()
    }
}

fn missed_p99_ns(trial: &Trial, now: &Sample) -> Option<f64> {
    let missed = trial.target.is_some_and(|target| !target.holds(now));
    now.metric(metric::RESPONSE_NS_P99.name()).filter(|_| missed)
}

fn describe_clock(trial: &Trial, simulated: Option<&Trial>) -> String {
    match simulated.and_then(|twin| twin.costs.as_ref()) {
        Some(costs) if costs.is_calibrated() => "virtual time, with the costs of this machine".into(),
        Some(_) => {
            "virtual time, with nominal costs (`cargo consensus-bench calibrate` measures this machine's)"
                .into()
        }
        None if trial.is_virtual() => "virtual time, with the scenario's costs".into(),
        None => "real time".into(),
    }
}
