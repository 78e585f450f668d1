//! Parses dates and times.

use chrono::DateTime;

/// Parses an RFC 3339 date into nanoseconds since 1970. A date without an offset is taken as UTC.
pub(super) fn parse_date_ns(text: &str) -> Option<i64> {
    // Some programs use a comma as the decimal separator.
    let text = text.replace(',', ".").replacen(' ', "T", 1);
    let parse = |text: &str| DateTime::parse_from_str(text, "%FT%T%.f%#z");
    parse(&text).or_else(|_| parse(&format!("{text}Z"))).ok()?.timestamp_nanos_opt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_parse_with_any_utc_offset() {
        let utc = parse_date_ns("2026-12-23T18:00:00.100Z");
        assert_eq!(utc, Some(1_798_048_800_100_000_000));
        for same in [
            "2026-12-23 18:00:00,1",
            "2026-12-23T18:00:00.1",
            "2026-12-23T20:00:00.1+02:00",
            "2026-12-23T20:00:00.1+02",
            "2026-12-23T14:30:00.1-0330",
        ] {
            assert_eq!(parse_date_ns(same), utc, "{same}");
        }
        for none in ["", "soon", "2026-12-23", "2026-12-23T18:00:00+é", "2026-12-23T18:00:00+x:00"] {
            assert_eq!(parse_date_ns(none), None, "{none}");
        }
    }
}
