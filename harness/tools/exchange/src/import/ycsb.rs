//! The results that YCSB writes at the end of a run, as text or JSON.

use serde::Deserialize;
use serde_json::Value;

use super::{Options, ParsedFile, Row, concat_results, json_number};

const NS_PER_US: f64 = 1e3;

/// One result line: its section, the name of the measurement, and the value.
struct ResultLine<'a> {
    section: &'a str,
    what: &'a str,
    value: f64,
}

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    if let Some(measured) = parse_json_records(text) {
        let lines = measured.iter().map(|one| {
            let value = json_number(&one.value).ok_or(format!("`{}` is not a number", one.value))?;
            Ok(ResultLine { section: &one.metric, what: &one.measurement, value })
        });
        return Some(rows(lines));
    }
    let begins = |line: &str| line.get(..9).is_some_and(|begins| begins.eq_ignore_ascii_case("[overall]"));
    let is_one = text.lines().any(|line| begins(line.trim_matches(['"', ' '])));
    is_one.then(|| {
        rows(text.lines().enumerate().filter_map(|(index, text)| parse_line(index + 1, text).transpose()))
    })
}

/// A record of YCSB's JSON exporters, which write records consecutively or in a list.
#[derive(Deserialize)]
struct JsonRecord {
    metric: String,
    measurement: String,
    value: Value,
}

fn parse_json_records(text: &str) -> Option<Vec<JsonRecord>> {
    let all = if text.trim_start().starts_with('[') {
        serde_json::from_str(text)
    } else {
        serde_json::Deserializer::from_str(text).into_iter::<JsonRecord>().collect()
    };
    all.ok().filter(|all: &Vec<JsonRecord>| !all.is_empty())
}

/// Parses a line. Returns `Ok(None)` if it is not one of YCSB's result lines.
fn parse_line(number: usize, text: &str) -> Result<Option<ResultLine<'_>>, String> {
    // A spreadsheet may quote fields, use another separator and add empty fields. If the separator is a semicolon,
    // numbers may have a decimal comma.
    let separator = ['\t', ';'].into_iter().find(|separator| text.contains(*separator)).unwrap_or(',');
    let is_around = |c: char| c == '"' || c.is_whitespace();
    let fields = text.trim().split(separator).map(|field| field.trim_matches(is_around));
    let fields: Vec<&str> = fields.filter(|field| !field.is_empty()).collect();
    let [section, what, value, ref remarks @ ..] = fields[..] else { return Ok(None) };
    let Some(section) = section.strip_prefix('[').and_then(|name| name.strip_suffix(']')) else {
        return Ok(None);
    };
    let is_digits = |remark: &&&str| remark.bytes().all(|byte| byte.is_ascii_digit());
    if let Some(rest) = remarks.first().filter(is_digits).filter(|_| separator == ',') {
        return Err(format!(
            "line {number}: `{value},{rest}` may be one number or two: save the file with decimal points instead of \
             decimal commas"
        ));
    }
    let value =
        value.replace(',', ".").parse().map_err(|_| format!("line {number}: `{value}` is not a number"))?;
    Ok(Some(ResultLine { section, what, value }))
}

/// The request counts of a row.
#[derive(Default)]
struct Counts {
    operations: Option<f64>,
    succeeded: f64,
    answered: f64,
}

/// One run of YCSB, which begins with its `OVERALL` section. A file may hold several, such as the load phase and the
/// run phase.
#[derive(Default)]
struct YcsbRun {
    has_begun: bool,
    length_s: Option<f64>,
    rows: Vec<(Row, Counts)>,
}

fn rows<'a>(lines: impl Iterator<Item = Result<ResultLine<'a>, String>>) -> Result<ParsedFile, String> {
    let mut runs = vec![YcsbRun::default()];
    for line in lines {
        let ResultLine { section, what, value } = line?;
        let (upper, what) = (section.to_ascii_uppercase(), what.to_ascii_lowercase());
        let mut run = runs.pop().unwrap_or_default();
        match upper.as_str() {
            "OVERALL" => {
                if run.has_begun && !run.rows.is_empty() {
                    runs.push(std::mem::take(&mut run));
                }
                run.has_begun = true;
                run.length_s = (what == "runtime(ms)").then_some(value / 1e3).or(run.length_s);
            }
            "CLEANUP" => {}
            _ if upper.starts_with("TOTAL_GC") => {}
            _ => run.add(section, &what, value),
        }
        runs.push(run);
    }
    Ok(concat_results(runs.into_iter().map(|run| run.rows().collect())).into())
}

impl YcsbRun {
    fn add(&mut self, section: &str, what: &str, value: f64) {
        let index = self.rows.iter().position(|(row, _)| row.requests == section).unwrap_or_else(|| {
            let with_waiting = Some(section.to_ascii_uppercase().starts_with("INTENDED-"));
            let row = Row { requests: section.into(), with_waiting, ..Row::default() };
            self.rows.push((row, Counts::default()));
            self.rows.len() - 1
        });
        let (row, counts) = &mut self.rows[index];
        match what {
            "operations" => counts.operations = Some(value),
            _ if what.starts_with("return=") => {
                counts.answered += value;
                // `batched_ok` acknowledges a batched request before it is sent. Old versions print a code, with 0 for
                // success.
                let is_ok = matches!(&what["return=".len()..], "ok" | "batched_ok" | "0");
                counts.succeeded += if is_ok { value } else { 0.0 };
            }
            _ => row.ns.extend(parse_percentile_name(what).map(|(percent, ns)| (percent, value * ns))),
        }
    }

    fn rows(self) -> impl Iterator<Item = Row> {
        let length_s = self.length_s.filter(|length_s| *length_s > 0.0);
        self.rows.into_iter().map(move |(row, counts)| Row {
            per_s: counts.operations.zip(length_s).map(|(operations, length_s)| operations / length_s),
            // Failed requests are counted in the `Return=` lines, but not in `Operations`.
            success: (counts.answered > 0.0)
                .then(|| counts.succeeded / counts.answered.max(counts.operations.unwrap_or_default()))
                .or(row.requests.to_ascii_uppercase().ends_with("-FAILED").then_some(0.0)),
            ..row
        })
    }
}

/// Parses a lower-cased name such as `99thPercentileLatency(us)`, `99.9PercentileLatency(us)` or `MaxLatency(us)`.
/// Returns the percentile and the nanoseconds per unit.
fn parse_percentile_name(what: &str) -> Option<(f64, f64)> {
    let (name, unit) = what.strip_suffix(')')?.split_once('(')?;
    let ns = match unit {
        "us" => NS_PER_US,
        "ms" => 1e6,
        "ns" => 1.0,
        _ => return None,
    };
    if name == "maxlatency" {
        return Some((100.0, ns));
    }
    let percent = name.strip_suffix("percentilelatency")?.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    Some((percent.parse().ok().filter(|percent| (0.0..=100.0).contains(percent))?, ns))
}
