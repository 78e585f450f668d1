//! Tests that the committed JSON Schemas match the types, and that real files validate against them.

use std::path::Path;

use consensus_bench_compare::view::json::GateReport;
use consensus_bench_compare::view::json::GateVerdict;
use consensus_bench_data::files;
use consensus_bench_data::files::SAMPLE;
use consensus_bench_data::stored::ResultsFile;
use consensus_bench_profile::Attribution;
use serde_json::{Value, json};

/// A gate report of schema version 1. It is never regenerated, because later versions must still read it.
const STORED_GATE: &str = include_str!("gate-v1.json");

/// A profile of schema version 1, which is never regenerated either.
const STORED_PROFILE: &str = include_str!("profile-v1.json");

/// The variable that makes the test rewrite the schemas. Without it, the test only compares them.
const UPDATE: &str = "UPDATE_SCHEMA";

fn schema() -> Value {
    schemars::schema_for!(ResultsFile).to_value()
}

fn gate_schema() -> Value {
    schemars::schema_for!(GateReport).to_value()
}

fn profile_schema() -> Value {
    schemars::schema_for!(Attribution).to_value()
}

fn errors_in(results: &Value) -> Vec<String> {
    errors(&schema(), results)
}

fn errors(schema: &Value, instance: &Value) -> Vec<String> {
    let mut schemas = boon::Schemas::new();
    let mut compiler = boon::Compiler::new();
    compiler.add_resource("urn:schema", schema.clone()).unwrap();
    let index = compiler.compile("urn:schema", &mut schemas).unwrap();
    Vec::from_iter(schemas.validate(instance, index).err().map(|error| format!("{error:#}")))
}

#[test]
fn the_committed_schemas_are_those_of_the_types() {
    for (file, schema, version) in [
        ("results.schema.json", schema(), "SCHEMA_VERSION"),
        ("gate.schema.json", gate_schema(), "GATE_SCHEMA_VERSION"),
        ("profile.schema.json", profile_schema(), "PROFILE_SCHEMA_VERSION"),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        let expected = serde_json::to_string_pretty(&schema).unwrap() + "\n";
        if std::env::var_os(UPDATE).is_some() {
            files::write_atomically(&path, expected.as_bytes()).unwrap();
        }
        let committed = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            committed == expected,
            "{file} is not what the types say. If the change is meant, refresh it with\n    \
             {UPDATE}=1 cargo test -p consensus-bench --test it schema\nand raise {version} if older versions \
             can't read the new files."
        );
    }
}

#[test]
fn gate_schema_accepts_valid_and_rejects_invalid_reports() {
    let stored: Value = serde_json::from_str(STORED_GATE).unwrap();
    assert_eq!(errors(&gate_schema(), &stored), Vec::<String>::new());
    let report = GateReport::parse(Path::new("gate-v1.json"), STORED_GATE.as_bytes()).unwrap();
    assert_eq!(report.verdict, GateVerdict::Unsafe);
    let written = serde_json::to_value(&report).unwrap();
    assert_eq!(errors(&gate_schema(), &written), Vec::<String>::new());
    assert_eq!(lacking(&stored, &written, ""), Vec::<String>::new());
    for (pointer, wrong) in [
        ("/verdict", json!("splendid")),
        ("/tiers/0/tier", json!("attic")),
        ("/tiers/0/status", json!({ "status": "not_run" })),
        ("/tiers/0/findings/0/effect", json!(null)),
        ("/head", json!(null)),
    ] {
        let mut broken = stored.clone();
        *broken.pointer_mut(pointer).unwrap() = wrong;
        assert!(!errors(&gate_schema(), &broken).is_empty(), "{pointer}");
    }
}

#[test]
fn profile_schema_accepts_valid_and_rejects_invalid_profiles() {
    let stored: Value = serde_json::from_str(STORED_PROFILE).unwrap();
    assert_eq!(errors(&profile_schema(), &stored), Vec::<String>::new());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/profile-v1.json");
    let profile = Attribution::read(&path).unwrap();
    assert_eq!(profile.name(), "high_load/raft-rs");
    let written = serde_json::to_value(&profile).unwrap();
    assert_eq!(errors(&profile_schema(), &written), Vec::<String>::new());
    assert_eq!(lacking(&stored, &written, ""), Vec::<String>::new());
    for (pointer, wrong) in [
        ("/kinds/0/of", json!("lunch")),
        ("/kinds/0/samples", json!(-1)),
        ("/sampling/capped", json!("yes")),
        ("/profiled/load", json!({ "kind": "closed" })),
        ("/waits/phases", json!(null)),
    ] {
        let mut broken = stored.clone();
        *broken.pointer_mut(pointer).unwrap() = wrong;
        assert!(!errors(&profile_schema(), &broken).is_empty(), "{pointer}");
    }
}

#[test]
fn version_1_run_validates_before_and_after_round_trip() {
    let stored: Value = serde_json::from_slice(SAMPLE).unwrap();
    assert_eq!(errors_in(&stored), Vec::<String>::new());

    let results = files::parse_results(Path::new("results-v1.json"), SAMPLE).unwrap();
    assert_eq!(results.results.len(), 2);
    let written = serde_json::to_value(&results).unwrap();
    assert_eq!(errors_in(&written), Vec::<String>::new());
    // Fields that the first version lacked get their defaults, and nothing else changes.
    assert_eq!(lacking(&stored, &written, ""), Vec::<String>::new());
    let again = files::parse_results(Path::new("again"), written.to_string().as_bytes()).unwrap();
    assert_eq!(again, results);
}

/// Returns the paths at which `new` lacks or changes a value of `old`.
fn lacking(old: &Value, new: &Value, at: &str) -> Vec<String> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => old
            .iter()
            .flat_map(|(key, value)| match new.get(key) {
                Some(other) => lacking(value, other, &format!("{at}/{key}")),
                None => vec![format!("{at}/{key} is gone")],
            })
            .collect(),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let pairs = old.iter().zip(new).enumerate();
            pairs.flat_map(|(index, (old, new))| lacking(old, new, &format!("{at}/{index}"))).collect()
        }
        (old, new) if old == new => Vec::new(),
        (old, new) => vec![format!("{at}: {old} became {new}")],
    }
}

#[test]
fn results_schema_rejects_invalid_runs() {
    let stored: Value = serde_json::from_slice(SAMPLE).unwrap();
    for (pointer, wrong) in [
        ("/schema_version", json!("one")),
        ("/complete", json!(null)),
        ("/manifest/machine/cores", json!(-1)),
        ("/results/0/outcome", json!({ "status": "splendid" })),
        ("/results/0/outcome", json!({ "status": "failed" })),
        ("/results/0/metrics/0/better", json!("sideways")),
        ("/results/0/scenario/phase", json!([{ "kind": "nap" }])),
        ("/results", json!({})),
    ] {
        let mut broken = stored.clone();
        *broken.pointer_mut(pointer).unwrap() = wrong;
        assert!(!errors_in(&broken).is_empty(), "{pointer}");
    }
    let mut incomplete = stored;
    incomplete.as_object_mut().unwrap().remove("manifest");
    assert!(!errors_in(&incomplete).is_empty());
}
