//! Solves the normal equations of least squares. The fits have only a few unknowns, and a linear algebra library would
//! take longer to compile than this whole crate.

/// The lower triangle L of a symmetric, positive definite matrix A = L Lᵀ.
pub(crate) struct Cholesky(Vec<Vec<f64>>);

impl Cholesky {
    /// Factors the matrix whose entries `entry` gives by row and column. Returns `None` if it is not positive definite.
    pub(crate) fn new(size: usize, entry: impl Fn(usize, usize) -> f64) -> Option<Self> {
        let mut lower: Vec<Vec<f64>> = Vec::with_capacity(size);
        for row in 0..size {
            let mut values = Vec::with_capacity(row + 1);
            for (column, above) in lower.iter().enumerate() {
                values.push((entry(row, column) - dot(&values, above)) / above[column]);
            }
            let square = entry(row, row) - dot(&values, &values);
            values.push((square > 0.0 && square.is_finite()).then(|| square.sqrt())?);
            lower.push(values);
        }
        Some(Cholesky(lower))
    }

    /// Solves A x = `target` for x.
    pub(crate) fn solve(&self, target: &[f64]) -> Vec<f64> {
        let mut solution = Vec::with_capacity(target.len());
        for (index, (row, value)) in self.0.iter().zip(target).enumerate() {
            solution.push((value - dot(&solution, row)) / row[index]);
        }
        for (index, row) in self.0.iter().enumerate().rev() {
            solution[index] /= row[index];
            for column in 0..index {
                solution[column] -= row[column] * solution[index];
            }
        }
        solution
    }
}

/// Returns the dot product over the length of the shorter slice.
pub(crate) fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_system_is_factored_and_solved() {
        let matrix = [[4.0, 2.0, -2.0], [2.0, 10.0, 5.0], [-2.0, 5.0, 21.0]];
        let factors = Cholesky::new(3, |row, column| matrix[row][column]).unwrap();
        assert_eq!(factors.0, [vec![2.0], vec![1.0, 3.0], vec![-1.0, 2.0, 4.0]]);
        assert_eq!(factors.solve(&[-6.0, -3.0, 51.0]), [1.0, -2.0, 3.0]);
    }

    #[test]
    fn a_matrix_that_is_not_positive_definite_has_no_factors() {
        for diagonal in [-1.0, 1.9, f64::NAN] {
            assert!(Cholesky::new(2, |row, column| if row == column { diagonal } else { 2.0 }).is_none());
        }
    }
}
