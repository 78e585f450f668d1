//! Non-negative least squares on relative deviations. It estimates the cost of each kind of work from the totals of
//! mixed workloads.

use crate::cholesky::{Cholesky, dot};

/// The maximum number of columns of [`fit_non_negative`].
pub(crate) const MOST_COLUMNS: usize = 12;

/// The ridge term for the diagonal of the normal equations, whose columns have length 1. It keeps the coefficients of
/// indistinguishable columns bounded.
const RIDGE: f64 = 1e-9;

/// A column is not added if its slope in the sum of squares is below this tolerance.
const SLOPE_TOLERANCE: f64 = 1e-8;

/// The best fit.
#[derive(Clone, Debug, PartialEq)]
pub struct NonNegativeFit {
    /// One per column, none negative.
    pub coefficients: Vec<f64>,
    /// fitted ÷ measured − 1, one per row.
    pub deviations: Vec<f64>,
}

/// Finds coefficients ≥ 0 that minimise the sum of (fitted ÷ measured − 1)² over all rows.
///
/// Deviations are relative, so that small and large workloads have the same weight. If columns can't be distinguished,
/// one of them may get the whole cost.
///
/// Returns `None` if there are no rows, the rows differ in length, there are more than `MOST_COLUMNS` columns, a
/// total is not positive, or any number is not finite.
pub fn fit_non_negative(rows: &[Vec<f64>], measured: &[f64]) -> Option<NonNegativeFit> {
    if rows.first()?.len() > MOST_COLUMNS {
        return None;
    }
    let coefficients = non_negative_least_squares(rows, measured)?;
    let fitted =
        |row: &Vec<f64>| row.iter().zip(&coefficients).map(|(value, cost)| value * cost).sum::<f64>();
    let deviations = rows.iter().zip(measured).map(|(row, total)| fitted(row) / total - 1.0).collect();
    Some(NonNegativeFit { coefficients, deviations })
}

/// Returns only the coefficients, for any number of columns.
///
/// Applies the active-set method of Lawson and Hanson, *Solving Least Squares Problems* (1974), chapter 23, to the
/// normal equations of scaled columns.
pub(super) fn non_negative_least_squares(rows: &[Vec<f64>], measured: &[f64]) -> Option<Vec<f64>> {
    let columns = rows.first()?.len();
    let usable = rows.len() == measured.len()
        && rows.iter().all(|row| row.len() == columns && row.iter().all(|value| value.is_finite()))
        && measured.iter().all(|&total| total > 0.0 && total.is_finite());
    if !usable {
        return None;
    }
    let (normal, target, scales) = normal_equations(rows, measured);
    let mut solution = vec![0.0; columns];
    let mut active = vec![false; columns];
    // Each round adds a column. The method normally ends well before the limit, which guards against rounding errors.
    for _ in 0..3 * columns {
        let Some(best) = steepest_column(&normal, &target, &solution, &active) else { break };
        active[best] = true;
        solve_active_columns(&normal, &target, &mut solution, &mut active)?;
    }
    let unscaled = solution.iter().zip(&scales);
    Some(unscaled.map(|(value, scale)| if *scale > 0.0 { value / scale } else { 0.0 }).collect())
}

/// Returns AᵀA and Aᵀ1 for columns scaled to length 1, and the columns' original lengths.
fn normal_equations(rows: &[Vec<f64>], measured: &[f64]) -> (Vec<Vec<f64>>, Vec<f64>, Vec<f64>) {
    let columns = rows[0].len();
    let mut normal = vec![vec![0.0; columns]; columns];
    let mut target = vec![0.0; columns];
    for (row, total) in rows.iter().zip(measured) {
        for first in 0..columns {
            let share = row[first] / total;
            target[first] += share;
            for second in 0..=first {
                normal[first][second] += share * row[second] / total;
            }
        }
    }
    let scales: Vec<f64> = (0..columns).map(|column| f64::sqrt(normal[column][column])).collect();
    for first in 0..columns {
        target[first] = if scales[first] > 0.0 { target[first] / scales[first] } else { 0.0 };
        for second in 0..=first {
            let scale = scales[first] * scales[second];
            let value = if scale > 0.0 { normal[first][second] / scale } else { 0.0 };
            normal[first][second] = value;
            normal[second][first] = value;
        }
        normal[first][first] += RIDGE;
    }
    (normal, target, scales)
}

/// Returns the inactive column that would lower the sum of squares most, or `None` if no column would.
fn steepest_column(normal: &[Vec<f64>], target: &[f64], solution: &[f64], active: &[bool]) -> Option<usize> {
    let slope = |column: usize| target[column] - dot(&normal[column], solution);
    let outside = (0..solution.len()).filter(|&column| !active[column]).map(|column| (column, slope(column)));
    let best = outside.max_by(|(_, a), (_, b)| a.total_cmp(b))?;
    (best.1 > SLOPE_TOLERANCE).then_some(best.0)
}

