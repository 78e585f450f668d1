//! The notes of a proof, for a reviewer who has never seen one: what to look at first, and how it was measured.

use consensus_bench_compare::verdict::{FindingVerdict, Tier};
use consensus_bench_compare::view::{Value, values};
use consensus_bench_data::metric::Variant;
use consensus_bench_table::distinct;

use super::{Library, Proof};

/// The most files that are named.
const MAX_FILES: usize = 5;

/// Returns the notes on the checks that have run.
pub(super) fn on_proof(proof: &Proof) -> Vec<String> {
    let mut notes = Vec::new();
    let is_guarantee = |value: &Value<'_>| {
        value
            .finding
            .metric()
            .is_some_and(|key| key.quantity().backs_guarantee && key.variant() == Variant::Plain)
    };
    let fewer: Vec<String> = values(&proof.report)
        .filter(|value| value.finding.is_gain() && is_guarantee(value))
        .map(|value| value.cost())
        .collect();
    if !fewer.is_empty() {
        let fewer = distinct(fewer.iter().map(String::as_str)).join(" and ");
        notes.push(format!("Fewer {fewer} may mean that a guarantee was weakened, which the tests and the schedules look for."));
    }
    if let Some(tests) = &proof.conformance {
        if !tests.changed.is_empty() {
            let files: Vec<String> =
                tests.changed.iter().take(MAX_FILES).map(|file| format!("`{file}`")).collect();
            let more =
                tests.changed.len().checked_sub(MAX_FILES + 1).map(|more| format!(" and {} more", more + 1));
            notes.push(format!(
                "The change edits files that judge it, so review these first: {}{}.",
                files.join(", "),
                more.unwrap_or_default()
            ));
        }
        notes.push(format!(
            "Of the tests of {}, {} passed and {} failed.",
            tests.packages.join(", "),
            tests.passed,
            tests.failed.len()
        ));
    }
    let varies = |value: &Value<'_>| {
        value.is_count()
            && value.finding.verdict() == FindingVerdict::Inconclusive
            && value.finding.shift().is_some()
    };
    if let varying @ 1.. = values(&proof.report).filter(varies).count() {
        notes.push(format!("Seeds do not rule out a loss in {varying} of the counts."));
    }
    notes.push(describe_method(proof));
    notes
}

fn describe_method(proof: &Proof) -> String {
    let has_run =
        |tier: Tier| proof.report.tiers.iter().any(|report| report.tier == tier && report.judged > 0);
    let mut method = format!(
        "consensus-bench ran {} ({}) as a cluster of replicas under load.",
        proof.protocol, proof.implementation
    );
    if !proof.libraries.is_empty() {
        let libraries: Vec<String> = proof.libraries.iter().map(describe_library).collect();
        method += &format!(" It compared {} with the version in use.", libraries.join(" and "));
    }
    if has_run(Tier::Safety) {
        method += " It checked agreement, durability, linearizability and liveness under seeded schedules of crashes, partitions and \
                   lost messages, which can find a bug but cannot show that there is none.";
    }
    if has_run(Tier::Paired) {
        method += " It timed both versions interleaved, in separate processes.";
    }
    method
}

fn describe_library(Library { package, version, commit }: &Library) -> String {
    let commit = commit.as_ref().map(|commit| match commit.strip_suffix('+') {
        Some(commit) => format!(" at commit `{commit}` with changes that are not committed"),
        None => format!(" at commit `{commit}`"),
    });
    format!("`{package}` {version}{}", commit.unwrap_or_default())
}
