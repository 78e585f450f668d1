//! The two custom formats of github-action-benchmark, `customSmallerIsBetter` and `customBiggerIsBetter`. Each is an
//! array of named values with their units.

use std::path::{Path, PathBuf};

use consensus_bench_data::results::{Better, Class};
use serde::Serialize;

use super::{ExportError, ExportedFile, ExportedNumber, Remark};

#[derive(Serialize)]
struct ActionEntry<'a> {
    name: String,
    unit: &'a str,
    value: f64,
    /// The uncertainty shown beside the value. The action rescales it when the unit changes, which works only if it is
    /// a single number.
    #[serde(skip_serializing_if = "Option::is_none")]
    range: Option<String>,
    extra: String,
}

pub(super) fn files(
    numbers: &[ExportedNumber<'_>],
    output: &Path,
) -> Result<(Vec<ExportedFile>, Vec<Remark>), ExportError> {
    let mut files = Vec::new();
    for (better, direction) in [(Better::Lower, "smaller"), (Better::Higher, "bigger")] {
        let entries: Vec<_> =
            numbers.iter().filter(|number| number.metric.better == better).map(entry).collect();
        // The action treats a file without values as a failure.
        if !entries.is_empty() {
            let text = serde_json::to_string_pretty(&entries)? + "\n";
            files.push(ExportedFile {
                path: path_with_direction(output, direction),
                text,
                numbers: entries.len(),
            });
        }
    }
    let neither = numbers.iter().filter(|number| number.metric.better == Better::Neither);
    let left_out =
        neither.map(|number| number.left_out_remark("neither higher nor lower is better")).collect();
    Ok((files, left_out))
}

fn entry<'a>(number: &ExportedNumber<'a>) -> ActionEntry<'a> {
    let metric = number.metric;
    let wider = number.interval().map(|(lower, upper)| (metric.value - lower).max(upper - metric.value));
    ActionEntry {
        name: number.id(),
        // The action requires a unit and displays it.
        unit: if metric.unit.is_empty() { "1" } else { &metric.unit },
        value: number.value(),
        range: wider.map(|wider| format!("± {wider}")),
        extra: extra_notes(number),
    }
}

/// Returns notes for the reader of the chart, one per line.
fn extra_notes(number: &ExportedNumber<'_>) -> String {
    let class = match number.metric.class {
        Class::Exact => "a count, the same in every repetition",
        Class::Cpu => "CPU time",
        Class::Wall => "depends on the clock",
        Class::Slo => "a target",
    };
    let mut lines = vec![class.to_string(), format!("n = {}", number.metric.n)];
    lines.extend(number.qualified.doubt());
    lines.extend(number.qualified.bounds_text().filter(|_| number.interval().is_none()));
    lines.push(number.result.implementation.clone());
    if !number.result.disturbed.is_empty() {
        lines.push(format!("disturbed: {}", number.result.disturbed.join("; ")));
    }
    lines.join("\n")
}

/// Inserts `direction` before the extension: `numbers.json` becomes `numbers.smaller.json`.
fn path_with_direction(output: &Path, direction: &str) -> PathBuf {
    let stem = output.file_stem().map(|stem| stem.to_string_lossy()).unwrap_or_default();
    let extension = output.extension().map_or("json".into(), |extension| extension.to_string_lossy());
    output.with_file_name(format!("{stem}.{direction}.{extension}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_derived_from_the_output_path() {
        let called = |name: &str| path_with_direction(Path::new(name), "bigger").display().to_string();
        assert_eq!(called("out/numbers.json"), "out/numbers.bigger.json");
        assert_eq!(called("numbers"), "numbers.bigger.json");
        assert_eq!(called("v1.2.json"), "v1.2.bigger.json");
    }
}
