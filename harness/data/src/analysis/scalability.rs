//! Computes throughput by cluster size and clients from the rounds of closed loops, and fits the Universal Scalability
//! Law.

use std::collections::BTreeMap;

use consensus_bench_stats::{self as stats, Interval, LoadPoint};

use crate::metric::{self, Key, Part};
use crate::results::{Estimate, Metric, NotFitted, Scalability, ScalabilityCell, UslFit};

const RESAMPLES: usize = 400;

/// The rounds of one combination. Every round commits the same number of commands.
#[derive(Clone, Debug, PartialEq)]
pub struct CellRounds {
    /// Replicas.
    pub replicas: usize,
    /// Clients, each with one request in flight.
    pub clients: usize,
    /// Commits per second in each round.
    pub rounds_per_s: Vec<f64>,
}

/// The rates of the rounds, keyed by size and then by clients, which is the order of the cells.
type Rates = BTreeMap<(usize, usize), Vec<f64>>;

/// Summarises the rounds of all combinations, and also returns the summary as metrics: the throughput of every cell,
/// and the best cell and the fitted peak of every size. Metric names start with the size, and those of cells also with
/// the clients, so each name is unique.
///
/// Rounds with the same size and clients form one cell. Rates that are negative or not finite are ignored, and so are
/// cells without rounds. The seed makes the intervals reproducible.
///
/// The throughput of a cell is the harmonic mean of its rounds. Each round commits the same number of commands, so this
/// equals total commits over total time. A median would be more stable, but would hide a stall in every tenth round.
pub fn scalability(measured: &[CellRounds], seed: u64) -> (Scalability, Vec<Metric>) {
    let mut rates = Rates::new();
    for rounds in measured {
        let known = rates.entry((rounds.replicas, rounds.clients)).or_default();
        known.extend(rounds.rounds_per_s.iter().filter(|rate| rate.is_finite() && **rate >= 0.0));
    }
    rates.retain(|_, rates| !rates.is_empty());
    let cells: Vec<ScalabilityCell> =
        rates.keys().map(|&(replicas, clients)| cell(replicas, clients, &rates, seed)).collect();
    let mut sizes: Vec<usize> = rates.keys().map(|(replicas, _)| *replicas).collect();
    sizes.dedup();
    let mut fits = Vec::new();
    let mut not_fitted = Vec::new();
    for replicas in sizes {
        match fit_size(replicas, &rates, seed) {
            Ok(fit) => fits.push(fit),
            Err(reason) => not_fitted.push(NotFitted { replicas, reason }),
        }
    }
    let found = Scalability { cells, fits, not_fitted };
    let metrics = metrics(&found);
    (found, metrics)
}

fn metrics(found: &Scalability) -> Vec<Metric> {
    let measured = |cell: &ScalabilityCell| Estimate {
        value: cell.throughput_per_s,
        lower: cell.lower,
        upper: cell.upper,
    };
    let of_cells = found.cells.iter().map(|cell| {
        let size = Part::Loop { replicas: cell.replicas, clients: cell.clients };
        metric(size, metric::THROUGHPUT_PER_S, measured(cell), cell.rounds_per_s.len())
    });
    let of_fits = found.fits.iter().flat_map(|fit| {
        let cells = found.cells.iter().filter(|cell| cell.replicas == fit.replicas);
        let rounds = cells.map(|cell| cell.rounds_per_s.len()).sum();
        let peaks = [(metric::PEAK_CLIENTS, fit.peak_clients), (metric::PEAK_PER_S, fit.peak_per_s)];
        let size = Part::Size(fit.replicas);
        peaks.into_iter().filter_map(move |(key, peak)| Some(metric(size.clone(), key, peak?, rounds)))
    });
    let best = found.cells.chunk_by(|a, b| a.replicas == b.replicas).filter_map(|cells| {
        let cell = found.best_of(cells[0].replicas)?;
        Some(metric(Part::Size(cell.replicas), metric::BEST_PER_S, measured(cell), cell.rounds_per_s.len()))
    });
    of_cells.chain(of_fits).chain(best).collect()
}

fn metric(part: Part, key: &Key, Estimate { value, lower, upper }: Estimate, rounds: usize) -> Metric {
    Metric { lower, upper, ..Metric::measured(&key.at(part), value, None, rounds as u64) }
}

/// Returns total commits over total time. Cells always have at least one round, and only valid rates.
fn throughput(rounds: &[f64]) -> f64 {
    stats::harmonic_mean(rounds).unwrap_or(0.0)
}

