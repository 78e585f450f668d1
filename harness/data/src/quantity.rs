//! Formats numbers for display: three significant digits, a suitable unit, and the ends of an interval in the same
//! unit.

use consensus_bench_load::quantity::format_bounds_with;
pub use consensus_bench_load::quantity::{NOTHING, change, count, counted, in_unit, interval, share};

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

/// Formats an exact value. Such values are compared for equality, so they get enough digits to distinguish base and head.
pub fn exact(value: f64, unit: &str, base: Option<f64>, head: Option<f64>) -> String {
    let time = |value: Option<f64>| value.map(|value| in_unit(value, "ns"));
    if unit == "ns" && time(base) != time(head) {
        in_unit(value, "ns")
    } else {
        distinctly(value, base, head)
    }
}

/// Formats a value with three significant digits, or with enough decimals to distinguish base and head.
pub fn distinctly(value: f64, base: Option<f64>, head: Option<f64>) -> String {
    const MAX_DECIMALS: usize = 17;
    let shown = |value: f64, decimals: usize| format!("{value:.decimals$}");
    let usual = (2.0 - value.abs().log10().floor()).clamp(0.0, MAX_DECIMALS as f64) as usize;
    let differ = |decimals: &usize| {
        base == head || base.map(|one| shown(one, *decimals)) != head.map(|one| shown(one, *decimals))
    };
    let text = shown(value, (usual..MAX_DECIMALS).find(differ).unwrap_or(MAX_DECIMALS));
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').into() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_values_are_rounded_as_far_as_they_stay_distinct() {
        for ([base, head], unit, expected) in [
            ([1_000.0, 1_000.0 / 3.0], "1/s", ["1000", "333"]),
            ([295.187_5, 295.225_8], "bytes", ["295.19", "295.23"]),
            ([0.0, 0.064_516], "1", ["0", "0.0645"]),
            ([1e6, 3e6], "ns", ["1.00 ms", "3.00 ms"]),
            ([1e6, 1e6 + 1.0], "ns", ["1000000", "1000001"]),
        ] {
            assert_eq!([base, head].map(|value| exact(value, unit, Some(base), Some(head))), expected);
        }
    }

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
