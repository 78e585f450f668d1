//! The median and its confidence interval.

/// Returns the middle value or the mean of the two middle values, or `None` if there are none. Reorders `values`.
pub fn median(values: &mut [f64]) -> Option<f64> {
    let middle = values.len() / 2;
    if values.is_empty() {
        return None;
    }
    let (below, upper, above) = values.select_nth_unstable_by(middle, f64::total_cmp);
    let upper = *upper;
    if below.len() == above.len() {
        return Some(upper);
    }
    below.iter().copied().max_by(f64::total_cmp).map(|lower| f64::midpoint(lower, upper))
}

/// The minimum number of values for an interval. With fewer, even the whole range has less than 95 % coverage.
pub const FEWEST_FOR_MEDIAN: usize = 6;

/// Returns the 95 % interval of the median from order statistics, which is valid for any distribution. Returns `None`
/// with fewer than [`FEWEST_FOR_MEDIAN`] values. Sorts `values`.
pub fn median_interval(values: &mut [f64]) -> Option<(f64, f64)> {
    values.sort_by(f64::total_cmp);
    let count = values.len();
    // The binomial probabilities that 0, 1, 2, … values lie below the median, as logarithms: 2^-count underflows.
    let mut log_exactly = -(count as f64) * std::f64::consts::LN_2;
    let mut at_most = 0.0;
    let too_rare = (0..count).take_while(|&below| {
        at_most += log_exactly.exp();
        log_exactly += ((count - below) as f64 / (below + 1) as f64).ln();
        at_most <= (1.0 - super::INTERVAL_LEVEL) / 2.0
    });
    let from_the_end = too_rare.count().checked_sub(1)?;
    Some((values[from_the_end], values[count - 1 - from_the_end]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_have_the_ranks_of_the_sign_test() {
        let ranks = |count: u32| median_interval(&mut (1..=count).map(f64::from).collect::<Vec<_>>());
        let expected = [None, Some((1.0, 6.0)), Some((2.0, 9.0)), Some((40.0, 61.0))];
        assert_eq!([5, 6, 10, 100].map(ranks), expected);
    }

    #[test]
    fn the_middle_is_found_in_any_order() {
        assert_eq!(median(&mut []), None);
        assert_eq!(median(&mut [2.0]), Some(2.0));
        assert_eq!(median(&mut [3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&mut [4.0, 1.0, 3.0, 2.0]), Some(2.5));
        assert_eq!(median(&mut [5.0, 5.0]), Some(5.0));
    }
}
