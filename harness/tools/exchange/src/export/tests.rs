//! Checks every format against a schema, against its expected structure, or with the tool itself if it is installed.

use std::path::Path;
use std::process::Command;

use consensus_bench_data::metric::{Key, THROUGHPUT_PER_S};
use consensus_bench_data::results::{Better, Class, Outcome};
use consensus_bench_data::scenario::{Lifespan, Work};
use proptest::prelude::*;
use serde_json::Value;

use super::installed::critcmp;
use super::*;

/// The schema of Bencher's documented format, including its limits on names.
const BENCHER_SCHEMA: &str = include_str!("bencher.schema.json");
/// The schema of the two documented formats of github-action-benchmark.
const ACTION_SCHEMA: &str = include_str!("action_benchmark.schema.json");

fn exported(recorded: &NamedRuns, format: ToolFormat) -> Export {
    export(recorded, format, Path::new("numbers.json")).unwrap()
}

/// Renders the files and remarks of an export as one text, for snapshots.
fn snapshot_text(export: &Export) -> String {
    let files = export.files.iter().map(|file| format!("{}\n{}", file.path.display(), file.text));
    let reported = |what: &str, left: &Remark| format!("{what}: {}: {}", left.name, left.reason);
    files
        .chain(export.left_out.iter().map(|left| reported("left out", left)))
        .chain(export.disturbed.iter().map(|row| reported("disturbed", row)))
        .collect::<Vec<_>>()
        .join("\n")
}

fn schema_errors(schema: &str, text: &str) -> Vec<String> {
    let schema: Value = serde_json::from_str(schema).unwrap();
    let instance: Value = serde_json::from_str(text).unwrap();
    let mut schemas = boon::Schemas::new();
    let mut compiler = boon::Compiler::new();
    compiler.add_resource("urn:export", schema).unwrap();
    let index = compiler.compile("urn:export", &mut schemas).unwrap();
    Vec::from_iter(schemas.validate(&instance, index).err().map(|error| format!("{error:#} in {text}")))
}

#[test]
fn bencher_gets_every_metric_with_its_interval() {
    let export = exported(&samples::recorded(), ToolFormat::Bencher);
    assert_eq!(schema_errors(BENCHER_SCHEMA, &export.files[0].text), Vec::<String>::new());
    assert!(!schema_errors(BENCHER_SCHEMA, r#"{"a": {"b": {"lower_value": 1}}}"#).is_empty());
    insta::assert_snapshot!(snapshot_text(&export));
}

#[test]
fn the_action_gets_a_file_for_either_direction() {
    let export = exported(&samples::recorded(), ToolFormat::ActionBenchmark);
    let paths: Vec<_> = export.files.iter().map(|file| file.path.display().to_string()).collect();
    assert_eq!(paths, ["numbers.smaller.json", "numbers.bigger.json"]);
    for file in &export.files {
        assert_eq!(schema_errors(ACTION_SCHEMA, &file.text), Vec::<String>::new());
        let entries: Vec<Value> = serde_json::from_str(&file.text).unwrap();
        let mut names: Vec<_> = entries.iter().map(|entry| entry["name"].to_string()).collect();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), entries.len(), "the action finds a value again by its name");
    }
    assert!(!schema_errors(ACTION_SCHEMA, "[]").is_empty());
    insta::assert_snapshot!(snapshot_text(&export));
}

#[test]
fn a_direction_without_metrics_has_no_file() {
    let mut recorded = samples::recorded();
    for result in &mut recorded.runs[0].results {
        result.metrics.retain(|metric| metric.better != Better::Higher);
    }
    let export = exported(&recorded, ToolFormat::ActionBenchmark);
    assert_eq!(export.files.len(), 1);
}

#[test]
fn critcmp_gets_times_and_throughputs() {
    insta::assert_snapshot!(snapshot_text(&exported(&samples::recorded(), ToolFormat::Critcmp)));
}

/// Returns a run of fixed work, whose rate has the range of its rounds.
fn fixed_work() -> NamedRuns {
    let mut recorded = samples::recorded();
    recorded.runs[0].results.truncate(1);
    let row = &mut recorded.runs[0].results[0];
    row.scenario.work = Work::FixedWork(Lifespan::default());
    row.phases.clear();
    row.metrics = vec![Metric::measured(THROUGHPUT_PER_S, 400e3, Some((250e3, 500e3)), 5)];
    recorded
}

#[test]
fn critcmp_gets_the_rate_of_fixed_work_with_half_its_range() {
    let text = &exported(&fixed_work(), ToolFormat::Critcmp).files[0].text;
    let file: Value = serde_json::from_str(text).unwrap();
    let estimates = &file["benchmarks"]["high_load/raft-rs/throughput_per_s"]["criterion_estimates_v1"];
    assert_eq!(["mean", "std_dev"].map(|name| &estimates[name]["point_estimate"]), [2_500.0, 1_000.0]);

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("numbers.json");
    std::fs::write(&path, text).unwrap();
    let Some(table) = critcmp(&[&path], folder.path()) else { return };
    assert!(table.contains("2.5±1.00µs") && table.contains("390.6 KElem/sec"), "{table}");
}

