//! Sample reports for the tests of all formats.

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Better;
use consensus_bench_data::results::Machine;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use crate::verdict::{
    Change, Drift, Excuse, Fact, Finding, FindingVerdict, Omission, Report, Scope, Shift, SideDescription,
    Tier, TierReport, TierStatus, VerdictEffect,
};

fn finding(row: &str, fact: Fact) -> Finding {
    Finding::new(row, fact, VerdictEffect::Block)
}

fn change(metric: &str, unit: &str, verdict: FindingVerdict) -> Change {
    Change { unit: unit.into(), better: Better::Lower, verdict, ..Change::of(&Key::parse(metric)) }
}

fn counted(metric: &str, verdict: FindingVerdict, values: [f64; 2]) -> Change {
    change(metric, "1", verdict).judged(verdict, values)
}

fn measured(row: &str, verdict: FindingVerdict, [base, head]: [f64; 2]) -> Finding {
    let relative = head / base - 1.0;
    let shift = Shift {
        relative,
        lower: relative - 0.021,
        upper: relative + 0.019,
        p: 0.0004,
        pairs: 24,
        detectable: 0.015,
    };
    let owner = (verdict == FindingVerdict::Regressed).then(|| "net".into());
    let cpu = change("cpu_ns_per_commit", "ns", verdict).judged(verdict, [base, head]);
    finding(row, Fact::Change(Change { tolerance: 0.05, shift: Some(shift), owner, ..cpu }))
}

fn tier(tier: Tier, seconds: f64, judged: usize, findings: Vec<Finding>) -> TierReport {
    TierReport {
        tier,
        status: TierStatus::Ran,
        seconds,
        judged,
        findings,
        notes: Vec::new(),
        fine_print: Vec::new(),
    }
}

fn report(tiers: Vec<TierReport>) -> Report {
    let base = SideDescription { name: "origin/main".into(), commit: Some("9f8e7d6".into()) };
    let head = SideDescription { name: "HEAD".into(), commit: Some("1a2b3c4+".into()) };
    let reproduce = "cargo consensus-bench gate --tier safety,exact,instructions,paired --base origin/main";
    Report {
        machine: machine(),
        reproduce: reproduce.into(),
        ..Report::new(Scope::Gate, Some(base), head, tiers)
    }
}

/// Returns a report with nearly every kind of finding.
pub(super) fn everything() -> Report {
    use FindingVerdict as Found;
    let unsafe_row =
        finding("explore/pbft", Fact::Violation(None)).because("seed 17: replicas 0 and 2 differ at slot 7");
    let messages = counted("lan_replicas_3_clients_1_messages_per_commit", Found::Regressed, [4.0, 4.25]);
    let bytes = counted("lan_replicas_3_clients_1_bytes_per_commit", Found::Improved, [379.616, 371.5]);
    let gone = change("planet13_replicas_13_clients_64_control_messages_per_delivery", "1", Found::Missing);
    let batches =
        Change { better: Better::Neither, ..counted("lan_replicas_3_batches", Found::Changed, [0.0, 3.0]) };
    let exact = vec![
        finding("cost/raft-rs", Fact::Change(messages)),
        finding("cost/raft-rs", Fact::Outdated(Drift::Count(bytes)))
            .excused(Excuse::Declared("the committed count changes too".into())),
        finding(
            "virtual_scalability/plumtree",
            Fact::Change(Change { owner: Some("gossip".into()), ..gone }),
        )
        .because("the committed counts do not have it"),
        finding(
            "wan/swim",
            Fact::Change(Change { head: Some(12.0), ..change("wan_rounds_per_commit", "1", Found::New) }),
        ),
        finding("cost/raft-rs", Fact::Outdated(Drift::Count(batches))),
    ];
    let instructions = TierReport::new(Tier::Instructions)
        .omitted(Omission::NoTool, "valgrind is not installed: `apt-get install valgrind`");
    let paired = TierReport {
        fine_print: vec!["a remark for the details".into()],
        notes: vec![
            "threads waited for a core for 3.1 % of the time: wall-clock metrics are not judged".into(),
        ],
        ..tier(
            Tier::Paired,
            181.25,
            32,
            vec![
                measured("commit/raft-rs", Found::Regressed, [1520.0, 1711.0]),
                measured("commit/openraft", Found::Improved, [9100.0, 8200.0]),
                measured("commit/pbft", Found::Passed, [9100.0, 9110.0]),
                measured("commit/abd", Found::Inconclusive, [700.0, 731.0])
                    .because("24 pairs do not separate it from the tolerance"),
                finding("commit/abd", Fact::Change(change("response_ns_p99", "ns", Found::Inconclusive)))
                    .because("threads waited for a core"),
            ],
        )
    };
    let p99 = Change { head: Some(151e6), ..change("response_ns_p99", "ns", Found::Regressed) };
    let missed =
        Finding::new("high_load/raft-rs", Fact::Change(p99), VerdictEffect::Warn).because("not above 100 ms");
    let tiers = vec![
        tier(Tier::Safety, 41.23, 13, vec![unsafe_row]),
        tier(Tier::Exact, 9.31, 1200, exact),
        instructions,
        paired,
        tier(Tier::Targets, 12.0, 6, vec![missed]),
    ];
    Report { notes: vec!["The base was built with the head's harness.".into()], ..report(tiers) }
}

