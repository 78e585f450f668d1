//! Decides from its confidence interval whether a measured value meets a threshold.

use consensus_bench_load::ledger::MIN_SUCCESS_FOR_P99;

use crate::metric;
use crate::quantity::in_unit;
use crate::results::{Metric, NumberKind, ScenarioResult};

/// Wall-clock numbers are unreliable if a generator sent less than this share of the offered load.
pub const ACHIEVED_AT_LEAST: f64 = 0.995;
/// Wall-clock numbers are unreliable if threads waited for a core for more than this share of the time.
pub const RUN_DELAY_AT_MOST: f64 = 0.02;

/// Describes a run delay, given as a multiple of the elapsed time. It is no share of that time, because several threads
/// can wait at once.
pub fn describe_run_delay(ratio: f64) -> String {
    format!("threads waited for a core, together {} per second", in_unit(ratio * 1e9, "ns"))
}

/// Returns the reason why a run delay disturbs a measurement, or `None` if it is within the limit.
pub fn run_delay_warning(ratio: f64) -> Option<String> {
    let limit_ms = RUN_DELAY_AT_MOST * 1e3;
    (ratio > RUN_DELAY_AT_MOST).then(|| format!("{} (limit {limit_ms} ms)", describe_run_delay(ratio)))
}

/// The outcome of checking a threshold, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ThresholdOutcome {
    /// The whole interval meets the threshold.
    Yes,
    /// The interval contains the threshold, or the measurement was disturbed.
    Unknown,
    /// The whole interval violates the threshold.
    No,
}

/// Returns whether a result's metric is within `[least, most]`, in the metric's unit. A value without an interval is
/// treated as a point. A bound is treated as an interval that is open on its other side.
pub fn kept(row: &ScenarioResult, metric: &Metric, least: f64, most: f64) -> ThresholdOutcome {
    let number = row.number_of(metric);
    // A throughput that is limited by the offered rate is judged as measured, because the scenario asks for no more.
    // Samples that are too few to estimate a percentile still show on which side of a limit it lies.
    let is_offered = number.kind == NumberKind::AtLeast && metric.key == metric::THROUGHPUT_PER_S;
    let has_time_outs = number.success.is_some_and(|success| success < MIN_SUCCESS_FOR_P99);
    let (lower, upper) = match is_offered || number.kind == NumberKind::Absent {
        true if has_time_outs => (metric.lower.unwrap_or(metric.value), f64::INFINITY),
        true => (metric.lower.unwrap_or(metric.value), metric.upper.unwrap_or(metric.value)),
        false => number.ends(),
    };
    if number.is_disturbed {
        ThresholdOutcome::Unknown
    } else if upper <= most && lower >= least {
        ThresholdOutcome::Yes
    } else if lower > most || upper < least {
        ThresholdOutcome::No
    } else {
        ThresholdOutcome::Unknown
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::files;

    #[test]
    fn overlapping_interval_or_disturbed_run_is_inconclusive() {
        let mut result = files::sample_run().results.remove(0);
        result.disturbed.clear();
        let like = result.metric(metric::CPU_NS_PER_COMMIT).unwrap();
        let metric = |lower, value, upper| Metric { lower, value, upper, ..like.clone() };
        let whole = metric(Some(9.0), 10.0, Some(11.0));
        let of = |least, most| kept(&result, &whole, least, most);
        assert_eq!(
            [of(0.0, 11.0), of(0.0, 10.5), of(0.0, 8.9)],
            [ThresholdOutcome::Yes, ThresholdOutcome::Unknown, ThresholdOutcome::No]
        );
        assert_eq!(
            [of(9.0, 20.0), of(9.5, 20.0), of(12.0, 20.0)],
            [ThresholdOutcome::Yes, ThresholdOutcome::Unknown, ThresholdOutcome::No]
        );
        assert_eq!(kept(&result, &metric(None, 10.0, None), 0.0, 9.9), ThresholdOutcome::No);
        let disturbed = ScenarioResult { disturbed: vec!["noise".into()], ..result.clone() };
        let time = result.metric(metric::RESPONSE_NS_P50).unwrap();
        assert_eq!(kept(&disturbed, time, 0.0, 8.9), ThresholdOutcome::Unknown);
    }

    #[test]
    fn waits_of_several_threads_are_no_share_of_the_time() {
        let warning = "threads waited for a core, together 1.33 s per second (limit 20 ms)";
        assert_eq!(run_delay_warning(1.326).as_deref(), Some(warning));
        assert_eq!(run_delay_warning(RUN_DELAY_AT_MOST), None);
    }
}
