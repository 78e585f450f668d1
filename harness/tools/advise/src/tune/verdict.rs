//! The verdict on a latency target. Only a target that was seen to hold is a success.
//!
//! The blocks of a search are too short for a backlog to build up, and may have run in a simulated twin. The settings
//! that a tuning ends with are therefore judged by a long block at each rate, on the scenario's own clock.

use std::time::Duration;

use consensus_bench_data::scenario::Work;
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::MIN_SUCCESS_FOR_P99;
use consensus_bench_process::exit::{EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_USAGE};
use consensus_bench_run::runner::RunError;
use consensus_bench_table::quantity::{count, in_unit, share};
use serde::Serialize;

use super::{TuneError, TuneOptions, Tuning};
use crate::trial::{LoadKind, P99Target, Sample, SettingValues, Trial, TrialError};

/// The fewest requests that have a 99th percentile.
pub(super) const MIN_JUDGED_REQUESTS: f64 = 100.0;
/// The length of the long block in real time, in usual blocks.
pub(super) const LONG_BLOCKS: u32 = 8;
/// The length of a long block of an open loop in virtual time, and the most requests that it gets for that.
const LONG_VIRTUAL_S: f64 = 15.0;
const MAX_VIRTUAL_REQUESTS: f64 = 500_000.0;
/// The number of long blocks after which one that misses the target is no longer repeated for being disturbed.
const MAX_ATTEMPTS: u64 = 3;
/// Gives the long block arrivals that had no part in the choice of the settings.
const SEED_OFFSET: u64 = 2_000;
/// The share of the offered rate by which commits may fall short, beside the chance of arrivals.
const SHORTFALL_SHARE: f64 = 0.01;
/// The least overload, as a share of the rate, that a steady rise of response times shows in virtual time. In real time
/// a machine's capacity varies by more than [`SHORTFALL_SHARE`].
const LEAST_OVERLOAD_SHARE: f64 = 0.001;
/// The ratio of p99 to the median below which no backlog grows. One that grows evenly gives a ratio of 2.
const EVEN_RESPONSES: f64 = 1.5;

/// The verdict on a latency target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TargetVerdict {
    /// The result meets the target.
    Met,
    /// The result misses the target.
    Missed,
    /// The cluster falls behind its load, or no run of an adaptation meets the target.
    Unreachable,
    /// Too little was measured to tell.
    NotJudged,
}

impl TargetVerdict {
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            TargetVerdict::Met => EXIT_OK,
            TargetVerdict::Missed => EXIT_REGRESSION,
            TargetVerdict::Unreachable => EXIT_USAGE,
            TargetVerdict::NotJudged => EXIT_INCONCLUSIVE,
        }
    }
}

/// A tuning with the verdict on its target.
#[derive(Debug, Serialize)]
pub(crate) struct JudgedTuning {
    #[serde(flatten)]
    pub(crate) tuning: Tuning,
    /// The verdict, if there is a target.
    pub(crate) target_verdict: Option<TargetVerdict>,
    /// The reason why the target is not met, if it is not.
    pub(super) unmet: Option<String>,
}

/// Returns whether commits stayed below the offered rate for `seconds`, by more than three standard deviations of
/// Poisson arrivals explain.
pub(super) fn falls_behind(offered_per_s: f64, commits_per_s: f64, seconds: f64) -> bool {
    let chance = 3.0 / (offered_per_s * seconds).sqrt();
    commits_per_s < (1.0 - SHORTFALL_SHARE - chance) * offered_per_s
}

/// Returns the commits per second of a cluster whose response times rose by `rise_ns` in `seconds`.
pub(super) fn rate_under_backlog(offered_per_s: f64, rise_ns: f64, seconds: f64) -> f64 {
    offered_per_s / (1.0 + rise_ns / 1e9 / seconds)
}

/// Returns whether a rate that explains a steady rise of response times in virtual time is too low for the offered one.
pub(super) fn is_slight_overload(offered_per_s: f64, commits_per_s: f64) -> bool {
    commits_per_s < (1.0 - LEAST_OVERLOAD_SHARE) * offered_per_s
}

/// Describes a cluster that falls behind its load.
pub(super) fn overload_words(commits_per_s: f64) -> String {
    if commits_per_s == 0.0 {
        return "no request is answered within the time-out, which a longer `timeout_ms` may change".into();
    }
    format!("the cluster is overloaded, and commits only {}/s while a backlog grows", count(commits_per_s))
}

