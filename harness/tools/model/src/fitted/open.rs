//! The model of open loops: response times as a function of load, derived from a queue's utilisation.

use consensus_bench_stats::Posynomial;
use serde::{Deserialize, Serialize};

use super::cells::{MeasuredCell, ModelledLoad};
use super::closed::CycleLaw;
use super::folds::{Candidate, ChosenLaw, Fitter, Move, PredictedQuantity, Predicts, choose, sizes_of};
use super::shape::{QueueLoad, SHAPES, Shape, queue_load};

/// The minimum number of cells with latencies. With fewer, a queue cannot be fitted when one is held out.
const MIN_CELLS: usize = 5;
/// The size of the grid of capacities that are tried between the lower and the upper bound, and the number of grids.
/// Each further grid lies between the neighbours of the best capacity so far.
const GRID_POINTS: usize = 13;
const GRID_PASSES: usize = 3;
/// The capacity corrections that are tried with [`Shape::ClosedLoop`], whose law already determines a capacity.
const CLOSED_LOOP_CORRECTIONS: [f64; 7] = [0.9, 1.0, 1.05, 1.15, 1.3, 1.6, 2.0];

/// If no cell is saturated, capacities up to this multiple of the highest throughput are tried.
const MAX_HEADROOM: f64 = 8.0;
/// The capacity exceeds a sustained rate by at least this factor, because that rate was below saturation.
const MIN_HEADROOM: f64 = 1.005;

/// The capacity of each cluster size in commits per second, before it is corrected with open loops.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "from", rename_all = "snake_case")]
pub enum Capacity {
    /// The peak of the closed loops' law.
    ClosedLoops {
        /// The law.
        law: CycleLaw,
        /// The largest measured client count.
        most_clients: f64,
    },
    /// The highest throughput measured in open loops, by cluster size.
    OpenLoops {
        /// The nanoseconds per commit, as a constant plus a multiple of the cluster size.
        ns: Posynomial,
    },
}

impl Capacity {
    /// Estimates the capacity from the law of closed loops if there is one, and otherwise from the open loops.
    pub fn of(
        closed: Option<&ChosenLaw<CycleLaw>>,
        closed_cells: &[MeasuredCell],
        open_cells: &[MeasuredCell],
    ) -> Option<Capacity> {
        if let Some(chosen) = closed {
            let most_clients = closed_cells.iter().map(|cell| cell.load.size()).fold(1.0, f64::max);
            return Some(Capacity::ClosedLoops { law: chosen.law.clone(), most_clients });
        }
        let highest = |size: usize| {
            let of_size = open_cells.iter().filter(|cell| cell.replicas == size);
            of_size.map(|cell| cell.throughput_per_s).fold(0.0, f64::max)
        };
        let sizes = sizes_of(open_cells);
        let rows: Vec<Vec<f64>> = sizes
            .iter()
            .map(|&size| if sizes.len() > 1 { vec![1.0, size as f64] } else { vec![1.0] })
            .collect();
        let times: Vec<f64> = sizes.iter().map(|&size| 1e9 / highest(size)).collect();
        Some(Capacity::OpenLoops { ns: Posynomial::fit(&rows, &times, 1.0)? })
    }

    /// Returns the capacity of a cluster of this size, in commits per second.
    pub fn per_s(&self, replicas: usize) -> f64 {
        match self {
            Capacity::ClosedLoops { law, most_clients } => law.peak_per_s(replicas, *most_clients),
            Capacity::OpenLoops { ns } => {
                let row = [1.0, replicas as f64];
                1e9 / ns.at(&row[..ns.weights.len().min(2)])
            }
        }
    }
}

impl Capacity {
    /// Returns whether the parameters are valid. This is checked for capacities read from a file.
    pub(crate) fn is_valid(&self) -> bool {
        match self {
            Capacity::ClosedLoops { law, most_clients } => law.is_valid() && *most_clients >= 1.0,
            Capacity::OpenLoops { ns } => ns.is_valid() && !ns.weights.is_empty() && ns.weights.len() <= 2,
        }
    }
}

