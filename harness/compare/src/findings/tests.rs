//! Tests that a planned check ends as judged, excused or failed.

use consensus_bench_data::metric::CPU_NS_PER_COMMIT;

use super::*;
use crate::verdict::{Change, Fact, Finding, Omission, Scope, Tier, VerdictEffect};

/// Returns the exit code of a comparison that has planned two timings, has judged one, and treats the other in this way.
fn code_after(step: impl Fn(&mut Findings, &Policy)) -> u8 {
    let policy = Policy::shipped().unwrap();
    let mut found = Findings::default();
    ["commit/a", "over_tcp/a"].into_iter().for_each(|row| found.plan(Tier::Paired, row.into()));
    found.timings.findings.push(Finding::new(
        "commit/a",
        Fact::Change(Change::of(CPU_NS_PER_COMMIT)),
        VerdictEffect::Block,
    ));
    found.timings.judged = 1;
    step(&mut found, &policy);
    found.close(Omission::Error, &policy);
    found.report(Scope::Stored, ["a".into(), "b".into()]).decision().exit_code
}

#[test]
fn a_check_that_only_gets_a_note_has_failed() {
    assert_eq!(code_after(|found, _| found.timings.notes.push("over_tcp/a is not timed".into())), 1);
}

#[test]
fn only_a_reason_from_the_list_excuses_a_check() {
    assert_eq!(code_after(|found, _| found.excuse(Tier::Paired, "over_tcp/a", Omission::Unsupported)), 0);
    assert_eq!(code_after(|found, _| found.excuse(Tier::Paired, "over_tcp/a", Omission::Error)), 1);
    assert_eq!(code_after(|found, _| found.excuse(Tier::Exact, "over_tcp/a", Omission::Unsupported)), 1);
}

#[test]
fn of_the_errors_only_a_refusal_and_work_that_cannot_be_timed_pass() {
    let of_side = |side: fn(SideFailure, String) -> ComparisonError, how| side(how, "why".into());
    for (error, code) in [
        (of_side(ComparisonError::Base, SideFailure::Unsupported), 0),
        (ComparisonError::Stalls("the base".into()), 0),
        (ComparisonError::Paused, 1),
        (of_side(ComparisonError::Base, SideFailure::Failed), 5),
        (of_side(ComparisonError::Base, SideFailure::TimedOut), 5),
        (of_side(ComparisonError::Head, SideFailure::Failed), 1),
        (of_side(ComparisonError::Head, SideFailure::Unsafe), 6),
        (ComparisonError::NoRoom("home".into()), 1),
        (ComparisonError::Killed("by the kernel".into()), 1),
        (ComparisonError::OutOfTime, 1),
    ] {
        assert_eq!(
            code_after(|found, policy| found.add_failure(Tier::Paired, "over_tcp/a", &error, policy)),
            code,
            "{error}"
        );
    }
}
