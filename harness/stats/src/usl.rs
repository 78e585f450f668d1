//! The Universal Scalability Law: how throughput grows with load, and where it stops growing.
//!
//! Gunther, *Guerrilla Capacity Planning* (Springer 2007), chapters 4 to 6; Schwartz, *Practical
//! Scalability Analysis with the Universal Scalability Law* (VividCortex 2015) for the form with λ.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use thiserror::Error;

use super::bootstrap::widened_interval;
use super::harmonic::harmonic_mean;
use super::levenberg_marquardt::{Residual, minimise};

/// The limit of extrapolation. A peak beyond this multiple of the largest measured load is not reported, and neither is
/// a maximum beyond this multiple of the highest measured throughput. Either would be a guess from a curve that was
/// still rising.
pub(crate) const BEYOND_DATA: f64 = 100.0;

/// Three parameters need three different loads.
const MIN_LOADS: usize = 3;

/// A term that changes the throughput at the largest load by less than this share is treated as zero.
const NEGLIGIBLE_SHARE: f64 = 1e-9;

/// The maximum κ, at which two clients achieve a thousandth of the throughput of one. Without a limit, loads that are
/// all far from 1 would determine only λ/κ, and both could grow without bound.
const MAX_KAPPA: f64 = 1e3;

/// The starting points of the fits: σ, and κ times the square of the largest load. They range from nearly linear to
/// falling curves. No start is at the extremes of a parameter's scale, where its gradient vanishes.
const STARTING_POINTS: [(f64, f64); 7] =
    [(0.01, 0.01), (0.01, 1.0), (0.1, 0.1), (0.1, 10.0), (0.5, 1.0), (0.9, 0.1), (0.9, 100.0)];

/// The logit of a starting σ is clamped to ± this value.
const MAX_START_LOGIT: f64 = 7.0;

/// The law with its parameters: X(c) = λc / (1 + σ(c − 1) + κc(c − 1)).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usl {
    /// λ, the throughput at a load of one. It is positive.
    pub lambda: f64,
    /// σ, the share of work that is serial (contention); from 0 to 1.
    pub sigma: f64,
    /// κ, the cost of keeping each pair coherent (coherency); from 0 to 1,000.
    pub kappa: f64,
}

/// The measurements at one load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LoadPoint<'a> {
    /// The load: clients; 1 or more.
    pub clients: f64,
    /// Throughput in each round. Every round does the same amount of work, so the throughput of
    /// all is their harmonic mean.
    pub rates: &'a [f64],
}

/// The best fit of the law, and the values derived from it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UslFit {
    /// The parameters.
    pub law: Usl,
    /// The load at which throughput peaks, which is at least 1. It is `None` if throughput keeps rising up to the limit
    /// of extrapolation (see `BEYOND_DATA`).
    pub peak_clients: Option<f64>,
    /// The throughput at the peak, or its asymptote. It is `None` beyond the limit of extrapolation, as when throughput
    /// is proportional to the load.
    pub highest: Option<f64>,
    /// The share of the variance of the throughputs that the law explains, which is negative if the mean fits better.
    /// For constant throughput it is 1 if the law matches, and 0 otherwise.
    pub r_squared: f64,
    /// The 95 % intervals, or `None` if a load has fewer than two rounds.
    pub intervals: Option<UslIntervals>,
}

/// Lower and upper end.
pub type Interval = (f64, f64);

/// The 95 % intervals from fits to resampled rounds. A resample without a peak or a maximum counts as having an
/// infinite one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct UslIntervals {
    /// The interval of λ.
    pub lambda: Interval,
    /// The interval of σ.
    pub sigma: Interval,
    /// The interval of κ.
    pub kappa: Interval,
    /// The interval of the load at the peak.
    pub peak_clients: Interval,
    /// The interval of the highest throughput.
    pub highest: Interval,
}

/// The reason why the law could not be fitted.
#[derive(Clone, Copy, Debug, PartialEq, Error)]
#[allow(missing_docs)]
pub enum UslError {
    /// There are too few different loads.
    #[error(
        "{distinct} different loads were measured, but fitting the law's three parameters needs at least three"
    )]
    TooFewLoads { distinct: usize },
    /// The law is undefined for a load below one or a throughput of zero.
    #[error("the load of {clients} clients has a round with zero throughput, or has less than one client")]
    NotPositive { clients: f64 },
    /// The squares of the numbers overflow floating point.
    #[error(
        "the fit failed from every starting point: the loads or throughputs are too large for floating point"
    )]
    NoFit,
}

impl Usl {
    /// Returns the throughput at a load.
    pub fn throughput(&self, clients: f64) -> f64 {
        let more = clients - 1.0;
        self.lambda * clients / (1.0 + self.sigma * more + self.kappa * clients * more)
    }

