//! Sample proofs for the tests of verdicts and formats.

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::{Better, Machine};

use super::{Conformance, FailedTest, Proof, ProofVerdict};
use consensus_bench_compare::verdict::{
    Finding, FindingVerdict, Shift, SideDescription, Tier, TierReport, VerdictEffect, empty_report,
};

fn tier(tier: Tier, judged: usize, findings: Vec<Finding>) -> TierReport {
    TierReport { seconds: 1.0, judged, findings, ..empty_report(tier) }
}

fn measured(metric: &str, unit: &str, base: f64, relative: f64, verdict: FindingVerdict) -> Finding {
    Finding {
        metric: Some(Key::parse(metric)),
        unit: unit.into(),
        better: if metric == "throughput_per_s" { Better::Higher } else { Better::Lower },
        verdict,
        base: Some(base),
        head: Some(base * (1.0 + relative)),
        tolerance: 0.03,
        shift: Some(Shift {
            relative,
            lower: relative - 0.006,
            upper: relative + 0.005,
            p: 0.0001,
            pairs: 34,
            detectable: 0.01,
        }),
        ..Finding::about("commit/raft-rs", VerdictEffect::Block)
    }
}

fn speed(verdict: FindingVerdict, relative: f64) -> TierReport {
    let findings = vec![
        measured("cpu_ns_per_commit", "ns", 1520.0, relative, verdict),
        measured("throughput_per_s", "1/s", 640e3, -relative, FindingVerdict::Passed),
        measured("response_ns_p50", "ns", 98e3, relative, FindingVerdict::Passed),
    ];
    tier(Tier::Paired, 3, findings)
}

/// Returns a successful proof. As in all samples, its verdict is not computed yet.
pub(crate) fn proven() -> Proof {
    let side = |name: &str, commit: &str| SideDescription { name: name.into(), commit: Some(commit.into()) };
    Proof {
        verdict: ProofVerdict::Undecided,
        protocol: "raft-rs".into(),
        implementation: "raft 0.7.0 (TiKV)".into(),
        base: side("origin/main", "9f8e7d6c5b4a"),
        head: side("head", "1a2b3c4d5e6f"),
        libraries: Vec::new(),
        machine: machine(),
        same_program: false,
        counts: Some(tier(Tier::Exact, 1173, Vec::new())),
        conformance: Some(Conformance {
            packages: vec!["protocol-raft-rs".into()],
            passed: 41,
            failed: Vec::new(),
            changed: Vec::new(),
        }),
        safety: Some(tier(Tier::Safety, 20_000, Vec::new())),
        schedules: 20_000,
        byzantine_schedules: 10_000,
        speed: Some(speed(FindingVerdict::Improved, -0.123)),
        notes: Vec::new(),
        reproduce: vec![
            "git checkout 1a2b3c4d5e6f".into(),
            "cargo consensus-bench prove --protocol raft-rs --base 9f8e7d6c5b4a".into(),
        ],
    }
}

pub(crate) fn with_cpu_time(verdict: FindingVerdict, relative: f64) -> Proof {
    Proof { speed: Some(speed(verdict, relative)), ..proven() }
}

pub(crate) fn with_count(metric: &str, base: f64, head: f64, verdict: FindingVerdict) -> Proof {
    let finding = Finding {
        metric: Some(Key::parse(&format!("lan_replicas_3_clients_1_{metric}"))),
        better: Better::Lower,
        verdict,
        base: Some(base),
        head: Some(head),
        ..Finding::about("cost/raft-rs", VerdictEffect::Block)
    };
    Proof { counts: Some(tier(Tier::Exact, 1173, vec![finding])), ..proven() }
}

/// Returns a proof with a count below the theoretical minimum. It includes a speed-up, to show that speed does not
/// matter then.
pub(crate) fn below_the_floor() -> Proof {
    let mut proof = with_count("messages_per_commit", 8.08, 3.08, FindingVerdict::Unsafe);
    for finding in proof.counts.iter_mut().flat_map(|counts| &mut counts.findings) {
        finding.reason = Some("no protocol of this kind can use fewer than 4".into());
    }
    proof
}

pub(crate) fn failing_test() -> Proof {
    let name = "what_was_flushed_survives".to_string();
    let failed = vec![FailedTest { name, reason: "command 17 is gone after a crash".into() }];
    let changed = vec!["protocols/protocol-raft-rs/tests/conformance.rs".into()];
    let tests = Conformance { packages: vec!["protocol-raft-rs".into()], passed: 40, failed, changed };
    Proof { conformance: Some(tests), safety: None, speed: None, ..proven() }
}

pub(crate) fn machine() -> Machine {
    Machine {
        fingerprint: "0f3a9c21d4e7".into(),
        cpu_model: "AMD EPYC 7B13".into(),
        cores: 2,
        memory_bytes: 8_323_276_800,
        os: "Linux (Debian GNU/Linux 12)".into(),
        kernel: "6.1.0-18-amd64".into(),
        rustc: "rustc 1.95.0".into(),
    }
}
