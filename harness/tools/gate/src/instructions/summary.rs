//! Parses the output of the benches: gungraun's summaries, with one JSON object per line, and the workloads' report.

use std::collections::BTreeMap;

use consensus_bench_data::exact_values::ExactValues;
use serde::{Deserialize, Serialize};

use super::InstructionsError;

/// The supported version of gungraun's summaries. Another version may give the same names other meanings.
const SUMMARY_VERSION: &str = "7";
pub(super) const ROW_PREFIX: &str = "instructions/";

/// The unit of work that a workload's counts are divided by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Per {
    /// A client's command, from submission to answer, on all replicas together.
    Commit,
    /// One call, or one event of the simulator.
    Operation,
}

impl Per {
    /// Returns the suffix of a metric's name.
    fn suffix(self) -> &'static str {
        match self {
            Per::Commit => "per_commit",
            Per::Operation => "per_operation",
        }
    }
}

/// One workload's run without valgrind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadCounts {
    /// The unit of work that the counts are divided by.
    pub per: Per,
    /// The number of units of work in the run.
    pub operations: u64,
    /// The number of heap allocations.
    pub allocations: u64,
    /// The total size of the allocations, in bytes.
    pub allocated_bytes: u64,
}

/// The fields of a gungraun summary that are used here.
#[derive(Deserialize)]
struct Summary {
    version: String,
    id: Option<String>,
    profiles: Vec<Profile>,
}

#[derive(Deserialize)]
struct Profile {
    tool: String,
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    total: Total,
}

#[derive(Deserialize)]
struct Total {
    metrics: serde_json::Value,
}

impl Summary {
    /// Returns the instructions of this run, or `None` if they were not counted.
    fn instructions(&self) -> Option<u64> {
        let callgrind = self.profiles.iter().find(|profile| profile.tool == "Callgrind")?;
        // There may also be a value `old`, from an earlier run in the same target directory.
        callgrind.data.total.metrics.pointer("/Ir/values/new")?.as_u64()
    }
}

/// Combines the workloads' report with the summaries. Every workload must be in both.
pub(super) fn values(workloads: &str, summaries: &str) -> Result<ExactValues, InstructionsError> {
    let workloads: BTreeMap<String, WorkloadCounts> = serde_json::from_str(workloads)
        .map_err(|error| not_understood("the workloads' report", error.to_string()))?;
    let mut instructions = parse_instructions(summaries)?;
    let mut values = Vec::new();
    for (name, counted) in workloads {
        let WorkloadCounts { per, operations, allocations, allocated_bytes } = counted;
        let count = instructions.remove(&name).ok_or_else(|| no_summary(&name))?;
        if operations == 0 {
            return Err(not_understood(&format!("the workload {name}"), "it performed no operations".into()));
        }
        let counts =
            [("instructions", count), ("allocations", allocations), ("allocated_bytes", allocated_bytes)];
        for (what, count) in counts {
            let metric = format!("{what}_{}", per.suffix());
            values.push((format!("{ROW_PREFIX}{name}"), metric, count as f64 / operations as f64));
        }
    }
    match instructions.pop_first() {
        Some((name, _)) => {
            Err(not_understood("gungraun's summaries", format!("{name} is not in the workloads' report")))
        }
        None => Ok(values.into_iter().collect()),
    }
}

/// Returns the instruction count of each workload.
fn parse_instructions(summaries: &str) -> Result<BTreeMap<String, u64>, InstructionsError> {
    let mut found = BTreeMap::new();
    for (index, line) in summaries.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let what = format!("gungraun's summary {}", index + 1);
        let summary: Summary =
            serde_json::from_str(line).map_err(|error| not_understood(&what, error.to_string()))?;
        if summary.version != SUMMARY_VERSION {
            let reason = format!(
                "its schema version is {}, but this program reads version {SUMMARY_VERSION}",
                summary.version
            );
            return Err(not_understood(&what, reason));
        }
        let id = summary.id.as_deref().ok_or_else(|| not_understood(&what, "it has no id".into()))?;
        let count = summary
            .instructions()
            .ok_or_else(|| not_understood(&what, format!("{id} has no count of instructions")))?;
        // Ids are function names, which can't contain the dashes of a protocol's name.
        if found.insert(id.replace('_', "-"), count).is_some() {
            return Err(not_understood(&what, format!("{id} occurs twice")));
        }
    }
    Ok(found)
}

