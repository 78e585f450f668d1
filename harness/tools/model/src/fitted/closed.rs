//! The model of closed loops: throughput and latency as functions of clients and replicas, derived from the cycle time.

use consensus_bench_data::results::Estimate;
use consensus_bench_stats::{Posynomial, jackknife_interval};
use serde::{Deserialize, Serialize};

use super::cells::{MeasuredCell, ModelledLoad};
use super::folds::{Candidate, ChosenLaw, Move, PredictedQuantity, Predicts, choose, sizes_of};

/// Sharpness of the laws that are tried. 1 is the Universal Scalability Law.
const SHARPNESS: [f64; 3] = [1.0, 2.0, 4.0];
/// The minimum number of cells. With fewer, leave-one-out validation cannot distinguish the laws.
const MIN_CELLS: usize = 4;
/// The search for the peak throughput goes up to this multiple of the largest measured client count.
const PEAK_SEARCH_FACTOR: f64 = 4.0;
/// The number of steps in that search.
const PEAK_SEARCH_STEPS: u32 = 60;
/// The search for the client count that gives a certain rate covers this number down to its reciprocal, because at low
/// rates the average is below one client. Each step bisects the range on a logarithmic scale.
const MAX_CLIENTS: f64 = 1e6;
const RATE_SEARCH_STEPS: i32 = 30;

/// A term of the cycle time: clients^`clients` · replicas^`replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Term {
    /// The exponent of the client count: 0 for the fixed part of a cycle, 1 for the cost of each client, 2 for the cost
    /// of each pair, and ½ for work shared in batches that grow with the number of clients.
    pub clients: f64,
    /// The exponent of the cluster size.
    pub replicas: u8,
}

impl Term {
    fn at(self, replicas: usize, clients: f64) -> f64 {
        clients.powf(self.clients) * (replicas as f64).powi(i32::from(self.replicas))
    }
}

/// A law for the cycle time of a closed loop: the nanoseconds from a client's request to its next one.
///
/// With c clients on n replicas the cycle time is (Σ (w c^i n^j)^m)^(1/m). By Little's law, the throughput is c divided
/// by it. With m = 1 and one size this is the Universal Scalability Law: X = λc/(1 + σ(c − 1) + κc(c − 1)) has the
/// cycle time (1 − σ)/λ + (σ − κ)/λ · c + κ/λ · c².
///
/// A larger m models a pipeline, which is as fast as its slowest stage. This gives the asymptotic bounds of Denning and
/// Buzen (*The Operational Analysis of Queueing Network Models*, ACM Computing Surveys 1978), X ≤ min(c/Z, C), with a
/// smooth corner.
///
/// The √c terms are for protocols in which every replica forms its own batches: more clients then make batches both
/// larger and more numerous. The powers of n let one law cover all cluster sizes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CycleLaw {
    /// The terms.
    pub terms: Vec<Term>,
    /// The fit of the mean cycle time, derived from the throughput.
    pub mean: Posynomial,
    /// The fits of the median and the 99th percentile, or `None` if latency was not measured.
    pub quantiles: Option<(Posynomial, Posynomial)>,
}

impl CycleLaw {
    fn term_values(&self, replicas: usize, clients: f64) -> Vec<f64> {
        self.terms.iter().map(|term| term.at(replicas, clients)).collect()
    }

    fn fit(cells: &[MeasuredCell], terms: &[Term], sharpness: f64) -> Option<CycleLaw> {
        if cells.len() < MIN_CELLS - 1 {
            return None;
        }
        let terms = supported_terms(terms, cells);
        let rows = |cells: &[&MeasuredCell]| -> Vec<Vec<f64>> {
            let row = |cell: &&MeasuredCell| {
                terms.iter().map(|term| term.at(cell.replicas, cell.load.size())).collect()
            };
            cells.iter().map(row).collect()
        };
        let fit = |of: &dyn Fn(&MeasuredCell) -> Option<f64>| {
            let known: Vec<&MeasuredCell> = cells.iter().filter(|cell| of(cell).is_some()).collect();
            let values: Vec<f64> = known.iter().filter_map(|cell| of(cell)).collect();
            (known.len() + 1 >= MIN_CELLS).then(|| Posynomial::fit(&rows(&known), &values, sharpness))?
        };
        let mean = fit(&|cell| Some(cell.load.size() / cell.throughput_per_s * 1e9))?;
        let quantiles = fit(&|cell| cell.p50_ns).zip(fit(&|cell| cell.p99_ns));
        Some(CycleLaw { terms, mean, quantiles })
    }

