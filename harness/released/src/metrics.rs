//! Metrics with their names as text. Inside the harness, a metric has a [`Key`].

use std::fmt;

use consensus_bench_data::metric::{self, FAULTS, GROUPS, Key, PHASES, Quantity, SIZES};
use consensus_bench_data::results::{self as inner, Better, Class, Knob, NumberKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::convert;

/// The metric that marks a real-time row whose replicas are another program.
pub const THROUGH_PIPE: &str = metric::THROUGH_PIPE.name();
/// The metric name for the share of requests in flight during a stall of the machine.
pub const STALLED_SHARE: &str = metric::STALLED_SHARE.name();
/// The metric name for the share of CPU quota periods in which the quota was exhausted.
pub const THROTTLED_SHARE: &str = metric::THROTTLED_SHARE.name();
/// The metric names of the minimum and the maximum of the election window.
pub const ELECTION_WINDOW: [&str; 2] =
    [metric::ELECTION_WINDOW_NS_MIN.name(), metric::ELECTION_WINDOW_NS_MAX.name()];

/// A measured value with its interval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Metric {
    /// Name, ending in its unit: `response_ns_p99`.
    pub name: String,
    /// The estimate.
    pub value: f64,
    /// The lower end of the 95 % interval or of the range, depending on the metric's [`Number`]; none if it cannot be
    /// computed.
    pub lower: Option<f64>,
    /// Upper end.
    pub upper: Option<f64>,
    /// The unit's usual symbol: `ns`, `1/s`, `bytes`.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The metric's class, which determines the test that may judge it.
    pub class: Class,
    /// The number of observations.
    pub n: u64,
}

impl From<inner::Metric> for Metric {
    fn from(metric: inner::Metric) -> Self {
        let inner::Metric { key, value, lower, upper, unit, better, class, n } = metric;
        Self { name: key.to_string(), value, lower, upper, unit, better, class, n }
    }
}

impl From<&Metric> for inner::Metric {
    fn from(metric: &Metric) -> Self {
        let Metric { name, value, lower, upper, unit, better, class, n } = metric.clone();
        Self { key: Key::parse(&name), value, lower, upper, unit, better, class, n }
    }
}

impl Metric {
    /// Creates a metric for a real-time value. The bounds of its interval are kept only if both are finite.
    pub fn measured(name: &str, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Self {
        inner::Metric::measured(&declared_key(name), value, bounds, n).into()
    }

    /// Creates a metric for a count or duration in virtual time. Nothing is sampled, so there is no interval.
    pub fn exact(name: &str, value: f64) -> Self {
        inner::Metric::exact(&declared_key(name), value).into()
    }
}

/// A metric with the qualifications that are needed to display and judge it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Number {
    /// The kind of number.
    pub kind: NumberKind,
    /// The value and its interval. For a bound, the value is the bound.
    pub metric: Metric,
    /// The reason why the number is a bound or absent.
    pub reason: Option<&'static str>,
    /// The benchmark settings whose doubling changed the number.
    pub follows: Vec<Knob>,
    /// Whether the number is the longest of several outages during one fault.
    recurs: bool,
}

impl From<inner::Number> for Number {
    fn from(number: inner::Number) -> Self {
        let inner::Number { kind, metric, reason, follows, recurs, .. } = number;
        Self { kind, metric: metric.into(), reason, follows, recurs }
    }
}

impl From<Number> for inner::Number {
    fn from(Number { kind, metric, reason, follows, recurs }: Number) -> Self {
        Self { kind, metric: (&metric).into(), reason, follows, recurs, success: None }
    }
}

impl Number {
    /// Classifies a metric without its row, so the limits of the run are not taken into account.
    pub fn of(metric: &Metric) -> Number {
        inner::Number::of(&metric.into()).into()
    }

    /// Returns the 95 % confidence interval, if there is one.
    pub fn interval(&self) -> Option<(f64, f64)> {
        inner::Number::from(self.clone()).interval()
    }

    /// Returns the known lower and upper limits of the true value. A value without bounds is returned as both limits.
    pub fn ends(&self) -> (f64, f64) {
        inner::Number::from(self.clone()).ends()
    }

    /// Returns the reason why the number can't be ranked or compared as a property of the system, or `None` if it can.
    pub fn doubt(&self) -> Option<String> {
        inner::Number::from(self.clone()).doubt()
    }

    /// Formats the value without its bounds: `451 ms`, `≥ 2.50 s`, `< 10.0 ms` or `-`.
    pub fn value_text(&self) -> String {
        inner::Number::from(self.clone()).value_text()
    }

