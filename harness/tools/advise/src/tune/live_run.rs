//! The options of an adaptation, and its adapted run.

use std::fmt::{Display, Formatter};

use consensus_bench_run::LiveInterval;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::trial::{P99Target, Trial};

/// The factor within which settled values lie.
const SETTLED_BAND: f64 = 1.8;

/// The options of live mode.
#[derive(Clone, Debug)]
pub struct LiveOptions {
    /// The tunable's name. The default is the most promising one of those that can change while the cluster runs.
    pub tunable: Option<String>,
    /// The latency target.
    pub target: P99Target,
    /// The number of intervals. The value may change after each.
    pub intervals: usize,
    /// Length of an interval in seconds.
    pub interval_s: f64,
}

/// A run in which a tunable was adapted to a latency target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LiveRun {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// The cluster's network and size, as in `wan5, 5 replicas`.
    pub place: String,
    /// The tunable that was adapted.
    pub tunable: String,
    /// The latency target.
    pub target: String,
    /// The intervals, in order.
    pub intervals: Vec<LiveInterval>,
    /// Whether the values of the last third of the intervals lie within a factor of 1.8.
    pub settled: bool,
    /// The share of the last third of the intervals in which the latency target was met.
    pub held: f64,
}

impl Display for LiveRun {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let tunable = &self.tunable;
        let target = &self.target;
        let place = &self.place;
        writeln!(f, "{}/{}: {tunable} is adapted to meet {target}; {place}", self.scenario, self.protocol)?;
        writeln!(
            f,
            "  {:>8} {:>12} {:>10} {:>10} {:>12}",
            "from s",
            self.unit(),
            "p50 ms",
            "p99 ms",
            "commits/s"
        )?;
        for interval in &self.intervals {
            writeln!(
                f,
                "  {:>8.2} {:>12} {:>10.3} {:>10.3} {:>12.0}",
                interval.from_s,
                interval.value,
                interval.response_ns_p50 / 1e6,
                interval.response_ns_p99 / 1e6,
                interval.throughput_per_s,
            )?;
        }
        let settled = if self.settled { "settled" } else { "did not settle" };
        writeln!(
            f,
            "{} {settled} (last third of the intervals); {} was met in {} of them",
            self.tunable,
            self.target,
            consensus_bench_table::quantity::share(self.held)
        )
    }
}

impl LiveRun {
    pub(super) fn new(
        trial: &Trial,
        tunable: &str,
        target: P99Target,
        intervals: Vec<LiveInterval>,
    ) -> LiveRun {
        let last = &intervals[intervals.len() - intervals.len() / 3..];
        let least = last.iter().map(|interval| interval.value).fold(f64::INFINITY, f64::min);
        let held = last.iter().filter(|interval| interval.holds(target.below_ns)).count();
        LiveRun {
            protocol: trial.job.name.clone(),
            scenario: trial.job.scenario.name.clone(),
            place: trial.place(),
            tunable: tunable.into(),
            target: target.to_string(),
            settled: !last.is_empty() && last.iter().all(|interval| interval.value <= least * SETTLED_BAND),
            held: held as f64 / last.len().max(1) as f64,
            intervals,
        }
    }

    fn unit(&self) -> &str {
        self.tunable.rsplit('_').next().unwrap_or_default()
    }
}