    /// Returns the peak throughput of a cluster size in commits per second, searching up to four times `most_clients`.
    pub(crate) fn peak_per_s(&self, replicas: usize, most_clients: f64) -> f64 {
        let last = most_clients.max(1.0) * PEAK_SEARCH_FACTOR;
        let at = |step: u32| last.powf(f64::from(step) / f64::from(PEAK_SEARCH_STEPS));
        (0..=PEAK_SEARCH_STEPS).map(at).map(|clients| self.throughput(replicas, clients)).fold(0.0, f64::max)
    }

    /// Returns the cycle time with a single client, in nanoseconds.
    pub(crate) fn alone_ns(&self, replicas: usize) -> f64 {
        1e9 / self.throughput(replicas, 1.0)
    }

    /// Returns the cycle time in nanoseconds at the client count that achieves this rate, or `None` if no count does.
    /// By Little's law, an open loop at that rate has about as many commands in flight.
    pub(crate) fn cycle_at_rate(&self, replicas: usize, per_s: f64) -> Option<f64> {
        let mut few = MAX_CLIENTS.recip();
        let mut many = MAX_CLIENTS;
        let is_enough = |clients: f64| self.throughput(replicas, clients) >= per_s;
        if !is_enough(many) {
            // Throughput may fall again with many clients.
            many = (0..RATE_SEARCH_STEPS)
                .map(|step| MAX_CLIENTS / 2f64.powi(step))
                .find(|&clients| is_enough(clients))?;
        }
        for _ in 0..RATE_SEARCH_STEPS {
            let middle = (few * many).sqrt();
            if is_enough(middle) { many = middle } else { few = middle }
        }
        Some(many * 1e9 / self.throughput(replicas, many))
    }

    fn throughput(&self, replicas: usize, clients: f64) -> f64 {
        clients * 1e9 / self.mean.at(&self.term_values(replicas, clients))
    }

    /// Returns λ, σ and κ for a cluster size, if this law is the Universal Scalability Law.
    fn usl_parameters(&self, replicas: usize) -> Option<[f64; 3]> {
        if self.mean.sharpness != 1.0 || self.terms.iter().any(|term| term.clients == BATCHING_EXPONENT) {
            return None;
        }
        let part = |clients: f64| {
            let of = |(term, weight): (&Term, &f64)| {
                if term.clients == clients { weight * term.at(replicas, 1.0) } else { 0.0 }
            };
            self.terms.iter().zip(&self.mean.weights).map(of).sum::<f64>()
        };
        let fixed = part(0.0);
        let each = part(1.0);
        let pair = part(2.0);
        let lambda = 1e9 / (fixed + each + pair);
        Some([lambda, lambda / 1e9 * (each + pair), lambda / 1e9 * pair])
    }

    /// Lengthens the fixed part of a sum by `longer_ns`. The fixed part moves into a new last term, which is 1 for
    /// every size.
    fn lengthen_fixed_part(&self, sum: &Posynomial, longer_ns: f64, replicas: usize) -> Posynomial {
        let weighed = || self.terms.iter().zip(&sum.weights);
        let fixed = weighed().filter(|(term, _)| term.clients == 0.0);
        let before: f64 =
            fixed.map(|(term, weight)| weight * term.at(replicas, 1.0).powf(sum.sharpness)).sum();
        let after = (before.powf(sum.sharpness.recip()) + longer_ns).max(0.0).powf(sum.sharpness);
        let others = weighed().map(|(term, weight)| if term.clients == 0.0 { 0.0 } else { *weight });
        Posynomial { weights: others.chain([after]).collect(), ..sum.clone() }
    }

