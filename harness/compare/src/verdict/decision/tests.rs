//! Tests of the decision: the first word and the exit code for everything that a report can hold.

use consensus_bench_data::metric::{
    CPU_NS_PER_COMMIT, Key, TOTAL_ALLOCATIONS, TOTAL_CPU_NS, TOTAL_INSTRUCTIONS,
};

use super::*;
use crate::shift::Shift;
use crate::verdict::{Change, Demands, Drift, Excuse, SideDescription, Tier, TierStatus};

const SCOPES: [Scope; 5] = [Scope::Gate, Scope::Proof, Scope::Programs, Scope::Protocols, Scope::Stored];
const FAILED: [Omission; 4] =
    [Omission::Required, Omission::UnusableBase, Omission::Error, Omission::Interrupted];

fn of(fact: Fact) -> Finding {
    Finding::new("commit/a", fact, VerdictEffect::Block)
}

fn change(key: &Key, verdict: FindingVerdict, head: f64) -> Finding {
    of(Fact::Change(Change { tolerance: 0.03, ..Change::of(key).judged(verdict, [100.0, head]) }))
}

fn cpu(verdict: FindingVerdict) -> Finding {
    change(CPU_NS_PER_COMMIT, verdict, if verdict == FindingVerdict::Improved { 80.0 } else { 120.0 })
}

fn report(scope: Scope, findings: impl IntoIterator<Item = Finding>) -> Report {
    let tier =
        TierReport { judged: 1, findings: findings.into_iter().collect(), ..TierReport::new(Tier::Paired) };
    Report::new(scope, None, SideDescription::named("head"), vec![tier])
}

fn decided(report: &Report) -> (Word, u8) {
    (report.decision().word, report.decision().exit_code)
}

#[test]
fn each_finding_has_one_exit_code_in_every_command() {
    let expected = [
        (of(Fact::Violation(None)), Word::Blocked, 6),
        (cpu(FindingVerdict::Regressed), Word::Blocked, 3),
        (of(Fact::Failure), Word::Blocked, 1),
        (of(Fact::Removal), Word::Blocked, 5),
        (cpu(FindingVerdict::Missing), Word::Blocked, 5),
        (of(Fact::Outdated(Drift::Row)), Word::Blocked, 5),
        (of(Fact::Omitted(Omission::UnusableBase)), Word::NoVerdict, 5),
        (of(Fact::Omitted(Omission::Error)), Word::NoVerdict, 1),
        (of(Fact::Omitted(Omission::Interrupted)), Word::NoVerdict, 130),
    ];
    for (scope, (finding, word, code)) in
        SCOPES.into_iter().flat_map(|scope| expected.clone().map(|one| (scope, one)))
    {
        let demands = Demands { fails_on_regression: true, is_strict: false };
        assert_eq!(
            decided(&Report { demands, ..report(scope, [finding.clone()]) }),
            (word, code),
            "{scope:?} {finding:?}"
        );
    }
}

#[test]
fn stored_results_that_are_worse_fail_only_on_request() {
    for worse in
        [cpu(FindingVerdict::Regressed), cpu(FindingVerdict::Missing), of(Fact::Outdated(Drift::Row))]
    {
        assert_eq!(decided(&report(Scope::Stored, [worse.clone()])), (Word::Worse, 0));
        assert_eq!(
            decided(&report(Scope::Stored, [worse, of(Fact::Omitted(Omission::Error))])),
            (Word::NoVerdict, 1)
        );
    }
    assert_eq!(decided(&report(Scope::Stored, [of(Fact::Failure)])), (Word::Blocked, 1));
}

#[test]
fn the_gravest_finding_that_may_block_decides() {
    let loss = cpu(FindingVerdict::Regressed);
    let code = |findings: &[Finding]| report(Scope::Gate, findings.to_vec()).decision().exit_code;
    assert_eq!(code(&[of(Fact::Removal), of(Fact::Failure), loss.clone()]), 3);
    assert_eq!(code(&[loss.clone(), of(Fact::Violation(None))]), 6);
    assert_eq!(
        code(&[loss.clone(), of(Fact::Omitted(Omission::Interrupted))]),
        3,
        "a stop keeps a confirmed loss"
    );
    assert_eq!(code(&[Finding { effect: VerdictEffect::Warn, ..loss }, cpu(FindingVerdict::Improved)]), 0);
    assert_eq!(code(&[of(Fact::Violation(None)).excused(Excuse::Known)]), 0);
}

