//! Formats numbers for display, with three significant digits and a suitable unit. An interval's bounds use the same
//! unit.

/// The scale factors and suffixes for a time in nanoseconds, smallest first.
const TIME_UNITS: [(f64, &str); 4] = [(1.0, " ns"), (1e3, " µs"), (1e6, " ms"), (1e9, " s")];

/// The scale factors and suffixes for a number of bytes, smallest first.
const BYTE_UNITS: [(f64, &str); 5] = [(1.0, " B"), (1e3, " kB"), (1e6, " MB"), (1e9, " GB"), (1e12, " TB")];

/// The scale factors and suffixes for a count, smallest first.
const COUNT_UNITS: [(f64, &str); 4] = [(1.0, ""), (1e3, "k"), (1e6, "M"), (1e9, "G")];

/// The text of a cell that has no number.
pub const NOTHING: &str = "-";

/// Formats a number with three significant digits: `1.23k`.
pub fn count(value: f64) -> String {
    format_scaled(value, &COUNT_UNITS)
}

/// Formats a count with its noun: `1 result`, `2 results`.
pub fn counted(count: usize, what: &str) -> String {
    if count == 1 { format!("1 {what}") } else { format!("{count} {what}s") }
}

/// Formats a number in its metric's unit, suitably scaled: `12.3 µs`, `24.0k/s`, `390 B`.
pub fn in_unit(value: f64, unit: &str) -> String {
    match unit {
        "ns" => format_scaled(value, &TIME_UNITS),
        "1/s" => format!("{}/s", count(value)),
        "bytes" => format_scaled(value, &BYTE_UNITS),
        "bytes/s" => format!("{}/s", format_scaled(value, &BYTE_UNITS)),
        // Ratios and counts per commit need no unit, because the metric's name explains them.
        "" | "1" => count(value),
        other => format!("{} {other}", count(value)),
    }
}

/// Formats a share as `99.99 %`. It is truncated rather than rounded, so 100 % means that nothing failed.
pub fn share(value: f64) -> String {
    // The epsilon keeps 0.57, which has no exact binary form, from becoming 56.99 %.
    let cut = (value * 1e4 + 1e-6).floor();
    let hundredths = if value < 1.0 { cut.min(9_999.0) } else { cut };
    if value > 0.0 && hundredths < 1.0 {
        "<0.01 %".into()
    } else if hundredths % 100.0 == 0.0 {
        format!("{:.0} %", hundredths / 100.0)
    } else {
        format!("{:.2} %", hundredths / 100.0)
    }
}

/// Formats an interval's bounds for display after its value: `356` and `546` after `451 ms`. The bounds have units only
/// if one differs from the value's unit. Returns `None` if both bounds round to the value.
pub fn format_bounds_with(text: impl Fn(f64) -> String, value: f64, ends: [f64; 2]) -> Option<[String; 2]> {
    let is_digit = |letter: char| letter.is_ascii_digit() || ".-<".contains(letter);
    let value = text(value);
    let ends = ends.map(|end| if end == f64::INFINITY { "∞".into() } else { text(end) });
    if ends.iter().all(|end| *end == value) {
        return None;
    }
    let unit = value.trim_start_matches(is_digit);
    // A factor such as k is part of the number.
    let unit = unit.trim_start_matches(['k', 'M', 'G']);
    let bare = |end: &String| match end.strip_suffix(unit) {
        Some(number) => (!number.contains(' ')).then(|| number.to_string()),
        None => (end == "∞").then(|| end.clone()),
    };
    Some(bare(&ends[0]).zip(bare(&ends[1])).map_or(ends, <[String; 2]>::from))
}

/// Formats a 95 % interval for display after its value: `[356, 546]`. Returns `None` if both bounds round to the value.
pub fn interval(value: f64, lower: f64, upper: f64, unit: &str) -> Option<String> {
    format_bounds_with(|value| in_unit(value, unit), value, [lower, upper])
        .map(|[lower, upper]| format!("[{lower}, {upper}]"))
}

/// Formats an interval in per cent of its value: `±4.0 %` for the wider side, or `-8 +41 %` if one side is more than
/// twice as wide as the other. Returns `None` if the value is not positive, or the bounds are reversed or not finite.
pub fn spread(value: f64, lower: f64, upper: f64) -> Option<String> {
    let below = (value - lower) / value;
    let above = (upper - value) / value;
    // The comparisons are written so that NaN also gives `None`.
    let is_measure = value > 0.0 && upper >= lower && (upper - lower).is_finite();
    if !is_measure {
        return None;
    }
    let narrow = below.min(above);
    let wide = below.max(above);
    Some(if narrow >= 0.0 && narrow * 2.0 >= wide {
        format!("±{} %", format_percent(wide))
    } else {
        // The signs are explicit, because a bootstrap interval may exclude the estimate.
        format!("{:+.0} {:+.0} %", -below * 100.0, above * 100.0)
    })
}

/// Formats a relative change with its sign: `+1.6 %`.
pub fn change(value: f64) -> String {
    let sign = if value < 0.0 { '-' } else { '+' };
    format!("{sign}{} %", format_percent(value.abs()))
}

