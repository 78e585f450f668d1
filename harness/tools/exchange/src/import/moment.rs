//! Parses dates and times.

use std::time::UNIX_EPOCH;

/// The length of a date and time up to and including the seconds.
const DATE_TIME_LEN: usize = 19;

/// Parses an RFC 3339 date into nanoseconds since 1970. A date without an offset is taken as UTC.
pub(super) fn parse_date_ns(text: &str) -> Option<i64> {
    let zone =
        text.get(DATE_TIME_LEN..)?.find(['Z', 'z', '+', '-']).map_or(text.len(), |at| DATE_TIME_LEN + at);
    let (local, zone) = text.split_at(zone);
    // Some programs use a comma as the decimal separator.
    let since =
        humantime::parse_rfc3339_weak(&local.replace(',', ".")).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(i64::try_from(since.as_nanos()).ok()? - parse_utc_offset_s(zone)? * 1_000_000_000)
}

/// Parses a UTC offset such as `Z`, `+02:00`, `-0330` or `+02` into seconds.
fn parse_utc_offset_s(zone: &str) -> Option<i64> {
    let sign = match zone.get(..1) {
        None | Some("Z" | "z") => return Some(0),
        Some("-") => -1,
        _ => 1,
    };
    let digits = zone[1..].replace(':', "");
    let (hours, minutes) = digits.split_at_checked(2)?;
    let minutes: i64 = if minutes.is_empty() { 0 } else { minutes.parse().ok()? };
    Some(sign * (hours.parse::<i64>().ok()? * 3_600 + minutes * 60))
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
            "2026-12-23T14:30:00.1-0330",
        ] {
            assert_eq!(parse_date_ns(same), utc, "{same}");
        }
        for none in ["", "soon", "2026-12-23", "2026-12-23T18:00:00+é", "2026-12-23T18:00:00+x:00"] {
            assert_eq!(parse_date_ns(none), None, "{none}");
        }
    }
}