/// A law for the response times of an open loop.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueueLaw {
    /// The way in which waiting times grow with the load.
    pub shape: Shape,
    /// The corrected capacity of each known cluster size, in commits per second.
    pub capacity_per_s: Vec<(usize, f64)>,
    /// The ratio of an open loop's capacity to the estimate of [`Capacity`].
    pub correction: f64,
    /// The law of closed loops, if the shape is based on it.
    pub cycle: Option<CycleLaw>,
    /// The fit of the median.
    pub p50: Posynomial,
    /// The fit of the 99th percentile.
    pub p99: Posynomial,
}

const P50: f64 = 0.5;
const P99: f64 = 0.99;

impl QueueLaw {
    fn fit(
        cells: &[MeasuredCell],
        shape: Shape,
        capacity: &[(usize, f64)],
        cycle: Option<&CycleLaw>,
    ) -> Option<QueueLaw> {
        let cycle = cycle.filter(|_| shape.uses_cycle_law());
        let of_size = |size: usize| capacity.iter().find(|known| known.0 == size).map(|known| known.1);
        let timed: Vec<&MeasuredCell> =
            cells.iter().filter(|cell| cell.p50_ns.is_some() && cell.p99_ns.is_some()).collect();
        if timed.len() + 1 < MIN_CELLS {
            return None;
        }
        let (least, most) = capacity_bounds(cells, &of_size)?;
        let fit_at = |correction: f64| {
            let seen = |cell: &&MeasuredCell| {
                queue_load(shape, cell.replicas, cell.load.size(), of_size(cell.replicas)?, correction, cycle)
            };
            let seen: Vec<QueueLoad> = timed.iter().map(seen).collect::<Option<_>>()?;
            let fit = |quantile, of: fn(&MeasuredCell) -> Option<f64>| {
                let rows =
                    seen.iter().map(|load| shape.term_values(load, quantile)).collect::<Option<Vec<_>>>()?;
                let values: Vec<f64> = timed.iter().filter_map(|cell| of(cell)).collect();
                let sum = Posynomial::fit(&rows, &values, 1.0)?;
                let squares = |(row, value): (&Vec<f64>, &f64)| (sum.at(row) / value).ln().powi(2);
                let cost: f64 = rows.iter().zip(&values).map(squares).sum();
                cost.is_finite().then_some((cost, sum))
            };
            let (of_p50, p50) = fit(P50, |cell| cell.p50_ns)?;
            let (of_p99, p99) = fit(P99, |cell| cell.p99_ns)?;
            let capacity_per_s = capacity.iter().map(|&(size, rate)| (size, rate * correction)).collect();
            let cycle = cycle.cloned();
            Some((of_p50 + of_p99, QueueLaw { shape, capacity_per_s, correction, cycle, p50, p99 }))
        };
        let better = |a: &(f64, QueueLaw), b: &(f64, QueueLaw)| a.0.total_cmp(&b.0);
        if shape == Shape::ClosedLoop {
            let tried = CLOSED_LOOP_CORRECTIONS.into_iter().filter(|correction| *correction >= least * 0.9);
            return tried.filter_map(fit_at).min_by(better).map(|(_, law)| law);
        }
        let mut best: Option<(f64, QueueLaw)> = None;
        let mut from = least;
        let mut to = most.max(least);
        for _ in 0..GRID_PASSES {
            let ratio = (to / from).powf(1.0 / (GRID_POINTS - 1) as f64);
            let tried = (0..GRID_POINTS).filter_map(|step| fit_at(from * ratio.powi(step as i32)));
            best = best.into_iter().chain(tried).min_by(better);
            let correction = best.as_ref()?.1.correction;
            from = (correction / ratio).max(least);
            to = (correction * ratio).min(most.max(least));
        }
        best.map(|(_, law)| law)
    }

    /// Returns the capacity of a cluster size in commits per second, or `None` if the size is unknown.
    pub(crate) fn capacity(&self, replicas: usize) -> Option<f64> {
        self.capacity_per_s.iter().find(|known| known.0 == replicas).map(|known| known.1)
    }

    /// Returns a copy that also covers this cluster size, given its uncorrected capacity.
    pub(crate) fn with_size(&self, replicas: usize, per_s: f64) -> QueueLaw {
        let mut law = self.clone();
        if law.capacity(replicas).is_none() {
            law.capacity_per_s.push((replicas, per_s * law.correction));
        }
        law
    }

