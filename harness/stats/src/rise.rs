//! Detects a steady rise, such as that of response times behind a growing backlog.

/// The fewest values that show a steady rise. Four in random order ascend once in 24 times.
pub const FEWEST_FOR_RISE: usize = 4;

/// Returns whether there are enough values, and each exceeds the one before by more than `least_rise`.
pub fn rises_throughout(values: &[f64], least_rise: f64) -> bool {
    values.len() >= FEWEST_FOR_RISE && values.windows(2).all(|pair| pair[1] > pair[0] + least_rise)
}
