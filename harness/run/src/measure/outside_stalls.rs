//! Computes response times without machine stalls, the share of requests that were excluded, and whether the remaining
//! numbers are reliable.
//!
//! A request is excluded only if stalls may account for more than half of its response time, so one that is
//! slow for its own reasons stays. Stalls can therefore still make up half of an included time, and tails of
//! milliseconds are overestimated on a busy machine.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::{Metric, left_out, may_leave_out};
use consensus_bench_load::generator::OutsideStalls;
use consensus_bench_load::machine::quota::Periods;
use consensus_bench_load::quantity;
use consensus_bench_load::recorder::PackedHistogram;
use hdrhistogram::Histogram;

use super::{ACHIEVED_AT_LEAST, quantile_of_blocks, ratio_of_blocks};

/// The minimum number of remaining requests. Fewer give no 99th percentile, so then nothing is excluded.
const MIN_REMAINING_REQUESTS: u64 = 100;
/// A run is disturbed if stalls delayed more than this share of its requests, even if they can be excluded.
const MAX_STALLED_SHARE: f64 = 0.3;
/// A generator is overloaded if its median lateness exceeds this multiple of a sleeping thread's wake-up delay.
const MAX_LATENESS_FACTOR: f64 = 10.0;

/// Returns a phase's metrics outside machine stalls.
///
/// `all` holds the metrics of all requests, `delays` the control threads' wake-up delays, and `periods` the CPU quota's
/// periods. If the quota throttled the process, nothing is excluded: stalls cannot be told from throttling, and a
/// system with this quota always has these waits.
pub(crate) fn metrics_outside_stalls(
    all: &[Metric],
    windows: &[&OutsideStalls],
    delays: &Histogram<u64>,
    periods: Periods,
    seed: u64,
) -> Vec<Metric> {
    let shares: Vec<(f64, f64)> = windows
        .iter()
        .map(|window| (window.left_out as f64, (window.left_out + window.response.len()) as f64))
        .collect();
    let stalled = ratio_of_blocks(metric::STALLED_SHARE, &shares, seed);
    let responses: Vec<&PackedHistogram> = windows.iter().map(|window| &window.response).collect();
    let remaining: u64 = responses.iter().map(|response| response.len()).sum();
    let throttled = periods.throttled_share();
    let leaves_out =
        throttled.is_none() && may_leave_out(stalled.value) && remaining >= MIN_REMAINING_REQUESTS;
    let percentile = |(of_all, quantile): (&Key, f64)| {
        let key = of_all.with(Variant::OutsideStalls);
        match leaves_out {
            true => Some(quantile_of_blocks(&key, quantile, &responses, seed)),
            false => all.iter().find(|metric| metric.key == of_all).map(|all| Metric { key, ..all.clone() }),
        }
    };
    let mut metrics: Vec<Metric> = metric::RESPONSE_PERCENTILES.into_iter().filter_map(percentile).collect();
    metrics.push(match throttled {
        Some(share) => Metric::measured(metric::THROTTLED_SHARE, share, None, periods.all),
        None => stalled,
    });
    let usual = delays.value_at_quantile(0.5) as f64;
    metrics.push(Metric::measured(metric::WAKE_UP_DELAY_NS_P50, usual, None, delays.len()));
    metrics.retain(|metric| metric.value.is_finite());
    metrics
}

