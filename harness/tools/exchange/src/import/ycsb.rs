//! The results that YCSB writes at the end of a run, as text or JSON.

use indexmap::IndexMap;
use serde::Deserialize;
use serde_json::Value;

use super::runs::{ToolRun, concat_runs};
use super::{ImportedRow, Options, ParsedFile, json_number};

const NS_PER_US: f64 = 1e3;
const OVERALL: &str = "OVERALL";
const OVERALL_IN_JSON: &str = "\"OVERALL\"";
/// The progress of the status after 0 seconds. Unlike the earlier steps, a status may be repeated.
const FIRST_STATUS: u64 = 2;

enum Line<'a> {
    /// A line that the client prints before its results, with a number that grows during a run.
    Progress(u64),
    Result(ResultLine<'a>),
}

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
            Ok(Line::Result(ResultLine { section: &one.metric, what: &one.measurement, value }))
        });
        return Some(rows(lines));
    }
    text.lines().any(begins_with_overall).then(|| {
        rows(text.lines().enumerate().filter_map(|(index, text)| parse_line(index + 1, text).transpose()))
    })
}

fn begins_with_overall(line: &str) -> bool {
    line.trim_matches(['"', ' ']).get(..9).is_some_and(|begins| begins.eq_ignore_ascii_case("[overall]"))
}

pub(super) fn is_result(line: &str) -> bool {
    begins_with_overall(line) || line.contains(OVERALL_IN_JSON)
}

/// A record of YCSB's JSON exporters, which write records consecutively or in a list.
#[derive(Deserialize)]
struct JsonRecord {
    metric: String,
    measurement: String,
    value: Value,
}

fn parse_json_records(text: &str) -> Option<Vec<JsonRecord>> {
    let values = serde_json::Deserializer::from_str(text);
    let all: Result<Vec<JsonRecord>, _> = if text.trim_start().starts_with('[') {
        let lists: Result<Vec<Vec<JsonRecord>>, _> = values.into_iter().collect();
        lists.map(|lists| lists.into_iter().flatten().collect())
    } else {
        values.into_iter().collect()
    };
    all.ok().filter(|all: &Vec<JsonRecord>| !all.is_empty())
}

/// Returns how far a run has come, if the line is its command, its start or a status such as `10 sec: 500 operations;`.
fn parse_progress(line: &str) -> Option<u64> {
    let step = ["Command line:", "Starting test."].iter().position(|begins| line.starts_with(begins));
    step.map(|step| step as u64).or_else(|| {
        let (before, _) = line.split_once(" sec: ").filter(|(_, after)| after.contains(" operations;"))?;
        Some(before.rsplit(' ').next()?.parse::<u64>().ok()?.saturating_add(FIRST_STATUS))
    })
}

/// Parses a line. Returns `Ok(None)` if it shows neither progress nor a result.
fn parse_line(number: usize, text: &str) -> Result<Option<Line<'_>>, String> {
    if let Some(progress) = parse_progress(text.trim()) {
        return Ok(Some(Line::Progress(progress)));
    }
    if text.contains(OVERALL_IN_JSON) {
        return Err(format!("line {number} has results in JSON: put them into a file of their own"));
    }
    // A spreadsheet may quote fields, use another separator and add empty fields. If the separator is a semicolon,
    // numbers may have a decimal comma.
    let separator = ['\t', ';'].into_iter().find(|separator| text.contains(*separator)).unwrap_or(',');
    let is_around = |c: char| c == '"' || c.is_whitespace();
    let fields = text.trim().split(separator).map(|field| field.trim_matches(is_around));
    let fields: Vec<&str> = fields.filter(|field| !field.is_empty()).collect();
    let Some(section) = fields.first().and_then(|name| name.strip_prefix('[')?.strip_suffix(']')) else {
        return Ok(None);
    };
    let [_, what, value, ref remarks @ ..] = fields[..] else {
        let is_cut = separator != '\t' && text.contains(separator) && !section.contains(' ');
        return if is_cut { Err(format!("line {number} is damaged or truncated")) } else { Ok(None) };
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
    Ok(Some(Line::Result(ResultLine { section, what, value })))
}

/// The request counts of a row.
#[derive(Default)]
struct RequestCounts {
    operations: Option<f64>,
    succeeded: f64,
    answered: f64,
}

/// One run of YCSB, which begins with its `OVERALL` section. A file may hold several, such as the load phase and the
/// run phase.
#[derive(Default)]
struct YcsbRun {
    /// The numbers of the `OVERALL` section, by name.
    overall: IndexMap<String, f64>,
    /// The number of rows before that section. A sorted file has some, and so has one whose beginning is missing.
    rows_before_overall: usize,
    rows: IndexMap<String, (ImportedRow, RequestCounts)>,
}