fn cell(replicas: usize, clients: usize, rates: &Rates, seed: u64) -> ScalabilityCell {
    let own = &rates[&(replicas, clients)];
    let of = |drawn: &[&f64]| throughput(&drawn.iter().map(|rate| **rate).collect::<Vec<_>>());
    let value = throughput(own);
    let interval = stats::bootstrap_interval(own, RESAMPLES, seed, of);
    let over = |base: &[f64]| stats::ratio(throughput(base), value);
    // Both searches include this cell itself, so they always succeed.
    let fewest_clients = rates.iter().find(|((size, _), _)| *size == replicas);
    let smallest = rates.iter().find(|((_, as_many), _)| *as_many == clients);
    let speed_up = fewest_clients.and_then(|(_, base)| over(base));
    let more_clients =
        fewest_clients.and_then(|((_, fewest), _)| stats::ratio(*fewest as f64, clients as f64));
    ScalabilityCell {
        replicas,
        clients,
        throughput_per_s: value,
        lower: interval.map(|(lower, _)| lower),
        upper: interval.map(|(_, upper)| upper),
        rounds_per_s: own.clone(),
        speed_up,
        efficiency: speed_up.zip(more_clients).map(|(speed_up, more)| speed_up / more),
        against_smallest: smallest.and_then(|(_, base)| over(base)),
    }
}

fn fit_size(replicas: usize, rates: &Rates, seed: u64) -> Result<UslFit, String> {
    let points: Vec<LoadPoint> = rates
        .iter()
        .filter(|((size, _), _)| *size == replicas)
        .map(|((_, clients), rates)| LoadPoint { clients: *clients as f64, rates })
        .collect();
    let fit = stats::fit_usl(&points, RESAMPLES, seed).map_err(|error| error.to_string())?;
    let intervals = fit.intervals.as_ref();
    Ok(UslFit {
        replicas,
        lambda_per_s: estimate(fit.law.lambda, intervals.map(|ends| ends.lambda)),
        sigma: estimate(fit.law.sigma, intervals.map(|ends| ends.sigma)),
        kappa: estimate(fit.law.kappa, intervals.map(|ends| ends.kappa)),
        peak_clients: fit.peak_clients.map(|peak| estimate(peak, intervals.map(|ends| ends.peak_clients))),
        peak_per_s: fit.highest.map(|highest| estimate(highest, intervals.map(|ends| ends.highest))),
        r_squared: fit.r_squared,
    })
}