    /// Returns whether the weights are valid and match the terms. This is checked for laws read from a file.
    pub(crate) fn is_valid(&self) -> bool {
        let sums = std::iter::once(&self.mean).chain(self.quantiles.iter().flat_map(|(p50, p99)| [p50, p99]));
        sums.into_iter().all(|sum| sum.is_valid() && sum.weights.len() == self.terms.len())
    }
}

/// Returns the terms that the cells can determine: c² needs four client counts, and n^j needs more than j cluster
/// sizes.
fn supported_terms(terms: &[Term], cells: &[MeasuredCell]) -> Vec<Term> {
    let sizes = sizes_of(cells).len();
    let mut loads: Vec<f64> = cells.iter().map(|cell| cell.load.size()).collect();
    loads.sort_by(f64::total_cmp);
    loads.dedup();
    // The number of distinct client counts needed: two for c, and four for c² and √c.
    let needed = |clients: f64| match clients {
        0.0 => 1,
        1.0 => 2,
        _ => 4,
    };
    let fits = |term: &&Term| usize::from(term.replicas) < sizes && loads.len() >= needed(term.clients);
    terms.iter().filter(fits).copied().collect()
}

/// The exponent of the client count in the terms that model batching.
const BATCHING_EXPONENT: f64 = 0.5;

/// Returns the candidate terms. The fixed and per-client parts go up to n², because every replica may send to every
/// other.
fn candidate_terms(with_batches: bool) -> Vec<Term> {
    let of = |clients: f64, most: u8| (0..=most).map(move |replicas| Term { clients, replicas });
    let batches = of(BATCHING_EXPONENT, 2).filter(move |_| with_batches);
    of(0.0, 2).chain(of(1.0, 2)).chain(of(2.0, 1)).chain(batches).collect()
}

impl Predicts for CycleLaw {
    fn measured(cell: &MeasuredCell) -> Vec<(PredictedQuantity, f64)> {
        let quantiles = cell.p50_ns.map(|p50| (PredictedQuantity::P50, p50)).into_iter();
        let quantiles = quantiles.chain(cell.p99_ns.map(|p99| (PredictedQuantity::P99, p99)));
        std::iter::once((PredictedQuantity::Throughput, cell.throughput_per_s)).chain(quantiles).collect()
    }

    fn predict(&self, replicas: usize, load: ModelledLoad, quantity: PredictedQuantity) -> Option<f64> {
        let ModelledLoad::Clients(clients) = load else { return None };
        let row = self.term_values(replicas, clients as f64);
        let value = match quantity {
            PredictedQuantity::Throughput => self.throughput(replicas, clients as f64),
            PredictedQuantity::P50 => self.quantiles.as_ref()?.0.at(&row),
            PredictedQuantity::P99 => self.quantiles.as_ref()?.1.at(&row),
        };
        Some(value).filter(|value| value.is_finite() && *value > 0.0)
    }

    /// Lengthens only the fixed part of the cycle. The part that each client adds is CPU work and does not change.
    fn moved(&self, by: Move, replicas: usize) -> CycleLaw {
        let one = Term { clients: 0.0, replicas: 0 };
        CycleLaw {
            terms: self.terms.iter().copied().chain([one]).collect(),
            mean: self.lengthen_fixed_part(&self.mean, by.p50_ns, replicas),
            quantiles: self.quantiles.as_ref().map(|(p50, p99)| {
                (
                    self.lengthen_fixed_part(p50, by.p50_ns, replicas),
                    self.lengthen_fixed_part(p99, by.p99_ns, replicas),
                )
            }),
        }
    }
}

