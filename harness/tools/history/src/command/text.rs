//! The history as terminal tables.

use std::collections::BTreeMap;

use crate::{History, MetricPoint, Summary, TrialEntry, timestamp};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Number, ScenarioResult};
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{Table, full_tables, is_rising, legend, variants};
use serde_json::json;

/// A minute in milliseconds.
const MINUTE_MS: i64 = 60_000;
/// An hour in milliseconds.
const HOUR_MS: i64 = 60 * MINUTE_MS;
/// A day in milliseconds.
const DAY_MS: i64 = 24 * HOUR_MS;

/// Formats entries as a table, in the given order.
pub(super) fn list(history: &History, entries: &[Summary], now_ms: i64) -> String {
    let heads = ["id", "when", "namespace", "key", "outcome", "commits/s", "p99", "kept"];
    let mut table = Table::new(&heads).right_aligned(&[0, 5, 6]);
    let mut numbers = Vec::new();
    let (keys, headlines) = keys_with(history, &entries.iter().collect::<Vec<_>>(), rate_and_p99);
    for ((entry, key), headline) in entries.iter().zip(keys).zip(headlines) {
        // The summary has no value if the entry's numbers are withheld.
        let (rate, kind, p99) =
            entry.throughput_per_s.or(entry.response_ns_p99).and(headline).unwrap_or_default();
        let mut shown = |number: Option<Number>, kind: &str| {
            let Some(number) = number else { return NOTHING.into() };
            let text = format!("{kind}{}", number.value_and_success_text());
            numbers.extend(number.doubt().map(|_| number));
            text
        };
        table.add_row([
            entry.id.to_string(),
            format_recorded_time(entry),
            entry.namespace.clone(),
            key,
            entry.outcome.clone(),
            shown(rate, kind),
            shown(p99, ""),
            format_lifetime(entry, now_ms),
        ]);
    }
    table.terminal() + &footnotes(entries, &numbers)
}

/// Returns the [distinct key](distinct_keys) of each entry, and what `take` finds in its row. That is `None` if the row
/// is unreadable, for example because a later version wrote it.
fn keys_with<T>(
    history: &History,
    entries: &[&Summary],
    mut take: impl FnMut(&ScenarioResult) -> T,
) -> (Vec<String>, Vec<Option<T>>) {
    let mut rows = Vec::new();
    let mut taken = Vec::new();
    for entry in entries {
        let mut row = history.get(entry.id).ok().map(|entry| entry.row);
        taken.push(row.as_ref().map(&mut take));
        // The numbers of thousands of rows may not fit into memory.
        row.iter_mut().for_each(ScenarioResult::withhold);
        rows.push(row);
    }
    (distinct_keys(entries, &rows), taken)
}

/// Returns each entry's marked key, followed by what tells its row from the others with that key.
fn distinct_keys(entries: &[&Summary], rows: &[Option<ScenarioResult>]) -> Vec<String> {
    let mut by_key: BTreeMap<&str, (Vec<usize>, Vec<&ScenarioResult>)> = BTreeMap::new();
    for (index, (entry, row)) in entries.iter().zip(rows).enumerate() {
        let Some(row) = row else { continue };
        let (indexes, alike) = by_key.entry(&entry.key).or_default();
        indexes.push(index);
        alike.push(row);
    }
    let mut keys: Vec<String> = entries.iter().map(|entry| marked_key(entry)).collect();
    for (indexes, alike) in by_key.into_values() {
        for ((index, row), variant) in indexes.into_iter().zip(&alike).zip(variants(&alike)) {
            keys[index].extend(
                variant.iter().filter(|part| !row.variant.contains(part)).flat_map(|part| [" ", part]),
            );
        }
    }
    keys
}

/// Returns the rate that a row's table shows, the words before it, and the p99 at that rate. A row that tries many
/// rates has no such p99, and its average rate says little.
fn rate_and_p99(row: &ScenarioResult) -> (Option<Number>, &'static str, Option<Number>) {
    if row.throughput.is_some() {
        (row.number(metric::SUSTAINABLE_PER_S), "sustained ", None)
    } else if is_rising(row) {
        (row.reached_rate(), "reached ", None)
    } else if let Some(rate) = row.breaking_point() {
        (Some(rate), "breaks at ", None)
    } else {
        (row.number(metric::THROUGHPUT_PER_S), "", row.number(metric::RESPONSE_NS_P99))
    }
}

