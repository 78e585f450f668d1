//! Tests the reports of `explore` for a user's first adapter.

use consensus_bench_schedules::{Promise, Schedule, ScheduleParameters};
use protocol_core::Settings;

use crate::primary_backup::{Slip, WithSlip};
use crate::schedules::{run, sweep};

/// The protocol declares that it survives no crash. It survives everything else in a schedule.
#[test]
fn a_protocol_that_tolerates_no_fault_gets_no_crash() {
    let report = sweep(&WithSlip(Slip::None), ScheduleParameters::default(), 100, 200).unwrap();
    assert_eq!(report.findings, []);
    assert_eq!(report.acknowledged, 100 * (report.plan.commands as u64 + 3));
}

/// A violation that depends on a random order can't be reproduced, so its schedule can't be shrunk.
#[test]
fn nondeterminism_is_reported_and_not_shrunk() {
    let toy = WithSlip(Slip::DiesInSomeOrders);
    let settings = Settings::default();
    let schedule = Schedule::draw(&ScheduleParameters::default());
    assert!(run(&toy, &settings, &schedule).breaks(Promise::Health));
    let report = sweep(&toy, ScheduleParameters::default(), 3, 200).unwrap();
    let first = &report.findings[0];
    assert!(first.shrunk.is_none(), "{first:?}");
    let what = &first.violations.last().unwrap().what;
    assert!(what.starts_with("this replica is not deterministic: "), "{what}");
    assert!(what.contains("replica 0, given clients' commands"), "{what}");
}