fn rows<'a>(lines: impl Iterator<Item = Result<Line<'a>, String>>) -> Result<ParsedFile, String> {
    let mut runs = Vec::new();
    let mut run = YcsbRun::default();
    // The progress of a run that has not printed its results yet.
    let mut progress: Option<u64> = None;
    for line in lines {
        let ResultLine { section, what, value } = match line? {
            Line::Result(line) => line,
            Line::Progress(now) => {
                if progress
                    .replace(now)
                    .is_some_and(|before| now < before || now == before && now < FIRST_STATUS)
                {
                    runs.extend(std::mem::take(&mut run).finish().into_iter().chain([ToolRun::aborted()]));
                }
                continue;
            }
        };
        let upper = section.to_ascii_uppercase();
        let what = what.to_ascii_lowercase();
        progress = None;
        match upper.as_str() {
            OVERALL => {
                let has_rows = !run.overall.is_empty() && run.rows.len() > run.rows_before_overall;
                if has_rows || run.overall.contains_key(&what) {
                    runs.extend(std::mem::take(&mut run).finish());
                }
                run.rows_before_overall = run.rows.len();
                run.overall.insert(what, value);
            }
            // These are about the client, not about requests.
            "CLEANUP" => {}
            _ if upper.starts_with("TOTAL_GC") => {}
            _ => {
                runs.extend(run.split_if_repeated(section, &what));
                run.add(section, &what, value);
            }
        }
    }
    runs.extend(run.finish().into_iter().chain(progress.map(|_| ToolRun::aborted())));
    Ok(concat_runs(runs).into())
}

impl YcsbRun {
    /// Removes and returns the rows of an earlier run if a section begins again, because that run's `OVERALL` section or
    /// this one's is missing.
    fn split_if_repeated(&mut self, section: &str, what: &str) -> Option<ToolRun> {
        let (index, _, (_, counts)) = self.rows.get_full(section)?;
        if index >= self.rows_before_overall {
            let is_repeated = is_count(what) && counts.operations.is_some();
            return is_repeated.then(|| std::mem::take(self).finish()).flatten();
        }
        let later = self.rows.split_off(std::mem::take(&mut self.rows_before_overall));
        YcsbRun { rows: std::mem::replace(&mut self.rows, later), ..YcsbRun::default() }.finish()
    }

    fn add(&mut self, section: &str, what: &str, value: f64) {
        let (row, counts) = self.rows.entry(section.into()).or_insert_with(|| {
            let with_waiting = Some(section.to_ascii_uppercase().starts_with("INTENDED-"));
            (
                ImportedRow { requests: section.into(), with_waiting, ..ImportedRow::default() },
                RequestCounts::default(),
            )
        });
        match what {
            _ if is_count(what) => counts.operations = Some(value),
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

    /// Returns the run's rows, or `None` if no line of it was read.
    fn finish(self) -> Option<ToolRun> {
        let length_s = self.overall.get("runtime(ms)").map(|ms| ms / 1e3).filter(|length_s| *length_s > 0.0);
        let mut rows: Vec<_> = self
            .rows
            .into_values()
            .map(|(row, counts)| {
                ImportedRow {
                    per_s: counts
                        .operations
                        .zip(length_s)
                        .map(|(operations, length_s)| operations / length_s),
                    // Failed requests are counted in the `Return=` lines, but not in `Operations`.
                    success: (counts.answered > 0.0)
                        .then(|| {
                            counts.succeeded / counts.answered.max(counts.operations.unwrap_or_default())
                        })
                        .or(row.requests.to_ascii_uppercase().ends_with("-FAILED").then_some(0.0)),
                    // YCSB prints zeros for the percentiles of no requests.
                    ns: if counts.operations == Some(0.0) { Vec::new() } else { row.ns },
                    ..row
                }
            })
            .collect();
        share_success_with_intended(&mut rows);

        // It is not the sum of the other rates, because a read-modify-write also counts as a read and as an update.
        let per_s = self.overall.get("throughput(ops/sec)").copied();
        if per_s.is_some() {
            rows.push(ImportedRow { requests: OVERALL.into(), per_s, ..ImportedRow::default() });
        }
        (!rows.is_empty() || !self.overall.is_empty()).then(|| rows.into())
    }
}

/// Gives a row such as `Intended-READ` the success of `READ`. It has the same requests, and no `Return=` lines of its own.
fn share_success_with_intended(rows: &mut [ImportedRow]) {
    let by_name: IndexMap<String, f64> = rows
        .iter()
        .filter_map(|row| Some((format!("INTENDED-{}", row.requests.to_ascii_uppercase()), row.success?)))
        .collect();
    for row in rows {
        row.success = row.success.or(by_name.get(&row.requests.to_ascii_uppercase()).copied());
    }
}

/// Returns whether a lower-cased name is that of the number of requests, with which a section begins.
fn is_count(what: &str) -> bool {
    matches!(what, "operations" | "total operations")
}

/// Parses a lower-cased name such as `99thPercentileLatency(us)`, `99.9PercentileLatency(us)` or `MaxLatency(us)`.
/// Returns the percentile and the nanoseconds per unit.
fn parse_percentile_name(what: &str) -> Option<(f64, f64)> {
    // With `measurementtype=raw`, the names are `Max` and `p99`, and the unit is microseconds.
    if let Some(percent) = if what == "max" { Some("100") } else { what.strip_prefix('p') } {
        return Some((percent.parse().ok().filter(|percent| (0.0..=100.0).contains(percent))?, NS_PER_US));
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_requests_have_no_percentiles() {
        let mut run = YcsbRun::default();
        for (section, count) in [("READ", 1.0), ("UPDATE", 0.0)] {
            run.add(section, "operations", count);
            run.add(section, "99thpercentilelatency(us)", count);
        }
        let rows = concat_runs(Vec::from_iter(run.finish()));
        assert_eq!(ParsedFile::from(rows).rows.iter().map(|row| row.ns.len()).collect::<Vec<_>>(), [1, 0]);
    }
}
