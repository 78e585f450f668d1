//! The text that etcd's `benchmark` prints at the end of a run: a summary, a histogram, percentiles, and errors if there were any.

use super::runs::{ToolRun, concat_runs};
use super::{ImportedRow, Options, PERCENTILES, ParsedFile};

/// The time units that the tool prints, with the nanoseconds per unit.
const UNITS: [(&str, f64); 2] = [("secs", 1e9), ("ms", 1e6)];
const SUMMARY: &str = "Summary:";
const ERRORS: &str = "Error distribution:";
const RATE: &str = "Requests/sec:";

/// A heading that starts a report.
struct Heading {
    text: &'static str,
    /// The name of the report's requests.
    requests: &'static str,
    /// The requests of the report that precedes it in the same run, if there is one.
    follows: Option<&'static str>,
}

const HEADINGS: [Heading; 7] = [
    Heading { text: "Total Read Ops:", requests: "reads", follows: None },
    Heading { text: "Total Write Ops:", requests: "writes", follows: Some("reads") },
    Heading { text: "Watch creation summary:", requests: "watch creations", follows: None },
    Heading {
        text: "Watch events received summary:",
        requests: "watch events",
        follows: Some("watch creations"),
    },
    Heading { text: "Put summary:", requests: "puts", follows: None },
    Heading { text: "Watch events summary:", requests: "watch events", follows: Some("puts") },
    Heading { text: "Get during watch summary:", requests: "gets during watches", follows: None },
];

/// A summary and the lines that follow it. If no request succeeded, the report has only errors. Some versions report
/// only a rate for watches.
#[derive(Default)]
struct Report {
    heading: Option<&'static Heading>,
    has_summary: bool,
    has_deviation: bool,
    /// Whether the progress bar of another run has followed the report.
    is_over: bool,
    /// Whether it stands for a run that ended without a report.
    is_aborted: bool,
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
    if has(SUMMARY) && has("Stddev:") || HEADINGS.iter().any(|heading| text.contains(heading.text)) {
        return Some(parse_reports(text).and_then(rows).map(ParsedFile::from));
    }
    (has(ERRORS) && !has(SUMMARY)).then(|| Err("it lists only errors: no request succeeded".into()))
}

pub(super) fn is_result(line: &str) -> bool {
    [RATE, ERRORS, "Stddev:"].iter().any(|start| line.trim_start().starts_with(start))
}

fn parse_reports(text: &str) -> Result<Vec<Report>, String> {
    let mut reports: Vec<Report> = Vec::new();
    let aborted = || Report { is_aborted: true, is_over: true, ..Report::default() };
    // The state of the progress bar of a run that has not printed its report yet.
    let mut progress: Option<(u64, u64)> = None;
    // A progress bar redraws itself after a carriage return.
    let lines = text
        .lines()
        .enumerate()
        .flat_map(|(index, line)| line.split('\r').map(move |part| (index, part.trim())));
    for (index, line) in lines {
        let heading = HEADINGS.iter().find(|heading| line.contains(heading.text));
        if let Some((done, all)) = parse_progress(line) {
            if let Some(last) = reports.last_mut() {
                last.is_over = true;
            }
            if progress.replace((done, all)).is_some_and(|before| done < before.0 || all != before.1) {
                reports.push(aborted());
            }
        }
        if heading.is_some() || Report::is_begun_by(line, reports.last()) {
            reports.push(Report { heading, ..Report::default() });
            progress = None;
        }
        if let Some(report) = reports.last_mut().filter(|report| !report.is_over) {
            report.parse_line(line).ok_or_else(|| format!("line {} is damaged or truncated", index + 1))?;
        }
    }
    reports.extend(progress.map(|_| aborted()));
    Ok(reports)
}

/// Parses a progress bar such as `500 / 10000 [=>---] 5.00% 2s` into its two counts.
fn parse_progress(line: &str) -> Option<(u64, u64)> {
    let (done, rest) = line.split_once(" / ").filter(|(_, rest)| rest.contains('%'))?;
    Some((done.split_whitespace().next_back()?.parse().ok()?, rest.split_whitespace().next()?.parse().ok()?))
}

fn rows(reports: Vec<Report>) -> Result<Vec<ImportedRow>, String> {
    let mut runs: Vec<ToolRun> = Vec::new();
    let mut previous = None;
    for report in reports {
        let follows = report.heading.and_then(|heading| heading.follows);
        let is_second = follows.is_some() && follows == previous;
        previous = report.heading.map(|heading| heading.requests);
        if report.is_aborted {
            runs.push(ToolRun::aborted());
            continue;
        }
        let row = report.into_row()?;
        match runs.last_mut().filter(|_| is_second) {
            Some(run) => run.rows.push(row),
            None => runs.push(vec![row].into()),
        }
    }
    Ok(concat_runs(runs))
}

impl Report {
    /// Returns whether a line begins a report, because it is a part of one and cannot continue `last`.
    fn is_begun_by(line: &str, last: Option<&Report>) -> bool {
        let last = last.filter(|last| !last.is_over && last.errors.is_none());
        match line {
            SUMMARY => last.is_none_or(|last| last.has_summary || last.per_s.is_some()),
            ERRORS => last.is_none(),
            _ if line.starts_with(RATE) => last.is_none_or(|last| last.per_s.is_some()),
            _ if line.starts_with("Total:") => last.is_some_and(|last| last.total_ns.is_some()),
            _ => false,
        }
    }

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
        } else if let Some(rate) = line.strip_prefix(RATE) {
            self.per_s = Some(parse_non_negative(rate)?);
        } else if let Some((percent, time)) = line.split_once("% in")
            && let Some(percent) = parse_non_negative(percent)
        {
            self.ns.push((percent, parse_time_ns(time)?));
        } else {
            self.has_deviation |= line.starts_with("Stddev:");
        }
        Some(())
    }

    fn into_row(mut self) -> Result<ImportedRow, String> {
        if self.has_summary && (self.total_ns.is_none() || self.per_s.is_none()) {
            return Err("a summary lacks `Total` or `Requests/sec`: is the file truncated?".into());
        }
        if self.has_summary && !self.has_deviation {
            return Err("a summary lacks `Stddev`, so it is of another tool: remove it".into());
        }
        let per_s = self.per_s.or(self.errors.map(|_| 0.0));
        let succeeded = match self.per_s {
            Some(per_s) => self.total_ns.map(|total_ns| (per_s * total_ns / 1e9).round()),
            None => Some(0.0),
        };
        let failed = self.errors.unwrap_or_default();
        // A time of zero only means that it was too small for the printed digits.
        self.ns.retain(|(percent, ns)| PERCENTILES.contains(percent) && *ns > 0.0);
        self.ns.sort_by(|a, b| a.0.total_cmp(&b.0));
        Ok(ImportedRow {
            requests: self.heading.map_or("requests", |heading| heading.requests).into(),
            with_waiting: Some(false),
            per_s,
            success: succeeded.filter(|done| done + failed > 0.0).map(|done| done / (done + failed)),
            ns: self.ns,
            answered: None,
        })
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