    /// Formats the bounds that follow the value: `[356, 546]` for a 95 % interval, `(356 to 546, n=3)` for a range. If
    /// there are no bounds or they round to the value, returns `None`, or only the number of observations for some
    /// ranges.
    pub fn bounds_text(&self) -> Option<String> {
        inner::Number::from(self.clone()).bounds_text()
    }

    /// Formats the value and its bounds with a separator between them, such as a line break.
    pub fn text_with(&self, separator: &str) -> String {
        inner::Number::from(self.clone()).text_with(separator)
    }
}

impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text_with(" "))
    }
}

/// The properties that all values of one metric share.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct KnownMetric {
    /// The name in results. Scenarios may prefix it with the fault, the cluster size or the topology.
    pub name: &'static str,
    /// The unit's usual symbol.
    pub unit: &'static str,
    /// The direction that counts as better.
    pub better: Better,
    /// The class in real time. Values counted in virtual time are always exact.
    pub class: Class,
    /// The heading of the metric's column, if it has one.
    pub head: &'static str,
}

/// The variants of phase metrics that occur in real time.
const PHASE_VARIANTS: &[KnownMetric] = &[
    lower("response_ns_p50_outside_stalls", "ns"),
    lower("response_ns_p95_outside_stalls", "ns"),
    lower("response_ns_p99_outside_stalls", "ns"),
    lower("response_ns_p999_outside_stalls", "ns"),
    lower("response_ns_p75_outside_stalls", "ns"),
    lower("response_ns_p90_outside_stalls", "ns"),
    lower("response_ns_p9999_outside_stalls", "ns"),
    lower("response_ns_mean_outside_stalls", "ns"),
    lower("response_ns_sd_outside_stalls", "ns"),
    lower("messages_per_commit_over_floor", "1"),
];
const FAULT_VARIANTS: &[KnownMetric] = &[lower("unavailability_ns_max", "ns")];

/// The metrics of phases in real time. A run has a subset, which depends on its scenario and on the machine.
pub const OF_PHASES: &[KnownMetric] =
    &concat_metrics::<{ PHASES.len() + PHASE_VARIANTS.len() }>(PHASES, PHASE_VARIANTS);
/// The metrics of a fault in real time. In results they are prefixed with the fault's name.
pub const OF_FAULTS: &[KnownMetric] =
    &concat_metrics::<{ FAULTS.len() + FAULT_VARIANTS.len() }>(FAULTS, FAULT_VARIANTS);
/// The metrics of many groups in one process. In results they are prefixed with the number of groups.
pub const OF_GROUPS: &[KnownMetric] = &concat_metrics::<{ GROUPS.len() }>(GROUPS, &[]);
/// The metrics of one cluster size. In results they are prefixed with the size.
pub const OF_SIZES: &[KnownMetric] = &concat_metrics::<{ SIZES.len() }>(SIZES, &[]);

const fn concat_metrics<const N: usize>(first: &[&Key], then: &[KnownMetric]) -> [KnownMetric; N] {
    let mut all = [lower("", ""); N];
    let mut at = 0;
    while at < N {
        all[at] = if at < first.len() {
            let Quantity { name, unit, better, class, head, .. } = *first[at].quantity();
            KnownMetric { name, unit, better, class, head }
        } else {
            then[at - first.len()]
        };
        at += 1;
    }
    all
}

const fn lower(name: &'static str, unit: &'static str) -> KnownMetric {
    KnownMetric { name, unit, better: Better::Lower, class: Class::Wall, head: "" }
}

/// Returns the key of a metric that this program produces.
///
/// # Panics
/// If the quantity is not declared, which is a bug in this program.
fn declared_key(name: &str) -> Key {
    let key = Key::parse(name);
    assert!(!key.quantity().name.is_empty(), "{name} is missing in results/metrics.rs");
    key
}

/// Returns the heading of a metric's column, which is the same in terminal tables and on HTML pages.
pub fn head_of(name: &str) -> &'static str {
    declared_key(name).quantity().head
}

/// Returns the share of requests that the latencies outside stalls exclude, or `None` if they exclude none.
pub fn left_out(metrics: &[Metric]) -> Option<f64> {
    inner::left_out(&convert(metrics))
}

/// Returns a legend line for each symbol that these numbers use.
pub fn legend<'a>(numbers: impl IntoIterator<Item = &'a Number>) -> Vec<String> {
    consensus_bench_table::legend(&convert::<_, inner::Number>(numbers.into_iter().cloned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_phase_metrics_are_those_of_the_harness() {
        let keys = PHASES.iter().copied().cloned().chain(metric::phase_variants());
        assert_eq!(
            OF_PHASES.iter().map(|known| Key::parse(known.name)).collect::<Vec<_>>(),
            keys.collect::<Vec<_>>()
        );
    }
}