    /// Returns the load at which throughput is highest (at least 1), or `None` if throughput rises forever.
    fn peak_load(&self) -> Option<f64> {
        if self.sigma >= 1.0 {
            // All work is serial: no load does better than one.
            Some(1.0)
        } else {
            (self.kappa > 0.0).then(|| ((1.0 - self.sigma) / self.kappa).sqrt().max(1.0))
        }
    }

    /// Removes the terms that have no effect up to the load `largest`, so that a rounding error is not mistaken for a
    /// distant peak.
    fn simplified(mut self, largest: f64) -> Self {
        let more = largest - 1.0;
        if 1.0 - self.sigma < NEGLIGIBLE_SHARE {
            self.sigma = 1.0;
        } else if self.sigma * more < NEGLIGIBLE_SHARE {
            self.sigma = 0.0;
        }
        if self.kappa * largest * more < NEGLIGIBLE_SHARE * (1.0 + self.sigma * more) {
            self.kappa = 0.0;
        }
        self
    }
}

/// Fits the law by least squares of relative deviations, with bootstrap intervals.
///
/// The fit runs Levenberg–Marquardt on ln λ, the logit of σ and ln κ. This keeps λ and κ positive and σ between 0 and
/// 1, as the law requires. It tries several starts and keeps the best result. Deviations are relative because the error
/// of a rate grows with the rate; with absolute deviations the largest loads would dominate. They are computed as
/// ln(law / measured), so that half and double have the same weight. With law / measured − 1, a single load with
/// collapsed throughput would pull the whole curve down.
///
/// For the intervals, the rounds of each load are resampled `resamples` times, and the law is fitted to each resample.
/// The intervals cover the variation between rounds, but not the possibility that the law itself is wrong.
pub fn fit_usl(points: &[LoadPoint], resamples: usize, seed: u64) -> Result<UslFit, UslError> {
    let measured = points.iter().map(|point| throughput(point)).collect::<Result<Vec<_>, _>>()?;
    let mut loads: Vec<f64> = points.iter().map(|point| point.clients).collect();
    loads.sort_by(f64::total_cmp);
    loads.dedup();
    if loads.len() < MIN_LOADS {
        return Err(UslError::TooFewLoads { distinct: loads.len() });
    }
    let starts: Vec<StartingPoint> =
        STARTING_POINTS.map(|(sigma, kappa)| StartingPoint::new(sigma, kappa)).into();
    let data =
        Measurements { clients: points.iter().map(|point| point.clients).collect(), throughput: measured };
    let law = data.fit(&starts).ok_or(UslError::NoFit)?;
    Ok(UslFit {
        law,
        peak_clients: data.peak(&law),
        highest: data.highest(&law),
        r_squared: data.r_squared(&law),
        intervals: intervals(points, &data, &law, resamples, seed),
    })
}

fn throughput(point: &LoadPoint) -> Result<f64, UslError> {
    harmonic_mean(point.rates)
        .filter(|mean| point.clients >= 1.0 && point.clients.is_finite() && *mean > 0.0 && mean.is_finite())
        .ok_or(UslError::NotPositive { clients: point.clients })
}

fn intervals(
    points: &[LoadPoint],
    data: &Measurements,
    law: &Usl,
    resamples: usize,
    seed: u64,
) -> Option<UslIntervals> {
    if points.iter().any(|point| point.rates.len() < 2) {
        return None;
    }
    // Most resamples have a fit close to the original one. The second start is for the others.
    let largest = data.max_load();
    let starts = [StartingPoint::new(law.sigma, law.kappa * largest * largest), StartingPoint::new(0.1, 0.1)];
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut draw = |point: &LoadPoint| {
        let rates = point.rates;
        let drawn: Vec<f64> = rates.iter().map(|_| rates[random.random_range(0..rates.len())]).collect();
        harmonic_mean(&drawn)
    };
    let mut fits = Vec::with_capacity(resamples);
    for _ in 0..resamples {
        let drawn = points.iter().map(&mut draw).collect::<Option<Vec<_>>>()?;
        let resampled = Measurements { clients: data.clients.clone(), throughput: drawn };
        fits.extend(resampled.fit(&starts).map(|law| {
            let infinite = |value: Option<f64>| value.unwrap_or(f64::INFINITY);
            (law, infinite(resampled.peak(&law)), infinite(resampled.highest(&law)))
        }));
    }
    let rounds = points.iter().map(|point| point.rates.len()).min()?;
    let over = |of: fn(&(Usl, f64, f64)) -> f64| widened_interval(fits.iter().map(of).collect(), rounds);
    Some(UslIntervals {
        // Rates that differ by hundreds of orders of magnitude can widen an interval to infinity.
        lambda: over(|fit| fit.0.lambda).filter(|(_, upper)| upper.is_finite())?,
        sigma: over(|fit| fit.0.sigma).map(|(lower, upper)| (lower, upper.min(1.0)))?,
        kappa: over(|fit| fit.0.kappa).filter(|(_, upper)| upper.is_finite())?,
        peak_clients: over(|fit| fit.1)?,
        highest: over(|fit| fit.2)?,
    })
}

