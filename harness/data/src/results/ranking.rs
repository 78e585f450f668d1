//! Comparisons between the protocols of one run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Better;

/// A comparison of the protocols of a run. It compares only results with the same scenario, network, storage and
/// guarantee, and only if there are at least two.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Analysis {
    /// One ranking for each scenario and each metric that has a better direction, unless the metric is 0 in all rows.
    pub rankings: Vec<Ranking>,
    /// The costs per commit of every row.
    pub costs: Vec<Costs>,
    /// Latency against offered rate, for every pair of rows that have such curves.
    pub crossings: Vec<CurveComparison>,
}

/// The order of protocols in one metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Ranking {
    /// Scenario.
    pub scenario: String,
    /// The transport between replicas.
    pub network: String,
    /// The log storage.
    pub storage: String,
    /// Name of the metric, ending in its unit.
    pub metric: String,
    /// Unit.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The basis on which ties were decided; the weakest one, if several were used.
    pub basis: Basis,
    /// The guarantee that all rows share. Rows with different guarantees are not comparable.
    #[serde(default)]
    pub promise: String,
    /// Rows from best to worst.
    pub places: Vec<Place>,
    /// The rows that are not ranked.
    pub not_ranked: Vec<NotRanked>,
    /// A caveat about the ranking, which only older results have.
    pub note: Option<String>,
}

/// The method that decided whether two rows differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Basis {
    /// The rows are compared in pairs of blocks, which have the same requests at the same offset. They tie if the 95 %
    /// interval of the blocks' ratio includes 1, or if the blocks contradict the totals.
    Paired,
    /// The rows are compared by their own 95 % intervals, and tie if these overlap.
    Intervals,
    /// The rows have no intervals, so they tie only if their values are equal. A difference may be due to chance.
    Values,
}

/// A row's rank in a ranking.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Place {
    /// The rank, starting at 1. A new rank begins where every earlier row differs significantly from every later row,
    /// and is one more than the number of earlier rows.
    pub place: usize,
    /// Name of the row: protocol, network and storage.
    pub protocol: String,
    /// The metric's value.
    pub value: f64,
    /// The lower end of the value's 95 % interval, or of the bracket that contains the value.
    pub lower: Option<f64>,
    /// The upper end; also none if the interval has a lower end but is unbounded above.
    pub upper: Option<f64>,
    /// This row's value divided by the best row's; none for the best row, or if the ratio is undefined.
    pub ratio_to_best: Option<Ratio>,
    /// Whether the row does not differ significantly from the one before.
    pub tied_with_previous: bool,
}

/// The ratio of two rows' values.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Ratio {
    /// The Hodges-Lehmann estimate of the blocks' ratios for paired rows, and otherwise the ratio of the values.
    pub value: f64,
    /// The lower end of the ratio's 95 % interval. For unpaired rows, it is the lowest ratio that their two intervals
    /// allow.
    pub lower: Option<f64>,
    /// Upper end.
    pub upper: Option<f64>,
    /// The two-sided p-value of the signed-rank test over the blocks; none if the rows are not paired.
    pub p: Option<f64>,
}

/// A row that is not ranked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotRanked {
    /// Name of the row.
    pub protocol: String,
    /// The reason, on one line.
    pub reason: String,
}

/// The costs per commit of one row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Costs {
    /// Scenario.
    pub scenario: String,
    /// The transport between replicas.
    pub network: String,
    /// The log storage.
    pub storage: String,
    /// Name of the row.
    pub protocol: String,
    /// The measured costs per commit: CPU time, messages, bytes, flushes and allocations.
    pub costs: Vec<Cost>,
}

/// One cost of a commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    /// Name of the metric.
    pub metric: String,
    /// Unit.
    pub unit: String,
    /// The cost.
    pub value: f64,
    /// Lower end of its 95 % interval.
    pub lower: Option<f64>,
    /// Upper end.
    pub upper: Option<f64>,
    /// The cost divided by the cheapest row's cost; none if that is zero.
    pub ratio_to_cheapest: Option<f64>,
}

/// Latency of two rows against the offered rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CurveComparison {
    /// Scenario.
    pub scenario: String,
    /// The transport between replicas.
    pub network: String,
    /// The log storage.
    pub storage: String,
    /// The guarantee that both rows share.
    #[serde(default)]
    pub promise: String,
    /// The latency metric: `response_ns_p50` or `response_ns_p99`.
    pub metric: String,
    /// Name of the first row.
    pub a: String,
    /// Name of the second row.
    pub b: String,
    /// Lowest rate that both curves cover.
    pub from_per_s: f64,
    /// Highest rate that both curves cover.
    pub to_per_s: f64,
    /// The result of the comparison in that range of rates.
    pub outcome: CurveOutcome,
}

/// The result of comparing two latency curves.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum CurveOutcome {
    /// The curves cross.
    Crosses {
        /// The crossings, in ascending order of rate.
        crossings: Vec<Crossing>,
    },
    /// One curve has the lower latency wherever the curves differ.
    Throughout {
        /// The name of the row with the lower latency.
        lower: String,
    },
    /// The curves never differ by more than the probes can resolve.
    Alike,
    /// The curves have no common range of rates, or one has fewer than two usable probes.
    NotComparable,
}

/// A point at which two curves cross.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Crossing {
    /// Offered requests per second.
    pub rate_per_s: f64,
    /// Name of the row with the lower latency below that rate.
    pub lower_below: String,
    /// Name of the row with the lower latency above that rate.
    pub lower_above: String,
}
