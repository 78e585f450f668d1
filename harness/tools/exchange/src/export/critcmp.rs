//! The format that `critcmp --export` writes and `critcmp FILE FILE` reads: Criterion's estimates for each benchmark.
//!
//! critcmp supports only times in nanoseconds, and shows each with a spread. A throughput is exported as the time per
//! element, which critcmp converts back to a throughput. The spread is the standard error derived from our 95 %
//! confidence interval. It is not the standard deviation of single observations, which open-loop metrics do not have. A
//! number with a range instead of an interval, such as the rate of fixed work over its rounds, gets half of that range.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::results::{Class, NumberKind};
use serde::Serialize;

use super::{ExportError, ExportedFile, ExportedNumber, Remark};

/// The half-width of a 95 % confidence interval, in standard errors of a normal distribution.
const Z_SCORE_95: f64 = 1.959_963_985;
const NANOS_PER_S: f64 = 1e9;

#[derive(Serialize)]
struct Baseline<'a> {
    name: &'a str,
    benchmarks: BTreeMap<String, Benchmark<'a>>,
}

#[derive(Serialize)]
struct Benchmark<'a> {
    baseline: &'a str,
    fullname: String,
    criterion_benchmark_v1: BenchmarkInfo<'a>,
    criterion_estimates_v1: Estimates,
}

#[derive(Serialize)]
struct BenchmarkInfo<'a> {
    group_id: &'a str,
    function_id: &'a str,
    value_str: &'a str,
    throughput: Option<Throughput>,
    full_id: String,
    directory_name: String,
}

#[derive(Serialize)]
enum Throughput {
    Elements(u64),
}

#[derive(Serialize)]
struct Estimates {
    mean: Estimate,
    median: Estimate,
    median_abs_dev: Estimate,
    slope: Option<Estimate>,
    std_dev: Estimate,
}

#[derive(Clone, Copy, Serialize)]
struct Estimate {
    confidence_interval: Interval,
    point_estimate: f64,
    standard_error: f64,
}

#[derive(Clone, Copy, Serialize)]
struct Interval {
    confidence_level: f64,
    lower_bound: f64,
    upper_bound: f64,
}

/// A time in nanoseconds with its confidence interval or its range. If `throughput` is set, it is the time per element.
struct TimeEstimate {
    value: f64,
    interval: (f64, f64),
    throughput: Option<Throughput>,
}

pub(super) fn files(
    numbers: &[ExportedNumber<'_>],
    output: &Path,
) -> Result<(Vec<ExportedFile>, Vec<Remark>), ExportError> {
    // critcmp shows only the last of several baselines with the same name. File names are unique within a folder.
    let name = &*output.file_stem().unwrap_or_default().to_string_lossy();
    let mut benchmarks = BTreeMap::new();
    let mut left_out = Vec::new();
    for number in numbers {
        match to_time_estimate(number) {
            Ok(time) => {
                benchmarks.insert(number.id(), benchmark(name, number, time));
            }
            Err(reason) => left_out.push(number.left_out_remark(reason)),
        }
    }
    let count = benchmarks.len();
    let text = serde_json::to_string_pretty(&Baseline { name, benchmarks })? + "\n";
    Ok((vec![ExportedFile { path: output.into(), text, numbers: count }], left_out))
}

fn to_time_estimate(number: &ExportedNumber<'_>) -> Result<TimeEstimate, &'static str> {
    let metric = number.metric;
    let ends = number.qualified.metric.lower.zip(number.qualified.metric.upper);
    let ends = ends.filter(|(lower, upper)| lower.is_finite() && upper.is_finite());
    let (lower, upper) = match (ends, metric.class) {
        _ if !number.qualified.kind.is_value() => {
            return Err("it is a bound, and critcmp would show it as a value");
        }
        _ if number.qualified.success.is_some_and(|success| success < 1.0) => {
            return Err("some of its requests failed, which critcmp can't show");
        }
        (Some(ends), _) => ends,
        // An exact metric never varies, so it needs no interval.
        (None, Class::Exact) => (metric.value, metric.value),
        (None, _) => return Err("it has no interval, and critcmp would show it as certain"),
    };
    let is_measure = metric.value > 0.0 && lower > 0.0;
    match metric.unit.as_str() {
        "ns" | "1/s" if !is_measure => Err("critcmp compares ratios, which are undefined for zero"),
        "ns" => Ok(TimeEstimate { value: metric.value, interval: (lower, upper), throughput: None }),
        "1/s" => Ok(TimeEstimate {
            value: NANOS_PER_S / metric.value,
            interval: (NANOS_PER_S / upper, NANOS_PER_S / lower),
            throughput: Some(Throughput::Elements(1)),
        }),
        _ => Err("critcmp supports only times and throughputs"),
    }
}

fn benchmark<'a>(baseline: &'a str, number: &ExportedNumber<'a>, time: TimeEstimate) -> Benchmark<'a> {
    let full_id = number.id();
    let (lower, upper) = time.interval;
    let errors_to_end = if number.qualified.kind == NumberKind::Range { 1.0 } else { Z_SCORE_95 };
    let standard_error = (upper - lower) / (2.0 * errors_to_end);
    let estimate = |point_estimate, lower_bound, upper_bound| Estimate {
        confidence_interval: Interval { confidence_level: 0.95, lower_bound, upper_bound },
        point_estimate,
        standard_error,
    };
    let value = estimate(time.value, lower, upper);
    let spread = estimate(standard_error, standard_error, standard_error);
    Benchmark {
        baseline,
        fullname: format!("{baseline}/{full_id}"),
        criterion_benchmark_v1: BenchmarkInfo {
            group_id: &number.result.scenario.name,
            function_id: &number.result.protocol,
            value_str: number.metric.key.name(),
            throughput: time.throughput,
            directory_name: full_id.clone(),
            full_id,
        },
        criterion_estimates_v1: Estimates {
            mean: value,
            median: value,
            median_abs_dev: spread,
            slope: None,
            std_dev: spread,
        },
    }
}
