//! Tests the reports of `explore` for a user's first adapter.

use consensus_bench::explore::{Plan, Promise, Schedule, Sweep, run, sweep};
use protocol_core::Settings;

use crate::primary_backup::{Slip, WithSlip};

fn options(seeds: u64) -> Sweep {
    Sweep { plan: Plan::default(), seeds, shrink_budget: 200 }
}

/// The protocol declares that it survives no crash. It survives everything else in a schedule.
#[test]
fn a_protocol_that_tolerates_no_fault_gets_no_crash() {
    let report = sweep(&WithSlip(Slip::None), &Settings::default(), &options(100), || {}).unwrap();
    assert_eq!(report.findings, []);
    assert_eq!(report.acknowledged, 100 * (report.plan.commands as u64 + 3));
}

/// A violation that depends on a random order can't be reproduced, so its schedule can't be shrunk.
#[test]
fn nondeterminism_is_reported_and_not_shrunk() {
    let toy = WithSlip(Slip::DiesInSomeOrders);
    let settings = Settings::default();
    let schedule = Schedule::draw(&Plan::default());
    assert!(run(&toy, &settings, &schedule).unwrap().breaks(Promise::Health));
    let report = sweep(&toy, &settings, &options(3), || {}).unwrap();
    let first = &report.findings[0];
    assert!(first.shrunk.is_none(), "{first:?}");
    let what = &first.violations.last().unwrap().what;
    assert!(what.starts_with("this replica is not deterministic: "), "{what}");
    assert!(what.contains("replica 0, given clients' commands"), "{what}");
}