/// Judges the settings that a tuning ends with, under the trial's load and at `lower_rates`. A linger, for example, costs
/// most where batches don't fill. Unless they meet the target under every load, the tuning proposes nothing.
pub(crate) fn judge(
    trial: &Trial,
    lower_rates: &[f64],
    options: &TuneOptions,
    mut tuning: Tuning,
) -> Result<JudgedTuning, TuneError> {
    let Some(target) = trial.target else {
        if tuning.best.is_none() {
            require_answers(trial, options)?;
        }
        return Ok(JudgedTuning { tuning, target_verdict: None, unmet: None });
    };
    let changes = tuning.best.iter().flat_map(|best| &best.changes);
    let settings: SettingValues = changes.map(|change| (change.name.clone(), change.to)).collect();
    let (mut verdict, mut reason, p99_ns) =
        LongBlock::of(trial, options.block).run(&settings, target, options.seed)?;
    if tuning.finalists.is_empty() && p99_ns.is_some() {
        tuning.now_p99_ns = p99_ns.filter(|&p99| p99 >= target.below_ns);
    }
    for &rate_per_s in lower_rates {
        if verdict != TargetVerdict::Met {
            break;
        }
        let lighter = Trial { load: LoadKind::Open { rate_per_s }, ..trial.clone() };
        let (found, why, _) = LongBlock::of(&lighter, options.block).run(&settings, target, options.seed)?;
        let whose = if settings.is_empty() { "" } else { " with the best candidate" };
        verdict = found;
        reason = format!("at {rate_per_s} requests/s{whose}, {why}");
    }
    if verdict == TargetVerdict::Met && tuning.best.is_none() && tuning.now_p99_ns.is_some() {
        (verdict, reason) = (TargetVerdict::Missed, "the current settings meet it only at times".into());
    }
    let mut unmet = None;
    if verdict != TargetVerdict::Met {
        tuning.best = None;
        unmet = Some([reason].into_iter().chain(tuning.stands.clone()).collect::<Vec<_>>().join("; "));
    }
    Ok(JudgedTuning { tuning, target_verdict: Some(verdict), unmet })
}

/// Fails if most requests time out with the current settings. All candidates then have the time-out as their response
/// time, and none looks better.
fn require_answers(trial: &Trial, options: &TuneOptions) -> Result<(), TuneError> {
    let sample = trial.block(&SettingValues::new(), options.block, options.seed)?;
    if sample.success < 0.5 && sample.disturbed.is_empty() && !interrupt::requested() {
        return Err(TuneError::NothingToCompareWith(format!(
            "{} of the requests were answered within the time-out; raise the scenario's `timeout_ms`, or lower its load",
            share(sample.success)
        )));
    }
    Ok(())
}

/// A block that is long enough to show a backlog.
struct LongBlock {
    trial: Trial,
    /// The length on the trial's own clock. A closed loop in virtual time has none.
    seconds: f64,
}

impl LongBlock {
    fn of(trial: &Trial, usual: Duration) -> LongBlock {
        let mut trial = trial.clone();
        let mut seconds = (usual * LONG_BLOCKS).as_secs_f64();
        if let (Work::Exact(exact), LoadKind::Open { rate_per_s }) =
            (&mut trial.job.scenario.work, trial.load)
        {
            exact.commits = exact.commits.max((rate_per_s * LONG_VIRTUAL_S).min(MAX_VIRTUAL_REQUESTS) as u64);
            seconds = exact.commits as f64 / rate_per_s;
        }
        LongBlock { trial, seconds }
    }

    /// Returns the verdict with its reason, and the p99 if the cluster committed.
    fn run(
        &self,
        settings: &SettingValues,
        target: P99Target,
        seed: u64,
    ) -> Result<(TargetVerdict, String, Option<f64>), TrialError> {
        let sample = match self.measure(settings, target, seed) {
            Ok(sample) => sample,
            Err(error @ TrialError::Run(RunError::Unsafe(_))) => return Err(error),
            Err(error) if error.is_the_settings_doing() => {
                return Ok((TargetVerdict::NotJudged, error.to_string(), None));
            }
            Err(error) => return Err(error),
        };
        let (mut verdict, mut reason) = self.judge(&sample, target);
        if verdict == TargetVerdict::Met && self.is_slightly_overloaded(settings, &sample, seed)? {
            verdict = TargetVerdict::Unreachable;
            reason = format!("{}: lower the rate", overload_words(sample.throughput_per_s));
        }
        Ok((verdict, reason, Some(sample.response_ns_p99)))
    }

