//! The phases of an open loop, as scenarios define them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How requests arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Arrivals {
    /// Requests arrive at fixed intervals.
    Constant,
    /// Independently of each other.
    #[default]
    Poisson,
}

/// One phase of the open loop.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// What the phase is for.
    pub kind: PhaseKind,
    /// How long it lasts; given by `requests` when it is left out.
    #[serde(default)]
    pub duration_s: f64,
    /// How many requests are due in it, instead of a duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<u64>,
    /// Requests per second, at its start.
    pub rate_per_s: f64,
    /// How the rate changes; none keeps it.
    #[serde(default)]
    pub ramp: Option<Ramp>,
}

/// What a phase is for. The numbers of a scenario are those of its steady phase, or of its stress
/// phase when it has no steady one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PhaseKind {
    /// Fills caches, elects a leader; not shown.
    WarmUp,
    /// Raises the load.
    RampUp,
    /// Measures at the target load.
    Steady,
    /// Looks for the breaking point.
    Stress,
    /// Shows how the system comes back.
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

/// The adaptive ramp: after each interval the rate rises while more than 95 % of what was sent
/// succeeded, and falls when less than 80 % did, never below 1/s. In a stress phase it always rises, and the phase ends
/// after three intervals in a row with at most 95 %.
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
}
