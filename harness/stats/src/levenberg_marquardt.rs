//! Non-linear least squares by damped Gauss–Newton steps.
//!
//! Madsen, Nielsen and Tingleff, *Methods for Non-Linear Least Squares Problems* (2004), algorithm 3.16.

use crate::cholesky::{Cholesky, dot};

/// The maximum number of steps. Most fits converge long before; the limit stops those that drift along a flat valley.
const MAX_STEPS: usize = 400;

/// A step that is shorter than this share of the parameters' length changes only their last digits.
const MIN_RELATIVE_STEP: f64 = 1e-14;

/// A deviation from one measured value, and its derivative by each parameter.
pub(crate) type Residual<const N: usize> = (f64, [f64; N]);

/// Returns the parameters near `start` with the least sum of squared deviations, and that sum. The parameters should
/// have similar scales.
pub(crate) fn minimise<const N: usize, R: Iterator<Item = Residual<N>>>(
    start: [f64; N],
    residuals: impl Fn([f64; N]) -> R,
) -> ([f64; N], f64) {
    let mut parameters = start;
    let mut here = Linearised::from_residuals(residuals(start));
    let mut damping = 1e-3 * (0..N).map(|index| here.normal[index][index]).fold(0.0, f64::max);
    let mut growth = 2.0;
    for _ in 0..MAX_STEPS {
        let damped =
            |row: usize, column: usize| here.normal[row][column] + if row == column { damping } else { 0.0 };
        if let Some(factors) = Cholesky::new(N, damped) {
            let step = factors.solve(&here.descent);
            if dot(&step, &step) <= MIN_RELATIVE_STEP.powi(2) * dot(&parameters, &parameters) {
                break;
            }
            let next = std::array::from_fn(|index| parameters[index] + step[index]);
            let there = Linearised::from_residuals(residuals(next));
            // The decrease of the cost, as a share of what the linear model predicts.
            let gain = (here.cost - there.cost) / (damping * dot(&step, &step) + dot(&step, &here.descent));
            if gain > 0.0 {
                parameters = next;
                here = there;
                growth = 2.0;
                damping *= (1.0 - (2.0 * gain - 1.0).powi(3)).max(1.0 / 3.0);
                continue;
            }
        }
        damping *= growth;
        growth *= 2.0;
    }
    (parameters, here.cost)
}

/// fᵀf, JᵀJ and −Jᵀf of the deviations f and their Jacobian J.
struct Linearised<const N: usize> {
    cost: f64,
    normal: [[f64; N]; N],
    descent: [f64; N],
}

impl<const N: usize> Linearised<N> {
    fn from_residuals(residuals: impl Iterator<Item = Residual<N>>) -> Self {
        let mut sums = Linearised { cost: 0.0, normal: [[0.0; N]; N], descent: [0.0; N] };
        for (deviation, slopes) in residuals {
            sums.cost += deviation * deviation;
            for row in 0..N {
                sums.descent[row] -= slopes[row] * deviation;
                for column in 0..N {
                    sums.normal[row][column] += slopes[row] * slopes[column];
                }
            }
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_minimum_of_rosenbrocks_valley_is_found() {
        let valley =
            |[x, y]: [f64; 2]| [(10.0 * (y - x * x), [-20.0 * x, 10.0]), (1.0 - x, [-1.0, 0.0])].into_iter();
        let ([x, y], cost) = minimise([-1.2, 1.0], valley);
        assert!((x - 1.0).abs() < 1e-10 && (y - 1.0).abs() < 1e-10 && cost < 1e-20, "{x}, {y}: {cost}");
    }
}
