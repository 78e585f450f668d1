//! Reads a number as people type it: with a unit, with `k` or `M`, with separators, or as the word of a switch.

/// The units of one quantity, each with its size. A name that ends in `_` and one of them has that unit.
type Units = &'static [(&'static str, f64)];

const TIMES: Units = &[
    ("ns", 1.0),
    ("us", 1e3),
    ("µs", 1e3),
    ("ms", 1e6),
    ("s", 1e9),
    ("min", 60e9),
    ("minutes", 60e9),
    ("h", 3_600e9),
];
const SIZES: Units = &[
    ("bytes", 1.0),
    ("b", 1.0),
    ("kb", 1e3),
    ("mb", 1e6),
    ("gb", 1e9),
    ("kib", 1_024.0),
    ("mib", 1_048_576.0),
    ("gib", 1_073_741_824.0),
];

/// Returns the value of the key or setting `name`, in the unit in which that name ends. `2s` is 2,000 for `timeout_ms`.
pub fn typed_number(name: &str, typed: &str) -> Option<f64> {
    let typed = typed.trim();
    if let Ok(plain) = typed.parse() {
        return Some(plain);
    }
    if name.ends_with("_flag") {
        return typed_switch(typed).map(f64::from);
    }
    let (name, typed) = match name.strip_suffix("_per_s") {
        Some(of_one_second) => (of_one_second, typed.strip_suffix("/s").unwrap_or(typed)),
        None => (name, typed),
    };
    let digits = typed.trim_end_matches(|last: char| last.is_alphabetic() || last == '%');
    let (factor, divisor) = conversion(name.rsplit('_').next()?, &typed[digits.len()..])?;
    // Twelve digits keep 1.1 × 1000 from becoming 1100.0000000000002.
    format!("{:.11e}", without_separators(digits.trim())? * factor / divisor).parse().ok()
}

/// Returns the state that a word such as `on` or `false` names.
pub(super) fn typed_switch(word: &str) -> Option<bool> {
    match word.to_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// Returns the factor and the divisor that turn a number with the unit `typed` into one with the unit `own`.
fn conversion(own: &str, typed: &str) -> Option<(f64, f64)> {
    let size = |units: Units, name: &str| units.iter().find(|unit| unit.0 == name).map(|unit| unit.1);
    let units = [TIMES, SIZES].into_iter().find(|units| size(units, own).is_some());
    match (typed, units) {
        ("", _) => Some((1.0, 1.0)),
        ("%", None) => Some((1.0, if own == "percent" { 1.0 } else { 100.0 })),
        ("k" | "K", None) => Some((1e3, 1.0)),
        ("M", None) => Some((1e6, 1.0)),
        // `Mb` stands for bits.
        (_, Some(units)) if !typed.ends_with('b') || typed == typed.to_lowercase() => {
            size(units, &typed.to_lowercase()).zip(size(units, own))
        }
        _ => None,
    }
}

/// Parses `10_000`, `10 000` and `10,000`. Any other comma is a decimal comma.
fn without_separators(digits: &str) -> Option<f64> {
    let digits = digits.replace(['_', ' '], "");
    let whole = digits.split('.').next()?;
    let is_grouped = !whole.starts_with('0') && whole.split(',').skip(1).all(|group| group.len() == 3);
    digits.replace(',', if is_grouped { "" } else { "." }).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_converted_to_the_unit_of_its_name() {
        for (name, typed, value) in [
            ("timeout_ms", "1.1s", 1_100.0),
            ("linger_us", "2 ms", 2_000.0),
            ("duration_s", "2min", 120.0),
            ("minutes", "1h", 60.0),
            ("payload_bytes", "4KiB", 4_096.0),
            ("state_mb", "1GB", 1_000.0),
            ("card_bytes_per_s", "125MB/s", 125e6),
            ("rate_per_s", "10k/s", 10e3),
            ("commands", "1.5M", 1.5e6),
            ("commands", "1,000,000", 1e6),
            ("commands", "10_000", 1e4),
            ("loss", "0,125", 0.125),
            ("loss", "5 %", 0.05),
            ("read_percent", "50%", 50.0),
            ("pre_vote_flag", "Off", 0.0),
        ] {
            assert_eq!(typed_number(name, typed), Some(value), "{name} = {typed}");
        }
    }

    #[test]
    fn a_unit_of_another_quantity_or_with_two_meanings_is_refused() {
        for (name, typed) in [
            ("timeout_ms", "5MB"),
            ("timeout_ms", "5m"),
            ("timeout_ms", "5%"),
            ("payload_bytes", "4k"),
            ("card_bytes_per_s", "100Mb/s"),
            ("clients", "5s"),
            ("clients", "true"),
            ("clients", ""),
        ] {
            assert_eq!(typed_number(name, typed), None, "{name} = {typed}");
        }
    }
}
