//! The shapes that are fitted to open loops. Each describes how a queue's response times grow with its load.

use consensus_bench_stats::{congestion, mg1_mean_wait, mm1_response_quantile};
use serde::{Deserialize, Serialize};

use super::closed::CycleLaw;

/// The way in which waiting times grow with the utilisation ρ = rate ÷ capacity.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "queue", rename_all = "snake_case")]
pub enum Shape {
    /// A fixed time, and the response time of an M/M/1 queue.
    Mm1,
    /// A fixed time, a wake-up with probability 1 − ρ, and the wait of an M/D/1 queue.
    Md1,
    /// Like `Md1`, but with a wait proportional to ρ^k/(1 − ρ). A server that handles all waiting requests as one batch
    /// keeps up until close to saturation.
    Batching {
        /// The exponent k.
        sharpness: f64,
    },
    /// A fixed time, a wake-up, and the cycle time of a closed loop with the same throughput. This assumes that
    /// batching affects both kinds of loop alike.
    ClosedLoop,
    /// Multiples of a single client's cycle time: a constant, terms in √ρ for the commits in progress (one of which
    /// grows with the cluster size), and a queue's wait. This suits protocols that form batches of only a few commands
    /// and send all their messages for each batch.
    BatchesOfFew,
}

/// The shapes that are tried, the simplest first.
pub(super) const SHAPES: [Shape; 7] = [
    Shape::Mm1,
    Shape::Md1,
    Shape::Batching { sharpness: 2.0 },
    Shape::Batching { sharpness: 4.0 },
    Shape::Batching { sharpness: 8.0 },
    Shape::ClosedLoop,
    Shape::BatchesOfFew,
];

impl Shape {
    pub(super) fn name(self) -> String {
        match self {
            Shape::Mm1 => "M/M/1 plus a fixed time".into(),
            Shape::Md1 => "M/D/1 plus a fixed time and wake-ups".into(),
            Shape::Batching { sharpness } => {
                format!("batching queue, ρ^{sharpness}/(1 − ρ), plus a fixed time and wake-ups")
            }
            Shape::ClosedLoop => "the closed loop of equal throughput, plus a fixed time and wake-ups".into(),
            Shape::BatchesOfFew => "batches of few commands, √ρ, plus ρ/(1 − ρ)".into(),
        }
    }

    /// Returns whether the shape is based on the law of closed loops.
    pub(super) fn uses_cycle_law(self) -> bool {
        matches!(self, Shape::ClosedLoop | Shape::BatchesOfFew)
    }

    /// Returns the number of weights in a law of this shape.
    pub(super) fn term_count(self) -> usize {
        if self == Shape::Mm1 { 3 } else { 4 }
    }

    /// Returns the terms of a quantile's response time, in nanoseconds. Each is of the order of 1 or of a service time,
    /// so that the weights are comparable.
    pub(super) fn term_values(self, load: &QueueLoad, quantile: f64) -> Option<Vec<f64>> {
        let QueueLoad { replicas, service_ns, utilisation, .. } = *load;
        let n = replicas as f64;
        let row = match self {
            Shape::Mm1 => vec![1.0, n, mm1_response_quantile(service_ns, utilisation, quantile)],
            Shape::Md1 => vec![1.0, n, 1.0 - utilisation, mg1_mean_wait(service_ns, 0.0, utilisation)],
            Shape::Batching { sharpness } => {
                vec![1.0, n, 1.0 - utilisation, service_ns * congestion(utilisation, sharpness)]
            }
            Shape::ClosedLoop => vec![1.0, n, (1.0 - utilisation).max(0.0), load.cycle_ns?],
            Shape::BatchesOfFew => {
                let batches = utilisation.sqrt();
                [1.0, batches, n * batches, congestion(utilisation, 1.0)]
                    .map(|term| term * load.alone_ns)
                    .into()
            }
        };
        Some(row)
    }
}

/// A load expressed in the terms of a queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueueLoad {
    replicas: usize,
    /// Time of a commit at capacity, in nanoseconds.
    service_ns: f64,
    /// Rate ÷ capacity.
    utilisation: f64,
    /// The cycle time of a closed loop with the same throughput, or `None` without a law of closed loops or beyond its
    /// peak.
    cycle_ns: Option<f64>,
    /// The cycle time of a single client, or 1 without a law of closed loops.
    alone_ns: f64,
}

/// Converts a rate to a queue's load on a cluster whose capacity is `known` times `correction`.
pub(super) fn queue_load(
    shape: Shape,
    replicas: usize,
    per_s: f64,
    known: f64,
    correction: f64,
    cycle: Option<&CycleLaw>,
) -> Option<QueueLoad> {
    let service_ns = 1e9 / (known * correction);
    // A rate beyond the peak of the closed loops' law has no cycle time, so the shape based on it does not apply.
    let cycle_ns = cycle
        .filter(|_| shape == Shape::ClosedLoop)
        .and_then(|law| law.cycle_at_rate(replicas, per_s / correction));
    let alone_ns = cycle.map_or(1.0, |law| law.alone_ns(replicas));
    Some(QueueLoad { replicas, service_ns, utilisation: per_s * service_ns / 1e9, cycle_ns, alone_ns })
}
