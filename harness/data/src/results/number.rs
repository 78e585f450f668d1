//! Classifies a metric's value as measured, a range, a bound, or absent. Tables, pages, rankings, verdicts, exports and
//! receipts all take their numbers from this module, which also decides whether a number is usable.
//!
//! The kind is derived from data that a row stores (cycles, samples, timeouts), so it also works for results of earlier
//! versions.

mod backlog;
mod faults;
mod gaps;
mod losses;
mod ramps;
mod short_loop;
#[cfg(test)]
mod tests;
mod unanswered;

use std::collections::BTreeMap;
use std::fmt;

use consensus_bench_load::quantity::{NOTHING, format_bounds_with};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use gaps::CommitRates;

use super::declared::{Form, Kind};
use super::key::{Key, Part};
use super::{Class, CurvePoint, KneeLimit, Knob, Metric, PhaseResult};
use crate::metric;
use crate::results::{ScenarioResult, System};
use crate::scenario::{Clock, Work};

/// A percentile above the median needs this many samples beyond it.
pub const FEWEST_BEYOND: f64 = 15.0;
/// An open loop with at least this success ratio counts as having committed the whole offered load.
const MIN_KEPT_UP_RATIO: f64 = 0.99;
/// At this utilisation, a request spends twice its service time in a single queue with random arrivals and constant
/// service time (M/D/1).
const SATURATED_UTILISATION: f64 = 0.7;
/// A value whose bounds differ by this factor is not shown without them.
const WIDE_FACTOR: f64 = 2.0;
/// The mark after a number that changed when a benchmark setting was doubled.
pub const FOLLOWS_MARK: &str = "‡";

/// The kind of a number: an exact count, an estimate, a range, a bound or a missing value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NumberKind {
    /// A count that is equal in every repetition.
    Exact,
    /// An estimate. Its bounds, where it has any, are a 95 % interval.
    Measured,
    /// The median over seeds, or over too few repetitions for a 95 % interval. Its bounds are the minimum and the
    /// maximum.
    Range,
    /// A limit of the benchmark ended the observation, so the true value is this or more.
    AtLeast,
    /// The measurement can't distinguish the true value from zero; it is less than this.
    BelowResolution,
    /// The value is missing.
    Absent,
}

impl NumberKind {
    /// Returns the name used in files.
    pub fn name(self) -> &'static str {
        match self {
            NumberKind::Exact => "exact",
            NumberKind::Measured => "measured",
            NumberKind::Range => "range",
            NumberKind::AtLeast => "at_least",
            NumberKind::BelowResolution => "below_resolution",
            NumberKind::Absent => "absent",
        }
    }

    /// Returns whether the number is a value, as opposed to a bound or absent.
    pub fn is_value(self) -> bool {
        matches!(self, NumberKind::Exact | NumberKind::Measured | NumberKind::Range)
    }
}

/// A metric with the qualifications that are needed to display and judge it.
#[derive(Clone, Debug, PartialEq)]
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
    pub recurs: bool,
    /// The share of the requests that were answered, if the number is a time of theirs.
    pub success: Option<f64>,
    /// Whether other work on the machine may have changed the number.
    pub is_disturbed: bool,
}

impl Metric {
    /// Returns whether other work on the machine can change this metric. Such work delays a cluster, so it changes times
    /// and rates, but neither CPU time, sizes nor the counts of a commit.
    pub fn can_be_disturbed(&self) -> bool {
        let is_count = self.key.quantity().kind == Kind::Traffic
            || self.key.has_quantity_of(metric::ALLOCATIONS_PER_COMMIT)
            || self.class == Class::Exact && self.unit == "1";
        // The use of cores is a rate, and the machine's includes the other work itself.
        let is_cpu_time = self.class == Class::Cpu && self.unit == "ns";
        !is_cpu_time && self.unit != "bytes" && !is_count
    }
}