/// Formats trials as a table, in the given order.
pub(super) fn trials(trials: &[TrialEntry]) -> String {
    let heads =
        ["when", "protocol", "scenario", "clock", "goal", "settings", "commits/s", "p99", "CPU/commit"];
    let mut table = Table::new(&heads).right_aligned(&[6, 7, 8]);
    for trial in trials {
        let settings: Vec<String> =
            trial.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let metric = |of: fn(&consensus_bench_data::results::Sample) -> Option<String>| {
            trial.sample.as_ref().and_then(of).unwrap_or_else(|| NOTHING.into())
        };
        table.add_row([
            timestamp(trial.recorded_unix_ms),
            trial.protocol.clone(),
            trial.scenario.clone(),
            if trial.is_virtual { "virtual" } else { "real" }.into(),
            trial.goal.name().into(),
            if settings.is_empty() { "unchanged".into() } else { settings.join(" ") },
            metric(|sample| Some(quantity::count(sample.throughput_per_s))),
            metric(|sample| Some(quantity::in_unit(sample.response_ns_p99, "ns"))),
            metric(|sample| sample.cpu_ns_per_commit.map(|ns| quantity::in_unit(ns, "ns"))),
        ]);
    }
    table.terminal()
}

/// Formats a metric's values as a table, in the given order.
pub(super) fn points(history: &History, points: &[MetricPoint]) -> String {
    let name = points.first().map_or("", |point| point.metric.as_str());
    let key = Key::parse(name);
    let mut table =
        Table::new(&["id", "when", "key", name, "interval or range", "run"]).right_aligned(&[0, 3, 4]);
    let mut numbers = Vec::new();
    let mut tasks: BTreeMap<&str, BTreeMap<String, usize>> = BTreeMap::new();
    let entries: Vec<&Summary> = points.iter().map(|point| &point.summary).collect();
    let (keys, found) = keys_with(history, &entries, |row| {
        (row.metric(&key).map(|metric| row.number_of(metric)), json!(row.task()).to_string())
    });
    for ((entry, name), found) in entries.iter().zip(keys).zip(found) {
        let (number, task) = found.unzip();
        let number = number.flatten();
        let work = task.map(|task| task_number(tasks.entry(&entry.key).or_default(), task));
        table.add_row([
            entry.id.to_string(),
            format_recorded_time(entry),
            name + &work.filter(|&work| work > 1).map_or(String::new(), |work| format!(" ({work})")),
            number.as_ref().map_or(NOTHING.into(), Number::value_and_success_text),
            number.as_ref().and_then(Number::bounds_text).unwrap_or(NOTHING.into()),
            entry.run_id.clone(),
        ]);
        numbers.extend(number);
    }
    let other_work = match tasks.values().any(|of_key| of_key.len() > 1) {
        true => {
            "\n(2), (3), …: different scenarios with the same name; compare only entries with the same mark"
        }
        false => "",
    };
    table.terminal() + &footnotes(points.iter().map(|point| &point.summary), &numbers) + other_work
}

/// Returns the number of a serialized task among the `known` ones, starting at 1. A new task gets the next number.
fn task_number(known: &mut BTreeMap<String, usize>, task: String) -> usize {
    let next = known.len() + 1;
    *known.entry(task).or_insert(next)
}

/// Formats an entry with its origin, its table and all its metrics.
pub(super) fn entry(summary: &Summary, row: &ScenarioResult, now_ms: i64) -> String {
    let mut text = format!(
        "entry {}: {} in namespace {}\nrecorded {} by run {}\ncommit {}, machine {}; kept: {}\n\n{}",
        summary.id,
        summary.key,
        summary.namespace,
        format_recorded_time(summary),
        summary.run_id,
        summary.commit.as_deref().unwrap_or("unknown"),
        summary.fingerprint,
        format_lifetime(summary, now_ms),
        full_tables(std::slice::from_ref(row))
    );
    let metrics = crate::metrics_of(row);
    if !metrics.is_empty() {
        let mut table =
            Table::new(&["metric", "value", "interval or range", "observations"]).right_aligned(&[1, 2, 3]);
        let number_of = row.classifier();
        for metric in metrics {
            let number = number_of(metric);
            table.add_row([
                metric.key.to_string(),
                number.value_text(),
                number.bounds_text().unwrap_or_else(|| NOTHING.into()),
                metric.n.to_string(),
            ]);
        }
        text += &format!("\n\n{}", table.terminal());
    }
    text
}

