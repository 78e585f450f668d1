//! The history for other programs: everything as JSON, or a line per number as CSV.

use std::time::{Duration, UNIX_EPOCH};

use clap::ValueEnum;
use consensus_bench_data::output::for_spreadsheets;
use consensus_bench_data::results::Metric;

use super::{Entry, Filter, History, HistoryError, Summary, metrics_of};

/// How entries are exported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    /// An array of entries with their complete results
    Json,
    /// A line per entry and metric
    Csv,
}

/// Heads of the CSV's columns.
const HEADS: [&str; 18] = [
    "id",
    "recorded",
    "namespace",
    "key",
    "scenario",
    "protocol",
    "run_id",
    "commit",
    "fingerprint",
    "outcome",
    "disturbed",
    "pinned",
    "expires",
    "metric",
    "value",
    "lower",
    "upper",
    "unit",
];

/// The year 10000, which [`timestamp`]'s format has no digits for.
const END_OF_CALENDAR: Duration = Duration::from_secs(253_402_300_800);

impl History {
    /// Entries as text in the given format, oldest first, without a line break at the end.
    pub fn export(&self, filter: &Filter, format: ExportFormat) -> Result<String, HistoryError> {
        let mut text = String::new();
        self.export_each(filter, format, |piece| {
            text.push_str(piece);
            Ok::<_, HistoryError>(())
        })?;
        text.pop();
        Ok(text)
    }

    /// The same in pieces, with a line break at the end: one entry at a time is held, however many there are.
    pub fn export_each<E: From<HistoryError>>(
        &self,
        filter: &Filter,
        format: ExportFormat,
        mut write: impl FnMut(&str) -> Result<(), E>,
    ) -> Result<(), E> {
        match format {
            ExportFormat::Json => {
                let mut before = "[";
                self.each_entry(filter, |entry| -> Result<(), E> {
                    let text =
                        serde_json::to_string_pretty(&self.planned(&entry)?).map_err(HistoryError::from)?;
                    // Texts within JSON contain no line breaks.
                    write(&format!("{before}\n  {}", text.replace('\n', "\n  ")))?;
                    before = ",";
                    Ok(())
                })?;
                write(if before == "[" { "[]\n" } else { "\n]\n" })
            }
            ExportFormat::Csv => {
                write(&csv(&[HEADS.map(String::from)])?)?;
                self.each_entry(filter, |entry| write(&csv(&lines(&entry))?))
            }
        }
    }
}

/// A time as people and spreadsheets read it: `2026-11-21T11:45:00.123Z`.
pub fn timestamp(unix_ms: i64) -> String {
    let since_1970 = Duration::from_millis(unix_ms.try_into().unwrap_or(0));
    if since_1970 >= END_OF_CALENDAR {
        return "never".into();
    }
    humantime::format_rfc3339_millis(UNIX_EPOCH + since_1970).to_string()
}

fn csv(lines: &[[String; HEADS.len()]]) -> Result<String, HistoryError> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    lines.iter().try_for_each(|line| writer.write_record(line))?;
    let bytes = writer.into_inner().map_err(|error| csv::Error::from(error.into_error()))?;
    // All that went in was text.
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// A line for each metric.
fn lines(Entry { summary, result }: &Entry) -> Vec<[String; HEADS.len()]> {
    match metrics_of(result) {
        // A failure has no metrics, and must not be missing.
        [] => vec![line(summary, None)],
        metrics => metrics.iter().map(|metric| line(summary, Some(metric))).collect(),
    }
}

/// What does not apply is empty.
fn line(entry: &Summary, metric: Option<&Metric>) -> [String; HEADS.len()] {
    let number = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
    [
        entry.id.to_string(),
        timestamp(entry.recorded_unix_ms),
        for_spreadsheets(&entry.namespace),
        for_spreadsheets(&entry.key),
        for_spreadsheets(&entry.scenario),
        for_spreadsheets(&entry.protocol),
        for_spreadsheets(&entry.run_id),
        for_spreadsheets(entry.commit.as_deref().unwrap_or_default()),
        for_spreadsheets(&entry.fingerprint),
        for_spreadsheets(&entry.outcome),
        entry.disturbed.to_string(),
        entry.pinned.to_string(),
        entry.expires_unix_ms.map(timestamp).unwrap_or_default(),
        metric.map(|metric| for_spreadsheets(&metric.name)).unwrap_or_default(),
        number(metric.map(|metric| metric.value)),
        number(metric.and_then(|metric| metric.lower)),
        number(metric.and_then(|metric| metric.upper)),
        metric.map(|metric| for_spreadsheets(&metric.unit)).unwrap_or_default(),
    ]
}
