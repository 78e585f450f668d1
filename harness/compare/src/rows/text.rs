//! Formats a comparison as text: first the changes, then each row's main metrics.

use std::collections::BTreeMap;
use std::fmt;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Better, Class};
use consensus_bench_data::stored::shown_as;

use super::judged::{RanMetric, RanRow, only_side_in};
use super::{
    ComparedMetric, ComparedRow, Comparison, JudgedComparison, Measurement, RelativeChange,
    SettingDifference, Verdict,
};
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{self, NOTHING};

/// The main metrics of a row. Other metrics are shown if they changed or if all are requested.
const HEADLINE_METRICS: [&str; 5] = [
    metric::THROUGHPUT_PER_S.name(),
    metric::RESPONSE_NS_P50.name(),
    metric::RESPONSE_NS_P99.name(),
    metric::CPU_NS_PER_COMMIT.name(),
    metric::MESSAGES_PER_COMMIT.name(),
];
/// The number of metrics shown for a row without main metrics. Those that changed most are chosen.
const MAX_FALLBACK_METRICS: usize = 6;
/// The maximum number of changes that the summary lists.
const MAX_CHANGES_LISTED: usize = 20;
/// The maximum number of inconclusive metrics that the summary names.
const MAX_INCONCLUSIVE_LISTED: usize = 5;
/// The note that is printed once if any number has no verdict.
const CAVEAT: &str = "\
Numbers without a verdict were measured at different times, so they also differ in background load.
They are only indicative.";

/// A comparison as text.
pub(crate) struct ComparisonDisplay<'a> {
    comparison: &'a Comparison,
    /// The results of the interleaved runs, by row name.
    ran: BTreeMap<&'a str, &'a RanRow>,
    all: bool,
}

impl JudgedComparison {
    /// Returns the comparison as text, with all metrics or only each row's main metrics.
    pub fn shown(&self, all: bool) -> impl fmt::Display + '_ {
        let ran = self.side_by_side.iter().map(|row| (row.name.as_str(), row)).collect();
        ComparisonDisplay { comparison: &self.comparison, ran, all }
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ComparisonDisplay { comparison: self, ran: BTreeMap::new(), all: false }.fmt(f)
    }
}

impl fmt::Display for ComparisonDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comparison = self.comparison;
        write!(f, "base = {}, head = {}; changes are from base to head", comparison.a, comparison.b)?;
        if comparison.rows.is_empty() {
            write!(f, "\n\nNothing could be compared.")?;
        } else {
            write!(f, "\n\n{}", self.format_summary())?;
        }
        for row in &comparison.rows {
            write!(f, "\n\n{}", self.format_row(row))?;
        }
        for refused in &comparison.refused {
            write!(f, "\n\nnot compared: {}: {}", refused.name, refused.reason)?;
        }
        for (side, names) in [("base", &comparison.only_in_a), ("head", &comparison.only_in_b)] {
            if !names.is_empty() {
                write!(f, "\n\nonly in the {side}: {}", names.join("; "))?;
            }
        }
        for (reason, rows) in self.unjudged_reasons() {
            write!(f, "\n\nnot run side by side, or not judged in full ({rows} rows): {reason}")?;
        }
        let mut metrics = comparison.rows.iter().flat_map(|row| &row.metrics);
        if metrics.any(|metric| metric.verdict == Verdict::Unknown) {
            write!(f, "\n\n{CAVEAT}")?;
        }
        Ok(())
    }
}

