//! Parses dates and times.

use chrono::DateTime;

/// Parses an RFC 3339 date into nanoseconds since 1970. A date without an offset is taken as UTC. What follows an offset
/// is ignored, such as the zone's name that Java and Go append.
pub(super) fn parse_date_ns(text: &str) -> Option<i64> {
    // Some programs use a comma as the decimal separator.
    let mut text = text.replace(',', ".").replacen(' ', "T", 1);
    if let Some(point) = text.find('.')
        && !text[point + 1..].starts_with(|next: char| next.is_ascii_digit())
    {
        text.remove(point);
    }
    parse_with_offset(&text).or_else(|| parse_with_offset(&format!("{text}Z")))
}

fn parse_with_offset(text: &str) -> Option<i64> {
    DateTime::parse_and_remainder(text, "%FT%T%.f%#z").ok()?.0.timestamp_nanos_opt()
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
            "2026-12-23T18:00:00.1z",
            "2026-12-23T18:00:00.1000000001Z",
            "2026-12-23T18:00:00.1Z[UTC]",
            "2026-12-23T18:00:00.1Z UTC",
            "2026-12-23T20:00:00.1+02:",
            "2026-12-23T20:00:00.1+02:00:00",
            "2026-12-23T19:00:00.1+01:00[Europe/Berlin]",
            "2026-12-23 19:00:00.1 +0100 CET",
        ] {
            assert_eq!(parse_date_ns(same), utc, "{same}");
        }
        for whole in ["2026-12-23T18:00:00.", "2026-12-23 18:00:00.Z", "2026-12-23T19:00:00,+01:00"] {
            assert_eq!(parse_date_ns(whole), Some(1_798_048_800_000_000_000), "{whole}");
        }
        for none in ["", "soon", "2026-12-23", "2026-12-23T18:00:00+é", "2026-12-23T18:00:00+x:00"] {
            assert_eq!(parse_date_ns(none), None, "{none}");
        }
    }
}
