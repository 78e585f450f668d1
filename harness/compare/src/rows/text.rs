//! Formats the stored numbers of both sides as text, row by row. They have no verdicts, which only a report gives.

use std::fmt;

use consensus_bench_data::results::Class;
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{self, NOTHING};

use super::{ComparedMetric, ComparedRow, Comparison, Measurement, SettingDifference};

/// The note that is printed once if any number is a timing.
const CAVEAT: &str =
    "Stored timings were measured at different times, so they also differ in background load.";

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "The stored numbers: base = {}, head = {}", self.a, self.b)?;
        for row in &self.rows {
            write!(f, "\n\n{}", format_row(row))?;
        }
        if self.rows.iter().flat_map(|row| &row.metrics).any(|metric| metric.class != Class::Exact) {
            write!(f, "\n\n{CAVEAT}")?;
        }
        Ok(())
    }
}

fn format_row(row: &ComparedRow) -> String {
    let mut lines = vec![row.row.clone()];
    if !row.disturbed.is_empty() {
        lines.push(format!("  disturbed: {}", row.disturbed.join("; ")));
    }
    lines.extend(row.settings.iter().map(format_setting));
    lines.extend(row.notes.iter().map(|note| format!("  {note}")));
    let cells = |metric: &ComparedMetric| {
        let change = metric.ratio.map_or_else(|| NOTHING.into(), |ratio| quantity::change(ratio - 1.0));
        [metric.name.clone(), format_reading(metric.a, metric), format_reading(metric.b, metric), change]
    };
    if !row.metrics.is_empty() {
        lines.push(
            Table::new(&["metric", "base", "head", "change"])
                .with_rows(row.metrics.iter().map(cells))
                .terminal(),
        );
    }
    lines.join("\n")
}

fn format_setting(setting: &SettingDifference) -> String {
    let shown = |value: Option<f64>| value.map_or_else(|| "default".into(), |value| value.to_string());
    format!("  setting {}: {} → {}", setting.name, shown(setting.a), shown(setting.b))
}

fn format_reading(reading: Measurement, metric: &ComparedMetric) -> String {
    // Rounding would make numbers look equal that are compared for equality.
    let value = reading.text(|value| match metric.class {
        Class::Exact => value.to_string(),
        _ => quantity::of_metric(&metric.name, value, &metric.unit),
    });
    let interval = reading.lower.zip(reading.upper);
    match interval
        .and_then(|(lower, upper)| quantity::ends(&metric.name, reading.value, [lower, upper], &metric.unit))
    {
        Some([lower, upper]) => format!("{value} [{lower}, {upper}]"),
        None => value,
    }
}
