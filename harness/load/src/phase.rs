//! The phases of an open loop, as scenarios define them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The arrival process of requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Arrivals {
    /// Requests arrive at fixed intervals.
    Constant,
    /// Requests arrive independently of each other.
    #[default]
    Poisson,
}

/// One phase of the open loop.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// The purpose of the phase.
    pub kind: PhaseKind,
    /// The duration. If it is omitted, it is derived from `requests`.
    #[serde(default)]
    pub duration_s: f64,
    /// The number of requests that are due in the phase, as an alternative to a duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<u64>,
    /// Requests per second at the start of the phase.
    pub rate_per_s: f64,
    /// The ramp that changes the rate. Without one, the rate is constant.
    #[serde(default)]
    pub ramp: Option<Ramp>,
}

/// The purpose of a phase. A scenario's metrics come from all its steady phases, or from its stress phases if it has
/// no steady phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PhaseKind {
    /// Fills caches and lets the cluster elect a leader. Its results are not shown.
    WarmUp,
    /// Raises the load.
    RampUp,
    /// Measures at the target load.
    Steady,
    /// Looks for the breaking point.
    Stress,
    /// Measures the recovery from overload.
    Recovery,
}

impl PhaseKind {
    /// Returns the name used in tables and file names.
    pub fn name(self) -> &'static str {
        match self {
            PhaseKind::WarmUp => "warm_up",
            PhaseKind::RampUp => "ramp_up",
            PhaseKind::Steady => "steady",
            PhaseKind::Stress => "stress",
            PhaseKind::Recovery => "recovery",
        }
    }
}

/// The adaptive ramp. After each interval, the rate rises if the answers in it were more than 95 % of its requests,
/// and falls if they were less than 80 %, but never below 1/s. In a stress phase the rate always rises, and the phase ends after three
/// consecutive intervals with at most 95 %.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ramp {
    /// Requests per second to add or take away.
    pub increment_per_s: f64,
    /// Length of an interval.
    pub interval_s: f64,
}

impl Phase {
    /// Derives the duration from the request count and the rate, if the phase has a count but no duration.
    pub fn settle_duration(&mut self) {
        if let (Some(requests), true) = (self.requests, self.duration_s == 0.0) {
            self.duration_s = requests as f64 / self.rate_per_s;
        }
    }

    /// Returns the number of intervals of the ramp, each of which has one rate. It is 1 without a ramp.
    pub(crate) fn ramp_intervals(&self) -> f64 {
        self.ramp.map_or(1.0, |ramp| (self.duration_s / ramp.interval_s).round().max(1.0))
    }

    /// Returns the rate of the last interval, if the rate rises after every interval.
    pub fn last_rate_per_s(&self) -> f64 {
        self.rate_per_s + self.ramp.map_or(0.0, |ramp| ramp.increment_per_s) * (self.ramp_intervals() - 1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ramp_has_the_nearest_whole_number_of_intervals() {
        for (duration_s, intervals, last_per_s) in [(2.2, 2.0, 110.0), (2.6, 3.0, 120.0), (0.3, 1.0, 100.0)] {
            let ramp = Some(Ramp { increment_per_s: 10.0, interval_s: 1.0 });
            let phase =
                Phase { kind: PhaseKind::RampUp, duration_s, requests: None, rate_per_s: 100.0, ramp };
            assert_eq!((phase.ramp_intervals(), phase.last_rate_per_s()), (intervals, last_per_s));
        }
    }
}
