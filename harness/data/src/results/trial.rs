//! The goal of a trial of settings, and the measurements of one block.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Better;
use crate::metric;

/// Values of tunables by name. Tunables that are missing have their defaults.
pub type SettingValues = BTreeMap<String, f64>;

/// The goal that settings are optimised for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Commits per second of a closed loop.
    MaxThroughput,
    /// The 99th percentile of the response time.
    MinP99,
    /// CPU time per commit, from the cost model in virtual time.
    MinCost,
}

impl Goal {
    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Goal::MaxThroughput => "max-throughput",
            Goal::MinP99 => "min-p99",
            Goal::MinCost => "min-cost",
        }
    }

    /// Returns the name of the metric to optimise.
    pub fn metric(self) -> &'static str {
        match self {
            Goal::MaxThroughput => metric::THROUGHPUT_PER_S.name(),
            Goal::MinP99 => metric::RESPONSE_NS_P99.name(),
            Goal::MinCost => metric::CPU_NS_PER_COMMIT.name(),
        }
    }

    /// Returns the direction in which the goal's metric is better.
    pub fn better(self) -> Better {
        match self {
            Goal::MaxThroughput => Better::Higher,
            Goal::MinP99 | Goal::MinCost => Better::Lower,
        }
    }
}

/// The measurements of one block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Sample {
    /// Commits per second.
    pub throughput_per_s: f64,
    /// The median response time in nanoseconds. In an open loop, a failed request counts as the timeout.
    pub response_ns_p50: f64,
    /// 99th percentile of the response time.
    pub response_ns_p99: f64,
    /// CPU time per commit in nanoseconds, excluding the load generator's thread. In virtual time it comes from the
    /// cost model. It is missing if the system does not report it, or if all costs are zero.
    pub cpu_ns_per_commit: Option<f64>,
    /// Share of the requests that were acknowledged in time.
    pub success: f64,
    /// The reasons why the wall-clock numbers are unreliable on their own; always empty in virtual time.
    pub disturbed: Vec<String>,
}

impl Sample {
    /// The metrics of a sample, and which way each is better.
    pub const METRICS: [(&'static str, Better); 4] = [
        (metric::THROUGHPUT_PER_S.name(), Better::Higher),
        (metric::RESPONSE_NS_P50.name(), Better::Lower),
        (metric::RESPONSE_NS_P99.name(), Better::Lower),
        (metric::CPU_NS_PER_COMMIT.name(), Better::Lower),
    ];

    /// Returns the metric with this name, or `None` if it was not measured.
    pub fn metric(&self, name: &str) -> Option<f64> {
        let values = [
            (metric::THROUGHPUT_PER_S, Some(self.throughput_per_s)),
            (metric::RESPONSE_NS_P50, Some(self.response_ns_p50)),
            (metric::RESPONSE_NS_P99, Some(self.response_ns_p99)),
            (metric::CPU_NS_PER_COMMIT, self.cpu_ns_per_commit),
        ];
        values.into_iter().find(|(key, _)| key.name() == name)?.1.filter(|value| value.is_finite())
    }
}
