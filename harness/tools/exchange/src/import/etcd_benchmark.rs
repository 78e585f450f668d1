//! The text that etcd's `benchmark` prints at the end of a run: a summary, a histogram, percentiles, and errors if there were any.

use super::{Found, Options, PERCENTILES, Row};

/// What the tool writes behind a time, with the nanoseconds in it.
const UNITS: [(&str, f64); 2] = [("secs", 1e9), ("ms", 1e6)];
const SUMMARY: &str = "Summary:";
const ERRORS: &str = "Error distribution:";

/// One summary and what follows it.
#[derive(Default)]
struct Report {
    total_ns: Option<f64>,
    /// Of requests that succeeded, like all times.
    per_s: Option<f64>,
    ns: Vec<(f64, f64)>,
    /// None before the list of errors.
    errors: Option<f64>,
}

pub(super) fn read(text: &str, _: &Options) -> Option<Result<Found, String>> {
    let has = |start: &str| text.lines().any(|line| line.trim_start().starts_with(start));
    // `hey` prints nearly the same without this line, but counts failed requests in its rate.
    if has(SUMMARY) && has("Stddev:") {
        return Some(rows(text).map(|rows| Found { rows, verdict: None }));
    }
    (has(ERRORS) && !has(SUMMARY)).then(|| Err("it lists only errors: no request succeeded".into()))
}

fn rows(text: &str) -> Result<Vec<Row>, String> {
    let mut reports: Vec<Report> = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if line == SUMMARY {
            reports.push(Report::default());
        } else if let Some(report) = reports.last_mut() {
            report.take(line).ok_or_else(|| format!("line {} is damaged or truncated", index + 1))?;
        }
    }
    let row = |(index, report): (usize, Report)| match index {
        0 => report.row("requests".into()),
        _ => report.row(format!("requests, result {}", index + 1)),
    };
    reports.into_iter().enumerate().map(row).collect()
}

impl Report {
    /// Notes what a line says; none if it is one of the tool's, and damaged.
    fn take(&mut self, line: &str) -> Option<()> {
        if line == ERRORS {
            self.errors = Some(0.0);
        } else if let Some(errors) = &mut self.errors {
            // Messages of errors may have several lines.
            let count = line.strip_prefix('[').and_then(|rest| amount(rest.split_once(']')?.0));
            *errors += count.unwrap_or_default();
        } else if let Some(total) = line.strip_prefix("Total:") {
            self.total_ns = Some(ns_of(total)?);
        } else if let Some(slowest) = line.strip_prefix("Slowest:") {
            self.ns.push((100.0, ns_of(slowest)?));
        } else if let Some(rate) = line.strip_prefix("Requests/sec:") {
            self.per_s = Some(amount(rate)?);
        } else if let Some((percent, time)) = line.split_once("% in")
            && let Some(percent) = amount(percent)
        {
            self.ns.push((percent, ns_of(time)?));
        }
        Some(())
    }

    fn row(mut self, requests: String) -> Result<Row, String> {
        let (Some(total_ns), Some(per_s)) = (self.total_ns, self.per_s) else {
            return Err("a summary lacks `Total` or `Requests/sec`: is the file truncated?".into());
        };
        let succeeded = (per_s * total_ns / 1e9).round();
        let all = succeeded + self.errors.unwrap_or_default();
        // A time of zero is one below the digits that were printed.
        self.ns.retain(|(percent, ns)| PERCENTILES.contains(percent) && *ns > 0.0);
        self.ns.sort_by(|a, b| a.0.total_cmp(&b.0));
        let success = (all > 0.0).then(|| succeeded / all);
        Ok(Row { requests, with_waiting: Some(false), per_s: Some(per_s), success, ns: self.ns })
    }
}

fn amount(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number| *number >= 0.0)
}

/// A time such as `0.0035 secs.`
fn ns_of(text: &str) -> Option<f64> {
    let (number, unit) = text.trim().trim_end_matches('.').split_once(' ')?;
    Some(amount(number)? * UNITS.iter().find(|(name, _)| *name == unit.trim())?.1)
}