/// Returns the reasons why a phase's numbers are unreliable even though its stalls are known.
pub(crate) fn disturbances_outside_stalls(lateness: &Histogram<u64>, metrics: &[Metric]) -> Vec<String> {
    let found = |key: &Key| metrics.iter().find(|metric| metric.key == key);
    let value = |key: &Key| found(key).map(|metric| metric.value);
    let mut reasons = Vec::new();
    let stalled = found(metric::STALLED_SHARE).filter(|stalled| stalled.value > 0.0);
    if let Some(stalled) = stalled.filter(|_| left_out(metrics).is_none()) {
        let share = quantity::share(stalled.value);
        let all = stalled.n;
        let why = if may_leave_out(stalled.value) { "too few to exclude any" } else { "too many to exclude" };
        reasons.push(format!(
            "machine stalls delayed {share} of the {all} requests, {why}: the protocol is at least as fast as shown"
        ));
    }
    if let Some(share) = left_out(metrics).filter(|&share| share > MAX_STALLED_SHARE) {
        reasons.push(format!("machine stalls delayed {} of the requests", quantity::share(share)));
    }
    // The generator shares its quota with the system under test.
    let because =
        if found(metric::THROTTLED_SHARE).is_some() { ": the CPU quota throttled the generator" } else { "" };
    if let Some(achieved) =
        value(metric::ACHIEVED_OVER_OFFERED).filter(|&achieved| achieved < ACHIEVED_AT_LEAST)
    {
        reasons.push(format!("the generator reached {:.1} % of the offered load{because}", achieved * 100.0));
    }
    let late = lateness.value_at_quantile(0.5) as f64;
    if let Some(usual) =
        value(metric::WAKE_UP_DELAY_NS_P50).filter(|&usual| late > MAX_LATENESS_FACTOR * usual)
    {
        reasons.push(format!(
            "half of the requests were sent more than {:.0} µs late, compared with the usual {:.0} µs{because}",
            late / 1e3,
            usual / 1e3
        ));
    }
    reasons
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: f64 = 1e6;
    const UNTHROTTLED: Periods = Periods { all: 30, throttled: 0 };

    /// Returns a histogram of `count` times near `around_ms`.
    fn times(count: u64, around_ms: f64) -> Histogram<u64> {
        let mut times = Histogram::new_with_bounds(1, 10_000_000_000, 3).unwrap();
        (0..count).for_each(|nth| times.record((around_ms * MS) as u64 + nth * 1_000).unwrap());
        times
    }

    fn window(response: Histogram<u64>, left_out: u64) -> OutsideStalls {
        OutsideStalls { response: PackedHistogram::of(&response), left_out }
    }

    /// Evaluates a phase with `remaining` requests of 6 ms and `left_out` stalled requests of 317 ms. Returns the
    /// reported median, the metrics and the disturbances.
    fn phase(remaining: u64, left_out: u64, periods: Periods) -> (f64, Vec<Metric>, Vec<String>) {
        let mut all = times(remaining, 6.0);
        all.add(times(left_out, 317.0)).unwrap();
        let mut metrics = [(metric::RESPONSE_NS_P50, 0.5), (metric::RESPONSE_NS_P99, 0.99)]
            .map(|(key, quantile)| quantile_of_blocks(key, quantile, &[&PackedHistogram::of(&all)], 1))
            .to_vec();
        let delays = times(1_000, 0.06);
        let windows = [&window(times(remaining, 6.0), left_out)];
        let outside = metrics_outside_stalls(&metrics, &windows, &delays, periods, 1);
        metrics.extend(outside);
        let reasons = disturbances_outside_stalls(&times(10, 0.1), &metrics);
        let median =
            metrics.iter().find(|metric| metric.key.name() == "response_ns_p50_outside_stalls").unwrap();
        (median.value / MS, metrics, reasons)
    }

    #[test]
    fn requests_during_stalls_are_left_out_while_most_remain() {
        let (median, metrics, reasons) = phase(1_000, 400, UNTHROTTLED);
        assert!((6.0..8.0).contains(&median), "{median}");
        assert!(left_out(&metrics).is_some_and(|share| (share - 0.4 / 1.4).abs() < 1e-9));
        assert_eq!(reasons, [""; 0]);
    }

    #[test]
    fn a_run_is_disturbed_if_a_third_of_its_requests_are_left_out() {
        let (median, _, reasons) = phase(1_000, 600, UNTHROTTLED);
        assert!(median < 8.0, "{median}");
        assert_eq!(reasons, ["machine stalls delayed 37.50 % of the requests"]);
    }

    #[test]
    fn every_statistic_of_the_response_times_leaves_out_the_same_requests() {
        let metrics = crate::measure::latency_metrics_outside_stalls(&[&window(times(1_000, 6.0), 400)], 1);
        let value = |key: &Key| {
            metrics.iter().find(|metric| metric.key == key.with(Variant::OutsideStalls)).unwrap().value / MS
        };
        for (key, expected) in
            [(metric::RESPONSE_NS_MEAN, 6.5), (metric::RESPONSE_NS_SD, 0.289), (metric::RESPONSE_NS_P90, 6.9)]
        {
            assert!((value(key) - expected).abs() < 0.01, "{key}: {}", value(key));
        }
    }

    #[test]
    fn nothing_is_excluded_if_too_few_requests_would_remain() {
        for (remaining, others, reason) in [
            (
                3,
                1_451,
                "99.79 % of the 1454 requests, too many to exclude: the protocol is at least as fast as shown",
            ),
            (
                60,
                50,
                "45.45 % of the 110 requests, too few to exclude any: the protocol is at least as fast as shown",
            ),
        ] {
            let (median, metrics, reasons) = phase(remaining, others, UNTHROTTLED);
            let of_all = metrics.iter().find(|metric| metric.key.name() == "response_ns_p50").unwrap();
            assert_eq!((median * MS, left_out(&metrics)), (of_all.value, None));
            assert_eq!(reasons, [format!("machine stalls delayed {reason}")]);
        }
    }

    #[test]
    fn quota_throttling_is_not_excluded_as_a_stall() {
        let (_, metrics, reasons) = phase(1_000, 400, Periods { all: 30, throttled: 12 });
        let value =
            |name: &str| metrics.iter().find(|metric| metric.key.name() == name).map(|metric| metric.value);
        assert_eq!(value("response_ns_p99_outside_stalls"), value("response_ns_p99"));
        assert!(value("response_ns_p99").is_some_and(|p99| p99 > 300.0 * MS));
        assert_eq!((value("throttled_share"), value("stalled_share")), (Some(0.4), None));
        assert_eq!(reasons, [""; 0]);
    }
}