impl ComparisonDisplay<'_> {
    fn interleaved_metric(&self, row: &str, metric: &str) -> Option<&RanMetric> {
        self.ran.get(row)?.metrics.iter().find(|ran| ran.name == metric)
    }

    /// Returns the summary, with one line for each metric that is worse, better or otherwise different.
    fn format_summary(&self) -> String {
        let mut changed = Vec::new();
        let mut judged = 0;
        let mut open = Vec::new();
        for row in &self.comparison.rows {
            for metric in &row.metrics {
                let (order, word) = match metric.verdict {
                    Verdict::Worse => (0, "worse"),
                    Verdict::Better => (1, "better"),
                    Verdict::Differs => (2, "differs"),
                    Verdict::Same | Verdict::Unknown => {
                        judged += usize::from(metric.verdict == Verdict::Same);
                        if metric.verdict == Verdict::Unknown
                            && self.interleaved_metric(&row.name, &metric.name).is_some()
                        {
                            open.push(format!("{}: {}", row.name, metric.name));
                        }
                        continue;
                    }
                };
                let change = self.format_change(row, metric);
                changed.push((order, format!("{word}: {}: {} {change}", row.name, metric.name)));
            }
        }
        // The sort is stable, so changes of one kind stay in the order of their rows.
        changed.sort_by_key(|(order, _)| *order);
        let more = changed.len().saturating_sub(MAX_CHANGES_LISTED);
        let mut lines: Vec<String> =
            changed.into_iter().map(|(_, line)| line).take(MAX_CHANGES_LISTED).collect();
        match (lines.is_empty(), judged) {
            (true, 0) if open.is_empty() => lines.push("No verdict: no metric could be judged.".into()),
            (true, 0) => {}
            (true, _) => {
                let judged = quantity::counted(judged, "metric");
                lines.push(format!("No change in the {judged} that could be judged."));
            }
            (false, _) if more > 0 => lines.push(format!("and {more} more")),
            (false, _) => {}
        }
        if !open.is_empty() {
            let more = open.len().saturating_sub(MAX_INCONCLUSIVE_LISTED);
            open.truncate(MAX_INCONCLUSIVE_LISTED);
            let more = if more > 0 { format!("; and {more} more") } else { String::new() };
            lines.push(format!("Inconclusive, so there may be a change: {}{more}", open.join("; ")));
        }
        let in_part = self.ran.values().filter(|row| row.why_not.is_some()).count();
        if in_part > 0 {
            lines.push(format!("Not judged in full: {}, see below.", quantity::counted(in_part, "row")));
        }
        lines.join("\n")
    }

    fn format_row(&self, row: &ComparedRow) -> String {
        let mut lines = vec![row.name.clone()];
        if !row.disturbed.is_empty() {
            lines[0] += " (disturbed)";
            lines.push(format!("  disturbed: {}", row.disturbed.join("; ")));
        }
        lines.extend(row.settings.iter().map(format_setting));
        // Stored results may lack many metrics, which is not worth a note. A count that has disappeared is.
        let is_counted = row.metrics.iter().all(|metric| metric.class == Class::Exact);
        let is_shown =
            |note: &&String| self.all || only_side_in(note).is_none_or(|side| is_counted && side == "base");
        lines.extend(row.notes.iter().filter(is_shown).map(|note| format!("  {note}")));
        let changed = |metric: &ComparedMetric| !matches!(metric.verdict, Verdict::Same | Verdict::Unknown);
        let has_headlines = row.metrics.iter().any(|metric| self.is_headline(row, metric));
        let moved = if has_headlines { Vec::new() } else { most_changed_metrics(row) };
        let is_shown = |metric: &&ComparedMetric| {
            self.all || changed(metric) || self.is_headline(row, metric) || moved.contains(metric)
        };
        let metrics: Vec<&ComparedMetric> = row.metrics.iter().filter(is_shown).collect();
        if !metrics.is_empty() {
            // The change comes from the interleaved runs rather than from the stored numbers, so the headings say so.
            let has_run =
                metrics.iter().any(|metric| self.interleaved_metric(&row.name, &metric.name).is_some());
            let heads = match has_run {
                true => [
                    "metric",
                    "base, stored",
                    "head, stored",
                    "change (95 % interval:\ninterleaved runs)",
                    "verdict",
                ],
                false => ["metric", "base", "head", "change (95 % interval)", "verdict"],
            };
            let mut table = Table::new(&heads);
            for metric in metrics {
                table.add_row(self.metric_cells(row, metric));
            }
            lines.push(table.terminal());
        }
        let equal =
            row.metrics.iter().filter(|one| one.class == Class::Exact && one.verdict == Verdict::Same);
        match equal.count() {
            0 => {}
            _ if self.all => {}
            equal => lines.push(format!("  {equal} exact metrics are equal")),
        }
        lines.join("\n")
    }

    /// Returns whether a metric is one of the row's main metrics. Of the two variants of a response time, these are the
    /// one that tables of runs show and the one that was judged.
    fn is_headline(&self, row: &ComparedRow, metric: &ComparedMetric) -> bool {
        let has_other =
            |name: &str| row.metrics.iter().any(|other| other.name != name && shown_as(&other.name) == name);
        let is_judged = self.interleaved_metric(&row.name, &metric.name).is_some();
        HEADLINE_METRICS.contains(&shown_as(&metric.name)) && (is_judged || !has_other(&metric.name))
    }

    fn metric_cells(&self, row: &ComparedRow, metric: &ComparedMetric) -> Vec<String> {
        let ran = self.interleaved_metric(&row.name, &metric.name);
        let verdict = match (metric.verdict, metric.class) {
            (Verdict::Better, _) => "better",
            (Verdict::Worse, _) => "worse",
            (Verdict::Differs, _) => "differs",
            (Verdict::Same, Class::Exact) => "equal",
            (Verdict::Same, _) => "ok",
            (Verdict::Unknown, _) if ran.is_some() => "inconclusive",
            (Verdict::Unknown, _) => "not judged",
        };
        let of = |reading| format_reading(reading, metric);
        vec![metric.name.clone(), of(metric.a), of(metric.b), self.format_change(row, metric), verdict.into()]
    }

    /// Formats the change that a verdict is based on. A change from interleaved runs has an interval. A change between
    /// stored numbers has none, because no interval covers the machine's drift between the runs.
    fn format_change(&self, row: &ComparedRow, metric: &ComparedMetric) -> String {
        match self.interleaved_metric(&row.name, &metric.name) {
            Some(RanMetric { ratio, change: RelativeChange { lower, upper }, .. }) => {
                let [change, lower, upper] = [ratio - 1.0, *lower, *upper].map(quantity::change);
                format!("{change} ({lower} to {upper})")
            }
            None => metric.ratio.map_or_else(|| NOTHING.into(), |ratio| quantity::change(ratio - 1.0)),
        }
    }

    /// Returns each reason why rows were not fully judged, with its number of rows.
    fn unjudged_reasons(&self) -> BTreeMap<&str, usize> {
        let mut reasons = BTreeMap::new();
        for reason in self.ran.values().filter_map(|row| row.why_not.as_deref()) {
            *reasons.entry(reason).or_default() += 1;
        }
        reasons
    }
}

