//! Queues in equilibrium: waiting and response times at a server with a given utilisation.
//!
//! L. Kleinrock, *Queueing Systems*, volume 1 (Wiley 1975), chapters 3 and 5.

/// Returns a quantile of the response time of an M/M/1 queue, in the unit of the service time. Arrivals are Poisson,
/// and service times are exponential with the mean `service`. The response time is exponential with mean service ÷ (1 −
/// ρ), and infinite for a utilisation ρ ≥ 1.
pub fn mm1_response_quantile(service: f64, utilisation: f64, quantile: f64) -> f64 {
    if utilisation >= 1.0 {
        return f64::INFINITY;
    }
    -(1.0 - quantile).ln() * service / (1.0 - utilisation)
}

/// Returns the mean wait of an M/G/1 queue, in the unit of the service time (Pollaczek and Khinchine): ρ/(1 − ρ) · s ·
/// (1 + cv²)/2, where cv is the coefficient of variation of the service time. It is infinite for ρ ≥ 1.
pub fn mg1_mean_wait(service: f64, service_cv: f64, utilisation: f64) -> f64 {
    if utilisation >= 1.0 {
        return f64::INFINITY;
    }
    congestion(utilisation, 1.0) * service * (1.0 + service_cv * service_cv) / 2.0
}

/// Returns ρ^k/(1 − ρ), where k is `sharpness`. The waits above are proportional to it for k = 1. A larger k keeps
/// waits short until close to saturation, as with m servers (Sakasegawa 1977: k = √(2(m + 1)) − 1) or with a server
/// that handles its whole queue as one batch. It is infinite for ρ ≥ 1.
pub fn congestion(utilisation: f64, sharpness: f64) -> f64 {
    if utilisation >= 1.0 { f64::INFINITY } else { utilisation.powf(sharpness) / (1.0 - utilisation) }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn textbook_values() {
        // λ = 0.8, μ = 1: mean response 5, so the median is 5 ln 2 and the 99th percentile 5 ln 100.
        assert!((mm1_response_quantile(1.0, 0.8, 0.5) - 5.0 * 2f64.ln()).abs() < 1e-12);
        assert!((mm1_response_quantile(1.0, 0.8, 0.99) - 5.0 * 100f64.ln()).abs() < 1e-12);
        // M/M/1 waits ρ/(1 − ρ) = 4 services, M/D/1 half of that.
        assert!((mg1_mean_wait(1.0, 1.0, 0.8) - 4.0).abs() < 1e-12);
        assert!((mg1_mean_wait(1.0, 0.0, 0.8) - 2.0).abs() < 1e-12);
        assert!(
            mg1_mean_wait(1.0, 1.0, 1.0).is_infinite() && mm1_response_quantile(1.0, 1.2, 0.5).is_infinite()
        );
        assert_eq!((congestion(0.5, 1.0), congestion(0.5, 2.0), congestion(0.0, 2.0)), (1.0, 0.5, 0.0));
    }

    #[test]
    fn a_simulated_queue_waits_as_the_formula_says() {
        // Lindley's recursion with exponential gaps and constant service: M/D/1 at ρ = 0.7.
        let mut random = ChaCha8Rng::seed_from_u64(3);
        let mut wait = 0.0_f64;
        let mut sum = 0.0;
        let count = 400_000;
        for _ in 0..count {
            sum += wait;
            let gap = -(1.0 - random.random::<f64>()).ln() / 0.7;
            wait = (wait + 1.0 - gap).max(0.0);
        }
        let found = sum / f64::from(count);
        let expected = mg1_mean_wait(1.0, 0.0, 0.7);
        assert!((found / expected - 1.0).abs() < 0.03, "{found} for {expected}");
    }
}
