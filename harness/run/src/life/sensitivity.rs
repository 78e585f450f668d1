//! Measures how much of a slow-down of the machine reaches a protocol.
//!
//! A busy sibling thread slows the fixed computation by half, and some libraries as much. Code that waits for memory or
//! sleeps hardly notices it. A slice does the same work in every life, so its times show which kind a protocol is.

use super::numbers::{Life, local_median};

/// Returns the exponent with which the times of slices follow the fixed computation: 1 if they are proportional to it, and 0
/// if they are independent of it. Lives that never differ in speed give 0, because what recurs in all is the protocol's own.
pub(super) fn to_machine_speed(lives: &[Life]) -> f64 {
    let mut covariance = 0.0;
    let mut variance = 0.0;
    for (index, one) in lives.iter().enumerate() {
        for other in &lives[..index] {
            for slice in 0..one.computations_ns.len().min(other.computations_ns.len()) {
                let log_ratio = |a, b| (local_median(a, slice) / local_median(b, slice)).ln();
                let of_machine = log_ratio(&one.computations_ns, &other.computations_ns);
                let of_protocol = log_ratio(&one.slices_ns, &other.slices_ns);

                covariance += of_machine * of_protocol;
                variance += of_machine * of_machine;
            }
        }
    }

    let slope = covariance / variance;
    if slope.is_finite() { slope.clamp(0.0, 1.0) } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric::AGEING_FACTOR;

    use super::*;

    /// Returns the ageing factor of a protocol whose cost doubles, on a machine that is slow until another slice in each life.
    fn ageing_factor(sensitivity: f64) -> f64 {
        let lives = [200, 400, 700].map(|slow_until| {
            let slowness = |slice| if slice < slow_until { 1.5_f64 } else { 1.0 };
            let own_ns = |slice| if slice < 500 { 1e6 } else { 2e6 };
            Life {
                slice_commands: 100,
                slices_ns: (0..1_000).map(|at| own_ns(at) * slowness(at).powf(sensitivity)).collect(),
                computations_ns: (0..1_000).map(|at| 5e4 * slowness(at)).collect(),
                ..Life::default()
            }
        });

        let mut minima = lives[0].clone();
        lives.iter().for_each(|life| minima.keep_minima(life));
        minima.dampen_computations(to_machine_speed(&lives));
        minima.metrics().into_iter().find(|metric| metric.key == AGEING_FACTOR).unwrap().value
    }

    #[test]
    fn ageing_is_true_however_much_a_slow_machine_reaches_the_protocol() {
        for sensitivity in [0.0, 0.4, 1.0] {
            let factor = ageing_factor(sensitivity);
            assert!((factor - 2.0).abs() < 0.02, "{factor} at a sensitivity of {sensitivity}");
        }
    }
}