impl Number {
    /// Classifies a metric without its row, so the limits of the run are not taken into account.
    pub fn of(metric: &Metric) -> Number {
        let number = Number::unqualified(metric);
        let part = metric.key.part();
        let quantity = metric.key.quantity();
        // A cell's recovery is one observation.
        let is_bracket = quantity.form == Form::Bracket && !matches!(part, Part::Cell { .. });
        match samples_beyond(quantity.form, metric.n as f64) {
            _ if !metric.value.is_finite() => number.into_absent("it is not a finite number"),
            _ if metric.class == Class::Exact => number,
            // Other tools do not always report their number of samples.
            Some(beyond) if metric.n > 1 && beyond < FEWEST_BEYOND => number.into_absent(TOO_FEW_SAMPLES),
            _ if is_bracket => Number { kind: NumberKind::Range, ..number },
            _ => number,
        }
    }

    fn unqualified(metric: &Metric) -> Number {
        let kind = if metric.class == Class::Exact { NumberKind::Exact } else { NumberKind::Measured };
        Number {
            kind,
            metric: metric.clone(),
            reason: None,
            follows: Vec::new(),
            recurs: false,
            success: None,
            is_disturbed: false,
        }
    }

    fn into_bound(self, kind: NumberKind, value: f64, reason: &'static str) -> Number {
        let metric = Metric { value, lower: None, upper: None, ..self.metric };
        Number { kind, metric, reason: Some(reason), ..self }
    }

    fn into_absent(self, reason: &'static str) -> Number {
        let value = self.metric.value;
        self.into_bound(NumberKind::Absent, value, reason)
    }

    /// Returns the 95 % confidence interval, if there is one.
    pub fn interval(&self) -> Option<(f64, f64)> {
        self.metric.lower.zip(self.metric.upper).filter(|_| self.kind == NumberKind::Measured)
    }

    /// Returns the known lower and upper limits of the true value. A value without bounds is returned as both limits.
    pub fn ends(&self) -> (f64, f64) {
        let Metric { value, lower, upper, .. } = self.metric;
        match (self.kind, lower) {
            (NumberKind::AtLeast, _) => (value, f64::INFINITY),
            (NumberKind::BelowResolution, _) => (0.0, value),
            (NumberKind::Absent, _) => (f64::NEG_INFINITY, f64::INFINITY),
            (_, Some(lower)) => (lower, upper.unwrap_or(f64::INFINITY)),
            (_, None) => (value, value),
        }
    }

    /// Returns the reason why the number can't be ranked or compared as a property of the system, or `None` if it can.
    pub fn doubt(&self) -> Option<String> {
        let knobs: Vec<_> = self.follows.iter().map(|knob| knob.in_words()).collect();
        match self.reason {
            Some(reason) if self.kind == NumberKind::Absent => Some(reason.into()),
            Some(reason) => Some(format!("{}: {reason}", self.value_text())),
            None if !knobs.is_empty() => Some(format!("it follows {}", knobs.join(" and "))),
            None if self.is_disturbed => Some("it was disturbed".into()),
            None => None,
        }
    }

    /// Returns whether the number is a value that is free of [doubt](Number::doubt).
    pub fn is_usable(&self) -> bool {
        self.doubt().is_none()
    }

    /// Formats the value without its bounds: `451 ms`, `310 ms recurring`, `≥ 2.50 s`, `< 10.0 ms` or `-`.
    pub fn value_text(&self) -> String {
        let Metric { key, value, unit, .. } = &self.metric;
        let value = key.quantity().text(*value, unit) + if self.recurs { " recurring" } else { "" };
        match self.kind {
            NumberKind::Absent => NOTHING.into(),
            NumberKind::AtLeast => format!("≥ {value}"),
            NumberKind::BelowResolution => format!("< {value}"),
            _ if self.follows.is_empty() => value,
            _ => format!("{value} {FOLLOWS_MARK}"),
        }
    }

    /// Returns whether the bounds differ by a factor of two or more, so that the value alone would mislead.
    pub fn is_wide(&self) -> bool {
        let bounds = self.metric.lower.zip(self.metric.upper);
        bounds.is_some_and(|(lower, upper)| upper > 0.0 && upper >= WIDE_FACTOR * lower)
    }

