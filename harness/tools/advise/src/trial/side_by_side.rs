//! Compares two settings in interleaved blocks, and estimates the change's effect on each metric.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::measured::MedianShift;
use consensus_bench_compare::sides::{BASE, HEAD};
use consensus_bench_data::results::{Better, Effect};
use consensus_bench_run::job::Job;
use consensus_bench_run::place::is_server;
use consensus_bench_run::runner::RunError;
use consensus_bench_stats::Round;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::blocks::{Blocks, metric_median, p99_if_missed};
use super::{P99Target, Sample, SettingValues, Trial, TrialError};

/// The factor by which a metric must get worse to count as a price of the change.
const MIN_PRICE_FACTOR: f64 = 1.05;

/// The number and length of the blocks in a comparison.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TrialLength {
    /// The number of rounds, each with one block of each side. An interval needs at least six. If fewer than six are
    /// undisturbed, up to twice this number are run.
    pub rounds: usize,
    /// Length of a block in real time.
    pub block: Duration,
    /// The seed of the order and of the blocks. Both blocks of a round use the same seed.
    pub seed: u64,
}

impl Default for TrialLength {
    fn default() -> Self {
        TrialLength { rounds: 10, block: Duration::from_millis(600), seed: 1 }
    }
}

impl TrialLength {
    /// Returns the default length for a job. Servers get longer blocks, because they commit less in the same time and
    /// take seconds to start anyway.
    pub fn of(job: &Job) -> Self {
        let usual = TrialLength::default();
        if is_server(&*job.protocol) { TrialLength { block: 4 * usual.block, ..usual } } else { usual }
    }
}

/// The verdict on a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum TrialVerdict {
    /// The interval of the goal's metric shows an improvement. Or the latency target is met only with the change, and
    /// the p99 improved significantly.
    Better,
    /// The interval of the goal's metric shows a regression.
    Worse,
    /// The interval includes no change, or fewer than six rounds were undisturbed.
    Undecided,
    /// The change violated safety, does not run, or misses the latency target.
    Refused {
        /// The reason for the refusal.
        reason: String,
    },
}

/// The result of running the current and the changed settings side by side.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SideBySide {
    /// The verdict on the change.
    #[serde(flatten)]
    pub verdict: TrialVerdict,
    /// The effect on the goal's metric, if both settings committed in at least six rounds.
    pub effect: Option<Effect>,
    /// The effects on all metrics that both sides have, including the goal's.
    pub effects: Vec<Effect>,
    /// The two-sided p-value of the signed-rank test of the goal's metric; 1 if there are no pairs.
    pub p: f64,
    /// Rounds that ran.
    pub rounds: usize,
    /// The number of blocks in which the cluster served no requests, first without the change and then with it.
    pub failed: [usize; 2],
    /// The number of disturbed blocks by cause. Their rounds are left out of all numbers if six others remain.
    pub disturbed: BTreeMap<String, usize>,
    /// The blocks without the change, excluding failed blocks.
    pub base: Vec<Sample>,
    /// The blocks with the change.
    pub changed: Vec<Sample>,
}

impl SideBySide {
    /// Returns a metric's median with the change, or `None` if no block has the metric.
    pub(crate) fn changed_median(&self, metric: &str) -> Option<f64> {
        metric_median(&self.changed, metric)
    }

    /// Returns a metric's median without the change, or `None` if no block has the metric.
    pub(crate) fn base_median(&self, metric: &str) -> Option<f64> {
        metric_median(&self.base, metric)
    }

    /// Returns the p99 response time without the change in nanoseconds, if it misses the latency target.
    pub fn base_misses(&self, target: P99Target) -> Option<f64> {
        p99_if_missed(target, &self.base)
    }

    /// Returns the number of disturbed blocks among those behind the numbers. If there are any, the numbers lead to no
    /// verdict.
    pub(crate) fn disturbed_blocks(&self) -> usize {
        self.base.iter().chain(&self.changed).filter(|block| !block.disturbed.is_empty()).count()
    }

    /// Returns the medians of a metric on both sides.
    pub(crate) fn shift(&self, metric: &str) -> Option<MedianShift> {
        Some(MedianShift {
            metric: metric.into(),
            before: self.base_median(metric)?,
            after: self.changed_median(metric)?,
        })
    }

    /// Returns the metrics other than the goal's that the change makes significantly and noticeably worse.
    pub(crate) fn price(&self) -> Vec<MedianShift> {
        let is_price = |effect: &&Effect| match Sample::METRICS
            .iter()
            .any(|(name, better)| *name == effect.metric && *better == Better::Higher)
        {
            true => effect.upper < 1.0 && effect.ratio <= 1.0 / MIN_PRICE_FACTOR,
            false => effect.lower > 1.0 && effect.ratio >= MIN_PRICE_FACTOR,
        };
        let others = self.effects.iter().filter(|effect| Some(*effect) != self.effect.as_ref());
        others.filter(is_price).filter_map(|effect| self.shift(&effect.metric)).collect()
    }
}

/// Compares changed settings with base settings. The blocks run in the order ABBA or BAAB, chosen by the seed, each on
/// its own cluster. In virtual time a block is exact, and rounds differ only by their seed.
///
/// The change is refused as soon as one of its blocks violates a guarantee, or fails to commit while the base settings
/// do. Base settings that do not commit are not an error: the change is then better if it always commits and the base
/// never does. Only rounds without a disturbed block count towards the verdict.
pub fn side_by_side(
    trial: &Trial,
    base: &SettingValues,
    changed: &SettingValues,
    length: &TrialLength,
) -> Result<SideBySide, TrialError> {
    trial.check()?;
    trial.check_settings(base).map_err(TrialError::Base)?;
    let mut refused = trial.check_settings(changed).err().map(|error| error.to_string());
    let mut blocks = Blocks::default();
    while refused.is_none() && blocks.wants_round(length.rounds) {
        let number = blocks.rounds.len() as u64;
        let round = Round { sides: 2, number, seed: length.seed }.run(|side| {
            match trial.block([base, changed][side], length.block, length.seed.wrapping_add(number)) {
                Ok(sample) => Ok(Some(sample)),
                Err(error @ TrialError::Run(RunError::Unsafe(_))) => Err((side, error)),
                Err(error) if error.is_the_settings_doing() => {
                    blocks.failed[side] += 1;
                    blocks.last_failure[side] = Some(error.to_string());
                    Ok(None)
                }
                Err(error) => Err((side, error)),
            }
        });

        match round {
            Ok(mut samples) => blocks.rounds.push([BASE, HEAD].map(|side| samples[side].take())),
            Err((HEAD, TrialError::Run(RunError::Unsafe(how)))) => {
                return Ok(blocks.judge(trial, Some(format!("SAFETY VIOLATION: {how}"))));
            }
            Err((_, TrialError::Run(RunError::Unsafe(how)))) => return Err(TrialError::UnsafeBase(how)),
            Err((_, error)) => return Err(error),
        }
        if let (Some(how), 0) = (&blocks.last_failure[HEAD], blocks.failed[BASE]) {
            refused = Some(format!("it does not commit: {how}"));
        }
    }
    Ok(blocks.judge(trial, refused))
}
