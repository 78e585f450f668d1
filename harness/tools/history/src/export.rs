//! Exports the history for other programs: in full as JSON, or with a line per number as CSV.

use std::time::{Duration, UNIX_EPOCH};

use clap::ValueEnum;
use consensus_bench_data::escape::for_spreadsheets;
use consensus_bench_data::results::{Metric, NumberKind};

use super::{Entry, Filter, History, HistoryError, Summary, metrics_of};

/// The file format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    /// An array of entries with their complete results
    Json,
    /// A line per entry and metric
    Csv,
}

/// The column headings of the CSV.
const CSV_HEADERS: [&str; 19] = [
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
    "kind",
];

/// The start of the year 10000, which the format of [`timestamp`] cannot represent.
const END_OF_CALENDAR: Duration = Duration::from_secs(253_402_300_800);

impl History {
    /// Returns the entries as text in the given format, oldest first and without a final line break.
    #[cfg(test)]
    pub(crate) fn export(&self, filter: &Filter, format: ExportFormat) -> Result<String, HistoryError> {
        let mut text = String::new();
        self.export_each(filter, format, |piece| {
            text.push_str(piece);
            Ok::<_, HistoryError>(())
        })?;
        text.pop();
        Ok(text)
    }

    /// Passes the export to `write` in pieces, with a final line break. Only one entry at a time is held in memory.
    pub(crate) fn export_each<E: From<HistoryError>>(
        &self,
        filter: &Filter,
        format: ExportFormat,
        mut write: impl FnMut(&str) -> Result<(), E>,
    ) -> Result<(), E> {
        match format {
            ExportFormat::Json => {
                let mut before = "[";
                self.each_entry(filter, |entry| -> Result<(), E> {
                    let text = entry.with_plan().shared_text().map_err(HistoryError::from)?;
                    // JSON strings contain no literal line breaks, so indenting this way is safe.
                    write(&format!("{before}\n  {}", text.replace('\n', "\n  ")))?;
                    before = ",";
                    Ok(())
                })?;
                write(if before == "[" { "[]\n" } else { "\n]\n" })
            }
            ExportFormat::Csv => {
                write(&format_csv(&[CSV_HEADERS.map(String::from)])?)?;
                self.each_entry(filter, |entry| write(&format_csv(&csv_records(&entry))?))
            }
        }
    }
}

/// Formats a time for people and spreadsheets, as in `2026-11-21T11:45:00.123Z`.
pub fn timestamp(unix_ms: i64) -> String {
    let since_1970 = Duration::from_millis(unix_ms.try_into().unwrap_or(0));
    if since_1970 >= END_OF_CALENDAR {
        return "never".into();
    }
    humantime::format_rfc3339_millis(UNIX_EPOCH + since_1970).to_string()
}

fn format_csv(lines: &[[String; CSV_HEADERS.len()]]) -> Result<String, HistoryError> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    lines.iter().try_for_each(|line| writer.write_record(line))?;
    let bytes = writer.into_inner().map_err(|error| csv::Error::from(error.into_error()))?;
    // All fields were strings, so the bytes are valid UTF-8.
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns a CSV line for each metric of an entry.
fn csv_records(Entry { summary, row: result }: &Entry) -> Vec<[String; CSV_HEADERS.len()]> {
    let number_of = result.classifier();
    match metrics_of(result) {
        // A failed entry has no metrics, but must still appear.
        [] => vec![csv_record(summary, None)],
        metrics => {
            metrics.iter().map(|metric| csv_record(summary, Some((metric, number_of(metric).kind)))).collect()
        }
    }
}

/// Returns one CSV line. Fields that do not apply are empty.
fn csv_record(entry: &Summary, found: Option<(&Metric, NumberKind)>) -> [String; CSV_HEADERS.len()] {
    let (metric, kind) = found.unzip();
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
        metric.map(|metric| for_spreadsheets(metric.key.name())).unwrap_or_default(),
        number(metric.map(|metric| metric.value)),
        number(metric.and_then(|metric| metric.lower)),
        number(metric.and_then(|metric| metric.upper)),
        metric.map(|metric| for_spreadsheets(&metric.unit)).unwrap_or_default(),
        kind.map(|kind| kind.name().into()).unwrap_or_default(),
    ]
}