    /// Returns whether the number [is wide](Number::is_wide), or has a range without an upper end.
    pub fn is_uncertain(&self) -> bool {
        self.is_wide() || self.metric.lower.is_some() && self.metric.upper.is_none()
    }

    /// Formats the number for a place without room for bounds. This is its value, or only its bounds if it
    /// [is wide](Number::is_wide), as in `800 µs to 23.0 ms`.
    pub fn short_text(&self) -> String {
        self.followed_by_success(self.value_or_range_text())
    }

    /// Formats the value without its bounds, but with the success if any request failed.
    pub fn value_and_success_text(&self) -> String {
        self.followed_by_success(self.value_text())
    }

    fn followed_by_success(&self, text: String) -> String {
        self.success_text().iter().fold(text, |text, success| format!("{text} ({success})"))
    }

    fn value_or_range_text(&self) -> String {
        let Metric { key, lower, upper, unit, .. } = &self.metric;
        let Some((lower, upper)) = lower.zip(*upper).filter(|_| self.is_wide()) else {
            return self.value_text();
        };
        let [lower, upper] = [lower, upper].map(|end| key.quantity().text(end, unit));
        // The range takes the value's place, and keeps the marks that follow the value.
        let lower = match (lower.split_once(' '), upper.split_once(' ')) {
            (Some((number, unit)), Some((_, upper_unit))) if unit == upper_unit => number,
            _ => &lower,
        };
        let value = key.quantity().text(self.metric.value, unit);
        self.value_text().replacen(&value, &format!("{lower} to {upper}"), 1)
    }

    /// Formats the bounds that follow the value: `[356, 546]` for a 95 % interval, `(356 to 546, n=3)` for a range. If
    /// there are no bounds or they round to the value, returns `None`, or only the number of observations for some
    /// ranges.
    pub fn bounds_text(&self) -> Option<String> {
        let Metric { key, value, lower, upper, unit, n, class, .. } = &self.metric;
        let is_range = self.kind == NumberKind::Range;
        let Some(lower) = *lower else { return (is_range && *n == 1).then(|| "(n=1)".into()) };
        let ends = [lower, upper.unwrap_or(f64::INFINITY)];
        let quantity = key.quantity();
        match format_bounds_with(|value| quantity.text(value, unit), *value, ends) {
            Some([lower, upper]) if !is_range => Some(format!("[{lower}, {upper}]")),
            Some([lower, upper]) if *n > 1 => Some(format!("({lower} to {upper}, n={n})")),
            Some([lower, upper]) => Some(format!("({lower} to {upper})")),
            None => (is_range && *class != Class::Exact).then(|| format!("(n={n})")),
        }
    }

    /// Formats the value and its bounds with a separator between them, such as a line break.
    pub fn text_with(&self, separator: &str) -> String {
        let bounds = self.bounds_text().map(|bounds| format!("{separator}{bounds}"));
        self.followed_by_success(self.value_text() + &bounds.unwrap_or_default())
    }
}

impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text_with(" "))
    }
}

/// The classification of a metric, for programs that read results without this crate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Qualified {
    /// The kind of number.
    pub kind: NumberKind,
    /// The bound, if the number is a bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound: Option<f64>,
    /// The reason why the number is a bound or absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The benchmark settings that changed the number when they were doubled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follows: Vec<Knob>,
}

impl Qualified {
    /// Converts a number, or returns `None` if it is simply exact or measured.
    pub fn of(number: Number) -> Option<Qualified> {
        let Number { kind, metric, reason, follows, .. } = number;
        let is_plain = matches!(kind, NumberKind::Exact | NumberKind::Measured) && follows.is_empty();
        let is_bound = matches!(kind, NumberKind::AtLeast | NumberKind::BelowResolution);
        let bound = is_bound.then_some(metric.value);
        let reason = reason.map(String::from);
        (!is_plain).then_some(Qualified { kind, bound, reason, follows })
    }
}

