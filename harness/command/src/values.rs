//! The syntax of times, percentages and rates, which is the same for every flag.

use std::time::Duration;

use consensus_bench_data::text::typed_number;

/// Parses a time with its unit, as in `500ms`, `1.5s` or `10m`.
pub fn time(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|_| "write a time with its unit, as in 500ms, 90s or 5m".into())
}

/// Parses a [`time`] that is longer than zero.
pub fn positive_time(text: &str) -> Result<Duration, String> {
    Some(time(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "expected more than 0s".into())
}

/// Returns a parser for a [`time`] from `least` to `most`, which are written as on the command line.
pub fn time_within(
    least: &'static str,
    most: &'static str,
) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    move |text| {
        let given = time(text)?;
        let range = time(least)?..=time(most)?;
        if range.contains(&given) { Ok(given) } else { Err(format!("expected {least} to {most}")) }
    }
}

/// Formats a time as one word that [`time`] accepts.
pub fn typed_time(time: Duration) -> String {
    humantime::format_duration(time).to_string().replace(' ', "")
}

/// Returns a time in milliseconds.
pub fn milliseconds(time: Duration) -> f64 {
    time.as_nanos() as f64 / 1e6
}

/// Returns a parser for a percentage from 0 to `most`, as in `50` or `50%`.
pub fn percent_up_to(most: f64) -> impl Fn(&str) -> Result<f64, String> + Clone {
    move |text| {
        let text = text.trim();
        let percent = text.strip_suffix('%').unwrap_or(text).parse().ok();
        percent
            .filter(|percent| (0.0..=most).contains(percent))
            .ok_or_else(|| format!("expected a percentage from 0 to {most}"))
    }
}

/// Parses a number of requests per second, as in `500`, `500/s` or `10k`. The caller checks its range.
pub fn rate(text: &str) -> Result<f64, String> {
    typed_number("rate_per_s", text).ok_or_else(|| "expected a number of requests per second".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_need_a_unit_and_stay_within_their_range() {
        let parse = time_within("100ms", "10m");
        assert_eq!(parse("1.5s"), Ok(Duration::from_millis(1_500)));
        assert_eq!(parse("10m"), Ok(Duration::from_secs(600)));
        assert_eq!(parse("99ms").unwrap_err(), "expected 100ms to 10m");
        for text in ["3", "-1s", "soon", ""] {
            assert!(parse(text).unwrap_err().contains("with its unit"), "{text}");
        }
        assert!(positive_time("0s").is_err());
    }

    #[test]
    fn a_formatted_time_parses_to_the_same_time() {
        for ns in [0, 1, 100_000, 20_000_000, 1_500_000_001, 86_400_000_000_000] {
            assert_eq!(time(&typed_time(Duration::from_nanos(ns))), Ok(Duration::from_nanos(ns)));
        }
        assert_eq!(time("0.1ms").map(milliseconds), Ok(0.1));
    }

    #[test]
    fn percentages_and_rates_may_have_their_unit() {
        let percent = percent_up_to(100.0);
        assert_eq!((percent("50"), percent(" 2.5%")), (Ok(50.0), Ok(2.5)));
        assert!(["101", "-1", "nan", "%"].into_iter().all(|text| percent(text).is_err()));
        assert_eq!((rate("500"), rate("500/s"), rate("2.5k")), (Ok(500.0), Ok(500.0), Ok(2_500.0)));
    }
}
