//! The plain output of go-ycsb: running totals at each interval, then `Run finished` and the totals of the whole run.

use indexmap::IndexMap;

use super::runs::{ToolRun, concat_runs};
use super::{ImportedRow, Options, ParsedFile};

const NS_PER_US: f64 = 1e3;
/// A part of the first line of a run, which lists its properties between lines of asterisks.
const BEGUN: &str = "* properties *";
const FINISHED: &str = "Run finished";
/// The suffix of the names of failed requests, which are counted separately.
const ERROR_SUFFIX: &str = "_ERROR";
/// The name of the row that covers all successful requests.
const TOTAL: &str = "TOTAL";
const PERCENTILES: [(f64, &str); 5] =
    [(50.0, "50th(us)"), (95.0, "95th(us)"), (99.0, "99th(us)"), (99.9, "99.9th(us)"), (100.0, "Max(us)")];
/// The least time between two reports of running totals. The tool's interval is a whole number of seconds.
const MIN_INTERVAL_S: f64 = 0.5;

/// The totals of one kind of request.
struct Totals {
    row: ImportedRow,
    count: f64,
    seconds: f64,
    longest_us: Option<f64>,
}

impl Totals {
    /// Returns whether these may be later totals of the same run, because counts, times and maxima never fall.
    fn may_follow(&self, earlier: &Totals, after_s: f64) -> bool {
        self.count >= earlier.count
            && self.seconds >= earlier.seconds + after_s
            && self.longest_us >= earlier.longest_us
    }
}

/// The latest totals of each kind of request.
type Report<'a> = IndexMap<&'a str, Totals>;

/// The runs that have ended, and the state of the current one.
#[derive(Default)]
struct Runs<'a> {
    ended: Vec<ToolRun>,
    /// Whether the properties of the current run were printed.
    has_begun: bool,
    running: Report<'a>,
    /// The totals after `Run finished`, or `None` before that line.
    summary: Option<Report<'a>>,
}

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    text.lines().any(is_result).then(|| parse_runs(text).map(|runs| concat_runs(runs).into()))
}

pub(super) fn is_result(line: &str) -> bool {
    name_and_values(line).is_some()
}

/// Splits a line such as `READ   - Takes(s): 10.0, Count: 500, OPS: 50.5, …` into the requests' name and the values.
fn name_and_values(line: &str) -> Option<(&str, &str)> {
    let (name, values) = line.trim().split_once(" - Takes(s):")?;
    Some((name.trim(), values))
}

fn parse_runs(text: &str) -> Result<Vec<ToolRun>, String> {
    let mut runs = Runs::default();
    for (index, line) in text.lines().enumerate() {
        if let Some((name, values)) = name_and_values(line) {
            let totals = parse_totals(name, values);
            runs.add(name, totals.ok_or_else(|| format!("line {} is damaged or truncated", index + 1))?);
        } else if line.contains(BEGUN) {
            runs.end_run();
            runs.has_begun = true;
        } else if line.contains(FINISHED) {
            if runs.summary.is_some() {
                runs.end_run();
            }
            runs.summary = Some(Report::new());
        }
    }
    runs.end_run();
    // An excerpt of only totals does not show whether they are final.
    if !text.contains(BEGUN) && !text.contains(FINISHED) {
        runs.ended.iter_mut().for_each(|run| run.is_unfinished = false);
    }
    Ok(runs.ended)
}

impl<'a> Runs<'a> {
    fn add(&mut self, name: &'a str, totals: Totals) {
        let is_of_next_run = match &self.summary {
            Some(summary) => summary.contains_key(name) || is_out_of_order(name, summary),
            None => self.running.get(name).is_some_and(|earlier| !totals.may_follow(earlier, MIN_INTERVAL_S)),
        };
        if is_of_next_run {
            self.end_run();
        }
        self.summary.as_mut().unwrap_or(&mut self.running).insert(name, totals);
    }

    fn end_run(&mut self) {
        let running = std::mem::take(&mut self.running);
        let has_begun = std::mem::take(&mut self.has_begun);
        let unfinished = ToolRun { rows: rows(&running), is_unfinished: true };
        let Some(summary) = self.summary.take() else {
            return self.ended.extend((has_begun || !running.is_empty()).then_some(unfinished));
        };
        // The summary replaces the running totals only if it includes them. Otherwise they are of a run that was killed.
        let is_included = |(name, earlier): (&&str, &Totals)| {
            summary.get(name).is_some_and(|totals| totals.may_follow(earlier, 0.0))
        };
        let is_replaced = running.iter().all(is_included);
        self.ended.extend((!is_replaced).then_some(unfinished));
        self.ended.extend((is_replaced || !summary.is_empty()).then(|| rows(&summary).into()));
    }
}

/// Returns whether a name cannot continue a summary. Versions that print `TOTAL` sort the names.
fn is_out_of_order(name: &str, summary: &Report) -> bool {
    let is_sorted = summary.contains_key(TOTAL) && summary.first().is_some_and(|(first, _)| *first < TOTAL);
    is_sorted && name < TOTAL && !summary.contains_key(name.trim_end_matches(ERROR_SUFFIX))
}

fn parse_totals(name: &str, values: &str) -> Option<Totals> {
    let value = |wanted: &str| {
        let mut pairs = values.split(',').filter_map(|pair| pair.split_once(':'));
        pairs.find(|(name, _)| name.trim() == wanted).and_then(|(_, value)| value.trim().parse::<f64>().ok())
    };
    let ns = PERCENTILES.iter().filter_map(|(percent, name)| Some((*percent, value(name)? * NS_PER_US)));
    let row = ImportedRow {
        requests: name.into(),
        with_waiting: Some(false),
        per_s: Some(value("OPS")?),
        success: None,
        ns: ns.collect(),
        answered: None,
    };
    let seconds = values.split(',').next()?.trim().parse().ok()?;
    Some(Totals { row, count: value("Count")?, seconds, longest_us: value("Max(us)") })
}

fn rows(report: &Report) -> Vec<ImportedRow> {
    let failures = report.iter().filter(|(name, _)| name.ends_with(ERROR_SUFFIX));
    let all_failed: f64 = failures.map(|(_, totals)| totals.count).sum();
    let with_success = |(name, Totals { row, count, .. }): (&&str, &Totals)| {
        let failed = report.get(format!("{name}{ERROR_SUFFIX}").as_str()).map_or(0.0, |failed| failed.count);
        let failed = if *name == TOTAL { all_failed } else { failed };
        let succeeded = if name.ends_with(ERROR_SUFFIX) { 0.0 } else { *count };
        ImportedRow { success: (count + failed > 0.0).then(|| succeeded / (count + failed)), ..row.clone() }
    };
    report.iter().map(with_success).collect()
}