/// Solves for the active columns, and deactivates those whose coefficients would become negative.
fn solve_active_columns(
    normal: &[Vec<f64>],
    target: &[f64],
    solution: &mut [f64],
    active: &mut [bool],
) -> Option<()> {
    loop {
        let chosen: Vec<usize> = (0..solution.len()).filter(|&column| active[column]).collect();
        if chosen.is_empty() {
            return Some(());
        }
        let solver = Cholesky::new(chosen.len(), |row, column| normal[chosen[row]][chosen[column]])?;
        let mut free = solver.solve(&chosen.iter().map(|&column| target[column]).collect::<Vec<_>>());
        // The ridge term shrinks the solution. One refinement step undoes this where the rows determine the solution.
        let lost = solver.solve(&free);
        free.iter_mut().zip(lost).for_each(|(value, lost)| *value += RIDGE * lost);
        // The longest step before the first coefficient would become negative.
        let mut step = 1.0;
        for (index, &column) in chosen.iter().enumerate() {
            if free[index] <= 0.0 {
                step = f64::min(step, solution[column] / (solution[column] - free[index]));
            }
        }
        for (index, &column) in chosen.iter().enumerate() {
            solution[column] += step * (free[index] - solution[column]);
            if free[index] <= 0.0 && solution[column] <= SLOPE_TOLERANCE {
                solution[column] = 0.0;
                active[column] = false;
            }
        }
        if step >= 1.0 {
            return Some(());
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn near(a: f64, b: f64) -> bool {
        (a - b).abs() <= 1e-6 * b.abs().max(1.0)
    }

    #[test]
    fn known_costs_come_back_from_their_totals() {
        let costs = [800.0, 150.0, 0.25, 400.0];
        let rows: Vec<Vec<f64>> = [
            [3.0, 8.0, 900.0, 3.0],
            [0.5, 2.0, 700.0, 3.0],
            [0.1, 0.3, 600.0, 3.0],
            [5.0, 16.0, 4_000.0, 5.0],
            [0.2, 0.5, 9_000.0, 5.0],
            [1.5, 1.0, 2_000.0, 5.0],
        ]
        .map(|row| row.to_vec())
        .into();
        let totals: Vec<f64> =
            rows.iter().map(|row| row.iter().zip(&costs).map(|(a, b)| a * b).sum()).collect();
        let fit = fit_non_negative(&rows, &totals).unwrap();
        assert!(fit.coefficients.iter().zip(costs).all(|(&found, cost)| near(found, cost)), "{fit:?}");
        assert!(fit.deviations.iter().all(|deviation| deviation.abs() < 1e-9));
    }

    #[test]
    fn negative_cost_becomes_zero() {
        // y = 2 a − b exactly; without b the relative least squares give Σ(a/y) / Σ(a/y)².
        let rows: Vec<Vec<f64>> = [[1.0, 1.0], [2.0, 1.0], [3.0, 4.0]].map(|row| row.to_vec()).into();
        let totals = [1.0, 3.0, 2.0];
        let shares: [f64; 3] = [1.0, 2.0 / 3.0, 1.5];
        let alone = shares.iter().sum::<f64>() / shares.iter().map(|share| share * share).sum::<f64>();
        let fit = fit_non_negative(&rows, &totals).unwrap();
        assert!(near(fit.coefficients[0], alone) && fit.coefficients[1] == 0.0, "{fit:?}");
    }

    #[test]
    fn without_columns_nothing_is_explained() {
        let nothing = NonNegativeFit { coefficients: Vec::new(), deviations: vec![-1.0] };
        assert_eq!(fit_non_negative(&[Vec::new()], &[1.0]), Some(nothing));
    }

    #[test]
    fn what_can_not_be_fitted_is_refused() {
        let row = [vec![1.0, 2.0]];
        assert_eq!(fit_non_negative(&[], &[]), None);
        assert_eq!(fit_non_negative(&row, &[0.0]), None);
        assert_eq!(fit_non_negative(&row, &[f64::NAN]), None);
        assert_eq!(fit_non_negative(&[vec![1.0, 2.0], vec![1.0]], &[1.0, 1.0]), None);
        assert_eq!(fit_non_negative(&row, &[1.0, 1.0]), None);
        assert_eq!(fit_non_negative(&[vec![1.0; MOST_COLUMNS + 1]], &[1.0]), None);
    }

    proptest! {
        #[test]
        fn the_fit_satisfies_the_conditions_of_a_minimum(
            rows in proptest::collection::vec(proptest::collection::vec(0.0f64..100.0, 4), 4..12),
            totals in proptest::collection::vec(1.0f64..1_000.0, 12),
        ) {
            let totals = &totals[..rows.len()];
            let fit = fit_non_negative(&rows, totals).unwrap();
            for column in 0..4 {
                // The slope of the sum of squares along this coefficient is zero if it is positive, and non-negative if
                // it is zero.
                let share = |row: usize| rows[row][column] / totals[row];
                let slope: f64 = (0..rows.len()).map(|row| share(row) * fit.deviations[row]).sum();
                let size: f64 = (0..rows.len()).map(|row| share(row).abs()).sum::<f64>().max(1.0);
                prop_assert!(fit.coefficients[column] >= 0.0);
                prop_assert!(slope >= -1e-6 * size, "column {}: {}", column, slope);
                if fit.coefficients[column] > 0.0 {
                    prop_assert!(slope.abs() <= 1e-6 * size, "column {}: {}", column, slope);
                }
            }
        }
    }
}