/// Formats an entry's time to the second, as in `2026-11-21T11:45:00Z`.
fn format_recorded_time(entry: &Summary) -> String {
    format_time(entry.recorded_unix_ms)
}

/// Formats a time to the second.
pub(super) fn format_time(unix_ms: i64) -> String {
    let exact = timestamp(unix_ms);
    exact.split_once('.').map_or(exact.clone(), |(seconds, _)| format!("{seconds}Z"))
}

/// Returns an entry's key with the marks that result tables use for disturbed and interrupted rows.
fn marked_key(entry: &Summary) -> String {
    let disturbed = if entry.disturbed { " *" } else { "" };
    let interrupted = if entry.outcome == "interrupted" { " ~" } else { "" };
    format!("{}{disturbed}{interrupted}", entry.key)
}

/// Returns a legend for the marks that occur.
fn footnotes<'a>(entries: impl IntoIterator<Item = &'a Summary>, numbers: &[Number]) -> String {
    let mut disturbed = "";
    let mut interrupted = "";
    for entry in entries {
        if entry.disturbed {
            disturbed = "\n* disturbed: `cargo consensus-bench history show ID` shows the cause";
        }
        if entry.outcome == "interrupted" {
            interrupted = "\n~ interrupted: the numbers cover the part that ran";
        }
    }
    let signs: String = legend(numbers).iter().map(|line| format!("\n{line}")).collect();
    format!("{signs}{disturbed}{interrupted}")
}

/// Formats an entry's remaining lifetime. It is rounded down, so the entry is kept at least that long.
fn format_lifetime(entry: &Summary, now_ms: i64) -> String {
    let Some(expires) = entry.expires_unix_ms else {
        return if entry.pinned { "pinned" } else { "until removed" }.into();
    };
    match expires.saturating_sub(now_ms) {
        left if left <= 0 => "expired".into(),
        left if left < MINUTE_MS => "<1 min".into(),
        left if left < 2 * HOUR_MS => format!("{} min", left / MINUTE_MS),
        left if left < 2 * DAY_MS => format!("{} h", left / HOUR_MS),
        left => format!("{} d", left / DAY_MS),
    }
}

#[cfg(test)]
mod tests {

    use crate::{EntryId, ExportFormat, Filter, Retention};
    use consensus_bench_data::files;
    use consensus_bench_data::results::{Metric, Outcome};

    use super::*;

    /// 2026-11-21 11:46:00 UTC.
    const RECORDED_UNIX_MS: i64 = 1_795_261_560_000;

    /// Returns a history with an entry of every kind, recorded a minute apart.
    fn history(folder: &tempfile::TempDir) -> History {
        let mut run = files::sample_run();
        let raft = run.results[0].clone();
        let openraft = run.results[1].clone();
        let mut disturbed = raft.clone();
        disturbed.disturbed = vec!["run delay 3.1 % of wall time".into()];
        let mut interrupted = openraft.clone();
        interrupted.outcome = Outcome::Interrupted;
        let mut failed = openraft.clone();
        failed.outcome = Outcome::Failed { reason: "no leader within 10 s".into() };
        let mut broken = raft.clone();
        broken.outcome = Outcome::Unsafe;
        broken.metrics.clear();
        broken.safety.violations = vec!["replicas 0 and 2 differ at slot 7".into()];

        let pinned = Retention { pinned: true, namespace: "ci".into(), ..Retention::default() };
        let kept = Retention { keep_for: None, ..Retention::default() };
        let days = |days: u64| Retention {
            keep_for: Some(std::time::Duration::from_secs(days * 24 * 60 * 60)),
            ..Retention::default()
        };
        let mut history = History::open(&folder.path().join("history.sqlite")).unwrap();
        for (minute, (result, retention)) in (0..).zip([
            (raft, pinned),
            (disturbed, kept),
            (interrupted, days(30)),
            (failed, days(1)),
            (broken, days(0)),
        ]) {
            history.record_at(&run, &result, &retention, RECORDED_UNIX_MS + minute * MINUTE_MS).unwrap();
            run.manifest.commit = None;
        }
        history
    }