/// Returns a passing report without findings.
pub(super) fn pass() -> Report {
    let tiers = vec![tier(Tier::Safety, 40.9, 13, Vec::new()), tier(Tier::Exact, 9.3, 1173, Vec::new())];
    Report { base: None, ..report(tiers) }
}

/// Generates arbitrary text, and text with the special characters of the formats.
fn name() -> impl Strategy<Value = String> {
    prop_oneof![
        any::<String>(),
        "[a-z|`<>&*_\\[\\]()\\\\#~!\"' \n\r\t\u{1b}\u{0}$-]{0,24}",
        Just("]]><!-- --> </failure>".to_string()),
        Just("a/b | --- | c\n\n# d ```".to_string()),
    ]
}

fn finite() -> impl Strategy<Value = f64> {
    use proptest::num::f64::{NEGATIVE, NORMAL, POSITIVE, SUBNORMAL, ZERO};
    POSITIVE | NEGATIVE | NORMAL | SUBNORMAL | ZERO
}

fn any_shift() -> impl Strategy<Value = Shift> {
    (finite(), finite(), finite(), 0.0..1.0, 0usize..100, finite()).prop_map(
        |(relative, lower, upper, p, pairs, detectable)| Shift {
            relative,
            lower,
            upper,
            p,
            pairs,
            detectable,
        },
    )
}

fn any_finding() -> impl Strategy<Value = Finding> {
    use FindingVerdict as Found;
    let verdict = prop::sample::select(vec![
        Found::Unsafe,
        Found::Regressed,
        Found::Improved,
        Found::Changed,
        Found::Declared,
        Found::Passed,
        Found::Inconclusive,
        Found::Missing,
        Found::New,
    ]);
    let effect = prop::sample::select(vec![VerdictEffect::Block, VerdictEffect::Warn]);
    let texts = (name(), name(), name(), option::of(name()), option::of(name()));
    let numbers = (option::of(finite()), option::of(finite()), option::of(any_shift()), finite());
    (texts, numbers, verdict, effect).prop_map(|(texts, numbers, verdict, effect)| {
        let (row, metric, unit, owner, reason) = texts;
        let (base, head, shift, tolerance) = numbers;
        let change = Change { base, head, shift, tolerance, owner, ..change(&metric, &unit, verdict) };
        let fact = match verdict {
            Found::Unsafe => Fact::Violation(None),
            Found::Declared => Fact::Edit,
            Found::Changed => Fact::Outdated(Drift::Count(change)),
            Found::Missing if metric.is_empty() => Fact::Failure,
            Found::Inconclusive if metric.is_empty() => Fact::Omitted(Omission::Error),
            _ => Fact::Change(change),
        };
        Finding { reason, ..Finding::new(row, fact, effect) }
    })
}

fn any_tier() -> impl Strategy<Value = TierReport> {
    let status = prop_oneof![
        Just(TierStatus::Ran),
        (
            prop::sample::select(
                &[Omission::NoTool, Omission::Required, Omission::UnusableBase, Omission::Error][..]
            ),
            name()
        )
            .prop_map(|(omission, reason)| TierStatus::Omitted(omission, reason)),
    ];
    let name = prop::sample::select(Tier::ALL.to_vec());
    (name, status, finite(), vec(any_finding(), 0..6), vec(self::name(), 0..2), vec(self::name(), 0..2))
        .prop_map(|(tier, status, seconds, findings, fine_print, notes)| {
            let judged = findings.len();
            TierReport { tier, status, seconds, judged, findings, fine_print, notes }
        })
}

/// Generates arbitrary reports, with text that no format expects.
pub(super) fn any_report() -> impl Strategy<Value = Report> {
    (vec(any_tier(), 0..5), name(), name(), vec(name(), 0..3), name()).prop_map(
        |(tiers, side, commit, notes, reproduce)| Report {
            head: SideDescription { name: side, commit: Some(commit) },
            notes,
            reproduce,
            ..report(tiers)
        },
    )
}

fn machine() -> Machine {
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
