//! The text that etcd's `benchmark` prints at the end of a run: a summary, a histogram, percentiles, and errors if there were any.

use super::{Options, PERCENTILES, ParsedFile, Row, concat_results};

/// The time units that the tool prints, with the nanoseconds per unit.
const UNITS: [(&str, f64); 2] = [("secs", 1e9), ("ms", 1e6)];
const SUMMARY: &str = "Summary:";
const ERRORS: &str = "Error distribution:";

/// The headings that start a report, each with the name of its requests. One result may consist of two reports.
const HEADINGS: [(&str, &str); 4] = [
    ("Total Read Ops:", "reads"),
    ("Total Write Ops:", "writes"),
    ("Watch creation summary:", "watch creations"),
    ("Watch events summary:", "watch events"),
];

/// A summary and the lines that follow it. If no request succeeded, the report has only errors.
#[derive(Default)]
struct Report {
    /// The name of the requests, or `None` if the report has no heading.
    requests: Option<&'static str>,
    has_summary: bool,
    /// Whether the progress bar of another run has followed the summary.
    is_over: bool,
    total_ns: Option<f64>,
    /// The rate of successful requests. The times also cover only successful requests.
    per_s: Option<f64>,
    ns: Vec<(f64, f64)>,
    /// The number of errors, or `None` until the list of errors begins.
    errors: Option<f64>,
}

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    let has = |start: &str| text.lines().any(|line| line.trim_start().starts_with(start));
    // `hey` prints almost the same format without `Stddev:`. It is not accepted, because its rate includes failed
    // requests.
    if has(SUMMARY) && has("Stddev:") {
        return Some(parse_rows(text).map(ParsedFile::from));
    }
    (has(ERRORS) && !has(SUMMARY)).then(|| Err("it lists only errors: no request succeeded".into()))
}

fn parse_rows(text: &str) -> Result<Vec<Row>, String> {
    let mut reports: Vec<Report> = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        let requests =
            HEADINGS.iter().find(|(heading, _)| line.contains(heading)).map(|(_, requests)| *requests);
        let goes_on = match (line, reports.last()) {
            _ if requests.is_some() => false,
            (SUMMARY, last) => last.is_some_and(|last| !last.has_summary && last.errors.is_none()),
            (ERRORS, last) => last.is_some_and(|last| last.errors.is_none() && !last.is_over),
            _ => true,
        };
        if !goes_on {
            reports.push(Report { requests, ..Report::default() });
        }
        if let Some(report) = reports.last_mut() {
            report.parse_line(line).ok_or_else(|| format!("line {} is damaged or truncated", index + 1))?;
        }
    }
    let mut results: Vec<Vec<Row>> = Vec::new();
    for report in reports.into_iter().filter(|report| report.has_summary || report.errors.is_some()) {
        let is_second = HEADINGS.chunks(2).any(|pair| Some(pair[1].1) == report.requests);
        let row = report.into_row()?;
        match results
            .last_mut()
            .filter(|rows| is_second && rows.iter().all(|other| other.requests != row.requests))
        {
            Some(rows) => rows.push(row),
            None => results.push(vec![row]),
        }
    }
    Ok(concat_results(results))
}

impl Report {
    /// Parses a line into the report. Returns `None` if the line is recognised but damaged.
    fn parse_line(&mut self, line: &str) -> Option<()> {
        if line == SUMMARY {
            self.has_summary = true;
        } else if line == ERRORS {
            self.errors = Some(0.0);
        } else if let Some(errors) = &mut self.errors {
            // An error message may span several lines.
            let count = line.strip_prefix('[').and_then(|rest| parse_non_negative(rest.split_once(']')?.0));
            *errors += count.unwrap_or_default();
        } else if let Some(total) = line.strip_prefix("Total:") {
            self.total_ns = Some(parse_time_ns(total)?);
        } else if let Some(slowest) = line.strip_prefix("Slowest:") {
            self.ns.push((100.0, parse_time_ns(slowest)?));
        } else if let Some(rate) = line.strip_prefix("Requests/sec:") {
            self.per_s = Some(parse_non_negative(rate)?);
        } else if let Some((percent, time)) = line.split_once("% in")
            && let Some(percent) = parse_non_negative(percent)
        {
            self.ns.push((percent, parse_time_ns(time)?));
        } else {
            self.is_over |= self.has_summary && line.contains(" / ") && line.contains('%');
        }
        Some(())
    }

    fn into_row(mut self) -> Result<Row, String> {
        let requests = self.requests.unwrap_or("requests").into();
        if !self.has_summary {
            return Ok(Row {
                requests,
                with_waiting: Some(false),
                per_s: Some(0.0),
                success: Some(0.0),
                ns: Vec::new(),
            });
        }
        let (Some(total_ns), Some(per_s)) = (self.total_ns, self.per_s) else {
            return Err("a summary lacks `Total` or `Requests/sec`: is the file truncated?".into());
        };
        let succeeded = (per_s * total_ns / 1e9).round();
        let all = succeeded + self.errors.unwrap_or_default();
        // A time of zero only means that it was too small for the printed digits.
        self.ns.retain(|(percent, ns)| PERCENTILES.contains(percent) && *ns > 0.0);
        self.ns.sort_by(|a, b| a.0.total_cmp(&b.0));
        let success = (all > 0.0).then(|| succeeded / all);
        Ok(Row { requests, with_waiting: Some(false), per_s: Some(per_s), success, ns: self.ns })
    }
}

fn parse_non_negative(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number| *number >= 0.0)
}

/// Parses a time such as `0.0035 secs.` into nanoseconds.
fn parse_time_ns(text: &str) -> Option<f64> {
    let (number, unit) = text.trim().trim_end_matches('.').split_once(' ')?;
    Some(parse_non_negative(number)? * UNITS.iter().find(|(name, _)| *name == unit.trim())?.1)
}