/// Checks `text` against the OpenMetrics grammar (metadata, samples and the end marker) and returns the errors.
fn open_metrics_errors(text: &str) -> Vec<String> {
    let name = "[a-zA-Z_][a-zA-Z0-9_]*";
    let label = format!(r#"{name}="(?:[^"\\\n]|\\\\|\\"|\\n)*""#);
    let sample = regex::Regex::new(&format!(r"^({name})\{{{label}(?:,{label})*\}} [-+0-9.eE]+$")).unwrap();
    let metadata = regex::Regex::new(&format!(r"^# (TYPE|HELP) ({name}) .+$")).unwrap();
    let mut errors = Vec::new();
    let mut family = String::new();
    let mut ended = Vec::new();
    let Some(body) = text.strip_suffix("# EOF\n") else { return vec!["no end".into()] };
    for line in body.split_terminator('\n') {
        if let Some(found) = metadata.captures(line) {
            if family != found[2] {
                ended.push(std::mem::replace(&mut family, found[2].to_string()));
            }
        } else if sample.captures(line).is_none_or(|found| found[1] != family) {
            errors.push(format!("no sample of {family}: {line}"));
        }
        if ended.contains(&family) {
            errors.push(format!("{family} is in two parts"));
        }
    }
    errors
}

#[test]
fn prometheus_gets_a_family_for_each_metric() {
    let export = exported(&samples::recorded(), ToolFormat::OpenMetrics);
    assert_eq!(open_metrics_errors(&export.files[0].text), Vec::<String>::new());
    for wrong in ["a 1\n# EOF\n", "# TYPE a gauge\na{b=\"c\"} 1\n", "# TYPE a gauge\nb{c=\"d\"} 1\n# EOF\n"] {
        assert!(!open_metrics_errors(wrong).is_empty(), "{wrong}");
    }
    insta::assert_snapshot!(snapshot_text(&export));
}

#[test]
fn the_parser_of_prometheus_itself_reads_every_number() {
    const READER: &str = "import sys
from prometheus_client.openmetrics.parser import text_fd_to_metric_families as read
for family in read(open(sys.argv[1], encoding='utf-8')):
    for sample in family.samples:
        print(sample.name, ascii(sample.labels['protocol']), sample.value)";
    skip::unless!(skip::has("/usr/bin/python3 -c 'import prometheus_client'", "python3-prometheus-client"));
    let mut recorded =
        NamedRuns { name: "all".into(), runs: vec![consensus_bench_data::files::sample_run()] };
    recorded.runs[0].results[0].protocol = "a\"b\\c\nd".into();
    let file = exported(&recorded, ToolFormat::OpenMetrics).files.remove(0);
    let saved = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&saved, &file.text).unwrap();
    let output = Command::new("/usr/bin/python3").args(["-c", READER]).arg(saved.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let samples = String::from_utf8(output.stdout).unwrap();
    assert_eq!(samples.lines().count(), file.text.lines().filter(|line| !line.starts_with('#')).count());
    assert!(samples.contains(r#"consensus_bench_throughput_per_s 'a"b\\c\nd' 24040"#), "{samples}");
}

#[test]
fn per_host_metrics_have_a_host_label() {
    let mut recorded = samples::recorded();
    let metrics = &mut recorded.runs[0].results[0].metrics;
    let name = metrics[0].key.to_string();
    metrics.push(Metric { key: Key::parse(&format!("{name}@host1")), ..metrics[0].clone() });
    let text = &exported(&recorded, ToolFormat::OpenMetrics).files[0].text;
    assert_eq!(open_metrics_errors(text), Vec::<String>::new());
    let is_of_host = |line: &str| {
        line.starts_with(&format!("consensus_bench_{name}{{")) && line.contains(r#",host="host1"}"#)
    };
    assert!(text.lines().any(is_of_host), "{text}");
}

#[test]
fn critcmp_itself_compares_two_exports() {
    let folder = tempfile::tempdir().unwrap();
    let before = samples::recorded();
    let mut after = samples::recorded();
    after.name = "after".into();
    let slower = after.runs[0].results[0].metrics.iter_mut().find(|metric| metric.unit == "1/s").unwrap();
    for value in [Some(&mut slower.value), slower.lower.as_mut(), slower.upper.as_mut()].into_iter().flatten()
    {
        *value /= 2.0;
    }
    let mut paths = Vec::new();
    for recorded in [before, after] {
        let path = folder.path().join(format!("{}.json", recorded.name));
        let export = export(&recorded, ToolFormat::Critcmp, &path).unwrap();
        std::fs::write(&path, &export.files[0].text).unwrap();
        paths.push(path);
    }
    let arguments: Vec<&Path> = paths.iter().map(|path| path.as_path()).collect();
    let Some(table) = critcmp(&arguments, folder.path()) else { return };
    let line = table.lines().find(|line| line.starts_with("high_load/raft-rs/throughput_per_s")).unwrap();
    // The throughput of 24,040 commits/s was halved.
    for expected in ["2.00", "23.5 KElem/sec", "11.7 KElem/sec"] {
        assert!(line.contains(expected), "{table}");
    }
    assert!(table.lines().next().unwrap().contains("main"), "{table}");
}

#[test]
fn unsafe_rows_and_non_finite_numbers_are_left_out() {
    let mut recorded = samples::recorded();
    recorded.runs[0].results[0].outcome = Outcome::Unsafe;
    recorded.runs[0].results[1].disturbed.clear();
    recorded.runs[0].results[1].metrics[0].value = f64::NAN;
    for format in ToolFormat::value_variants() {
        let export = exported(&recorded, *format);
        assert!(export.files.iter().all(|file| !file.text.contains("raft-rs")));
        let reported: Vec<_> =
            export.left_out.iter().map(|left| (left.name.as_str(), left.reason.as_str())).collect();
        assert_eq!(reported[0], ("high_load/raft-rs", "it violated safety"));
        assert_eq!(reported[1].1, "it is not a finite number");
    }
    recorded.runs[0].results[1].safety.checked = false;
    let error = export(&recorded, ToolFormat::Bencher, Path::new("x")).unwrap_err().to_string();
    assert_eq!(error, "no number in `main` can be exported: high_load/raft-rs: it violated safety");
}

#[test]
fn no_format_gets_the_times_of_a_disturbed_row() {
    let mut recorded = samples::recorded();
    recorded.runs[0].results.retain(|row| !row.disturbed.is_empty());
    for format in ToolFormat::value_variants() {
        let export = exported(&recorded, *format);
        let text: String = export.files.iter().map(|file| file.text.as_str()).collect();
        assert!(text.contains("cpu_ns_per_commit") && export.disturbed.len() == 1, "{text}");
        assert!(!text.contains("response_ns") && !text.contains("throughput_per_s"), "{text}");
    }
}

#[test]
fn duplicate_row_names_are_refused() {
    let mut recorded = samples::recorded();
    recorded.runs.push(recorded.runs[0].clone());
    let error = export(&recorded, ToolFormat::Bencher, Path::new("x")).unwrap_err().to_string();
    assert!(error.starts_with("`main` has high_load/raft-rs twice"), "{error}");
}

proptest! {
    #[test]
    fn arbitrary_names_and_values_give_valid_files(
        [scenario, protocol, name, unit] in proptest::array::uniform4(any::<String>()),
        value in any::<f64>(),
        interval in proptest::option::of((any::<f64>(), any::<f64>())),
        better in prop::sample::select(vec![Better::Lower, Better::Higher]),
        class in prop::sample::select(vec![Class::Exact, Class::Wall]),
    ) {
        let mut recorded = samples::recorded();
        let result = &mut recorded.runs[0].results[0];
        result.scenario.name = scenario;
        result.protocol = protocol;
        let (lower, upper) = interval.unzip();
        let unit = if unit.len() % 2 == 0 { "ns".into() } else { unit };
        result.metrics[0] = Metric { key: Key::parse(&name), unit, value, lower, upper, better, class, n: 3 };
        let exported = |format| exported(&recorded, format);
        let bencher = exported(ToolFormat::Bencher);
        prop_assert_eq!(schema_errors(BENCHER_SCHEMA, &bencher.files[0].text), Vec::<String>::new());
        for file in exported(ToolFormat::ActionBenchmark).files {
            prop_assert_eq!(schema_errors(ACTION_SCHEMA, &file.text), Vec::<String>::new());
        }
        let open_metrics = exported(ToolFormat::OpenMetrics);
        prop_assert_eq!(open_metrics_errors(&open_metrics.files[0].text), Vec::<String>::new());
        let critcmp: Value = serde_json::from_str(&exported(ToolFormat::Critcmp).files[0].text).unwrap();
        for (name, benchmark) in critcmp["benchmarks"].as_object().unwrap() {
            // A value that looks like a private path is shortened.
            if shared_text(name) == *name {
                prop_assert_eq!(&benchmark["criterion_benchmark_v1"]["full_id"], name);
            }
            for estimate in ["mean", "median", "median_abs_dev", "std_dev"] {
                let estimate = &benchmark["criterion_estimates_v1"][estimate];
                for number in ["point_estimate", "standard_error"] {
                    prop_assert!(estimate[number].is_number(), "{estimate}");
                }
                prop_assert!(estimate["confidence_interval"]["upper_bound"].is_number(), "{estimate}");
            }
        }
    }
}

/// A search through the row for each metric would take many minutes.
#[test]
fn a_row_with_many_metrics_is_exported_in_linear_time() {
    let mut recorded = samples::recorded();
    let metrics = &mut recorded.runs[0].results[0].metrics;
    let last = metrics.last().unwrap().clone();
    metrics.extend(
        (0..80_000).map(|number| Metric { key: Key::parse(&format!("own_{number}_ns")), ..last.clone() }),
    );
    assert!(exported(&recorded, ToolFormat::OpenMetrics).files[0].numbers > 80_000);
}