const TOO_FEW_SAMPLES: &str = "fewer than 15 samples lie beyond this percentile";

/// Returns the number of samples beyond a percentile, or `None` if the quantity is not a percentile above the median.
fn samples_beyond(form: Form, samples: f64) -> Option<f64> {
    let Form::Percentile(below @ 5_001..) = form else { return None };
    Some(samples * f64::from(10_000 - below) / 10_000.0)
}

impl ScenarioResult {
    /// Returns the number with this name as tables show it. A response time is the [headline](Self::headline) one.
    pub fn number(&self, name: impl AsRef<str>) -> Option<Number> {
        self.headline(name).map(|metric| self.number_of(metric))
    }

    /// Returns whether other work on the machine may have changed this metric of the row.
    pub(crate) fn is_disturbed_in(&self, metric: &Metric) -> bool {
        !self.disturbed.is_empty() && metric.can_be_disturbed()
    }

    fn with_disturbance(&self, number: Number) -> Number {
        Number { is_disturbed: self.is_disturbed_in(&number.metric), ..number }
    }

    /// Returns the [headline](Self::headline) number of one of the row's phases.
    pub fn number_in_phase(&self, phase: &PhaseResult, key: &Key) -> Option<Number> {
        let success = phase.headline(metric::SUCCESS_RATIO).map(|success| success.value);
        Some(self.number_in_step(phase.headline(key)?, success, backlog::grew_during(&phase.intervals)))
    }

    /// Classifies a metric of a phase, a step or a probe, given the success of its requests and whether its backlog grew.
    pub fn number_in_step(&self, metric: &Metric, success: Option<f64>, backlog_grew: bool) -> Number {
        let success = success.map(|success| Metric::measured(metric::SUCCESS_RATIO, success, None, 1));
        let find = |key: &Key| if key == metric::SUCCESS_RATIO { success.as_ref() } else { self.metric(key) };
        self.classify(metric, &find, backlog_grew)
    }

    /// Classifies a metric of this result.
    pub fn number_of(&self, metric: &Metric) -> Number {
        let is_response = metric.key.quantity().kind == Kind::Response;
        let backlog_grew = is_response && backlog::grew_during(self.measured_intervals());
        self.classify(metric, &|key| self.metric(key), backlog_grew)
    }

    /// Returns a function that works like [`number_of`](ScenarioResult::number_of), but does not search the row's
    /// metrics at each call. Use it to classify all of them.
    #[doc(hidden)]
    pub fn classifier(&self) -> impl Fn(&Metric) -> Number {
        let by_key: BTreeMap<_, _> = self.metrics.iter().map(|metric| (&metric.key, metric)).collect();
        let backlog_grew = backlog::grew_during(self.measured_intervals());
        move |metric| self.classify(metric, &|key| by_key.get(key).copied(), backlog_grew)
    }