fn no_summary(name: &str) -> InstructionsError {
    not_understood("gungraun's summaries", format!("{name} is missing"))
}

fn not_understood(what: &str, reason: String) -> InstructionsError {
    InstructionsError::NotUnderstood { what: what.into(), reason }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Output of gungraun 0.20: one summary of a first run, and one that also has an earlier run in the same folder.
    const SUMMARIES: &str = include_str!("summaries.jsonl");
    const WORKLOADS: &str = r#"{
        "raft-rs": { "per": "commit", "operations": 1024, "allocations": 1421, "allocated_bytes": 2709808 },
        "record": { "per": "operation", "operations": 10000, "allocations": 0, "allocated_bytes": 0 }
    }"#;

    fn error_of(workloads: &str, summaries: &str) -> String {
        let error = values(workloads, summaries).unwrap_err().to_string();
        assert_eq!(error.lines().count(), 1, "{error}");
        error
    }

    #[test]
    fn counts_are_those_of_this_run_by_operation_and_zeros_are_kept() {
        insta::assert_snapshot!(values(WORKLOADS, SUMMARIES).unwrap().to_text().unwrap());
    }

    #[test]
    fn incomplete_output_is_an_error_naming_the_missing_part() {
        let one = SUMMARIES.lines().next().unwrap();
        let half = &one[..one.len() / 2];
        assert!(error_of(WORKLOADS, half).contains("gungraun's summary 1: EOF"));
        let cut = &SUMMARIES[..SUMMARIES.len() - 100];
        assert!(error_of(WORKLOADS, cut).contains("gungraun's summary 2: EOF"));
        assert!(error_of(WORKLOADS, one).contains("gungraun's summaries: record is missing"));
        assert!(error_of(WORKLOADS, "").contains("raft-rs is missing"));
        let cut = &WORKLOADS[..WORKLOADS.len() / 2];
        assert!(error_of(cut, SUMMARIES).contains("the workloads' report: EOF"));
    }

    #[test]
    fn unexpected_output_is_an_error_naming_the_problem() {
        for (from, to, expected) in [
            (
                r#""version":"7""#,
                r#""version":"8""#,
                "its schema version is 8, but this program reads version 7",
            ),
            (r#""tool":"Callgrind""#, r#""tool":"DHAT""#, "raft_rs has no count of instructions"),
            (r#""id":"raft_rs","#, "", "it has no id"),
            (r#""id":"record""#, r#""id":"raft_rs""#, "raft_rs occurs twice"),
            (r#""id":"record""#, r#""id":"other""#, "record is missing"),
        ] {
            let summaries = SUMMARIES.replace(from, to);
            assert_ne!(summaries, SUMMARIES, "{from}");
            let error = error_of(WORKLOADS, &summaries);
            assert!(error.contains(expected), "{error}");
        }
        let extra = SUMMARIES.replacen(r#""id":"raft_rs""#, r#""id":"abd""#, 1);
        let both = format!("{SUMMARIES}{}", extra.lines().next().unwrap());
        assert!(error_of(WORKLOADS, &both).contains("abd is not in the workloads' report"));
        let idle = WORKLOADS.replace("10000", "0");
        assert!(error_of(&idle, SUMMARIES).contains("the workload record: it performed no operations"));
    }

    proptest! {
        #[test]
        fn summaries_cut_anywhere_are_an_error(share in 0.0f64..1.0) {
            // The cut removes at least the closing brace and the line break after it.
            let cut = (share * (SUMMARIES.len() - 2) as f64) as usize;
            prop_assert!(values(WORKLOADS, &SUMMARIES[..cut]).is_err());
        }
    }
}
