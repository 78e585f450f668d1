//! Headline values: the version of a metric that main tables show and that judgements and rankings use.

use super::declared::Kind;
use super::key::{Part, Variant};
use super::{Metric, PhaseResult};
use crate::metric;
use crate::results::ScenarioResult;

/// The name suffix of a latency that excludes the requests in flight during a stall of the machine.
pub(crate) const OUTSIDE_STALLS: &str = "_outside_stalls";

/// The maximum share of requests that a latency may exclude. On a busy machine almost every slow request overlaps a
/// stall. If most requests were excluded, only the fastest would remain, and they would not represent the system.
const MAX_EXCLUDED_SHARE: f64 = 0.5;

/// Returns whether a latency may exclude this share of the requests.
pub fn may_leave_out(share: f64) -> bool {
    share <= MAX_EXCLUDED_SHARE
}

/// Chooses the headline value of a response time: `outside` (without stalled requests) if it exists and the share
/// `left_out` may be excluded, and otherwise `all`.
pub fn outside_or_all<T>(outside: Option<T>, all: Option<T>, left_out: Option<f64>) -> Option<T> {
    outside.filter(|_| left_out.is_none_or(may_leave_out)).or(all)
}

/// Rewords a protocol's guarantee or its definition of a commit for display. Comparisons of results use the stored
/// text.
pub fn guarantee_in_words(promise: &str) -> String {
    promise
        .replace("though replicas crash", "tolerating crashes")
        .replace("though replicas lie", "tolerating Byzantine replicas")
        .replace("that lives and lived when it was sent", "that has been up since it was sent")
}

/// Returns the metric with this name.
pub(super) fn named(metrics: &[Metric], name: impl AsRef<str>) -> Option<&Metric> {
    metrics.iter().find(|metric| metric.key.name() == name.as_ref())
}

/// Returns the share of requests that the latencies outside stalls exclude, or `None` if they exclude none.
pub fn left_out(metrics: &[Metric]) -> Option<f64> {
    let share = named(metrics, metric::STALLED_SHARE)?.value;
    let outside = metrics.iter().find(|metric| metric.key.variant() == Variant::OutsideStalls)?;
    let all = named(metrics, outside.key.shown())?;
    Some(share).filter(|_| outside.n < all.n)
}

fn headline<'a>(metrics: &'a [Metric], name: &str) -> Option<&'a Metric> {
    let all = named(metrics, name)?;
    let response =
        Some(&all.key).filter(|key| key.quantity().kind == Kind::Response && key.variant() == Variant::Plain);
    let outside = response.and_then(|key| named(metrics, key.with(Variant::OutsideStalls)));
    let left_out = named(metrics, metric::STALLED_SHARE).map(|share| share.value);
    outside_or_all(outside, Some(all), left_out)
}

impl ScenarioResult {
    /// Returns the metric as headline tables, latency targets and rankings use it. For a response time this is the
    /// value outside the machine's stalls, if available, because the protocol does not cause those stalls.
    pub fn headline(&self, name: impl AsRef<str>) -> Option<&Metric> {
        headline(&self.metrics, name.as_ref())
    }

    /// Returns the share of requests that [`headline`](ScenarioResult::headline) excludes from response times, or
    /// `None` if it excludes none.
    pub fn left_out_share(&self) -> Option<f64> {
        left_out(&self.metrics).filter(|share| may_leave_out(*share))
    }

    /// Returns the share of periods in which this process exhausted its CPU quota, which made requests wait, or `None`
    /// if that never happened.
    pub fn throttled_share(&self) -> Option<f64> {
        Some(self.metric(metric::THROTTLED_SHARE)?.value).filter(|share| *share > 0.0)
    }

    /// Returns all metrics except those measured with a doubled knob, those of single points of the curve, and
    /// latencies that exclude too many requests (which earlier versions wrote).
    pub fn sound_metrics(&self) -> impl Iterator<Item = &Metric> {
        let too_many = left_out(&self.metrics).is_some_and(|share| !may_leave_out(share));
        self.metrics.iter().filter(move |metric| {
            let key = &metric.key;
            key.doubled().is_none()
                && !matches!(key.part(), Part::Rung(_))
                && !(too_many && key.variant() == Variant::OutsideStalls)
        })
    }
}

impl PhaseResult {
    /// See [`ScenarioResult::headline`].
    pub fn headline(&self, name: impl AsRef<str>) -> Option<&Metric> {
        headline(&self.metrics, name.as_ref())
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::files;

    /// Returns a result with a latency outside stalls that excludes the share `left_out` of the requests.
    fn result(left_out: f64) -> (ScenarioResult, Metric, Metric) {
        let mut result = files::sample_run().results.remove(0);
        let all = result.metric(metric::RESPONSE_NS_P99).unwrap().clone();
        assert_eq!(result.headline(metric::RESPONSE_NS_P99), Some(&all));
        assert_eq!(result.left_out_share(), None);
        let key = all.key.with(Variant::OutsideStalls);
        let n = all.n - 1;
        let outside = Metric { key, value: 7.0, n, ..all.clone() };
        let share = Metric { key: metric::STALLED_SHARE.clone(), value: left_out, ..all.clone() };
        result.metrics.extend([outside.clone(), share]);
        (result, all, outside)
    }

    #[test]
    fn headline_prefers_the_latency_outside_stalls() {
        let (result, _, outside) = result(0.25);
        assert_eq!(result.headline(metric::RESPONSE_NS_P99), Some(&outside));
        assert_eq!(result.headline(metric::RESPONSE_NS_P50).unwrap().key.name(), "response_ns_p50");
        assert_eq!(result.headline(metric::THROUGHPUT_PER_S).unwrap().key.name(), "throughput_per_s");
        assert_eq!(result.left_out_share(), Some(0.25));
        assert_eq!(result.sound_metrics().count(), result.metrics.len());
    }

    #[test]
    fn headline_ignores_a_latency_that_excludes_most_requests() {
        let (result, all, outside) = result(0.998);
        assert_eq!(result.headline(metric::RESPONSE_NS_P99), Some(&all));
        assert_eq!(result.left_out_share(), None);
        assert!(result.sound_metrics().all(|metric| *metric != outside));
        assert_eq!(result.sound_metrics().count(), result.metrics.len() - 1);
    }
}