    /// Returns whether the median of a block in virtual time exceeds even the p99 of its first quarter.
    fn is_slightly_overloaded(
        &self,
        settings: &SettingValues,
        whole: &Sample,
        seed: u64,
    ) -> Result<bool, TrialError> {
        let mut trial = self.trial.clone();
        let (Work::Exact(exact), LoadKind::Open { rate_per_s }) = (&mut trial.job.scenario.work, trial.load)
        else {
            return Ok(false);
        };
        exact.commits = exact.commits.div_ceil(4);
        let quarter = trial.block(settings, Duration::ZERO, seed.wrapping_add(SEED_OFFSET + 1))?;
        // The two medians are those of the requests after an eighth and after half of the block.
        let rise_ns = whole.response_ns_p50 - quarter.response_ns_p50;
        let per_s = rate_under_backlog(rate_per_s, rise_ns, 3.0 / 8.0 * self.seconds);
        Ok(whole.response_ns_p50 > quarter.response_ns_p99 && is_slight_overload(rate_per_s, per_s))
    }

    fn measure(&self, settings: &SettingValues, target: P99Target, seed: u64) -> Result<Sample, TrialError> {
        let length = Duration::try_from_secs_f64(self.seconds).unwrap_or_default();
        let mut attempt = 1;
        loop {
            let sample = self.trial.block(settings, length, seed.wrapping_add(SEED_OFFSET + attempt))?;
            if target.holds(&sample) || sample.disturbed.is_empty() || attempt == MAX_ATTEMPTS {
                return Ok(sample);
            }
            attempt += 1;
        }
    }

    /// Returns the verdict with its reason.
    fn judge(&self, sample: &Sample, target: P99Target) -> (TargetVerdict, String) {
        // With too few answers, the p99 is the time-out and only a bound.
        let lacks_answers = sample.success < MIN_SUCCESS_FOR_P99 && sample.response_ns_p99.is_finite();
        let measured = if lacks_answers {
            format!("only {} of the requests were answered within the time-out", share(sample.success))
        } else {
            format!("p99 is {} under a lasting load", in_unit(sample.response_ns_p99, "ns"))
        };

        if self.is_overloaded(sample) {
            let remedy = if sample.throughput_per_s > 0.0 { ": lower the rate" } else { "" };
            (TargetVerdict::Unreachable, format!("{}{remedy}", overload_words(sample.throughput_per_s)))
        } else if sample.response_ns_p99 >= target.below_ns {
            match sample.disturbed.first() {
                Some(why) => (TargetVerdict::NotJudged, format!("{measured}, but it was disturbed: {why}")),
                None => (TargetVerdict::Missed, measured),
            }
        } else if lacks_answers {
            (TargetVerdict::Missed, measured)
        } else if !target.holds(sample) || self.requests(sample) < MIN_JUDGED_REQUESTS {
            let more =
                if self.trial.is_virtual() { "the scenario's `commits`" } else { "`--block-duration`" };
            let reason = format!("fewer than {MIN_JUDGED_REQUESTS} requests have no p99: raise {more}");
            (TargetVerdict::NotJudged, reason)
        } else {
            (TargetVerdict::Met, measured)
        }
    }

    fn is_overloaded(&self, sample: &Sample) -> bool {
        let LoadKind::Open { rate_per_s } = self.trial.load else { return false };
        // Requests that are on a slow link at the end are no backlog.
        let on_their_way = (sample.response_ns_p50 / 1e9 / self.seconds).min(0.5);
        let is_even =
            sample.response_ns_p99 < EVEN_RESPONSES * sample.response_ns_p50 && sample.success >= 1.0;
        let seen_share = if is_even { 1.0 - on_their_way } else { 1.0 };
        falls_behind(rate_per_s, sample.throughput_per_s / seen_share, self.seconds)
    }

    fn requests(&self, sample: &Sample) -> f64 {
        match &self.trial.job.scenario.work {
            Work::Exact(exact) => exact.commits as f64,
            _ => sample.throughput_per_s * self.seconds,
        }
    }
}
