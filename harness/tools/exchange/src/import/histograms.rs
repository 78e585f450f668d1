//! HdrHistogram interval logs of any program: one row for each tag of each run.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use consensus_bench_run::histogram_log::TAGS;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::Deserializer;
use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};

use super::runs::{ToolRun, concat_runs};
use super::{ImportedRow, Options, PERCENTILES, ParsedFile, old_histogram};

/// The prefix of every base64-encoded histogram.
const BASE64_PREFIX: &str = "HIST";
/// The beginnings of the lines that a log has at most once, before its intervals. A spreadsheet removes the quotes
/// from the column names.
const HEADERS: [&str; 4] = ["#[Histogram log format", "#[StartTime", "\"StartTimestamp", "StartTimestamp"];

/// The intervals of one tag, merged.
struct Intervals {
    histogram: Histogram<u64>,
    length: Duration,
    last_start: Duration,
}

type Tags = BTreeMap<String, Intervals>;

pub(super) fn read(text: &str, options: &Options) -> Option<Result<ParsedFile, String>> {
    let has_histogram =
        |line: &str| line.rsplit(',').next().is_some_and(|last| last.starts_with(BASE64_PREFIX));
    let is_log = text.lines().any(|line| line.starts_with(HEADERS[0]) || has_histogram(line));
    is_log.then(|| parse_log(text, options.ns_per_unit))
}

pub(super) fn is_result(line: &str) -> bool {
    let encoded = line.trim_end().rsplit_once(',').map(|(_, last)| last);
    encoded.is_some_and(|encoded| encoded.starts_with(BASE64_PREFIX) && STANDARD.decode(encoded).is_ok())
}

/// Parses a log. Another run begins where a header is repeated, or where the time of a tag goes back.
fn parse_log(text: &str, ns_per_unit: f64) -> Result<ParsedFile, String> {
    let mut runs = Vec::new();
    let mut tags = Tags::new();
    let mut headers = Vec::new();
    // Editors may leave trailing whitespace and trailing blank lines.
    let lines = text.lines().map(str::trim).enumerate().filter(|(_, line)| !line.is_empty());
    for (number, line) in lines.map(|(index, line)| (index + 1, format!("{line}\n"))) {
        if let Some(header) = HEADERS.into_iter().find(|header| line.starts_with(header)) {
            if headers.contains(&header) || !tags.is_empty() {
                runs.push(rows(std::mem::take(&mut tags), ns_per_unit));
                headers.clear();
            }
            headers.push(header);
            continue;
        }
        let interval = match IntervalLogIterator::new(line.as_bytes()).next() {
            Some(Ok(LogEntry::Interval(interval))) => interval,
            Some(Err(_)) => return Err(format!("line {number} is damaged or truncated")),
            _ => continue,
        };
        let tag = interval.tag().map(|tag| tag.as_str().to_string()).unwrap_or_default();
        let bytes = STANDARD.decode(interval.encoded_histogram());
        let decode = |bytes: Vec<u8>| {
            Deserializer::new()
                .deserialize(&mut bytes.as_slice())
                .ok()
                .or_else(|| old_histogram::decode(&bytes, empty_histogram()))
        };
        let histogram = bytes.ok().and_then(decode);
        let Some(histogram): Option<Histogram<u64>> = histogram else {
            return Err(format!(
                "the histogram in line {number} can't be decoded: it is damaged or truncated, or written before 2015"
            ));
        };
        let length = interval.duration();
        let last_start = interval.start_timestamp();
        if tags.get(&tag).is_some_and(|all| last_start < all.last_start) {
            runs.push(rows(std::mem::take(&mut tags), ns_per_unit));
        }
        match tags.get_mut(&tag) {
            Some(all) => {
                all.histogram.add(&histogram).map_err(|error| error.to_string())?;
                all.length = all.length.saturating_add(length);
                all.last_start = last_start;
            }
            None => {
                tags.insert(tag, Intervals { histogram, length, last_start });
            }
        }
    }
    runs.push(rows(tags, ns_per_unit));
    Ok(concat_runs(runs).into())
}

fn rows(tags: Tags, ns_per_unit: f64) -> ToolRun {
    let row = |(tag, Intervals { histogram, length, .. }): (String, Intervals)| {
        // In our own logs, the tag distinguishes response times from service times.
        let with_waiting = (tag == TAGS[0]).then_some(true).or((tag == TAGS[1]).then_some(false));
        ImportedRow {
            with_waiting,
            requests: if tag.is_empty() { "all".into() } else { tag },
            per_s: (length > Duration::ZERO).then(|| histogram.len() as f64 / length.as_secs_f64()),
            success: None,
            ns: percentiles(&histogram, ns_per_unit),
            answered: None,
        }
    };
    tags.into_iter().map(row).collect::<Vec<_>>().into()
}

/// Returns an empty histogram that resizes automatically.
pub(super) fn empty_histogram() -> Histogram<u64> {
    Histogram::new(3).unwrap_or_else(|_| unreachable!("3 digits are allowed"))
}

/// Returns a histogram's percentiles in nanoseconds. `ns_per_unit` is the unit of its values.
pub(super) fn percentiles(histogram: &Histogram<u64>, ns_per_unit: f64) -> Vec<(f64, f64)> {
    let at = |percent: f64| (percent, histogram.value_at_quantile(percent / 100.0) as f64 * ns_per_unit);
    if histogram.is_empty() { Vec::new() } else { PERCENTILES.map(at).to_vec() }
}