#[test]
fn no_command_passes_with_a_check_or_a_tier_that_has_failed() {
    for (scope, omission) in SCOPES.into_iter().flat_map(|scope| FAILED.map(|omission| (scope, omission))) {
        let with_check = report(scope, [cpu(FindingVerdict::Improved), of(Fact::Omitted(omission))]);
        let mut with_tier = report(scope, [cpu(FindingVerdict::Improved)]);
        with_tier.tiers.push(TierReport::new(Tier::Instructions).omitted(omission, "it broke"));
        for (word, code) in [with_check, with_tier].iter().map(decided) {
            assert!(word == Word::NoVerdict && code != 0, "{scope:?} {omission:?}");
        }
    }
}

#[test]
fn an_excused_check_passes_only_beside_one_that_was_judged() {
    for omission in [
        Omission::TurnedOff,
        Omission::Unsupported,
        Omission::Unreached,
        Omission::New,
        Omission::OldBase,
        Omission::NoTool,
    ] {
        let mut report = report(Scope::Stored, [of(Fact::Omitted(omission))]);
        assert_eq!(decided(&report), (Word::Passed, 0));
        report.tiers[0].judged = 0;
        assert_eq!(decided(&report), (Word::NoVerdict, 5));
    }
}

#[test]
fn a_comparison_that_was_cut_short_needs_the_loss_that_ended_it() {
    let settled = of(Fact::Omitted(Omission::Settled));
    let loss = cpu(FindingVerdict::Regressed);
    assert_eq!(decided(&report(Scope::Stored, [settled.clone(), loss.clone()])), (Word::Worse, 0));
    assert_eq!(
        decided(&report(Scope::Gate, [settled, loss.excused(Excuse::Declared("so".into()))])),
        (Word::NoVerdict, 1)
    );
}

#[test]
fn only_strict_fails_for_an_inconclusive_value_or_an_idle_tier() {
    let mut open = report(Scope::Gate, [cpu(FindingVerdict::Inconclusive)]);
    assert_eq!(decided(&open), (Word::Passed, 0));
    open.demands.is_strict = true;
    assert_eq!(decided(&open), (Word::NoVerdict, 4));

    let mut idle = report(Scope::Gate, []);
    idle.tiers.push(TierReport::new(Tier::Instructions).omitted(Omission::NoTool, "no valgrind"));
    let relied_on = idle.clone().relied_on();
    assert_eq!([decided(&idle), decided(&relied_on)], [(Word::Passed, 0), (Word::NoVerdict, 5)]);
    assert_eq!(
        relied_on.tiers[1].status,
        TierStatus::Omitted(Omission::UnusableBase, "it judged nothing: no valgrind".into())
    );
    assert_eq!(relied_on.clone().relied_on(), relied_on);
}

#[test]
fn a_proof_needs_a_gain_and_no_loss_that_is_left_open() {
    let gain = change(TOTAL_ALLOCATIONS, FindingVerdict::Improved, 80.0);
    let proof = |findings: &[Finding]| decided(&report(Scope::Proof, findings.to_vec()));
    assert_eq!(proof(std::slice::from_ref(&gain)), (Word::Proven, 0));
    assert_eq!(proof(&[cpu(FindingVerdict::Passed)]), (Word::NotProven, 4));
    assert_eq!(proof(&[gain.clone(), cpu(FindingVerdict::Inconclusive)]), (Word::NotProven, 4));
    assert_eq!(
        proof(&[gain, change(CPU_NS_PER_COMMIT, FindingVerdict::Inconclusive, 102.0)]),
        (Word::Proven, 0)
    );
}

#[test]
fn fewer_instructions_prove_nothing_if_they_take_more_time() {
    let proof = |lower: f64| {
        let mut timing = change(TOTAL_CPU_NS, FindingVerdict::Passed, 102.0);
        timing.change_mut().unwrap().shift =
            Some(Shift { relative: 0.02, lower, upper: 0.025, p: 0.0, pairs: 9, detectable: 0.0 });
        report(Scope::Proof, [change(TOTAL_INSTRUCTIONS, FindingVerdict::Improved, 90.0), timing])
            .decision()
            .word
    };
    assert_eq!([proof(-0.01), proof(0.01)], [Word::Proven, Word::NotProven]);
}