/// Formats a percentage without sign or `%`. Two digits are all the precision that an interval has.
fn format_percent(value: f64) -> String {
    match value * 100.0 {
        0.0 => "0".into(),
        small if small < 0.05 => "<0.1".into(),
        few if few < 9.95 => format!("{few:.1}"),
        many => format!("{many:.0}"),
    }
}

fn format_scaled(value: f64, factors: &[(f64, &str)]) -> String {
    let size = value.abs();
    // From 999.5 upwards, three digits round to 1000, so the next factor is used.
    let fits = |(factor, _): &&(f64, &str)| size / factor < 999.5;
    let Some((factor, suffix)) = factors.iter().find(fits).or(factors.last()) else {
        return NOTHING.into();
    };
    let number = value / factor;
    let decimals = match number.abs() {
        0.0 => 0,
        small if small < 0.995 => (2 - small.log10().floor() as i32).clamp(2, 9) as usize,
        one if one < 9.995 => 2,
        ten if ten < 99.95 => 1,
        _ => 0,
    };
    format!("{number:.decimals$}{suffix}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn formats_three_digits_with_a_suitable_unit() {
        for (value, unit, expected) in [
            (0.0, "ns", "0 ns"),
            (12.0, "ns", "12.0 ns"),
            (999.4, "ns", "999 ns"),
            (999.6, "ns", "1.00 µs"),
            (41_215.0, "ns", "41.2 µs"),
            (999_600.0, "ns", "1.00 ms"),
            (1.5e9, "ns", "1.50 s"),
            (7.2e12, "ns", "7200 s"),
            (24_040.0, "1/s", "24.0k/s"),
            (389.6, "bytes", "390 B"),
            (1_120.0, "bytes", "1.12 kB"),
            (999_700.0, "bytes", "1.00 MB"),
            (25.3e9, "bytes", "25.3 GB"),
            (7_670_000.0, "bytes/s", "7.67 MB/s"),
            (9.996, "1", "10.0"),
            (99.96, "1", "100"),
            (0.00412, "1", "0.00412"),
            (-3.0, "", "-3.00"),
            (12.0, "rounds", "12.0 rounds"),
        ] {
            assert_eq!(in_unit(value, unit), expected);
        }
    }

    #[test]
    fn share_is_never_rounded_to_100_or_0_percent() {
        for (value, expected) in [
            (1.0, "100 %"),
            (0.999_999, "99.99 %"),
            (1.0 - 1e-12, "99.99 %"),
            (0.57, "57 %"),
            (0.0, "0 %"),
            (0.000_01, "<0.01 %"),
        ] {
            assert_eq!(share(value), expected);
        }
    }

    #[test]
    fn interval_bounds_show_a_unit_only_if_it_differs() {
        for (value, lower, upper, unit, expected) in [
            (451e6, 356e6, 546e6, "ns", Some("[356, 546]")),
            (951e6, 856e6, 1.2e9, "ns", Some("[856 ms, 1.20 s]")),
            (1.2e9, 856e6, f64::INFINITY, "ns", Some("[856 ms, ∞]")),
            (1_100.0, 950.0, 1_200.0, "1/s", Some("[950, 1.20k]")),
            (8.08, 8.0, 8.2, "1", Some("[8.00, 8.20]")),
            (451e6, 450.9e6, 451.1e6, "ns", None),
        ] {
            assert_eq!(interval(value, lower, upper, unit).as_deref(), expected);
        }
    }

    #[test]
    fn intervals_are_in_per_cent_of_their_value() {
        assert_eq!(spread(100.0, 96.0, 104.0).unwrap(), "±4.0 %");
        assert_eq!(spread(100.0, 97.0, 105.0).unwrap(), "±5.0 %");
        assert_eq!(spread(100.0, 97.0, 140.0).unwrap(), "-3 +40 %");
        assert_eq!(spread(100.0, 100.0, 100.0).unwrap(), "±0 %");
        assert_eq!(spread(100.0, 99.99, 100.01).unwrap(), "±<0.1 %");
        assert_eq!(spread(0.0, 0.0, 0.0), None);
        assert_eq!(spread(1.0, f64::NAN, 1.0), None);
        assert_eq!(spread(100.0, 101.0, 140.0).unwrap(), "+1 +40 %");
        assert_eq!(spread(1.0, 3.0, 2.0), None);
        assert_eq!(
            (change(-0.016), change(0.5), change(0.0)),
            ("-1.6 %".into(), "+50 %".into(), "+0 %".into())
        );
    }

    proptest! {
        #[test]
        fn any_number_can_be_shown(value in any::<f64>(), lower in any::<f64>(), upper in any::<f64>()) {
            for unit in ["ns", "1/s", "bytes", "1"] {
                in_unit(value, unit);
            }
            share(value);
            change(value);
            spread(value, lower, upper);
        }

        #[test]
        fn common_numbers_are_short(value in 1.0f64..1e11) {
            prop_assert!(in_unit(value, "ns").chars().count() <= 7, "{}", in_unit(value, "ns"));
            prop_assert!(count(value).chars().count() <= 5, "{}", count(value));
        }
    }
}