    /// Returns whether the weights and capacities are valid. This is checked for laws read from a file.
    pub(crate) fn is_valid(&self) -> bool {
        let terms = self.shape.term_count();
        let cycles = self.cycle.iter().all(CycleLaw::is_valid);
        let sums = [&self.p50, &self.p99];
        cycles
            && sums.into_iter().all(|sum| sum.is_valid() && sum.weights.len() == terms)
            && self.capacity_per_s.iter().all(|(_, rate)| *rate > 0.0 && rate.is_finite())
    }
}

/// Returns the bounds of the true capacity, as factors of the estimate: above every rate that was sustained, and below
/// every rate that saturated the cluster.
fn capacity_bounds(cells: &[MeasuredCell], capacity: &impl Fn(usize) -> Option<f64>) -> Option<(f64, f64)> {
    let mut lower: f64 = 0.0;
    let mut upper = f64::INFINITY;
    for cell in cells {
        let known = capacity(cell.replicas)?;
        if cell.saturated {
            lower = lower.max(cell.throughput_per_s / known * 0.9);
            upper = upper.min(cell.load.size() / known);
        } else {
            lower = lower.max(cell.load.size() / known * MIN_HEADROOM);
        }
    }
    let most = if upper.is_finite() { upper } else { (lower * MAX_HEADROOM).max(1.0) };
    // The bounds may cross, because a cluster may sustain more in one probe than in another.
    (lower > 0.0).then_some((lower, most.max(lower * MIN_HEADROOM)))
}

impl Predicts for QueueLaw {
    fn measured(cell: &MeasuredCell) -> Vec<(PredictedQuantity, f64)> {
        if cell.saturated {
            return vec![(PredictedQuantity::Throughput, cell.throughput_per_s)];
        }
        // Below saturation the throughput equals the rate, so predicting it would not test the law.
        let quantiles = [(PredictedQuantity::P50, cell.p50_ns), (PredictedQuantity::P99, cell.p99_ns)];
        quantiles.into_iter().filter_map(|(quantity, value)| Some((quantity, value?))).collect()
    }

    fn predict(&self, replicas: usize, load: ModelledLoad, quantity: PredictedQuantity) -> Option<f64> {
        let ModelledLoad::Rate(rate) = load else { return None };
        let capacity = self.capacity(replicas)?;
        let row = |quantile| {
            let cycle = self.cycle.as_ref();
            let load =
                queue_load(self.shape, replicas, rate, capacity / self.correction, self.correction, cycle)?;
            self.shape.term_values(&load, quantile)
        };
        let value = match quantity {
            PredictedQuantity::Throughput => rate.min(capacity),
            _ if rate >= capacity => return None,
            PredictedQuantity::P50 => self.p50.at(&row(P50)?),
            PredictedQuantity::P99 => self.p99.at(&row(P99)?),
        };
        Some(value).filter(|value| value.is_finite() && *value > 0.0)
    }

    fn moved(&self, by: Move, replicas: usize) -> QueueLaw {
        let longer = |sum: &Posynomial, ns: f64| {
            let mut sum = sum.clone();
            // The first term of every shape is the fixed time, in nanoseconds or in cycles of a single client.
            let unit = match (self.shape, &self.cycle) {
                (Shape::BatchesOfFew, Some(law)) => law.alone_ns(replicas),
                _ => 1.0,
            };
            sum.weights[0] = (sum.weights[0] + ns / unit).max(0.0);
            sum
        };
        QueueLaw { p50: longer(&self.p50, by.p50_ns), p99: longer(&self.p99, by.p99_ns), ..self.clone() }
    }
}