    #[test]
    fn every_kind_of_entry_is_listed() {
        let folder = tempfile::tempdir().unwrap();
        let history = history(&folder);
        let shown =
            list(&history, &history.list(&Filter::default()).unwrap(), RECORDED_UNIX_MS + 5 * MINUTE_MS);
        assert!(shown.lines().all(|line| line.chars().count() <= 140), "{shown}");
        insta::assert_snapshot!(shown);
    }

    #[test]
    fn the_listed_rate_is_the_one_that_the_run_printed() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/it/report-run/results.json");
        let mut run = files::read_results(path.as_ref()).unwrap();
        run.results[0].metrics.push(Metric::measured(metric::BREAKING_POINT_PER_S, 126e3, None, 1));
        let listed = |scenario: &str| {
            let row = run.results.iter().find(|row| row.scenario.name == scenario).unwrap();
            let folder = tempfile::tempdir().unwrap();
            let mut history = History::open(&folder.path().join("history.sqlite")).unwrap();
            history.record(&run, row, &Retention::default()).unwrap();
            (row, list(&history, &history.list(&Filter::default()).unwrap(), 0))
        };
        let text = |row: &ScenarioResult, key| row.number(key).unwrap().value_text();
        let (row, shown) = listed("throughput");
        assert!(shown.contains(&format!("sustained {}", text(row, metric::SUSTAINABLE_PER_S))), "{shown}");
        let (_, shown) = listed("stress");
        assert!(shown.contains("breaks at 126k/s"), "{shown}");
        let (row, shown) = listed("latency");
        assert!(shown.contains(&text(row, metric::THROUGHPUT_PER_S)), "{shown}");
    }

    #[test]
    fn a_metric_stands_with_its_interval_and_its_run() {
        let folder = tempfile::tempdir().unwrap();
        let history = history(&folder);
        insta::assert_snapshot!(points(
            &history,
            &history.query("response_ns_p99", &Filter::default()).unwrap()
        ));
    }

    #[test]
    fn an_entry_is_shown_with_all_its_metrics() {
        let folder = tempfile::tempdir().unwrap();
        let history = history(&folder);
        let show = |id: &str| {
            let id: EntryId = id.parse().unwrap();
            entry(
                &history.get(id).unwrap().summary,
                &history.get(id).unwrap().row,
                RECORDED_UNIX_MS + 5 * MINUTE_MS,
            )
        };
        insta::assert_snapshot!(show("1"));
        let withheld = show("5");
        assert!(
            withheld.contains("withheld: safety violation\nraft-rs: replicas 0 and 2 differ at slot 7"),
            "{withheld}"
        );
        assert!(!withheld.contains("response_ns"), "{withheld}");
    }

    #[test]
    fn the_csv_has_a_line_per_number_and_one_for_an_entry_without() {
        let folder = tempfile::tempdir().unwrap();
        let csv = history(&folder).export(&Filter::default(), ExportFormat::Csv).unwrap();
        let few = |line: &&str| {
            ["metric", "response_ns_p99,", "success_ratio", "failed", "unsafe"]
                .iter()
                .any(|word| line.contains(word))
        };
        insta::assert_snapshot!(csv.lines().filter(few).collect::<Vec<_>>().join("\n"));
        let mut reader = csv::Reader::from_reader(csv.as_bytes());
        assert_eq!(reader.records().map(|record| record.unwrap().len()).max(), Some(19));
        assert_eq!(reader.headers().unwrap().len(), 19);
    }

    #[test]
    fn remaining_lifetime_is_rounded_down() {
        let folder = tempfile::tempdir().unwrap();
        let mut entry = history(&folder).list(&Filter::default()).unwrap().remove(0);
        for (left, expected) in [
            (-1, "expired"),
            (0, "expired"),
            (1, "<1 min"),
            (2 * MINUTE_MS - 1, "1 min"),
            (2 * HOUR_MS - 1, "119 min"),
            (2 * DAY_MS - 1, "47 h"),
            (7 * DAY_MS - 1, "6 d"),
        ] {
            entry.expires_unix_ms = Some(RECORDED_UNIX_MS + left);
            assert_eq!(format_lifetime(&entry, RECORDED_UNIX_MS), expected);
        }
    }
}
