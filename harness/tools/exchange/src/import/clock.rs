//! Finds the field that holds a history's timestamps, and detects other fields that may be timestamps.

use std::collections::HashMap;

use super::moment::parse_date_ns;
use super::notation::ParsedValue;
use super::place::Location;
use super::values::ValueId;

/// The accepted names of the time field, in lower case and without separators. A unit may follow.
const TIME_FIELD_NAMES: [&str; 2] = ["timestamp", "time"];
/// The unit suffixes of those names, with the nanoseconds per unit.
const UNITS: [(&[&str], f64); 4] = [
    (&["ns", "nanos"], 1.0),
    (&["us", "micros"], 1e3),
    (&["ms", "millis"], 1e6),
    (&["sec", "secs", "seconds"], 1e9),
];
/// The fields with a known meaning, which therefore cannot be timestamps.
const KNOWN_FIELDS: [&str; 5] = ["process", "type", "f", "key", "value"];
/// The maximum number of fields that are tracked as possible timestamps, for invocations and for completions each.
const MAX_CANDIDATES: usize = 8;

/// A timestamp. It keeps fractions of a nanosecond, so that distinct times stay distinct even if they are read in too
/// small a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Timestamp {
    pub(super) ns: i64,
    billionths_of_ns: u32,
}

impl Timestamp {
    /// Parses a number, a number in a string, or a date.
    fn parse(time: &ParsedValue, ns_per_time: f64) -> Option<Timestamp> {
        let text = match time {
            ParsedValue::Number(number) => number,
            ParsedValue::Text(text) => text.trim(),
            _ => return None,
        };
        let whole = |ns| Timestamp { ns, billionths_of_ns: 0 };
        if let Ok(number) = text.parse::<i64>() {
            return number.checked_mul(ns_per_time as i64).map(whole);
        }
        parse_date_ns(text).map(whole).or_else(|| {
            let ns = text.parse::<f64>().ok()? * ns_per_time;
            let time =
                Timestamp { ns: ns.floor() as i64, billionths_of_ns: ((ns - ns.floor()) * 1e9) as u32 };
            (ns.abs() < i64::MAX as f64).then_some(time)
        })
    }
}

/// The name and unit of the field that holds a history's timestamps.
pub(super) struct TimeField {
    pub(super) field: String,
    ns_per_time: f64,
}

impl TimeField {
    /// Chooses the field from the first client entry. A unit in the field's name overrides `ns_per_time`.
    pub(super) fn detect(first: &ParsedValue, ns_per_time: f64) -> TimeField {
        let known = |(name, time): (&str, &ParsedValue)| {
            let plain = name.replace(['_', '-', '@'], "").to_ascii_lowercase();
            let ns_per_time = match TIME_FIELD_NAMES.iter().find_map(|known| plain.strip_prefix(known))? {
                "" => ns_per_time,
                unit => UNITS.iter().find(|(names, _)| names.contains(&unit))?.1,
            };
            Timestamp::parse(time, ns_per_time).map(|_| TimeField { field: name.into(), ns_per_time })
        };
        let other = fields(first).find_map(known).filter(|_| first.field("time").is_none());
        other.unwrap_or(TimeField { field: "time".into(), ns_per_time })
    }

    /// Returns the time of an entry, if it has one.
    pub(super) fn time_of(
        &self,
        location: Location,
        entry: &ParsedValue,
    ) -> Result<Option<Timestamp>, String> {
        let read = |time| {
            Timestamp::parse(time, self.ns_per_time).ok_or_else(|| {
                let field = &self.field;
                format!("{location}: its `{field}` is neither a number nor a date like 2026-12-23T18:00:00Z")
            })
        };
        entry.field(&self.field).filter(|time| **time != ParsedValue::Nil).map(read).transpose()
    }
}

fn fields<'a>(entry: &'a ParsedValue) -> impl Iterator<Item = (&'a str, &'a ParsedValue<'a>)> {
    let pairs = if let ParsedValue::Map(pairs) = entry { &pairs[..] } else { &[] };
    pairs.iter().filter_map(
        |(name, value)| if let ParsedValue::Text(name) = name { Some((&**name, value)) } else { None },
    )
}

/// The numeric and date fields of a history without a recognised time field. If such a field behaves like a clock but
/// contradicts the order of the file, that order cannot be trusted: the logs of several clients may have been
/// concatenated.
#[derive(Default)]
pub(super) struct ClockCandidates {
    /// For each entry, its process and whether it is an invocation.
    entries: Vec<(Option<ValueId>, bool)>,
    /// The fields that all completions have (index 0) and that all invocations have (index 1).
    columns: [Option<Vec<ClockCandidate>>; 2],
}

struct ClockCandidate {
    field: String,
    times: Vec<Timestamp>,
}

impl ClockCandidates {
    pub(super) fn add(&mut self, entry: &ParsedValue, process: Option<ValueId>, is_invocation: bool) {
        self.entries.push((process, is_invocation));
        let columns = self.columns[usize::from(is_invocation)].get_or_insert_with(|| {
            let is_watched = |(name, time): &(&str, &ParsedValue)| {
                !KNOWN_FIELDS.iter().any(|known| name.eq_ignore_ascii_case(known))
                    && Timestamp::parse(time, 1.0).is_some()
            };
            let watched = fields(entry).filter(is_watched).take(MAX_CANDIDATES);
            watched.map(|(name, _)| ClockCandidate { field: name.into(), times: Vec::new() }).collect()
        });
        columns.retain_mut(|column| {
            let time = entry.field(&column.field).and_then(|time| Timestamp::parse(time, 1.0));
            column.times.extend(time);
            time.is_some()
        });
    }

    /// Returns the reason to distrust the order of the file, if there is one.
    pub(super) fn reason_to_distrust_order(&self) -> Option<String> {
        let [Some(ends), Some(starts)] = &self.columns else { return None };
        let mut pairs = starts.iter().flat_map(|start| ends.iter().map(move |end| (start, end)));
        let (start, end) = pairs.find(|(start, end)| self.contradicts_file_order(start, end))?;
        let named = match start.field == end.field {
            true => format!("`{}`", start.field),
            false => format!("`{}` and `{}`", start.field, end.field),
        };
        Some(format!(
            "the history: the order of its entries by {named} differs from that in the file. Rename that field to \
             `time` if it is a timestamp, or else remove it"
        ))
    }

    /// Returns whether the values never decrease within a process, increase during some operation, and decrease
    /// somewhere in the file.
    fn contradicts_file_order(&self, start: &ClockCandidate, end: &ClockCandidate) -> bool {
        let mut columns = [end.times.iter(), start.times.iter()];
        let mut latest: HashMap<Option<ValueId>, Timestamp> = HashMap::new();
        let mut before = None;
        let mut rises = false;
        let mut falls = false;
        for &(process, is_invocation) in &self.entries {
            let Some(&time) = columns[usize::from(is_invocation)].next() else { return false };
            match latest.insert(process, time) {
                Some(own) if time < own => return false,
                Some(own) => rises |= !is_invocation && time > own,
                None => {}
            }
            falls |= before.replace(time).is_some_and(|before| time < before);
        }
        rises && falls
    }
}
