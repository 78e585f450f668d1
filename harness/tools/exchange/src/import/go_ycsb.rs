//! The plain output of go-ycsb: running totals at each interval, then `Run finished` and the totals of the whole run.

use indexmap::IndexMap;

use super::{Options, ParsedFile, Row, concat_results};

const NS_PER_US: f64 = 1e3;
const FINISHED: &str = "Run finished";
/// The suffix of the names of failed requests, which are counted separately.
const ERROR_SUFFIX: &str = "_ERROR";
/// The name of the row that covers all successful requests.
const TOTAL: &str = "TOTAL";
const PERCENTILES: [(f64, &str); 5] =
    [(50.0, "50th(us)"), (95.0, "95th(us)"), (99.0, "99th(us)"), (99.9, "99.9th(us)"), (100.0, "Max(us)")];

/// The latest row of each kind of request in one run, with its count.
#[derive(Default)]
struct GoYcsbRun<'a> {
    rows: IndexMap<&'a str, (Row, f64)>,
    /// The elapsed seconds for each kind of request.
    seconds: IndexMap<&'a str, f64>,
    is_finished: bool,
}

pub(super) fn read(text: &str, _: &Options) -> Option<Result<ParsedFile, String>> {
    text.lines()
        .any(|line| name_and_values(line).is_some())
        .then(|| parse_runs(text).map(|runs| concat_results(runs.into_iter().map(GoYcsbRun::rows)).into()))
}

/// Splits a line such as `READ   - Takes(s): 10.0, Count: 500, OPS: 50.5, …` into the requests' name and the values.
fn name_and_values(line: &str) -> Option<(&str, &str)> {
    let (name, values) = line.trim().split_once(" - Takes(s): ")?;
    Some((name.trim(), values))
}

fn parse_runs(text: &str) -> Result<Vec<GoYcsbRun<'_>>, String> {
    let (mut runs, mut run) = (Vec::new(), GoYcsbRun::default());
    for (index, line) in text.lines().enumerate() {
        let Some((name, values)) = name_and_values(line) else {
            let is_finish = line.contains(FINISHED);
            // A run begins with its properties, between lines of asterisks.
            if (run.is_finished && is_finish) || line.contains("* properties *") {
                runs.push(std::mem::take(&mut run));
            }
            if is_finish {
                run = GoYcsbRun { is_finished: true, ..GoYcsbRun::default() };
            }
            continue;
        };
        let (row, count) =
            parse_row(name, values).ok_or(format!("line {} is damaged or truncated", index + 1))?;
        let seconds = values.split(',').next().and_then(|seconds| seconds.trim().parse().ok()).unwrap_or(0.0);
        // Detect a new run: a summary lists each kind once, and counts and times never decrease within a run.
        let has_fallen = |(_, before): &(Row, f64)| count < *before || seconds < run.seconds[name];
        if run.rows.get(name).is_some_and(|before| run.is_finished || has_fallen(before)) {
            runs.push(std::mem::take(&mut run));
        }
        run.seconds.insert(name, seconds);
        run.rows.insert(name, (row, count));
    }
    runs.push(run);
    Ok(runs)
}

/// Parses the values of a line into a row and its number of requests.
fn parse_row(name: &str, values: &str) -> Option<(Row, f64)> {
    let value = |wanted: &str| {
        let mut pairs = values.split(',').filter_map(|pair| pair.split_once(':'));
        pairs.find(|(name, _)| name.trim() == wanted).and_then(|(_, value)| value.trim().parse::<f64>().ok())
    };
    let ns = PERCENTILES.iter().filter_map(|(percent, name)| Some((*percent, value(name)? * NS_PER_US)));
    let row = Row {
        requests: name.into(),
        with_waiting: Some(false),
        per_s: Some(value("OPS")?),
        success: None,
        ns: ns.collect(),
    };
    Some((row, value("Count")?))
}

impl GoYcsbRun<'_> {
    fn rows(self) -> Vec<Row> {
        let failures = self.rows.iter().filter(|(name, _)| name.ends_with(ERROR_SUFFIX));
        let all_failed: f64 = failures.map(|(_, (_, count))| count).sum();
        let with_success = |(name, (row, count)): (&&str, &(Row, f64))| {
            let failed =
                self.rows.get(format!("{name}{ERROR_SUFFIX}").as_str()).map_or(0.0, |(_, failed)| *failed);
            let failed = if *name == TOTAL { all_failed } else { failed };
            let succeeded = if name.ends_with(ERROR_SUFFIX) { 0.0 } else { *count };
            Row { success: (count + failed > 0.0).then(|| succeeded / (count + failed)), ..row.clone() }
        };
        self.rows.iter().map(with_success).collect()
    }
}