/// Returns the law that predicts closed loops best, or `None` if there are too few cells or no law fits.
pub fn fit(cells: &[MeasuredCell]) -> Option<ChosenLaw<CycleLaw>> {
    if cells.len() < MIN_CELLS {
        return None;
    }
    let candidate = |(with_batches, sharpness): (bool, f64)| Candidate {
        name: match (with_batches, sharpness) {
            (false, 1.0) => "Universal Scalability Law".into(),
            (true, 1.0) => "Universal Scalability Law with growing batches".into(),
            (false, _) => format!("asymptotic bounds with a corner of sharpness {sharpness}"),
            (true, _) => format!("growing batches with a corner of sharpness {sharpness}"),
        },
        fit: Box::new(move |cells: &[MeasuredCell]| {
            CycleLaw::fit(cells, &candidate_terms(with_batches), sharpness)
        }),
    };
    let shapes =
        [false, true].into_iter().flat_map(|batches| SHARPNESS.map(|sharpness| (batches, sharpness)));
    choose(cells, &shapes.map(candidate).collect::<Vec<_>>())
}

/// The law's parameters for one cluster size, in the usual terms of the Universal Scalability Law.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SizeParameters {
    /// The number of replicas.
    pub replicas: usize,
    /// λ, commits per second of one client.
    pub lambda_per_s: Estimate,
    /// σ, the serial fraction, or `None` if the law is not the Universal Scalability Law.
    pub sigma: Option<Estimate>,
    /// κ, the coherency cost of each pair of clients.
    pub kappa: Option<Estimate>,
    /// The peak throughput with up to four times the largest measured client count.
    pub peak_per_s: Estimate,
}

