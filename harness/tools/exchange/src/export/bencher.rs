//! Bencher's metric format: for each benchmark its measures, each with a value and the ends of its interval.
//! <https://bencher.dev/docs/reference/bencher-metric-format>

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;

use super::{ExportError, ExportedFile, ExportedNumber, Remark};

/// The maximum length of a benchmark's name, in characters.
const MAX_BENCHMARK_CHARS: usize = 1_024;
/// The maximum length of a measure's name, in characters.
const MAX_MEASURE_CHARS: usize = 64;

#[derive(Serialize)]
struct MeasureValue {
    value: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    lower_value: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    upper_value: Option<f64>,
}

pub(super) fn files(
    numbers: &[ExportedNumber<'_>],
    output: &Path,
) -> Result<(Vec<ExportedFile>, Vec<Remark>), ExportError> {
    let mut benchmarks: BTreeMap<&str, BTreeMap<&str, MeasureValue>> = BTreeMap::new();
    let mut count = 0;
    let mut left_out = Vec::new();
    for number in numbers {
        let measure = number.metric.key.name();
        if let Err(reason) =
            validate_name(&number.row, MAX_BENCHMARK_CHARS).and(validate_name(measure, MAX_MEASURE_CHARS))
        {
            left_out.push(number.left_out_remark(&reason));
            continue;
        }
        let (lower, upper) = number.qualified.ends();
        let has_ends = number.qualified.metric.lower.is_some() || !number.qualified.kind.is_value();
        let [lower_value, upper_value] =
            [lower, upper].map(|end| Some(end).filter(|end| has_ends && end.is_finite()));
        let value = MeasureValue { value: number.value(), lower_value, upper_value };
        benchmarks.entry(&number.row).or_default().insert(measure, value);
        count += 1;
    }
    let text = serde_json::to_string_pretty(&benchmarks)? + "\n";
    Ok((vec![ExportedFile { path: output.into(), text, numbers: count }], left_out))
}

fn validate_name(name: &str, longest: usize) -> Result<(), String> {
    match name.chars().count() {
        0 => Err("Bencher requires a name".into()),
        length if length > longest => Err(format!("Bencher limits names to {longest} characters")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_and_overlong_names_are_rejected() {
        assert_eq!(validate_name(&"ä".repeat(64), MAX_MEASURE_CHARS), Ok(()));
        assert!(validate_name(&"a".repeat(65), MAX_MEASURE_CHARS).is_err());
        assert!(validate_name("", MAX_BENCHMARK_CHARS).is_err());
    }
}