    fn classify<'a>(
        &self,
        metric: &Metric,
        find: &dyn Fn(&Key) -> Option<&'a Metric>,
        backlog_grew: bool,
    ) -> Number {
        let key = &metric.key;
        let fault = match key.part() {
            Part::Episode(name) => self.faults.iter().find(|fault| fault.fault == *name),
            _ => None,
        };
        let of_fault = fault.and_then(|fault| fault.number(key.at(Part::Whole)));
        let mut number = of_fault.unwrap_or_else(|| self.classify_by_load(metric));
        number.metric.key.clone_from(key);
        number = self.with_disturbance(number);
        if fault.is_some_and(|fault| self.has_unidentified_losses(fault)) {
            number = number.despite_losses(metric.value);
        }
        number.recurs = number.kind.is_value() && self.outage_recurs(key);
        const NO_PAUSE: &str = "no pause recurred at one place beyond the machine's noise";
        match self.record.pause_below_ns {
            Some(ns) if key == metric::LONGEST_PAUSE_NS => {
                return number.into_bound(NumberKind::BelowResolution, ns as f64, NO_PAUSE);
            }
            Some(_) if key == metric::LONGEST_PAUSE_AFTER_COMMANDS => {
                return number.into_absent("the longest pause is only a bound");
            }
            None if key == metric::LONGEST_PAUSE_NS && self.record.lived_once => {
                let ns = number.metric.value;
                return number.into_bound(
                    NumberKind::BelowResolution,
                    ns,
                    "in a single run, a pause may be the machine's",
                );
            }
            _ => {}
        }
        let timeout_ns = self.scenario.timeout_ms * 1e6;
        let is_percentile = matches!(key.quantity().form, Form::Percentile(_) | Form::CyclePercentile);
        // Histograms keep three digits.
        let timed_out = matches!(key.quantity().kind, Kind::Response | Kind::Service)
            && is_percentile
            && metric.value >= 0.999 * timeout_ns;
        // A cell in virtual time has its own success. In stored rows of groups, a longer time is that of a late answer.
        let may_be_timeout = match self.scenario.work {
            Work::Exact(_) => false,
            Work::Groups { .. } => metric.value <= timeout_ns,
            _ => true,
        };
        if timed_out && number.kind.is_value() && may_be_timeout {
            number = number.into_bound(NumberKind::AtLeast, timeout_ns, unanswered::UNANSWERED);
        }
        number =
            number.with_success(find).despite_short_loop(find, short_loop::remedy_for(&self.scenario.work));
        if backlog_grew && key.quantity().kind == Kind::Response {
            number = number.behind_backlog();
        }
        if let Some(load) = self.scenario.work.event_load().filter(|load| load.clock == Clock::Real) {
            let samples = load.rate_per_s * load.before_s * metric.n as f64;
            if key.is(metric::RESPONSE_NS_P99_BEFORE) && samples / 100.0 < FEWEST_BEYOND {
                number = number.into_absent(TOO_FEW_SAMPLES);
            }
        }
        if number.kind.is_value() && key.doubled().is_none() {
            // A single generator's metric depends on the same knobs as the metric of the whole load.
            let key =
                if matches!(key.part(), Part::Host(_)) { key.at(Part::Whole).shown() } else { key.shown() };
            let follows = |knob: &Knob| find(&key.with_doubled(Some(*knob))).is_some();
            number.follows = Knob::ALL.into_iter().filter(follows).collect();
        }
        number
    }

    /// Classifies a metric that the offered load, the search for the highest rate or the end of a long life may have
    /// limited.
    fn classify_by_load(&self, metric: &Metric) -> Number {
        let mut number = Number::of(metric);
        let knee = self.throughput.as_ref().map(|throughput| throughput.knee);
        let success = || self.metric(metric::SUCCESS_RATIO).map_or(0.0, |success| success.value);
        let key = &metric.key;
        let is_highest_rate = [metric::MAXIMUM_PER_S, metric::OPTIMAL_PER_S].contains(&key);
        let is_rate = is_highest_rate || key == metric::THROUGHPUT_PER_S;
        let reason = match knee {
            Some(knee) if key == metric::SUSTAINABLE_PER_S => match knee.limit {
                KneeLimit::Generator => "the generator could not send faster",
                KneeLimit::HighestRate => "the search reached its upper limit",
                KneeLimit::Target => {
                    if metric.lower.is_none() {
                        number.metric.lower = knee.sustainable_per_s;
                        number.metric.upper = knee.broke_at_per_s;
                    }
                    return Number { kind: NumberKind::Range, ..number };
                }
            },
            _ if matches!(self.scenario.work, Work::FixedWork(_)) && metric.lower.is_some() => {
                return Number { kind: NumberKind::Range, ..number };
            }
            _ if key == metric::SETTLED_HEAP_BYTES
                && self.metric(metric::UNSETTLED_BYTES_PER_COMMIT).is_some() =>
            {
                "memory was still growing at the end of the long-life run"
            }
            Some(_) if is_highest_rate && self.was_saturated_above(metric.value) => return number,
            Some(_) if is_highest_rate => "no offered rate saturated the cluster",
            _ if is_rate && self.kept_up(success()) => "the cluster committed the entire offered load",
            _ => return number,
        };
        number.into_bound(NumberKind::AtLeast, metric.value, reason)
    }

    /// Returns whether the cluster fell behind an offered rate above `rate_per_s`, which is then no mere bound. A missed
    /// latency target does not show that.
    fn was_saturated_above(&self, rate_per_s: f64) -> bool {
        let curve = self.throughput.as_ref().map_or(&[][..], |found| &found.curve);
        let mut above = curve.iter().filter(|point| point.offered_per_s >= rate_per_s);
        // In older results these rates cover only the ramp, which may have ended below the rates of the search.
        let covers_curve = curve.iter().all(|point| !point.held || point.achieved_per_s <= rate_per_s);
        covers_curve && above.any(|point| point.falls_behind(CurvePoint::MIN_PACE_SHARE, curve))
            || self.fell_behind_above(rate_per_s)
    }

    /// Returns whether the measured phases of an open loop ended without a backlog or failures.
    fn kept_up(&self, success: f64) -> bool {
        let keeps_pace_from = |start_s: f64| {
            let intervals = self.measured_intervals().skip_while(|one| one.start_s < start_s);
            let (sent, succeeded) = intervals
                .fold((0.0, 0.0), |sum, one| (sum.0 + one.sent as f64, sum.1 + one.succeeded as f64));
            sent > 0.0 && succeeded >= MIN_KEPT_UP_RATIO * sent
        };

        // The first answers of a phase arrive a response time after its start.
        let first_answer_s = self.measured_intervals().next().map_or(0.0, |first| first.p50_ns as f64 / 1e9);
        success >= MIN_KEPT_UP_RATIO && (keeps_pace_from(0.0) || keeps_pace_from(first_answer_s))
    }

    /// Returns the evidence that response times are mostly queueing time and therefore depend on the offered rate, or
    /// `None` if they are not.
    pub fn queueing(&self) -> Option<String> {
        let waiting = || Some(format!("{:.0} % waiting", 100.0 * self.waiting_share()?));
        waiting().or_else(|| Some(format!("{:.0} % busy", 100.0 * self.saturation()?)))
    }

    /// Returns the share of the median response time that requests waited before the protocol accepted them, if that
    /// share exceeds half and they waited behind other requests.
    fn waiting_share(&self) -> Option<f64> {
        let response = self.metric_value(metric::RESPONSE_NS_P50)?;
        let before_service = (response - self.metric_value(metric::SERVICE_NS_P50)?).max(0.0);
        // A server does not tell how long a request waits inside it, so only the rest of the wait counts.
        let waiting = before_service + self.metric_value(metric::SUBMISSION_NS_P50).unwrap_or(0.0);
        let share = (waiting / response).min(1.0);
        (share > 0.5 && self.requests_in_stage(waiting)? >= 1.0).then_some(share)
    }

    /// Returns the utilisation of the thread that all replicas share, if it is so high that requests queue inside the
    /// protocol.
    fn saturation(&self) -> Option<f64> {
        // The rate of a loop that was too short is only a bound.
        if self.metric(metric::IMPLIED_PER_S).is_some() {
            return None;
        }
        let shares_a_thread = matches!(self.system, System::Library | System::Program);
        let busy = self.requests_in_stage(self.metric_value(metric::CPU_NS_PER_COMMIT)?)?.min(1.0);
        let in_protocol = self.requests_in_stage(self.metric_value(metric::RESPONSE_NS_P50)?)?;
        (shares_a_thread && busy >= SATURATED_UTILISATION && in_protocol >= 1.0).then_some(busy)
    }

    /// Returns the average number of requests in a stage that takes `stage_ns` per request, by Little's law.
    fn requests_in_stage(&self, stage_ns: f64) -> Option<f64> {
        Some(self.metric_value(metric::THROUGHPUT_PER_S)? * stage_ns / 1e9)
    }

    fn metric_value(&self, key: &Key) -> Option<f64> {
        Some(self.metric(key)?.value)
    }
}