/// Returns the law that predicts open loops best.
pub fn fit(cells: &[MeasuredCell], capacity: &Capacity) -> Option<ChosenLaw<QueueLaw>> {
    if cells.len() < MIN_CELLS {
        return None;
    }
    let sizes: Vec<(usize, f64)> =
        sizes_of(cells).into_iter().map(|size| (size, capacity.per_s(size))).collect();
    let candidate = |shape: Shape| {
        let sizes = sizes.clone();
        let cycle = match capacity {
            Capacity::ClosedLoops { law, .. } => Some(law.clone()),
            Capacity::OpenLoops { .. } => None,
        };
        let fit = move |cells: &[MeasuredCell]| QueueLaw::fit(cells, shape, &sizes, cycle.as_ref());
        Candidate { name: shape.name(), fit: Box::new(fit) as Box<Fitter<QueueLaw>> }
    };
    choose(cells, &SHAPES.map(candidate))
}

#[cfg(test)]
mod tests {
    use consensus_bench_stats::{congestion, mm1_response_quantile};

    use super::*;

    fn cell(rate: f64, throughput_per_s: f64, times: Option<(f64, f64)>) -> MeasuredCell {
        MeasuredCell {
            replicas: 3,
            load: ModelledLoad::Rate(rate),
            throughput_per_s,
            noise: None,
            p50_ns: times.map(|times| times.0),
            p99_ns: times.map(|times| times.1),
            saturated: throughput_per_s < 0.97 * rate,
            scenario: "s".into(),
        }
    }

    const RATES: [f64; 8] = [100.0, 1_000.0, 2_000.0, 4_000.0, 6_000.0, 8_000.0, 9_000.0, 9_500.0];

    #[test]
    fn fit_recovers_an_mm1_queue_and_its_capacity() {
        // A service time of 100 µs, plus 1 ms for the links.
        let time = |rate: f64, quantile| 1e6 + mm1_response_quantile(1e5, rate / 1e4, quantile);
        let mut cells: Vec<MeasuredCell> =
            RATES.map(|rate| cell(rate, rate, Some((time(rate, P50), time(rate, P99))))).into();
        cells.push(cell(20_000.0, 10_000.0, None));
        let capacity = Capacity::of(None, &[], &cells).unwrap();
        let chosen = fit(&cells, &capacity).unwrap();
        assert_eq!(chosen.candidate, Shape::Mm1.name(), "{:?}", chosen.compared);
        let found =
            chosen.predict((3, ModelledLoad::Rate(7_000.0)), PredictedQuantity::P99, false, false).unwrap();
        assert!((found.value / time(7_000.0, P99) - 1.0).abs() < 0.05, "{found:?}");
        let capacity = chosen.law.capacity(3).unwrap();
        assert!((capacity / 1e4 - 1.0).abs() < 0.05, "{capacity}");
        assert_eq!(chosen.law.predict(3, ModelledLoad::Rate(20_000.0), PredictedQuantity::P99), None);
        assert_eq!(
            chosen.law.predict(3, ModelledLoad::Rate(20_000.0), PredictedQuantity::Throughput),
            Some(capacity)
        );
    }

    #[test]
    fn fit_recognises_a_batching_queue() {
        let time =
            |rate: f64, by: f64| 4e5 + by * (3e4 * (1.0 - rate / 1e4) + 1e5 * congestion(rate / 1e4, 4.0));
        let cells: Vec<MeasuredCell> =
            RATES.map(|rate| cell(rate, rate, Some((time(rate, 1.0), time(rate, 3.0))))).into();
        let chosen = fit(&cells, &Capacity::of(None, &[], &cells).unwrap()).unwrap();
        assert!(chosen.candidate.starts_with("batching"), "{:?}", chosen.compared);
        assert!(chosen.compared.len() > 1 && chosen.law.is_valid());
        let moved = chosen.law.with_size(7, 5_000.0);
        assert!(
            moved.capacity(7).is_some()
                && moved.predict(7, ModelledLoad::Rate(10.0), PredictedQuantity::P50).is_some()
        );
    }

    #[test]
    fn capacity_lies_between_sustained_and_saturating_rates() {
        let cells = [cell(9_000.0, 9_000.0, None), cell(12_000.0, 9_500.0, None)];
        let (least, most) = capacity_bounds(&cells, &|_| Some(10_000.0)).unwrap();
        assert!((least - 0.9 * MIN_HEADROOM).abs() < 1e-9 && (most - 1.2).abs() < 1e-9);
        assert!(capacity_bounds(&cells, &|_| None).is_none());
    }
}
