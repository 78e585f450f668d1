//! The value that stands for a metric where results are shown first, judged or ranked.

use super::declared::Kind;
use super::key::{Key, Part, Variant};
use super::{Metric, PhaseResult, ScenarioResult};

/// What the name of a latency ends in that leaves out requests which were under way while the machine itself stood
/// still.
pub const OUTSIDE_STALLS: &str = "_outside_stalls";
/// Share of the requests that were.
pub const STALLED_SHARE: &str = "stalled_share";
/// Share of a CPU quota's periods in which it was used up.
pub const THROTTLED_SHARE: &str = "throttled_share";

/// No more than this share of the requests is left out. Hardly a slow request escapes every stall of a busy machine,
/// so what remains when most are left out are the fastest ones, and not the system.
const LEFT_OUT_AT_MOST: f64 = 0.5;

/// Whether a latency may leave out this share of the requests.
pub fn may_leave_out(share: f64) -> bool {
    share <= LEFT_OUT_AT_MOST
}

/// Of two values of a response time the one that stands for it: without the share of the requests that the machine held
/// up, where that may be left out, and else of all requests.
pub fn outside_or_all<T>(outside: Option<T>, all: Option<T>, left_out: Option<f64>) -> Option<T> {
    outside.filter(|_| left_out.is_none_or(may_leave_out)).or(all)
}

/// What a metric is called where it is shown as [`outside_or_all`] has it: `response_ns_p99` for both values.
pub fn shown_as(name: &str) -> &str {
    Key::shown_name(name)
}

/// What a protocol guarantees or calls a commit, as it is shown. Results are compared by what they have stored.
pub fn guarantee_in_words(promise: &str) -> String {
    promise
        .replace("though replicas crash", "tolerating crashes")
        .replace("though replicas lie", "tolerating Byzantine replicas")
        .replace("that lives and lived when it was sent", "that has been up since it was sent")
}

fn named<'a>(metrics: &'a [Metric], name: &str) -> Option<&'a Metric> {
    metrics.iter().find(|metric| metric.name == name)
}

/// The share of the requests that latencies outside stalls leave out; none where they have all.
pub fn left_out(metrics: &[Metric]) -> Option<f64> {
    let share = named(metrics, STALLED_SHARE)?.value;
    let outside = metrics.iter().find(|metric| Key::of(&metric.name).variant == Variant::OutsideStalls)?;
    let all = named(metrics, shown_as(&outside.name))?;
    Some(share).filter(|_| outside.n < all.n)
}

fn headline<'a>(metrics: &'a [Metric], name: &str) -> Option<&'a Metric> {
    let key = Some(Key::of(name))
        .filter(|key| key.quantity.kind == Kind::Response && key.variant == Variant::Plain);
    let outside = key.and_then(|key| named(metrics, &key.with(Variant::OutsideStalls).name()));
    let left_out = named(metrics, STALLED_SHARE).map(|share| share.value);
    outside_or_all(outside, named(metrics, name), left_out)
}

impl ScenarioResult {
    /// A metric as the headline tables, the targets and the rankings take it: of a response time the value outside the
    /// machine's own stalls, where there is one. The machine's stalls are not the protocol's doing.
    pub fn headline(&self, name: &str) -> Option<&Metric> {
        headline(&self.metrics, name)
    }

    /// Which share of the requests [`headline`](ScenarioResult::headline) leaves out of response times; none when it
    /// leaves out none.
    pub fn left_out_share(&self) -> Option<f64> {
        left_out(&self.metrics).filter(|share| may_leave_out(*share))
    }

    /// In which share of its periods the CPU quota of this process was used up, which made requests wait; none when it
    /// never was.
    pub fn throttled_share(&self) -> Option<f64> {
        Some(self.metric(THROTTLED_SHARE)?.value).filter(|share| *share > 0.0)
    }

    /// All metrics but those of runs with a knob doubled, those of single points of the curve, and the latencies that leave out
    /// too many requests, which earlier versions wrote.
    pub fn sound_metrics(&self) -> impl Iterator<Item = &Metric> {
        let too_many = left_out(&self.metrics).is_some_and(|share| !may_leave_out(share));
        self.metrics.iter().filter(move |metric| {
            let Key { part, variant, doubled, .. } = Key::of(&metric.name);
            doubled.is_none()
                && !matches!(part, Part::Rung(_))
                && !(too_many && variant == Variant::OutsideStalls)
        })
    }
}

impl PhaseResult {
    /// See [`ScenarioResult::headline`].
    pub fn headline(&self, name: &str) -> Option<&Metric> {
        headline(&self.metrics, name)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::files;

    /// A result with a latency outside stalls, for which a share of the requests was left out.
    fn result(left_out: f64) -> (ScenarioResult, Metric, Metric) {
        let mut result = files::parse_results(Path::new("sample"), files::SAMPLE).unwrap().results.remove(0);
        let all = result.metric("response_ns_p99").unwrap().clone();
        assert_eq!(result.headline("response_ns_p99"), Some(&all));
        assert_eq!(result.left_out_share(), None);
        let (name, n) = (format!("response_ns_p99{OUTSIDE_STALLS}"), all.n - 1);
        let outside = Metric { name, value: 7.0, n, ..all.clone() };
        let share = Metric { name: STALLED_SHARE.into(), value: left_out, ..all.clone() };
        result.metrics.extend([outside.clone(), share]);
        (result, all, outside)
    }

    #[test]
    fn a_latency_is_the_one_outside_stalls_where_there_is_one() {
        let (result, _, outside) = result(0.25);
        assert_eq!(result.headline("response_ns_p99"), Some(&outside));
        assert_eq!(result.headline("response_ns_p50").unwrap().name, "response_ns_p50");
        assert_eq!(result.headline("throughput_per_s").unwrap().name, "throughput_per_s");
        assert_eq!(result.left_out_share(), Some(0.25));
        assert_eq!(result.sound_metrics().count(), result.metrics.len());
    }

    #[test]
    fn what_leaves_out_most_requests_stands_for_none() {
        let (result, all, outside) = result(0.998);
        assert_eq!(result.headline("response_ns_p99"), Some(&all));
        assert_eq!(result.left_out_share(), None);
        assert!(result.sound_metrics().all(|metric| *metric != outside));
        assert_eq!(result.sound_metrics().count(), result.metrics.len() - 1);
    }
}