/// Returns the metrics without a verdict whose stored values differ most.
fn most_changed_metrics(row: &ComparedRow) -> Vec<&ComparedMetric> {
    let is_open =
        |metric: &&ComparedMetric| metric.verdict == Verdict::Unknown && metric.better != Better::Neither;
    let distance = |metric: &ComparedMetric| metric.ratio.map_or(0.0, |ratio| ratio.ln().abs());
    let mut open: Vec<&ComparedMetric> = row.metrics.iter().filter(is_open).collect();
    open.sort_by(|a, b| distance(b).total_cmp(&distance(a)));
    open.truncate(MAX_FALLBACK_METRICS);
    open
}

fn format_setting(setting: &SettingDifference) -> String {
    let shown = |value: Option<f64>| value.map_or_else(|| "default".into(), |value| value.to_string());
    format!("  setting {}: {} → {}", setting.name, shown(setting.a), shown(setting.b))
}

fn format_reading(reading: Measurement, metric: &ComparedMetric) -> String {
    // Rounding would make numbers look equal that are compared for equality.
    let value = match metric.class {
        Class::Exact => reading.value.to_string(),
        _ => quantity::of_metric(&metric.name, reading.value, &metric.unit),
    };
    let interval = reading.lower.zip(reading.upper);
    match interval
        .and_then(|(lower, upper)| quantity::ends(&metric.name, reading.value, [lower, upper], &metric.unit))
    {
        Some([lower, upper]) => format!("{value} [{lower}, {upper}]"),
        None => value,
    }
}
