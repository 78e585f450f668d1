//! The numbers of a rising load: the rate reached, the breaking point, and the recovery time. If the load ended before
//! the observation was complete, the number is a bound.

use super::{Number, NumberKind};
use crate::metric::{self, Key};
use crate::results::{Interval, Metric, PhaseResult, ScenarioResult};
use crate::scenario::PhaseKind;

/// The generator kept up when it sent this share of an interval's load.
const MIN_SENT_SHARE: f64 = 0.97;
const RAMP_ENDED: &str = "the ramp ended at this rate";
const BACKLOG_CUT: &str = "requests failed during the overload, which shortened the backlog";
const GENERATOR_TOO_SLOW: &str = "the generator could not send faster";

impl Interval {
    /// Returns whether the generator sent the interval's planned load.
    pub fn was_sent(&self) -> bool {
        self.reached >= MIN_SENT_SHARE
    }

    /// Returns the share of the interval's requests that were answered.
    pub fn success(&self) -> f64 {
        self.answered.map_or(self.pace(), |answered| answered as f64 / self.sent as f64)
    }

    /// Returns the answers that arrived in the interval as a share of its requests. A growing queue lowers it.
    pub fn pace(&self) -> f64 {
        self.succeeded as f64 / self.sent.max(self.succeeded).max(1) as f64
    }

    /// Returns the commits per second. The backlog after a stall is served in a burst, so the rate is capped at the offered
    /// rate.
    #[doc(hidden)]
    pub fn committed_per_s(&self) -> f64 {
        self.offered_per_s.min(self.succeeded as f64 / self.duration_s)
    }
}

impl ScenarioResult {
    /// Returns the phases that the row's numbers cover.
    pub fn measured_phases(&self) -> impl Iterator<Item = &PhaseResult> + Clone {
        let kind = self.scenario.measured_kind();
        self.phases.iter().filter(move |phase| Some(phase.phase) == kind)
    }

    /// Returns the intervals of the measured phases.
    pub fn measured_intervals(&self) -> impl Iterator<Item = &Interval> + Clone {
        self.measured_phases().flat_map(|phase| &phase.intervals)
    }

    /// Returns the highest commit rate in any interval of the measured phases.
    pub fn reached_rate(&self) -> Option<Number> {
        let intervals = self.measured_intervals();
        let rates = intervals.clone().map(Interval::committed_per_s);
        let most = self.derived_number(metric::MAXIMUM_PER_S, rates.max_by(f64::total_cmp)?);
        // A step that fell behind a lower rate was only held up, because the cluster committed more afterwards.
        Some(match self.fell_behind_above(most.metric.value) {
            true => most,
            false => into_lower_bound(most, limit_reason(intervals)),
        })
    }

    /// Returns whether the cluster fell behind in a measured interval that offered at least this rate.
    pub(super) fn fell_behind_above(&self, rate_per_s: f64) -> bool {
        let mut above = self.measured_intervals().filter(|one| one.offered_per_s >= rate_per_s);
        above.any(|one| (one.succeeded as f64) < self.scenario.target.success * one.sent as f64)
    }

    /// Returns whether a measured phase is a ramp whose whole load was sent and committed, so that it found no limit.
    pub fn ramp_ended_early(&self) -> bool {
        self.scenario.measured_ramp().is_some()
            && self.reached_rate().is_some_and(|reached| reached.reason == Some(RAMP_ENDED))
    }

    /// Returns the offered rate at which the stress phase first missed the latency target.
    pub fn breaking_point(&self) -> Option<Number> {
        self.number(metric::BREAKING_POINT_PER_S).or_else(|| {
            let intervals = &self.find_phase(PhaseKind::Stress)?.intervals;
            let sent = intervals.iter().take_while(|interval| interval.was_sent());
            let highest = sent.map(|interval| interval.offered_per_s).max_by(f64::total_cmp)?;
            Some(into_lower_bound(
                self.derived_number(metric::BREAKING_POINT_PER_S, highest),
                limit_reason(intervals),
            ))
        })
    }

    /// Returns the time from the end of the overload until the p99 was back at its steady value.
    pub fn recovery_time(&self) -> Option<Number> {
        let phase = self.find_phase(PhaseKind::Recovery)?;
        let stress = self.find_phase(PhaseKind::Stress);
        let was_cut = stress.is_some_and(|stress| stress.intervals.iter().any(|one| one.failed > 0));
        Some(match self.number(metric::RECOVERY_NS) {
            Some(number) if was_cut => match number.ends().0 {
                0.0 => number.into_absent(BACKLOG_CUT),
                least => number.into_bound(NumberKind::AtLeast, least, BACKLOG_CUT),
            },
            Some(number) if number.metric.value == 0.0 => {
                let first_interval = number.metric.upper?;
                number.into_bound(
                    NumberKind::BelowResolution,
                    first_interval,
                    "p99 recovered within the first interval",
                )
            }
            Some(number) => number,
            None => {
                self.find_phase(PhaseKind::Steady)?;
                let watched = self.derived_number(metric::RECOVERY_NS, phase.duration_s * 1e9);
                into_lower_bound(watched, "p99 was not back within 10 % of its steady value")
            }
        })
    }

    /// Returns a number that follows from the row's intervals, and is not among its metrics.
    fn derived_number(&self, key: &Key, value: f64) -> Number {
        self.with_disturbance(Number::of(&Metric::measured(key, value, None, 1)))
    }

    fn find_phase(&self, kind: PhaseKind) -> Option<&PhaseResult> {
        self.phases.iter().find(|phase| phase.phase == kind)
    }
}

fn into_lower_bound(number: Number, reason: &'static str) -> Number {
    let value = number.metric.value;
    number.into_bound(NumberKind::AtLeast, value, reason)
}

fn limit_reason<'a>(intervals: impl IntoIterator<Item = &'a Interval>) -> &'static str {
    if intervals.into_iter().all(Interval::was_sent) { RAMP_ENDED } else { GENERATOR_TOO_SLOW }
}
