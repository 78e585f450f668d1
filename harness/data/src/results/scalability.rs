//! The results of the scalability measurement.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Throughput by size of the cluster and number of clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Scalability {
    /// All measured combinations, ordered by cluster size first.
    pub cells: Vec<ScalabilityCell>,
    /// The Universal Scalability Law over the number of clients, for each size.
    pub fits: Vec<UslFit>,
    /// The cluster sizes that have no fit.
    pub not_fitted: Vec<NotFitted>,
}

impl Scalability {
    /// Returns the cell with the highest measured throughput for this cluster size.
    pub fn best_of(&self, replicas: usize) -> Option<&ScalabilityCell> {
        let cells = self.cells.iter().filter(|cell| cell.replicas == replicas);
        cells.max_by(|a, b| a.throughput_per_s.total_cmp(&b.throughput_per_s))
    }
}

/// A size of the cluster without a fit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NotFitted {
    /// The number of replicas.
    pub replicas: usize,
    /// The reason why there is no fit, on one line.
    pub reason: String,
}

/// The closed-loop throughput for one cluster size and client count.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScalabilityCell {
    /// The number of replicas.
    pub replicas: usize,
    /// Clients, each with one request in flight.
    pub clients: usize,
    /// Commits per second of all rounds together. Every round commits the same number of commands,
    /// so this is the harmonic mean of the rounds.
    pub throughput_per_s: f64,
    /// Lower end of the 95 % interval over the rounds; none with less than two.
    pub lower: Option<f64>,
    /// Upper end.
    pub upper: Option<f64>,
    /// The throughput of each round. The rounds are the blocks of the confidence interval.
    pub rounds_per_s: Vec<f64>,
    /// The throughput divided by that of the fewest clients at the same cluster size; none if the divisor is zero.
    pub speed_up: Option<f64>,
    /// The speed-up divided by the ratio of the client counts. It is 1 if every client adds as much as the first.
    pub efficiency: Option<f64>,
    /// The throughput divided by that of the smallest cluster with the same number of clients, which shows the cost of
    /// more replicas; none if the divisor is zero.
    pub against_smallest: Option<f64>,
}

/// The Universal Scalability Law X(c) = λc / (1 + σ(c − 1) + κc(c − 1)), fitted to the cells of one cluster size.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct UslFit {
    /// The number of replicas.
    pub replicas: usize,
    /// λ, commits per second of one client.
    pub lambda_per_s: Estimate,
    /// σ, the share that is serial: contention.
    pub sigma: Estimate,
    /// κ, the cost of agreement between clients: coherency.
    pub kappa: Estimate,
    /// The number of clients at which throughput peaks; none if there is no peak (κ = 0), or if it lies beyond 100
    /// times the highest measured client count.
    pub peak_clients: Option<Estimate>,
    /// The peak throughput, or the limit that the throughput approaches; none if it exceeds 100 times the highest
    /// measured throughput, because the data cannot support such an estimate.
    pub peak_per_s: Option<Estimate>,
    /// Share of the variance that the law explains; negative when the mean would explain more.
    pub r_squared: f64,
}

/// A parameter with its 95 % interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Estimate {
    /// Best fit.
    pub value: f64,
    /// Lower end; none unless every cell has two rounds, and none if the end itself is implausibly large.
    pub lower: Option<f64>,
    /// The upper end; also none if the interval has a lower end but is unbounded above.
    pub upper: Option<f64>,
}