/// Builds an estimate. An infinite end can't be stored in a file, so it becomes an open end.
fn estimate(value: f64, interval: Option<Interval>) -> Estimate {
    let finite = |end: f64| Some(end).filter(|end| end.is_finite());
    Estimate {
        value,
        lower: interval.and_then(|(lower, _)| finite(lower)),
        upper: interval.and_then(|(_, upper)| finite(upper)),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::results::{Better, Class};

    fn cell_rounds(replicas: usize, clients: usize, rounds: &[f64]) -> CellRounds {
        CellRounds { replicas, clients, rounds_per_s: rounds.into() }
    }

    /// Returns rounds with X = 1000 c / (1 + 0.05 (c − 1) + 0.001 c (c − 1)), and 20 % less on five replicas.
    fn sample() -> Vec<CellRounds> {
        let mut cells = Vec::new();
        for (replicas, share) in [(5, 0.8), (3, 1.0)] {
            for clients in [1usize, 4, 16, 64] {
                let c = clients as f64;
                let rate = share * 1_000.0 * c / (1.0 + 0.05 * (c - 1.0) + 0.001 * c * (c - 1.0));
                cells.push(cell_rounds(
                    replicas,
                    clients,
                    &[0.98, 0.99, 1.0, 1.01, 1.02].map(|by| by * rate),
                ));
            }
        }
        cells
    }

    #[test]
    fn cells_are_sorted_and_compared_with_the_smallest_configuration() {
        let (found, _) = scalability(&sample(), 1);
        let order: Vec<(usize, usize)> =
            found.cells.iter().map(|cell| (cell.replicas, cell.clients)).collect();
        assert_eq!(order, [(3, 1), (3, 4), (3, 16), (3, 64), (5, 1), (5, 4), (5, 16), (5, 64)]);
        for cell in &found.cells {
            let lower = cell.lower.unwrap();
            let upper = cell.upper.unwrap();
            assert!(lower < cell.throughput_per_s && cell.throughput_per_s < upper, "{cell:?}");
            assert!(upper / lower < 1.04, "{cell:?}");
            let against = if cell.replicas == 3 { 1.0 } else { 0.8 };
            assert!((cell.against_smallest.unwrap() - against).abs() < 1e-12, "{cell:?}");
        }
        // 4 / (1 + 0.15 + 0.012) clients' worth of throughput.
        let speed_up = found.cells[5].speed_up.unwrap();
        let efficiency = found.cells[5].efficiency.unwrap();
        assert!((speed_up - 4.0 / 1.162).abs() < 1e-9 && (efficiency - 1.0 / 1.162).abs() < 1e-9);
        assert_eq!((found.cells[4].speed_up, found.cells[4].efficiency), (Some(1.0), Some(1.0)));
    }

    #[test]
    fn every_size_has_its_fit_with_intervals() {
        let (found, _) = scalability(&sample(), 1);
        assert_eq!(found.fits.iter().map(|fit| fit.replicas).collect::<Vec<_>>(), [3, 5]);
        let fit = &found.fits[1];
        let holds = |estimate: Estimate, truth: f64| {
            assert!((estimate.value / truth - 1.0).abs() < 1e-3, "{estimate:?} {truth}");
            assert!(
                estimate.lower.unwrap() < truth && truth < estimate.upper.unwrap(),
                "{estimate:?} {truth}"
            );
        };
        holds(fit.lambda_per_s, 800.0);
        holds(fit.sigma, 0.05);
        holds(fit.kappa, 0.001);
        holds(fit.peak_clients.unwrap(), 950f64.sqrt());
        let peak: f64 = 950f64.sqrt();
        let highest = 800.0 * peak / (1.0 + 0.05 * (peak - 1.0) + 0.001 * peak * (peak - 1.0));
        holds(fit.peak_per_s.unwrap(), highest);
        assert!(fit.r_squared > 0.999, "{fit:?}");
    }

    #[test]
    fn throughput_is_all_commits_over_all_time() {
        // A round of 100 commits at 100/s takes 1 s, one at 25/s takes 4 s: 200 commits in 5 s.
        let (found, _) = scalability(&[cell_rounds(3, 1, &[100.0]), cell_rounds(3, 1, &[25.0])], 1);
        assert_eq!((found.cells.len(), found.cells[0].throughput_per_s), (1, 40.0));
        assert_eq!(found.cells[0].rounds_per_s, [100.0, 25.0]);
    }

    #[test]
    fn undefined_values_are_none_and_missing_fits_are_explained() {
        let cells = [
            cell_rounds(3, 1, &[0.0]),
            cell_rounds(3, 4, &[40.0]),
            cell_rounds(3, 8, &[]),
            cell_rounds(3, 16, &[80.0]),
            cell_rounds(5, 1, &[10.0]),
            cell_rounds(5, 4, &[40.0]),
        ];
        let (found, _) = scalability(&cells, 1);
        assert_eq!(found.cells.len(), 5);
        let four = &found.cells[1];
        assert_eq!((four.lower, four.speed_up, four.efficiency), (None, None, None));
        assert_eq!(found.cells[3].against_smallest, None);
        assert!(found.fits.is_empty());
        let reasons: Vec<&str> = found.not_fitted.iter().map(|size| size.reason.as_str()).collect();
        assert!(reasons[0].contains("load of 1 clients"), "{reasons:?}");
        assert!(reasons[1].starts_with("2 different loads"), "{reasons:?}");
    }

    #[test]
    fn throughput_that_keeps_rising_has_no_peak() {
        let cells: Vec<CellRounds> = [1usize, 2, 4, 8]
            .map(|clients| cell_rounds(3, clients, &[10.0, 10.0].map(|rate| rate * clients as f64)))
            .into();
        let (found, metrics) = scalability(&cells, 1);
        assert_eq!((found.fits[0].peak_clients, found.fits[0].peak_per_s), (None, None));
        let [_, _, _, _, best] = &metrics[..] else { panic!("{metrics:?}") };
        assert_eq!((best.key.name(), best.value.round()), ("replicas_3_best_per_s", 80.0));
    }

    #[test]
    fn metrics_have_names_that_occur_once() {
        let (_, metrics) = scalability(&sample(), 1);
        let names: BTreeSet<&str> = metrics.iter().map(|metric| metric.key.name()).collect();
        assert_eq!((names.len(), metrics.len()), (14, 14));
        for expected in
            ["replicas_3_clients_64_throughput_per_s", "replicas_5_peak_clients", "replicas_3_peak_per_s"]
        {
            assert!(names.contains(expected), "{names:?}");
        }
        let peak = metrics.iter().find(|metric| metric.key.name() == "replicas_3_peak_per_s").unwrap();
        assert_eq!(
            (peak.unit.as_str(), peak.better, peak.class, peak.n),
            ("1/s", Better::Higher, Class::Wall, 20)
        );
    }

    /// Generates both plausible and impossible rates.
    fn any_rate() -> impl Strategy<Value = f64> {
        prop_oneof![1e-6f64..1e12, Just(0.0), Just(-1.0), Just(f64::NAN), Just(f64::INFINITY)]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn any_rounds_can_be_written_and_read_again(
            cells in vec((1usize..4, 1usize..9, vec(any_rate(), 0..3)), 0..6),
        ) {
            let cells: Vec<CellRounds> =
                cells.iter().map(|(replicas, clients, rounds)| cell_rounds(*replicas, *clients, rounds)).collect();
            let (found, _) = scalability(&cells, 1);
            let read: Scalability = serde_json::from_str(&serde_json::to_string(&found).unwrap()).unwrap();
            prop_assert_eq!(read, found);
        }
    }
}
