//! The results of the fault-tolerance measurement.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Metric, Safety};

/// The results of injecting one fault repeatedly under load. Each injection gets a new cluster, except for servers with
/// a log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultResult {
    /// The fault's name, such as `crash_leader`.
    pub fault: String,
    /// Whether the cluster tolerates the fault. If not, the cluster must stop without false acknowledgements.
    pub tolerated: bool,
    /// The reason why the fault was not injected or its measurement did not finish; none otherwise.
    pub not_measured: Option<String>,
    /// The medians over the cycles, with confidence intervals in real time, and with minimum and maximum in virtual
    /// time.
    pub metrics: Vec<Metric>,
    /// One cycle for each injection.
    pub cycles: Vec<FaultCycle>,
    /// Acknowledged commands that a replica did not apply. Anything but 0 is a violation.
    pub lost: u64,
    /// Commands that took effect twice. Anything but 0 is a violation.
    pub applied_twice: u64,
}

impl FaultResult {
    /// Creates a result without measurements.
    pub fn empty(fault: String, tolerated: bool) -> Self {
        FaultResult {
            fault,
            tolerated,
            not_measured: None,
            metrics: Vec::new(),
            cycles: Vec::new(),
            lost: 0,
            applied_twice: 0,
        }
    }

    /// Records the safety check of this fault's cluster, and prefixes its violations with the fault's name. Each fault
    /// has its own cluster, so a violation clears only this fault's metrics.
    pub fn note_check(&mut self, safety: &mut Safety) {
        self.lost += safety.lost;
        self.applied_twice += safety.applied_twice;
        let name = &self.fault;
        safety.violations.iter_mut().for_each(|what| {
            if !what.starts_with(name.as_str()) {
                *what = format!("{name}: {what}");
            }
        });
        if !safety.violations.is_empty() {
            self.metrics.clear();
        }
    }
}

/// The measurements before, during and after one injection of a fault. Times are in nanoseconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultCycle {
    /// The affected replicas.
    pub replicas: Vec<u32>,
    /// The duration of the fault.
    pub fault_ns: u64,
    /// Commits per second before the fault.
    pub rate_before_per_s: f64,
    /// The longest time without a commit after the fault began.
    pub unavailability_ns: u64,
    /// The time from the fault's start to the first commit of a command that was due after that start. For a fault that
    /// is not tolerated, it is the time from the fault's end to the next commit. It is missing if there was no such
    /// commit.
    pub first_commit_ns: Option<u64>,
    /// The time until the commit rate is back at 95 % of the rate before the fault, from the same start as
    /// `first_commit_ns`; none if the rate did not recover during the observation.
    pub recovered_ns: Option<u64>,
    /// The time from the first commit until the backlog is no larger than before the fault.
    pub backlog_drain_ns: Option<u64>,
    /// 99th percentile of the response time before the fault.
    pub p99_before_ns: u64,
    /// 99th percentile of the response time of requests that were due during the fault.
    pub p99_during_ns: u64,
    /// The number of failed requests since the fault began.
    pub failed: u64,
    /// The number of commands that were both due and acknowledged during the fault. If the fault is not tolerated,
    /// anything but 0 violates safety.
    pub acknowledged_during: u64,
    /// The number of new views (terms) since the fault began.
    pub views: u64,
    /// The seed of the cluster and the load in virtual time; none in real time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The time from the fault's end until every replica had applied all commands that any replica had applied at that
    /// moment. It is measured only in virtual time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caught_up_ns: Option<u64>,
    /// The commits around the fault. They are kept only for the cycle with the median outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<FaultTimeline>,
}

/// The commits around a fault, counted in bins of equal length.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultTimeline {
    /// The start of the first bin, in seconds relative to the fault. It is negative because the bins start before the
    /// fault.
    pub from_s: f64,
    /// Length of a bin in seconds.
    pub bin_s: f64,
    /// Commits in each bin.
    pub commits: Vec<u64>,
}
