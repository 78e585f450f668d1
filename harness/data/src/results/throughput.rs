//! The results of the throughput measurement.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The throughput under a rising load, and the highest rate that meets the latency target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ThroughputSummary {
    /// Commits per second over the whole ramp.
    pub average_per_s: f64,
    /// Commits per second in the best interval of the ramp, regardless of its success ratio.
    pub maximum_per_s: f64,
    /// Commits per second in the best interval that reached the required success ratio; none if no interval did.
    pub optimal_per_s: Option<f64>,
    /// The highest rate that meets the latency target.
    pub knee: Knee,
    /// The latency-throughput curve, with one point for each probed rate, ordered by offered rate.
    pub curve: Vec<CurvePoint>,
}

/// The highest probed rate that meets the latency target.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Knee {
    /// The limit on the 99th percentile of the response time, in milliseconds.
    pub target_p99_ms: f64,
    /// The share of requests that had to succeed.
    pub target_success: f64,
    /// The highest rate that met the latency target throughout its endurance run; none if no rate did.
    pub sustainable_per_s: Option<f64>,
    /// The lowest higher rate that missed the latency target, which is the upper end of the bracket.
    pub broke_at_per_s: Option<f64>,
    /// The reason why the search ended.
    pub limit: KneeLimit,
}

/// The reason why the search for the knee ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum KneeLimit {
    /// A rate missed the latency target, so the knee lies within the bracket.
    Target,
    /// The load generator could not send faster: the system may sustain more.
    Generator,
    /// The scenario's highest allowed rate met the latency target: the system may sustain more.
    HighestRate,
}

/// One rate, with the medians of its probes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CurvePoint {
    /// The offered rate in requests per second.
    pub offered_per_s: f64,
    /// Commits per second.
    pub achieved_per_s: f64,
    /// Share of requests that succeeded.
    pub success: f64,
    /// Median of the response time, in nanoseconds.
    pub p50_ns: u64,
    /// 99th percentile of the response time.
    pub p99_ns: u64,
    /// Whether the latency target was met without a growing queue.
    pub held: bool,
    /// Whether the generator kept up. If it did not, the probe does not measure the system.
    pub generator_kept_up: bool,
    /// Whether its probes were the longer ones that confirm the knee.
    pub confirming: bool,
}

impl CurvePoint {
    /// A cluster keeps pace if it commits this share of the offered rate.
    pub const MIN_PACE_SHARE: f64 = 0.98;

    /// Returns whether the cluster answered its requests more slowly than they came.
    pub fn backlog_grew(&self) -> bool {
        !self.held && self.achieved_per_s < Self::MIN_PACE_SHARE * self.success * self.offered_per_s
    }

    /// Returns whether the cluster committed less than `share` of this point's load, which shows its capacity. Requests that
    /// fail at every rate of the `curve` are no sign of that.
    pub fn falls_behind(&self, share: f64, curve: &[CurvePoint]) -> bool {
        let usual_success = curve.iter().map(|point| point.success).fold(0.0, f64::max);
        !self.held
            && self.generator_kept_up
            && self.achieved_per_s < share * usual_success * self.offered_per_s
    }
}
