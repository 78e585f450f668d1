//! Formats numbers for display: three significant digits, a suitable unit, and the ends of an interval in the same
//! unit.

use consensus_bench_load::quantity::format_bounds_with;
pub use consensus_bench_load::quantity::{NOTHING, change, count, counted, in_unit, interval, share, spread};

use crate::results::key::Key;

/// Formats a metric's value: shares in per cent, and everything else in its unit.
pub fn of_metric(name: &str, value: f64, unit: &str) -> String {
    Key::parse(name).quantity().text(value, unit)
}

/// Formats the ends of an interval for display after its value, such as `356` and `546` after `451 ms`. The ends have
/// units only if one differs from the value's unit. Returns `None` if both round to the value.
pub fn ends(name: &str, value: f64, ends: [f64; 2], unit: &str) -> Option<[String; 2]> {
    let quantity = Key::parse(name).quantity();
    format_bounds_with(|value| quantity.text(value, unit), value, ends)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_in_per_cent_in_every_part_and_variant() {
        assert_eq!(of_metric("success_ratio", 0.5, "1"), "50 %");
        assert_eq!(of_metric("lan_replicas_5_clients_1_completeness_ratio", 0.999_99, "1"), "99.99 %");
        assert_eq!(of_metric("cut_leader_availability_ratio_min", 0.5, "1"), "50 %");
        assert_eq!(of_metric("stalled_share@a", 0.125, "1"), "12.50 %");
        assert_eq!(of_metric("success_ratio_with_double_rate", 0.5, "1"), "50 %");
        assert_eq!(of_metric("encoding_share", 0.5, "1"), "50 %");
        assert_eq!(of_metric("messages_per_commit", 0.5, "1"), "0.500");
    }
}