/// The starting point of a fit. λ is derived from the data.
#[derive(Clone, Copy)]
struct StartingPoint {
    logit_sigma: f64,
    /// κ times the square of the largest load, which is roughly the size of the κ term at that load.
    kappa_at_largest: f64,
}

impl StartingPoint {
    fn new(sigma: f64, kappa_at_largest: f64) -> Self {
        let logit_sigma = (sigma / (1.0 - sigma)).ln().clamp(-MAX_START_LOGIT, MAX_START_LOGIT);
        StartingPoint { logit_sigma, kappa_at_largest: kappa_at_largest.clamp(1e-4, 1e4) }
    }
}

/// Throughput by load.
struct Measurements {
    clients: Vec<f64>,
    throughput: Vec<f64>,
}

impl Measurements {
    fn max_load(&self) -> f64 {
        self.clients.iter().copied().fold(1.0, f64::max)
    }

    /// Returns the best fit over all starts, or `None` if no start gives a finite result.
    fn fit(&self, starts: &[StartingPoint]) -> Option<Usl> {
        let ends = starts.iter().map(|start| {
            let (parameters, cost) =
                minimise(self.parameters(start), |at| self.residuals(law_from_parameters(at)));
            (cost, law_from_parameters(parameters))
        });
        let usable =
            ends.filter(|(cost, law)| cost.is_finite() && law.lambda.is_finite() && law.lambda > 0.0);
        let best = usable.min_by(|(a, _), (b, _)| a.total_cmp(b));
        best.map(|(_, law)| law.simplified(self.max_load()))
    }

    /// Returns the parameters of a start, with λ chosen so that the law passes through the first point.
    fn parameters(&self, start: &StartingPoint) -> [f64; 3] {
        let ln_kappa = start.kappa_at_largest.ln() - 2.0 * self.max_load().ln();
        let unscaled = law_from_parameters([0.0, start.logit_sigma, ln_kappa]);
        let lambda = match (self.clients.first(), self.throughput.first()) {
            (Some(&clients), Some(&throughput)) => throughput / unscaled.throughput(clients),
            _ => 1.0,
        };
        [lambda.ln(), start.logit_sigma, ln_kappa]
    }

    /// Returns ln(law / measured) at each load, with its derivatives by the parameters of [`law_from_parameters`].
    fn residuals(&self, law: Usl) -> impl Iterator<Item = Residual<3>> {
        self.clients.iter().zip(&self.throughput).map(move |(&clients, measured)| {
            let more = clients - 1.0;
            let below = 1.0 + law.sigma * more + law.kappa * clients * more;
            let by_sigma = -more / below * law.sigma * (1.0 - law.sigma);
            let by_kappa = if law.kappa == MAX_KAPPA { 0.0 } else { -clients * more / below * law.kappa };
            (law.throughput(clients).ln() - measured.ln(), [1.0, by_sigma, by_kappa])
        })
    }

    fn peak(&self, law: &Usl) -> Option<f64> {
        law.peak_load().filter(|top| *top <= BEYOND_DATA * self.max_load())
    }

    fn highest(&self, law: &Usl) -> Option<f64> {
        let most = self.throughput.iter().copied().fold(0.0, f64::max);
        // Without a peak the law rises towards λ/σ, which is infinite if σ and κ are both zero.
        let highest = law.peak_load().map_or(law.lambda / law.sigma, |top| law.throughput(top));
        (highest <= BEYOND_DATA * most).then_some(highest)
    }

    fn r_squared(&self, law: &Usl) -> f64 {
        let n = self.throughput.len() as f64;
        let mean = self.throughput.iter().sum::<f64>() / n;
        let square = |value: f64| (value / mean).powi(2);
        let pairs = || self.clients.iter().zip(&self.throughput);
        let left: f64 = pairs().map(|(&clients, value)| square(value - law.throughput(clients))).sum();
        let total: f64 = pairs().map(|(_, value)| square(value - mean)).sum();
        // Below this, the variation is only rounding error.
        let nothing = n * NEGLIGIBLE_SHARE.powi(2);
        if total > nothing { 1.0 - left / total } else { f64::from(u8::from(left <= nothing)) }
    }
}

/// Builds the law from ln λ, logit σ and ln κ.
fn law_from_parameters(parameters: [f64; 3]) -> Usl {
    Usl {
        lambda: parameters[0].exp(),
        sigma: (1.0 + (-parameters[1]).exp()).recip(),
        kappa: parameters[2].exp().min(MAX_KAPPA),
    }
}

#[cfg(test)]
mod tests;