/// Returns the parameters for each cluster size, with jackknife intervals over the cells.
pub(crate) fn parameters(chosen: &ChosenLaw<CycleLaw>, cells: &[MeasuredCell]) -> Vec<SizeParameters> {
    let most = cells.iter().map(|cell| cell.load.size()).fold(1.0, f64::max);
    let with_interval = |of: &dyn Fn(&CycleLaw) -> Option<f64>| {
        let value = of(&chosen.law)?;
        let without: Vec<f64> = chosen.by_cell.iter().filter_map(|fold| of(&fold.law)).collect();
        // Use logarithms if possible: the interval then stays positive, and halving and doubling weigh the same.
        let positive = value > 0.0 && without.iter().all(|value| *value > 0.0);
        let interval = match positive {
            true => {
                let logarithms: Vec<f64> = without.iter().map(|value| value.ln()).collect();
                jackknife_interval(value.ln(), &logarithms).map(|(lower, upper)| (lower.exp(), upper.exp()))
            }
            false => jackknife_interval(value, &without).map(|(lower, upper)| (lower.max(0.0), upper)),
        };
        let interval = interval.filter(|(_, upper)| upper.is_finite());
        Some(Estimate { value, lower: interval.map(|ends| ends.0), upper: interval.map(|ends| ends.1) })
    };
    let of_size = |replicas: usize| {
        Some(SizeParameters {
            replicas,
            lambda_per_s: with_interval(&|law| Some(law.throughput(replicas, 1.0)))?,
            sigma: with_interval(&|law| Some(law.usl_parameters(replicas)?[1])),
            kappa: with_interval(&|law| Some(law.usl_parameters(replicas)?[2])),
            peak_per_s: with_interval(&|law| Some(law.peak_per_s(replicas, most)))?,
        })
    };
    sizes_of(cells).into_iter().filter_map(of_size).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(replicas: usize, clients: usize, throughput_per_s: f64) -> MeasuredCell {
        let load = ModelledLoad::Clients(clients);
        let scenario = "s".into();
        let noise = None;
        let p50_ns = None;
        let p99_ns = None;
        let saturated = false;
        MeasuredCell { replicas, load, throughput_per_s, noise, p50_ns, p99_ns, saturated, scenario }
    }

    /// Returns cells with σ = 0.05, κ = 0.001 and λ = 3000 ÷ n for each size n.
    fn scalable() -> Vec<MeasuredCell> {
        let law = |n: f64, c: f64| 3_000.0 / n * c / (1.0 + 0.05 * (c - 1.0) + 0.001 * c * (c - 1.0));
        let cells = |n: usize| [1, 2, 4, 8, 16, 32, 64].map(|c| cell(n, c, law(n as f64, c as f64)));
        [3, 5, 7, 9].into_iter().flat_map(cells).collect()
    }

    #[test]
    fn fit_recovers_the_scalability_law() {
        let cells = scalable();
        let chosen = fit(&cells).unwrap();
        assert_eq!(chosen.candidate, "Universal Scalability Law");
        let five = &parameters(&chosen, &cells)[1];
        assert_eq!(five.replicas, 5);
        for (found, truth) in
            [(five.lambda_per_s, 600.0), (five.sigma.unwrap(), 0.05), (five.kappa.unwrap(), 0.001)]
        {
            assert!((found.value / truth - 1.0).abs() < 1e-3, "{found:?} {truth}");
            assert!(found.lower.unwrap() <= truth * 1.001 && truth * 0.999 <= found.upper.unwrap());
        }
        assert!(chosen.held_out().all(|held| held.error().abs() < 0.01));
        // A size and a load that no cell has.
        let c = 24.0;
        let truth = 3_000.0 / 6.0 * c / (1.0 + 0.05 * (c - 1.0) + 0.001 * c * (c - 1.0));
        let found = chosen
            .predict((6, ModelledLoad::Clients(24)), PredictedQuantity::Throughput, true, false)
            .unwrap();
        assert!((found.value / truth - 1.0).abs() < 0.01, "{found:?} {truth}");
    }

    #[test]
    fn fit_recognises_a_pipeline() {
        // Links with a round trip of 0.5 ms, and a server that handles 100,000 commands per second.
        let law = |c: f64| (c / 5e-4).min(1e5);
        let cells: Vec<MeasuredCell> =
            (0..12).map(|power| 1usize << power).map(|c| cell(3, c, law(c as f64))).collect();
        let chosen = fit(&cells).unwrap();
        assert!(chosen.candidate.starts_with("asymptotic bounds"), "{:?}", chosen.compared);
        assert!((chosen.law.peak_per_s(3, 2_048.0) / 1e5 - 1.0).abs() < 0.1);
        let moved = chosen.law.moved(Move { p50_ns: 4.5e6, p99_ns: 4.5e6 }, 3);
        let slow = moved.predict(3, ModelledLoad::Clients(1), PredictedQuantity::Throughput).unwrap();
        assert!((slow / 200.0 - 1.0).abs() < 0.05, "5 ms a cycle: {slow}");
        assert!(moved.is_valid() && (moved.peak_per_s(3, 20_480.0) / 1e5 - 1.0).abs() < 0.1);
    }

    #[test]
    fn cycle_at_rate_matches_the_equivalent_client_count() {
        let chosen = fit(&scalable()).unwrap();
        let rate = chosen.law.throughput(5, 8.0);
        let cycle = chosen.law.cycle_at_rate(5, rate).unwrap();
        assert!((cycle / (8.0 / rate * 1e9) - 1.0).abs() < 1e-3, "{cycle}");
        assert_eq!(chosen.law.cycle_at_rate(5, 1e9), None);
    }

    #[test]
    fn fit_distinguishes_growing_batches_from_per_client_work() {
        let cells: Vec<MeasuredCell> = [1usize, 4, 16, 64, 256, 1_024]
            .map(|c| cell(3, c, c as f64 / (1e-4 + 2e-4 * (c as f64).sqrt())))
            .into();
        let chosen = fit(&cells).unwrap();
        assert!(chosen.candidate.contains("growing batches"), "{:?}", chosen.compared);
        assert!(parameters(&chosen, &cells)[0].sigma.is_none());
    }

    #[test]
    fn too_few_cells_give_no_law() {
        assert!(fit(&scalable()[..3]).is_none());
        assert!(fit(&scalable()[..7]).is_some());
    }
}
